//! The size of the tables that merges (compactions) write, which grows with the LSM tree.

/// The size of the files that hold long values outside the tables, and the least size of merged tables.
pub(super) const FILE_BYTES: u64 = 64 << 20;
/// Merged tables grow to at most this many times their least size.
const TABLE_FACTOR_MAX: u64 = 16;

/// How large merged tables are. `lsm-tree` compares all tables of a level with one another for each merge, and scans
/// wait meanwhile. So a large tree gets larger tables instead of more.
#[derive(Clone, Copy)]
pub(super) struct TableSizes {
    pub least_bytes: u64,
    /// The size of tables doubles whenever a tree would have more tables than this.
    pub count_max: u64,
}

impl Default for TableSizes {
    fn default() -> Self {
        Self {
            least_bytes: FILE_BYTES,
            count_max: 4_096,
        }
    }
}

impl TableSizes {
    /// The size of new tables. A merge reads at most 50 tables of the size that it writes. So in a tree that has
    /// shrunk, the size stays at a quarter of the largest table until that is gone.
    pub(super) fn of(self, tree_bytes: u64, largest_bytes: u64) -> u64 {
        let for_count = tree_bytes
            .div_ceil(self.count_max * self.least_bytes)
            .next_power_of_two();
        let for_largest = 1 << (largest_bytes / self.least_bytes / 4).max(1).ilog2();
        self.least_bytes * for_count.max(for_largest).min(TABLE_FACTOR_MAX)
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
}
