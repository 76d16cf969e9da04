//! The setup of a run with a consistent bucket. Such a bucket is one Raft group, or is *split*: several groups share
//! out its keys, and divide as they grow. A *rescue* founds a group again that has lost its majority.

use torc_core::base::id::BucketId;
use torc_core::base::limits::GROUP_BYTES_MAX;
use torc_core::consistent::Budget;
use torc_core::model::bucket::{Api, Bucket, Eviction, Size, TABLES_BUCKET_ID};

use crate::rng::Rng;
use crate::setup::kinds::RunKind;
use crate::setup::releases::ReleasePlan;
use crate::setup::ring_changes::{Action, RingPlan};
use crate::setup::{FaultKind, Setup, draw_network};

/// The one bucket of these runs.
pub(crate) const BUCKET: BucketId = BucketId(1);
/// A clock may run this much too fast, in parts per million. A ttl may end so much earlier, and no more.
pub(crate) const DRIFT_PPM_MAX: u64 = 500;

/// The numbers of the seed's random streams. Each choice has its own, so that it shifts no other draws.
const STREAM: u64 = 40;
const FIRST_SPLIT_STREAM: u64 = 4_070;
const BACKLOG_STREAM: u64 = 4_040;
const STALE_STREAM: u64 = 4_041;
const SPLIT_STREAM: u64 = 4_044;
const FLUSH_STREAM: u64 = 4_061;
pub(crate) const HOUR_US: u64 = 3_600_000_000;

/// The part of a setup that only runs with a consistent bucket have.
#[derive(Clone, Debug)]
pub struct GroupPlan {
    /// The limits of a member's memory. With a short log, lagging members need snapshot transfers. With a small
    /// backlog, a member rejects entries that its disk can't take yet.
    pub budget: Budget,
    /// A disk ends a page after this many records, so that a snapshot transfer takes many pages.
    pub page_records_max: u32,
    /// A node's timers fire up to this many microseconds late. Work is batched meanwhile.
    pub turn_us_max: u64,
    /// Disks are lost or damaged. The group keeps three voters or more.
    pub has_losses: bool,
    /// When clients begin, in microseconds. Their first call founds the group.
    pub first_call_us: u64,
    /// Calls that only read, in percent.
    pub reads: u64,
    /// The reads that ask to be stale, in percent.
    pub stale_reads: u64,
    /// A split bucket's groups are split above this size.
    pub group_bytes_max: u64,
    /// The bucket begins whole. From this time on, in microseconds, the operator asks for so many groups.
    pub first_split: Option<(u64, u16)>,
    /// How many entries of a thousand are followed by a cut between their leader and its group.
    pub group_cuts: u64,
    /// How many entries of a thousand are followed by a fault, in groups that are being split.
    pub split_strikes: u64,
    /// The bucket is founded so many microseconds before clients and faults begin.
    pub idle_us: u64,
    /// Of the calls that write, read or flush single-use keys, the share that are flushes (FLUSHDB), in percent.
    pub flushes: u64,
    /// One host after another is away for long.
    pub has_absences: bool,
}

/// Only keys with a ttl are evicted.
const GROWTH_SIZE_LIMIT: Size = Size {
    bytes_max: 60_000,
    eviction: Eviction::VolatileLru,
};

impl Setup {
    /// Turns the setup into that of a run with one bucket, which is consistent.
    pub(crate) fn make_consistent(&mut self) {
        let rng = &mut Rng::new(self.seed, STREAM);
        let is_calm = rng.percent(5);
        let has_losses = !is_calm && rng.percent(50);
        let least = if has_losses { 3 } else { 1 };
        self.nodes = rng.pick(&[1, 2, 3, 3, 3, 3, 4, 4, 4, 5]).max(least);
        let n = rng.pick(&[1, 2, 3, 3, 3, 3, 3, 3, 4, 5]).max(least as u8);
        self.buckets = vec![Bucket {
            n,
            ..Bucket::consistent(BUCKET, "strong")
        }];
        if self.kind == RunKind::Etcd {
            self.buckets[0].api = Api::Etcd;
        }
        self.dcs = 1;
        self.partitions = rng.pick(&[1, 2]);
        self.tombstone_gc = None;
        self.victim = None;
        self.network = draw_network(rng, is_calm);
        self.network.tail_us_max = self.network.tail_us_max.min(8_000_000);
        self.drift_ppm_max = rng.pick(&[0, DRIFT_PPM_MAX]);
        self.faults = if is_calm {
            Vec::new()
        } else {
            draw_faults(has_losses, rng)
        };
        self.fault_gap_us = rng.pick(&[(20_000, 600_000), (200_000, 1_500_000), (500_000, 4_000_000)]);
        self.hostile_us = rng.between(8, 24) * 1_000_000;
        self.load.clients = rng.between(3, 8) as usize;
        self.load.keys = rng.pick(&[1, 1, 2, 5]);
        self.load.think_us_max = rng.pick(&[300_000, 1_000_000, 2_000_000]);
        self.load.reads_first = 0;
        self.ring = Some(draw_ring(has_losses, rng));
        self.restored = rng.index(self.nodes);
        let usual = Budget::default();
        self.group = Some(GroupPlan {
            budget: Budget {
                log: rng.pick(&[0, 500, 4_000, usual.log]),
                backlog: Rng::new(self.seed, BACKLOG_STREAM).pick(&[1_000, 8_000, usual.backlog, usual.backlog]),
                ..usual
            },
            page_records_max: rng.pick(&[2, 7, u32::MAX]),
            turn_us_max: rng.pick(&[0, 200, 5_000]),
            has_losses,
            first_call_us: rng.pick(&[0, 0, 1_000_000, 3_000_000]),
            reads: rng.pick(&[20, 40, 80]),
            stale_reads: Rng::new(self.seed, STALE_STREAM).pick(&[0, 0, 0, 70]),
            group_bytes_max: GROUP_BYTES_MAX,
            first_split: None,
            group_cuts: 0,
            split_strikes: 0,
            idle_us: 0,
            flushes: 0,
            has_absences: false,
        });
        if self.kind.is_split() {
            self.make_split(&mut Rng::new(self.seed, SPLIT_STREAM));
        }
        if self.kind == RunKind::Flushes {
            self.prepare_flushes(&mut Rng::new(self.seed, FLUSH_STREAM));
        }
        if self.kind.has_rescue() {
            self.prepare_rescue(rng);
        } else if has_losses && rng.percent(10) {
            self.lose_disk_after_disk(rng);
        }
    }

    /// The bucket begins with some groups, or they come from splits as it grows, or both.
    fn make_split(&mut self, rng: &mut Rng) {
        let plan = self.group.as_mut().expect("it was just drawn");
        self.buckets[0].groups = rng.pick(&[1, 1, 2, 2, 3, 4]);
        plan.group_bytes_max = rng.pick(&[300, 600, 1_500, 4_000]);
        plan.page_records_max = rng.pick(&[7, 20, u32::MAX]);
        self.partitions = rng.pick(&[1, 2, 4]);
        self.hostile_us = self.hostile_us.min(16_000_000);
        self.load.keys = rng.pick(&[2, 4, 8]);
        self.load.think_us_max = rng.pick(&[100_000, 500_000, 2_000_000]);
        plan.group_cuts = rng.pick(&[0, 0, 10, 40]) * u64::from(!self.faults.is_empty());
        if self.kind.has_tables() {
            // The tables' bucket begins with one group.
            self.buckets[0].groups = 0;
            self.load.think_us_max = self.load.think_us_max.max(500_000);
        }
        if self.faults.is_empty() {
            return self.limit_load_to_capacity();
        }
        plan.split_strikes = rng.pick(&[0, 0, 20, 80]);
        if matches!(self.kind, RunKind::Split | RunKind::Pipelines) && rng.percent(4) {
            plan.idle_us = 2 * HOUR_US;
            self.buckets[0].groups = 4;
            plan.first_call_us += plan.idle_us;
            self.hostile_us += plan.idle_us;
        }
    }

    /// Lets some buckets begin whole, with slots in their names. That needs the present release.
    pub(super) fn draw_first_split(&mut self) {
        let Some(plan) = &mut self.group else { return };
        let rng = &mut Rng::new(self.seed, FIRST_SPLIT_STREAM);
        let bucket = &mut self.buckets[0];
        let at_us = plan.first_call_us + rng.below(self.hostile_us.saturating_sub(plan.first_call_us).max(1)) / 2;
        if self.kind == RunKind::Growth {
            plan.group_bytes_max = rng.pick(&[4_000, 16_000, GROUP_BYTES_MAX]);
            bucket.size = rng.pick(&[Size::default(), GROWTH_SIZE_LIMIT]);
        }
        if self.kind.has_tables() {
            plan.first_split = self
                .kind
                .is_split()
                .then_some((plan.first_call_us + rng.below(3_000_000), 1));
            return;
        } else if self.releases != ReleasePlan::PRESENT
            || plan.idle_us > 0
            || (self.kind != RunKind::Growth && rng.percent(60))
        {
            return;
        }
        let groups = std::mem::take(&mut bucket.groups);
        plan.first_split = (groups > 0).then_some((at_us, groups));
        bucket.let_split();
    }

    /// Limits the load of a run without faults, in which every call must be served in time.
    ///
    /// Transactions that share a key take turns. Each holds its locks for several round trips, for more if pages are
    /// short, and for a whole snapshot transfer if the backlog is small. So a run has either those delays and few
    /// clients, or many clients and no such delays.
    fn limit_load_to_capacity(&mut self) {
        let has_few_clients = self.seed % 4 < 2;
        let plan = self.group.as_mut().expect("it was just drawn");
        if has_few_clients {
            self.load.clients = 2;
        } else {
            self.network.delay_us = self.network.delay_us.min((200, 20_000));
            plan.page_records_max = u32::MAX;
            plan.budget.backlog = Budget::default().backlog;
        }
    }

    /// Sets up a run about flushes. If hosts are absent in it, some partitions must have no replica on the absent node,
    /// so that the child of a split can be reassigned to them.
    fn prepare_flushes(&mut self, rng: &mut Rng) {
        let plan = self.group.as_mut().expect("it was just drawn");
        plan.flushes = rng.pick(&[0, 3, 3, 12]);
        plan.stale_reads = rng.pick(&[0, 40, 80]);
        plan.has_absences = !self.faults.is_empty() && rng.percent(40);
        if plan.has_absences {
            self.nodes = self.nodes.max(rng.pick(&[4, 5]));
            self.buckets[0].n = 3;
            self.partitions = 4;
            self.hostile_us = 16_000_000;
        }
    }

    /// Sets up a run with a rescue. Each group has three voters until two nodes are lost, and so at least one survivor.
    /// Some survivors lag.
    fn prepare_rescue(&mut self, rng: &mut Rng) {
        let (plan, ring) = self
            .group
            .as_mut()
            .zip(self.ring.as_mut())
            .expect("they were just drawn");
        plan.has_losses = false;
        plan.first_call_us = 0;
        ring.actions = vec![Action::Reorder];
        ring.spares = 0;
        self.nodes = rng.pick(&[3, 3, 4, 5]);
        self.buckets[0].n = 3;
        self.restored = 0;
        self.faults = draw_faults(false, rng);
    }

    /// Makes the loss of disks nearly the only fault, so that the group recovers soon and can bear the next loss. A
    /// restored disk then often remembers a node that has been wiped since.
    fn lose_disk_after_disk(&mut self, rng: &mut Rng) {
        self.faults = vec![
            FaultKind::Wipe,
            FaultKind::Restore,
            FaultKind::Restore,
            FaultKind::Crash,
        ];
        self.network = draw_network(rng, true);
        let idle_us = self.group.as_ref().map_or(0, |plan| plan.idle_us);
        self.fault_gap_us = (100_000, 800_000);
        self.hostile_us = idle_us + 24_000_000;
    }

    /// The consistent bucket that clients call.
    #[must_use]
    pub(crate) fn called_bucket(&self) -> BucketId {
        if self.kind.has_tables() {
            TABLES_BUCKET_ID
        } else {
            BUCKET
        }
    }

    /// True if a consistent bucket must be able to bear the loss of a disk.
    #[must_use]
    pub(crate) fn keeps_three_voters(&self) -> bool {
        self.group.as_ref().is_some_and(|plan| plan.has_losses)
    }
}

fn draw_faults(has_losses: bool, rng: &mut Rng) -> Vec<FaultKind> {
    use FaultKind as F;
    let mut faults = vec![rng.pick(&[F::Crash, F::Cut, F::Disconnect])];
    for (kinds, percent) in [
        (&[F::Crash, F::Crash, F::Cut, F::Disconnect, F::Pause][..], 50),
        (&[F::PowerLoss, F::CleanStop, F::ClockJump, F::SlowPeer], 30),
        (&[F::SlowSync, F::FailingSync, F::FailingReads, F::DiskFull], 20),
        (
            &[F::Wipe, F::Restore, F::BitFlip, F::BitFlip],
            if has_losses { 60 } else { 0 },
        ),
    ] {
        faults.extend(kinds.iter().filter(|_kind| rng.percent(percent)));
    }
    faults
}

fn draw_ring(has_losses: bool, rng: &mut Rng) -> RingPlan {
    use Action as D;
    let mut actions = vec![D::Reorder];
    let changes = rng.percent(60);
    if changes {
        actions = vec![D::Join];
        actions.extend(
            [D::Move, D::Move, D::Leave, D::Leave, D::Abort, D::Resize]
                .iter()
                .filter(|_action| rng.percent(60)),
        );
        actions.extend(
            [D::Lose, D::GiveUp]
                .iter()
                .filter(|_action| has_losses && rng.percent(60)),
        );
    }
    RingPlan {
        gap_us: rng.pick(&[(100_000, 800_000), (300_000, 2_500_000)]),
        late_us_max: rng.pick(&[5_000, 100_000, 1_000_000]),
        is_only_disturbance: false,
        actions,
        spares: if changes { rng.pick(&[1, 1, 2]) } else { 0 },
    }
}
