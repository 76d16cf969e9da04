//! The planner turns change requests into plans, which give partitions new replicas (*goals*), until all are where they
//! should be. It runs at the cluster group's leader, and keeps only timers: the rest is in the log (`phase.rs`). Its
//! commands name the state's version (epoch), so a lost, late or repeated one does no harm, nor does a second planner.
//!
//! Only a change request changes goals that are under way. Other plans wait until nothing can move, so they don't chase
//! one another. The planner also removes *leavers* once they have handed over their data, and reassigns the splits of
//! Raft groups that wait for a node which is away (`splits.rs`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::base::id::NodeId;
use crate::base::time::Time;
use crate::cluster::{Cluster, Command, Conditions, LivenessView, Obstacle, Part, Phase, RingPlan};

/// A plan waits this long after a join, in milliseconds: nodes that are started together move less under one goal.
const QUIET_MS: u64 = 5_000;
/// The wait after a join in a cluster with less than [`FEW_BYTES`], where a needless move costs little.
const QUIET_MS_FEW: u64 = 1_000;
const FEW_BYTES: u64 = 256 << 20;
/// A plan waits this long for nodes that were announced, in milliseconds: the time to start a machine.
const AWAITED_MS_MAX: u64 = 300_000;
/// A plan waits this long for a node that has just gone silent or joined, in milliseconds. A plan made at once would
/// give that node's share to others.
const SILENT_MS_MAX: u64 = 10_000;
/// Moves to a node that is away for this long are called off, in milliseconds. After a restart it goes on copying.
const TARGET_AWAY_MS_MAX: u64 = 300_000;
/// A split waits this long for a node that is away, in milliseconds: after a restart it should get its share.
const SPLIT_WAIT_MS: u64 = 3_000;
/// A leaver stays a member this long after it could go, in milliseconds: it needs its links to answer its last clients.
const FAREWELL_MS: u64 = 1_000;
/// A task that has changed nothing is repeated after this many milliseconds. The pause doubles, up to the next
/// constant.
const AGAIN_MS: u64 = 1_000;
const AGAIN_MS_MAX: u64 = 16_000;

/// The planner's timers. A node that becomes the leader starts with new ones.
#[derive(Debug, Default)]
pub struct Planner {
    away_since: BTreeMap<NodeId, Time>,
    /// The newest member's id, and when it was first seen.
    joined: Option<(u32, Time)>,
    /// Since when a plan waits for nodes that were announced.
    awaits_since: Option<Time>,
    /// Since when a plan is due.
    due_since: Option<Time>,
    /// The leavers that could go, and since when.
    dismissible: Option<(Vec<NodeId>, Time)>,
    last: Option<Attempt>,
    /// The last command that was to reassign a split, and when it was given.
    reassigned: Option<(Command, Time)>,
}

/// The last task that the planner has given out.
#[derive(Debug)]
struct Attempt {
    /// The log entry that had last changed the desired state when the task was given. While it and `away` (the
    /// unreachable nodes) stay the same, the next task waits for `pause_ms`.
    decided: u64,
    away: BTreeSet<NodeId>,
    at: Time,
    pause_ms: u64,
}

/// What the planner wants done.
#[derive(Debug)]
pub enum PlannerTask {
    /// Propose this.
    Propose(Command),
    /// Make a plan.
    Plan(Arc<Cluster>, Conditions),
}

impl Planner {
    /// What is to be done now. Call it several times a second, but not while one of its tasks is being worked on.
    pub fn check(&mut self, now: Time, cluster: &Arc<Cluster>, liveness: &LivenessView) -> Option<PlannerTask> {
        self.record(now, cluster, liveness);
        if let Some(command) = self.reassign_split(now, cluster, liveness) {
            return Some(PlannerTask::Propose(command));
        }
        if matches!(cluster.phase(), Phase::Settled | Phase::Aborted) {
            self.due_since = None;
            return None;
        }
        let is_same = |last: &&Attempt| last.decided == cluster.decided && last.away == liveness.away;
        let pause_ms = match self.last.as_ref().filter(is_same) {
            Some(last) if now < last.at.plus_ms(last.pause_ms) => return None,
            Some(last) => torc_txn::Backoff::of_ms(AGAIN_MS, AGAIN_MS_MAX).after_ms(last.pause_ms),
            None => AGAIN_MS,
        };
        let task = self.choose(now, cluster, liveness)?;
        self.due_since = None;
        self.last = Some(Attempt {
            decided: cluster.decided,
            away: liveness.away.clone(),
            at: now,
            pause_ms,
        });
        Some(task)
    }

    fn record(&mut self, now: Time, cluster: &Cluster, liveness: &LivenessView) {
        self.away_since.retain(|node, _| liveness.away.contains(node));
        for node in &liveness.away {
            self.away_since.entry(*node).or_insert(now);
        }
        if self.joined.is_none_or(|(newest, _)| newest != cluster.last_node) {
            self.joined = Some((cluster.last_node, now));
        }
        let leavers = cluster.dismissible(liveness);
        if self.dismissible.as_ref().is_none_or(|(known, _)| *known != leavers) {
            self.dismissible = (!leavers.is_empty()).then_some((leavers, now));
        }
        self.awaits_since = (cluster.nodes_awaited() > 0).then(|| self.awaits_since.unwrap_or(now));
    }

    fn reassign_split(&mut self, now: Time, cluster: &Cluster, liveness: &LivenessView) -> Option<Command> {
        let long_away = (self.away_since.iter()).filter(|(_, since)| since.plus_ms(SPLIT_WAIT_MS) <= now);
        let missing = Vec::from_iter(long_away.map(|(node, _)| *node));
        if missing.is_empty() {
            return None;
        }
        let command = cluster.to_reassign_split(&missing, liveness.away.union(&liveness.full).copied().collect())?;
        if (self.reassigned.as_ref()).is_some_and(|(last, at)| *last == command && now < at.plus_ms(AGAIN_MS)) {
            return None;
        }
        self.reassigned = Some((command.clone(), now));
        Some(command)
    }

    fn choose(&mut self, now: Time, cluster: &Arc<Cluster>, liveness: &LivenessView) -> Option<PlannerTask> {
        let expected = cluster.epoch;
        let revocable = cluster.parts().filter(|part| !cluster.is_orphan(part));
        let targets: BTreeSet<NodeId> = revocable.flat_map(Part::targets).collect();
        let is_lost = |node: &&NodeId| {
            let since = self.away_since.get(node);
            since.is_some_and(|since| since.plus_ms(TARGET_AWAY_MS_MAX) <= now)
        };
        if let Some(&node) = targets.iter().find(is_lost) {
            return Some(PlannerTask::Propose(Command::Spare { expected, node }));
        }
        if matches!(cluster.phase(), Phase::Requested { .. }) {
            if self.waits_for_joins(now, cluster, liveness) {
                return None;
            }
        } else if cluster.is_moving(liveness) {
            return None;
        } else if let Some((leavers, since)) = &self.dismissible {
            let dismissal = Command::ChangeRequest {
                expected,
                capacities: Vec::new(),
                removed: leavers.clone(),
                awaited: 0,
            };
            return (since.plus_ms(FAREWELL_MS) <= now).then_some(PlannerTask::Propose(dismissal));
        }
        let is_recent = |since: &Time| now < since.plus_ms(SILENT_MS_MAX);
        if is_recent(self.due_since.get_or_insert(now)) && self.away_since.values().any(is_recent) {
            return None;
        }
        let mut conditions = liveness.conditions(cluster);
        // A target that is away keeps its goals until `Command::Spare` calls them off.
        conditions.away.retain(|node| !targets.contains(node));
        Some(PlannerTask::Plan(Arc::clone(cluster), conditions))
    }

    fn waits_for_joins(&self, now: Time, cluster: &Cluster, liveness: &LivenessView) -> bool {
        let quiet_ms = if liveness.data_bytes() < FEW_BYTES {
            QUIET_MS_FEW
        } else {
            QUIET_MS
        };
        let is_fresh = |(newest, at): (u32, Time)| {
            // Until the new node has reported its disk usage, a plan could fill its disk.
            let is_unmeasured = !liveness.usage.is_empty() && !liveness.usage.contains_key(&NodeId(newest));
            let wait_ms = if is_unmeasured { SILENT_MS_MAX } else { quiet_ms };
            cluster.is_joining(NodeId(newest)) && now < at.plus_ms(wait_ms)
        };
        self.joined.is_some_and(is_fresh)
            || self
                .awaits_since
                .is_some_and(|since| now < since.plus_ms(AWAITED_MS_MAX))
    }
}

impl Cluster {
    /// The leavers that the planner is about to remove: nothing moves, and they are neither named by a partition nor
    /// voters of the cluster group.
    #[must_use]
    pub fn dismissible(&self, liveness: &LivenessView) -> Vec<NodeId> {
        if !matches!(self.phase(), Phase::Planned | Phase::Blocked(_)) || self.is_moving(liveness) {
            return Vec::new();
        }
        let leavers = self.members().filter(|(_, member)| member.is_leaving());
        let is_free = |node: &NodeId| !liveness.voters.contains(node) && !self.parts().any(|part| part.names(*node));
        leavers.map(|(id, _)| id).filter(is_free).collect()
    }
}

impl PlannerTask {
    /// The command to propose, if there is one. A plan for a thousand nodes takes seconds: keep this off the node's
    /// thread.
    #[must_use]
    pub fn work(self) -> Option<Command> {
        match self {
            Self::Propose(command) => Some(command),
            Self::Plan(cluster, conditions) => plan(&cluster, &conditions),
        }
    }
}

fn plan(cluster: &Cluster, conditions: &Conditions) -> Option<Command> {
    let expected = cluster.epoch;
    let (mut goals, left_out) = match RingPlan::new(cluster, conditions) {
        Ok(plan) => (plan.goals, plan.left_out),
        Err(obstacle) => return blocked(cluster, obstacle),
    };
    let is_requested = matches!(cluster.phase(), Phase::Requested { .. });
    goals.retain(|(place, _)| is_requested || cluster.part(*place).is_some_and(|part| part.goal.is_none()));
    if is_requested || !goals.is_empty() {
        return Some(Command::Plan { expected, goals });
    }
    if let Some(obstacle) = left_out {
        return blocked(cluster, obstacle);
    }
    if !cluster.is_at_rest() {
        return None;
    }
    if let Some(node) = missed(cluster, &conditions.away) {
        return blocked(cluster, Obstacle::Away { node });
    }
    let has_leaver = cluster.members().any(|(_, member)| member.is_leaving());
    let obstacle = None;
    (!has_leaver).then_some(Command::Conclude { expected, obstacle })
}

/// One of the unreachable nodes, if it would get replicas were it reachable.
fn missed(cluster: &Cluster, away: &BTreeSet<NodeId>) -> Option<NodeId> {
    if away.is_empty() {
        return None;
    }
    let ideal = RingPlan::new(cluster, &Conditions::default()).ok()?;
    ideal
        .moves
        .iter()
        .filter_map(|next| next.target)
        .find(|node| away.contains(node))
}

/// Records an obstacle, unless the log has it already. A full disk at the same node counts as the same obstacle, since
/// its free space changes all the time.
fn blocked(cluster: &Cluster, obstacle: Obstacle) -> Option<Command> {
    let is_known = match (cluster.phase(), obstacle) {
        (Phase::Blocked(Obstacle::Full { node: known, .. }), Obstacle::Full { node, .. }) => known == node,
        (phase, _) => phase == Phase::Blocked(obstacle),
    };
    (!is_known).then_some(Command::Conclude {
        expected: cluster.epoch,
        obstacle: Some(obstacle),
    })
}
