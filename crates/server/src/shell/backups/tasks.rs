//! Runs one task of a job (a backup, a verification or a restore), and reports its progress and its end to the cluster
//! group, the Raft group that keeps the job's state. A restore loads into hidden buckets and publishes them at the end.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};
use torc_backup::restore::{self, Step};
use torc_backup::{Error, Result, Worker, save, verify};
use torc_core::cluster::backups::{Job, JobChange, JobKind, TEXT_BYTES_MAX, TaskProgress};
use torc_core::cluster::{Cluster, Command};
use torc_core::model::bucket::TABLES_BUCKET;
use torc_core::orders::{ChangeOrder, PROPOSE_EVERY_MS, RepeatedProposal};
use torc_frontends::http::{Code, Order, Problem};

use super::{cluster, now_ms, running, worker_thread};
use crate::shell::admin::decisions::{drive_by_ring, drive_change};
use crate::shell::admin::{carry_out, users};
use crate::shell::shared::Stage;
use crate::shell::state::Shell;

const REPORT_EVERY: Duration = Duration::from_secs(2);

/// The plan of a verification.
#[derive(Serialize, Deserialize)]
pub(super) struct Verification {
    pub manifest: String,
    /// Accept a backup that is not encrypted.
    pub takes_plain: bool,
    pub bytes_per_second: u64,
}

struct Task<'a> {
    shell: &'a Shell,
    job: &'a Job,
    /// The task's index in the job.
    at: usize,
    progress: Arc<Mutex<TaskProgress>>,
}

/// Runs task number `at` of a job. Returns when the task is done or reassigned, or the node stops.
pub(super) async fn run(shell: &Shell, cluster: &Arc<Cluster>, number: u64, at: usize) {
    let job = running(cluster, number).expect("its duty comes from it");
    let progress = Arc::new(Mutex::new(TaskProgress {
        records_expected: job.tasks[at].progress.records_expected,
        ..TaskProgress::default()
    }));
    let task = Task {
        shell,
        job,
        at,
        progress,
    };
    let mut rings = shell.shared.rings();
    let is_own = |job: &Job| job.tasks[at].worker == Some(shell.shared.id) && job.tasks[at].result.is_none();
    tokio::select! {
        biased;
        () = shell.shared.reached(Stage::Draining) => {}
        () = async { drop(rings.wait_for(|ring| !running(ring.cluster(), number).is_some_and(is_own)).await) } => {}
        () = task.work_and_tell(cluster) => {}
    }
}

impl Task<'_> {
    /// Does the work and proposes its result until `run` drops this future. The last task, or one that fails, ends the
    /// job.
    async fn work_and_tell(&self, cluster: &Arc<Cluster>) {
        let shell = self.shell;
        let reports = async {
            sleep(REPORT_EVERY).await;
            self.repeat(REPORT_EVERY.as_millis() as u64, || Some(self.report(None)))
                .await;
        };
        let result = tokio::select! {
            result = self.work(cluster) => result,
            () = reports => return,
        };
        let is_last = self.at + 1 == self.job.tasks.len();
        let error = match result {
            Ok(result) if !is_last => {
                let done = self.report(Some(result));
                return self.repeat(PROPOSE_EVERY_MS, || Some(done.clone())).await;
            }
            other => other.err(),
        };
        // The final progress is proposed only once, since it is only for display.
        let mut last_report = Some(self.report(None));
        self.repeat(0, || last_report.take()).await;
        // The next backup must not build on damaged files.
        if matches!(error, Some(Error::Damaged { .. })) {
            drop(self.decide(|_| JobChange::NeedFull).await);
        }
        let text = error.map(|error| format!("at node '{}': {error}", shell.shared.config.name));
        let end = JobChange::End {
            worker: Some(shell.shared.id),
            error: text.map(|text| text[..text.floor_char_boundary(TEXT_BYTES_MAX)].into()),
            at_ms: now_ms(shell),
        };
        self.repeat(PROPOSE_EVERY_MS, || Some(end.clone())).await;
    }

    /// Proposes changes of the job at intervals, until `wanted` gives none or the node is draining.
    async fn repeat(&self, every_ms: u64, mut wanted: impl FnMut() -> Option<JobChange>) {
        let number = self.job.number;
        let command = || wanted().map(|change| Command::Job { number, change });
        drive_by_ring(self.shell, RepeatedProposal::new(every_ms, command)).await;
    }

    fn report(&self, result: Option<Bytes>) -> JobChange {
        JobChange::Report {
            task: self.at as u32,
            worker: self.shell.shared.id,
            progress: *self.progress.lock().unwrap_or_else(PoisonError::into_inner),
            result,
            at_ms: now_ms(self.shell),
        }
    }

    async fn work(&self, cluster: &Arc<Cluster>) -> Result<Bytes> {
        let cluster = Arc::clone(cluster);
        let job = self.job.clone();
        let at = self.at;
        let now_ms = now_ms(self.shell);
        match job.kind {
            JobKind::Backup => {
                let plan: save::BackupPlan = self.plan()?;
                let rate = plan.bytes_per_second;
                return self
                    .on_worker_thread(rate, async move |worker| {
                        plan.run(worker, &cluster, &job, at, now_ms).await
                    })
                    .await;
            }
            JobKind::Verification => {
                let plan: Verification = self.plan()?;
                let work = async move |worker: &Worker| {
                    verify(
                        worker,
                        &worker.archive.manifest(&plan.manifest, plan.takes_plain).await?,
                        false,
                    )
                    .await
                };
                self.on_worker_thread(plan.bytes_per_second, work).await?;
            }
            JobKind::Restore => {
                let plan: restore::RestorePlan = self.plan()?;
                match *plan.steps().get(at).ok_or_else(save::unknown_job)? {
                    Step::Hide => self.hide(&plan).await?,
                    Step::Publish => self.publish(plan).await?,
                    step => {
                        let rate = plan.bytes_per_second;
                        self.on_worker_thread(rate, async move |worker| {
                            plan.load(worker, &cluster, job.number, step).await
                        })
                        .await?;
                    }
                }
            }
        }
        Ok(Bytes::new())
    }

    /// Creates the hidden buckets that a restore loads into, and the bucket of DynamoDB's tables if it needs that.
    async fn hide(&self, plan: &restore::RestorePlan) -> Result<()> {
        for (bucket, wanted) in plan.settings() {
            self.decide(move |cluster| cluster.to_hide(bucket.clone(), wanted.clone()))
                .await?;
        }
        let plan = Arc::new(plan.clone());
        let created = self.decide_command(move |cluster| plan.to_create_tables_bucket(cluster));
        created.await.map_err(refused)
    }

    /// Gives the bucket of DynamoDB's tables the number of replicas and of Raft groups that the plan asks for. It
    /// retries, because the cluster group refuses to change a bucket's replication while that bucket moves.
    async fn adjust_tables_bucket(&self, plan: &restore::RestorePlan) -> Result<()> {
        let plan = Arc::new(plan.clone());
        let give_up_at = Instant::now() + self.time_max();
        let make = move |cluster: &Cluster| plan.to_adjust_tables_bucket(cluster);
        while let Err(problem) = self.decide_command(make.clone()).await {
            if problem.code != Code::ChangeRefused || Instant::now() >= give_up_at {
                return Err(Error::Refused(format!(
                    "the tables lack their copies or groups, which `torc bucket set {TABLES_BUCKET}` gives them: {}",
                    problem.message
                )));
            }
            sleep(REPORT_EVERY).await;
        }
        Ok(())
    }

    /// Ends a restore: makes the hidden buckets and tables visible, then applies the remaining settings and the users.
    async fn publish(&self, plan: restore::RestorePlan) -> Result<()> {
        let shell = self.shell;
        let number = self.job.number;
        let path = plan.manifest.clone();
        let takes_plain = plan.takes_plain;
        let manifest = self.on_worker_thread(0, async move |worker| worker.archive.manifest(&path, takes_plain).await);
        let both = Arc::new((plan, manifest.await?));
        let (plan, manifest) = &*both;
        let shared = Arc::clone(&both);
        self.decide(move |cluster| shared.0.to_publish(cluster, &shared.1))
            .await?;
        if plan.has_tables() {
            self.on_worker_thread(0, async move |worker| restore::install_tables(worker, number).await)
                .await?;
        }
        if plan.is_all && manifest.events != cluster(shell).catalog().events() {
            carry_out(shell, Order::SetEvents(manifest.events))
                .await
                .map_err(refused)?;
        }
        for change in plan.to_add_users(manifest, &cluster(shell))? {
            users::make(shell, change).await.map_err(refused)?;
        }
        self.adjust_tables_bucket(plan).await
    }

    fn time_max(&self) -> Duration {
        Duration::from_secs(self.shell.shared.config.backup.patience_seconds)
    }

    fn plan<T: DeserializeOwned>(&self) -> Result<T> {
        serde_json::from_slice(&self.job.plan).map_err(|_| save::unknown_job())
    }

    async fn on_worker_thread<T: Send + 'static>(
        &self,
        bytes_per_second: u64,
        work: impl AsyncFnOnce(&Worker) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        worker_thread::run(
            self.shell,
            self.time_max(),
            bytes_per_second,
            Arc::clone(&self.progress),
            work,
        )
        .await
    }

    /// Has the group decide a change of the job that is safe to repeat.
    async fn decide(&self, make: impl Fn(&Cluster) -> JobChange + Clone + Send + 'static) -> Result<()> {
        let number = self.job.number;
        let make = move |cluster: &Cluster| {
            let change = make(cluster);
            Some(Command::Job { number, change })
        };
        self.decide_command(make).await.map_err(refused)
    }

    /// Has the cluster group decide the command that `make` builds, if it builds one. Building may take seconds, so it
    /// runs off the node's thread.
    async fn decide_command(
        &self,
        make: impl Fn(&Cluster) -> Option<Command> + Clone + Send + 'static,
    ) -> std::result::Result<(), Problem> {
        let mut order = ChangeOrder::until_decided();
        while drive_change(self.shell, &mut order).await?.is_none() {
            let began = self.shell.shared.clock.time();
            let cluster = cluster(self.shell);
            let make = make.clone();
            let command = tokio::task::spawn_blocking(move || make(&cluster)).await;
            let failed = |error| Problem::new(Code::Unavailable, format!("no plan could be made: {error}"));
            let Some(command) = command.map_err(failed)? else {
                return Ok(());
            };
            order.on_built(command, began);
        }
        Ok(())
    }
}

fn refused(problem: Problem) -> Error {
    Error::Refused(problem.message)
}
