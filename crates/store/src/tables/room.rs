//! How merges make do with the room on the disk. Here `room` is what they may fill, in bytes.

use lsm_tree::AbstractTree;

use super::{Tables, Tree};

/// The size of merged tables and of files with separated values.
const FILE_BYTES: u64 = 64 << 20;
/// Of merged tables a merge reads one, and the ten or so of the next level that overlap it.
const MERGED_BYTES_MAX: u64 = 16 * FILE_BYTES;

impl Tables {
    /// What is free on their file system, if it says.
    pub fn free_bytes(&self) -> Option<u64> {
        let stat = rustix::fs::statvfs(&self.records.dir).ok()?;
        Some(stat.f_bavail.saturating_mul(stat.f_frsize))
    }

    /// What the next merge must be able to write, before it removes what it has read: all tables that were never merged and, of the
    /// others, all or about a dozen. Separated values don't count: they can stay where they are. So garbage never raises it.
    pub fn merge_bytes_max(&self) -> u64 {
        let of_one = |tree: &Tree| {
            let version = tree.read().tree.current_version();
            let merged: u64 = version.iter_levels().skip(1).map(|level| level.size()).sum();
            version.l0().size() + merged.min(MERGED_BYTES_MAX)
        };
        of_one(&self.records) + of_one(&self.facts)
    }

    /// From now on merges move only as many values out of files with garbage as fit. They get half of the room that tables don't
    /// need, because clients write meanwhile. Gives the room that is left for tables.
    pub fn fit_into(&self, room: u64) -> u64 {
        let for_values = room.saturating_sub(self.merge_bytes_max()) / 2;
        for tree in [&self.records, &self.facts] {
            let version = tree.read().tree.current_version();
            let (files, garbage) = (version.gc_stats().len() as u64, version.gc_stats().stale_bytes());
            let live = version.blob_files.on_disk_size().saturating_sub(garbage);
            let parts = live.min(files * FILE_BYTES) as f64 / for_values.max(1) as f64;
            // With more parts than files nothing is moved.
            tree.move_values_in(parts.min(files as f64 + 1.0));
        }
        room - for_values
    }
}
