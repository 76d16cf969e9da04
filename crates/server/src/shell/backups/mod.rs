//! A node's part in backups, verifications and restores. Each is a *job* in the cluster's replicated state, one at a
//! time, and consists of tasks that nodes claim and run. This module begins the backups that are due, and does what
//! `Job::duty` tells this node to do next. The *target* is the folder or S3 bucket that holds the backups.

mod requests;
mod tables;
mod tasks;
mod worker_thread;

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{sleep, timeout};
use torc_backup::{Worker, restore, save};
use torc_core::base::time::Wall;
use torc_core::cluster::Cluster;
use torc_core::cluster::backups::{Job, JobKind, Schedule};
use torc_core::orders::BackupDuty;
use torc_frontends::http::api::NewBackup;
use torc_host::archive;

use crate::shell::admin::decisions::drive_by_ring;
use crate::shell::state::Shell;
pub use requests::answer;

/// How long other nodes may go on uploading after a job has ended: they need a moment to learn of the end.
const UPLOADS_END_WITHIN: Duration = Duration::from_secs(2);

/// Begins scheduled backups and takes part in every job, until the node stops.
pub async fn drive(shell: Rc<Shell>) {
    let mut rings = shell.shared.rings();
    let mut schedule = Schedule::default();
    while !shell.shared.is_draining() {
        let cluster = cluster(&shell);
        let now = shell.shared.clock.time();
        let is_due = schedule.is_due(cluster.backups(), shell.shared.config.backup.every_ms(), now_ms(&shell));
        let is_turn = schedule.is_turn(now, is_due, &cluster, shell.shared.id, is_leading(&shell));
        if !is_due {
            shell.health.borrow_mut().why_no_backup = None;
        }
        if let Some(job) = &cluster.backups().job {
            if job.kind == JobKind::Backup {
                schedule.on_backup(cluster.backups(), expires_old_backups(&shell, job));
            }
            follow(&shell, job).await;
            discard_tables_if_failed(&shell, job).await;
            tokio::task::spawn_local(discard_files(Rc::clone(&shell), job.number));
            continue;
        }
        // Wait for readiness: the node's other Raft groups may still be electing their leaders.
        let is_ready = || shell.engine.borrow().node().readiness().is_ok();
        if is_turn
            && is_ready()
            && let Err(problem) = requests::begin_backup(&shell, NewBackup::default(), |_| {}).await
        {
            schedule.on_failure(now);
            let before = shell.health.borrow_mut().why_no_backup.replace(problem.message.clone());
            if before.as_ref() != Some(&problem.message) {
                tracing::warn!(why = problem.message, "the backup that is due can't begin");
            }
        }
        drop(timeout(Duration::from_secs(1), rings.changed()).await);
    }
}

/// False for a backup that suspends retention, as those do that DynamoDB's API begins.
fn expires_old_backups(shell: &Shell, job: &Job) -> bool {
    let keeps_all = serde_json::from_slice::<save::BackupPlan>(&job.plan).is_ok_and(|plan| plan.keep_ms == 0);
    !keeps_all || shell.shared.config.backup.keep_days == 0
}

/// Takes part in a job until it ends.
async fn follow(shell: &Shell, begun: &Job) {
    let settings = requests::fingerprint(shell).await.unwrap_or_else(|problem| {
        tracing::warn!(why = problem.message, "this node takes no part in the job");
        // A node claims tasks only if the fingerprint (hash) of its target and key equals the job's, so use one that
        // differs.
        !begun.settings
    });
    let duty = || BackupDuty::new(begun.number, settings, || Wall(now_ms(shell)));
    while let Some(task) = drive_by_ring(shell, duty()).await {
        tasks::run(shell, &cluster(shell), begun.number, task).await;
    }
}

/// Cleans up after a failed restore. The hidden buckets that it has loaded into are dropped when the job ends, but its
/// DynamoDB tables lie in the bucket that all tables share, so one node must delete them.
async fn discard_tables_if_failed(shell: &Shell, job: &Job) {
    let has_tables = serde_json::from_slice::<restore::RestorePlan>(&job.plan).is_ok_and(|plan| plan.has_tables());
    let has_failed =
        |(ended, error): &(Job, Option<_>)| ended.number == job.number && error.is_some() && is_cleaner(shell, ended);
    if has_tables && cluster(shell).backups().ended.iter().any(has_failed) {
        let number = job.number;
        let time_max = archive::REQUEST_TIME_MAX;
        let discard = async move |worker: &_| restore::discard_tables(worker, number).await;
        if let Err(error) = worker_thread::run(shell, time_max, 0, Arc::default(), discard).await {
            tracing::warn!(%error, "the tables of the failed restore take space until the next restore of tables");
        }
    }
}

/// Deletes the files of a backup that failed or was cancelled, if this node is the one chosen for that. The next backup
/// deletes any files that it misses.
async fn discard_files(shell: Rc<Shell>, number: u64) {
    let cluster = cluster(&shell);
    let Some((job, Some(_))) = cluster.backups().last(JobKind::Backup) else {
        return;
    };
    if job.number == number && job.stage() > 0 && is_cleaner(&shell, job) {
        sleep(UPLOADS_END_WITHIN).await;
        let folder = save::folder_of(&cluster);
        let id = job.backup.clone();
        let discard = async move |worker: &Worker| {
            worker.archive.discard_unfinished(&folder, &id).await;
            Ok(())
        };
        if let Err(error) = worker_thread::run(&shell, archive::REQUEST_TIME_MAX, 0, Arc::default(), discard).await {
            tracing::warn!(%error, "the files of the failed backup take space until the next backup");
        }
    }
}

fn cluster(shell: &Shell) -> Arc<Cluster> {
    Arc::clone(shell.shared.ring().cluster())
}

fn running(cluster: &Cluster, number: u64) -> Option<&Job> {
    cluster.backups().job.as_ref().filter(|job| job.number == number)
}

/// True if this node is the one to clean up after a failed job: the first reachable one that has worked on it.
fn is_cleaner(shell: &Shell, ended: &Job) -> bool {
    let engine = shell.engine.borrow();
    let own = shell.shared.id;
    ended.cleaner(|node| node != own && !engine.node().is_reachable(node)) == Some(own)
}

fn is_leading(shell: &Shell) -> bool {
    shell.engine.borrow().node().group().is_leading()
}

fn now_ms(shell: &Shell) -> u64 {
    shell.shared.agreed_wall(shell.shared.clock.now()).0
}
