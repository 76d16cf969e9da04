//! Load history for the autoscaler: what the nodes have reported since all have been reachable and nothing has moved.

use std::collections::VecDeque;

use crate::base::id::NodeId;
use crate::base::time::Time;
use crate::cluster::scaling::{Limits, Times};

/// A gap of more than this many milliseconds beyond the sampling period restarts the history: the load in between is
/// unknown.
const GAP_MS_MAX: u64 = 60_000;
/// The window for scaling out has at most this many samples. Each is the mean of the reports since the one before, so
/// one busy second does not prevent a scale-in.
const SAMPLES_TO_GROW: u64 = 18;

/// One node's report, as fractions of 1.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Load {
    pub node: NodeId,
    /// The share of time in which the node is busy.
    pub busy: f64,
    /// The share of its disk that is used.
    pub disk: f64,
}

/// All nodes' reports at one moment.
#[derive(Clone, Copy, PartialEq, Debug)]
struct Sample {
    at: Time,
    levels: Levels,
    /// The busiest node, and its busy share.
    busiest: (NodeId, f64),
    /// The node with the fullest disk, and the share that is used.
    fullest: (NodeId, f64),
}

/// The utilisation of the whole cluster, as fractions of 1.
#[derive(Clone, Copy, PartialEq, Debug, Default)]
pub(super) struct Levels {
    /// The mean busy share of the nodes.
    pub(super) busy: f64,
    /// The usage of the second fullest disk, which decides a scale-out: a single full disk is no reason for more nodes.
    pub(super) disk: f64,
    /// The usage of the fullest disk, which decides a scale-in: that disk must have room for the leavers' data.
    pub(super) fullest: f64,
}

#[derive(Clone, PartialEq, Debug, Default)]
pub struct History {
    times: Times,
    nodes: usize,
    /// The mean busy share of each round of reports since the last sample.
    busy_since: Vec<f64>,
    samples: VecDeque<Sample>,
}

impl History {
    #[must_use]
    pub fn new(times: Times) -> Self {
        Self {
            times,
            ..Self::default()
        }
    }

    /// Adds the nodes' current reports. `is_calm` says that all nodes are reachable and no partition moves; otherwise
    /// the history starts afresh.
    pub fn add(&mut self, at: Time, loads: &[Load], is_calm: bool) {
        let period_ms = self.times.grow_after_ms / SAMPLES_TO_GROW;
        let since_last = self.samples.back().map(|last| last.at.ms_until(at));
        if !is_calm || loads.len() != self.nodes || since_last.is_some_and(|gap| gap > period_ms + GAP_MS_MAX) {
            self.samples.clear();
            self.nodes = loads.len();
            self.busy_since.clear();
        }
        let Some(mut sample) = Sample::new(at, loads) else {
            return;
        };
        if !is_calm {
            return;
        }
        self.busy_since.push(sample.levels.busy);
        if !self.samples.is_empty() && since_last < Some(period_ms) {
            return;
        }
        let count = self.busy_since.len() as f64;
        sample.levels.busy = self.busy_since.drain(..).sum::<f64>() / count;
        self.samples.push_back(sample);
        while self
            .samples
            .get(1)
            .is_some_and(|next| next.at.ms_until(at) >= self.times.shrink_after_ms)
        {
            self.samples.pop_front();
        }
    }

    pub(super) fn nodes(&self) -> usize {
        self.nodes
    }

    /// True if the history is long enough for a decision.
    pub(super) fn has_rested(&self) -> bool {
        self.lasts_ms() >= self.times.rest_ms
    }

    /// The time from the first sample to the last.
    pub(super) fn lasts_ms(&self) -> u64 {
        let ends = self.samples.front().zip(self.samples.back());
        ends.map_or(0, |(first, last)| first.at.ms_until(last.at))
    }

    /// The samples of the last `ms` milliseconds, newest first.
    fn last(&self, ms: u64) -> impl Iterator<Item = &Sample> {
        let last = self.samples.back().map_or(Time::default(), |last| last.at);
        let is_late = move |sample: &&Sample| sample.at.ms_until(last) < ms;
        self.samples.iter().rev().take_while(is_late)
    }

    /// The mean levels of the last `ms` milliseconds.
    pub(super) fn mean(&self, ms: u64) -> Levels {
        let mut sum = Levels::default();
        let mut count = 0.0;
        for sample in self.last(ms) {
            sum = sum.join(sample.levels, |sum, share| sum + share);
            count += 1.0;
        }
        sum.join(sum, |sum, _| sum / f64::max(count, 1.0))
    }

    /// The highest levels of the last `ms` milliseconds.
    pub(super) fn peak(&self, ms: u64) -> Levels {
        let levels = self.last(ms).map(|sample| sample.levels);
        levels.fold(Levels::default(), |peak, level| peak.join(level, f64::max))
    }

    /// A node that was the busiest or the fullest throughout the window for scaling out, and above the limit on
    /// average.
    pub(super) fn outlier(&self, limits: &Limits) -> Option<NodeId> {
        let by_busy = self.last(self.times.grow_after_ms).map(|sample| sample.busiest);
        let by_disk = self.last(self.times.grow_after_ms).map(|sample| sample.fullest);
        constantly_above(by_busy, limits.busy.most).or_else(|| constantly_above(by_disk, limits.disk.most))
    }
}

/// The node that is the highest in every sample, if its mean is above `most`.
fn constantly_above(mut highest: impl Iterator<Item = (NodeId, f64)>, most: f64) -> Option<NodeId> {
    let (node, mut sum) = highest.next()?;
    let mut count = 1.0;
    for (other, share) in highest {
        if other != node {
            return None;
        }
        sum += share;
        count += 1.0;
    }
    (sum / count > most).then_some(node)
}

impl Sample {
    fn new(at: Time, loads: &[Load]) -> Option<Self> {
        let busiest = loads.iter().max_by(|a, b| a.busy.total_cmp(&b.busy))?;
        let fullest = loads.iter().max_by(|a, b| a.disk.total_cmp(&b.disk))?;
        let others = loads.iter().filter(|load| load.node != fullest.node);
        let second = others.map(|load| load.disk).max_by(f64::total_cmp);
        let levels = Levels {
            busy: loads.iter().map(|load| load.busy).sum::<f64>() / loads.len() as f64,
            disk: second.unwrap_or(fullest.disk),
            fullest: fullest.disk,
        };
        Some(Self {
            at,
            levels,
            busiest: (busiest.node, busiest.busy),
            fullest: (fullest.node, fullest.disk),
        })
    }
}

impl Levels {
    fn join(self, other: Self, join: impl Fn(f64, f64) -> f64) -> Self {
        Self {
            busy: join(self.busy, other.busy),
            disk: join(self.disk, other.disk),
            fullest: join(self.fullest, other.fullest),
        }
    }
}
