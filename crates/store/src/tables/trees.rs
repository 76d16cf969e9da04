//! [`Tables`]: the two LSM trees of a store behind one interface, one of records and one of *facts* (the node's
//! metadata). A *name* is a storage key, a *merge* is a compaction, and a *run* is the sorted tables of one flush.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::{Acquire, Relaxed};
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;
use itertools::Itertools;
use lsm_tree::{AbstractTree, Cache, Slice};
use torc_core::model::key::RecordKey;
use torc_core::model::outline::Depth;
use torc_core::model::storage::{Corruption, Direction, StoreError};

use crate::api::error::OpenError;
use crate::base::lock::lock;
use crate::directory::VALUES;
use crate::disk::page_cache::{Allowance, Wait};
use crate::disk::read_errors::ReadErrors;
use crate::metadata;
use crate::tables::entries::{Entries, Found};
use crate::tables::error::{guard, guarded, to_open_error, to_store_error};
use crate::tables::held_files::spare_files;
use crate::tables::tree::{self, BLOCK_BYTES, RUNS_MAX, Tree};
use crate::tables::writes::{Item, flush, without_needless_tombstones};
use crate::values::folder::ValueFolder;

/// The most files that a store has open: those cached for later reads, the WAL, and those in use by flushes, merges and
/// readers.
pub const OPEN_FILES_MAX: usize = 512;
/// Of those, so many are value files.
const OPEN_VALUE_FILES: usize = 64;
/// The indexes of value files may take this part of the block cache's size, at the record cache's expense.
const VALUE_INDEX_PART: u64 = 4;
/// While merges fail, or wait for a damaged file to be discarded, commits continue up to this many unmerged runs.
pub(crate) const UNMERGED_RUNS_MAX: usize = 200;
/// Indexes may take this much memory in the smallest store before blocks grow.
const INDEX_STEP_BYTES_MIN: u64 = 2 << 20;
/// How many times blocks may grow fourfold: to 256 KiB.
const INDEX_STEPS_MAX: u64 = 3;

/// A name and its value, as a scan finds them; `None` is a tombstone. An entry keeps its whole block in memory.
pub(crate) type Entry<T = Found> = Result<(Slice, Option<T>), StoreError>;

/// The two trees of a store.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum TreeKind {
    Records,
    Facts,
}

impl TreeKind {
    pub(crate) const ALL: [Self; 2] = [Self::Records, Self::Facts];

    pub(crate) fn of(name: &[u8]) -> Self {
        if metadata::is_fact(name) {
            Self::Facts
        } else {
            Self::Records
        }
    }
}

pub(crate) struct Tables {
    pub(super) records: Tree,
    pub(super) facts: Tree,
    /// The value files of `records`.
    pub values: Arc<ValueFolder>,
    /// A file that merges need is damaged. Records are not merged until it is discarded.
    pub(super) is_damaged: AtomicBool,
    /// The last merge of records failed.
    pub merges_fail: AtomicBool,
    /// A corrupt fact was seen in the tables, so the keeper must read them all.
    pub are_facts_suspected: AtomicBool,
    /// The growth of the indexes at which [`Self::fit_indexes`] makes blocks longer.
    index_step_bytes: u64,
    /// Held during a flush. Flushes run one at a time, so that later data get higher sequence numbers.
    pub(super) flushing: Mutex<()>,
    /// Held during a step of a repair, which a second one would cancel as it does a merge.
    pub(super) repairing: Mutex<()>,
    /// Damage found by a merge, by rereading a file after I/O errors, or while discarding another damaged file. The
    /// scrub (the background check for damage) reports it to the node with its next result.
    pub corrupt: Mutex<Vec<Corruption>>,
    /// Damaged records that a repair has met, which the scrub reports likewise.
    pub damaged_records: Mutex<Vec<RecordKey>>,
    pub read_errors: Arc<ReadErrors>,
}

impl Tables {
    /// Opens or creates the tables in `dir`. `block_cache_bytes` of what is read stays in memory, and up to
    /// [`Self::filter_bytes_max`] of filters.
    pub(crate) fn open(dir: &Path, block_cache_bytes: u64) -> Result<Self, OpenError> {
        Self::open_as(dir, block_cache_bytes, false)
    }

    /// As [`Self::open`]. Tests of old data ask for `writes_blob_files`.
    pub(crate) fn open_as(dir: &Path, block_cache_bytes: u64, writes_blob_files: bool) -> Result<Self, OpenError> {
        // A block has a little over 4 KiB, for which the allocator takes 5.
        let cache = Arc::new(Cache::with_capacity_bytes(block_cache_bytes / 5 * 4));
        let read_errors = Arc::default();
        let values_dir = std::path::absolute(Self::values_dir(dir)).map_err(OpenError::io(dir))?;
        let index_bytes = block_cache_bytes / VALUE_INDEX_PART;
        let values = ValueFolder::open(&values_dir, index_bytes, OPEN_VALUE_FILES + spare_files(), &read_errors);
        let values = Arc::new(values.map_err(|error| to_open_error(error, &values_dir))?);
        let open = |name, open_files_max, filter_bytes_max, values| {
            let dir = dir.join(name);
            Tree::open(
                &dir,
                Arc::clone(&cache),
                open_files_max,
                filter_bytes_max,
                values,
                writes_blob_files,
                &read_errors,
            )
            .map_err(|error| to_open_error(error, &dir))
        };
        Ok(Self {
            records: open(
                "records",
                OPEN_FILES_MAX - 128 - OPEN_VALUE_FILES + spare_files(),
                Self::filter_bytes_max(block_cache_bytes),
                Some(Arc::clone(&values)),
            )?,
            facts: open("facts", 16, 0, None)?,
            values,
            is_damaged: AtomicBool::new(false),
            merges_fail: AtomicBool::new(false),
            are_facts_suspected: AtomicBool::new(false),
            index_step_bytes: (block_cache_bytes / 2).max(INDEX_STEP_BYTES_MIN),
            flushing: Mutex::default(),
            repairing: Mutex::default(),
            corrupt: Mutex::default(),
            damaged_records: Mutex::default(),
            read_errors,
        })
    }

    /// The folder of the value files of the tables in `dir`.
    pub(crate) fn values_dir(dir: &Path) -> PathBuf {
        dir.join("records").join(VALUES)
    }

    pub(crate) fn writes_blob_files(&self) -> bool {
        self.records.writes_blob_files
    }

    /// True if tables were made in `dir`, completely.
    pub(crate) fn exist(dir: &Path) -> io::Result<bool> {
        Ok(tree::exists(&dir.join("records"))? && tree::exists(&dir.join("facts"))?)
    }

    pub(super) fn tree_of(&self, name: &[u8]) -> &Tree {
        self.tree(TreeKind::of(name))
    }

    pub(super) fn tree(&self, kind: TreeKind) -> &Tree {
        match kind {
            TreeKind::Records => &self.records,
            TreeKind::Facts => &self.facts,
        }
    }

    /// The memory that the tables' filters and indexes take outside the block cache.
    pub(crate) fn pinned_bytes(&self) -> u64 {
        self.records.read().pinned_bytes + self.facts.read().pinned_bytes + self.values.common.index_bytes()
    }

    /// The most memory for resident Bloom filters, those that always stay in memory. It comes out of the record cache's
    /// budget, which is twice the block cache's.
    pub(crate) fn filter_bytes_max(block_cache_bytes: u64) -> u64 {
        block_cache_bytes / 2 * 3
    }

    /// Limits the memory for resident filters. The next [`Self::fit_indexes`] releases any excess.
    pub(crate) fn keep_filters_within(&self, bytes: u64) {
        self.records.filter_bytes_max.store(bytes, Relaxed);
    }

    /// Limits the memory of indexes and filters. An index has a name for each block, and its top stays in memory: with
    /// names of 2 KiB, that is a quarter of all names. So each time the indexes grow by a step, blocks become four
    /// times as long, which makes reads slower. Only the merger calls this.
    pub(crate) fn fit_indexes(&self) {
        let bytes = self.records.read().tree.pinned_block_index_size() as u64;
        let steps = (bytes / self.index_step_bytes).min(INDEX_STEPS_MAX);
        self.records.grow_blocks_to(BLOCK_BYTES << (2 * steps));
        if self.records.read().kept_filter_bytes > self.records.filter_bytes_max.load(Relaxed) {
            // An empty change takes a new snapshot, with fewer resident filters. If it fails, the merge that follows
            // reports why.
            let _ = self.records.write(|_| Ok(()));
        }
    }

    #[cfg(test)]
    pub(crate) fn get(&self, name: &[u8], wait: Wait) -> Result<Option<Bytes>, StoreError> {
        Ok(self.get_to(Depth::Whole, name, wait)?.0)
    }

    /// A name's value, copied into a buffer of its exact size, and whether that is only the form of its outline.
    pub(crate) fn get_to(&self, depth: Depth, name: &[u8], wait: Wait) -> Result<(Option<Bytes>, Depth), StoreError> {
        guard(|| self.tree_of(name).read().get_to(depth, name, wait)).map_err(to_store_error)
    }

    /// Prefetches the block of a name into the page cache. Errors are left to the read that follows.
    pub(crate) fn fetch(&self, name: &[u8]) {
        let _ = guard(|| self.tree_of(name).read().fetch(name));
    }

    /// How often the tables of records have changed. A read after this call sees all of those changes.
    pub(crate) fn changes(&self) -> u64 {
        self.records.changes.load(Acquire)
    }

    /// A snapshot of the records or the facts from `from` up to `end`, tombstones included. The iterator reads lazily.
    /// It leaves out the names that `is_wanted` rejects, which is called in the order of the scan.
    pub(crate) fn scan<F>(
        &self,
        from: &[u8],
        end: Option<&[u8]>,
        direction: Direction,
        depth: Depth,
        allowance: Allowance,
        mut is_wanted: F,
    ) -> impl Iterator<Item = Entry> + use<F>
    where
        F: FnMut(&[u8]) -> bool,
    {
        let tree = self.tree_of(from);
        let scan = Arc::clone(&lock(&tree.scans));
        let snapshot = tree.read();
        let wanted = (snapshot.newest(from, end, direction)).filter_ok(move |entry| is_wanted(&entry.key.user_key));
        guarded(Entries::new(wanted, &snapshot, depth, allowance)).map(move |entry| {
            let _held = &scan;
            entry.map_err(to_store_error)
        })
    }

    /// All records or facts from `from` on, whole.
    pub(crate) fn entries(&self, from: &[u8]) -> impl Iterator<Item = Entry<Slice>> + use<> {
        let whole = |(Found::Whole(stored) | Found::Outlined(stored))| stored;
        let entries = self.scan(
            from,
            None,
            Direction::Forwards,
            Depth::Whole,
            Allowance::UNLIMITED,
            |_name| true,
        );
        entries.map_ok(move |(name, found)| (name, found.map(whole)))
    }

    /// Writes sorted, distinct names with their new values; `None` removes a name. They must be all records or all
    /// facts. They are durable when this returns, and a later flush wins over an earlier one.
    ///
    /// # Errors
    /// None, some or all of the items were written. The caller must write them again before it writes anything else.
    pub(crate) fn flush(&self, items: impl Iterator<Item = Item>) -> io::Result<()> {
        let _alone = self.begin_flush();
        let mut items = items.peekable();
        let tree = match items.peek() {
            Some(Ok((name, _))) => self.tree_of(name),
            Some(Err(_)) => &self.records,
            None => return Ok(()),
        };
        let mut has_corrupt_fact = false;
        let items = items.inspect(|item| {
            if let Ok((name, Some(stored))) = item {
                has_corrupt_fact |= metadata::is_fact(name) && !metadata::is_intact(name, stored);
            }
        });
        flush(tree, without_needless_tombstones(tree, items))?;
        self.are_facts_suspected.fetch_or(has_corrupt_fact, Relaxed);
        *lock(&tree.reclaimed) = None;
        Ok(())
    }

    /// Takes the lock of flushes.
    pub(super) fn begin_flush(&self) -> MutexGuard<'_, ()> {
        let alone = lock(&self.flushing);
        // What is left goes to the cleaner once a flush succeeds.
        let _ = self.clean_failed_flushes();
        alone
    }

    /// Deletes the replaced files of both trees that nobody reads any more. Each merge does that for its own tree, but
    /// a reader may outlast the merge. Only the merger calls this.
    pub(crate) fn empty_trash(&self) {
        for tree in [&self.records, &self.facts] {
            let _alone = lock(&tree.merging);
            tree.empty_trash();
        }
    }

    /// Runs a merge if one is due. False if there was nothing to do, or if the merge was cancelled. Only the merger
    /// calls this.
    pub(crate) fn merge(&self) -> io::Result<bool> {
        // Facts come first, since merges of records may be due without end.
        let facts = self.facts.merge_due();
        if !self.is_damaged.load(Relaxed) {
            let records = self.records.merge_due();
            self.merges_fail.store(records.is_err(), Relaxed);
            // A failed merge of facts must not hold up those of records.
            if records? {
                return Ok(true);
            }
        }
        facts
    }

    /// True if commits must wait for merges, since each read may have to search every unmerged run.
    pub(crate) fn is_behind(&self) -> bool {
        self.awaited_runs() >= RUNS_MAX
    }

    /// How many runs await their merge; 0 while merges fail, since waiting would not help.
    pub(crate) fn awaited_runs(&self) -> usize {
        let are_merged = !self.is_damaged.load(Relaxed) && !self.merges_fail.load(Relaxed);
        if are_merged { self.records.read().unmerged } else { 0 }
    }

    /// Sets whether flushes and merges that are not urgent may pause in favour of clients.
    pub(crate) fn allow_rests(&self, are_allowed: bool) {
        self.records.control.are_rests_allowed.store(are_allowed, Relaxed);
    }

    pub(crate) fn are_rests_allowed(&self) -> bool {
        self.records.control.are_rests_allowed.load(Relaxed)
    }

    /// True if so many runs are unmerged that writes must be refused until some are merged.
    pub(crate) fn are_full(&self) -> bool {
        self.records.read().unmerged >= UNMERGED_RUNS_MAX
    }

    /// Ends the merge that is under way, and all later ones. To be called when no tables will be written any more.
    pub(crate) fn stop(&self) {
        self.records.control.is_closed.store(true, Relaxed);
    }
}
