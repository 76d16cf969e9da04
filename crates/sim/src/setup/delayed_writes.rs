//! Setups of the kinds of run in which a write takes effect long after it was sent or accepted. Other runs hardly ever
//! get there.

use torc_core::base::limits::RUNNING_MAX_DEFAULT;
use torc_core::model::bucket::{Durability, StorageClass};
use torc_core::model::causality::ContextLimits;
use torc_core::model::quorum::QuorumSize;

use crate::rng::Rng;
use crate::setup::kinds::RunKind;
use crate::setup::ring_changes::{Action, RingPlan};
use crate::setup::{FaultKind, GcPlan, Setup};

/// A separate random stream, so that it shifts no other draws.
const BACKLOG_STREAM: u64 = 61;

impl Setup {
    /// Adapts the setup, if its kind is about delayed writes.
    pub(crate) fn delay_writes(&mut self) {
        match self.kind {
            RunKind::QueuedWrites => self.queue_writes(),
            RunKind::OvertakenWrites => self.overtake_writes(),
            RunKind::Backlog | RunKind::MovesWithBacklog => self.fill_backlogs(),
            _ => {}
        }
    }

    /// Gives nodes a backlog of very few writes, and slow disks: they refuse the writes of other nodes, and make their
    /// own wait. All other faults stay, so that every checker sees such writes.
    fn fill_backlogs(&mut self) {
        // A run in which only the ring changes must behave as without faults: no fallback counts, and one replica runs
        // all updates of a key.
        if self.is_about_the_ring() {
            return;
        }
        self.backlog_bytes_max = Rng::new(self.seed, BACKLOG_STREAM).pick(&[1, 2_000, 8_000]);
        self.faults.extend([FaultKind::SlowSync, FaultKind::SlowSync]);
    }

    /// Makes writes wait in the stores' queues, where no scan finds them. The source of a move must not acknowledge
    /// such a write after the target's last comparison.
    fn queue_writes(&mut self) {
        self.leave_out_faults(4, 2, QuorumSize::All);
        self.disk.queue_us_max = 200_000;
        self.pauses_anti_entropy = true;
        // `hostile_us` ends the first phase of the run, in which clients work and faults strike.
        self.hostile_us = 40_000_000;
        self.load.think_us_max = 20_000;
        self.tombstone_gc = None;
        self.ring = Some(RingPlan {
            gap_us: (500_000, 2_000_000),
            late_us_max: 1_000_000,
            is_only_disturbance: false,
            actions: vec![Action::Move],
            spares: 0,
        });
    }

    /// Makes writes arrive after their keys were deleted and collected. A node agrees to no tombstone GC in its first
    /// 185 seconds, so clients must work for longer than that.
    fn overtake_writes(&mut self) {
        self.leave_out_faults(3, 3, QuorumSize::Quorum);
        self.network.duplicates = 500;
        self.network.tail = 50;
        self.network.tail_us_max = 150_000_000;
        self.hostile_us = 240_000_000;
        self.load.think_us_max = 400_000;
        self.load.request_ids = 0;
        self.ring = None;
        self.tombstone_gc = Some(GcPlan {
            every_us: 2_000_000,
            faulty_us: 0,
            away: None,
            hints_are_paused: false,
            keys_live_on: false,
        });
    }

    /// Removes all faults, since a fault would excuse a lost write. Uses many keys, since with few the next write would
    /// hide the loss.
    fn leave_out_faults(&mut self, nodes: usize, n: u8, w: QuorumSize) {
        self.nodes = nodes;
        self.restored = 0;
        self.victim = None;
        self.faults.clear();
        self.has_abandoned_keys = false;
        self.contexts = ContextLimits::default();
        self.running_max = RUNNING_MAX_DEFAULT;
        self.network.loss = 0;
        self.network.tail = 0;
        self.network.delay_us = (50, 1_000);
        self.load.clients = 6;
        self.load.keys = 24;
        self.load.strict = 100;
        self.load.own_quorums = 0;
        self.load.clears = 0;
        for bucket in &mut self.buckets {
            bucket.n = n;
            bucket.w = w;
            bucket.durability = Durability::Synced;
            bucket.storage = StorageClass::Disk;
        }
    }
}
