//! Requests about backups, and how the progress of a *job* (a backup, a verification or a restore) is shown.
//!
//! A job's tasks run in numbered stages: 0 prepares, 1 copies, 2 finishes, and 3 reads a new backup back. A
//! verification has only stage 0.

use torc_core::access::{Need, Permit, allows};
use torc_core::base::time::Wall;
use torc_core::cluster::Cluster;
use torc_core::cluster::backups::{Job, JobKind, Task};
use torc_core::cluster::ring::Wanted;
use torc_dynamodb::BackupCall;

use crate::http::api::{BackupJob, BackupJobKind, BackupJobState, BucketSettings, NewBackup, Restore, Verification};
use crate::http::encoding::dates::rfc3339;
use crate::http::reply::problem::Problem;
use crate::http::request::{Request, object};

/// A request about backups. The comments on its variants name the document that answers them.
#[derive(Clone, PartialEq, Debug)]
pub enum BackupRequest {
    /// `api::BackupStatus`.
    Show,
    /// This and the next two are answered with `api::BackupJob`.
    Begin(NewBackup),
    Verify(Verification),
    Cancel,
    /// `api::BackupsView`.
    List,
    /// `api::RestorePlan`.
    PlanRestore(Restore),
    /// `api::BackupJob`.
    Restore(Restore),
    /// A request of DynamoDB's API whose grants are checked. It has no route, and is answered in that API's form.
    OfTables(Box<BackupCall>),
}

impl BackupRequest {
    /// What the audit log adds to method and path.
    #[must_use]
    pub fn details(&self) -> String {
        match self {
            Self::Restore(restore) => format!(" {:.1000}", serde_json::json!(restore).to_string()),
            _ => String::new(),
        }
    }
}

pub(crate) fn restore(request: &Request<'_>) -> Result<Restore, Problem> {
    let restore: Restore = object::read(&request.body, "a request to restore")?;
    if restore.users {
        let _: Permit = allows(request.rights, Need::Security)?;
    }
    let flaw = if restore.backup.is_empty() {
        "'backup' is missing: give an ID, or \"latest\""
    } else if restore.all == restore.bucket.is_some() && !restore.is_users_only() {
        "give a 'bucket', or \"all\":true, or \"users\":true alone"
    } else if restore.all && restore.new_name.is_some() {
        "'as' names one bucket anew; give a 'bucket'"
    } else {
        return Ok(restore);
    };
    Err(Problem::bad_request(flaw))
}

impl Restore {
    /// True if the request asks for the backup's users, and has nothing that applies to buckets.
    #[must_use]
    pub fn is_users_only(&self) -> bool {
        let names_data = self.all || self.bucket.is_some() || self.new_name.is_some();
        let shapes_data = self.replace || self.until.is_some() || self.n.is_some() || self.placement.is_some();
        self.users && !names_data && !shapes_data
    }

    /// The replication that the request wants for the restored buckets; `None` keeps the one recorded in the backup.
    ///
    /// # Errors
    /// 400 if `n` and `placement` disagree.
    pub fn wanted(&self) -> Result<Option<Wanted>, Problem> {
        let settings = BucketSettings {
            n: self.n,
            placement: self.placement.clone(),
            ..BucketSettings::default()
        };
        let is_given = self.n.is_some() || self.placement.is_some();
        is_given.then(|| settings.wanted(Wanted::Copies(3))).transpose()
    }
}

impl BackupJob {
    /// All backup jobs that the cluster knows of, the newest first.
    #[must_use]
    pub fn all(cluster: &Cluster, now: Wall) -> Vec<Self> {
        let backups = cluster.backups();
        let running = backups.job.iter().map(|job| Self::running(job, cluster, now));
        let ended = (backups.ended.iter().rev()).map(|(job, error)| Self::ended(job, error.as_deref()));
        running.chain(ended).collect()
    }

    fn ended(job: &Job, error: Option<&str>) -> Self {
        // The stage whose records and bytes are shown.
        let copies = u8::from(job.kind != JobKind::Verification);
        let sum = |part: fn(&Task) -> u64| of_stage(job, copies).map(part).fold(0, u64::saturating_add);
        Self {
            number: job.number,
            kind: match job.kind {
                JobKind::Backup => BackupJobKind::Backup,
                JobKind::Verification => BackupJobKind::Verification,
                JobKind::Restore => BackupJobKind::Restore,
            },
            backup: job.backup.to_string(),
            state: error.map_or(BackupJobState::Done, |_| BackupJobState::Failed),
            error: error.map(str::to_owned),
            began_at: rfc3339(Wall(job.began_ms)),
            seconds: job.changed_ms.saturating_sub(job.began_ms) as f64 / 1e3,
            records: sum(|task| task.progress.records),
            bytes: sum(|task| task.progress.bytes),
            records_per_second: None,
            share_done: None,
            seconds_left: None,
            nodes: Vec::new(),
        }
    }

    fn running(job: &Job, cluster: &Cluster, now: Wall) -> Self {
        let tasks = Vec::from_iter(of_stage(job, job.stage()));
        let records = tasks.iter().map(|task| task.progress.records as f64).sum::<f64>();
        let seconds = now.0.saturating_sub(job.changed_ms) as f64 / 1e3;
        let share = share_done(&tasks);
        let is_going = records > 0.0 && seconds > 0.0;
        let working = tasks.iter().filter(|task| task.result.is_none());
        let members = working.filter_map(|task| cluster.member(task.worker?));
        Self {
            state: match (job.kind, job.stage()) {
                (JobKind::Verification, _) | (JobKind::Backup, 3) => BackupJobState::Verifying,
                (_, 0) => BackupJobState::Preparing,
                (_, 1) => BackupJobState::Copying,
                _ => BackupJobState::Finishing,
            },
            seconds: now.0.saturating_sub(job.began_ms) as f64 / 1e3,
            records_per_second: is_going.then(|| (records / seconds) as u64),
            share_done: share,
            seconds_left: (share.filter(|share| is_going && *share > 0.0))
                .map(|share| (seconds / share - seconds) as u64),
            nodes: members.map(|member| member.name.to_string()).collect(),
            ..Self::ended(job, None)
        }
    }
}

fn of_stage(job: &Job, stage: u8) -> impl Iterator<Item = &Task> {
    job.tasks.iter().filter(move |task| task.stage == stage)
}

/// The fraction of the work that is done. Tasks without an estimate cover equal ranges, so each is expected to be as
/// large as the mean of those that have ended.
fn share_done(tasks: &[&Task]) -> Option<f64> {
    let is_sample = |task: &&&Task| task.result.is_some() && task.progress.records_expected.is_none();
    let samples = Vec::from_iter(tasks.iter().filter(is_sample).map(|task| task.progress.records as f64));
    let mean = (!samples.is_empty()).then(|| samples.iter().sum::<f64>() / samples.len() as f64);
    let mut done = 0.0;
    let mut whole = 0.0;
    for Task { progress, result, .. } in tasks {
        let expected = progress.records_expected.map(|records| records as f64).or(mean);
        let records = progress.records as f64;
        done += records;
        whole += if result.is_some() {
            records
        } else {
            records.max(expected?)
        };
    }
    (whole > 0.0).then(|| done / whole)
}

#[cfg(test)]
mod tests {
    use torc_core::cluster::backups::TaskProgress;

    use super::*;

    #[test]
    fn ranges_that_have_not_begun_count_like_those_that_have_ended() {
        let task = |records, records_expected, is_done: bool| Task {
            progress: TaskProgress {
                records,
                records_expected,
                bytes: 0,
            },
            result: is_done.then(Default::default),
            ..Task::default()
        };
        let group = task(100, Some(600), false);
        let ended = task(200, None, true);
        let waiting = task(0, None, false);
        assert_eq!(share_done(&[&group, &waiting]), None);
        assert_eq!(share_done(&[&group, &ended, &waiting]), Some(0.3));
    }
}
