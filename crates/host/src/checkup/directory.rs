//! The checks of the data directory and of the disk below it. Each problem is returned as a finding: its kind, from
//! `table`, with its cause and its remedy.

use std::fs::{File, TryLockError};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use torc_frontends::findings::table;
use torc_frontends::http::api::Finding;

use crate::config::{Config, Storage};
use crate::data_dir::owners;

pub(super) fn check(config: &Config) -> Vec<Finding> {
    let dir = config.dir.display();
    let there = nearest_existing(&config.dir);
    let unwritable = || {
        let error = tempfile::tempfile_in(there).and_then(|file| file.sync_all()).err()?;
        let cause = format!(
            "cannot write to {}, for the data directory {dir}: {error}",
            there.display()
        );
        Some(table::DIRECTORY_UNUSABLE.found(cause))
    };
    let problem = owners::barred_file(config).or_else(|| config.migration_problem(None, None));
    let problem = problem.or_else(|| config.directory_problem());
    let unopened = problem.map(|problem| table::DIRECTORY_UNUSABLE.found(problem.to_string()));
    let kind = if config.storage == Storage::Disk {
        unsuitable_kind(there)
    } else {
        None
    };
    let unsuitable = kind.map(|kind| table::DISK_UNSUITABLE.found(format!("{dir} is on {kind}")));
    let findings = [unopened.or_else(unwritable), unsuitable, check_backup_disk(config)];
    findings.into_iter().flatten().collect()
}

/// A finding if the folder of backups is on the data's file system, as it also is when its own is not mounted.
fn check_backup_disk(config: &Config) -> Option<Finding> {
    let folder = Path::new(&config.backup.to);
    if config.backup.s3().is_some() {
        return None;
    }
    let device = |path: &Path| Some(path.metadata().ok()?.dev());
    let is_shared = device(folder)? == device(nearest_existing(&config.dir.join("store")))?;
    let cause = format!("the backups in {} are on the same disk as the data", folder.display());
    is_shared.then(|| table::BACKUP_ON_DATA_DISK.found(cause))
}

/// Checks the free disk space for a node that is not running. A running node knows its needs better.
pub(super) fn check_space(config: &Config) -> Option<Finding> {
    let disk = rustix::fs::statvfs(nearest_existing(&config.dir)).ok()?;
    let free = disk.f_bavail.saturating_mul(disk.f_frsize);
    let needed = config.free_space_min.0;
    match low_space(free, needed, 0)? {
        low if free < needed => Some(table::DISK_FULL.found(low.cause)),
        low => Some(low),
    }
}

/// A finding if the free space is less than twice `needed_bytes` plus a tenth of the data.
pub fn low_space(free_bytes: u64, needed_bytes: u64, data_bytes: u64) -> Option<Finding> {
    let free = free_bytes >> 20;
    let needed = needed_bytes >> 20;
    let cause = format!("{free} MiB are free on the disk, and below {needed} MiB values are refused");
    // A store that has not measured its disk yet reports a need of 0.
    let is_low = needed_bytes > 0 && free_bytes < needed_bytes.saturating_mul(2).saturating_add(data_bytes / 10);
    is_low.then(|| table::DISK_LOW.found(cause))
}

/// True while a process has the store open.
pub fn is_locked(dir: &Path) -> bool {
    File::open(dir.join("lock")).is_ok_and(|lock| matches!(lock.try_lock_shared(), Err(TryLockError::WouldBlock)))
}

/// The directory, or the one in which the node will make it.
fn nearest_existing(dir: &Path) -> &Path {
    dir.ancestors().find(|it| it.exists()).unwrap_or(Path::new("."))
}

/// The name of the directory's file system, if that is unsuitable. The magic numbers are those of statfs(2).
#[cfg(target_os = "linux")]
fn unsuitable_kind(dir: &Path) -> Option<&'static str> {
    match rustix::fs::statfs(dir).ok()?.f_type as u32 {
        0x0102_1994 | 0x8584_58f6 => Some("a file system in memory, whose data are lost when the machine restarts"),
        0x6969 | 0xff53_4d42 | 0xfe53_4d42 => Some("NFS or SMB, whose locks and syncs the store can't rely on"),
        _ => None,
    }
}

#[cfg(not(target_os = "linux"))]
fn unsuitable_kind(_: &Path) -> Option<&'static str> {
    None
}
