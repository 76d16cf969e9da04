//! Latencies and event counters: plain numbers on the hot path, which get their names when they are scraped.

use std::collections::BTreeMap;

use torc_core::gossip::liveness::Liveness;
use torc_core::model::outcome::Outcome;
use torc_core::protocol::effect::Notice;
use torc_frontends::requests::{Operation, RequestCounts, Verdict};

use crate::shell::measures::exposition::Histogram;

/// Upper bounds of the latency buckets, in microseconds.
pub const LATENCY_BOUNDS_US: [u64; 14] = [
    50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 500_000, 1_000_000, 5_000_000,
];

/// A latency histogram.
#[derive(Clone, Copy, Debug, Default)]
pub struct Latency {
    /// The requests in each histogram bucket. The last bucket holds those above all bounds.
    pub counts: [u64; LATENCY_BOUNDS_US.len() + 1],
    /// The sum, in microseconds.
    pub sum_us: u64,
}

impl Latency {
    pub fn add(&mut self, took_us: u64) {
        let bucket = LATENCY_BOUNDS_US.partition_point(|&bound| bound < took_us);
        self.counts[bucket] += 1;
        self.sum_us += took_us;
    }
}

/// The counts of several operations together.
#[derive(Clone, Copy, Debug, Default)]
pub struct Totals {
    /// The number of requests, indexed by [`Verdict`].
    pub verdicts: [u64; Verdict::ALL.len()],
    pub latency: Latency,
}

/// What the engine counts: request latencies, sibling counts and the core's events.
#[derive(Clone, Debug, Default)]
pub struct RequestMeasures {
    /// The time from parsing a request to its answer, indexed by [`Operation`].
    latencies: [Latency; Operation::ALL.len()],
    notices: BTreeMap<&'static str, u64>,
    /// Reads, counted by how many siblings (concurrent values of one key) they found: 0, 1, 2, up to 10, more.
    pub siblings: [u64; 5],
}

impl RequestMeasures {
    /// Counts an answered request.
    pub fn answered(&mut self, operation: Operation, outcome: &Outcome, took_us: u64) {
        self.latencies[operation as usize].add(took_us);
        if let Outcome::Found(found) = outcome {
            let bucket = match found.siblings.len() {
                few @ 0..=2 => few,
                3..=10 => 3,
                _ => 4,
            };
            self.siblings[bucket] += 1;
        }
    }

    /// Counts a read served on the fast path, which finds one value or none.
    pub fn shown(&mut self, is_there: bool) {
        self.latencies[Operation::Get as usize].counts[0] += 1;
        self.siblings[usize::from(is_there)] += 1;
    }

    pub fn noticed(&mut self, notice: &Notice) {
        *self.notices.entry(notice_name(notice)).or_default() += 1;
    }

    pub fn latency(&self, operation: Operation) -> &Latency {
        &self.latencies[operation as usize]
    }

    /// The totals of all operations except inspections, which the console sends by itself while it is open.
    pub fn total(&self, requests: &RequestCounts) -> Totals {
        let mut total = Totals::default();
        for operation in Operation::ALL.into_iter().filter(|it| *it != Operation::Inspect) {
            for verdict in Verdict::ALL {
                total.verdicts[verdict as usize] += requests.get(operation, verdict);
            }
            let latency = self.latency(operation);
            for (sum, count) in total.latency.counts.iter_mut().zip(latency.counts) {
                *sum += count;
            }
            total.latency.sum_us += latency.sum_us;
        }
        total
    }

    /// How often each event was noticed.
    pub fn notices(&self) -> impl Iterator<Item = (&'static str, u64)> {
        self.notices.iter().map(|(&name, &count)| (name, count))
    }
}

/// The name under which [`Notice::Diverged`] is counted. The health checks look its count up.
pub const DIVERGED: &str = "diverged";
/// The name under which [`Notice::SourcesIncomplete`] and [`Notice::DoubtfulRepair`] are counted, for the health
/// checks too.
pub const SOURCES_INCOMPLETE: &str = "sources_incomplete";

fn notice_name(notice: &Notice) -> &'static str {
    match notice {
        Notice::Decided { .. } => "decided",
        Notice::RingConflict { .. } => "ring_conflict",
        Notice::NewActorEpoch { .. } => "new_life",
        Notice::Regressed => "regressed",
        Notice::Diverged { .. } => DIVERGED,
        Notice::SourcesIncomplete { .. } | Notice::DoubtfulRepair { .. } => SOURCES_INCOMPLETE,
        Notice::Rebuilding { .. } => "rebuilding",
        Notice::Rebuilt { .. } => "rebuilt",
        Notice::DamagedRecord { .. } => "damaged_record",
        Notice::LostRecord { .. } => "lost_record",
        Notice::LostRange { .. } => "lost_range",
        Notice::TrimUnswept { .. } => "trim_unswept",
        Notice::Corruption { .. } => "spoiled_file",
        Notice::Contradiction { .. } => "contradiction",
        Notice::ScrubEnded { .. } => "scrub_ended",
        Notice::ContextPruned { .. } => "context_pruned",
        Notice::StoreOutOfService => "store_out_of_service",
        Notice::SteppedAside { is_aside: true } => "stepped_aside",
        Notice::SteppedAside { is_aside: false } => "stepped_back",
        Notice::ClockSkew { .. } => "clock_skew",
        Notice::Liveness { to, .. } => match to {
            Liveness::Alive => "peer_alive",
            Liveness::Suspect => "peer_suspect",
            Liveness::Dead => "peer_dead",
        },
        Notice::Reachable { is_reachable, .. } => {
            if *is_reachable {
                "peer_reachable"
            } else {
                "peer_unreachable"
            }
        }
    }
}

pub fn histogram(latency: &Latency) -> Histogram {
    let bounds = LATENCY_BOUNDS_US
        .iter()
        .map(|&us| us as f64 / 1e6)
        .chain([f64::INFINITY]);
    Histogram {
        buckets: bounds.zip(latency.counts).collect(),
        sum: latency.sum_us as f64 / 1e6,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_latency_falls_into_the_first_bucket_whose_bound_it_does_not_exceed() {
        let mut latency = Latency::default();
        for took_us in [0, 50, 51, 5_000_000, 5_000_001] {
            latency.add(took_us);
        }
        assert_eq!(latency.counts[0], 2);
        assert_eq!(latency.counts[1], 1);
        assert_eq!(latency.counts[13], 1);
        assert_eq!(latency.counts[14], 1);
        assert_eq!(latency.sum_us, 10_000_102);
    }
}
