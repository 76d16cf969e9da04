//! Levels: which tables a *merge* (a compaction) takes. `lsm-tree` accepts no custom strategy, so this module steers
//! its leveled strategy through the size that each level is allowed.
//!
//! Level 0 holds flushed tables. The last level holds most records, and only there are tombstones dropped. Levels
//! between them are added from below as the tree grows.

use std::io;
use std::sync::atomic::Ordering::Relaxed;

use lsm_tree::AbstractTree;
use lsm_tree::compaction::{Choice, CompactionStrategy, Leveled, MoveDown};

use crate::tables::tree::Tree;
use crate::tables::trees::Tables;
use crate::tables::writes::merge;

/// The size of the highest intermediate level, in tables. `lsm-tree` also merges level 0 when that has this many.
/// With fewer, merges write more. With more, every scan has further runs to search.
const FIRST_TABLES: u8 = 8;
/// Takes the place of [`FIRST_TABLES`] in a tree of fewer tables than this. Such a tree is cheap to rewrite, and its
/// unmerged flushes may hold many times its size in overwritten and removed records.
const FIRST_TABLES_OF_TINY: u8 = 4;
/// A level is at most this many times as large as the one above it.
const RATIO_MAX: f32 = 10.0;
/// A ratio so large that no level ever reaches it.
const RATIO_UNBOUNDED: f32 = 1e6;
/// A tree of up to this many tables is merged as a whole to remove its garbage. An ordinary merge may read as many.
const WHOLE_TABLES_MAX: u64 = 8;
/// Multiples of the usual table size to try for the merge of a range. `lsm-tree` reads at most 50 tables of the size
/// that it writes. A table of tombstones, which are short, may overlap more than that, and then larger tables are
/// written.
const RANGE_TABLE_FACTORS: [u64; 2] = [1, 4];

impl Tree {
    /// The size of the tables that a merge writes now.
    pub(crate) fn table_bytes(&self) -> u64 {
        let version = self.read().tree.current_version();
        let merged = version.iter_levels().skip(1).flat_map(|level| level.iter());
        let sizes = merged.flat_map(|run| run.iter()).map(|table| table.metadata.file_size);
        let (all, largest) = sizes.fold((0, 0), |(all, largest), bytes| (all + bytes, bytes.max(largest)));
        self.table_sizes.of(all, largest)
    }

    /// [`Self::table_bytes`], unless small flushes have made that smaller than usual.
    pub(crate) fn full_table_bytes(&self) -> u64 {
        self.table_bytes().max(self.table_sizes.usual_bytes)
    }

    /// True if a merge of all tables is no larger than an ordinary one may be.
    pub(crate) fn is_small(&self) -> bool {
        let version = self.read().tree.current_version();
        version.iter_levels().map(|level| level.size()).sum::<u64>() <= WHOLE_TABLES_MAX * self.full_table_bytes()
    }

    /// Runs an ordinary merge, if one is due.
    pub(super) fn merge_due(&self) -> io::Result<bool> {
        Ok(self.close_gap()? || merge(self, self.leveled())?)
    }

    /// Moves a level down if the next one is empty, as merges of ranges may leave it. That writes no table. The leveled
    /// strategy would do the same once the level is full, but fails a debug assertion on an empty one.
    fn close_gap(&self) -> io::Result<bool> {
        let version = self.read().tree.current_version();
        let runs = Vec::from_iter(version.iter_levels().map(|level| level.run_count()));
        let above_gap = (1..runs.len() - 1).rfind(|level| runs[*level] == 1 && runs[level + 1] == 0);
        above_gap.map_or(Ok(false), |level| merge(self, MoveDown(level as u8, level as u8 + 1)))
    }

    /// The strategy of ordinary merges. The levels grow by equal factors up to the size that the last one has now, as
    /// with RocksDB's dynamic level sizes. With fixed sizes the level above the last may be as large as the last, and
    /// half of the tree garbage.
    fn leveled(&self) -> Leveled {
        let version = self.read().tree.current_version();
        let sizes = Vec::from_iter(version.iter_levels().skip(1).map(|level| level.size()));
        let table_bytes = self.table_bytes();
        let is_tiny = sizes.iter().sum::<u64>() < u64::from(FIRST_TABLES_OF_TINY) * table_bytes;
        let first_tables = if is_tiny { FIRST_TABLES_OF_TINY } else { FIRST_TABLES };
        Leveled::default()
            .with_table_target_size(table_bytes)
            .with_l0_threshold(first_tables)
            .with_level_ratio_policy(ratios(&sizes, u64::from(first_tables) * table_bytes))
    }
}

impl Tables {
    /// Merges one range of records into the level below, although that is not due: a table of the lowest level above
    /// the last, with the tables that it overlaps. Repeating that moves all garbage to the last level, where it is
    /// dropped.
    ///
    /// False if the tree is small enough to be merged as a whole, if no range is left that fits into `space`, or if the
    /// merge was cancelled because commits wait.
    pub(crate) fn compact_range(&self, space: u64) -> io::Result<bool> {
        let tree = &self.records;
        if self.is_damaged() {
            return Ok(false);
        } else if tree.close_gap()? {
            return Ok(true);
        }
        let Some(strategy) = next_range(tree, space) else {
            return Ok(false);
        };
        tree.control.may_wait.store(true, Relaxed);
        let merged = merge(tree, strategy);
        tree.control.may_wait.store(false, Relaxed);
        merged
    }
}

/// For each level after the first that has tables, how many times larger it may be than the one above.
fn ratios(sizes: &[u64], first_bytes: u64) -> Vec<f32> {
    let steps = sizes.iter().skip_while(|bytes| **bytes == 0).count().saturating_sub(1);
    let Some(&last_bytes) = sizes.last() else {
        return vec![RATIO_MAX];
    };
    if steps == 0 {
        return vec![RATIO_MAX];
    }
    let growth = last_bytes as f32 / first_bytes as f32;
    let ratio = growth.powf(1.0 / steps as f32).clamp(1.0, RATIO_MAX);
    let mut ratios = vec![ratio; steps - 1];
    // `lsm-tree` adds a level when the last one outgrows its allowed size. Allow it so much that this happens only once
    // all ratios have reached `RATIO_MAX`.
    ratios.push(RATIO_MAX.powi(steps as i32) / ratio.powi(steps as i32 - 1));
    ratios
}

/// A strategy under which `lsm-tree` merges one range of at most `space` bytes; `None` if the tree is small enough to
/// be merged as a whole, or if no range fits.
fn next_range(tree: &Tree, space: u64) -> Option<Leveled> {
    let index = tree.read().tree.clone();
    let version = index.current_version();
    let table_bytes = tree.table_bytes();
    if tree.is_small() {
        return None;
    }
    // With a threshold of 0 every level is allowed 0 bytes. Of levels that are equally overfull, the lowest is taken.
    let emptying = Leveled::default().with_l0_threshold(0);
    let strategies = RANGE_TABLE_FACTORS.map(|factor| emptying.clone().with_table_target_size(factor * table_bytes));
    let fits = |strategy: &Leveled| match strategy.choose(&version, index.tree_config(), &Default::default()) {
        Choice::Merge(input) => {
            let tables = version
                .iter_tables()
                .filter(|table| input.table_ids.contains(&table.id()));
            tables.map(|table| table.metadata.file_size).sum::<u64>() <= space
        }
        Choice::Move(_) => true,
        Choice::DoNothing | Choice::Drop(_) => false,
    };
    // `lsm-tree` merges no table that reaches beyond the whole level below, and would keep choosing that level for
    // ever. So the last resort empties only the first two levels.
    let from_the_top = Leveled::default()
        .with_table_target_size(table_bytes)
        .with_l0_threshold(1)
        .with_level_ratio_policy(vec![RATIO_UNBOUNDED]);
    strategies.into_iter().chain([from_the_top]).find(fits)
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use bytes::Bytes;
    use tempfile::TempDir;
    use twox_hash::XxHash3_64;

    use super::*;
    use crate::base::testing::directory;
    use crate::disk::page_cache::Wait;

    const TABLE_BYTES: u64 = 16 << 10;
    /// The names of one flush: about a table.
    const FLUSHED: u64 = 128;

    fn small_tables() -> (TempDir, Tables) {
        let dir = directory();
        let mut tables = Tables::open(dir.path(), 1 << 20).expect("new");
        tables.records.table_sizes.usual_bytes = TABLE_BYTES;
        (dir, tables)
    }

    /// Names are hashes, as those of records are.
    fn name(number: u64) -> Bytes {
        Bytes::copy_from_slice(&XxHash3_64::oneshot(&number.to_le_bytes()).to_be_bytes())
    }

    /// An incompressible value.
    fn value(number: u64) -> Bytes {
        Bytes::from_iter((0..12).flat_map(|word| name(number << 8 | word)))
    }

    /// One flush, and the merges that are due then.
    fn write(tables: &Tables, written: Range<u64>, removed: impl Iterator<Item = u64>) {
        let mut items = Vec::from_iter(written.map(|number| (name(number), Some(value(number)))));
        items.extend(removed.map(|number| (name(number), None)));
        items.sort();
        tables.flush(items.into_iter().map(Ok)).expect("flushed");
        while tables.merge().expect("merged") {}
    }

    fn fill(tables: &Tables, flushes: u64) {
        (0..flushes).for_each(|at| write(tables, at * FLUSHED..(at + 1) * FLUSHED, 0..0));
    }

    #[test]
    fn levels_grow_by_equal_factors_up_to_the_last() {
        let allowed = |sizes: &[u64]| {
            let sizes = ratios(sizes, 100).into_iter().scan(100.0, |bytes, ratio| {
                *bytes *= ratio;
                Some(bytes.round() as u64)
            });
            Vec::from_iter(sizes)
        };
        assert_eq!(allowed(&[0, 0, 0, 0]), [1_000]);
        assert_eq!(allowed(&[0, 0, 90, 400]), [1_000]);
        assert_eq!(allowed(&[0, 90, 900, 1_600]), [400, 10_000]);
        assert_eq!(allowed(&[90, 0, 900, 12_500]), [500, 2_500, 100_000]);
        assert_eq!(allowed(&[0, 90, 900, 50_000]), [1_000, 10_000]);
        assert_eq!(allowed(&[0, 90, 900, 0]), [100, 10_000]);
    }

    #[test]
    #[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
    fn a_growing_tree_gets_larger_tables_instead_of_more_and_its_merges_keep_up() {
        let (_dir, mut tables) = small_tables();
        tables.records.table_sizes.count_max = 32;
        let flushes = 200;
        fill(&tables, flushes);
        let current = tables.records.read();
        assert!(tables.disk_bytes() > 150 * TABLE_BYTES);
        assert!(current.tree.table_count() < 64, "{} tables", current.tree.table_count());
        assert!(current.unmerged < FIRST_TABLES.into());
        for number in 0..flushes * FLUSHED {
            assert_eq!(tables.get(&name(number), Wait::Always), Ok(Some(value(number))));
        }
    }

    /// A session store: each flush brings as many names as it removes. No merge for garbage gets a turn.
    #[test]
    #[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
    fn under_steady_writes_and_removals_ordinary_merges_keep_the_size_level() {
        let (_dir, tables) = small_tables();
        let live = 60;
        fill(&tables, live);
        let live_bytes = tables.disk_bytes();
        let mut most = 0;
        for at in live..5 * live {
            let oldest = (at - live) * FLUSHED;
            write(&tables, at * FLUSHED..(at + 1) * FLUSHED, oldest..oldest + FLUSHED);
            most = most.max(tables.disk_bytes());
        }
        assert!(most < live_bytes * 3 / 2, "{most} bytes for {live_bytes}");
    }

    #[test]
    #[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
    fn garbage_goes_range_by_range_where_there_is_no_space_for_a_copy_of_the_tree() {
        let (_dir, tables) = small_tables();
        let flushes = 300;
        fill(&tables, flushes);
        let names = flushes * FLUSHED;
        let full = tables.disk_bytes();
        let is_removed = |number: &u64| !number.is_multiple_of(3);
        for first in (0..names).step_by(20 * FLUSHED as usize) {
            write(&tables, 0..0, (first..first + 20 * FLUSHED).filter(is_removed));
        }
        let before = tables.disk_bytes();
        let space = full / 4;
        assert!(before > full * 3 / 4, "ordinary merges have left {before} of {full}");
        let mut ranges = 0;
        while tables.reclaim(space).expect("merged") {
            ranges += 1;
        }
        let left = tables.disk_bytes();
        assert!(ranges > 4 && left < full / 2, "{left} of {full} after {ranges} merges");
        for number in 0..names {
            let expected = (!is_removed(&number)).then(|| value(number));
            assert_eq!(tables.get(&name(number), Wait::Always), Ok(expected));
        }
    }
}
