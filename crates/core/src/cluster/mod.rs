//! Cluster state: the members, the buckets, and which nodes hold which partition. It is the state machine of the
//! cluster group: one pure function applies commands in the order of the metadata log, so every node reaches the same
//! state, and a repeated command does nothing twice. The proposer has made sure that a step is safe to take; this
//! module checks only that it is the next one.
//!
//! The *cluster group* is a Raft group of a few nodes, and the *metadata log* is its log. The state's *epoch* is the
//! index of the last entry that changed it. A *placement* assigns all partitions to nodes; a *plan* gives partitions
//! new replicas as their *goal*, which they reach in *steps*.

pub mod backups;
mod bucket_history;
mod buckets;
mod change_request;
mod codec;
mod command;
mod copies;
mod data_centres;
mod databases;
mod descriptors;
mod founding;
pub mod group_view;
pub mod handshake;
mod liveness_view;
mod machines;
mod members;
mod pairs;
mod part;
mod phase;
mod placements;
mod plan;
mod planner;
mod progress;
pub(crate) mod rescue;
mod revision_clock;
pub mod ring;
pub(crate) mod role;
pub mod routing;
pub mod scaling;
mod securing;
pub(crate) mod snapshot;
mod splits;
mod tables_bucket;
#[cfg(test)]
pub(crate) mod tests;
mod upgrade;
mod voters;

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::access::Access;
use crate::base::id::{BucketId, GroupId, NodeId};
use crate::cluster::phase::Course;
use crate::model::bucket::{Bucket, Databases, RESERVED_IDS};

pub use crate::cluster::bucket_history::{BucketHistory, NameUse};
pub use crate::cluster::buckets::{Flaw, check_etcd};
pub use crate::cluster::change_request::{ChangeRequest, Loss, Objection, Preview};
pub use crate::cluster::command::{Answer, Command, Copies, Refusal, Step};
pub(crate) use crate::cluster::descriptors::GroupDescriptor;
pub use crate::cluster::liveness_view::{LivenessView, Needed};
pub use crate::cluster::members::{Arrival, Member};
pub use crate::cluster::pairs::Move;
pub use crate::cluster::part::{Change, Part, Replicas, Stage};
pub use crate::cluster::phase::Phase;
pub use crate::cluster::placements::{PartId, Placement, PlacementId};
pub use crate::cluster::plan::{Conditions, Obstacle, RingPlan};
pub use crate::cluster::planner::{Planner, PlannerTask};
pub use crate::cluster::progress::{CopyCounts, Duty};
pub use crate::cluster::rescue::NoRescue;
pub use crate::cluster::revision_clock::RevisionClock;
pub use crate::cluster::securing::{LinkSecurity, Unready};
pub use crate::cluster::snapshot::Snapshot;
pub(crate) use crate::cluster::snapshot::drawn_member_id;
pub use crate::cluster::splits::SlotGroup;
pub use crate::cluster::upgrade::{
    NextHold, UPGRADE_MARKER, Upgrade, UpgradeStep, has_upgrade_marker_form, upgrade_marker,
};
pub use crate::cluster::voters::voters_wanted;

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Cluster {
    /// Drawn at random when it was founded.
    id: u64,
    /// The index of the last entry that changed anything.
    epoch: u64,
    /// The entry that last changed the desired state, as opposed to the steps that lead there.
    decided: u64,
    /// How many partitions there are.
    partitions: u16,
    members: BTreeMap<NodeId, Member>,
    /// Ids are given in order, and never twice.
    last_node: u32,
    /// All data centres that ever had a member. Messages name one by its position here.
    dcs: Vec<Arc<str>>,
    /// The feature flags that all members have had at some time. None is ever turned off.
    features: u64,
    buckets: BTreeMap<BucketId, (Bucket, PlacementId)>,
    last_bucket: u32,
    /// The Redis databases that an operator has set.
    databases: Databases,
    placements: BTreeMap<PlacementId, Placement>,
    last_placement: u32,
    /// How far the current change of the cluster has come.
    course: Course,
    /// How the Raft group of each consistent bucket was founded.
    descriptors: BTreeMap<GroupId, GroupDescriptor>,
    /// The users and authorities; `None` until the cluster is secured.
    access: Option<Arc<Access>>,
    /// Redis's `notify-keyspace-events`, as bits.
    events: u16,
    /// `None` until the first backup or restore.
    backups: Option<Box<backups::Backups>>,
    /// The groups of split buckets, which are consistent buckets that are spread over several Raft groups.
    slot_groups: BTreeMap<GroupId, SlotGroup>,
    next_hold: Option<NextHold>,
}

impl Cluster {
    /// A cluster without members.
    #[must_use]
    pub fn new(partitions: u16) -> Self {
        Self {
            partitions,
            ..Self::default()
        }
    }

    /// The random id that distinguishes this cluster from every other.
    #[must_use]
    pub fn id(&self) -> u64 {
        self.id
    }

    #[must_use]
    pub fn partitions(&self) -> u16 {
        self.partitions
    }

    /// The feature flags that all members have.
    #[must_use]
    pub fn features(&self) -> u64 {
        self.features
    }

    /// True if all members have this one of [`crate::base::features`].
    #[must_use]
    pub fn has_feature(&self, feature: u64) -> bool {
        self.features & feature != 0
    }

    /// The index of the last entry that changed anything.
    #[must_use]
    pub fn epoch(&self) -> u64 {
        self.epoch
    }

    /// True if the bucket's id is yet to be given out, so that this state is too old to know it.
    #[must_use]
    pub(crate) fn precedes(&self, bucket: BucketId) -> bool {
        (self.last_bucket + 1..RESERVED_IDS).contains(&bucket.0)
    }

    /// Applies the command of the entry with this index. A refused command changes nothing.
    pub fn apply(&mut self, index: u64, command: Command) -> Result<Answer, Refusal> {
        // Nearly all entries are steps. Each is applied atomically, so the state need not be cloned to undo a refusal.
        if let Command::Steps(steps) = command {
            let answer = self.steps(index, steps)?;
            self.forget_gone(index);
            self.epoch = index;
            return Ok(answer);
        }
        // These commands leave `decided` alone. The founding of a bucket's Raft group (by a client's first command), a
        // split or a new user must not make an operator's plan stale.
        if matches!(
            command,
            Command::Found { .. }
                | Command::Split { .. }
                | Command::SplitDone(_)
                | Command::ReassignSplit { .. }
                | Command::Secure { .. }
                | Command::Access { .. }
        ) {
            return self.judge(index, command);
        }
        // The command is applied to a clone, so that a refusal leaves no half of it behind. Cloning takes less than a
        // millisecond.
        let mut next = self.clone();
        let is_of_job = matches!(command, Command::Job { .. });
        let answer = next.judge(index, command)?;
        next.forget_gone(index);
        if next != *self {
            next.epoch = index;
            // The progress of a backup must not make an operator's plan stale either.
            if !is_of_job || (&next.buckets, &next.databases) != (&self.buckets, &self.databases) {
                next.decided = index;
            }
            *self = next;
        }
        Ok(answer)
    }

    /// Refuses a command that was decided at the epoch `expected` if the desired state has changed since. So a decision
    /// takes effect once, however often it is proposed.
    pub fn expect(&self, expected: u64) -> Result<(), Refusal> {
        let is_current = (self.decided..=self.epoch).contains(&expected);
        if is_current { Ok(()) } else { Err(Refusal::Stale) }
    }

    fn judge(&mut self, index: u64, command: Command) -> Result<Answer, Refusal> {
        match command {
            Command::Join(id, member) => self.join(id, member),
            Command::Describe { expected, id, member } => {
                self.expect(expected)?;
                self.describe(id, member)
            }
            Command::Remove(id) => self.remove(index, &[id]),
            Command::Create {
                expected,
                bucket,
                wanted,
                replicas,
            } => {
                self.expect(expected)?;
                self.create(index, bucket, wanted, replicas)
            }
            Command::Drop(id) => self.drop_bucket(id),
            Command::Publish {
                expected,
                copy,
                keeps_replaced,
            } => {
                self.expect(expected)?;
                self.publish_copy(copy, keeps_replaced)
            }
            Command::Discard(copy) => self.discard(copy),
            Command::Adjust {
                expected,
                bucket,
                wanted,
            } => {
                self.expect(expected)?;
                self.adjust(bucket, wanted)
            }
            Command::SetDatabases { expected, databases } => {
                self.expect(expected)?;
                self.set_databases(index, databases)
            }
            Command::SetEvents { expected, events } => {
                self.expect(expected)?;
                self.set_events(events)
            }
            Command::SetNextHold { expected, hold } => {
                self.expect(expected)?;
                self.set_next_hold(hold)
            }
            Command::Plan { expected, goals } => self.plan(index, expected, goals),
            Command::CallOff { expected } => {
                self.expect(expected)?;
                self.call_off(index);
                Ok(Answer::Done)
            }
            Command::ChangeRequest {
                expected,
                capacities,
                removed,
                awaited,
            } => {
                self.expect(expected)?;
                self.change_request(index, &capacities, &removed, awaited)
            }
            Command::Spare { expected, node } => {
                self.expect(expected)?;
                self.spare(index, node);
                Ok(Answer::Done)
            }
            Command::Conclude { expected, obstacle } => {
                self.expect(expected)?;
                self.conclude(obstacle)
            }
            Command::Steps(steps) => self.steps(index, steps),
            Command::Job { number, change } => self.change_job(index, number, change),
            Command::Found { group, after, voters } => self.found_group(index, group, after, voters),
            Command::Split { group, first } => self.order_split(index, group, first),
            Command::SplitDone(group) => self.end_split(index, group),
            Command::ReassignSplit { child, avoided } => self.reassign_split(index, child, &avoided),
            Command::Reconcile { after, state } => self.reconcile(index, after, &state),
            Command::Secure { expected, authority } => self.secure(index, expected, authority),
            Command::Access { expected, change } => self.change_access(index, expected, change),
        }
    }
}
