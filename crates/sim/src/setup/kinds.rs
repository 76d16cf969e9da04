//! The kinds of run, and the range of seeds of each. All other code asks for a seed's [`RunKind`] and never compares
//! the seed with a bound, so [`KINDS`] lists everything that a search has to sweep.
//!
//! `failed_seeds.txt` names seeds by number. Never move a range; give a new kind unused seeds.

use std::ops::Range;

/// What a run is about. Each variant is described by its row of [`KINDS`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RunKind {
    Available,
    TombstoneGc,
    Merging,
    Backlog,
    Moves,
    SharedMachines,
    MovesWithBacklog,
    QueuedWrites,
    MovesWithGc,
    OvertakenWrites,
    RingOnly,
    Consistent,
    Etcd,
    Access,
    AccessWithDowngrades,
    Tables,
    Split,
    Pipelines,
    Growth,
    SplitRescue,
    Flushes,
    SplitTables,
    SplitTablesRescue,
}

/// One row of [`KINDS`].
#[derive(Debug)]
pub struct KindRow {
    pub kind: RunKind,
    /// The name that `torc-sim kinds` prints and `torc-sim sweep --kind` takes.
    pub name: &'static str,
    /// The seeds of this kind, except those that a later row claims.
    pub seeds: Range<u64>,
    /// How many seeds a long search sweeps.
    pub search_seeds: u64,
    /// How many seeds a sweep that names no kind runs of this one, in percent of its `--seeds`.
    pub plain_sweep_percent: u64,
    pub description: &'static str,
}

impl KindRow {
    /// The seeds of a long search, or one of their tenths, which are numbered from 0 to 9.
    #[must_use]
    pub fn search(&self, tenth: Option<u64>) -> Range<u64> {
        let start_of = |tenth: u64| self.seeds.start + self.search_seeds * tenth / 10;
        match tenth {
            Some(tenth) => start_of(tenth)..start_of(tenth + 1),
            None => start_of(0)..start_of(10),
        }
    }
}

/// Every kind of run, in the order of their first seeds.
pub static KINDS: &[KindRow] = &[
    KindRow {
        kind: RunKind::Available,
        name: "available",
        seeds: 0..1_000_000_000,
        search_seeds: 6_000,
        plain_sweep_percent: 100,
        description: "available buckets, with any mix of faults and ring changes",
    },
    KindRow {
        kind: RunKind::TombstoneGc,
        name: "tombstone-gc",
        seeds: 100_000_000..300_000_000,
        search_seeds: 2_500,
        plain_sweep_percent: 40,
        description: "available buckets whose keys are deleted and collected under faults",
    },
    KindRow {
        kind: RunKind::Merging,
        name: "merging",
        seeds: 800_000_000..900_000_000,
        search_seeds: 20_000,
        plain_sweep_percent: 50,
        description: "counters and sets that merge, under all faults, moves and tombstone GC",
    },
    KindRow {
        kind: RunKind::Backlog,
        name: "backlog",
        seeds: 900_000_000..1_000_000_000,
        search_seeds: 1_000,
        plain_sweep_percent: 3,
        description: "slow disks and tiny write backlogs, so that nodes refuse or delay writes",
    },
    KindRow {
        kind: RunKind::Moves,
        name: "moves",
        seeds: 1_000_000_000..2_000_000_000,
        search_seeds: 5_000,
        plain_sweep_percent: 20,
        description: "partitions move under all faults",
    },
    KindRow {
        kind: RunKind::SharedMachines,
        name: "shared-machines",
        seeds: 1_200_000_000..1_250_000_000,
        search_seeds: 2_000,
        plain_sweep_percent: 3,
        description: "partitions move, and two nodes share each machine and crash with it",
    },
    KindRow {
        kind: RunKind::MovesWithBacklog,
        name: "moves-with-backlog",
        seeds: 1_300_000_000..1_400_000_000,
        search_seeds: 1_000,
        plain_sweep_percent: 3,
        description: "partitions move, with slow disks and tiny write backlogs",
    },
    KindRow {
        kind: RunKind::QueuedWrites,
        name: "queued-writes",
        seeds: 1_400_000_000..1_500_000_000,
        search_seeds: 1_000,
        plain_sweep_percent: 3,
        description: "partitions move while writes wait in the stores' queues, where no scan finds them",
    },
    KindRow {
        kind: RunKind::MovesWithGc,
        name: "moves-with-gc",
        seeds: 1_500_000_000..1_900_000_000,
        search_seeds: 2_000,
        plain_sweep_percent: 3,
        description: "partitions move under all faults while keys are deleted and collected",
    },
    KindRow {
        kind: RunKind::OvertakenWrites,
        name: "overtaken-writes",
        seeds: 1_900_000_000..2_000_000_000,
        search_seeds: 1_000,
        plain_sweep_percent: 3,
        description: "keys are deleted and collected while older writes are still in the network",
    },
    KindRow {
        kind: RunKind::RingOnly,
        name: "ring-only",
        seeds: 2_000_000_000..3_000_000_000,
        search_seeds: 1_000,
        plain_sweep_percent: 3,
        description: "the ring changes under the hot-key workload, and nothing else goes wrong",
    },
    KindRow {
        kind: RunKind::Consistent,
        name: "consistent",
        seeds: 3_000_000_000..3_900_000_000,
        search_seeds: 5_000,
        plain_sweep_percent: 50,
        description: "a consistent bucket with one Raft group",
    },
    KindRow {
        kind: RunKind::Etcd,
        name: "etcd",
        seeds: 3_900_000_000..4_000_000_000,
        search_seeds: 5_000,
        plain_sweep_percent: 20,
        description: "etcd's API in one Raft group: history, long ranges, watches, progress and leases",
    },
    KindRow {
        kind: RunKind::Access,
        name: "access",
        seeds: 4_000_000_000..4_500_000_000,
        search_seeds: 1_000,
        plain_sweep_percent: 20,
        description: "a plain cluster moves to TLS, is secured, and has its users changed",
    },
    KindRow {
        kind: RunKind::AccessWithDowngrades,
        name: "access-with-downgrades",
        seeds: 4_500_000_000..5_000_000_000,
        search_seeds: 5_000,
        plain_sweep_percent: 3,
        description: "access control, and nodes go back to plain links while the cluster is being secured",
    },
    KindRow {
        kind: RunKind::Tables,
        name: "tables",
        seeds: 5_000_000_000..6_000_000_000,
        search_seeds: 1_000,
        plain_sweep_percent: 20,
        description: "DynamoDB's tables in one Raft group",
    },
    KindRow {
        kind: RunKind::Split,
        name: "split",
        seeds: 6_000_000_000..6_400_000_000,
        search_seeds: 5_000,
        plain_sweep_percent: 20,
        description: "transactions in a consistent bucket whose groups split",
    },
    KindRow {
        kind: RunKind::Pipelines,
        name: "pipelines",
        seeds: 6_400_000_000..6_450_000_000,
        search_seeds: 2_000,
        plain_sweep_percent: 20,
        description: "pipelines over the groups of a split bucket, in both orders",
    },
    KindRow {
        kind: RunKind::Growth,
        name: "growth",
        seeds: 6_450_000_000..6_500_000_000,
        search_seeds: 2_000,
        plain_sweep_percent: 20,
        description: "scripts, expiring fields, renames and a size limit, in a bucket that begins whole and is split",
    },
    KindRow {
        kind: RunKind::SplitRescue,
        name: "split-rescue",
        seeds: 6_500_000_000..6_700_000_000,
        search_seeds: 5_000,
        plain_sweep_percent: 20,
        description: "a split bucket loses two nodes for good, and is rescued",
    },
    KindRow {
        kind: RunKind::Flushes,
        name: "flushes",
        seeds: 6_700_000_000..7_000_000_000,
        search_seeds: 2_000,
        plain_sweep_percent: 20,
        description: "a split bucket with flushes, stale reads, tracking and a restore",
    },
    KindRow {
        kind: RunKind::SplitTables,
        name: "split-tables",
        seeds: 7_000_000_000..7_500_000_000,
        search_seeds: 5_000,
        plain_sweep_percent: 20,
        description: "DynamoDB's tables in groups that split",
    },
    KindRow {
        kind: RunKind::SplitTablesRescue,
        name: "split-tables-rescue",
        seeds: 7_500_000_000..u64::MAX,
        search_seeds: 2_000,
        plain_sweep_percent: 20,
        description: "split tables lose two nodes for good, and are rescued",
    },
];

impl RunKind {
    /// The kind of run that a seed gives.
    #[must_use]
    pub fn of(seed: u64) -> Self {
        // A range can't include `u64::MAX`, which belongs to the last kind.
        let seed = seed.min(u64::MAX - 1);
        let row = KINDS.iter().rfind(|row| row.seeds.contains(&seed));
        row.expect("the rows cover all seeds").kind
    }

    /// The kind that the command line calls `name`.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        KINDS.iter().find(|row| row.name == name).map(|row| row.kind)
    }

    #[must_use]
    pub fn row(self) -> &'static KindRow {
        let row = KINDS.iter().find(|row| row.kind == self);
        row.expect("every kind has a row")
    }

    /// The seed that lies `offset` after this kind's first.
    #[must_use]
    pub fn seed(self, offset: u64) -> u64 {
        self.row().seeds.start + offset
    }

    /// True if the setup is drawn with moves of partitions, whatever it is changed to afterwards.
    pub(crate) fn starts_from_moves(self) -> bool {
        matches!(
            self,
            Self::Moves
                | Self::SharedMachines
                | Self::MovesWithBacklog
                | Self::QueuedWrites
                | Self::MovesWithGc
                | Self::OvertakenWrites
        )
    }

    /// True if the run secures a cluster and changes its users.
    pub(crate) fn is_about_access(self) -> bool {
        matches!(self, Self::Access | Self::AccessWithDowngrades)
    }

    /// True if clients call a consistent bucket, whatever its language.
    pub(crate) fn is_consistent(self) -> bool {
        matches!(self, Self::Consistent | Self::Etcd | Self::Tables) || self.is_split()
    }

    /// True if clients call the bucket that holds DynamoDB's tables. That bucket begins with the replicas of the bucket
    /// that the setup names.
    pub(crate) fn has_tables(self) -> bool {
        matches!(self, Self::Tables | Self::SplitTables | Self::SplitTablesRescue)
    }

    /// True if the consistent bucket may have several groups.
    pub(crate) fn is_split(self) -> bool {
        matches!(
            self,
            Self::Split | Self::Pipelines | Self::Growth | Self::Flushes | Self::SplitTables
        ) || self.has_rescue()
    }

    /// True if some groups of a split bucket lose their majority for good.
    pub(crate) fn has_rescue(self) -> bool {
        matches!(self, Self::SplitRescue | Self::SplitTablesRescue)
    }
}
