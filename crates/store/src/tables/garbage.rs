//! The estimate of *garbage* (tombstones and overwritten records), and the merge of all tables that removes it. The
//! estimate comes from the tables themselves, so it survives a restart: their tombstones are counted, and a sample of
//! each table's *names* (storage keys) is looked up in the older ones.
//!
//! `lsm-tree` counts the garbage of blob files itself. That of value files is left to the cleaner.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use lsm_tree::compaction::PullDown;
use lsm_tree::{AbstractTree, InternalValue};

use crate::base::lock::lock;
use crate::disk::page_cache::Wait;
use crate::tables::blob_pointer;
use crate::tables::error::guard;
use crate::tables::lookup::{NEWEST, TableReader};
use crate::tables::runs::TreeSnapshot;
use crate::tables::space::{index_of, rest_fits};
use crate::tables::tree::{BLOCK_BYTES, Tree};
use crate::tables::trees::{Tables, TreeKind};
use crate::tables::writes::merge_by;

/// An entry costs a merge or a scan about as much time as this many bytes do.
const ENTRY_BYTES: u64 = 64;
/// What a tombstone counts for, with its name.
pub(crate) const TOMBSTONE_BYTES: u64 = ENTRY_BYTES + 32;
/// Less garbage is not worth a flush and a merge.
const GARBAGE_BYTES_MIN: u64 = 4 << 20;
/// A merge is worthwhile if at least one part in this many of what it reads is garbage. So it writes at most four bytes
/// for each that it frees.
const GARBAGE_PART_MIN: u64 = 5;
/// The sample size: how many names of a table are looked up.
const SAMPLE_NAMES: u64 = 1_024;
/// The sampled names come from at most this many of the table's blocks.
const SAMPLE_BLOCKS: u64 = 128;
/// After this long an estimate starts on no further table, since merges that are due wait meanwhile.
const ESTIMATE_TIME_MAX: Duration = Duration::from_millis(300);

/// What a merge of all tables would free and what it would read, in bytes.
pub(crate) struct Garbage {
    pub bytes: u64,
    /// The part of `bytes` that is known to lie in blob files. Only a merge of all tables can rewrite those.
    values_bytes: u64,
    /// What the merge would read. Separated values don't count: they stay where they are unless a quarter of their file
    /// is garbage.
    read_bytes: u64,
}

impl Garbage {
    pub(crate) fn is_worth_a_merge(&self) -> bool {
        self.bytes >= GARBAGE_BYTES_MIN.max(self.read_bytes / GARBAGE_PART_MIN)
    }

    /// Whether to continue merging ranges. The threshold is half that for beginning, and garbage in blob files does
    /// not count.
    pub(crate) fn is_worth_a_range(&self) -> bool {
        self.bytes - self.values_bytes >= GARBAGE_BYTES_MIN.max(self.read_bytes / (2 * GARBAGE_PART_MIN))
    }
}

impl Tables {
    /// Estimates the garbage that new tables have made. False if time ran out, and some tables are left for the next
    /// call.
    pub(crate) fn estimate_garbage(&self) -> bool {
        let until = Instant::now() + ESTIMATE_TIME_MAX;
        [&self.records, &self.facts]
            .iter()
            .all(|tree| update_estimate(tree, until))
    }

    /// A tree's garbage, as far as it has been estimated.
    pub(crate) fn garbage(&self, kind: TreeKind) -> Garbage {
        let tree = self.tree(kind);
        let mut read_bytes = 0;
        let current = tree.read();
        let mut estimate = lock(&tree.estimate);
        let values = current.tree.stale_blob_bytes();
        estimate.values_left = estimate.values_left.min(values);
        let values_bytes = values - estimate.values_left;
        let mut bytes = values_bytes;
        for table in current.tables() {
            bytes += table.tombstone_count() * TOMBSTONE_BYTES + estimate.replaced.get(&table.id()).unwrap_or(&0);
            let uncompressed = table.metadata.data_block_count * u64::from(BLOCK_BYTES);
            read_bytes += uncompressed.max(table.metadata.file_size) + table.metadata.item_count * ENTRY_BYTES;
        }
        Garbage {
            bytes,
            values_bytes,
            read_bytes,
        }
    }

    /// How many bytes become garbage if the name is written again.
    pub(crate) fn stored_bytes(&self, name: &[u8]) -> u64 {
        let current = self.tree_of(name).read();
        newest(&current, 0, name).map_or(0, |found| {
            let pointer = current.values.pointer_of(&found);
            merged_bytes(&found) + pointer.map_or(0, |pointer| pointer.frame_bytes.into())
        })
    }

    /// Merges all tables into the last level, which also drops tombstones. False if they don't fit into half of
    /// `space`, or if the merge was cancelled because commits wait.
    pub(crate) fn compact(&self, kind: TreeKind, space: u64) -> io::Result<bool> {
        let tree = self.tree(kind);
        let mut values_before = None;
        // The first merge only finds the garbage in blob files. The following ones remove it, a part at a time.
        loop {
            let space = self.fit_into(space) / 2;
            tree.control.may_wait.store(true, Relaxed);
            let merged = merge_wholly(tree, space);
            tree.control.may_wait.store(false, Relaxed);
            if !merged? {
                return Ok(false);
            }
            drop_dead_blob_files(tree)?;
            let values = tree.read().tree.stale_blob_bytes();
            if values_before.replace(values).is_some_and(|before| values >= before) {
                lock(&tree.estimate).values_left = values;
                return Ok(true);
            }
            // Merges that are due take precedence. A later check finds the remaining garbage again.
            if !self.garbage(kind).is_worth_a_merge() || tree.read().unmerged > 0 {
                return Ok(true);
            }
        }
    }
}

/// Level 1 is empty except in huge stores, but any merge deletes the blob files that hold only garbage.
pub(super) fn drop_dead_blob_files(tree: &Tree) -> io::Result<()> {
    if tree.read().tree.stale_blob_bytes() > 0 {
        merge_by(tree, |tree| tree.compact(Arc::new(PullDown(1, 1)), NEWEST))?;
    }
    Ok(())
}

/// Merges all tables into the last level. False if the result would not fit into `space`, or if nothing was merged.
fn merge_wholly(tree: &Tree, space: u64) -> io::Result<bool> {
    // Keep only the tree, not the snapshot: the merge waits until the old snapshot has been dropped.
    let index = tree.read().tree.clone();
    let fits = index_of(&index).disk_space() <= space || guard(|| rest_fits(&index, space, &tree.control))?;
    drop(index);
    let table_bytes = tree.table_bytes();
    Ok(fits && merge_by(tree, |tree| tree.major_compact(table_bytes, NEWEST))?)
}

fn update_estimate(tree: &Tree, until: Instant) -> bool {
    loop {
        // A flush waits until the old snapshot has been dropped, so a snapshot is held for only one look-up at a time.
        let tables = Vec::from_iter(tree.read().runs.iter().rev().skip(1).flat_map(|run| run.to_vec()));
        let mut estimate = lock(&tree.estimate);
        estimate
            .replaced
            .retain(|id, _| tables.iter().any(|table| table.id() == *id));
        let Some(table) = tables.iter().find(|table| !estimate.replaced.contains_key(&table.id())) else {
            return true;
        };
        if Instant::now() >= until {
            return false;
        }
        estimate.replaced.insert(table.id(), replaced_by(tree, table));
    }
}

/// Estimates from a sample how many bytes a table replaces in older ones. Read errors count as no garbage; merges and
/// the scrub report them.
fn replaced_by(tree: &Tree, table: &TableReader) -> u64 {
    let sample = guard(|| table.sample(SAMPLE_BLOCKS, SAMPLE_NAMES)).unwrap_or_default();
    let replaced = sample.into_iter().map(|(name, weight)| {
        let current = tree.read();
        let own = current.run_of(table);
        weight
            * own
                .and_then(|own| newest(&current, own + 1, &name))
                .map_or(0, |found| merged_bytes(&found)) as f64
    });
    replaced.sum::<f64>() as u64
}

/// A name's newest record, in the runs from `first_run` on.
fn newest(current: &TreeSnapshot, first_run: usize, name: &[u8]) -> Option<InternalValue> {
    let found = guard(|| current.find(first_run, name, Wait::Always)).ok().flatten();
    found.filter(|found| !found.is_tombstone())
}

/// What a merge frees by dropping an entry.
fn merged_bytes(entry: &InternalValue) -> u64 {
    let in_blob_file = blob_pointer::pointer_of(entry).map_or(0, |pointer| pointer.bytes);
    ENTRY_BYTES + (entry.key.user_key.len() + entry.value.len()) as u64 + in_blob_file
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use tempfile::TempDir;

    use super::*;
    use crate::base::testing::directory;
    use crate::tables::tree::RUNS_MAX;

    fn new_tables() -> (TempDir, Tables) {
        let dir = directory();
        let tables = Tables::open(dir.path(), 1 << 20).expect("new");
        (dir, tables)
    }

    /// Flushes incompressible values of this length. A length of 0 removes the names.
    fn write(tables: &Tables, numbers: impl Iterator<Item = u32>, length: usize) {
        let items = numbers.map(|number| {
            let mut stored = vec![0; length];
            getrandom::fill(&mut stored).expect("random bytes");
            let name = Bytes::copy_from_slice(&number.to_be_bytes());
            Ok((name, (length > 0).then(|| stored.into())))
        });
        tables.flush(items).expect("flushed");
    }

    fn is_worth_a_merge(tables: &Tables) -> bool {
        while !tables.estimate_garbage() {}
        tables.garbage(TreeKind::Records).is_worth_a_merge()
    }

    #[test]
    #[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
    fn tables_are_written_anew_only_for_a_fifth_of_garbage_and_only_once() {
        let (_dir, tables) = new_tables();
        let tables = &tables;
        write(tables, 0..40_000, 1_000);
        write(tables, 0..5_000, 0);
        assert!(!is_worth_a_merge(tables), "more than the least, and an eighth");
        write(tables, 5_000..12_000, 1);
        assert!(is_worth_a_merge(tables));
        assert!(!tables.compact(TreeKind::Records, 1 << 20).expect("no space"));
        assert!(tables.compact(TreeKind::Records, 1 << 30).expect("merged"));
        assert!(!is_worth_a_merge(tables) && tables.disk_bytes() < 30 << 20);
        assert!((0..40_000_u32).all(|at| {
            tables
                .get(&at.to_be_bytes(), Wait::Always)
                .is_ok_and(|found| found.is_some() == (at >= 5_000))
        }));
    }

    #[test]
    #[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
    fn files_of_values_shrink_once_a_quarter_is_garbage_and_less_asks_for_no_merge_again() {
        let dir = directory();
        let tables = Tables::open_as(dir.path(), 1 << 20, true).expect("new");
        let tables = &tables;
        write(tables, 0..400, 100_000);
        for (replaced, left_mb) in [(0..80, 40), (80..200, 20), (200..400, 0)] {
            write(tables, replaced, 1);
            assert!(is_worth_a_merge(tables));
            assert!(tables.compact(TreeKind::Records, 1 << 30).expect("merged"));
            assert!(!is_worth_a_merge(tables));
            assert_eq!(tables.disk_bytes() / 1_000_000, left_mb);
        }
    }

    #[test]
    fn a_merge_for_garbage_gives_way_when_commits_wait() {
        let (_dir, tables) = new_tables();
        (0..RUNS_MAX).for_each(|_| write(&tables, 0..2, 1));
        assert!(!tables.compact(TreeKind::Records, 1 << 30).expect("stopped"));
        assert!(tables.merge().expect("merged"));
    }

    #[test]
    fn names_that_no_table_holds_leave_no_tombstones() {
        let (_dir, tables) = new_tables();
        let tables = &tables;
        write(tables, 0..1_000, 1);
        write(tables, 0..50_000, 0);
        let tombstones = tables.records.read().tree.tombstone_count();
        assert!((1_000..1_100).contains(&tombstones), "{tombstones}");
        assert!((0..1_000_u32).all(|at| tables.get(&at.to_be_bytes(), Wait::Always) == Ok(None)));
    }
}
