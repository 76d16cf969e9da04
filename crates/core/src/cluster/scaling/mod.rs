//! Autoscaling policy: after a quiet period, picks a node count that will last, from the last minutes' load.
//!
//! ```text
//! busy   0 ─────────── 40 % ──── 50 % ──────── 70 % ──────▶
//!          fewer, until here │    │ here, until more
//! ```
//! Hysteresis: the load must fall by a fifth to undo a scale-out, and rise by three quarters to undo a scale-in.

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
/// Fewer nodes are worth the copying if at least one of so many may go.
const SHARE_SAVED: usize = 5;

/// How full something may be, as shares of 1.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Band {
    /// Above this, nodes must come.
    pub most: f64,
    /// So full it is to be once they have.
    pub goal: f64,
    /// Nodes may go if it stays below this without them. It is below the goal, so that no step is undone.
    pub least: f64,
}

/// How far a decision looks back, in milliseconds. Each time is at least as long as the one before.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Times {
    /// Nodes come when there has been too much to do on average for so long. Its last third says how many.
    pub grow_after_ms: u64,
    /// All nodes must have been there, and nothing have moved, for so long before anything is decided.
    pub rest_ms: u64,
    /// Nodes go when there has never been much to do for so long.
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

/// What holds for a cluster.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Limits {
    /// Fewest nodes: at least as many as any bucket has copies.
    pub nodes_min: usize,
    /// Most nodes.
    pub nodes_max: usize,
    /// The share of their time in which nodes work.
    pub busy: Band,
    /// The share of their disks that is used.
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
            // A disk fills slowly, and what is full can't take even a repair.
            disk: band(0.75, 0.60, 0.48),
            times: Times::default(),
        }
    }
}

/// What should be done.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Decision {
    /// Nothing: all is well, or too little is known.
    Stay,
    /// This node alone has too much to do or to keep. More nodes would not help it; somebody should look at it.
    Check(NodeId),
    /// There should be so many nodes: never "one more", so that who hears it twice does it once.
    Scale(usize),
}

/// A caller that follows the decision starts a new history: the load before a change is no measure of the load after
/// it.
#[must_use]
pub fn decide(history: &History, limits: &Limits) -> Decision {
    if !history.has_rested() {
        return Decision::Stay;
    }
    let (nodes, times) = (history.nodes(), limits.times);
    let (steady, now) = (history.mean(times.grow_after_ms), history.mean(times.grow_after_ms / 3));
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
        let (goal, least) = (self.goal * most / self.most, self.least * most / self.most);
        Self { most, goal, least }
    }

    /// How many nodes it takes if so many have been so full for a while, and are so full now.
    fn needed(&self, nodes: usize, steady: f64, now: f64) -> usize {
        if steady > self.most {
            (nodes as f64 * now / self.goal).ceil() as usize
        } else {
            nodes
        }
    }

    /// How few would do.
    fn enough(&self, nodes: usize, share: f64) -> usize {
        (nodes as f64 * share / self.least) as usize + 1
    }
}
