//! State shared by a store's threads.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Instant;

use crate::api::completions::Completions;
use crate::api::missing_files::{FilesState, MissingFiles};
use crate::api::options::Faults;
use crate::api::stats::StoreStats;
use crate::base::lock::lock;
use crate::disk::read_latency::ReadLatency;
use crate::shared::readers::Readers;
use crate::tables::read_ahead::ReadAhead;
use crate::tables::trees::Tables;
use crate::wal::log::Log;
use crate::wal::queue::Queue;
use crate::wal::unflushed::Unflushed;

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
    /// The thread for the scrub (the background search for damage) and for discarding damaged files, which may take
    /// minutes. It also has a lower priority.
    pub scrub_reader: Readers,
    pub read_latency: ReadLatency,
    /// The thread that looks up the keys of pipelines ahead of the node's thread.
    pub read_ahead_helper: Readers,
    pub read_ahead: ReadAhead,
    pub completions: Arc<dyn Completions>,
    pub faults: Mutex<Faults>,
    /// What the threads have counted.
    pub stats: Mutex<StoreStats>,
    /// When the writer began its current batch; `None` while it is idle.
    pub batch_since: Mutex<Option<Instant>>,
    /// Tombstones that requests' scans have skipped since garbage was last compacted away.
    pub tombstones_passed: AtomicU64,
    /// Disk space is so short that some or all writes are refused.
    pub is_space_short: AtomicBool,
    /// What the keeper has last found missing.
    pub missing_files: Mutex<Option<MissingFiles>>,
    /// Damage that would prevent a start although no file is missing, as of the keeper's last check.
    pub start_obstacle: Mutex<Option<String>>,
    /// When the keeper began the last check that it has finished.
    pub files_checked_at: Mutex<Option<Instant>>,
    /// Set when a write or sync has failed for good, or the log was cut. It stays set until the store is reopened.
    pub out_of_service: AtomicBool,
}

impl Shared {
    /// True if the WAL has a version of this storage key that is newer than any in the tables.
    pub(crate) fn is_in_log(&self, name: &[u8]) -> bool {
        crate::base::lock::lock(&self.unflushed).find(name).is_some()
    }

    pub(crate) fn new(log: Log, tables: Tables, completions: Arc<dyn Completions>) -> Self {
        Self {
            log,
            queue: Queue::default(),
            unflushed: Mutex::default(),
            tables,
            loaders: Readers::default(),
            reader: Readers::default(),
            background: Readers::default(),
            scrub_reader: Readers::default(),
            read_latency: ReadLatency::default(),
            read_ahead_helper: Readers::default(),
            read_ahead: ReadAhead::default(),
            completions,
            faults: Mutex::default(),
            stats: Mutex::default(),
            batch_since: Mutex::default(),
            tombstones_passed: AtomicU64::new(0),
            is_space_short: AtomicBool::new(false),
            missing_files: Mutex::default(),
            start_obstacle: Mutex::default(),
            files_checked_at: Mutex::default(),
            out_of_service: AtomicBool::new(false),
        }
    }

    pub(crate) fn files_state(&self) -> FilesState {
        let missing = lock(&self.missing_files);
        missing
            .as_ref()
            .map_or(FilesState::Saved, |missing| missing.state.clone())
    }

    /// True while a restart would lose all commits, and no repair needs any.
    pub(crate) fn must_hold_commits(&self) -> bool {
        !matches!(self.files_state(), FilesState::Saved | FilesState::AwaitingRepair)
    }

    /// True if the keeper has finished a check that began at this time or later.
    pub(crate) fn has_checked_files_since(&self, time: Instant) -> bool {
        lock(&self.files_checked_at).is_some_and(|begun| begun >= time)
    }

    pub(crate) fn is_out_of_service(&self) -> bool {
        self.out_of_service.load(Ordering::Acquire)
    }
}
