//! Metrics of backups. They describe the cluster, so all nodes show the same.

use torc_core::cluster::backups::JobKind;
use torc_frontends::http::api::BackupJob;

use crate::shell::measures::exposition::Exposition;
use crate::shell::shared::SharedState;

const KINDS: [(JobKind, &str); 3] = [
    (JobKind::Backup, "backup"),
    (JobKind::Verification, "verification"),
    (JobKind::Restore, "restore"),
];

pub(super) fn backups(shared: &SharedState, exposition: &mut Exposition) {
    let ring = shared.ring();
    let backups = ring.cluster().backups();
    let by_kind = |is_so: &dyn Fn(JobKind) -> bool| {
        Vec::from(KINDS.map(|(kind, name)| (vec![("kind", name.into())], f64::from(u8::from(is_so(kind))))))
    };
    exposition.gauge(
        "torc_backup_last_success_timestamp_seconds",
        "When the last backup began that was whole and verified; 0 if there is none",
        backups
            .last_good
            .as_ref()
            .map_or(0.0, |(_, began_ms)| *began_ms as f64 / 1e3),
    );
    exposition.gauge(
        "torc_backup_interval_seconds",
        "How often backups are to begin; 0 if only on request",
        (shared.config.backup.every_hours * 3_600) as f64,
    );
    exposition.gauges(
        "torc_backup_job_running",
        "1 while a job of this kind runs",
        by_kind(&|kind| backups.job.as_ref().is_some_and(|job| job.kind == kind)),
    );
    exposition.gauges(
        "torc_backup_job_failed",
        "1 if the last job of this kind has failed or was cancelled",
        by_kind(&|kind| backups.last(kind).is_some_and(|(_, error)| error.is_some())),
    );
    let jobs = BackupJob::all(ring.cluster(), shared.clock.now().wall);
    exposition.gauge(
        "torc_backup_job_bytes",
        "Bytes that the running or last job has written to the target, or read from it",
        jobs.first().map_or(0.0, |job| job.bytes as f64),
    );
}
