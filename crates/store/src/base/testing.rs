//! What the unit tests of all layers share.

use tempfile::TempDir;

use crate::base::test_machine::{directory_in_memory, raise_files_limit};

pub(crate) const SALT: u64 = 0x5a17_5a17_5a17_5a17;

/// A temporary directory, in memory if possible: opening a store syncs, and tests open many.
pub(crate) fn directory() -> TempDir {
    raise_files_limit();
    directory_in_memory().unwrap_or_else(|| tempfile::tempdir().expect("writable"))
}
