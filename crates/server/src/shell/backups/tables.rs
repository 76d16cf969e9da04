//! Answers DynamoDB's requests about backups, whose grants are checked. CreateBackup and the restores begin the same
//! jobs as `torc backup now` and `torc restore`, and wait a while for their end.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use torc_backup::restore::RestorePlan;
use torc_backup::table_backups::{Catalog, Prepared, TableRestore};
use torc_backup::{Worker, save, save::unknown_job};
use torc_core::base::features;
use torc_core::base::time::Wall;
use torc_core::cluster::Cluster;
use torc_core::cluster::backups::{CANCELLED, JobKind};
use torc_dynamodb::{
    Attempt, BackupCall, BackupReply, BackupRequest, ContinuousBackups, CreateBackup, Error, ErrorKind, RestoreTable,
    Result, Window,
};
use torc_frontends::dynamodb::bucket_of;
use torc_frontends::http::api::{BackupJob, NewBackup, Restore};
use torc_frontends::http::{Problem, rfc3339};
use torc_host::archive;

use super::requests::{self, DAY_MS, PlannedRestore};
use super::{cluster, now_ms, running, worker_thread};
use crate::shell::admin::decisions::need_majority;
use crate::shell::state::Shell;
use crate::shell::system::random::seed;

/// How long a request waits for other jobs and for its own. The SDKs with the shortest timeout wait 30 s.
const WAIT_MAX: Duration = Duration::from_secs(20);
/// How long a request waits for a moment that is still ahead of this node's clock.
const CLOCK_WAIT_MS_MAX: u64 = 2_000;
/// The pause after any job, and after one that an operator has cancelled. The cluster runs one job at a time, so
/// without it a table's admin could keep `torc restore` from ever beginning.
const PAUSE_MS: u64 = 2_000;
const PAUSE_AFTER_CANCEL_MS: u64 = 60_000;
/// Each request that reads the target takes a thread, and any user may send some, so only four do at a time.
static READERS: Semaphore = Semaphore::const_new(4);

pub(super) async fn answer(shell: &Shell, BackupCall { request, attempt }: BackupCall) -> Result<BackupReply> {
    if shell.shared.config.backup.to.is_empty() {
        return request.without_backups();
    }
    let attempt = attempt.unwrap_or_else(|| Attempt {
        id: (u128::from(seed()) << 64 | u128::from(seed())).to_be_bytes(),
        number: 1,
    });
    let is_upgraded = cluster(shell).has_feature(features::RELEASE_0_6);
    match request {
        BackupRequest::Create(_) | BackupRequest::Restore(_) if !is_upgraded => Err(Error::validation(
            "Backups of tables can be made and restored once all of Torc's nodes are upgraded",
        )),
        BackupRequest::Create(create) => create_backup(shell, create, attempt).await,
        BackupRequest::Restore(restore) => restore_table(shell, restore, attempt).await,
        BackupRequest::Describe(arn) => {
            let describe = async move |catalog: &Catalog<'_>| {
                let backup = catalog.find(&arn.id, &arn.table).await?;
                Ok(backup.ok_or_else(|| arn.not_found())?.describe())
            };
            Ok(read(shell, describe).await?.found)
        }
        BackupRequest::List(list) if list.is_all_hidden() => Ok(list.page(Vec::new(), None)),
        BackupRequest::List(list) => {
            let list = async move |catalog: &Catalog<'_>| Ok(catalog.list(&list).await?);
            Ok(read(shell, list).await?.found)
        }
        BackupRequest::Continuous(continuous) => Ok(continuous_backups(shell, &continuous).await),
    }
}

async fn create_backup(shell: &Shell, request: CreateBackup, attempt: Attempt) -> Result<BackupReply> {
    let deadline = Instant::now() + WAIT_MAX;
    let mut begun: Option<String> = None;
    loop {
        let request = request.clone();
        let id = begun.clone();
        let prepare = async move |catalog: &Catalog<'_>| catalog.prepare_backup(&request, attempt, id.as_deref()).await;
        let Reading { cluster, found } = read(shell, prepare).await?;
        let name = match found {
            Prepared::Begun(reply) => return Ok(reply),
            Prepared::Ready(_) if begun.is_some() => return Err(failed("backup")),
            Prepared::Ready(name) => name,
        };
        let amend = |plan: &mut save::BackupPlan| {
            plan.name = Some(name);
            plan.keep_ms = 0;
        };
        let begin = requests::begin_backup(shell, NewBackup::default(), amend);
        begun = run_job(shell, &cluster, deadline, begin).await?.map(|job| job.backup);
    }
}

async fn restore_table(shell: &Shell, request: RestoreTable, attempt: Attempt) -> Result<BackupReply> {
    let deadline = Instant::now() + WAIT_MAX;
    let mut has_begun = false;
    loop {
        let own = request.clone();
        let prepare = async move |catalog: &Catalog<'_>| catalog.prepare_restore(&own, attempt).await;
        let Reading { cluster, found } = read(shell, prepare).await?;
        let restore = match found {
            Prepared::Begun(reply) => return Ok(reply),
            Prepared::Ready(_) if has_begun => return Err(failed("restore")),
            Prepared::Ready(restore) => restore,
        };
        let begin = begin_restore(shell, &request.source.table().name, restore);
        has_begun = run_job(shell, &cluster, deadline, begin).await?.is_some();
    }
}

async fn begin_restore(shell: &Shell, source: &str, restore: TableRestore) -> std::result::Result<BackupJob, Problem> {
    // The latest moment is by the clock of the tables' leader.
    await_moment(shell, restore.until_ms.unwrap_or(0)).await;
    let request = Restore {
        backup: restore.backup,
        bucket: Some(bucket_of(source)),
        new_name: Some(bucket_of(restore.new_table.name())),
        until: restore.until_ms.map(|ms| rfc3339(Wall(ms))),
        ..Restore::default()
    };
    let PlannedRestore { cluster, mut job, .. } = requests::plan_restore(shell, request).await?;
    let mut plan: RestorePlan = serde_json::from_slice(&job.plan).map_err(|_| requests::problem(unknown_job()))?;
    plan.new_table = Some(restore.new_table);
    job.plan = serde_json::to_vec(&plan).expect("the keys of its maps are text").into();
    requests::begin(shell, &cluster, job).await
}

/// Says what can be restored. If the target does not tell, no moment is promised, and tools that only ask for the
/// setting still get it.
async fn continuous_backups(shell: &Shell, request: &ContinuousBackups) -> BackupReply {
    let mut window = None;
    if request.is_enabled() {
        let of_cluster = find_window(shell, request.is_update).await.ok().flatten();
        window = of_cluster.and_then(|window| request.narrow(window));
    }
    if let Some(window) = &mut window
        && window.earliest_ms > window.latest_ms
    {
        sleep(Duration::from_millis(window.earliest_ms - window.latest_ms)).await;
        window.latest_ms = window.earliest_ms;
    }
    let settings = &shell.shared.config.backup;
    // Without a schedule the feed lapses soon after the last backup, so no period is promised.
    let window = window.map(|window| Window {
        is_open: window.is_open && settings.every_hours > 0,
        ..window
    });
    request.describe(settings.keep_days, window)
}

/// The moments that the tables can be restored to. With `opens`, it begins a backup unless they reach the present.
async fn find_window(shell: &Shell, mut opens: bool) -> Result<Option<Window>> {
    let deadline = Instant::now() + WAIT_MAX;
    loop {
        let find = async |catalog: &Catalog<'_>| Ok(catalog.window().await?);
        let Reading { cluster, found } = read(shell, find).await?;
        if !opens || found.is_some_and(|window| window.is_open) {
            return Ok(found);
        }
        let begin = requests::begin_backup(shell, NewBackup::default(), |plan| plan.keep_ms = 0);
        opens = run_job(shell, &cluster, deadline, begin).await?.is_none();
    }
}

/// Begins a job, and waits for its end until the deadline. `seen` is the state for which the request was checked. If
/// another job was in the way, it returns `None` once that has ended, and the request must be checked anew.
async fn run_job(
    shell: &Shell,
    seen: &Cluster,
    deadline: Instant,
    begin: impl Future<Output = std::result::Result<BackupJob, Problem>>,
) -> Result<Option<BackupJob>> {
    let last_number = || cluster(shell).backups().last_number;
    let is_unchanged = || last_number() == seen.backups().last_number;
    let pause = pause_left(seen, now_ms(shell));
    if Instant::now() + pause > deadline {
        return Err(busy());
    }
    sleep(pause).await;
    let mut own = None;
    if seen.backups().job.is_none() && is_unchanged() {
        match begin.await {
            Err(problem) if is_unchanged() => return Err(refused(problem)),
            begun => own = begun.ok(),
        }
    }
    let number = own.as_ref().map_or_else(last_number, |job| job.number);
    let mut rings = shell.shared.rings();
    let end = rings.wait_for(|ring| running(ring.cluster(), number).is_none());
    let has_ended = timeout_at(deadline, end).await.is_ok_and(|end| end.is_ok());
    if own.is_none() && (!has_ended || Instant::now() >= deadline) {
        return Err(busy());
    }
    Ok(own)
}

/// How long the operator still has the cluster's jobs to himself.
fn pause_left(cluster: &Cluster, now_ms: u64) -> Duration {
    let kinds = [JobKind::Backup, JobKind::Verification, JobKind::Restore];
    let ended = kinds.into_iter().filter_map(|kind| cluster.backups().last(kind));
    let left_ms = ended.map(|(job, error)| {
        let pause_ms = match error.as_deref() {
            Some(CANCELLED) => PAUSE_AFTER_CANCEL_MS,
            _ => PAUSE_MS,
        };
        pause_ms.saturating_sub(now_ms.abs_diff(job.changed_ms))
    });
    Duration::from_millis(left_ms.max().unwrap_or(0))
}

async fn await_moment(shell: &Shell, at_ms: u64) {
    let ahead_ms = at_ms.saturating_sub(now_ms(shell));
    sleep(Duration::from_millis(ahead_ms.min(CLOCK_WAIT_MS_MAX))).await;
}

/// What was found among the backups, and the state of the cluster just before.
struct Reading<T> {
    cluster: Arc<Cluster>,
    found: T,
}

async fn read<T: Send + 'static>(
    shell: &Shell,
    find: impl AsyncFnOnce(&Catalog<'_>) -> Result<T> + Send + 'static,
) -> Result<Reading<T>> {
    let Ok(_turn) = timeout(archive::REQUEST_TIME_MAX, READERS.acquire()).await else {
        let text = "The node reads its backups for 4 requests at a time; try again";
        return Err(Error::new(ErrorKind::Throttling, text));
    };
    need_majority(shell).await.map_err(refused)?;
    let cluster = cluster(shell);
    let known = Arc::clone(&cluster);
    let keep_ms = shell.shared.config.backup.keep_days * DAY_MS;
    let work = async move |worker: &Worker| Ok(find(&Catalog::open(worker, &known, keep_ms).await?).await);
    let found = worker_thread::run(shell, archive::REQUEST_TIME_MAX, 0, Arc::default(), work).await??;
    Ok(Reading { cluster, found })
}

fn refused(problem: Problem) -> Error {
    torc_backup::Error::Refused(problem.message).into()
}

/// The job's own error is not shown, since it may name buckets that the caller's grants hide. SDKs must not retry.
fn failed(job: &str) -> Error {
    Error::validation(format!(
        "The {job} has failed or was cancelled; `torc backup status` says why"
    ))
}

/// Terraform tries again if the text has AWS's words "can be created, updated, or deleted simultaneously".
fn busy() -> Error {
    let text = "Only 1 backup or restored table can be created, updated, or deleted simultaneously, and the cluster is \
        busy with another; try again later";
    Error::new(ErrorKind::LimitExceeded, text)
}
