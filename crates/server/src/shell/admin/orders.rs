//! Operators' orders to change members, buckets or databases. Each becomes a command against this node's view of the
//! cluster, and is proposed to the cluster group, the Raft group that decides such changes.

use http::StatusCode;
use torc_core::base::id::BucketId;
use torc_core::cluster::ring::Wanted;
use torc_core::cluster::{Answer, ChangeRequest, Cluster, Command, LivenessView, Objection, Refusal};
use torc_core::model::bucket::TABLES_BUCKET_ID;
use torc_core::orders::{ChangeOrder, DoubtWait};
use torc_frontends::http::api::BucketMode;
use torc_frontends::http::{BucketChange, BucketView, HttpReply, Order, PlanView, Problem};

use crate::shell::admin::decisions::{drive, undecided};
use crate::shell::admin::proposing::{change, compute_off_thread, revision_stamp, run_change};
use crate::shell::admin::{closing, following, rescue, upgrade};
use crate::shell::state::Shell;

/// Carries out an order and returns its HTTP reply. The `Plan` orders only show what would happen.
pub async fn carry_out(shell: &Shell, order: Order) -> Result<HttpReply, Problem> {
    upgrade::protect_marker(shell.shared.ring().cluster(), &order)?;
    let done = |_| HttpReply::empty(StatusCode::NO_CONTENT);
    let rate = shell.engine.borrow().node().move_bytes_per_second();
    match order {
        Order::PutBucket(bucket) => put_bucket(shell, bucket).await,
        Order::Follow(name, step) => following::take(shell, name, step).await,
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

async fn put_bucket(shell: &Shell, bucket: Box<BucketChange>) -> Result<HttpReply, Problem> {
    let name = bucket.name.clone();
    let read_only = bucket.read_only();
    if read_only == Some(false) {
        following::confirm_conversion(shell, &name).await?;
    }
    let stamp = revision_stamp(shell);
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
