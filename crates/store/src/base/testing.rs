//! What the unit tests of all layers share.

use tempfile::TempDir;

pub(crate) const SALT: u64 = 0x5a17_5a17_5a17_5a17;

/// A temporary directory, in memory if possible: opening a store syncs, and tests open many.
pub(crate) fn directory() -> TempDir {
    let in_memory = tempfile::tempdir_in("/dev/shm");
    in_memory.or_else(|_| tempfile::tempdir()).expect("writable")
}
