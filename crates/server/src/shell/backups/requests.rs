//! Operators' requests about backups and restores. Some only read the target, the folder or S3 bucket that holds the
//! backups. The others begin or cancel a job: the one backup, verification or restore that a cluster runs at a time.

use std::sync::Arc;

use http::StatusCode;
use serde::Serialize;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;
use torc_backup::restore::{self, Backups, PlannedRestore as Planned};
use torc_backup::{Error, Worker, save};
use torc_core::base::time::Wall;
use torc_core::cluster::backups::{CANCELLED, Job, JobChange, JobKind, Task};
use torc_core::cluster::{Cluster, Command};
use torc_dynamodb::Response;
use torc_frontends::http::api::{BackupJob, BackupStatus, BackupsView, NewBackup, Restore, RestorePlan, Verification};
use torc_frontends::http::{BackupRequest, Code, HttpReply, Problem, rfc3339};
use torc_host::archive;
use torc_host::config::{BackupConfig, ByteSize, given};

use super::{cluster, now_ms, tables, tasks, worker_thread};
use crate::shell::admin::decisions::{DECISION_TIME_MAX, decide, need_majority, undecided, until};
use crate::shell::state::Shell;

pub(super) const DAY_MS: u64 = 86_400_000;

/// A restore that is ready to begin.
pub(super) struct PlannedRestore {
    /// The state of the cluster that it was planned for.
    pub cluster: Arc<Cluster>,
    pub job: Job,
    /// What the operator is shown.
    plan: RestorePlan,
}

pub async fn answer(shell: &Shell, request: BackupRequest) -> Result<HttpReply, Problem> {
    let begun = match request {
        BackupRequest::Show => return Ok(HttpReply::document(&status(shell))),
        BackupRequest::Cancel => return cancel(shell).await.map(|job| HttpReply::document(&job)),
        BackupRequest::List => return list(shell).await.map(|all| HttpReply::document(&all)),
        BackupRequest::OfTables(call) => {
            let Response { status, body } = Box::pin(tables::answer(shell, *call)).await.into();
            return Ok(HttpReply {
                status: StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR),
                headers: Vec::new(),
                body: body.into(),
            });
        }
        BackupRequest::PlanRestore(request) => {
            return plan_restore(shell, request)
                .await
                .map(|planned| HttpReply::document(&planned.plan));
        }
        BackupRequest::Begin(request) => begin_backup(shell, request, |_| {}).await?,
        BackupRequest::Verify(request) => begin_verification(shell, request).await?,
        BackupRequest::Restore(request) => {
            let PlannedRestore { cluster, job, plan } = plan_restore(shell, request).await?;
            for note in plan.notes {
                tracing::info!(backup = plan.backup, note, "a restore is asked for");
            }
            begin(shell, &cluster, job).await?
        }
    };
    let mut reply = HttpReply::document(&begun);
    reply.status = StatusCode::ACCEPTED;
    Ok(reply)
}

fn status(shell: &Shell) -> BackupStatus {
    let config = &shell.shared.config.backup;
    let cluster = cluster(shell);
    let last_good = cluster.backups().last_good.as_ref();
    BackupStatus {
        target: Some(config.to.clone()).filter(|to| !to.is_empty()),
        encrypted: given(&config.key_file).is_some(),
        every_hours: config.every_hours,
        keep_days: config.keep_days,
        last_good: last_good.map(|(id, _)| id.to_string()),
        last_good_at: last_good.map(|(_, began_ms)| rfc3339(Wall(*began_ms))),
        jobs: BackupJob::all(&cluster, Wall(now_ms(shell))),
    }
}

/// Begins a backup, whose plan `amend` may change.
pub(super) async fn begin_backup(
    shell: &Shell,
    request: NewBackup,
    amend: impl FnOnce(&mut save::BackupPlan),
) -> Result<BackupJob, Problem> {
    let config = &shell.shared.config;
    let cluster = idle_cluster(shell).await?;
    let mut plan = save::BackupPlan {
        cluster_name: config.cluster.clone(),
        is_full: request.full,
        key: with_settings(shell, |config| archive::keys(config).map(|keys| keys.id())).await?,
        full_every_ms: config.backup.full_every_days * DAY_MS,
        keep_ms: config.backup.keep_days * DAY_MS,
        feed_ms: config.feed_ms(),
        bytes_per_second: request.bytes_per_second.unwrap_or(config.backup.bytes_per_second.0),
        ..save::BackupPlan::default()
    };
    amend(&mut plan);
    let tasks = plan.tasks(&cluster);
    let time = rfc3339(Wall(now_ms(shell))).replace(['-', ':'], "");
    let id = format!("{time:.15}Z-{}", cluster.backups().last_number);
    begin(
        shell,
        &cluster,
        new_job(shell, JobKind::Backup, &id, &plan, tasks).await?,
    )
    .await
}

/// Lists the backups at the target. A listing reads no data, so a failed verification is added from the cluster state.
async fn list(shell: &Shell) -> Result<BackupsView, Problem> {
    let cluster = cluster(shell);
    let own = save::folder_of(&cluster);
    let mut all = at_target(shell, async move |worker| {
        archive::list(&worker.archive, Some(&own)).await
    })
    .await?;
    if let Some((job, why)) = cluster.backups().failure(JobKind::Verification)
        && let Some(backup) = all.backups.iter_mut().find(|backup| *backup.id == *job.backup)
    {
        backup.verified = false;
        if backup.content.is_some() {
            backup.error = Some(format!("its last verification has failed: {why}"));
        }
    }
    Ok(all)
}

async fn begin_verification(shell: &Shell, request: Verification) -> Result<BackupJob, Problem> {
    let cluster = idle_cluster(shell).await?;
    let known = Arc::clone(&cluster);
    let id = request.backup.unwrap_or("latest".into());
    let now_ms = now_ms(shell);
    let found = at_target(shell, async move |worker| {
        let backups = Backups::list(&worker.archive, &known, now_ms, date).await?;
        backups.to_verify(&id, request.unencrypted).await
    })
    .await?;
    let plan = tasks::Verification {
        manifest: found.path,
        takes_plain: request.unencrypted,
        bytes_per_second: (request.bytes_per_second).unwrap_or(shell.shared.config.backup.bytes_per_second.0),
    };
    let job = new_job(shell, JobKind::Verification, &found.id, &plan, vec![Task::default()]).await?;
    begin(shell, &cluster, job).await
}

pub(super) async fn plan_restore(shell: &Shell, request: Restore) -> Result<PlannedRestore, Problem> {
    let now_ms = now_ms(shell);
    let is_users_only = request.is_users_only();
    let revision_clock = shell.engine.borrow().decisions.revision_clock;
    let request = restore::Request {
        wanted: request.wanted()?,
        until_ms: request.until.map(|text| moment(&text, now_ms)).transpose()?,
        backup: request.backup,
        bucket: request.bucket,
        new_name: request.new_name,
        replaces: request.replace,
        adds_users: request.users,
        takes_plain: request.unencrypted,
        bytes_per_second: request.bytes_per_second.unwrap_or(0),
    };
    let cluster = idle_cluster(shell).await?;
    let known = Arc::clone(&cluster);
    let planned = at_target(shell, async move |worker| {
        let backups = Backups::list(&worker.archive, &known, now_ms, date).await?;
        if request.until_ms > Some(now_ms) && !backups.has_future() {
            return Ok(None);
        }
        let planned = match is_users_only {
            true => backups.plan_users(&request).await?,
            false => backups.with_revision_clock(revision_clock).plan(&request).await?,
        };
        planned.plan.check_placement(&known).map(|()| Some(planned))
    });
    let in_future = || Problem::bad_request(format!("'until' is in the future: it is {} now", date(now_ms)));
    let Planned {
        plan,
        tasks,
        manifest,
        names,
        bytes: (packed_bytes, bytes),
        notes,
    } = planned.await?.ok_or_else(in_future)?;
    let usage = shell.engine.borrow().node().liveness_view().usage;
    let free_bytes = usage
        .values()
        .map(|usage| usage.free_bytes)
        .fold(0, u64::saturating_add);
    // A node that has just started has not measured its disk. A full one has no free bytes either, but has data.
    let is_measured = usage.values().all(|usage| usage.free_bytes > 0 || usage.data_bytes > 0);
    if packed_bytes > free_bytes && is_measured {
        let [needed, free] = [packed_bytes, free_bytes].map(|bytes| ByteSize(bytes.next_multiple_of(1 << 20)));
        let advice = "add nodes, free some space, or restore fewer copies with --n; \
                      if you have just freed space, try again in some seconds, when the nodes have reported it";
        let text = format!("the copies take {needed} or more, and the nodes have {free} free; {advice}");
        return Err(Problem::new(Code::ChangeRefused, text));
    }
    let replaced = names
        .iter()
        .map(|(_, name)| name)
        .filter(|name| cluster.bucket_named(name).is_some());
    let view = RestorePlan {
        backup: manifest.id().into(),
        content: archive::content(&manifest),
        replaced: replaced.cloned().collect(),
        names: names.into_iter().collect(),
        users: plan.users.clone(),
        bytes,
        free_bytes,
        notes,
    };
    let job = new_job(shell, JobKind::Restore, manifest.id(), &plan, tasks).await?;
    Ok(PlannedRestore {
        cluster,
        job,
        plan: view,
    })
}

fn moment(text: &str, now_ms: u64) -> Result<u64, Problem> {
    let now = date(now_ms);
    let moment = OffsetDateTime::parse(text, &Rfc3339).ok();
    let ms = moment.and_then(|moment| u64::try_from(moment.unix_timestamp_nanos() / 1_000_000).ok());
    ms.ok_or_else(|| {
        Problem::bad_request(format!(
            "'until' is '{text:.64}'; write a date and a time with Z or an offset, as in {now:.19}Z or {now:.19}+02:00"
        ))
    })
}

fn date(ms: u64) -> String {
    rfc3339(Wall(ms))
}

async fn cancel(shell: &Shell) -> Result<BackupJob, Problem> {
    need_majority(shell).await?;
    let cluster = cluster(shell);
    let refused = |text: &str| Problem::new(Code::ChangeRefused, text);
    let job = cluster.backups().job.as_ref().ok_or_else(|| refused("no job runs"))?;
    let number = job.number;
    let change = JobChange::Cancel { at_ms: now_ms(shell) };
    match decide(shell, Command::Job { number, change }).await {
        Err(problem) if problem.code != Code::RingChanged => return Err(problem),
        Ok(_) | Err(_) => {}
    }
    let job = shown(shell, |job| job.number == number).await?;
    let is_cancelled = job.error.as_deref() == Some(CANCELLED);
    (is_cancelled.then_some(job))
        .ok_or_else(|| refused("it is too late: the job has ended, or has replaced its buckets"))
}

/// The cluster state, or the reason why no job can begin now.
async fn idle_cluster(shell: &Shell) -> Result<Arc<Cluster>, Problem> {
    need_majority(shell).await?;
    let cluster = cluster(shell);
    let text = match BackupJob::all(&cluster, Wall(0)).first() {
        Some(job) if cluster.backups().job.is_some() => format!(
            "the {} {} runs; wait for it with `torc backup status --wait`, or end it with `torc backup cancel`",
            job.kind, job.backup
        ),
        _ => return Ok(cluster),
    };
    Err(Problem::new(Code::ChangeRefused, text))
}

async fn new_job(
    shell: &Shell,
    kind: JobKind,
    id: &str,
    plan: &impl Serialize,
    tasks: Vec<Task>,
) -> Result<Job, Problem> {
    Ok(Job {
        number: 0,
        kind,
        backup: id.into(),
        began_ms: now_ms(shell),
        changed_ms: now_ms(shell),
        settings: fingerprint(shell).await?,
        plan: serde_json::to_vec(plan).expect("a plan has no maps").into(),
        tasks,
        is_published: false,
    })
}

pub(super) async fn begin(shell: &Shell, cluster: &Cluster, job: Job) -> Result<BackupJob, Problem> {
    let number = cluster.backups().last_number;
    let id = job.backup.clone();
    let began_at = rfc3339(Wall(job.began_ms));
    let change = JobChange::Begin(job);
    let verdict = decide(shell, Command::Job { number, change }).await;
    let is_ours = |job: &BackupJob| job.number > number && *job.backup == *id && job.began_at == began_at;
    match verdict {
        Ok(_) => shown(shell, is_ours).await,
        // The refusal may be the verdict on a retry of a proposal that has succeeded, so look for the job.
        Err(problem) if problem.code == Code::RingChanged => {
            let other = || {
                Problem::new(
                    Code::ChangeRefused,
                    "another job has just begun; see `torc backup status`",
                )
            };
            status(shell).jobs.into_iter().find(is_ours).ok_or_else(other)
        }
        Err(problem) => Err(problem),
    }
}

/// Finds a job, after waiting until this node has applied all that the cluster group has decided.
async fn shown(shell: &Shell, is_it: impl Fn(&BackupJob) -> bool) -> Result<BackupJob, Problem> {
    let epoch = shell.engine.borrow().node().group().cluster().epoch();
    until(shell, DECISION_TIME_MAX, |_| cluster(shell).epoch() >= epoch).await;
    let found = status(shell).jobs.into_iter().find(is_it);
    found.ok_or_else(|| undecided("it was decided, but this node does not have the job now"))
}

/// A hash of this node's backup target and key. Only nodes whose hash equals a job's work on that job.
pub(super) async fn fingerprint(shell: &Shell) -> Result<u64, Problem> {
    with_settings(shell, archive::fingerprint).await
}

/// Runs `read` on the backup settings. It reads the files that they name, so it runs off the node's thread.
async fn with_settings<T: Send + 'static>(
    shell: &Shell,
    read: fn(&BackupConfig) -> torc_backup::Result<T>,
) -> Result<T, Problem> {
    let config = shell.shared.config.backup.clone();
    let read = tokio::task::spawn_blocking(move || read(&config)).await;
    read.map_err(|error| undecided(&error.to_string()))?.map_err(problem)
}

async fn at_target<T: Send + 'static>(
    shell: &Shell,
    work: impl AsyncFnOnce(&Worker) -> torc_backup::Result<T> + Send + 'static,
) -> Result<T, Problem> {
    worker_thread::run(shell, archive::REQUEST_TIME_MAX, 0, Arc::default(), work)
        .await
        .map_err(problem)
}

pub(super) fn problem(error: Error) -> Problem {
    match error {
        Error::Target(text) | Error::Unavailable(text) => Problem::new(Code::Unavailable, text),
        Error::Unreadable => Problem::new(Code::Unavailable, error.to_string()),
        other => Problem::new(Code::ChangeRefused, other.to_string()),
    }
}
