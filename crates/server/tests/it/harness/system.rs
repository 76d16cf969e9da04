//! What tests ask of the operating system, in ways that work on both Linux and macOS.

use std::path::Path;
use std::process::Command;

use rustix::process::{Pid, Resource, getrlimit, setrlimit};

/// The resident memory of a process.
pub fn resident_kib(pid: u32) -> u64 {
    let text = describe(pid, "VmRSS:", "rss=").expect("a child of ours");
    text.trim_end_matches(" kB").parse().expect("a number")
}

/// True for a process that is gone, or that has ended and only waits for whoever has adopted it to take note.
pub fn has_ended(pid: Pid) -> bool {
    let pid = pid.as_raw_nonzero().get().cast_unsigned();
    describe(pid, "State:", "state=").is_none_or(|state| state.starts_with('Z'))
}

/// A field of Linux's `/proc/PID/status`, or elsewhere a column of `ps`. `None` if the process is gone.
fn describe(pid: u32, field: &str, column: &str) -> Option<String> {
    if cfg!(target_os = "linux") {
        let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
        let value = status.lines().find_map(|line| line.strip_prefix(field))?;
        return Some(value.trim().to_owned());
    }
    let output = Command::new("ps").args(["-o", column, "-p", &pid.to_string()]).output();
    let output = output.expect("ps starts");
    let value = String::from_utf8_lossy(&output.stdout).trim().to_owned();
    output.status.success().then_some(value)
}

pub fn make_fifo(path: &Path) {
    let status = Command::new("mkfifo").arg(path).status();
    assert!(status.expect("mkfifo starts").success());
}

/// Lets the tests of this process open as many connections as the system allows.
pub fn raise_files_limit() {
    let mut limit = getrlimit(Resource::Nofile);
    // macOS says that there is no hard limit, and refuses more than its OPEN_MAX.
    limit.current = limit.maximum.or(Some(10_240));
    // If the system refuses, the old limit applies.
    let _ = setrlimit(Resource::Nofile, limit);
}
