//! The plan of a rescue, which its operator must agree to: the members that are lost, and the groups of consistent
//! buckets that have stopped. A *rescue* founds a Raft group anew from its survivors after it has lost its majority for
//! good.

use std::sync::Arc;

use torc_txn::slots::SlotRange;

use crate::base::id::{GroupId, NodeId};
use crate::base::time::Time;
use crate::node::Node;
use crate::orders::{Action, Order, OrderContext, Step, Timeout};
use crate::{cluster, consistent};

/// How long a rescue waits until it is sure that there is no leader, in milliseconds, if the majority has only just
/// gone.
const LEADERLESS_MS_MAX: u64 = 15_000;
/// How long a node waits for the answers to one poll of the replicas' status, in milliseconds.
pub const STATUS_POLL_MS: u64 = 100;
/// How long a rescue polls a bucket's replicas for what they hold, in milliseconds.
const POLLING_MS_MAX: u64 = 5_000;

/// What a rescue would do.
#[derive(Debug)]
pub struct RescuePlan {
    /// The members that a rescue of the cluster group removes, or why there is none.
    pub lost: Result<Vec<NodeId>, cluster::NoRescue>,
    /// Ordered by bucket and slots.
    pub stopped: Vec<StoppedGroup>,
}

/// A bucket's group without a leader, and how it can be recovered.
#[derive(Clone, Debug)]
pub struct StoppedGroup {
    pub bucket: Arc<str>,
    pub id: GroupId,
    /// The group's slots; `None` if its bucket is not split.
    pub slots: Option<SlotRange>,
    pub verdict: Result<consistent::Rescue, consistent::NoRescue>,
}

/// Makes a [`RescuePlan`], once it is clear whether the cluster group has a leader.
#[derive(Debug, Default)]
pub struct RescuePlanning {
    timeout: Timeout,
    polling: Option<Polling>,
}

impl Order for RescuePlanning {
    type Event = RescuePlan;

    fn advance(&mut self, context: OrderContext<'_>) -> Step<RescuePlan> {
        if self.polling.is_none() && !is_clear(context.node) && !self.timeout.is_over(LEADERLESS_MS_MAX, context) {
            return Step::Wait;
        }
        let step = self.polling.get_or_insert_default().advance(context);
        step.and_then(|stopped| {
            let lost = context.node.rescue_plan();
            Step::Report(RescuePlan { lost, stopped })
        })
    }
}

/// Voters that have lost their disks answer too, so a reachable majority proves nothing. A voter therefore waits until
/// it knows a leader, or knows that there is none.
fn is_clear(node: &Node) -> bool {
    let liveness = node.liveness_view();
    let knows_leader = node.group().leader().is_some();
    node.rescue_plan().is_ok() || (liveness.can_decide() && (knows_leader || !liveness.voters.contains(&node.id())))
}

/// Finds the stopped groups. It polls their replicas again for a while if more replies may come.
#[derive(Debug, Default)]
pub(super) struct Polling {
    end: Option<Time>,
    /// When the answers to the last poll are judged.
    due: Option<Time>,
}

impl Order for Polling {
    type Event = Vec<StoppedGroup>;

    fn advance(&mut self, context: OrderContext<'_>) -> Step<Self::Event> {
        let OrderContext { now, node, .. } = context;
        let end = *self.end.get_or_insert(now.plus_ms(POLLING_MS_MAX));
        if let Some(due) = self.due {
            if now < due {
                return Step::Wait;
            }
            let stopped = stopped_groups(node);
            if now >= end || !stopped.iter().any(|group| may_change(group, node)) {
                return Step::Report(stopped);
            }
        }
        self.due = Some(now.plus_ms(STATUS_POLL_MS));
        Step::Act(Action::PollGroups)
    }
}

/// A verdict may still change if a reachable replica has yet to report, or the group may yet elect a leader.
fn may_change(group: &StoppedGroup, node: &Node) -> bool {
    match group.verdict {
        Ok(_) => false,
        Err(consistent::NoRescue::Unheard(id)) => node.is_reachable(id),
        Err(consistent::NoRescue::NotNeeded) => true,
    }
}

fn stopped_groups(node: &Node) -> Vec<StoppedGroup> {
    let stopped = node.groups().into_iter().filter_map(|group| {
        let bucket = node.ring().catalog().bucket(group.bucket)?;
        let verdict = node.bucket_rescue(group.id);
        let is_stopped = group.is_founded && group.leader.is_none();
        (is_stopped || verdict.is_ok()).then(|| StoppedGroup {
            bucket: bucket.name.clone(),
            id: group.id,
            slots: group.slots,
            verdict,
        })
    });
    stopped.collect()
}
