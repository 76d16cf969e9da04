//! State shared by a store's threads.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use crate::options::Faults;
use crate::pace::ReadPace;
use crate::read_ahead::ReadAhead;
use crate::readers::Readers;
use crate::scrub::Scrubber;
use crate::stats::StoreStats;
use crate::store::Completions;
use crate::tables::Tables;
use crate::unflushed::Unflushed;
use crate::wal::{Log, Queue};

/// Lock order: whoever holds `unflushed` may lock the queue, never the other way round, and must not wait for the disk.
pub(crate) struct Shared {
    pub log: Log,
    pub queue: Queue,
    pub unflushed: Mutex<Unflushed>,
    pub tables: Tables,
    /// The threads for cache misses that wait for the disk.
    pub loaders: Readers,
    /// The thread for requests' long reads, one after the other.
    pub reader: Readers,
    /// The thread for background work's long reads. No request waits behind them, and it has a lower priority.
    pub background: Readers,
    /// The same for the scrub and for discards, which may take minutes.
    pub checker: Readers,
    pub scrubber: Mutex<Scrubber>,
    pub pace: ReadPace,
    pub read_ahead: ReadAhead,
    pub completions: Arc<dyn Completions>,
    pub faults: Mutex<Faults>,
    /// What the threads have counted.
    pub stats: Mutex<StoreStats>,
    /// When the batch that is being written was begun.
    pub batch_since: Mutex<Option<Instant>>,
    /// Tombstones that requests' scans have skipped since garbage was last compacted away.
    pub tombstones_passed: AtomicU64,
    /// The disk has too little space for all writes.
    pub is_space_short: AtomicBool,
    /// Set by the writer, until the store is reopened.
    pub out_of_service: AtomicBool,
}

impl Shared {
    pub(crate) fn new(log: Log, tables: Tables, completions: Arc<dyn Completions>) -> Self {
        Self {
            log,
            queue: Queue::default(),
            unflushed: Mutex::default(),
            tables,
            loaders: Readers::default(),
            reader: Readers::default(),
            background: Readers::default(),
            checker: Readers::default(),
            scrubber: Mutex::default(),
            pace: ReadPace::default(),
            read_ahead: ReadAhead::default(),
            completions,
            faults: Mutex::default(),
            stats: Mutex::default(),
            batch_since: Mutex::default(),
            tombstones_passed: AtomicU64::new(0),
            is_space_short: AtomicBool::new(false),
            out_of_service: AtomicBool::new(false),
        }
    }

    pub(crate) fn is_out_of_service(&self) -> bool {
        self.out_of_service.load(Ordering::Acquire)
    }
}

/// Ignores poisoning: each change is atomic, so what a panicked thread left is valid.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
pub(crate) mod tests {
    use std::time::Duration;

    use tempfile::TempDir;
    use torc_core::base::id::Token;
    use torc_core::model::storage::{StoreHealth, StoreReply};

    use super::*;
    use crate::wal::{Writer, recover};

    pub(crate) const SALT: u64 = 0x5a17_5a17_5a17_5a17;

    struct Nobody;

    impl Completions for Nobody {
        fn stored(&self, _: &mut Vec<(Token, StoreReply)>) {}
        fn health(&self, _: StoreHealth) {}
    }

    /// In memory if there is such a place: a start syncs, and tests start often.
    pub(crate) fn directory() -> TempDir {
        let in_memory = tempfile::tempdir_in("/dev/shm");
        in_memory.or_else(|_| tempfile::tempdir()).expect("writable")
    }

    /// A log and tables that nobody has written to, without threads.
    pub(crate) fn new_log() -> (TempDir, Arc<Shared>, Writer) {
        new_log_in(directory())
    }

    pub(crate) fn new_log_in(dir: TempDir) -> (TempDir, Arc<Shared>, Writer) {
        let found = recover(&dir.path().join("log"), SALT).expect("new");
        let tables = Tables::open(&dir.path().join("tables"), 1 << 20).expect("new");
        let shared = Arc::new(Shared::new(found.log, tables, Arc::new(Nobody)));
        let writer = Writer::new(&shared, Duration::ZERO, usize::MAX, found.end);
        (dir, shared, writer.expect("writable"))
    }
}
