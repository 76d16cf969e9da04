//! The setup of a run about counters and sets that merge. Its second bucket is the merging one, and only the clients of
//! `workloads::merging` work.

use torc_core::model::bucket::Conflict;
use torc_core::model::causality::ShareLimits;
use torc_core::model::quorum::QuorumSize;

use crate::rng::Rng;
use crate::setup::{FaultKind, GcPlan, Setup};

/// A separate random stream, so that it shifts no other draws.
const STREAM: u64 = 80;

/// What the clients of a merging bucket do.
#[derive(Clone, Copy, Debug)]
pub struct MergingPlan {
    /// In most runs so low that a few shares are folded.
    pub shares: ShareLimits,
    /// The r and w that requests name in place of the bucket's. Only runs with two data centres have them.
    pub quorums: Option<(QuorumSize, QuorumSize)>,
    /// Only replicas count for quorums.
    pub is_strict: bool,
    /// Clients also send FLUSHDB.
    pub has_flushes: bool,
}

impl Setup {
    pub(super) fn make_merging(&mut self) {
        let mut rng = Rng::new(self.seed, STREAM);
        self.nodes = rng.pick(&[1, 2, 3, 3, 3, 3, 4, 4, 5]);
        self.dcs = 1;
        self.partitions = rng.pick(&[1, 1, 4]);
        self.has_abandoned_keys = false;
        self.load.clients = 0;
        self.load.keys = 0;
        self.load.reads_first = 0;
        self.buckets[1].conflict = Conflict::Merge;
        self.hostile_us = rng.between(20, 40) * 1_000_000;
        self.rest_us = 1_000_000;
        self.draw_merging_faults(&mut rng);
        let mut quorums = None;
        match rng.below(10) {
            0..3 => quorums = Some(self.span_two_data_centres(&mut rng)),
            3..6 => self.move_beside_faults(&mut rng),
            _ => {}
        }
        self.restored = rng.index(self.hosts());
        self.victim = rng.percent(20).then(|| rng.index(self.hosts()));
        self.tombstone_gc = rng.percent(15).then(|| GcPlan {
            every_us: 10_000_000,
            faulty_us: rng.between(200, 450) * 1_000_000,
            away: rng.percent(20).then(|| rng.index(self.nodes)),
            hints_are_paused: rng.percent(20),
            keys_live_on: true,
        });
        if self.tombstone_gc.is_none() {
            // The run would only wait for such late messages.
            self.network.tail_us_max = self.network.tail_us_max.min(15_000_000);
        }
        let open = rng.pick(&[1, 2, 2, 3]);
        let few = ShareLimits {
            open,
            folded_from: open + 1,
        };
        self.merging = Some(MergingPlan {
            shares: if rng.percent(70) { few } else { ShareLimits::default() },
            quorums,
            is_strict: rng.percent(55),
            has_flushes: rng.percent(20),
        });
    }

    /// Adds the faults that matter most to a counter to those that any run may have.
    fn draw_merging_faults(&mut self, rng: &mut Rng) {
        use FaultKind as F;
        if self.faults.is_empty() && rng.percent(50) {
            return;
        }
        self.faults.extend([F::Cut, F::Disconnect]);
        let more = [F::Crash, F::CleanStop, F::Wipe, F::Restore, F::BitFlip, F::ClockJump];
        self.faults.extend(more.iter().filter(|_fault| rng.percent(25)));
        self.fault_gap_us = rng.pick(&[(200_000, 2_000_000), (500_000, 4_000_000), (2_000_000, 8_000_000)]);
    }

    /// Returns the r and w of the requests.
    fn span_two_data_centres(&mut self, rng: &mut Rng) -> (QuorumSize, QuorumSize) {
        use QuorumSize as Q;
        let (nodes, n) = rng.pick(&[(2, 2), (4, 2), (4, 4), (4, 4), (5, 4), (6, 6)]);
        self.dcs = 2;
        self.nodes = nodes;
        self.buckets[1].n = n;
        rng.pick(&[
            (Q::LocalQuorum, Q::LocalQuorum),
            (Q::LocalQuorum, Q::LocalQuorum),
            (Q::LocalOne, Q::LocalOne),
            (Q::LocalQuorum, Q::EachQuorum),
            (Q::Quorum, Q::Quorum),
        ])
    }
}
