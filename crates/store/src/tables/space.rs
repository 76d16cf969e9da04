//! Keeps merges (compactions) within the free disk space. Here `space` is what merges may fill, in bytes.
//!
//! Older data may have long values *separated* from the tables into blob files. A merge frees the garbage in such a
//! file by *moving* its live values to a new one, which takes space too.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use lsm_tree::compaction::PullDown;
use lsm_tree::{AbstractTree, AnyTree, BlobTree, Guard};

use crate::base::lock::lock;
use crate::tables::lookup::NEWEST;
use crate::tables::merge_control::MergeControl;
use crate::tables::table_sizes::FILE_BYTES;
use crate::tables::tree::{Reclaimed, Tree};
use crate::tables::trees::Tables;
use crate::tables::writes::merge_by;

/// A bound on the tables below level 0 that one merge reads: one table, and the ten or so of the next level that
/// overlap it, or the whole first level.
const MERGED_TABLES_MAX: u64 = 16;
/// The most that a record takes in a table beyond its name and value: lengths, filter, index.
const ENTRY_BYTES: usize = 32;
/// A merge holds a value and a buffer for each file whose values it moves. Together they take about this much memory at
/// most.
const MOVING_BYTES_MAX: u64 = 16 << 20;
/// What each such file is charged beside its value. It exceeds the buffer's size, which limits the open files to 128.
const MOVING_FILE_BYTES: u64 = 128 << 10;

impl Tables {
    /// The free space of the tables' file system; `None` if that can't be determined.
    pub(crate) fn free_bytes(&self) -> Option<u64> {
        let stat = rustix::fs::statvfs(&self.records.dir).ok()?;
        Some(stat.f_bavail.saturating_mul(stat.f_frsize))
    }

    /// The space that the next merge may fill before it deletes its input: all of level 0 and, of the other tables, all
    /// or about a dozen. Of separated values, only the one file counts that the cleaner may be writing.
    pub(crate) fn merge_bytes_max(&self) -> u64 {
        let of_one = |tree: &Tree| {
            let version = tree.read().tree.current_version();
            let merged: u64 = version.iter_levels().skip(1).map(|level| level.size()).sum();
            version.l0().size() + merged.min(MERGED_TABLES_MAX * tree.full_table_bytes())
        };
        of_one(&self.records) + of_one(&self.facts) + self.values.cleaning_bytes_max()
    }

    /// Limits how many values merges move out of blob files with garbage, to what fits on the disk and in memory.
    /// Values get only half of the space that tables don't need, because clients write meanwhile. Returns the space
    /// that is left for tables.
    pub(crate) fn fit_into(&self, space: u64) -> u64 {
        let for_values = space.saturating_sub(self.merge_bytes_max()) / 2;
        for tree in [&self.records, &self.facts] {
            let version = tree.read().tree.current_version();
            let files = version.gc_stats().len() as u64;
            let garbage = version.gc_stats().stale_bytes();
            let live = version.blob_files.on_disk_size().saturating_sub(garbage);
            // `parts` is the number of merges over which the moves must be spread.
            let parts = live.min(files * FILE_BYTES) as f64 / for_values.max(1) as f64;
            let stale = version
                .blob_files
                .iter()
                .filter(|file| version.gc_stats().contains_key(&file.id()));
            let held = stale
                .map(|file| MOVING_FILE_BYTES + file.path().metadata().map_or(0, |of| of.len()) / file.len().max(1));
            // Memory alone never keeps a merge from moving one file, however long its values are.
            let parts = parts.max((held.sum::<u64>() as f64 / MOVING_BYTES_MAX as f64).min(files as f64 / 2.0));
            // With more parts than files nothing is moved.
            tree.move_values_in(parts.min(files as f64 + 1.0));
        }
        space - for_values
    }

    /// Runs merges that are not due, to free space. False if nothing has changed since the last call.
    pub(crate) fn reclaim(&self, space: u64) -> io::Result<bool> {
        let space = self.fit_into(space);
        let facts = reclaim(&self.facts, space);
        let all_fit = index_of(&self.records.read().tree).disk_space() <= space;
        let is_range_merged = !all_fit && self.compact_range(space)?;
        let records = is_range_merged || !self.is_damaged.load(Relaxed) && reclaim(&self.records, space)?;
        Ok(facts? || records)
    }
}

/// Merges all tables into the last level, which also drops tombstones, if the result fits into `space`.
fn reclaim(tree: &Tree, space: u64) -> io::Result<bool> {
    let all_fit = index_of(&tree.read().tree).disk_space() <= space;
    let stale_blob_bytes = tree.read().tree.stale_blob_bytes();
    let move_parts = tree.move_parts.load(Relaxed);
    let is_done = |last: Reclaimed| {
        let is_unchanged = last.stale_blob_bytes == stale_blob_bytes && last.move_parts == move_parts;
        is_unchanged && (last.was_merged_wholly || !all_fit)
    };
    if lock(&tree.reclaimed).is_some_and(is_done) {
        return Ok(false);
    }
    // Set this before the merge: a concurrent flush resets it, and that must not be overwritten.
    *lock(&tree.reclaimed) = Some(Reclaimed {
        stale_blob_bytes,
        move_parts,
        was_merged_wholly: false,
    });
    let reclaimed = &tree.reclaimed;
    let control = &tree.control;
    let table_bytes = tree.table_bytes();
    let merged = merge_by(tree, |tree| {
        if all_fit || rest_fits(tree, space, control)? {
            lock(reclaimed).iter_mut().for_each(|now| now.was_merged_wholly = true);
            return tree.major_compact(table_bytes, NEWEST);
        }
        // Level 1 is empty except in huge stores, but any merge deletes the blob files that hold only garbage.
        tree.compact(Arc::new(PullDown(1, 1)), NEWEST)
    });
    if !matches!(merged, Ok(true)) {
        *lock(&tree.reclaimed) = None;
    }
    merged
}

/// True if the records that a merge would keep fit into `space`, even uncompressed. It reads them all, so it can be
/// cancelled like a merge, and then returns false.
pub(super) fn rest_fits(tree: &AnyTree, space: u64, control: &MergeControl) -> lsm_tree::Result<bool> {
    let mut bytes = 0;
    for item in index_of(tree).iter(NEWEST, None) {
        let (name, stored) = item.into_inner()?;
        bytes += (name.len() + stored.len() + ENTRY_BYTES) as u64;
        if bytes > space || control.must_end() {
            return Ok(false);
        }
    }
    Ok(true)
}

/// The tree without its blob files. Its reads return the pointer to a separated value, not the value.
pub(super) fn index_of(tree: &AnyTree) -> &lsm_tree::Tree {
    let (AnyTree::Standard(index) | AnyTree::Blob(BlobTree { index, .. })) = tree;
    index
}
