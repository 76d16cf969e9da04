//! Fits the tests to their machine. The integration tests include this file too.

use rustix::process::{Resource, getrlimit, setrlimit};
use tempfile::TempDir;

const MEMORY: &str = "/dev/shm";
/// Room for all tests that run at once. Docker's default of 64 MiB would make their stores full.
const MEMORY_BYTES_MIN: u64 = 1 << 30;

/// A temporary directory in memory, if the system has ample room there.
pub(crate) fn directory_in_memory() -> Option<TempDir> {
    let space = rustix::fs::statvfs(MEMORY).ok()?;
    if space.f_bavail.saturating_mul(space.f_frsize) < MEMORY_BYTES_MIN {
        return None;
    }
    TempDir::new_in(MEMORY).ok()
}

/// Raises the soft limit of open files, as a node does. The stores of all tests share it, and on macOS it is 256.
pub(crate) fn raise_files_limit() {
    let mut limit = getrlimit(Resource::Nofile);
    // macOS says that there is no hard limit, and refuses more than its OPEN_MAX.
    limit.current = limit.maximum.or(Some(10_240));
    // If the system refuses, the old limit applies.
    let _ = setrlimit(Resource::Nofile, limit);
}
