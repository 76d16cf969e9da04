//! Nodes of a development cluster that its supervisor did not start: by hand after one had died, or by a supervisor
//! that was killed. The lock of a node's data directory says which process has it open.

use std::fs::{File, TryLockError};
use std::path::Path;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process, test_kill_process};

const POLL: Duration = Duration::from_millis(50);

/// The process that has a node's data directory open.
pub(crate) fn holder(dir: &Path) -> Option<Pid> {
    let path = dir.join("lock");
    let text = std::fs::read_to_string(&path).ok()?;
    let pid = Pid::from_raw(text.trim().strip_prefix("process ")?.parse().ok()?)?;
    // The lock file outlives its process. If that process is gone, the lock is not even tested: a node that starts may
    // want to take it at this moment.
    test_kill_process(pid).ok()?;
    // Another process may have the pid by now, but not the lock.
    match File::open(&path).ok()?.try_lock_shared() {
        Err(TryLockError::WouldBlock) => Some(pid),
        Ok(()) | Err(TryLockError::Error(_)) => None,
    }
}

/// Asks the process to stop, waits until the directory is free, and kills it if that takes too long.
pub(crate) fn end(dir: &Path, pid: Pid, time_max: Duration) {
    let _ = kill_process(pid, Signal::TERM);
    let give_up = Instant::now() + time_max;
    while holder(dir) == Some(pid) {
        if Instant::now() > give_up {
            let _ = kill_process(pid, Signal::KILL);
            return;
        }
        std::thread::sleep(POLL);
    }
}
