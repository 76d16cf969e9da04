//! Autoscaling policy: after a quiet period, picks a node count that will last, from the last minutes' load.
//!
//! ```text
//! busy   0 ─────────── 40 % ──── 50 % ──────── 70 % ──────▶
//!          fewer, until here │    │ here, until more
//! ```
//! A scale-out begins above 70 % and aims at 50 %; a scale-in must leave the nodes below 40 %. So the load must fall by
//! a fifth to undo a scale-out, and rise by three quarters to undo a scale-in.

mod history;
mod scaler;
#[cfg(test)]
mod tests;

use crate::base::id::NodeId;
use crate::cluster::scaling::history::Levels;
pub use crate::cluster::scaling::history::{History, Load};
pub use crate::cluster::scaling::scaler::{Action, Order, Scaler, ScalingMode, State, ordinal};

/// A step grows the cluster by at most this factor: the reported load may be wrong.
const GROWTH_MAX: usize = 3;
/// A scale-in is worth the copying only if it removes at least one in this many nodes.
const SHARE_SAVED: usize = 5;

/// The utilisation thresholds for one resource, as fractions of 1.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Band {
    /// Above this utilisation the cluster scales out.
    pub most: f64,
    /// The utilisation that a scale-out aims at.
    pub goal: f64,
    /// The cluster scales in if utilisation stays below this with fewer nodes. It is below the goal, so that no step is
    /// undone.
    pub least: f64,
}

/// How far a decision looks back, in milliseconds. Each time is at least as long as the one before.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Times {
    /// The cluster scales out when the mean load over this window is too high. The window's last third decides by how
    /// much.
    pub grow_after_ms: u64,
    /// Nothing is decided until all nodes have been reachable, and no partition has moved, for this long.
    pub rest_ms: u64,
    /// The cluster scales in when even the peak load has been low for this long.
    pub shrink_after_ms: u64,
}

impl Default for Times {
    fn default() -> Self {
        Self {
            grow_after_ms: 3 * 60_000,
            rest_ms: 10 * 60_000,
            shrink_after_ms: 30 * 60_000,
        }
    }
}

/// The autoscaler's bounds and thresholds for a cluster.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Limits {
    /// Fewest nodes: at least as many as any bucket has copies.
    pub nodes_min: usize,
    /// Most nodes.
    pub nodes_max: usize,
    /// The thresholds for the share of time in which nodes are busy.
    pub busy: Band,
    /// The thresholds for the share of their disks that is used.
    pub disk: Band,
    /// How far a decision looks back.
    pub times: Times,
}

impl Limits {
    /// The default limits.
    #[must_use]
    pub fn new(nodes_min: usize, nodes_max: usize) -> Self {
        let band = |most, goal, least| Band { most, goal, least };
        Self {
            nodes_min,
            nodes_max,
            busy: band(0.70, 0.50, 0.40),
            // A disk fills slowly, but a full one can't even take a repair.
            disk: band(0.75, 0.60, 0.48),
            times: Times::default(),
        }
    }
}

/// What should be done.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Decision {
    /// Change nothing: the load is within the limits, or the history is too short.
    Stay,
    /// Only this node is overloaded or too full. More nodes would not help it; an operator should look at it.
    Check(NodeId),
    /// Scale to this many nodes. The number is absolute, so a repeated decision does no harm.
    Scale(usize),
}

/// Decides on the number of nodes. A caller that follows the decision starts a new history: the load before a change is
/// no measure of the load after it.
#[must_use]
pub fn decide(history: &History, limits: &Limits) -> Decision {
    if !history.has_rested() {
        return Decision::Stay;
    }
    let nodes = history.nodes();
    let times = limits.times;
    let steady = history.mean(times.grow_after_ms);
    let now = history.mean(times.grow_after_ms / 3);
    let for_work = limits.busy.needed(nodes, steady.busy, now.busy);
    let needed = for_work.max(limits.disk.needed(nodes, steady.disk, now.disk));
    let needed = needed
        .min(nodes * GROWTH_MAX)
        .min(limits.nodes_max)
        .max(limits.nodes_min);
    if needed > nodes {
        return Decision::Scale(needed);
    }
    let enough_for = |peak: Levels| {
        let for_work = limits.busy.enough(nodes, peak.busy);
        for_work
            .max(limits.disk.enough(nodes, peak.fullest))
            .max(limits.nodes_min)
    };
    let enough = enough_for(history.peak(u64::MAX));
    // While the load still falls, a second step would follow this one, and move some of its bytes again.
    let still_falls = is_worth_a_step(enough, enough_for(history.peak(times.shrink_after_ms / 2)));
    if is_worth_a_step(nodes, enough) && !still_falls && history.lasts_ms() >= times.shrink_after_ms {
        return Decision::Scale(enough);
    }
    history.outlier(limits).map_or(Decision::Stay, Decision::Check)
}

fn is_worth_a_step(from: usize, down_to: usize) -> bool {
    down_to < from && (from - down_to) * SHARE_SAVED >= from
}

impl Band {
    /// The band with another upper end and the same proportions, which keep a step from being undone.
    #[must_use]
    pub fn up_to(self, most: f64) -> Self {
        let goal = self.goal * most / self.most;
        let least = self.least * most / self.most;
        Self { most, goal, least }
    }

    /// The node count that brings the utilisation `now` to the goal, if the `steady` one is too high; otherwise
    /// `nodes`.
    fn needed(&self, nodes: usize, steady: f64, now: f64) -> usize {
        if steady > self.most {
            (nodes as f64 * now / self.goal).ceil() as usize
        } else {
            nodes
        }
    }

    /// The fewest nodes that keep the utilisation below `least`, if it is `share` with `nodes` nodes.
    fn enough(&self, nodes: usize, share: f64) -> usize {
        (nodes as f64 * share / self.least) as usize + 1
    }
}
