//! The autoscaler. It runs at every node, and acts at the leader of the cluster group. A decision goes into the log as
//! a change request before any machine is touched, and the order to the *executor*, which starts and stops machines, is
//! read from the log. So a new leader goes on where the last stopped.
//!
//! ```text
//! out: change request "wait for N nodes" ──▶ order N ──nodes join, partitions move──▶ settled
//! in:  change request "these leave" ──partitions move, they are removed──▶ settled ──▶ order N
//! ```

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::base::id::NodeId;
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::cluster::scaling::{Decision, History, Limits, Load, decide};
use crate::cluster::{ChangeRequest, Cluster, Command, LivenessView, Obstacle, Phase};

/// An order that failed is repeated after this many milliseconds.
const AGAIN_MS: u64 = 10_000;
/// A new leader does nothing for this many milliseconds: it may not have applied its whole log. After a pause of that
/// length a leader counts as new: it may have been replaced.
const NEW_LEADER_MS: u64 = 3_000;

/// Whether the autoscaler carries out its decisions.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ScalingMode {
    /// Decisions are only reported.
    Propose,
    /// Decisions are carried out.
    Apply,
}

/// What the autoscaler is doing.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum State {
    /// Another node leads.
    Following,
    /// This member does not answer, or is not ready.
    Missing(NodeId),
    /// A change of the ring is under way, and leads to this many nodes.
    Changing(usize),
    /// The number of nodes is right, as far as is known.
    Watching,
    /// Only this node is overloaded or too full.
    Hot(NodeId),
    /// The cluster should have this many nodes, and an operator has to make the change.
    Proposing(usize),
}

/// An order to the executor, which starts and stops machines. Carrying it out twice must do no harm.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Order {
    /// How many nodes there should be; never fewer than `members`.
    pub nodes: usize,
    /// The names of the members. They hold data, and must go on running.
    pub members: BTreeSet<Arc<str>>,
    /// The names of recently removed members. A node that has just started knows of none.
    pub removed: BTreeSet<Arc<str>>,
}

/// What the server that drives the autoscaler is to do.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Action {
    /// Propose this command to the cluster group. If it gets lost, the action is repeated.
    Propose(Command),
    /// Try this with [`ChangeRequest::preview`], and propose it if there is a plan for it. The action is repeated only
    /// after another quiet period.
    Drain(ChangeRequest),
    /// Tell the executor, and call [`Scaler::on_executed`] if that succeeds.
    Execute(Order),
}

#[derive(Debug)]
pub struct Scaler {
    mode: ScalingMode,
    limits: Limits,
    history: History,
    state: State,
    members: BTreeSet<Arc<str>>,
    removed: BTreeSet<Arc<str>>,
    /// The node count of the last order that the executor has accepted from this leader.
    executed: Option<usize>,
    /// No order is given before this time, so that a failed one is not repeated at once.
    orders_from: Time,
    /// Nothing is done before this time; see [`NEW_LEADER_MS`].
    acts_from: Time,
    /// The time of the last check. A long gap since then shows that this process was paused.
    looked_at: Time,
}

impl Scaler {
    /// An autoscaler with an empty history.
    #[must_use]
    pub fn new(mode: ScalingMode, mut limits: Limits, now: Time) -> Self {
        if active(Mutant::NoRest) {
            let times = &mut limits.times;
            times.rest_ms = times.grow_after_ms;
            times.shrink_after_ms = times.grow_after_ms;
        }
        Self {
            mode,
            limits,
            history: History::new(limits.times),
            state: State::Following,
            members: BTreeSet::new(),
            removed: BTreeSet::new(),
            executed: None,
            orders_from: now,
            acts_from: now.plus_ms(NEW_LEADER_MS),
            looked_at: now,
        }
    }

    /// The state as of the last call of [`Scaler::check`].
    #[must_use]
    pub fn state(&self) -> State {
        self.state
    }

    /// What is to be done now. Call it once a second.
    pub fn check(&mut self, now: Time, is_leading: bool, cluster: &Cluster, liveness: &LivenessView) -> Option<Action> {
        let hindrance = hindrance(cluster, liveness);
        self.history.add(now, &loads(cluster, liveness), hindrance.is_none());
        self.record_members(cluster);
        let was_paused = std::mem::replace(&mut self.looked_at, now).ms_until(now) >= NEW_LEADER_MS;
        if !is_leading || was_paused {
            self.acts_from = now.plus_ms(NEW_LEADER_MS);
        }
        if !is_leading {
            self.state = State::Following;
            self.executed = None;
            // By now the leader has had time to name the removed members to the executor.
            if self.history.has_rested() {
                self.removed.clear();
            }
            return None;
        }
        let present = self.members.len();
        let decision = match decide(&self.history, &self.limits_of(cluster)) {
            Decision::Scale(nodes) if nodes > present => Decision::Scale(nodes),
            other => lacks_room(cluster).map_or(other, Decision::Check),
        };
        // A node count does not say in which data centre to add or remove nodes, so with several it is only proposed.
        let dcs: BTreeSet<_> = cluster.living().map(|(_, member)| &member.dc).collect();
        let applies = self.mode == ScalingMode::Apply && dcs.len() == 1;
        self.state = hindrance.unwrap_or(match decision {
            Decision::Stay => State::Watching,
            Decision::Check(node) => State::Hot(node),
            Decision::Scale(nodes) if applies => State::Changing(nodes),
            Decision::Scale(nodes) => State::Proposing(nodes),
        });
        match decision {
            _ if !applies || now < self.acts_from => None,
            Decision::Scale(nodes) if nodes > present => Some(Action::Propose(growth(nodes, cluster))),
            Decision::Scale(nodes) => {
                self.history = History::new(self.limits.times);
                Some(Action::Drain(shrinkage(nodes, cluster)))
            }
            Decision::Stay | Decision::Check(_) => self.order(now, cluster).map(Action::Execute),
        }
    }

    /// The executor has taken an order.
    pub fn on_executed(&mut self, order: &Order) {
        self.executed = Some(order.nodes);
        self.removed.retain(|name| !order.removed.contains(name));
        self.orders_from = Time(0);
    }

    fn record_members(&mut self, cluster: &Cluster) {
        let members = cluster.living().map(|(_, member)| Arc::clone(&member.name)).collect();
        self.removed.extend(std::mem::replace(&mut self.members, members));
        self.removed.retain(|name| !self.members.contains(name));
    }

    /// The limits, with `nodes_min` raised so that every replica of a bucket has a node.
    fn limits_of(&self, cluster: &Cluster) -> Limits {
        let copies = cluster
            .placements()
            .map(|(_, placement)| placement.wanted.copies())
            .max();
        let needed = usize::from(copies.unwrap_or(0)).min(self.limits.nodes_max.max(self.members.len()));
        Limits {
            nodes_min: self.limits.nodes_min.max(needed),
            ..self.limits
        }
    }

    fn order(&mut self, now: Time, cluster: &Cluster) -> Option<Order> {
        let present = self.members.len();
        let awaited = cluster.nodes_awaited() as usize;
        let nodes = (present + awaited).min(self.limits.nodes_max).max(present);
        // Unless nodes are awaited or were removed, an order waits for a quiet period: somebody may be starting nodes
        // by hand.
        let has_shrunk = cluster.is_settled() && !self.removed.is_empty();
        let is_due = awaited > 0 || has_shrunk || self.history.has_rested();
        let is_news = self.executed != Some(nodes) || !self.removed.is_empty();
        if !is_due || !is_news || now < self.orders_from {
            return None;
        }
        // An order that fails may still have been carried out.
        self.executed = None;
        self.orders_from = now.plus_ms(AGAIN_MS);
        Some(Order {
            nodes,
            members: self.members.clone(),
            removed: self.removed.clone(),
        })
    }
}

/// The number at the end of a node's name: 10 for `torc-10`.
#[must_use]
pub fn ordinal(name: &str) -> Option<usize> {
    name.rsplit(|letter: char| !letter.is_ascii_digit())
        .next()?
        .parse()
        .ok()
}

/// The node whose full disk blocks a change, if nothing moves. More nodes may cure that.
fn lacks_room(cluster: &Cluster) -> Option<NodeId> {
    let Phase::Blocked(Obstacle::Full { node, .. }) = cluster.phase() else {
        return None;
    };
    cluster.is_at_rest().then_some(node)
}

/// Why the current load is no basis for a decision.
fn hindrance(cluster: &Cluster, liveness: &LivenessView) -> Option<State> {
    if !cluster.is_settled() && lacks_room(cluster).is_none() {
        let staying = cluster.living().filter(|(_, member)| member.may_hold()).count();
        return Some(State::Changing(staying + cluster.nodes_awaited() as usize));
    }
    // A node with a full disk is not ready, and is a reason to grow.
    let counts = |node| {
        liveness
            .usage
            .get(&node)
            .is_some_and(|usage| usage.is_ready || liveness.full.contains(&node))
    };
    let missing = cluster
        .living()
        .find(|(node, _)| liveness.away.contains(node) || !counts(*node));
    missing.map(|(node, _)| State::Missing(node))
}

fn loads(cluster: &Cluster, liveness: &LivenessView) -> Vec<Load> {
    let share = |percent: u8| f64::from(percent.min(100)) / 100.0;
    let load = |(node, _)| {
        let usage = liveness.usage.get(&node)?;
        Some(Load {
            node,
            busy: share(usage.busy_percent),
            disk: share(usage.disk_percent),
        })
    };
    cluster.living().filter_map(load).collect()
}

/// The change request for a scale-out. It is not previewed: there may be no plan until the new nodes have joined.
fn growth(nodes: usize, cluster: &Cluster) -> Command {
    let leaving = cluster.living().filter(|(_, member)| member.is_leaving()).count();
    Command::ChangeRequest {
        expected: cluster.epoch(),
        capacities: Vec::new(),
        removed: Vec::new(),
        awaited: (nodes - leaving) as u32,
    }
}

/// The change request for a whole scale-in. The highest ordinals leave, as in a StatefulSet of Kubernetes; without
/// ordinals, the newest.
fn shrinkage(nodes: usize, cluster: &Cluster) -> ChangeRequest {
    let mut members: Vec<_> = cluster.living().collect();
    members.sort_by_key(|(id, member)| (ordinal(&member.name), *id));
    let leave = members.iter().skip(nodes).map(|(_, member)| member.name.to_string());
    ChangeRequest {
        leave: leave.collect(),
        ..ChangeRequest::default()
    }
}
