//! The two ways in which one LSM tree gets new tables: a flush and a merge (compaction). A *name* is a storage key.

use std::io::{self, ErrorKind};
use std::sync::Arc;

use bytes::Bytes;
use lsm_tree::compaction::CompactionStrategy;
use lsm_tree::{AbstractTree, AnyTree, BlobFile, InternalValue, Table, ValueType};

use crate::base::lock::lock;
use crate::disk::page_cache::Wait;
use crate::tables::blob_sync::sync_blobs;
use crate::tables::error::{guard, unusable};
use crate::tables::held_files::Job;
use crate::tables::incremental_sync::with_incremental_sync;
use crate::tables::lookup::NEWEST;
use crate::tables::separation::Separation;
use crate::tables::tree::Tree;

/// A manifest counts the runs of a level in one byte.
const MANIFEST_RUNS_MAX: usize = 255;
/// A look-up that finds that a tombstone is needed has read a block in vain. Once such look-ups outnumber the others by
/// this many, a flush looks up only one removed name in this many.
const WASTED_LOOK_UPS_MAX: usize = 64;

/// A name and its value, to be flushed; `None` removes the name.
pub(super) type Item = io::Result<(Bytes, Option<Bytes>)>;

pub(super) fn merge(tree: &Tree, strategy: impl CompactionStrategy + Send + Sync + 'static) -> io::Result<bool> {
    merge_by(tree, |tree| tree.compact(Arc::new(strategy), NEWEST))
}

/// Runs `compact` as the tree's only merge. False if it changed nothing, or was cancelled.
pub(super) fn merge_by(tree: &Tree, compact: impl FnOnce(&AnyTree) -> lsm_tree::Result<()>) -> io::Result<bool> {
    let _alone = lock(&tree.merging);
    let merged = tree.write(|tree| {
        let before = tree.current_version().id();
        with_incremental_sync(&tree.tree_config().path, || compact(tree))?;
        Ok(tree.current_version().id() != before)
    });
    lock(&tree.held).release(Job::Merge);
    tree.empty_trash();
    match merged {
        Err(error) if error.kind() == ErrorKind::Interrupted => Ok(false),
        merged => merged,
    }
}

/// Drops the tombstones of names that no table holds. A name that was written and removed within one WAL segment needs
/// none, and that is true of most names that queues and short expiries remove. Bloom filters make the check cheap. If
/// the tables turn out to hold most names, only a sample is looked up.
pub(super) fn without_needless_tombstones(
    tree: &Tree,
    items: impl Iterator<Item = Item>,
) -> impl Iterator<Item = Item> {
    let mut wasted = 0_usize;
    let mut removals = 0_usize;
    items.filter(move |item| {
        let Ok((name, None)) = item else { return true };
        removals += 1;
        if wasted == WASTED_LOOK_UPS_MAX && !removals.is_multiple_of(WASTED_LOOK_UPS_MAX) {
            return true;
        }
        let found = guard(|| tree.read().find(0, name, Wait::Always));
        let is_needed = !found.is_ok_and(|found| found.is_none_or(|found| found.is_tombstone()));
        wasted = if is_needed {
            WASTED_LOOK_UPS_MAX.min(wasted + 1)
        } else {
            wasted.saturating_sub(1)
        };
        is_needed
    })
}

pub(super) fn flush(tree: &Tree, items: impl Iterator<Item = Item>) -> io::Result<()> {
    if tree.read().unmerged >= MANIFEST_RUNS_MAX {
        return Err(unusable("too many of them wait for a merge"));
    }
    let number = tree.numbers.next();
    let mut separation = Separation::begin(tree);
    let flushed = tree.write(|engine| {
        let values = items.map(|item| {
            let (name, mut stored) = item?;
            if let Some(separation) = &mut separation {
                stored = separation.take(&name, stored)?;
            }
            Ok(match stored {
                Some(stored) => InternalValue::from_components(&name[..], &stored[..], number, ValueType::Value),
                None => InternalValue::new_tombstone(&name[..], number),
            })
        });
        let run = write_run(tree, engine, values)?;
        if let Some(separation) = &mut separation {
            separation.make_durable(tree)?;
        }
        run.map_or(Ok(()), |run| run.register(tree, engine))
    });
    lock(&tree.held).release(Job::Flush);
    flushed?;
    separation.into_iter().for_each(Separation::end);
    Ok(())
}

/// The files of a flush, which no manifest names yet.
pub(super) struct WrittenRun {
    tables: Vec<Table>,
    blobs: Option<Vec<BlobFile>>,
}

/// Writes the files of a flush; `None` if it has no entries.
pub(super) fn write_run(
    tree: &Tree,
    engine: &AnyTree,
    values: impl Iterator<Item = lsm_tree::Result<InternalValue>>,
) -> lsm_tree::Result<Option<WrittenRun>> {
    let Some((tables, blobs)) = with_incremental_sync(&tree.dir, || engine.flush_to_tables(values))? else {
        return Ok(None);
    };
    let table_paths = tables.iter().map(|table| table.path.to_path_buf());
    let blob_paths = blobs.iter().flatten().map(|file| file.path().to_path_buf());
    lock(&tree.held).hold_flushed(table_paths.chain(blob_paths))?;
    sync_blobs(&tree.dir)?;
    Ok(Some(WrittenRun { tables, blobs }))
}

impl WrittenRun {
    /// Writes the manifest that names the files.
    pub(super) fn register(self, tree: &Tree, engine: &AnyTree) -> lsm_tree::Result<()> {
        let bytes = self.tables.iter().map(|table| table.metadata.file_size).sum();
        tree.table_sizes.on_flushed(bytes);
        engine.register_tables(&self.tables, self.blobs.as_deref(), None, &[], NEWEST)
    }
}
