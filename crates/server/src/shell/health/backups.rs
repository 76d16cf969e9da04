//! Findings (problems shown to operators, with remedies) about backups: this node's settings, the target that holds the
//! backups, the schedule, and the last backup and verification.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};
use torc_backup::{Error, save};
use torc_core::base::time::Wall;
use torc_core::cluster::Cluster;
use torc_core::cluster::backups::{Backups, JobKind};
use torc_frontends::findings::table;
use torc_frontends::http::api::Finding;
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
/// A folder with many files is read less often: the pause is so many times as long as the last reading took.
const PAUSE_PER_READING: u32 = 20;

/// Checks the backup target periodically, until the node stops. Returns at once if no target is configured.
pub(super) async fn watch_target(shell: Rc<Shell>) {
    let config = &shell.shared.config.backup;
    let mut last_backup = None;
    let mut checks = 0;
    let mut rests_until = Instant::now();
    while !config.to.is_empty() {
        let cluster = Arc::clone(shell.shared.ring().cluster());
        let ended = cluster.backups().last(JobKind::Backup).map(|(job, _)| job.number);
        checks = if std::mem::replace(&mut last_backup, ended) == ended {
            checks + 1
        } else {
            0
        };
        let began = Instant::now();
        let is_due = checks < CHECKS_AFTER_A_BACKUP || checks % CHECKS_BETWEEN_REQUESTS == 0;
        let is_cheap = config.s3().is_none() && began >= rests_until;
        let reads = is_due || is_cheap || shell.health.borrow().target.why_unreadable.is_some();
        let mut checking = std::pin::pin!(check_target(&shell, reads.then_some(cluster)));
        if timeout(6 * REQUEST_TIME_MAX, &mut checking).await.is_err() {
            shell.health.borrow_mut().target.why_unusable = Some(format!("{} gives no answer", config.to));
            // Keep waiting for this check, so that no second thread gets stuck on a folder that hangs.
            checking.await;
        } else if reads {
            rests_until = began + PAUSE_PER_READING * began.elapsed();
        }
        sleep(CHECK_EVERY).await;
    }
}

/// A check of the last good backup out of turn, for `torc doctor`: S3 may not have been asked for minutes. The check
/// blocks. It is skipped if the node's status has a finding on the target already.
pub(super) fn check_anew(shell: &Shell) -> impl FnOnce() -> Option<Finding> + Send + use<> {
    let config = shell.shared.config.backup.clone();
    let cluster = Arc::clone(shell.shared.ring().cluster());
    let known = shell.health.borrow().target.clone();
    move || {
        let (last_good, _) = cluster.backups().last_good.as_ref()?;
        let is_lost = known.lost.is_some_and(|(id, _)| id == *last_good);
        if is_lost || known.why_unusable.is_some() || known.why_unreadable.is_some() {
            return None;
        }
        // A target that fails or hangs is reported by the doctor's probe.
        let reading = async {
            let read = timeout(REQUEST_TIME_MAX, read(&config, &cluster)).await;
            read.unwrap_or_else(|_| Ok(BackupTargetHealth::default()))
        };
        let (id, why) = archive::block_on(reading).ok()?.lost?;
        Some(lost(&id, &why))
    }
}

fn lost(id: &str, why: &str) -> Finding {
    table::BACKUP_LOST.found(format!("the last good backup, {id}, may not restore: {why}"))
}

/// Checks the key and the credentials. If `cluster` is given, also checks that the target has its last good backup.
async fn check_target(shell: &Shell, cluster: Option<Arc<Cluster>>) {
    let config = shell.shared.config.backup.clone();
    let cluster = cluster.filter(|cluster| cluster.backups().last(JobKind::Backup).is_some());
    let work = move || match archive::why_unusable(&config) {
        Some(why) => Err(why),
        None => Ok(cluster.map(|cluster| archive::block_on(read(&config, &cluster)))),
    };
    let found = on_thread(work).await;
    let found = found.unwrap_or_else(|| Err("the node has no thread to look at the target".into()));
    let target = &mut shell.health.borrow_mut().target;
    target.why_unusable = found.as_ref().err().cloned();
    match found.ok().flatten() {
        Some(Ok(read)) => *target = read,
        Some(Err(error)) => target.why_unreadable = Some(error.to_string()),
        None => {}
    }
}

async fn read(config: &BackupConfig, cluster: &Cluster) -> torc_backup::Result<BackupTargetHealth> {
    let archive = archive::open_aside(config).await?;
    let folder = save::folder_of(cluster);
    let mut health = BackupTargetHealth {
        why_undeleted: archive.undeleted(&folder).await?,
        ..BackupTargetHealth::default()
    };
    if let Some((id, _)) = &cluster.backups().last_good {
        match archive.checked_manifest(&folder, id).await {
            Ok(manifest) => health.partial = Some((Arc::clone(id), manifest.partial)),
            Err(error @ Error::Target(_)) => return Err(error),
            Err(why) => health.lost = Some((Arc::clone(id), why.to_string())),
        }
    }
    Ok(health)
}

pub(super) fn check(shell: &Shell, report: &mut Report) {
    let ring = shell.shared.ring();
    let health = shell.health.borrow();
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
        report.extend(of_target.or(of_jobs).map(|why| lost(id, why)));
        if let Some((checked, buckets)) = &target.partial
            && checked == id
            && !buckets.is_empty()
        {
            let buckets = buckets.join(", ");
            let cause = format!("the last good backup, {id}, has {buckets} as one data centre held them");
            report.add(table::BACKUP_PARTIAL.found(cause));
        }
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
