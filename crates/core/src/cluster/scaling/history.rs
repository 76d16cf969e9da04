//! Load history for the autoscaler: what the nodes have reported since all have been reachable and nothing has moved.

use std::collections::VecDeque;

use crate::base::id::NodeId;
use crate::base::time::Time;
use crate::cluster::scaling::{Limits, Times};

/// A longer gap between samples leaves the load in between unknown, in milliseconds.
const GAP_MS_MAX: u64 = 60_000;
/// The window for scaling out has at most so many samples. Each is the mean of the reports since the one before, so one
/// busy second keeps no node.
const SAMPLES_TO_GROW: u64 = 18;

/// One node's report, as fractions of 1.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Load {
    pub node: NodeId,
    /// The share of its time in which it works.
    pub busy: f64,
    /// The share of its disk that is used.
    pub disk: f64,
}

/// All nodes' reports at one moment.
#[derive(Clone, Copy, PartialEq, Debug)]
struct Sample {
    at: Time,
    levels: Levels,
    /// Who has most to do, and how much.
    busiest: (NodeId, f64),
    /// Whose disk is the fullest, and how full.
    fullest: (NodeId, f64),
}

/// How full the cluster is.
#[derive(Clone, Copy, PartialEq, Debug, Default)]
pub(super) struct Levels {
    /// What the nodes have to do, on average.
    pub(super) busy: f64,
    /// The second fullest disk: one that is fuller than all others calls for no more nodes.
    pub(super) disk: f64,
    /// The fullest disk: it must bear that nodes go.
    pub(super) fullest: f64,
}

#[derive(Clone, PartialEq, Debug, Default)]
pub struct History {
    times: Times,
    nodes: usize,
    /// What the nodes had to do at each moment since the last sample.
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

    /// Adds the nodes' current reports. `is_calm`: none is unreachable, and no partition moves. Otherwise the history
    /// starts afresh.
    pub fn add(&mut self, at: Time, loads: &[Load], is_calm: bool) {
        let period_ms = self.times.grow_after_ms / SAMPLES_TO_GROW;
        let since_last = self.samples.back().map(|last| last.at.ms_until(at));
        if !is_calm || loads.len() != self.nodes || since_last.is_some_and(|gap| gap > period_ms + GAP_MS_MAX) {
            self.samples.clear();
            self.nodes = loads.len();
            self.busy_since.clear();
        }
        let Some(mut sample) = Sample::new(at, loads).filter(|_| is_calm) else {
            return;
        };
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

    /// True if it is long enough for a decision.
    pub(super) fn has_rested(&self) -> bool {
        self.lasts_ms() >= self.times.rest_ms
    }

    /// From the first sample to the last.
    pub(super) fn lasts_ms(&self) -> u64 {
        let ends = self.samples.front().zip(self.samples.back());
        ends.map_or(0, |(first, last)| first.at.ms_until(last.at))
    }

    /// The samples of the last milliseconds, the last one first.
    fn last(&self, ms: u64) -> impl Iterator<Item = &Sample> {
        let last = self.samples.back().map_or(Time::default(), |last| last.at);
        let is_late = move |sample: &&Sample| sample.at.ms_until(last) < ms;
        self.samples.iter().rev().take_while(is_late)
    }

    /// The means of the last milliseconds.
    pub(super) fn mean(&self, ms: u64) -> Levels {
        let (mut sum, mut count) = (Levels::default(), 0.0);
        for sample in self.last(ms) {
            sum = sum.join(sample.levels, |sum, share| sum + share);
            count += 1.0;
        }
        sum.join(sum, |sum, _| sum / f64::max(count, 1.0))
    }

    /// The highest of the last milliseconds.
    pub(super) fn peak(&self, ms: u64) -> Levels {
        let levels = self.last(ms).map(|sample| sample.levels);
        levels.fold(Levels::default(), |peak, level| peak.join(level, f64::max))
    }

    /// A node that alone has been above the limits in the last minutes.
    pub(super) fn outlier(&self, limits: &Limits) -> Option<NodeId> {
        let by_busy = self.last(self.times.grow_after_ms).map(|sample| sample.busiest);
        let by_disk = self.last(self.times.grow_after_ms).map(|sample| sample.fullest);
        constantly_above(by_busy, limits.busy.most).or_else(|| constantly_above(by_disk, limits.disk.most))
    }
}

/// The node that was the highest all the time, if its mean is above `most`.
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
