//! The sorted tables of a store: what the log's segments hold is written into them, name by name, and merged. The only
//! place that knows the crate `lsm-tree`. Facts have tables of their own: a damaged table of records may be given up.

mod brake;
mod damage;
mod error;
mod files;
mod room;
mod runs;
#[cfg(test)]
mod tests;
mod tree;
mod trickle;

use std::fs::File;
use std::io::{self, ErrorKind};
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use itertools::Itertools;
use lsm_tree::compaction::{CompactionStrategy, Leveled};
use lsm_tree::{AbstractTree, AnyTree, Cache, Guard, InternalValue, SeqNo, ValueType};
use torc_core::storage::{Spoiled, StoreError};

use crate::error::OpenError;
use crate::meta;
use crate::scan::Read;
use crate::shared::lock;
pub use error::is_guarded;
pub(crate) use error::{damaged, is_lost};
use error::{guard, guarded, of_open, of_read, unusable};
pub(crate) use files::TableFile;
use tree::Tree;
use trickle::trickling;

/// The most files that a store has open: those that stay open for later reads, the log, and what flushes, merges and readers are
/// at.
pub const OPEN_FILES_MAX: usize = 512;
/// Reads see the newest version of a name, and merges drop all older ones. A scan keeps its view by holding the files.
const NEWEST: SeqNo = SeqNo::MAX;
/// A flush writes one run: tables whose names do not overlap. With so many unmerged runs, commits wait.
const RUNS_MAX: usize = 26;
/// Merges may fail, or wait for a damaged file to be given up. Then commits go on, up to so many runs.
pub(crate) const UNMERGED_RUNS_MAX: usize = 200;
/// A manifest counts the runs of a level in one byte.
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
    /// One flush runs at a time, so later data get higher numbers.
    flushing: Mutex<()>,
    /// Damage that a merge has met. The next part of a scrub reports it.
    pub spoiled: Mutex<Vec<Spoiled>>,
}

impl Tables {
    /// Opens or creates the tables in `dir`. `block_cache_bytes` of what is read stays in memory.
    pub fn open(dir: &Path, block_cache_bytes: u64) -> Result<Self, OpenError> {
        // A block has a little over 4 KiB, for which the allocator takes 5.
        let cache = Arc::new(Cache::with_capacity_bytes(block_cache_bytes / 5 * 4));
        let open = |name, open_files_max| {
            let dir = dir.join(name);
            Tree::open(&dir, Arc::clone(&cache), open_files_max).map_err(|error| of_open(error, &dir))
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
    pub fn exist(dir: &Path) -> io::Result<bool> {
        Ok(tree::exists(&dir.join("records"))? && tree::exists(&dir.join("facts"))?)
    }

    fn tree_of(&self, name: &[u8]) -> &Tree {
        let is_fact = meta::is_fact(name);
        if is_fact { &self.facts } else { &self.records }
    }

    /// What is stored under a name: a copy of its exact size.
    pub fn get(&self, name: &[u8]) -> Result<Option<Bytes>, StoreError> {
        guard(|| self.tree_of(name).read().get(name)).map_err(of_read)
    }

    /// The records or the facts from `from` up to `end`, as they are now. It reads nothing before it is asked, and no value of a name
    /// that is not wanted.
    pub fn range<F>(&self, from: &[u8], end: Option<&[u8]>, is_wanted: F) -> impl Iterator<Item = Read> + use<F>
    where
        F: Fn(&[u8]) -> bool,
    {
        let range = (Included(from), end.map_or(Unbounded, Excluded));
        let tree = self.tree_of(from);
        let scan = Arc::clone(&lock(&tree.scans));
        let items = tree.read().tree.range::<&[u8], _>(range, NEWEST, None);
        let items = guarded(items.map(move |item| {
            let _held = &scan;
            item.into_inner_if(|name| is_wanted(name))
        }));
        let items = items.map(|item| item.map_err(of_read));
        items.filter_map_ok(|(name, stored)| Some((Bytes::copy_from_slice(&name), Bytes::copy_from_slice(&stored?))))
    }

    /// Writes names in order, each once, with what is stored under them from now on; `None` removes. They are records, or facts.
    /// Durable when it returns. A later flush wins over an earlier one.
    ///
    /// # Errors
    /// Nothing was written, or a part, or all of it: the caller has it still, and tries again before it writes anything else.
    pub fn flush(&self, items: impl Iterator<Item = Item>) -> io::Result<()> {
        let _alone = lock(&self.flushing);
        let mut items = items.peekable();
        let tree = match items.peek() {
            Some(Ok((name, _))) => self.tree_of(name),
            Some(Err(_)) => &self.records,
            None => return Ok(()),
        };
        flush(tree, items)?;
        *lock(&tree.reclaimed) = None;
        Ok(())
    }

    /// Merges tables if it is due; false if there was nothing to do, or if it was stopped. One thread calls it.
    pub fn merge(&self) -> io::Result<bool> {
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
        are_merged && self.records.read().unmerged >= RUNS_MAX
    }

    /// True if there is no room for more tables before some are merged.
    pub fn are_full(&self) -> bool {
        self.records.read().unmerged >= UNMERGED_RUNS_MAX
    }

    /// Ends the merge that is under way, and all later ones. To be called when no tables will be written any more.
    pub fn stop(&self) {
        self.records.brake.is_closed.store(true, Relaxed);
    }
}

fn merge(tree: &Tree, strategy: impl CompactionStrategy + Send + Sync + 'static) -> io::Result<bool> {
    merge_by(tree, |tree| tree.compact(Arc::new(strategy), NEWEST))
}

fn merge_by(tree: &Tree, compact: impl FnOnce(&AnyTree) -> lsm_tree::Result<()>) -> io::Result<bool> {
    let _alone = lock(&tree.merging);
    let merged = tree.write(|tree| {
        let before = tree.current_version().id();
        trickling(&tree.tree_config().path, || compact(tree))?;
        let is_merged = tree.current_version().id() != before;
        if is_merged {
            sync_blobs(tree)?;
        }
        Ok(is_merged)
    });
    match merged {
        Err(error) if error.kind() == ErrorKind::Interrupted => Ok(false),
        merged => merged,
    }
}

fn flush(tree: &Tree, items: impl Iterator<Item = Item>) -> io::Result<()> {
    if tree.read().unmerged >= MANIFEST_RUNS_MAX {
        return Err(unusable("too many of them wait for a merge"));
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
        if let Some((tables, blobs)) = trickling(&tree.tree_config().path, || tree.flush_to_tables(values))? {
            sync_blobs(tree)?;
            tree.register_tables(&tables, blobs.as_deref(), None, &[], NEWEST)?;
        }
        Ok(())
    })
}

/// `lsm-tree` syncs files with separated values, but not their directory.
fn sync_blobs(tree: &AnyTree) -> io::Result<()> {
    File::open(tree.tree_config().path.join("blobs"))?.sync_all()
}
