//! The command line of `cargo xtask bench`.

use std::fmt;
use std::num::NonZero;
use std::path::PathBuf;

use clap::{Args, ValueEnum, value_parser};

use super::measuring::run::Pace;
use super::rival::Rival;

/// Options of the comparison.
#[derive(Debug, Clone, Args)]
pub struct Options {
    /// Runs of each server in each case [default: 3].
    #[arg(long)]
    pairs: Option<NonZero<usize>>,
    /// Measured seconds of each run [default: 0.1 to 4, by the part].
    #[arg(long, value_parser = positive)]
    seconds: Option<f64>,
    /// Where the servers keep their data; must be on a disk [default: target/bench].
    #[arg(long, value_name = "DIR")]
    pub(super) dir: Option<PathBuf>,
    /// One part alone.
    #[arg(long, value_enum)]
    only: Option<Part>,
    /// Measure this `torc` instead of one that is built now with the profile `release`.
    #[arg(long, value_name = "FILE")]
    pub(super) program: Option<PathBuf>,
    /// The other stores in single.
    #[arg(long, value_enum, value_delimiter = ',', num_args = 1.., default_value = "valkey,redis")]
    pub(super) against: Vec<Rival>,
    /// The rows of single [default: all].
    #[arg(long, value_enum, value_delimiter = ',')]
    pub(super) rows: Vec<Row>,
    /// The shapes of interfaces whose names have this text [default: all].
    #[arg(long, value_name = "TEXT")]
    pub(super) shapes: Option<String>,
    /// The kinds of work in upkeep [default: all].
    #[arg(long, value_enum, value_delimiter = ',')]
    pub(super) works: Vec<Work>,
    /// Commands that a connection sends at once in single, memory and merging.
    #[arg(long, value_delimiter = ',', default_value = "1,16", value_parser = value_parser!(u64).range(1..))]
    pub(super) pipelines: Vec<u64>,
    /// Multiplies the keys and elements of single, etcd, memory, upkeep, merging, overwrites and counts.
    #[arg(long, value_name = "FACTOR", default_value_t = 1.0, value_parser = positive)]
    scale: f64,
    /// The cgroup below which memory and overwrites make their own [default: that of this task].
    #[arg(long, value_name = "DIR")]
    pub(super) cgroup: Option<PathBuf>,
    /// The memory of each server in overwrites, with its page cache.
    #[arg(long, value_name = "MIB", default_value_t = 1_024, value_parser = value_parser!(u64).range(128..1 << 30))]
    pub(super) node_memory: u64,
    /// The kinds of short-lived keys in level.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "strings")]
    pub(super) lives: Vec<Life>,
    /// For how long disk and memory must stay level in that part, after their rise.
    #[arg(long, value_name = "MINUTES", default_value_t = 30.0, value_parser = positive)]
    pub(super) level_minutes: f64,
    #[command(flatten)]
    pub(super) counts: CountsOptions,
}

/// What is measured.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Part {
    /// Many shapes of requests of HTTP, DynamoDB, etcd and memcached on three nodes, against Valkey with two replicas.
    Interfaces,
    /// The common commands on one node, against Valkey and Redis.
    Single,
    /// Many command shapes at two sizes in a consistent bucket, against Valkey.
    Shapes,
    /// Random reads of ten times more data than memory, against Kvrocks.
    Memory,
    /// Joins, repair and other background work, against the rate at which clients write.
    Upkeep,
    /// Whether disk and memory of three nodes level off under short-lived keys.
    Level,
    /// INCR and SADD in a merging bucket, against HSET in an lww bucket.
    Merging,
    /// Three nodes against etcd.
    Etcd,
    /// A thousand watchers against etcd, and what the change feed costs writers.
    Watches,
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
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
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

/// Options of the part `counts`.
#[derive(Debug, Clone, Args)]
pub struct CountsOptions {
    /// The cases of counts [default: all].
    #[arg(long, value_enum, value_delimiter = ',')]
    pub cases: Vec<Case>,
    /// Keep the profiles of counts there for callgrind_annotate, as CASE.OPERATIONS.SERVER.THREAD.NUMBER.
    #[arg(long, value_name = "DIR")]
    pub profiles: Option<PathBuf>,
    /// What counts does with xtask/count-ceilings.txt [default: nothing].
    #[arg(long, value_enum, value_name = "USE", conflicts_with = "scale")]
    pub ceilings: Option<CeilingsUse>,
}

/// An operation that is counted. `merge` is a merging bucket, `strong` a consistent one, and `three` a cluster of
/// three nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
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
        let is_usual = !matches!(part, Part::Overwrites | Part::Counts);
        self.only.map_or(is_usual, |only| only == part)
    }

    /// A part's `usual` pace, unless another is asked for.
    pub(super) fn pace(&self, usual: Pace) -> Pace {
        Pace {
            rounds: self.pairs.map_or(usual.rounds, NonZero::get),
            seconds: self.seconds.unwrap_or(usual.seconds),
        }
    }

    pub(super) fn scaled(&self, keys: u64) -> u64 {
        (keys as f64 * self.scale).round().max(1.0) as u64
    }
}

fn positive(text: &str) -> Result<f64, &'static str> {
    let number = text
        .parse()
        .ok()
        .filter(|number: &f64| number.is_finite() && *number > 0.0);
    number.ok_or("it has to be a number above 0")
}
