//! The setup of a run about access control: TLS between nodes, users and their grants.

use torc_core::base::id::BucketId;
use torc_core::model::bucket::{Bucket, Conflict};

use crate::rng::Rng;
use crate::setup::kinds::RunKind;
use crate::setup::{FaultKind, Setup};

/// The number of this module's random stream, which keeps its draws independent of all others.
const STREAM: u64 = 90;
/// The stream that decides whether a run begins with one node.
const ALONE_STREAM: u64 = 103;
/// The runs that begin with one node, in percent.
const ALONE_PERCENT: u64 = 15;
/// Names that are prefixes of one another, so that a grant which matches too much shows.
pub(crate) const BUCKETS: [&str; 4] = ["carts", "carts-old", "shop", "shop-eu"];

/// The part of a setup that only runs about access control have.
#[derive(Clone, Copy, Debug)]
pub struct AccessPlan {
    /// The longest time between two actions of the operator, in microseconds.
    pub gap_us_max: u64,
    /// Nodes go back to plain links at any time, also while the cluster is being secured.
    pub has_late_downgrades: bool,
    /// The number of spare hosts. They join a lone founder at about the time that it secures its cluster.
    pub spares: usize,
}

impl Setup {
    pub(crate) fn make_access(&mut self) {
        use FaultKind as F;
        let mut rng = Rng::new(self.seed, STREAM);
        let gap_us_max = rng.pick(&[100_000, 300_000, 600_000]);
        let hosts = rng.pick(&[3, 4, 4, 5, 6]);
        let mut alone = Rng::new(self.seed, ALONE_STREAM);
        let (nodes, spares) = if alone.percent(ALONE_PERCENT) {
            (1, alone.pick(&[0, hosts - 1, hosts - 1]))
        } else {
            (hosts, 0)
        };
        self.access = Some(AccessPlan {
            gap_us_max,
            has_late_downgrades: self.kind == RunKind::AccessWithDowngrades,
            spares,
        });
        self.nodes = nodes;
        self.dcs = 1;
        self.partitions = 1;
        let bucket = |(id, name)| Bucket::available(BucketId(id), name, Conflict::Siblings);
        self.buckets = (1..).zip(BUCKETS).map(bucket).collect();
        let network = [F::Cut, F::Disconnect, F::SlowPeer];
        let hosts = [F::Crash, F::PowerLoss, F::CleanStop, F::Pause, F::SlowSync];
        self.faults = network
            .into_iter()
            .chain(hosts)
            .filter(|_fault| rng.percent(50))
            .collect();
        self.fault_gap_us = rng.pick(&[(200_000, 2_000_000), (1_000_000, 6_000_000)]);
        self.network.tail_us_max = self.network.tail_us_max.min(15_000_000);
        self.victim = None;
        self.tombstone_gc = None;
        // `hostile_us` ends the first phase of the run, in which clients work and faults strike.
        self.hostile_us = rng.between(30, 60) * 1_000_000;
    }
}
