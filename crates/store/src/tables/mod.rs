//! The sorted tables of a store: what the log's segments hold is written into them, name by name, and merged. The only
//! place that knows the crate `lsm-tree`. Facts have tables of their own: a damaged table of records may be given up.

mod brake;
mod error;
mod files;
mod items;
mod runs;
#[cfg(test)]
mod tests;
mod tree;

use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;
use lsm_tree::compaction::{CompactionStrategy, Leveled};
use lsm_tree::{AbstractTree, AnyTree, Cache, InternalValue, SeqNo, ValueType};
use torc_core::storage::{Spoiled, StoreError};

use crate::error::OpenError;
use crate::meta;
use crate::shared::lock;
pub(crate) use error::TablesError;
pub use error::is_guarded;
use error::{guard, is_lost};
pub(crate) use files::TableFile;
pub(crate) use items::Items;
use runs::Among;
use tree::Tree;

/// The most files that a store has open: those that stay open for later reads, the log, and what flushes, merges and readers are
/// at.
pub const OPEN_FILES_MAX: usize = 512;
/// Whoever reads holds the files that it reads, so no number is needed to keep old versions: all that is below is dead.
const NEWEST: SeqNo = SeqNo::MAX;
/// With so many sets of tables that no merge has taken, commits wait.
const RUNS_MAX: usize = 26;
/// Merges may fail, or wait for a damaged file to be given up. Then nobody waits, and there is room for so many.
pub(crate) const UNMERGED_RUNS_MAX: usize = 200;
/// What is written anew for a damaged file in one table, which must stay one: `lsm-tree` begins another at 64 MiB.
const SAVED_TABLE_BYTES_MAX: usize = 32 << 20;
/// What is written anew in all. It needs room on the disk and in the manifest, and flushes wait meanwhile.
const SAVED_BYTES_MAX: usize = 1 << 30;
/// What a manifest has room for.
const MANIFEST_RUNS_MAX: usize = 255;

/// A name and what is stored under it.
type Item = io::Result<(Bytes, Option<Bytes>)>;

/// See the module.
pub(crate) struct Tables {
    records: Tree,
    facts: Tree,
    /// A file is damaged that merges need: there are none until it is given up.
    is_damaged: AtomicBool,
    /// The last merge of records failed.
    merges_fail: AtomicBool,
    /// Held by whoever flushes: what is stored later has the higher number.
    flushing: Mutex<()>,
    /// What a scrub is to tell of first.
    spoiled: Mutex<Vec<Spoiled>>,
}

impl Tables {
    /// Opens or creates the tables in `dir`. `block_cache_bytes` of what is read stays in memory.
    pub fn open(dir: &Path, block_cache_bytes: u64) -> Result<Self, OpenError> {
        // A block has a little over 4 KiB, for which the allocator takes 5.
        let cache = Arc::new(Cache::with_capacity_bytes(block_cache_bytes / 5 * 4));
        let open = |name, open_files_max| {
            let dir = dir.join(name);
            Tree::open(&dir, Arc::clone(&cache), open_files_max).map_err(|error| error.of_open(&dir))
        };
        Ok(Self {
            records: open("records", OPEN_FILES_MAX - 128)?,
            facts: open("facts", 16)?,
            is_damaged: AtomicBool::new(false),
            merges_fail: AtomicBool::new(false),
            flushing: Mutex::default(),
            spoiled: Mutex::default(),
        })
    }

    /// True if tables were made in `dir`, completely.
    pub fn exist(dir: &Path) -> bool {
        tree::exists(&dir.join("records")) && tree::exists(&dir.join("facts"))
    }

    fn tree_of(&self, name: &[u8]) -> &Tree {
        let is_fact = meta::is_fact(name);
        if is_fact { &self.facts } else { &self.records }
    }

    /// What is stored under a name: a copy of its exact size.
    pub fn get(&self, name: &[u8]) -> Result<Option<Bytes>, StoreError> {
        let stored = guard(|| self.tree_of(name).get(name)).map_err(TablesError::of_read)?;
        Ok(stored.map(|stored| Bytes::copy_from_slice(&stored)))
    }

    /// The names from `from` on and before `end`, in order, as they are now: all records, or all facts. Reads nothing until it
    /// is asked.
    pub fn range(&self, from: &[u8], end: Option<&[u8]>) -> Items {
        Items::new(&self.tree_of(from).read().tree, from, end)
    }

    /// Writes names in order, each once, with what is stored under them from now on; `None` removes. They are records, or facts.
    /// Durable when it returns. A later flush wins over an earlier one.
    ///
    /// # Errors
    /// Nothing was written, or a part, or all of it: the caller has it still, and tries again before it writes anything else.
    pub fn flush(&self, items: impl Iterator<Item = Item>) -> Result<(), TablesError> {
        let _alone = lock(&self.flushing);
        let mut items = items.peekable();
        let tree = match items.peek() {
            Some(Ok((name, _))) => self.tree_of(name),
            Some(Err(_)) => &self.records,
            None => return Ok(()),
        };
        flush(tree, items)
    }

    /// Merges tables if it is due; false if there was nothing to do, or if it was stopped. One thread calls it.
    pub fn merge(&self) -> Result<bool, TablesError> {
        // First: there may be records to merge without end.
        let facts = merge(&self.facts, Leveled::default());
        if !self.is_damaged.load(Relaxed) {
            let records = merge(&self.records, Leveled::default());
            self.merges_fail.store(records.is_err(), Relaxed);
            // What is wrong with facts holds up no record.
            if records? {
                return Ok(true);
            }
        }
        facts
    }

    /// True if commits are to wait for merges: each read may look into every table that none has taken yet.
    pub fn is_behind(&self) -> bool {
        let are_merged = !self.is_damaged.load(Relaxed) && !self.merges_fail.load(Relaxed);
        are_merged && self.records.brake.runs.load(Relaxed) >= RUNS_MAX
    }

    /// True if there is no room for more tables before some are merged.
    pub fn are_full(&self) -> bool {
        self.records.brake.runs.load(Relaxed) >= UNMERGED_RUNS_MAX
    }

    /// While somebody waits for the disk or a processor, merges go slower.
    pub fn somebody_waits(&self, waits: bool) {
        self.records.brake.somebody_waits.store(waits, Relaxed);
    }

    /// Ends the merge that is under way. To be called when no tables will be written any more.
    pub fn stop(&self) {
        self.records.brake.must_stop.store(true, Relaxed);
    }

    /// A merge has met these: the next scrub is to tell of them, and there are no merges until they are given up.
    pub fn add_spoiled(&self, spoiled: Vec<Spoiled>) {
        self.is_damaged.store(!spoiled.is_empty(), Relaxed);
        *self.spoiled() = spoiled;
    }

    /// What no scrub has told of yet.
    pub fn spoiled(&self) -> MutexGuard<'_, Vec<Spoiled>> {
        lock(&self.spoiled)
    }

    /// Gives up every table whose names lie between those two: `lsm-tree` can't drop one alone. First it writes anew what can be read
    /// between them, which may be the last copy. It removes the other names, or older tables would show what was replaced since.
    pub fn discard(&self, spoiled: &Spoiled) -> Result<(), TablesError> {
        let _alone = lock(&self.flushing);
        let given_up = self.give_up(&spoiled.first, &spoiled.last, SAVED_BYTES_MAX);
        // If that failed, the next merge meets the damage again, and tells of it.
        self.is_damaged.store(false, Relaxed);
        given_up
    }

    fn give_up(&self, first: &Bytes, last: &Bytes, mut room: usize) -> Result<(), TablesError> {
        let records = &self.records;
        // A merge that is under way would hold it up, and could carry what is to go into a table that stays.
        records.brake.must_stop.store(true, Relaxed);
        let _no_merge = lock(&records.merging);
        records.brake.must_stop.store(false, Relaxed);
        let [mut all, mut wider] =
            [Among::All, Among::Wider].map(|among| records.read().runs.names(first, last, among));
        let mut saved = Bytes::new();
        let mut next = || {
            if room == 0 {
                let name = wider.find(|name| !name.as_ref().is_ok_and(|name| *name <= saved));
                return Ok(name.transpose()?.map(|name| (name, None)));
            }
            let Some(name) = all.next().transpose()? else {
                return Ok(None);
            };
            let stored = records
                .get(&name)
                .or_else(|error| if is_lost(&error) { Ok(None) } else { Err(error) })?;
            saved = name.clone();
            let item = (name, stored.map(|stored| Bytes::copy_from_slice(&stored)));
            room = room.saturating_sub(weight(&item));
            Ok(Some(item))
        };
        let mut items = std::iter::from_fn(|| guard(&mut next).map_err(io::Error::other).transpose()).peekable();
        // No record has this name. A table that reaches up to it does not lie between the two, and stays.
        let beyond = Bytes::from([&last.max(&meta::range().start)[..], &[0]].concat());
        while items.peek().is_some() {
            let mut bytes = 0;
            let table = std::iter::from_fn(|| {
                let item = items.next_if(|_| bytes < SAVED_TABLE_BYTES_MAX)?;
                bytes += item.as_ref().map_or(0, weight);
                Some(item)
            });
            flush(records, table.chain([Ok((beyond.clone(), None))]))?;
        }
        records.write(|tree| tree.drop_range(&first[..]..=&last[..]))
    }
}

fn weight((name, stored): &(Bytes, Option<Bytes>)) -> usize {
    name.len() + stored.as_ref().map_or(0, Bytes::len)
}

fn merge(tree: &Tree, strategy: impl CompactionStrategy + Send + Sync + 'static) -> Result<bool, TablesError> {
    let _alone = lock(&tree.merging);
    let merged = tree.write(|tree| {
        let before = tree.current_version().id();
        tree.compact(Arc::new(strategy), NEWEST)?;
        let is_merged = tree.current_version().id() != before;
        if is_merged {
            sync_blobs(tree)?;
        }
        Ok(is_merged)
    });
    match merged {
        Err(TablesError::System(error)) if error.kind() == ErrorKind::Interrupted => Ok(false),
        merged => merged,
    }
}

fn flush(tree: &Tree, items: impl Iterator<Item = Item>) -> Result<(), TablesError> {
    if tree.brake.runs.load(Relaxed) >= MANIFEST_RUNS_MAX {
        return Err(TablesError::Unusable("too many of them wait for a merge".to_owned()));
    }
    let number = tree.numbers.next();
    let values = items.map(|item| {
        let (name, stored) = item?;
        Ok(match stored {
            Some(stored) => InternalValue::from_components(&name[..], &stored[..], number, ValueType::Value),
            None => InternalValue::new_tombstone(&name[..], number),
        })
    });
    tree.write(|tree| {
        if let Some((tables, blobs)) = tree.flush_to_tables(values)? {
            sync_blobs(tree)?;
            tree.register_tables(&tables, blobs.as_deref(), None, &[], NEWEST)?;
        }
        Ok(())
    })
}

/// `lsm-tree` syncs files with separated values, but not that they are there.
fn sync_blobs(tree: &AnyTree) -> io::Result<()> {
    File::open(tree.tree_config().path.join("blobs"))?.sync_all()
}
