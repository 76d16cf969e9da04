//! Coverage of the runs about split buckets: which of the situations that endanger a transaction or a split a run has
//! met. Clean seeds say nothing about a situation that none of them meets.

use std::cmp::Ordering::{Equal, Less};
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use torc_core::base::id::GroupId;
use torc_core::cluster::Cluster;
use torc_core::protocol::consistent::{ConsistentMessage, GroupMessage};
use torc_core::protocol::effect::Input;
use torc_core::protocol::message::Message;
use torc_txn::groups::GROUP_LANGUAGE;

use crate::setup::kinds::RunKind;

/// The first bytes of two requests between groups.
const LOCK: u8 = 0;
const PREPARE: u8 = 7;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Situation {
    /// A fault strikes the leader of a group that is at this stage.
    Leader(Harm, LeaderStage),
    /// A request arrives after its call has ended, and its node has used the lane again.
    Late(LateRequest),
    /// This is so while a split is under way.
    SplitMeets(SplitEvent),
    /// `RENAME` moves a lease between groups whose times differ by hours.
    RenameAcrossHours,
    /// A transaction with a lease stays prepared for longer than any lease lasts.
    LeaseEndsWhilePrepared,
    /// A watch reads while a transaction is prepared.
    WatchMeetsPrepared,
    /// A watch gets changes after a pause of nearly the feed's retention, or more.
    WatchResumesAtEdge,
    WatchLapses,
    /// A run with a rescue is judged, and this much is excused.
    RescueLoses(RescueLoss),
    /// A rescue needs the copy that a parent has kept.
    RescueUsesKeptCopy,
    /// A rescue of the cluster group has lost a group that had committed entries.
    RescueForgetsGroup,
    /// The survivor of one of the pool's groups lacks a change of a table.
    RescueLosesSchema,
    /// The child of a split is replaced, because one of its nodes is away.
    SplitReassigned,
    StaleReadMissesWrite,
    /// A backup of a bucket that was never flushed is loaded and compared.
    Restore,
    RestoreAfterFlush,
}

/// What the survivors of a rescue lack.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum RescueLoss {
    Nothing,
    /// Some group's last entries.
    LatestWrites,
    /// Some group's only survivor was in the middle of a snapshot transfer, or damaged.
    Records,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Harm {
    Dies,
    /// It runs on, and its group goes on without it.
    IsCutOff,
    HasDamage,
    HasFullDisk,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum LeaderStage {
    Locked,
    Prepared,
    /// It is a home with a decision, and some group is still prepared.
    Decided,
    /// The same, and none is.
    Applied,
    /// It is the parent of a split, and still has the slots.
    Giving,
    /// It is the child of a split.
    Taking,
    /// It has given the slots up, and the map does not show that.
    HandedOver,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum LateRequest {
    Lock,
    Prepare,
    ClientJob,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum SplitEvent {
    /// In the parent, as is the move.
    PreparedTransaction,
    Waiter,
    Move,
    /// A client's call is sent again, as when its answer is lost.
    RepeatedCall,
    Scan,
    Watch,
    Flush,
    StaleRead,
    /// A tracker is told of keys.
    Tracking,
    DroppedTable,
    LostDisk,
    RestoredDisk,
    PowerLoss,
    ClusterGroupDown,
    Rescue,
    /// Of the parent or the child.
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
            _ => Vec::new(),
        }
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
            Self::WatchLapses,
        ])
        .collect()
    }
}

#[derive(Debug, Default)]
pub(crate) struct Coverage {
    pub met: BTreeSet<Situation>,
    /// A watch has a read under way.
    pub is_watching: bool,
    /// The last expiry that was committed at each key of the moving lease, in its group's time.
    pub lease_ends_ms: [Option<u64>; 2],
    /// Since when each prepared transaction with a lease has been seen, in microseconds.
    pub prepared_leases: BTreeMap<Bytes, u64>,
    /// Those of all splits that were seen under way.
    pub children: BTreeSet<GroupId>,
    /// The last call that has arrived, by caller and lane.
    lanes: BTreeMap<(u64, u32), u64>,
}

impl Coverage {
    pub(crate) fn on_input(&mut self, input: &Input, cluster: &Cluster) {
        let Input::Message { envelope, .. } = input else { return };
        let Message::Consistent(ConsistentMessage::Group(group, message)) = &envelope.message else {
            return;
        };
        let GroupMessage::Calls(asks) = &**message else { return };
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
