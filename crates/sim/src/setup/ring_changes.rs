//! The ring changes of a run: the part of the setup that `workloads::operator` carries out. The *ring* says
//! which nodes are members, and which of them hold each partition's n replicas.

use torc_core::base::id::BucketId;
use torc_core::base::limits::RUNNING_MAX_DEFAULT;
use torc_core::model::bucket::{Bucket, Conflict, Durability, StorageClass};
use torc_core::model::causality::ContextLimits;
use torc_core::model::quorum::QuorumSize;

use crate::rng::Rng;
use crate::setup::kinds::RunKind;
use crate::setup::{FaultKind, Setup, draw_network};

/// The numbers of two separate random streams, so that these choices shift no other draws.
const RING_STREAM: u64 = 31;
const MOVING_STREAM: u64 = 34;
/// The stream that decides whether a run favours [`Action::GiveUp`].
const GIVING_UP_STREAM: u64 = 104;
/// About how long the failure detectors take to call a host dead that is cut off, in microseconds.
const CALLED_DEAD_US: u64 = 15_000_000;
/// The n that checkers assume in runs in which n changes. Quorums given by name (`one`, `quorum`, `all`) that overlap
/// at this n overlap at every other.
const ANY_COPIES: u8 = 5;

/// What an operator may do.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Action {
    /// Other replicas become the primaries of their partitions.
    Reorder,
    /// Some partitions get another replica, and other fallbacks.
    Move,
    /// All moves are called off.
    Abort,
    /// A bucket is made, or dropped.
    Bucket,
    /// A bucket gets another n.
    Resize,
    /// A node joins.
    Join,
    /// A node hands over all that it has, and is removed.
    Leave,
    /// A node is lost with its disk, and is removed. If the cluster's Raft group loses its majority with it, the
    /// operator founds that group again.
    Lose,
    /// A node that is cut off is removed, and comes back.
    GiveUp,
}

/// How the operator changes the ring in a run.
#[derive(Clone, Debug)]
pub struct RingPlan {
    /// Shortest and longest time between two actions, in microseconds.
    pub gap_us: (u64, u64),
    /// The cluster group's messages reach some hosts up to so much later, in microseconds.
    pub late_us_max: u64,
    /// The run has no faults, so updates must be answered as by one server, whichever replica is primary.
    pub is_only_disturbance: bool,
    /// The actions among which the operator chooses. One that is listed twice is twice as likely.
    pub actions: Vec<Action>,
    /// The number of spare hosts, which may join.
    pub spares: usize,
}

impl Setup {
    /// Decides whether the ring changes in a run with available buckets, and whether faults strike meanwhile.
    pub(crate) fn change_ring(&mut self) {
        let mut rng = Rng::new(self.seed, RING_STREAM);
        let mut moving = Rng::new(self.seed, MOVING_STREAM);
        match rng.below(10) {
            _ if self.kind == RunKind::RingOnly => self.calm_all_but_the_ring(&mut rng),
            _ if self.kind.starts_from_moves() => self.move_beside_faults(&mut moving),
            0 if self.nodes > 1 => self.beside_faults(vec![Action::Reorder], 0, &mut rng),
            1 if self.nodes > 1 => self.calm_all_but_the_ring(&mut rng),
            _ if moving.percent(15) => self.move_beside_faults(&mut moving),
            _ => {}
        }
    }

    fn beside_faults(&mut self, actions: Vec<Action>, spares: usize, rng: &mut Rng) {
        // Voters whose disks lie about syncs could commit two different entries at one index.
        self.faults.retain(|fault| *fault != FaultKind::LyingSync);
        self.ring = Some(RingPlan {
            gap_us: rng.pick(&[(100_000, 500_000), (300_000, 3_000_000)]),
            late_us_max: rng.pick(&[5_000, 100_000, 1_000_000]),
            is_only_disturbance: false,
            actions,
            spares,
        });
    }

    pub(super) fn move_beside_faults(&mut self, rng: &mut Rng) {
        use Action as D;
        let mut actions = vec![D::Move, D::Move];
        actions.extend(
            [D::Move, D::Reorder, D::Abort, D::Bucket]
                .iter()
                .filter(|_action| rng.percent(50)),
        );
        if rng.percent(65) {
            // A bucket gets another n only while nothing of it moves.
            if rng.percent(40) {
                actions = vec![D::Resize; 3];
            }
            actions.extend(
                [D::Resize, D::Leave, D::Lose, D::GiveUp]
                    .iter()
                    .filter(|_action| rng.percent(50)),
            );
            actions.push(D::Join);
            self.nodes = self.nodes.min(5);
            self.load.own_quorums = 0;
        } else {
            self.nodes = self.nodes.max(4);
        }
        let spares = if actions.contains(&D::Join) { 2 } else { 0 };
        self.beside_faults(actions, spares, rng);
        if rng.percent(40) {
            self.let_copies_differ();
        }
        let hosts = self.hosts();
        self.dcs = 1;
        self.restored = rng.index(hosts);
        self.victim = self.victim.map(|_| rng.index(hosts));
        self.partitions = self.partitions.min(4);
        // `hostile_us` ends the first phase of the run, in which clients work and faults strike.
        self.hostile_us = self.hostile_us.min(30_000_000);
        self.rest_us = 1_000_000;
        if let Some(plan) = &mut self.tombstone_gc {
            let stays_away = plan.away.is_some() && rng.percent(50);
            plan.away = stays_away.then(|| rng.index(hosts));
            plan.faulty_us = plan.faulty_us.min(300_000_000);
        }
        // A memory bucket can be given another n only if it is buffered.
        for bucket in self
            .buckets
            .iter_mut()
            .filter(|bucket| bucket.storage == StorageClass::Memory)
        {
            bucket.durability = Durability::Buffered;
        }
    }

    /// Aims some runs at the removal of a running node. In others it is rare, and since the node must first seem dead,
    /// it mostly comes when clients have ended.
    pub(crate) fn favour_giving_up(&mut self) {
        let is_favoured = matches!(self.kind, RunKind::Moves | RunKind::Consistent)
            && Rng::new(self.seed, GIVING_UP_STREAM).percent(40);
        let may_give_up = |plan: &&mut RingPlan| plan.actions.contains(&Action::GiveUp);
        if is_favoured && let Some(plan) = self.ring.as_mut().filter(may_give_up) {
            // The operator gives up no host in a run with resizes, and seldom one of a small cluster.
            plan.actions.retain(|action| *action != Action::Resize);
            plan.actions.extend([Action::GiveUp; 2]);
            self.nodes = self.nodes.max(5);
            self.hostile_us += CALLED_DEAD_US;
        }
    }

    /// Makes many writes miss a replica, and pauses anti-entropy. Then no repair hides the bug of a move that reads too
    /// few replicas.
    fn let_copies_differ(&mut self) {
        self.pauses_anti_entropy = true;
        self.network.loss = 100;
        self.load.keys = 24;
        self.load.strict = 100;
    }

    fn calm_all_but_the_ring(&mut self, rng: &mut Rng) {
        let moves = rng.percent(60);
        // A step of a move takes half a second, and some hosts should miss several steps.
        let late_us_max = rng.pick(&[20_000, 200_000, if moves { 2_000_000 } else { 400_000 }]);
        self.ring = Some(RingPlan {
            gap_us: (500_000, 2_000_000),
            late_us_max,
            is_only_disturbance: true,
            actions: if moves {
                vec![Action::Move, Action::Move, Action::Move, Action::Reorder, Action::Abort]
            } else {
                vec![Action::Reorder]
            },
            spares: 0,
        });
        self.nodes = rng.pick(&[3, 4, 4, 5, 5]);
        self.dcs = 1;
        self.restored = 0;
        self.faults.clear();
        self.victim = None;
        self.has_abandoned_keys = false;
        self.tombstone_gc = None;
        self.contexts = ContextLimits::default();
        self.skew_ms_max = 0;
        self.drift_ppm_max = 0;
        self.network = draw_network(rng, true);
        // A read from disk may take longer than the other nodes need to hear of a change.
        self.disk.read_us_max = rng.pick(&[1_000, 100_000, 100_000]);
        self.load.clears = 0;
        self.running_max = RUNNING_MAX_DEFAULT;
        self.hostile_us = 20_000_000;
        self.rest_us = 1_000_000;
        self.buckets[1] = Bucket {
            n: 3,
            ..Bucket::available(BucketId(2), "redis", Conflict::Lww)
        };
        if moves && rng.percent(60) {
            self.rely_on_single_replicas(rng);
        }
    }

    /// Makes one replica a read quorum, so that no other replica hides one that wrongly serves on an outdated ring.
    /// Slow syncs lengthen the time in which that matters.
    fn rely_on_single_replicas(&mut self, rng: &mut Rng) {
        for bucket in &mut self.buckets {
            bucket.n = rng.pick(&[1, 1, 2]);
            bucket.r = QuorumSize::One;
            bucket.w = QuorumSize::All;
        }
        self.disk.sync_us = rng.pick(&[(50, 300), (5_000, 50_000)]);
        self.load.strict = 100;
        self.load.keys = 12;
        self.load.think_us_max = 20_000;
        self.partitions = self.partitions.min(4);
    }

    /// True if the ring changes, and nothing else goes wrong.
    #[must_use]
    pub(crate) fn is_about_the_ring(&self) -> bool {
        self.ring.as_ref().is_some_and(|plan| plan.is_only_disturbance)
    }

    /// True if the members or the replication factor change. Then the planner on the cluster's leader decides which
    /// replicas move.
    #[must_use]
    pub(crate) fn has_planner(&self) -> bool {
        let has_absences = self.group.as_ref().is_some_and(|plan| plan.has_absences);
        self.ring.as_ref().is_some_and(|plan| plan.spares > 0) || self.kind.has_rescue() || has_absences
    }

    /// The number of hosts, spare ones included.
    #[must_use]
    pub(crate) fn hosts(&self) -> usize {
        let of_ring = self.ring.as_ref().map_or(0, |plan| plan.spares);
        self.nodes + of_ring + self.access.map_or(0, |plan| plan.spares)
    }

    /// The n by which checkers tell whether a bucket's quorums overlap. Where it changes, clients name their quorums,
    /// and are promised what holds at every n.
    #[must_use]
    pub fn copies(&self, bucket: &Bucket) -> u8 {
        if self.has_planner() {
            ANY_COPIES
        } else {
            bucket.n.min(self.nodes as u8)
        }
    }
}
