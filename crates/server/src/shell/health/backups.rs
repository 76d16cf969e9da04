//! Findings (problems shown to operators, with remedies) about backups: this node's settings, the target that holds the
//! backups, the schedule, and the last backup and verification.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{sleep, timeout};
use torc_backup::{Error, save};
use torc_core::base::time::Wall;
use torc_core::cluster::Cluster;
use torc_core::cluster::backups::{Backups, JobKind};
use torc_frontends::findings::table;
use torc_frontends::http::rfc3339;
use torc_host::archive::{self, REQUEST_TIME_MAX};
use torc_host::checkup::backup_unusable;
use torc_host::config::BackupConfig;

use super::{Report, now, on_thread, uptime_ms};
use crate::shell::state::Shell;
use crate::shell::state::health::BackupTargetHealth;

/// How often the key, the credentials and a target that is a folder are checked.
const CHECK_EVERY: Duration = Duration::from_secs(10);
/// Requests to S3 cost money. So S3 is asked at each check for a minute after a backup, and then only at every
/// `CHECKS_BETWEEN_REQUESTS`th.
const CHECKS_AFTER_A_BACKUP: u64 = 6;
const CHECKS_BETWEEN_REQUESTS: u64 = 60;

/// Checks the backup target periodically, until the node stops. Returns at once if no target is configured.
pub(super) async fn watch_target(shell: Rc<Shell>) {
    let config = &shell.shared.config.backup;
    let (mut last_backup, mut checks) = (None, 0);
    while !config.to.is_empty() {
        let cluster = Arc::clone(shell.shared.ring().cluster());
        let ended = cluster.backups().last(JobKind::Backup).map(|(job, _)| job.number);
        checks = if std::mem::replace(&mut last_backup, ended) == ended {
            checks + 1
        } else {
            0
        };
        let (own, before) = (config.clone(), shell.health.borrow().target.clone());
        let is_due = checks < CHECKS_AFTER_A_BACKUP || checks % CHECKS_BETWEEN_REQUESTS == 0;
        let reads = ended.is_some() && (is_due || config.s3().is_none() || before.why_unreadable.is_some());
        let mut checking = std::pin::pin!(on_thread(move || before.check(&own, reads.then_some(&cluster))));
        let found = match timeout(6 * REQUEST_TIME_MAX, &mut checking).await {
            Ok(found) => found,
            Err(_) => {
                shell.health.borrow_mut().target.why_unusable = Some(format!("{} gives no answer", config.to));
                // Keep waiting for this check, so that no second thread gets stuck on a folder that hangs.
                checking.await
            }
        };
        shell.health.borrow_mut().target = found.unwrap_or_else(|| BackupTargetHealth {
            why_unusable: Some("the node has no thread to look at the target".into()),
            ..BackupTargetHealth::default()
        });
        sleep(CHECK_EVERY).await;
    }
}

impl BackupTargetHealth {
    /// Checks the key and the credentials. If `cluster` is given, also checks that the target has its last good backup.
    /// It may block.
    fn check(mut self, config: &BackupConfig, cluster: Option<&Arc<Cluster>>) -> Self {
        self.why_unusable = archive::why_unusable(config);
        if let Some(cluster) = cluster.filter(|_| self.why_unusable.is_none()) {
            let read = archive::block_on(self.read(config, cluster));
            self.why_unreadable = read.err().map(|error| error.to_string());
        }
        self
    }

    async fn read(&mut self, config: &BackupConfig, cluster: &Cluster) -> torc_backup::Result<()> {
        let (archive, folder) = (archive::open_aside(config).await?, save::folder_of(cluster));
        self.why_undeleted = archive.undeleted(&folder).await?;
        let Some((id, _)) = &cluster.backups().last_good else {
            return Ok(());
        };
        let known = self.opened.as_ref().map(|(path, _)| &**path);
        let Some(path) = archive.locate(&folder, id, known).await? else {
            self.lost = Some((Arc::clone(id), format!("it is not at {}", config.to)));
            return Ok(());
        };
        // A manifest may have megabytes, so it is read again only if the keys may have changed.
        let opening = (path, config.key_file.metadata().and_then(|keys| keys.modified()).ok());
        let mut why = None;
        if self.opened.as_ref() != Some(&opening) {
            match archive.manifest(&opening.0, true).await {
                Ok(_) => self.opened = Some(opening),
                Err(error @ Error::Target(_)) => return Err(error),
                Err(error) => why = Some(error.to_string()),
            }
        }
        self.lost = why.map(|why| (Arc::clone(id), why));
        Ok(())
    }
}

pub(super) fn check(shell: &Shell, report: &mut Report) {
    let (ring, health) = (shell.shared.ring(), shell.health.borrow());
    let backups = ring.cluster().backups();
    let target = &health.target;
    report.extend(
        target
            .why_unusable
            .as_ref()
            .or(target.why_unreadable.as_ref())
            .map(backup_unusable),
    );
    if let Some((id, _)) = &backups.last_good {
        let of_target = target
            .lost
            .as_ref()
            .filter(|(lost, _)| lost == id)
            .map(|(_, why)| &**why);
        let of_jobs = backups
            .needs_full
            .then_some("a job has found a file at the target damaged or missing");
        let lost = |why| table::BACKUP_LOST.found(format!("the last good backup, {id}, may not restore: {why}"));
        report.extend(of_target.or(of_jobs).map(lost));
    }
    if let Some(why) = &target.why_undeleted {
        report.add(table::BACKUP_UNDELETED.found(format!("old files of backups can't be deleted: {why}")));
    }
    if let Some((_, why)) = backups.failure(JobKind::Backup) {
        report.add(table::BACKUP_FAILED.found(format!("the last backup has failed: {why}")));
    }
    if let Some((_, why)) = backups.failure(JobKind::Verification)
        && !has_good_backup_since_verification(backups)
    {
        report.add(table::BACKUP_FAILED.found(format!("the last verification of a backup has failed: {why}")));
    }
    let config = &shell.shared.config.backup;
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

/// True if a good backup is newer than the last verification. Only the last backup's job number is known, so if that
/// one has failed, the dates are compared.
fn has_good_backup_since_verification(backups: &Backups) -> bool {
    match (backups.last(JobKind::Backup), backups.last(JobKind::Verification)) {
        (Some((backup, None)), Some((check, _))) => backup.number > check.number,
        (_, Some((check, _))) => (backups.last_good.as_ref()).is_some_and(|(_, began_ms)| *began_ms > check.began_ms),
        (_, None) => true,
    }
}
