//! Findings about backups: this node's settings, the schedule, and the last jobs.

use std::rc::Rc;
use std::time::Duration;

use tokio::time::{sleep, timeout};
use torc_backup::save;
use torc_core::base::time::Wall;
use torc_core::cluster::backups::{Backups, CANCELLED, JobKind};
use torc_frontends::findings::table;
use torc_frontends::http::rfc3339;

use super::{Report, now, on_thread, uptime_ms};
use crate::archive::{self, REQUEST_PATIENCE};
use crate::checkup::backup_unusable;
use crate::config::BackupConfig;
use crate::shell::Shell;

/// How often the key, the credentials and a folder are looked at.
const LOOK_EVERY: Duration = Duration::from_secs(10);
/// The target is asked what could not be deleted only at so many looks after a backup: requests to S3 cost money.
const LOOKS_AFTER_A_BACKUP: u32 = 6;

/// What the last look at the target has found.
#[derive(Clone, Debug, Default)]
pub(super) struct Target {
    why_unusable: Option<String>,
    why_undeleted: Option<String>,
}

/// Runs as long as the node, if it has a target.
pub(super) async fn watch_target(shell: Rc<Shell>) {
    let config = &shell.common.config.backup;
    let (mut last_backup, mut looks_left) = (None, 0_u32);
    while !config.to.is_empty() {
        let ring = shell.common.ring();
        let ended = ring
            .cluster()
            .backups()
            .last(JobKind::Backup)
            .map(|(job, _)| job.number);
        let is_new = std::mem::replace(&mut last_backup, ended) != ended;
        looks_left = if is_new {
            LOOKS_AFTER_A_BACKUP
        } else {
            looks_left.saturating_sub(1)
        };
        let folder = (looks_left > 0).then(|| save::folder_of(ring.cluster()));
        let (own, before) = (config.clone(), shell.health.borrow().target.clone());
        let mut looked = std::pin::pin!(on_thread(move || look(&own, folder, before)));
        let found = match timeout(6 * REQUEST_PATIENCE, &mut looked).await {
            Ok(found) => found,
            Err(_) => {
                shell.health.borrow_mut().target.why_unusable = Some(format!("{} gives no answer", config.to));
                // No second thread gets stuck on a folder that hangs.
                looked.await
            }
        };
        shell.health.borrow_mut().target = found.unwrap_or_else(|| Target {
            why_unusable: Some("the node has no thread to look at the target".into()),
            why_undeleted: None,
        });
        sleep(LOOK_EVERY).await;
    }
}

/// With the cluster's folder, it also reads the note of what could not be deleted there.
fn look(config: &BackupConfig, folder: Option<String>, before: Target) -> Target {
    let why_unusable = archive::why_unusable(config);
    let folder = folder.filter(|_| why_unusable.is_none());
    let note = folder.and_then(|folder| archive::block_on(archive::undeleted(config, &folder)).ok());
    Target {
        why_unusable,
        why_undeleted: note.unwrap_or(before.why_undeleted),
    }
}

pub(super) fn check(shell: &Shell, report: &mut Report) {
    let (ring, health) = (shell.common.ring(), shell.health.borrow());
    let backups = ring.cluster().backups();
    report.extend(health.target.why_unusable.as_ref().map(backup_unusable));
    if let Some(why) = &health.target.why_undeleted {
        report.add(table::BACKUP_UNDELETED.found(format!("old files of backups can't be deleted: {why}")));
    }
    if let Some(why) = failure(backups, JobKind::Backup) {
        report.add(table::BACKUP_FAILED.found(format!("the last backup has failed: {why}")));
    }
    if let Some(why) = failure(backups, JobKind::Verification)
        && !has_good_backup_since_verification(backups)
    {
        report.add(table::BACKUP_FAILED.found(format!("the last verification of a backup has failed: {why}")));
    }
    let config = &shell.common.config.backup;
    let why_not = health.why_no_backup.as_ref();
    if why_not.is_some() || backups.is_overdue(config.every_ms(), now(shell).wall.0, uptime_ms(shell)) {
        let last = match &backups.last_good {
            Some((_, began_ms)) => format!("the last good one began at {}", rfc3339(Wall(*began_ms))),
            None => "there is no good one yet".into(),
        };
        let why = why_not.map_or_else(String::new, |why| format!("; this node can't begin it: {why}"));
        let cause = format!(
            "a backup is overdue: one is due every {} h, and {last}{why}",
            config.every_hours
        );
        report.add(table::BACKUP_OVERDUE.found(cause));
    }
}

/// Only the last backup's number is known, so after a failed one the dates have to tell.
fn has_good_backup_since_verification(backups: &Backups) -> bool {
    match (backups.last(JobKind::Backup), backups.last(JobKind::Verification)) {
        (Some((backup, None)), Some((check, _))) => backup.number > check.number,
        (_, Some((check, _))) => (backups.last_good.as_ref()).is_some_and(|(_, began_ms)| *began_ms > check.began_ms),
        (_, None) => true,
    }
}

/// Why the last job of this kind has failed, unless an operator has called it off.
fn failure(backups: &Backups, kind: JobKind) -> Option<&str> {
    backups.last(kind)?.1.as_deref().filter(|why| *why != CANCELLED)
}
