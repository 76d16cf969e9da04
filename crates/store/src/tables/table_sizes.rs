//! The size of the tables that merges (compactions) write. It follows the size of flushes, and grows with the LSM tree.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

/// The size of blob files, and the usual size of merged tables.
pub(super) const FILE_BYTES: u64 = 64 << 20;
/// Merged tables are at most this many times smaller or larger than usual.
const TABLE_FACTOR_MAX: u64 = 16;
/// A table has up to this many flushes.
const TABLE_FLUSHES: u64 = 2;

/// How large merged tables are. Every few flushes rewrite the whole first level, which has eight tables. So small
/// flushes get small tables. `lsm-tree` compares all tables of a level with one another for each merge, and scans wait
/// meanwhile. So a large tree gets larger tables instead of more.
pub(super) struct TableSizes {
    pub usual_bytes: u64,
    /// The size of tables doubles whenever a tree would have more tables than this.
    pub count_max: u64,
    /// The size of the largest recent flush.
    flush_bytes: AtomicU64,
}

impl Default for TableSizes {
    fn default() -> Self {
        Self {
            usual_bytes: FILE_BYTES,
            count_max: 4_096,
            flush_bytes: AtomicU64::new(u64::MAX),
        }
    }
}

impl TableSizes {
    /// A few short flushes, as after a start, change little.
    pub(super) fn on_flushed(&self, bytes: u64) {
        let before = self.flush_bytes.load(Relaxed).min(self.usual_bytes / TABLE_FLUSHES);
        self.flush_bytes.store(bytes.max(before / 4 * 3), Relaxed);
    }

    /// The size of new tables. A merge reads at most 50 tables of the size that it writes. So in a tree that has
    /// shrunk, the size stays at a quarter of the largest table until that is gone.
    pub(super) fn of(&self, tree_bytes: u64, largest_bytes: u64) -> u64 {
        let least_bytes = self.usual_bytes / TABLE_FACTOR_MAX;
        let flushes_bytes = self.flush_bytes.load(Relaxed).saturating_mul(TABLE_FLUSHES);
        let for_flushes = flushes_bytes
            .min(self.usual_bytes)
            .div_ceil(least_bytes)
            .next_power_of_two();
        let for_count = tree_bytes.div_ceil(self.count_max * least_bytes).next_power_of_two();
        let for_largest = 1 << (largest_bytes / least_bytes / 4).max(1).ilog2();
        least_bytes * for_flushes.max(for_count).max(for_largest).min(TABLE_FACTOR_MAX.pow(2))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tables_double_with_the_tree_and_shrink_only_as_the_large_ones_go() {
        let mebibytes =
            |tree_gib: u64, largest_mib: u64| TableSizes::default().of(tree_gib << 30, largest_mib << 20) >> 20;
        assert_eq!(
            [0, 256, 257, 1_000, 100_000].map(|gib| mebibytes(gib, 65)),
            [64, 64, 128, 256, 1_024]
        );
        assert_eq!([1_025, 257].map(|largest_mib| mebibytes(10, largest_mib)), [256, 64]);
    }

    #[test]
    fn tables_shrink_slowly_with_the_flushes_and_grow_at_once() {
        let sizes = TableSizes::default();
        let mebibytes_after = |flushes: usize, kib: u64, tree_gib: u64| {
            (0..flushes).for_each(|_| sizes.on_flushed(kib << 10));
            sizes.of(tree_gib << 30, 0) >> 20
        };
        assert_eq!(mebibytes_after(2, 1, 1), 64);
        assert_eq!(mebibytes_after(20, 4_000, 1), 8);
        assert_eq!(mebibytes_after(20, 800, 1), 4);
        assert_eq!(mebibytes_after(1, 800, 25), 8);
        assert_eq!(mebibytes_after(1, 50_000, 1), 64);
    }
}
