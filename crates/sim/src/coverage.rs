//! Coverage: which of the situations that endanger a transaction, a split or an operator's order a run has met. Seeds
//! that pass say nothing about a situation that none of them meets.
//!
//! In a *split*, a parent Raft group hands some of its hash slots to a new child group. A *rescue* re-founds a group
//! that has lost its majority from a survivor's log. A *watch* reads the *feed*, a bucket's recent changes.

use std::cell::RefCell;
use std::cmp::Ordering::{Equal, Less};
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use torc_core::base::id::GroupId;
use torc_core::cluster::Cluster;
use torc_core::protocol::consistent::{ConsistentMessage, GroupMessage};
use torc_core::protocol::effect::Input;
use torc_core::protocol::message::Message;
use torc_txn::groups::GROUP_LANGUAGE;

use crate::excuses::Excuse;
use crate::setup::kinds::RunKind;

/// The first byte of a request that one group sends to another: this one to lock, the next to prepare a transaction.
const LOCK: u8 = 0;
const PREPARE: u8 = 7;

/// Something dangerous that a run may meet.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Situation {
    /// A fault strikes the leader of a group that is at this stage.
    Leader(Harm, LeaderStage),
    /// A request arrives after its call has ended, when its sender has already begun a later call in the same lane (a
    /// sequence of calls, one at a time).
    Late(LateRequest),
    /// This happens while a split is under way.
    SplitMeets(SplitEvent),
    /// `RENAME` moves a lease between groups whose times differ by hours.
    RenameAcrossHours,
    /// A transaction with a lease stays prepared for longer than any lease lasts.
    LeaseEndsWhilePrepared,
    /// A watch reads while a transaction is prepared.
    WatchMeetsPrepared,
    /// A watch gets changes after a pause of nearly the feed's retention, or more.
    WatchResumesAtEdge,
    /// A watch pauses for longer than the feed's retention, and is told that its cursor has expired.
    WatchExpires,
    /// A run with a rescue is judged, and its survivors lacked this much.
    RescueLoses(RescueLoss),
    /// A rescue needs the records that a parent has retained of its child's slots.
    RescueUsesKeptCopy,
    /// A rescue of the cluster group has lost a group that had committed entries.
    RescueForgetsGroup,
    /// The survivor of a group that holds DynamoDB's tables lacks a change of a table's schema.
    RescueLosesSchema,
    /// The child of a split is replaced, because one of its nodes is away.
    SplitReassigned,
    StaleReadMissesWrite,
    /// A backup of a bucket that was never flushed is loaded and compared.
    Restore,
    RestoreAfterFlush,
    /// The cluster group has agreed to the order that a member leaves.
    LeaveDecided,
    /// An order has removed a node that seemed dead, and that still runs.
    RunningNodeRemoved,
    /// A peer that has not heard of such a removal takes the node for a reachable member.
    RemovedNodeReached,
    /// The only member of a cluster has secured it without an operator.
    SecuredAlone,
    /// Such a node's command is refused, because another node has joined first.
    JoinOvertakesSecuring,
    Merging(MergingEvent),
    Excused(Excuse),
}

/// What may happen to a counter or a set. A *share* is what one coordinator has added to a counter.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum MergingEvent {
    /// A store holds the fold of several old shares.
    Fold,
    /// A node has begun another share, because one came back with a step that it had lost.
    ShareReturned,
    SharesOfTwoDataCentres,
    /// An increment starts a counter again that had an expiry.
    NextLife,
    /// Tombstone GC turns an expired counter into a tombstone.
    ExpiredCounterErased,
    /// Tombstone GC removes such a tombstone.
    ErasureCollected,
    /// Tombstone GC removes a field or a member.
    FieldCollected,
    /// Increments are acknowledged by the only replica.
    SingleReplica,
    /// Two increments of one share are acknowledged at the same instant, as coalesced ones are.
    AnsweredTogether,
    /// Faults destroy the last copy of an acknowledged increment, or meet one that a reset has erased.
    AllCopiesDestroyed,
}

/// What the survivors of a rescue lack.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum RescueLoss {
    Nothing,
    /// They lack some group's last entries.
    LatestWrites,
    /// Some group's only survivor was in the middle of a snapshot transfer, or damaged.
    Records,
}

/// What a fault does to a leader.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Harm {
    Dies,
    /// The leader keeps running, but its group goes on without it.
    IsCutOff,
    HasDamage,
    HasFullDisk,
}

/// What a group is in the middle of.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum LeaderStage {
    /// The group holds locks for a transaction that is not prepared yet.
    Locked,
    Prepared,
    /// The group is the one that decides a transaction's outcome (its primary participant) and has done so, while some
    /// group is still prepared.
    Decided,
    /// The primary participant still has its decision, and no group is prepared any more.
    Applied,
    /// The group is the parent of a split, and still has the slots.
    Giving,
    /// The group is the child of a split.
    Taking,
    /// The parent has given the slots up, and the cluster's map does not show that yet.
    HandedOver,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum LateRequest {
    Lock,
    Prepare,
    ClientJob,
}

/// What may happen during a split.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum SplitEvent {
    /// The parent has a prepared transaction.
    PreparedTransaction,
    /// A client is blocked on a queue.
    Waiter,
    /// The parent's replicas are moving.
    Move,
    /// A client's call is sent again, as when its answer is lost.
    RepeatedCall,
    Scan,
    Watch,
    Flush,
    StaleRead,
    /// The client that follows changes for CLIENT TRACKING is told of keys.
    Tracking,
    DroppedTable,
    LostDisk,
    RestoredDisk,
    PowerLoss,
    ClusterGroupDown,
    Rescue,
    /// A member of the parent or the child is getting a snapshot.
    SnapshotTransfer,
    /// A running replica of the child has not heard of the split.
    UnknownChild,
    /// A running node's map lacks two splits that are over.
    TwoMissedSplits,
}

impl Situation {
    /// The situations that a long sweep of this kind of run must meet.
    #[must_use]
    pub fn due_in(kind: RunKind) -> Vec<Self> {
        let mut due = Self::dangers_of(kind);
        due.extend(Excuse::due_in(kind).iter().copied().map(Self::Excused));
        due
    }

    fn dangers_of(kind: RunKind) -> Vec<Self> {
        match kind {
            RunKind::SplitTablesRescue => vec![
                Self::SplitMeets(SplitEvent::Rescue),
                Self::RescueLoses(RescueLoss::Nothing),
                Self::RescueLoses(RescueLoss::LatestWrites),
                Self::RescueLoses(RescueLoss::Records),
                Self::RescueLosesSchema,
            ],
            RunKind::SplitTables => vec![Self::SplitMeets(SplitEvent::DroppedTable)],
            RunKind::Flushes => vec![
                Self::SplitMeets(SplitEvent::Flush),
                Self::SplitMeets(SplitEvent::StaleRead),
                Self::SplitMeets(SplitEvent::Tracking),
                Self::SplitReassigned,
                Self::StaleReadMissesWrite,
                Self::Restore,
                Self::RestoreAfterFlush,
            ],
            RunKind::SplitRescue => vec![
                Self::SplitMeets(SplitEvent::Rescue),
                Self::RescueLoses(RescueLoss::Nothing),
                Self::RescueLoses(RescueLoss::LatestWrites),
                Self::RescueLoses(RescueLoss::Records),
                Self::RescueUsesKeptCopy,
                Self::RescueForgetsGroup,
            ],
            RunKind::Split => Self::of_split_buckets(),
            RunKind::Merging => Self::of_merging_buckets(),
            RunKind::Moves | RunKind::Consistent => {
                vec![Self::LeaveDecided, Self::RunningNodeRemoved, Self::RemovedNodeReached]
            }
            RunKind::Access | RunKind::AccessWithDowngrades => {
                vec![
                    Self::RunningNodeRemoved,
                    Self::SecuredAlone,
                    Self::JoinOvertakesSecuring,
                ]
            }
            _ => Vec::new(),
        }
    }

    fn of_merging_buckets() -> Vec<Self> {
        use MergingEvent as E;
        let events = [
            E::Fold,
            E::ShareReturned,
            E::SharesOfTwoDataCentres,
            E::NextLife,
            E::ExpiredCounterErased,
            E::ErasureCollected,
            E::FieldCollected,
            E::SingleReplica,
            E::AnsweredTogether,
            E::AllCopiesDestroyed,
        ];
        events.map(Self::Merging).into()
    }

    fn of_split_buckets() -> Vec<Self> {
        use {LeaderStage as S, SplitEvent as E};
        let stages = [
            S::Locked,
            S::Prepared,
            S::Decided,
            S::Applied,
            S::Giving,
            S::Taking,
            S::HandedOver,
        ];
        let harms = [Harm::Dies, Harm::IsCutOff, Harm::HasDamage, Harm::HasFullDisk];
        let events = [
            E::PreparedTransaction,
            E::Waiter,
            E::Move,
            E::RepeatedCall,
            E::Scan,
            E::Watch,
            E::LostDisk,
            E::RestoredDisk,
            E::PowerLoss,
            E::ClusterGroupDown,
            E::SnapshotTransfer,
            E::UnknownChild,
            E::TwoMissedSplits,
        ];
        (harms
            .into_iter()
            .flat_map(|harm| stages.map(|stage| Self::Leader(harm, stage))))
        .chain([LateRequest::Lock, LateRequest::Prepare, LateRequest::ClientJob].map(Self::Late))
        .chain(events.map(Self::SplitMeets))
        .chain([
            Self::RenameAcrossHours,
            Self::LeaseEndsWhilePrepared,
            Self::WatchMeetsPrepared,
            Self::WatchResumesAtEdge,
            Self::WatchExpires,
        ])
        .collect()
    }
}

/// The situations that a run has met, and the state that it takes to recognize some of them.
#[derive(Debug, Default)]
pub(crate) struct Coverage {
    pub met: BTreeSet<Situation>,
    /// In a cell, because checkers may only read the world.
    excuses: RefCell<BTreeSet<Excuse>>,
    /// A watch has a read under way.
    pub is_watching: bool,
    /// The last expiry that was committed at each key of the lease that `RENAME` moves, in its group's time.
    pub lease_ends_ms: [Option<u64>; 2],
    /// Since when each prepared transaction with a lease has been seen, in microseconds.
    pub prepared_leases: BTreeMap<Bytes, u64>,
    /// The children of all splits that were seen under way.
    pub children: BTreeSet<GroupId>,
    /// The number of the last call that has arrived, by caller and lane.
    lanes: BTreeMap<(u64, u32), u64>,
}

impl Coverage {
    pub(crate) fn excuse(&self, excuse: Excuse) {
        self.excuses.borrow_mut().insert(excuse);
    }

    /// Counts an excuse if it applies, and returns whether it does. Ask only once the usual rule is broken.
    #[must_use]
    pub(crate) fn grants(&self, excuse: Excuse, applies: bool) -> bool {
        if applies {
            self.excuse(excuse);
        }
        applies
    }

    /// All that the run has met, with the excuses that it has used.
    pub(crate) fn situations(&self) -> BTreeSet<Situation> {
        let mut situations = self.met.clone();
        situations.extend(self.excuses.borrow().iter().copied().map(Situation::Excused));
        situations
    }

    pub(crate) fn on_input(&mut self, input: &Input, cluster: &Cluster) {
        let Input::Message { envelope, .. } = input else { return };
        let Message::Consistent(ConsistentMessage::Group(group, message)) = &envelope.message else {
            return;
        };
        let (GroupMessage::Calls(asks) | GroupMessage::FollowerCalls(asks, _)) = &**message else {
            return;
        };
        for ask in asks {
            let last = self.lanes.entry((ask.call.caller, ask.call.lane)).or_default();
            let order = ask.call.number.cmp(last);
            *last = ask.call.number.max(*last);
            self.met
                .insert(match (order, ask.job.language(), ask.job.body().byte()) {
                    (Less, GROUP_LANGUAGE, Some(LOCK)) => Situation::Late(LateRequest::Lock),
                    (Less, GROUP_LANGUAGE, Some(PREPARE)) => Situation::Late(LateRequest::Prepare),
                    (_, GROUP_LANGUAGE, _) => continue,
                    (Less, ..) => Situation::Late(LateRequest::ClientJob),
                    (Equal, ..) if cluster.splits().any(|(parent, ..)| parent == *group) => {
                        Situation::SplitMeets(SplitEvent::RepeatedCall)
                    }
                    _ => continue,
                });
        }
    }
}
