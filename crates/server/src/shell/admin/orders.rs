//! Operators' orders to change members, buckets or databases. Each becomes a command against this node's view of the
//! cluster, and is proposed to the cluster group, the Raft group that decides such changes.

use std::sync::Arc;

use http::StatusCode;
use tokio::sync::Semaphore;
use torc_core::base::id::BucketId;
use torc_core::cluster::ring::Wanted;
use torc_core::cluster::{Answer, ChangeRequest, Cluster, Command, LivenessView, Objection, Refusal};
use torc_core::model::bucket::{Bucket, TABLES_BUCKET_ID};
use torc_core::orders::{ChangeOrder, DoubtWait};
use torc_frontends::http::api::BucketMode;
use torc_frontends::http::{BucketChange, BucketView, Code, HttpReply, Order, PlanView, Problem};

use crate::shell::admin::decisions::{DECISION_TIME_MAX, drive, drive_change, undecided};
use crate::shell::admin::{closing, rescue, upgrade};
use crate::shell::state::Shell;

/// Plans are made one at a time, however many clients ask: a large one takes a processor for seconds.
static PLANNER: Semaphore = Semaphore::const_new(1);
/// Changes are proposed one at a time: each would make the others stale.
static PROPOSER: Semaphore = Semaphore::const_new(1);

/// Carries out an order and returns its HTTP reply. The `Plan` orders only show what would happen.
pub async fn carry_out(shell: &Shell, order: Order) -> Result<HttpReply, Problem> {
    upgrade::protect_marker(shell.shared.ring().cluster(), &order)?;
    let done = |_| HttpReply::empty(StatusCode::NO_CONTENT);
    let rate = shell.engine.borrow().node().move_bytes_per_second();
    match order {
        Order::PutBucket(bucket) => put_bucket(shell, bucket).await,
        Order::DropBucket(id) => {
            let make = move |cluster: &Cluster, _: &LivenessView| match cluster.to_create_unused(id) {
                Some(_) if id != TABLES_BUCKET_ID => Err(Problem::bad_request(
                    "this database was never used, so there is nothing to drop",
                )),
                Some(_) | None => Ok((Command::Drop(id), ())),
            };
            change(shell, make).await.map(done)
        }
        Order::SetDatabases(databases) => {
            let make = move |cluster: &Cluster, _: &LivenessView| {
                let expected = cluster.epoch();
                let databases = databases.clone();
                Ok((Command::SetDatabases { expected, databases }, ()))
            };
            change(shell, make).await.map(done)
        }
        Order::SwapDatabases(first, second) => {
            let make = move |cluster: &Cluster, _: &LivenessView| {
                let catalog = cluster.catalog();
                let swapped = [(first, second), (second, first)]
                    .map(|(number, other)| Some((number, catalog.database(other.into())?.clone())));
                let databases = swapped.into_iter().collect::<Option<_>>().ok_or(Refusal::Unknown)?;
                Ok((
                    Command::SetDatabases {
                        expected: cluster.epoch(),
                        databases,
                    },
                    (),
                ))
            };
            run_change(shell, ChangeOrder::at_most_once(), make).await.map(done)
        }
        Order::SetEvents(events) => {
            let make = move |cluster: &Cluster, _: &LivenessView| {
                Ok((
                    Command::SetEvents {
                        expected: cluster.epoch(),
                        events,
                    },
                    (),
                ))
            };
            change(shell, make).await.map(done)
        }
        Order::Abort => change(shell, |cluster, _| {
            Ok((
                Command::CallOff {
                    expected: cluster.epoch(),
                },
                (),
            ))
        })
        .await
        .map(done),
        Order::Plan(change_request) => {
            // Wait while a node that the request removes or replaces is silent, but not yet known to be dead.
            drive(shell, &mut DoubtWait::new(change_request.clone())).await;
            let (_, plan) = compute_off_thread(shell, move |cluster, liveness| {
                preview(&change_request, cluster, liveness, rate)
            })
            .await?;
            Ok(HttpReply::document(&plan))
        }
        Order::Change(change_request, epoch) => {
            let order = ChangeOrder::of_members(change_request.clone());
            let make = move |cluster: &Cluster, liveness: &LivenessView| {
                epoch.map_or(Ok(()), |epoch| cluster.expect(epoch))?;
                preview(&change_request, cluster, liveness, rate)
            };
            let (_, plan) = run_change(shell, order, make).await?;
            Ok(HttpReply::document(&plan))
        }
        Order::HoldUpgrade => upgrade::hold(shell).await,
        Order::FinalizeUpgrade => upgrade::finalize(shell).await,
        Order::PlanRescue => rescue::plan(shell).await.map(|(_, plan)| HttpReply::document(&plan)),
        Order::Rescue(agreed) => rescue::carry_out(shell, &agreed)
            .await
            .map(|done| HttpReply::document(&done)),
    }
}

fn preview(
    change_request: &ChangeRequest,
    cluster: &Cluster,
    liveness: &LivenessView,
    rate: u64,
) -> Result<(Command, PlanView), Problem> {
    let preview = change_request.preview(cluster, liveness);
    let preview = preview.map_err(|objection| Problem::of_objection(objection, cluster))?;
    let plan = PlanView::of(&preview, cluster, liveness, rate);
    Ok((preview.command, plan))
}

/// Returns a function that gives a new bucket its base revision, from what this node knows of earlier buckets now.
pub(super) fn revision_stamp(shell: &Shell) -> impl Fn(&mut Bucket, &Cluster) + Clone + Send + use<> {
    let now = shell.shared.agreed_wall(shell.shared.clock.now());
    let decisions = &shell.engine.borrow().decisions;
    let names = decisions.bucket_history.clone();
    let clock = decisions.revision_clock;
    move |bucket, cluster| {
        let mut names = names.clone();
        names.on_cluster(cluster);
        clock.stamp(bucket, &names, cluster, now);
    }
}

async fn put_bucket(shell: &Shell, bucket: Box<BucketChange>) -> Result<HttpReply, Problem> {
    let name = bucket.name.clone();
    let stamp = revision_stamp(shell);
    let read_only = bucket.read_only();
    let now = shell.shared.agreed_wall(shell.shared.clock.now());
    let make = move |cluster: &Cluster, _: &LivenessView| {
        let mut command = bucket.command(cluster)?;
        if let Command::Create { bucket, .. } | Command::Adjust { bucket, .. } = &mut command
            && let Some(is_read_only) = read_only
        {
            (cluster.set_read_only(bucket, is_read_only, now))
                .map_err(|flaw| Problem::bad_request(flaw.to_string()))?;
        }
        if let Command::Create { bucket, .. } = &mut command {
            stamp(bucket, cluster);
        }
        let unpinned = unpinned_by(&command, cluster);
        Ok((command, unpinned))
    };
    let (answer, unpinned) = change(shell, make).await?;
    if let Some(id) = unpinned {
        let make = move |cluster: &Cluster, liveness: &LivenessView| {
            let plan = cluster.to_spread(id, liveness.conditions(cluster));
            let refuse = |obstacle| Problem::of_objection(Objection::Obstacle(obstacle), cluster);
            Ok((plan.map_err(refuse)?, ()))
        };
        change(shell, make).await?;
    }
    let ring = shell.shared.ring();
    if let Some(tables_bucket) = ring
        .catalog()
        .tables_bucket()
        .filter(|it| name.starts_with(&*it.name) && name != *it.name)
    {
        return Ok(HttpReply::document(&BucketView::of_table(
            name,
            BucketMode::Table,
            tables_bucket,
            &ring,
        )));
    }
    let bucket = ring.catalog().named(&name);
    let bucket = bucket.ok_or_else(|| undecided("it was decided, but this node does not have the bucket now"))?;
    if read_only == Some(true) {
        closing::close(shell, bucket).await?;
    }
    let mut reply = HttpReply::document(&BucketView::of(bucket, &ring));
    if matches!(answer, Answer::Bucket(_)) {
        reply.status = StatusCode::CREATED;
    }
    Ok(reply)
}

/// The bucket whose data centres a command replaces by the placement `spread`. The planner would leave it in them.
fn unpinned_by(command: &Command, cluster: &Cluster) -> Option<BucketId> {
    let Command::Adjust { bucket, wanted, .. } = command else {
        return None;
    };
    matches!(
        (cluster.wanted_by(bucket.id)?, wanted),
        (Wanted::ByDc(_), Wanted::Copies(_))
    )
    .then_some(bucket.id)
}

/// Runs a computation on the current cluster state, off the node's thread.
async fn compute_off_thread<T: Send + 'static>(
    shell: &Shell,
    work: impl FnOnce(&Cluster, &LivenessView) -> Result<T, Problem> + Send + 'static,
) -> Result<T, Problem> {
    let turn = PLANNER.acquire().await;
    let cluster = Arc::clone(shell.shared.ring().cluster());
    let liveness = shell.engine.borrow().node().liveness_view();
    let result = tokio::task::spawn_blocking(move || {
        let _turn = turn;
        work(&cluster, &liveness)
    });
    let failed = |error| Problem::new(Code::Unavailable, format!("no plan could be made: {error}"));
    result.await.map_err(failed)?
}

/// Has the group decide the command that `make` builds. If another decision comes first, the command is built again.
pub(super) async fn change<T: Send + 'static>(
    shell: &Shell,
    make: impl Fn(&Cluster, &LivenessView) -> Result<(Command, T), Problem> + Clone + Send + 'static,
) -> Result<(Answer, T), Problem> {
    run_change(shell, ChangeOrder::retried(), make).await
}

/// Drives a change, and builds its command off the node's thread whenever it asks for one.
async fn run_change<T: Send + 'static>(
    shell: &Shell,
    mut order: ChangeOrder,
    make: impl Fn(&Cluster, &LivenessView) -> Result<(Command, T), Problem> + Clone + Send + 'static,
) -> Result<(Answer, T), Problem> {
    drive_change(shell, &mut order).await?;
    let Ok(_turn) = tokio::time::timeout(DECISION_TIME_MAX, PROPOSER.acquire()).await else {
        return Err(Problem::new(
            Code::Unavailable,
            "other changes wait for the cluster group; ask again later",
        ));
    };
    loop {
        let began = shell.shared.clock.time();
        let (command, made) = compute_off_thread(shell, make.clone()).await?;
        order.on_built(command, began);
        if let Some(answer) = drive_change(shell, &mut order).await? {
            return Ok((answer, made));
        }
    }
}
