//! [`Tables`]: the two trees of a store, one of records and one of facts, behind one interface.

use std::io;
use std::path::Path;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::{Acquire, Relaxed};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use lsm_tree::{AbstractTree, Cache, Slice};
use torc_core::model::storage::{Corruption, Direction, StoreError};

use crate::api::error::OpenError;
use crate::base::lock::lock;
use crate::disk::page_cache::Wait;
use crate::disk::read_errors::ReadErrors;
use crate::metadata;
use crate::tables::error::{guard, guarded, to_open_error, to_store_error};
use crate::tables::tree::{self, BLOCK_BYTES, RUNS_MAX, Tree};
use crate::tables::writes::{Item, flush, merge, without_needless_tombstones};

/// The most files that a store has open: those cached for later reads, the WAL, and those in use by flushes, merges and
/// readers.
pub const OPEN_FILES_MAX: usize = 512;
/// Merges may fail, or wait for a damaged file to be discarded. Commits then go on, up to this many runs.
pub(crate) const UNMERGED_RUNS_MAX: usize = 200;
/// Indexes may take this much memory in the smallest store before blocks grow.
const INDEX_STEP_BYTES_MIN: u64 = 2 << 20;
/// How many times blocks may grow fourfold: to 256 KiB.
const INDEX_STEPS_MAX: u64 = 3;

/// The same as a scan finds it; `None` is a tombstone. It keeps its whole block in memory.
pub(crate) type Entry = Result<(Slice, Option<Slice>), StoreError>;

/// Each has tables of its own.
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
    /// A file is damaged that merges need: there are none until it is given up.
    pub(super) is_damaged: AtomicBool,
    /// The last merge of records failed.
    merges_fail: AtomicBool,
    /// The growth of the indexes at which [`Self::fit_indexes`] makes blocks longer.
    index_step_bytes: u64,
    /// One flush runs at a time, so later data get higher numbers.
    pub(super) flushing: Mutex<()>,
    /// Damage that a merge has met. The next part of a scrub reports it.
    pub corrupt: Mutex<Vec<Corruption>>,
    pub read_errors: Arc<ReadErrors>,
}

impl Tables {
    /// Opens or creates the tables in `dir`. `block_cache_bytes` of what is read stays in memory, and up to
    /// [`Self::filter_bytes_max`] of filters.
    pub(crate) fn open(dir: &Path, block_cache_bytes: u64) -> Result<Self, OpenError> {
        // A block has a little over 4 KiB, for which the allocator takes 5.
        let cache = Arc::new(Cache::with_capacity_bytes(block_cache_bytes / 5 * 4));
        let read_errors = Arc::default();
        let open = |name, open_files_max, filter_bytes_max| {
            let dir = dir.join(name);
            Tree::open(&dir, Arc::clone(&cache), open_files_max, filter_bytes_max, &read_errors)
                .map_err(|error| to_open_error(error, &dir))
        };
        Ok(Self {
            records: open(
                "records",
                OPEN_FILES_MAX - 128,
                Self::filter_bytes_max(block_cache_bytes),
            )?,
            facts: open("facts", 16, 0)?,
            is_damaged: AtomicBool::new(false),
            merges_fail: AtomicBool::new(false),
            index_step_bytes: (block_cache_bytes / 2).max(INDEX_STEP_BYTES_MIN),
            flushing: Mutex::default(),
            corrupt: Mutex::default(),
            read_errors,
        })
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

    /// What their filters and indexes take in memory beside the cache of blocks.
    pub(crate) fn pinned_bytes(&self) -> u64 {
        self.records.read().pinned_bytes + self.facts.read().pinned_bytes
    }

    /// The most that resident filters take from the record cache, which is twice as large as the block cache.
    pub(crate) fn filter_bytes_max(block_cache_bytes: u64) -> u64 {
        block_cache_bytes / 2 * 3
    }

    /// Changes how much of the filters stays in memory. [`Self::fit_indexes`] gives up what is too much.
    pub(crate) fn keep_filters_within(&self, bytes: u64) {
        self.records.filter_bytes_max.store(bytes, Relaxed);
    }

    /// An index has a name for each block, and a part of it stays in memory: with names of 2 KiB a quarter of all
    /// names. So with each step that indexes grow by, blocks become four times as long. That makes reads slower. One
    /// thread calls it: the one that merges.
    pub(crate) fn fit_indexes(&self) {
        let bytes = self.records.read().tree.pinned_block_index_size() as u64;
        let steps = (bytes / self.index_step_bytes).min(INDEX_STEPS_MAX);
        self.records.grow_blocks_to(BLOCK_BYTES << (2 * steps));
        if self.records.read().kept_filter_bytes > self.records.filter_bytes_max.load(Relaxed) {
            // If it fails, the merge that follows says why.
            let _ = self.records.write(|_| Ok(()));
        }
    }

    /// What is stored under a name: a copy of its exact size.
    pub(crate) fn get(&self, name: &[u8], wait: Wait) -> Result<Option<Bytes>, StoreError> {
        guard(|| self.tree_of(name).read().get(name, wait)).map_err(to_store_error)
    }

    /// Has the disk begin to read the block of a name. Errors are left to the read that follows.
    pub(crate) fn fetch(&self, name: &[u8]) {
        let _ = guard(|| self.tree_of(name).read().fetch(name));
    }

    /// How often the tables of records have changed. A read after this call sees all of those changes.
    pub(crate) fn changes(&self) -> u64 {
        self.records.changes.load(Acquire)
    }

    /// The records or the facts from `from` up to `end` as they are now, and the tombstones among them. It reads
    /// nothing before it is asked, and leaves out the names that are not wanted, which it asks in order.
    pub(crate) fn entries<F>(
        &self,
        from: &[u8],
        end: Option<&[u8]>,
        direction: Direction,
        is_wanted: F,
    ) -> impl Iterator<Item = Entry> + use<F>
    where
        F: FnMut(&[u8]) -> bool,
    {
        let tree = self.tree_of(from);
        let scan = Arc::clone(&lock(&tree.scans));
        guarded(tree.read().entries(from, end, direction, is_wanted)).map(move |entry| {
            let _held = &scan;
            entry.map_err(to_store_error)
        })
    }

    /// Writes names in order, each once, with what is stored under them from now on; `None` removes. They are records,
    /// or facts. Durable when it returns. A later flush wins over an earlier one.
    ///
    /// # Errors
    /// Nothing, some or all of it was written. The caller still has it, and must retry before it writes anything else.
    pub(crate) fn flush(&self, items: impl Iterator<Item = Item>) -> io::Result<()> {
        let _alone = lock(&self.flushing);
        let mut items = items.peekable();
        let tree = match items.peek() {
            Some(Ok((name, _))) => self.tree_of(name),
            Some(Err(_)) => &self.records,
            None => return Ok(()),
        };
        flush(tree, without_needless_tombstones(tree, items))?;
        *lock(&tree.reclaimed) = None;
        Ok(())
    }

    /// Frees the space of replaced files whose last reader has outlasted their merge. The thread that merges calls it.
    pub(crate) fn empty_trash(&self) {
        for tree in [&self.records, &self.facts] {
            let _alone = lock(&tree.merging);
            tree.empty_trash();
        }
    }

    /// Merges tables if it is due; false if there was nothing to do, or if it was stopped. One thread calls it.
    pub(crate) fn merge(&self) -> io::Result<bool> {
        // First: there may be records to merge without end.
        let facts = merge(&self.facts, self.facts.leveled());
        if !self.is_damaged.load(Relaxed) {
            let records = merge(&self.records, self.records.leveled());
            self.merges_fail.store(records.is_err(), Relaxed);
            // What is wrong with facts holds up no record.
            if records? {
                return Ok(true);
            }
        }
        facts
    }

    /// True if commits are to wait for merges: each read may look into every table that none has taken yet.
    pub(crate) fn is_behind(&self) -> bool {
        let are_merged = !self.is_damaged.load(Relaxed) && !self.merges_fail.load(Relaxed);
        are_merged && self.records.read().unmerged >= RUNS_MAX
    }

    /// Flushes and merges that are in no hurry may rest from now on, or may not.
    pub(crate) fn allow_rests(&self, are_allowed: bool) {
        self.records.control.are_rests_allowed.store(are_allowed, Relaxed);
    }

    pub(crate) fn are_rests_allowed(&self) -> bool {
        self.records.control.are_rests_allowed.load(Relaxed)
    }

    /// True if there is no space for more tables before some are merged.
    pub(crate) fn are_full(&self) -> bool {
        self.records.read().unmerged >= UNMERGED_RUNS_MAX
    }

    /// Ends the merge that is under way, and all later ones. To be called when no tables will be written any more.
    pub(crate) fn stop(&self) {
        self.records.control.is_closed.store(true, Relaxed);
    }
}
