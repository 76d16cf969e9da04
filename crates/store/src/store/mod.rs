//! The store's API, as the node's thread sees it: the one thread that runs the *core*, Torc's state machine. An
//! operation is answered at once if nothing blocks. Otherwise, as when a commit must become durable first, the answer
//! comes through [`crate::Completions`], under the token that the caller gave the operation.

mod cached_records;
mod files;
mod opening;
mod small_keys;

use std::io;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::JoinHandle;

use torc_core::base::id::Token;
use torc_core::consistent::records;
use torc_core::model::bucket::{Durability, StorageClass};
use torc_core::model::causality::{Record, codec};
use torc_core::model::key::RecordKey;
use torc_core::model::outline::Depth;
use torc_core::model::storage::{
    Apply, BootState, CleanMarker, Direction, Meta, PageSize, Range, StoreError, StoreOp, StoreReply, TableUsage, Write,
};

use crate::api::options::{Budget, Faults};
use crate::api::stats::StoreStats;
use crate::base::lock::lock;
use crate::commit::raft_logs::{FLUSHED, RaftLogs};
use crate::commit::writer::Writer;
use crate::damage::keeper::Keeper;
use crate::damage::scrub::Scrubber;
use crate::disk::page_cache::Wait;
use crate::memory::buckets::MemoryRecords;
use crate::memory::record_cache::RecordCache;
use crate::metadata;
use crate::reads::loads::{self, FinishedLoad, InlineLoads, Loads, Others};
use crate::reads::scan::Scan;
use crate::shared::state::Shared;
use crate::store::small_keys::{UnindexedCommits, is_within_one_key};
use crate::tables::trees::Tables;

/// The token of the commits that replace damaged records with their cached copies. The core does not use it.
const WRITTEN_FROM_CACHE: Token = Token(u64::MAX - 2);
/// One of so many parts of the caches' budget is never given to the leaders' record tables.
const CACHE_PARTS: u64 = 16;
const KEEPER_THREAD: &str = "torc-keeper";

/// An open store, and what it has read at startup.
pub struct Opened {
    pub store: Store,
    /// What the core needs to start. The count of boots has already been incremented, and the clean-shutdown marker
    /// deleted, both durably.
    pub boot: BootState,
}

/// An open store. Used by one thread.
pub struct Store {
    shared: Arc<Shared>,
    /// The state of the current pass of the scrub, the background search for damage. Only the scrub's thread locks it.
    scrubber: Arc<Mutex<Scrubber>>,
    raft_logs: RaftLogs,
    cache: RecordCache,
    /// What the record tables of the node's leaders held when the core last said so.
    leader_tables: TableUsage,
    /// The budget of `cache` and those tables together.
    caches_bytes_max: u64,
    loads: Loads,
    /// Owns the record to which `at_hand` last returned a reference.
    lent: Option<Arc<Record>>,
    inline: InlineLoads,
    unindexed: UnindexedCommits,
    /// The range that the last inline scan has given up. The core asks for it again at once.
    long_range: Option<Range>,
    memory: MemoryRecords,
    budget: Budget,
    /// The operations under way that discard a damaged file. When one ends, the cache is emptied.
    discards: Vec<Token>,
    writer: Option<JoinHandle<Writer>>,
    threads: Vec<JoinHandle<()>>,
    cache_hits: u64,
    cache_misses: u64,
    records_written: u64,
    // The last field, so that the directory's lock is released after everything else is dropped.
    keeper: Arc<Mutex<Keeper>>,
}

impl Store {
    /// Performs an operation. Returns its answer, or `None` if that will come through [`crate::Completions::stored`].
    pub fn submit(&mut self, token: Token, op: StoreOp) -> Option<StoreReply> {
        let reply = self.gather(token, op);
        self.write_out();
        reply
    }

    /// Wakes the writer thread, which writes all queued commits with one sync.
    pub fn write_out(&self) {
        self.shared.queue.write_out();
    }

    /// As [`Self::submit`], but a commit is only queued, and may wait for [`Self::write_out`]. So several commits can
    /// share one sync.
    pub fn gather(&mut self, token: Token, op: StoreOp) -> Option<StoreReply> {
        let is_in_memory = match &op {
            StoreOp::Get { class, .. } | StoreOp::Scan { class, .. } => *class == StorageClass::Memory,
            StoreOp::Summarize(ask) => ask.class == StorageClass::Memory,
            StoreOp::HashRange(ask) => ask.class == StorageClass::Memory,
            _ => false,
        };
        if self.shared.is_out_of_service() && !is_in_memory {
            return Some(StoreReply::Failed(StoreError::OutOfService));
        }
        match op {
            StoreOp::Get { key, class } => self.read(token, key, class, Depth::Whole),
            StoreOp::GetOutline(key) => self.read(token, key, StorageClass::Disk, Depth::Outline),
            StoreOp::Scan {
                range,
                direction,
                records_max,
                bytes_max,
                is_background,
                ..
            } => {
                if is_in_memory {
                    return Some(StoreReply::Page(self.memory.scan(
                        range,
                        direction,
                        records_max,
                        bytes_max,
                    )));
                }
                self.scan(token, range, direction, records_max, bytes_max, is_background)
            }
            StoreOp::ScanIntact(range, size) => {
                self.shared.reader.push(Some(range.bucket), token, move |shared| {
                    let page = Scan::of_intact(*range, size, shared)?.page(size.bytes_max, &shared.tombstones_passed);
                    page.map(StoreReply::Page)
                });
                None
            }
            StoreOp::Summarize(ask) if is_in_memory => self.gather(token, ask.scan()).map(|page| ask.reduce(page)),
            StoreOp::HashRange(ask) if is_in_memory => self.gather(token, ask.scan()).map(|page| ask.reduce(page)),
            StoreOp::HashRange(ask) => {
                let scan = Scan::of_hashes(&ask, &self.shared);
                let read = move |_: &Shared| scan.hashes(&ask).map(StoreReply::Page);
                self.shared.background.push(None, token, read);
                None
            }
            StoreOp::Summarize(ask) => {
                let scan = Scan::of_outlines(&ask.range, ask.records_max, &self.shared);
                self.shared.reader.push(Some(ask.range.bucket), token, move |shared| {
                    let page = scan.summary(&ask, &shared.tombstones_passed, |_name, _stored| {});
                    page.map(StoreReply::Page)
                });
                None
            }
            StoreOp::ScanFronts(ask) => {
                let scan = Scan::of_outlines(&ask.range, ask.records_max, &self.shared);
                self.shared.reader.push(Some(ask.range.bucket), token, move |shared| {
                    scan.fronts(&ask, &shared.tombstones_passed).map(StoreReply::Page)
                });
                None
            }
            StoreOp::Commit {
                writes,
                durability,
                is_cold,
            } => self.commit(token, &writes, durability, is_cold),
            StoreOp::Apply(apply) => {
                self.apply(token, &apply);
                None
            }
            StoreOp::MarkLost(keys) => {
                self.mark_lost(token, &keys);
                None
            }
            StoreOp::PutMeta(meta) => {
                let fact = metadata::stored(&meta);
                // The clock's high-water mark needs no sync of its own: it becomes durable with the next commit that
                // does.
                let must_sync = !matches!(meta, Meta::ClockMark(_));
                self.shared.queue.push(token, must_sync, |batch| fact.write(batch));
                None
            }
            StoreOp::ChangeLog(change) => {
                self.raft_logs.change(token, &change, &self.shared);
                None
            }
            StoreOp::ReadLog { group, after, upto } => Some(self.raft_logs.read_entries(group, after, upto)),
            StoreOp::Scrub { from, bytes_max } => {
                let scrubber = Arc::clone(&self.scrubber);
                self.shared.scrub_reader.push(None, token, move |shared| {
                    let mut part = lock(&scrubber).part(&shared.log, &shared.tables, &from, bytes_max)?;
                    part.damaged.retain(|key| !shared.is_in_log(key.as_bytes()));
                    Ok(StoreReply::Scrubbed(part))
                });
                None
            }
            StoreOp::Discard(corrupt) => {
                self.discards.push(token);
                self.shared.scrub_reader.push(None, token, move |shared| {
                    shared.tables.discard(&corrupt, &|name| shared.is_in_log(name))?;
                    Ok(StoreReply::Done)
                });
                None
            }
        }
    }

    /// Stops cleanly: writes what was submitted, then durably stores the clean-shutdown marker and its Merkle trees.
    /// The store must not be used afterwards. The threads other than the writer are joined only on drop, since a merge
    /// does not notice a stop while it only drops records.
    ///
    /// # Errors
    /// `OutOfService`: the store had failed, fails now, or lacks files that it could not save. No marker was written,
    /// so the next boot is at best like one after a crash.
    pub fn stop(&mut self, marker: Option<CleanMarker>, trees: &[u8]) -> Result<(), StoreError> {
        let writer = self.close();
        let has_all_files = lock(&self.keeper).check(&self.shared);
        if !has_all_files {
            return Err(StoreError::OutOfService);
        }
        let mut writer = writer.ok_or(StoreError::OutOfService)?;
        if let Some(marker) = marker {
            let fact = metadata::stored_marker(&marker, trees);
            let written = writer.write_now(|batch| fact.write(batch));
            written.map_err(|_| StoreError::OutOfService)?;
        }
        Ok(())
    }

    /// Closes a store that holds nothing, because its node never had a cluster. Afterwards any node may use the
    /// directory.
    ///
    /// # Errors
    /// If the file system fails.
    pub fn abandon(mut self) -> io::Result<()> {
        self.close();
        lock(&self.keeper).directory.disown()
    }

    #[must_use]
    pub fn stats(&self) -> StoreStats {
        let log_bytes = self.shared.log.disk_bytes();
        let names_bytes = lock(&self.shared.unflushed).bytes() as u64;
        let tables = &self.shared.tables;
        let values = tables.values.files();
        let bad_files = [&tables.read_errors.bad_files, &tables.values.common.bad_files];
        StoreStats {
            disk_bytes: tables.disk_bytes() + log_bytes,
            values_bytes: values.bytes(),
            values_garbage_bytes: values.garbage_bytes(),
            unconverted_bytes: tables.blob_bytes(),
            log_bytes,
            cache_bytes: self.cache.bytes() + self.leader_tables.bytes,
            cache_entries: self.cache.len() as u64 + self.leader_tables.records,
            cache_hits: self.cache_hits + self.leader_tables.hits,
            cache_misses: self.cache_misses,
            names_bytes,
            records_written: self.records_written,
            read_errors: self.shared.tables.read_errors.count.load(Relaxed),
            unreadable_files: self.shared.tables.read_errors.files() as u64,
            damaged_files: bad_files.iter().map(|files| files.found.load(Relaxed)).sum(),
            unrepaired_files: bad_files.iter().map(|files| files.unrepaired() as u64).sum(),
            queue_depth: self.shared.queue.len() as u64,
            out_of_service: self.shared.is_out_of_service(),
            ..*lock(&self.shared.stats)
        }
    }

    /// Says whether the node has clients. While it has, flushes and merges that are in no hurry pause now and then.
    pub fn set_has_clients(&self, has_clients: bool) {
        let is_space_short = self.shared.is_space_short.load(Relaxed);
        self.shared.tables.allow_rests(has_clients && !is_space_short);
    }

    /// The injected faults, which the caller may change.
    pub fn faults(&self) -> MutexGuard<'_, Faults> {
        lock(&self.shared.faults)
    }

    /// Applies the writes to `memory` buckets at once, and queues the others for the log. The cache is updated before
    /// the commit is durable. That is safe because the core reads no record while a commit of it is in flight, and none
    /// at all after a commit has failed. With `is_cold`, nobody is expected to read the records, so they are not
    /// cached.
    fn commit(&mut self, token: Token, writes: &[Write], durability: Durability, is_cold: bool) -> Option<StoreReply> {
        let are_in = |class| writes.iter().filter(move |write| write.class == class);
        if are_in(StorageClass::Memory).next().is_some() {
            self.write_memory(are_in(StorageClass::Memory));
        }
        if are_in(StorageClass::Disk).next().is_none() {
            return Some(StoreReply::Done);
        }
        let must_sync = durability == Durability::Synced;
        self.cache.look_ahead_to_add(writes.iter().map(|write| &write.key));
        self.unindexed.on_queued(token);
        self.shared.queue.push(token, must_sync, |batch| {
            for write in are_in(StorageClass::Disk) {
                let extent = match &write.record {
                    Some(record) => batch.store(write.key.as_bytes(), |stored| codec::encode_into(record, stored)),
                    None => batch.remove(write.key.as_bytes()),
                };
                // Removals are not cached: few removed records are read again, and a million that expire would evict
                // all others.
                match write.record.as_deref() {
                    Some(record) if !is_cold => self.cache.put(&write.key, record, batch.stored_at(extent)),
                    _ => self.cache.remove(&write.key),
                }
                if write.key.is_partition_head() {
                    metadata::stored_head(write).write(batch);
                }
                self.cache.add_name(&write.key);
                self.unindexed.on_write(&write.key);
                self.loads.written(&write.key);
                self.records_written += 1;
            }
        });
        None
    }

    fn mark_lost(&mut self, token: Token, keys: &[RecordKey]) {
        self.unindexed.on_queued(token);
        self.shared.queue.push(token, false, |batch| {
            for key in keys {
                batch.store(key.as_bytes(), |stored| stored.extend_from_slice(codec::LOST));
                self.cache.remove(key);
                self.cache.add_name(key);
                self.unindexed.on_write(key);
                self.loads.written(key);
            }
        });
    }

    /// Queues committed entries for the log, and drops what is cached of their records. A leader has those in its
    /// record table, and a follower seldom reads them.
    fn apply(&mut self, token: Token, apply: &Apply) {
        self.raft_logs.apply(token, apply, &self.shared);
        self.records_written += apply.records;
        if !self.cache.may_have_any_of(apply.bucket) && !self.loads.is_any_under_way() {
            return;
        }
        for change in apply.entries.iter().flat_map(|(_, data)| records::changes_in(data)) {
            let key = records::key_of(apply.bucket, change.name);
            self.cache.remove(&key);
            self.loads.written(&key);
        }
    }

    fn write_memory<'a>(&mut self, writes: impl Iterator<Item = &'a Write>) {
        for write in writes {
            self.memory.put(&write.key, write.record.as_deref());
        }
        lock(&self.shared.stats).memory_bytes = self.memory.bytes;
        self.fit_cache();
    }

    /// Shrinks the record cache by what must stay in memory: the records of `memory` buckets, and the filters and
    /// indexes of tables. Those records also reduce the memory for filters.
    fn fit_cache(&mut self) {
        let for_filters = Tables::filter_bytes_max(self.budget.block_cache).saturating_sub(self.memory.bytes);
        self.shared.tables.keep_filters_within(for_filters);
        let share = self.budget.record_cache;
        let bytes = self.memory.bytes + self.shared.tables.pinned_bytes();
        self.caches_bytes_max = share.saturating_sub(bytes).max(share / 16);
        self.cache.set_bytes_max(self.cache_bytes_max());
    }

    /// The record cache gets what the leaders' record tables leave.
    fn cache_bytes_max(&self) -> u64 {
        let whole = self.caches_bytes_max;
        whole.saturating_sub(self.leader_tables.bytes).max(whole / CACHE_PARTS)
    }

    /// Scans a range. A client's scan of a few records under one key is done inline, and any other goes to a reader
    /// thread.
    fn scan(
        &mut self,
        token: Token,
        range: Range,
        direction: Direction,
        records_max: u32,
        bytes_max: usize,
        is_background: bool,
    ) -> Option<StoreReply> {
        let is_long = self.long_range.take().is_some_and(|long| long == range);
        if !is_background
            && !is_long
            && is_within_one_key(&range)
            && let Some(page) = self.scan_inline(&range, direction, PageSize { records_max, bytes_max })
        {
            return Some(StoreReply::Page(page));
        }
        let bucket = range.bucket;
        let scan = Scan::new(range, direction, records_max as usize, &self.shared);
        if is_background {
            let read = move |_: &Shared| scan.background_page(bytes_max).map(StoreReply::Page);
            self.shared.background.push(None, token, read);
        } else {
            let read = move |shared: &Shared| scan.page(bytes_max, &shared.tombstones_passed).map(StoreReply::Page);
            self.shared.reader.push(Some(bucket), token, read);
        }
        None
    }

    /// Reads a record inline, which costs less than two thread hops, unless that would wait for the disk.
    fn read(&mut self, token: Token, key: RecordKey, class: StorageClass, depth: Depth) -> Option<StoreReply> {
        if let Some(record) = self.cached_or_loaded(&key, class, depth) {
            return Some(StoreReply::Record(record.cloned()));
        }
        self.cache_misses += 1;
        if self.loads.wait(token, &key, depth) {
            self.shared.loaders.push(Some(key.bucket()), token, move |shared| {
                let loaded = loads::load(shared, &key, depth, Wait::Always)?;
                Ok(StoreReply::Record(loaded.record))
            });
        }
        None
    }

    /// Must be called with every answer of [`crate::Completions::stored`] before it is used: this caches a loaded
    /// record, and lets the Raft logs release their segments. Returns the other operations that get the same answer.
    #[must_use]
    pub fn answered(&mut self, token: Token, reply: &StoreReply) -> Others {
        self.raft_logs.answered(token, reply, &self.shared);
        self.unindexed.on_answered(token);
        if token == FLUSHED {
            self.fit_cache();
        }
        if let Some(at) = self.discards.iter().position(|discard| *discard == token) {
            self.discards.swap_remove(at);
            self.cache.clear();
            self.loads.invalidate_all();
        }
        let FinishedLoad { cache_as, others } = self.loads.loaded(token, reply).unwrap_or_default();
        match (cache_as, reply) {
            (Some(key), StoreReply::Record(record)) => self.cache.fill(&key, record.as_ref()),
            (Some(_), StoreReply::Failed(StoreError::Damaged)) => lock(&self.shared.stats).damaged_records += 1,
            (_, StoreReply::Scrubbed(part)) => self.write_cached(&part.damaged),
            (_, StoreReply::Page(page)) => self.write_cached(&page.damaged),
            _ => {}
        }
        others
    }

    /// Writes those of these damaged records again that the cache still has. Their repair would take them for intact,
    /// and they may be the last good copies.
    fn write_cached(&mut self, damaged: &[RecordKey]) {
        let cached = |key: &RecordKey| {
            Some(Write {
                record: self.cache.get(key)?,
                key: key.clone(),
                class: StorageClass::Disk,
            })
        };
        let writes = Vec::from_iter(damaged.iter().filter_map(cached));
        if !writes.is_empty() {
            let durability = Durability::Synced;
            let is_cold = false;
            let _ = self.submit(
                WRITTEN_FROM_CACHE,
                StoreOp::Commit {
                    writes,
                    durability,
                    is_cold,
                },
            );
        }
    }

    /// Tells all threads to end, and waits for the writer. Returns the writer unless the store is out of service. If
    /// the writer has panicked, this panics too.
    fn close(&mut self) -> Option<Writer> {
        self.shared.queue.close();
        self.shared.loaders.close();
        self.shared.read_ahead_helper.close();
        self.shared.reader.close();
        self.shared.background.close();
        self.shared.scrub_reader.close();
        self.shared.tables.stop();
        lock(&self.shared.unflushed).flusher = None;
        let writer = self.writer.take().map(|writer| writer.join().expect("no panic"));
        if self.shared.is_out_of_service() { None } else { writer }
    }
}

impl Drop for Store {
    /// Without [`Store::stop`] nothing acknowledged is lost, but the next boot is like one after a crash.
    fn drop(&mut self) {
        self.close();
        for thread in self.threads.drain(..) {
            // Wake the threads that work now and then from their pauses.
            thread.thread().unpark();
            thread.join().expect("no panic");
        }
    }
}
