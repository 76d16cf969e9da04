//! The command line of `cargo xtask bench`.

use std::fmt;
use std::path::PathBuf;

use clap::{Args, ValueEnum, value_parser};
use serde::Serialize;

use super::measuring::run::Pace;
use super::rival::Rival;

/// Options of the comparison.
#[derive(Debug, Clone, Args)]
pub struct Options {
    /// A short run: at most three pairs of one second.
    #[arg(long)]
    quick: bool,
    /// Try the harness itself: Redis on both sides, so all ratios should be near 1.
    #[arg(long)]
    pub(super) self_check: bool,
    /// Runs of each server in each case [default: 3 in single, shapes, etcd, watches and ycsb, 7 with only security,
    /// else 5].
    #[arg(long)]
    pairs: Option<usize>,
    /// Measured seconds of each run [default: 1 in single, merging and with only security, 2 in etcd and ycsb, 4 in
    /// watches, 0.1 in shapes, else 3].
    #[arg(long, value_parser = positive)]
    seconds: Option<f64>,
    /// Where the servers keep their data; must be on a disk [default: target/bench/data].
    #[arg(long, value_name = "DIR")]
    pub(super) dir: Option<PathBuf>,
    /// One part alone.
    #[arg(long, value_enum)]
    only: Option<Part>,
    /// Measure this `torc` instead of one that is built now with the profile `release`.
    #[arg(long, value_name = "FILE")]
    pub(super) program: Option<PathBuf>,
    /// An older `torc`. It replaces the other stores in single and ycsb, and is added in security.
    #[arg(long, value_name = "FILE")]
    pub(super) before: Option<PathBuf>,
    /// The other stores in single, ycsb, overwrites and counts; with no name, none [default: all, or none with
    /// --before].
    #[arg(long, value_enum, value_delimiter = ',', num_args = 0..)]
    against: Option<Vec<Rival>>,
    /// The rows of single [default: all].
    #[arg(long, value_enum, value_delimiter = ',')]
    pub(super) rows: Vec<Row>,
    /// The mixes of ycsb [default: all].
    #[arg(long, value_enum, value_delimiter = ',')]
    pub(super) mixes: Vec<Mix>,
    /// The kinds of work in upkeep [default: all].
    #[arg(long, value_enum, value_delimiter = ',')]
    pub(super) works: Vec<Work>,
    /// Time them without the light load, as the clients' writes are.
    #[arg(long)]
    pub(super) alone: bool,
    /// Commands that a connection sends at once in single, ycsb and merging.
    #[arg(long, value_delimiter = ',', default_value = "1,16", value_parser = value_parser!(u64).range(1..))]
    pub(super) pipelines: Vec<u64>,
    /// Multiplies the keys and elements of single, etcd, ycsb, upkeep, merging, overwrites and counts.
    #[arg(long, value_name = "FACTOR", default_value_t = 1.0, value_parser = positive)]
    scale: f64,
    /// Writes a second at which etcd's latency is compared [default: half of what the slowest side reaches], and keys
    /// a second in level [default: a quarter of the highest rate].
    #[arg(long, value_parser = value_parser!(u64).range(1..))]
    pub(super) rate: Option<u64>,
    /// The cgroup below which ycsb and size make their own, with the memory controller [default: that of this task].
    #[arg(long, value_name = "DIR")]
    pub(super) cgroup: Option<PathBuf>,
    #[command(flatten)]
    pub(super) size: SizeOptions,
    /// The kinds of short-lived keys in level.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "strings")]
    pub(super) lives: Vec<Life>,
    /// For how long disk and memory must stay level in that part, after their rise.
    #[arg(long, value_name = "MINUTES", default_value_t = 30.0, value_parser = positive)]
    pub(super) level_minutes: f64,
    /// For how long they may rise [default: 2 to 25, by the kind of keys]. With less, a short run shows growth.
    #[arg(long, value_name = "MINUTES", value_parser = positive)]
    pub(super) rise_minutes: Option<f64>,
    /// Only says where the part `restarts` is.
    #[arg(long, hide = true)]
    pub(super) restarts: Option<usize>,
    #[command(flatten)]
    pub(super) counts: CountsOptions,
}

/// What is measured.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Part {
    /// The common commands on one node, against Valkey, Redis and Kvrocks.
    Single,
    /// Many command shapes at two sizes in a consistent bucket, against Valkey.
    Shapes,
    /// YCSB's mixes on ten times more data than memory, against Kvrocks.
    #[value(alias = "memory")]
    Ycsb,
    /// Joins, repair and other background work, against the rate at which clients write.
    Upkeep,
    /// Whether disk and memory of three nodes level off under short-lived keys.
    Level,
    /// INCR and SADD in a merging bucket, against HSET in an lww bucket.
    Merging,
    /// Only names the tests that check this.
    #[value(hide = true, alias = "data-centres")]
    Restarts,
    /// Three nodes against etcd.
    #[value(alias = "cluster")]
    Etcd,
    /// A thousand watchers against etcd, and what the change feed costs writers.
    Watches,
    /// What keys and TLS cost one node, and Valkey.
    Security,
    /// One node with a hundred million keys, a cluster with twenty million, and an etcd bucket of 10 GB. Only `--only`
    /// runs it.
    Size,
    /// One node with 20 GB of long values that are overwritten twice, against Kvrocks. Only `--only` runs it.
    Overwrites,
    /// Instructions, cache misses, allocations and logged bytes, under callgrind. Only `--only` runs it.
    Counts,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Row {
    AvailableGet,
    AvailableSet,
    BufferedSet,
    AvailableHset,
    ConsistentGet,
    ConsistentSet,
    ConsistentIncr,
    ConsistentLpush,
    ConsistentZadd,
    ConsistentLimiter,
}

/// In the order in which they run: what only reads leaves the data as it was loaded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Mix {
    /// Reads only, of all keys equally often.
    Uniform,
    /// Reads only.
    C,
    /// 95 % reads, 5 % updates.
    B,
    /// Half reads, half updates.
    A,
}

/// Some kinds of work, which are measured on a cluster of their own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Work {
    /// A join, a leave and a rebuild.
    Moves,
    /// A snapshot transfer and a split.
    Groups,
    /// DBSIZE and a listing.
    Keys,
    /// A replica that catches up.
    Repair,
    /// An import and a restore of an available bucket.
    Restore,
    /// The same of a consistent one.
    ConsistentRestore,
    /// The sweep after a trim.
    Trim,
}

/// What is written, and how it dies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Life {
    /// Strings with a ttl, in an available bucket.
    Strings,
    /// Strings that are deleted.
    Deletes,
    /// Hashes of three fields that are deleted.
    Hashes,
    /// Such hashes with a ttl.
    ExpiringHashes,
    /// Counters that are deleted, in a merging bucket.
    Counters,
    /// Such counters with a ttl.
    ExpiringCounters,
    /// Strings with a ttl, in a bucket with siblings.
    Siblings,
    /// Strings with a ttl, in a consistent bucket.
    Consistent,
    /// The same in a split bucket.
    Split,
}

/// Options of the part `size`.
#[derive(Debug, Clone, Args)]
pub struct SizeOptions {
    /// Keys of the single node in the part `size`, which need 200 bytes of disk each; 0 leaves it out.
    #[arg(long, default_value_t = 100_000_000)]
    pub node_keys: u64,
    /// Keys of the cluster in the part `size`, which need 1,300 bytes of disk each; 0 leaves it out.
    #[arg(long, default_value_t = 20_000_000)]
    pub cluster_keys: u64,
    /// Megabytes in the etcd bucket of the part `size`, which needs four times as much disk; 0 leaves it out.
    #[arg(long, default_value_t = 10_000)]
    pub etcd_megabytes: u64,
    /// The memory of each node in the parts `size` and `overwrites`, with its page cache.
    #[arg(long, value_name = "MIB", default_value_t = 1_024, value_parser = value_parser!(u64).range(128..1 << 30))]
    pub node_memory: u64,
}

/// Options of the part `counts`.
#[derive(Debug, Clone, Args)]
pub struct CountsOptions {
    /// The cases of counts [default: all].
    #[arg(long, value_enum, value_delimiter = ',')]
    pub cases: Vec<Case>,
    /// Simulate no caches in counts, which is quicker.
    #[arg(long)]
    pub no_misses: bool,
    /// Keep the profiles of counts there for callgrind_annotate, as CASE.OPERATIONS.SERVER.THREAD.NUMBER.
    #[arg(long, value_name = "DIR")]
    pub profiles: Option<PathBuf>,
    /// What counts does with xtask/count-ceilings.txt [default: nothing].
    #[arg(long, value_enum, value_name = "USE", requires = "only", conflicts_with_all = ["scale", "self_check"])]
    pub ceilings: Option<CeilingsUse>,
}

/// An operation that is counted. `merge` is a merging bucket, `strong` a consistent one, and `three` a cluster of
/// three nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Case {
    Get,
    Set,
    Hset,
    HsetMany,
    MergeIncr,
    MergeSadd,
    MergeSaddMany,
    StrongGet,
    StrongSet,
    StrongIncr,
    StrongHset,
    StrongZadd,
    Getitem,
    Putitem,
    ThreeGet,
    ThreeSet,
    ThreeExpire,
    ThreeHgetall,
    ThreeHset,
    ThreeMergeIncr,
    ThreeStrongSet,
    SixGet,
    SixSet,
    SixHset,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum CeilingsUse {
    /// Fail if a count is above its ceiling, or under half of it.
    Check,
    /// Write new ceilings for the cases that are counted.
    Record,
}

impl Case {
    pub fn writes(self) -> bool {
        !matches!(
            self,
            Self::Get | Self::StrongGet | Self::Getitem | Self::ThreeGet | Self::ThreeHgetall | Self::SixGet
        )
    }
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.to_possible_value().expect("no case is hidden").get_name())
    }
}

impl Options {
    pub(super) fn wants(&self, part: Part) -> bool {
        // The other parts have nothing of Redis's to be checked against.
        let is_possible = !self.self_check || part == Part::Single;
        let is_usual = !matches!(part, Part::Size | Part::Overwrites | Part::Counts | Part::Restarts);
        is_possible && self.only.map_or(is_usual, |only| only == part)
    }

    /// A part's `usual` pace, unless another is asked for.
    pub(super) fn pace(&self, usual: Pace) -> Pace {
        let (rounds, seconds) = if self.quick {
            (usual.rounds.min(3), usual.seconds.min(1.0))
        } else {
            (usual.rounds, usual.seconds)
        };
        Pace {
            rounds: self.pairs.unwrap_or(rounds).max(1),
            seconds: self.seconds.unwrap_or(seconds),
        }
    }

    /// The pace of the parts that have none of their own.
    pub(super) fn common_pace(&self) -> Pace {
        // Differences of a few percent need many runs.
        let (rounds, seconds) = if self.only == Some(Part::Security) {
            (7, 1.0)
        } else {
            (5, 3.0)
        };
        self.pace(Pace { rounds, seconds })
    }

    pub(super) fn scaled(&self, keys: u64) -> u64 {
        (keys as f64 * self.scale).round().max(1.0) as u64
    }

    pub(super) fn rivals(&self) -> Vec<Rival> {
        let is_wanted = |rival: &Rival| match &self.against {
            Some(rivals) => rivals.contains(rival),
            None if self.self_check => *rival == Rival::Redis,
            None => self.before.is_none(),
        };
        Rival::value_variants().iter().copied().filter(is_wanted).collect()
    }

    /// The rivals of a part that can use only this one: `only` if it is selected, else none.
    pub(super) fn rival(&self, only: Rival) -> Vec<Rival> {
        self.rivals().into_iter().filter(|rival| *rival == only).collect()
    }
}

fn positive(text: &str) -> Result<f64, &'static str> {
    let number = text
        .parse()
        .ok()
        .filter(|number: &f64| number.is_finite() && *number > 0.0);
    number.ok_or("it has to be a number above 0")
}
