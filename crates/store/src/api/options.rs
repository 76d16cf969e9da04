//! The store's options, memory budget and injected faults.

use std::path::PathBuf;
use std::time::Duration;

/// A smaller memory budget can't be split sensibly, so it is raised to this.
const MEMORY_BYTES_LEAST: u64 = 8 << 20;
/// The memory that a node needs beside its caches, however small those are.
const BESIDE_BYTES: u64 = 64 << 20;

/// What [`crate::Store::open`] needs to know.
#[derive(Clone, Debug, Default)]
pub struct StoreOptions {
    /// The data directory; created if it is missing. Other files may live in it.
    pub dir: PathBuf,
    /// The cluster's name; a directory of another cluster is refused.
    pub cluster: String,
    /// This node's name; a directory of another node is refused.
    pub node: String,
    /// One budget for the record cache, the block cache, memtables and `memory` buckets, in bytes.
    pub memory_bytes_max: u64,
    /// How often `buffered` commits are synced.
    pub sync_interval: Duration,
    /// Below this much free space the store reports itself full.
    pub free_space_bytes_min: u64,
    /// Only for tests of old data: the store writes format 8, with long values in blob files, and converts nothing.
    #[doc(hidden)]
    pub writes_format_8: bool,
}

/// An injected fault of the write-ahead log's syncs.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum FsyncFault {
    /// Syncs work normally.
    #[default]
    Ok,
    /// A sync fails: the batch is written, but not known to be durable.
    Fail,
    /// A sync only claims success: the batch stays in this process, and a kill loses it.
    Lie,
    /// A sync is delayed by this long.
    Slow(Duration),
}

/// Injected faults, for tests.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Faults {
    pub fsync: FsyncFault,
    /// The pretended free space beyond what the store needs; `None` asks the file system. Writes still go to the disk.
    pub free_bytes: Option<u64>,
    /// Every read of a record that is not in the cache takes this much longer.
    pub read_delay: Duration,
}

/// How the memory is split, in bytes. An eighth (of small budgets a quarter) is left for buffers, indexes and the
/// allocator's overhead. Of the rest, the record cache gets half, because a hit there is far cheaper than any read of a
/// table. The block cache gets a quarter, and each of at most four memtables a sixteenth.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Budget {
    /// For cached records with their keys and bookkeeping. `memory` buckets take from this share; if they need more,
    /// the store is full.
    pub record_cache: u64,
    /// For cached blocks of tables.
    pub(crate) block_cache: u64,
    /// For one memtable. The writer stalls before a fifth would exist.
    pub(crate) names: usize,
}

impl Budget {
    /// Splits `memory_bytes_max`.
    #[must_use]
    pub fn split(memory_bytes_max: u64) -> Self {
        let whole = memory_bytes_max.max(MEMORY_BYTES_LEAST);
        let total = whole - (whole / 8).max(BESIDE_BYTES.min(whole / 4));
        Self {
            record_cache: total / 2,
            block_cache: total / 4,
            names: (total / 16) as usize,
        }
    }
}
