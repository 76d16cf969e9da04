//! A store's statistics, for metrics and status.

use std::time::{Duration, Instant};

/// Upper bounds of the buckets of `SyncTimes`, in microseconds; the last bucket has none.
pub const SYNC_BUCKET_BOUNDS_US: [u64; 15] = [
    50, 100, 200, 500, 1_000, 2_000, 5_000, 10_000, 20_000, 50_000, 100_000, 200_000, 500_000, 1_000_000, 5_000_000,
];

/// How long batches took to be written, synced and applied.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct SyncTimes {
    /// Batches per bucket of [`SYNC_BUCKET_BOUNDS_US`]; not cumulative.
    pub buckets: [u64; 16],
    /// The total time of all batches, in microseconds.
    pub sum_us: u64,
}

/// The background work for which the store holds writers back.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Upkeep {
    Flushes,
    Compactions,
    /// The rewriting of value files without their dead values.
    Cleaning,
}

/// A store's counters since it was opened, and its current state.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct StoreStats {
    /// Tables and log on disk, in bytes.
    pub disk_bytes: u64,
    /// The write-ahead log's share of `disk_bytes`.
    pub log_bytes: u64,
    /// Free space of the file system, in bytes.
    pub free_bytes: u64,
    /// With less free space than this, clients' writes of values are refused. It is the setting `free_space_min` plus
    /// what flushes and merges may need.
    pub free_bytes_min: u64,
    /// Weight of the record cache, in bytes.
    pub cache_bytes: u64,
    /// Entries of the record cache, including those for records that are known to be absent.
    pub cache_entries: u64,
    /// Reads that the record cache answered.
    pub cache_hits: u64,
    /// Reads that went to the log or to tables.
    pub cache_misses: u64,
    /// Weight of the records of `memory` buckets, in bytes.
    pub memory_bytes: u64,
    /// The memory of all memtables, which index the storage keys (names) in the log, in bytes.
    pub names_bytes: u64,
    /// Commits that succeeded, of records or of metadata.
    pub commits: u64,
    /// Records written.
    pub records_written: u64,
    /// Batches written. A batch is one write to the log, for all commits that were waiting (group commit).
    pub batches: u64,
    /// Syncs of the write-ahead log, whether a commit asked for them or the sync interval had passed.
    pub syncs: u64,
    /// How long synced batches took.
    pub sync_times: SyncTimes,
    /// Times the writer had to wait for upkeep.
    pub stalls: u64,
    /// The total time of those stalls, in microseconds.
    pub stalled_us: u64,
    /// Why and when the writer last had to.
    pub last_stall: Option<(Upkeep, Instant)>,
    /// Batches over 50 ms.
    pub slow_batches: u64,
    /// Commits that wait for the writer.
    pub queue_depth: u64,
    /// Records that failed their checksum when they were read.
    pub damaged_records: u64,
    /// Reads of files that have failed with an I/O error.
    pub read_errors: u64,
    /// Files that have had I/O errors, and have been neither read to their end nor replaced since.
    pub unreadable_files: u64,
    /// Tables and value files that were found damaged.
    pub damaged_files: u64,
    /// Those of them that are not replaced yet.
    pub unrepaired_files: u64,
    /// Segments of the log that were found damaged.
    pub damaged_segments: u64,
    /// Segments of the log written to tables.
    pub flushes: u64,
    /// Merges of tables.
    pub merges: u64,
    /// The value files' share of `disk_bytes`.
    pub values_bytes: u64,
    /// How much of that is estimated to be dead values.
    pub values_garbage_bytes: u64,
    /// What the cleaner has read of value files.
    pub cleaner_read_bytes: u64,
    /// What it has written in their place.
    pub cleaner_written_bytes: u64,
    /// The long values of records that are still in the form of format 8, in bytes.
    pub unconverted_bytes: u64,
    /// True once a write or sync has failed.
    pub out_of_service: bool,
}

impl SyncTimes {
    /// Notes how long a synced batch took.
    pub(crate) fn record(&mut self, took: Duration) {
        let us = took.as_micros() as u64;
        self.buckets[SYNC_BUCKET_BOUNDS_US.partition_point(|&bound| bound < us)] += 1;
        self.sum_us += us;
    }
}
