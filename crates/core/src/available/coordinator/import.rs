//! Import: merges whole exported records at w replicas, those of a partition with one read and one write.
//! [The rules](crate::available::imported) say what becomes of each record.
//!
//! A bucket that is *hidden* from clients takes every record of its kind as it is, without a read. Only a restore can
//! reach it, and a backup holds the results of merges at the replicas, which may exceed any limit of a put.

use std::sync::Arc;

use crate::available::coordinator::lifecycle::{Meta, OperationProgress, Started};
use crate::available::coordinator::merged::Merged;
use crate::available::coordinator::read_round::{ReadRound, RoundState, Sources};
use crate::available::coordinator::replicate::{Replication, ReplicationState, StampedBy, Write};
use crate::available::coordinator::validate::{self, CheckedTarget};
use crate::available::coordinator::view::Gathering;
use crate::available::imported::{self, fits};
use crate::base::limits::{FIELDS_BYTES_MAX, STEP_RECORDS_MAX};
use crate::model::causality::{ClientContext, Lifetime, Record};
use crate::model::command::{self, Options};
use crate::model::key::RecordKey;
use crate::model::keyspace::{KeyView, Want, view};
use crate::model::outcome::{Cause, Failure, Outcome, Written};
use crate::model::quorum::QuorumSize;
use crate::model::read::ReadWant;
use crate::model::storage::Space;
use crate::protocol::message::Records;
use crate::site::Site;
use crate::site::event::Event;

/// The attempt number of an import's only write. It differs from those of client puts, which may prune a context.
const ATTEMPT: u16 = u16::MAX;

#[derive(Debug)]
pub(crate) struct Importing {
    meta: Meta,
    /// The checked target of the first record.
    pub(super) plan: CheckedTarget,
    size: QuorumSize,
    read_size: QuorumSize,
    /// In key order.
    records: Records,
    /// The lifetime that each record has brought.
    lifetimes: Vec<Lifetime>,
    stage: Stage,
}

#[derive(Debug)]
enum Stage {
    /// A quorum read finds what the replicas hold of the keys.
    Reading(Box<ReadRound>),
    /// Further reads find which hashes and sets have no field left. This one is of the last unchecked head.
    Checking(Box<Gathering>, Box<Held>),
    /// The records are being written to the replicas.
    Spreading(Replication),
}

/// What the replicas hold of the keys.
#[derive(Debug, Default)]
struct Held {
    merged: Merged,
    /// The [`imported::overriding_heads`] whose fields are yet to be read.
    unchecked: Vec<RecordKey>,
    emptied: Vec<RecordKey>,
}

/// Divides an import into parts that [`Importing`] takes: sorted records of one partition, each name once, and no more
/// than a step may write.
///
/// # Errors
/// As [`validate::plan`].
pub(crate) fn parts_of(command: command::Import, site: &Site) -> Result<Vec<command::Import>, Failure> {
    if command.records.len() == 1 {
        return Ok(vec![command]);
    }
    let mut named = Vec::with_capacity(command.records.len());
    for brought in command.records {
        named.push((validate::plan(&brought.0, site)?.key, brought));
    }
    named.sort_by(|a, b| a.0.cmp(&b.0));
    let mut parts: Vec<command::Import> = Vec::new();
    let mut last: Option<RecordKey> = None;
    let mut bytes: usize = 0;
    for (key, brought) in named {
        let is_beside = |last: RecordKey| last != key && site.routing.place_of(&last) == site.routing.place_of(&key);
        let weight = brought.1.weight();
        bytes += weight;
        let may_join = last.is_some_and(is_beside) && bytes <= FIELDS_BYTES_MAX;
        match parts.last_mut() {
            Some(part) if may_join && part.records.len() < STEP_RECORDS_MAX as usize => part.records.push(brought),
            Some(_) | None => {
                let records = vec![brought];
                let options = command.options;
                parts.push(command::Import { records, options });
                bytes = weight;
            }
        }
        last = Some(key);
    }
    Ok(parts)
}

impl Importing {
    /// Checks the records of one of [`parts_of`], and reads first what is there.
    pub(crate) fn start(meta: Meta, command: command::Import, site: &mut Site) -> Started<Self> {
        let options = command.options;
        let plan = validate::plan(&command.records[0].0, site)?;
        let mut records = Records::with_capacity(command.records.len());
        for (target, record) in command.records {
            fits(&plan.bucket, &record, validate::value)?;
            let key = site.record_key(&plan.bucket, &target.key, &target.sort);
            records.push((key, Arc::new(record)));
        }
        let lifetimes = imported::prepare(&mut records, &plan.bucket);
        let size = plan.write_size(
            &Options {
                strict: true,
                ..options
            },
            site,
        )?;
        let mut read_size = QuorumSize::Quorum;
        let stage = if plan.bucket.is_hidden {
            imported::add_writers(&mut records, &lifetimes);
            Stage::Spreading(replication(meta, &plan, size, &records, site))
        } else {
            read_size = plan.read_size(&options, site)?;
            let want = ReadWant::records(names_of(&records));
            let mut round = ReadRound::start(Sources::all(false), meta, &plan.replicas, read_size, want, site);
            if records.len() > 1 {
                round.bytes_max = FIELDS_BYTES_MAX;
            }
            Stage::Reading(Box::new(round))
        };
        let mut import = Box::new(Self {
            meta,
            plan,
            size,
            read_size,
            records,
            lifetimes,
            stage,
        });
        // The quorum may be out of reach from the start.
        Ok(import.on(Event::Check, site).keep(import))
    }

    pub(crate) fn on(&mut self, event: Event, site: &mut Site) -> OperationProgress {
        match &mut self.stage {
            Stage::Reading(round) => match round.on(event, site) {
                RoundState::Pending => OperationProgress::Continue,
                RoundState::Failed(cause) => self.meta.fail(Failure::refused(cause), site),
                RoundState::Ready => {
                    let merged = round.merged();
                    let held = Held {
                        unchecked: imported::overriding_heads(&self.records, site.now.wall, |key| {
                            merged.record(key).cloned()
                        }),
                        merged,
                        emptied: Vec::new(),
                    };
                    self.check_next(held, site)
                }
            },
            Stage::Checking(gathering, _) => {
                let state = gathering.on(event, &Want::Head, site);
                self.on_checked(state, site)
            }
            Stage::Spreading(replication) => {
                let mut state = replication.on(event, site);
                if state == ReplicationState::Outdated {
                    // Use a read's attempt number, so that this is not taken for a client's put.
                    state = replication.restart(site.next_attempt(), site);
                }
                let lacks_space = replication.lacks_space();
                self.on_spread(state, lacks_space, site)
            }
        }
    }

    /// Reads whether the next unchecked head has a field. After the last, it writes.
    fn check_next(&mut self, held: Held, site: &mut Site) -> OperationProgress {
        let Some(key) = held.unchecked.last().cloned() else {
            return self.write(&held, site);
        };
        let plan = CheckedTarget {
            key,
            ..self.plan.clone()
        };
        let mut gathering = Box::new(Gathering::new(self.meta, plan, self.read_size, Sources::all(false)));
        let state = gathering.compare(&Want::Head, site);
        self.stage = Stage::Checking(gathering, Box::new(held));
        self.on_checked(state, site)
    }

    fn on_checked(&mut self, state: RoundState, site: &mut Site) -> OperationProgress {
        match (state, &mut self.stage) {
            (RoundState::Failed(cause), _) => self.meta.fail(Failure::refused(cause), site),
            (RoundState::Ready, Stage::Checking(gathering, held)) => {
                let is_emptied = matches!(view(&gathering.gathered, &Want::Head, site.now.wall), KeyView::Absent);
                let mut held = std::mem::take(&mut **held);
                if let Some(name) = held.unchecked.pop()
                    && is_emptied
                {
                    held.emptied.push(name);
                }
                self.check_next(held, site)
            }
            _ => OperationProgress::Continue,
        }
    }

    fn write(&mut self, held: &Held, site: &mut Site) -> OperationProgress {
        if let Err(failure) = self.reconcile(held, site) {
            return self.meta.fail(failure, site);
        }
        self.stage = Stage::Spreading(replication(self.meta, &self.plan, self.size, &self.records, site));
        OperationProgress::Continue
    }

    /// Decides what to write, given what the replicas hold.
    fn reconcile(&mut self, Held { merged, emptied, .. }: &Held, site: &mut Site) -> Result<(), Failure> {
        // This node's clock decides what has expired, and may have to give records new timestamps.
        if !site.is_clock_healthy() {
            let text = "this node's clock is too far off its peers'; set it right, or import at another node";
            return Err(Failure::refused(Cause::Unavailable(text.into())));
        }
        let held = |key: &RecordKey| (merged.record(key).cloned(), merged.cleared_at(key));
        imported::reconcile(
            &mut self.records,
            &self.lifetimes,
            held,
            emptied,
            &self.plan.bucket,
            site,
        )
    }

    fn on_spread(&self, state: ReplicationState, lacks_space: bool, site: &mut Site) -> OperationProgress {
        match state {
            ReplicationState::Reached(answered) => {
                let context = match &*self.records[self.records.len() - 1].1 {
                    Record::Siblings(record) => ClientContext::Dots(record.context().clone()),
                    Record::Lww(record) => ClientContext::Clock(record.highest()),
                };
                self.meta.finish(Outcome::Written(Written { context, answered }), site)
            }
            // A restore waits for missing replicas, but must not wait for space: its own buckets have taken that.
            ReplicationState::Failed(_) if self.plan.bucket.is_hidden && lacks_space => {
                self.meta.fail(Failure::unknown(Cause::DiskFull), site)
            }
            ReplicationState::Failed(cause) => self.meta.fail(Failure::unknown(cause), site),
            _ => OperationProgress::Continue,
        }
    }
}

/// The names to read: those of the records, and the heads of fields.
fn names_of(records: &Records) -> Vec<RecordKey> {
    let mut names: Vec<RecordKey> = records.iter().map(|entry| entry.0.clone()).collect();
    let fields = records.iter().filter(|entry| entry.0.is_field());
    names.extend(fields.map(|entry| entry.0.with_sort_key(&[])));
    names.sort_unstable();
    names.dedup();
    names
}

/// Sends the records to every reachable replica, this node included.
fn replication(meta: Meta, plan: &CheckedTarget, size: QuorumSize, records: &Records, site: &mut Site) -> Replication {
    let write = Write {
        meta,
        size,
        space: Space::of_write(records.iter().all(|entry| entry.1.is_tombstone())),
        stamped_by: StampedBy::Replica { strict: true },
    };
    let mut replication = Replication::start(write, ATTEMPT, &plan.replicas, records.clone(), site);
    // A replica that holds something newer keeps it, as in any merge.
    replication.yields = true;
    replication.ask_own(site);
    replication
}
