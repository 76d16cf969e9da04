//! Opens a store: recovers its parts, and starts its threads.

use std::io;
use std::sync::mpsc::{Receiver, channel};
use std::sync::{Arc, Mutex};
use std::thread::Builder;

use torc_core::model::storage::TableUsage;

use super::small_keys::UnindexedCommits;
use super::{KEEPER_THREAD, Opened, Store};
use crate::api::completions::Completions;
use crate::api::error::OpenError;
use crate::api::options::{Budget, StoreOptions};
use crate::base::lock::lock;
use crate::base::priority::give_way;
use crate::boot::boot;
use crate::commit::raft_logs::RaftLogs;
use crate::commit::writer::Writer;
use crate::damage::keeper::{Keeper, keep};
use crate::damage::prober::probe;
use crate::damage::salvage;
use crate::directory::{Directory, log_dir, spend_reserve, tables_dir};
use crate::disk::errors::is_full;
use crate::maintenance::health::watch;
use crate::maintenance::{cleaner, compaction, flush};
use crate::memory::buckets::MemoryRecords;
use crate::memory::record_cache::RecordCache;
use crate::reads::loads::{InlineLoads, Loads};
use crate::shared::state::Shared;
use crate::tables::trees::Tables;
use crate::values::folder::ValueFolder;
use crate::wal::recovery::recover;
use crate::wal::unflushed::IndexedSegment;

/// The most reads that may wait for the disk at once. A further loader is woken only when reads queue up, so the disk's
/// latency decides how many work.
const LOADERS: usize = 16;

impl Store {
    /// Opens the store in `options.dir`, creating it if there is none. A directory of an older format has
    /// [`crate::FORMAT`] afterwards, durably.
    ///
    /// # Errors
    /// [`OpenError`] says what is in the way and what to do.
    pub fn open(options: StoreOptions, completions: Arc<dyn Completions>) -> Result<Opened, OpenError> {
        loop {
            match Self::try_open(&options, Arc::clone(&completions)) {
                Err(OpenError::Io(_, error)) if is_full(&error) && spend_reserve(&options.dir) => {}
                opened => return opened,
            }
        }
    }

    fn try_open(options: &StoreOptions, completions: Arc<dyn Completions>) -> Result<Opened, OpenError> {
        let dir = &options.dir;
        let directory = Directory::claim(options)?;
        let budget = Budget::split(options.memory_bytes_max);
        let found = recover(&log_dir(dir), directory.salt)?;
        let tables_dir = tables_dir(dir);
        salvage::conclude(&tables_dir).map_err(OpenError::io(&tables_dir))?;
        let has_tables = Tables::exist(&tables_dir).map_err(OpenError::io(&tables_dir))?;
        if !directory.is_new && (found.segments.is_empty() || !has_tables) {
            return Err(OpenError::damaged(dir, "the log or the list of tables is missing"));
        }
        let values_dir = Tables::values_dir(&tables_dir);
        if directory.needs_value_files() && !ValueFolder::exists(&values_dir).map_err(OpenError::io(&values_dir))? {
            return Err(OpenError::damaged(values_dir, "all value files are missing"));
        }
        let tables = Tables::open_as(&tables_dir, budget.block_cache, options.writes_format_8)?;
        // The tables have made the folder of value files durable, and nothing has been written in the new format yet.
        directory.raise_format().map_err(OpenError::io(dir))?;
        let shared = Arc::new(Shared::new(found.log, tables, completions));
        let (flusher, full_segments) = channel();
        let mut raft_logs = RaftLogs::new(found.raft_items);
        lock(&shared.unflushed).flusher = Some(flusher);
        for segment in found.segments {
            lock(&shared.unflushed).begin(segment);
        }
        let writer = Writer::new(&shared, options.sync_interval, budget.names, found.end);
        let mut writer = writer.map_err(OpenError::io(dir))?;
        let boot = boot(dir, &shared, &mut raft_logs, &mut writer)?;
        directory.complete().map_err(OpenError::io(dir))?;
        let keeper = Keeper::new(directory, &shared.tables);
        keeper.remove_leftovers();
        shared.log.fill_reserve();
        let mut store = Self {
            shared,
            scrubber: Arc::default(),
            raft_logs,
            cache: RecordCache::new(budget.record_cache),
            leader_tables: TableUsage::default(),
            caches_bytes_max: budget.record_cache,
            loads: Loads::default(),
            lent: None,
            inline: InlineLoads::default(),
            unindexed: UnindexedCommits::default(),
            long_range: None,
            memory: MemoryRecords::default(),
            budget,
            discards: Vec::new(),
            writer: None,
            threads: Vec::new(),
            cache_hits: 0,
            cache_misses: 0,
            records_written: 0,
            keeper: Arc::new(Mutex::new(keeper)),
        };
        store.fit_cache();
        let begun = store.start_threads(options.clone(), writer, full_segments);
        begun.map_err(OpenError::io(dir))?;
        Ok(Opened { store, boot })
    }

    fn start_threads(
        &mut self,
        options: StoreOptions,
        writer: Writer,
        full_segments: Receiver<Arc<IndexedSegment>>,
    ) -> io::Result<()> {
        let (to_merger, flushed) = channel();
        let memtable_bytes_max = self.budget.names;
        self.spawn("torc-flusher", move |shared| {
            flush::flush(shared, memtable_bytes_max, &full_segments, &to_merger)
        })?;
        self.spawn("torc-merger", move |shared| compaction::merge(shared, &flushed))?;
        self.spawn("torc-cleaner", cleaner::clean)?;
        self.spawn("torc-watch", move |shared| watch(shared, &options))?;
        self.spawn("torc-prober", probe)?;
        let keeper = Arc::clone(&self.keeper);
        self.spawn(KEEPER_THREAD, move |shared| keep(shared, &keeper))?;
        for _ in 0..LOADERS {
            self.spawn("torc-loader", |shared| shared.loaders.run(shared))?;
        }
        self.spawn("torc-read-ahead", |shared| shared.read_ahead_helper.run(shared))?;
        self.spawn("torc-reader", |shared| shared.reader.run(shared))?;
        self.spawn("torc-background", |shared| {
            give_way();
            shared.background.run(shared);
        })?;
        self.spawn("torc-scrubber", |shared| {
            give_way();
            shared.scrub_reader.run(shared);
        })?;
        self.writer = Some(Builder::new().name("torc-writer".into()).spawn(|| writer.run())?);
        Ok(())
    }

    fn spawn(&mut self, name: &str, run: impl FnOnce(&Shared) + Send + 'static) -> io::Result<()> {
        let thread = Builder::new().name(name.into());
        let shared = Arc::clone(&self.shared);
        self.threads.push(thread.spawn(move || run(&shared))?);
        Ok(())
    }
}
