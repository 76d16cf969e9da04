//! Request coordination: the operations that a node runs for clients. Each is a state machine in one file that reads
//! top to bottom: how it starts, how it handles each reply, how it ends.

use crate::available::coordinator::lifecycle::{Meta, OperationProgress};
use crate::base::id::{BucketId, NodeId};
use crate::model::command::Command;
use crate::model::outcome::Failure;
use crate::site::Site;
use crate::site::event::Event;
use crate::site::local::RunsAt;

pub(crate) mod batch;
pub(crate) mod busy_replicas;
pub(crate) mod clock_scan;
pub(crate) mod coalesced;
pub(crate) mod comparison;
pub(crate) mod count_fields;
pub(crate) mod digest_round;
mod field_search;
pub(crate) mod fold;
pub(crate) mod forward;
pub(crate) mod idempotence;
pub(crate) mod import;
pub(crate) mod inspect;
pub(crate) mod key_ranges;
pub(crate) mod keys;
pub(crate) mod lifecycle;
pub(crate) mod list;
pub(crate) mod long_answers;
mod lost_keys;
pub(crate) mod merged;
pub(crate) mod outline_read;
pub(crate) mod put;
pub(crate) mod put_checks;
pub(crate) mod read_round;
pub(crate) mod relay;
pub(crate) mod repair_damage;
pub(crate) mod replica_choice;
pub(crate) mod replicate;
pub(crate) mod ring_mismatch;
pub(crate) mod siblings_key;
pub(crate) mod update;
pub(crate) mod update_retry;
pub(crate) mod validate;
pub(crate) mod view;
pub(crate) mod visible_values;
pub(crate) mod write_round;

/// One operation in flight. The variants are boxed: their sizes differ widely, and they are moved around while they
/// start.
#[derive(Debug)]
pub(crate) enum Operation {
    /// Reads that peers are to confirm.
    Compare(Box<comparison::Comparison>),
    /// Puts and deletes.
    Put(Box<put::Putting>),
    /// Redis read-modify-writes.
    Update(Box<update::Updating>),
    /// Gets and Redis reads that need the records of peers.
    View(Box<view::View>),
    /// Gets and Redis reads that need no values.
    Outline(Box<outline_read::OutlineRead>),
    /// The length of a hash or a set.
    CountFields(Box<count_fields::CountingFields>),
    /// Listings of the sort keys under one partition key.
    List(Box<list::Listing>),
    /// Scans and counts of a bucket's keys.
    Keys(Box<keys::Walking>),
    /// Several commands.
    Batch(Box<batch::Batching>),
    /// A command forwarded to a replica.
    Forward(Box<forward::Forwarding>),
    /// What each replica holds.
    Inspect(Box<inspect::Inspecting>),
    /// The import of exported records of one partition.
    Import(Box<import::Importing>),
    /// The repair of a damaged record of this node.
    Repair(Box<repair_damage::Repair>),
    /// The fold of a counter's old shares.
    Fold(Box<fold::Folding>),
}

impl Operation {
    /// Hands an event to the operation.
    pub(crate) fn on(&mut self, event: Event, site: &mut Site) -> OperationProgress {
        match self {
            Self::Compare(operation) => operation.on(event, site),
            Self::Put(operation) => operation.on(event, site),
            Self::Update(operation) => operation.on(event, site),
            Self::View(operation) => operation.on(event, site),
            Self::Outline(operation) => operation.on(event, site),
            Self::CountFields(operation) => operation.on(event, site),
            Self::List(operation) => operation.on(event, site),
            Self::Keys(operation) => operation.on(event, site),
            Self::Batch(operation) => operation.on(event, site),
            Self::Forward(operation) => operation.on(event, site),
            Self::Inspect(operation) => operation.on(event, site),
            Self::Import(operation) => operation.on(event, site),
            Self::Repair(operation) => operation.on(event, site),
            Self::Fold(operation) => operation.on(event, site),
        }
    }

    /// The bucket to which this node writes for a client.
    pub(crate) fn written_bucket(&self) -> Option<BucketId> {
        match self {
            Self::Put(put) => Some(put.plan.bucket.id),
            Self::Update(update) if !update.is_fenced => Some(update.plan.bucket.id),
            Self::Import(import) => Some(import.plan.bucket.id),
            _ => None,
        }
    }

    /// True for an update that has begun to read or to write.
    pub(crate) fn is_running_update(&self) -> bool {
        matches!(self, Self::Update(update) if update.is_running())
    }

    /// True for an update that runs here or at another peer, perhaps because `primary` has stepped aside.
    pub(crate) fn may_update_in_place_of(&self, primary: NodeId) -> bool {
        matches!(self, Self::Update(_)) || self.forwards_update_past(primary)
    }

    /// True for an update that was forwarded to another node than `primary`.
    pub(crate) fn forwards_update_past(&self, primary: NodeId) -> bool {
        matches!(self, Self::Forward(forward) if forward.updates_elsewhere_than(primary))
    }

    /// Starts the operation of a command that runs at this node; `None` if it was over at once.
    ///
    /// # Errors
    /// The command is invalid, or its quorum is out of reach.
    pub(crate) fn start(meta: Meta, command: Command, at: RunsAt, site: &mut Site) -> Result<Option<Self>, Failure> {
        Ok(match command {
            Command::Put(command) => put::Putting::start(meta, command, at, site)?.map(Self::Put),
            Command::Update(command) => update::Updating::start(meta, command, site)?.map(Self::Update),
            Command::View(ref view) if let Some(begun) = count_fields::CountingFields::start(meta, view, site) => {
                Some(Self::CountFields(Box::new(begun)))
            }
            Command::Get(_) | Command::View(_) => Self::start_read(meta, command, false, site)?,
            Command::List(command) => list::Listing::start(meta, command, site)?.map(Self::List),
            Command::Keys(command) => keys::Walking::start(meta, command, site)?.map(Self::Keys),
            Command::Batch(command) => batch::Batching::start(meta, command, site)?.map(Self::Batch),
            Command::Clear(command) => batch::Batching::start_clear(meta, command, site)?.map(Self::Batch),
            Command::Inspect(command) => inspect::Inspecting::start(meta, command, site)?.map(Self::Inspect),
            Command::Call(_) => unreachable!("the node gives calls to their groups"),
            Command::Import(command) => match import::parts_of(command, site)? {
                mut parts if parts.len() == 1 => {
                    import::Importing::start(meta, parts.remove(0), site)?.map(Self::Import)
                }
                parts => batch::Batching::start_import(meta, parts, site).map(Self::Batch),
            },
        })
    }

    /// Like [`Self::start`], for a get or a view. Replicas that have disputed it must send their records.
    pub(crate) fn start_read(
        meta: Meta,
        command: Command,
        is_disputed: bool,
        site: &mut Site,
    ) -> Result<Option<Self>, Failure> {
        if !is_disputed && let Some(begun) = outline_read::OutlineRead::start(meta, &command, site) {
            return Ok(Some(Self::Outline(Box::new(begun))));
        }
        Ok(view::View::start(meta, command, is_disputed, site)?.map(Self::View))
    }
}
