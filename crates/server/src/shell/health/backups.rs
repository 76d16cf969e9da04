//! Findings about backups: this node's settings, the schedule, and the last jobs.

use std::rc::Rc;
use std::time::Duration;

use tokio::time::{sleep, timeout};
use torc_core::base::time::Wall;
use torc_core::cluster::backups::{Backups, CANCELLED, JobKind};
use torc_frontends::findings::table;
use torc_frontends::http::rfc3339;

use super::{Report, now, on_thread, uptime_ms};
use crate::archive::{self, REQUEST_PATIENCE};
use crate::shell::Shell;

/// How often the key, the credentials and a folder are looked at. S3 is not asked: its requests cost money.
const LOOK_EVERY: Duration = Duration::from_secs(10);

/// Runs as long as the node, if it has a target.
pub(super) async fn watch_settings(shell: Rc<Shell>) {
    let config = &shell.common.config.backup;
    while !config.to.is_empty() {
        let own = config.clone();
        let mut looked = std::pin::pin!(on_thread(move || archive::why_unusable(&own)));
        let why = match timeout(REQUEST_PATIENCE, &mut looked).await {
            Ok(why) => why,
            Err(_) => {
                shell.health.borrow_mut().why_target_unusable = Some(format!("{} gives no answer", config.to));
                // No second thread gets stuck on a folder that hangs.
                looked.await
            }
        };
        let why = why.unwrap_or_else(|| Some("the node has no thread to look at the target".into()));
        shell.health.borrow_mut().why_target_unusable = why;
        sleep(LOOK_EVERY).await;
    }
}

pub(super) fn check(shell: &Shell, report: &mut Report) {
    let (ring, health) = (shell.common.ring(), shell.health.borrow());
    let backups = ring.cluster().backups();
    report.extend(health.why_target_unusable.as_ref().map(crate::checkup::backup_unusable));
    if let Some(why) = failure(backups, JobKind::Backup) {
        report.add(table::BACKUP_FAILED.found(format!("the last backup has failed: {why}")));
    }
    let number = |kind| backups.last(kind).map(|(job, _)| job.number);
    if let Some(why) = failure(backups, JobKind::Verification)
        && number(JobKind::Verification) > number(JobKind::Backup)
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

/// Why the last job of this kind has failed, unless an operator has called it off.
fn failure(backups: &Backups, kind: JobKind) -> Option<&str> {
    backups.last(kind)?.1.as_deref().filter(|why| *why != CANCELLED)
}
