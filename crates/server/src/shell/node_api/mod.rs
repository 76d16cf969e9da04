//! The HTTP requests that are about the node or its cluster, not about records: status, readiness, metrics,
//! operators' orders and fault injection. The node's thread answers them.

mod faults;
pub mod relay;
pub mod revision_clocks;
mod status;
mod top;

use std::time::Duration;

use http::Method;
use torc_core::access::{Need, Rights, allows};
use torc_core::protocol::work::Work;
use torc_frontends::http::api::PartitionsView;
use torc_frontends::http::api::UpgradeView;
use torc_frontends::http::{
    BackupRequest, BucketView, ClusterView, Code, HttpReply, NodeRequest, Order, PaceView, Problem, RingView,
    inspect_context, machine_may_stop, may_stop,
};

use crate::shell::admin::{self, users};
use crate::shell::health::next_start;
use crate::shell::health::readiness::readiness;
use crate::shell::measures::exposition::TEXT_TYPE;
use crate::shell::state::Shell;
use crate::shell::{backups, health, metrics};
use status::status;

/// How long `may-stop` waits for the checks of the node's files. It is less than the timeout of a relayed request.
const FILES_CHECK_TIME_MAX: Duration = Duration::from_secs(3);
const FILES_CHECK_POLL: Duration = Duration::from_millis(10);

/// Answers a request that is not about records. Only orders, checks and queries about Raft groups have to wait.
pub async fn answer(shell: &Shell, request: NodeRequest, method: &Method, rights: &Rights) -> HttpReply {
    if matches!(
        request,
        NodeRequest::Cluster | NodeRequest::Status | NodeRequest::Metrics
    ) {
        Box::pin(admin::replica_status::refresh_groups(shell)).await;
    }
    let reply = match request {
        NodeRequest::Bucket(bucket) => HttpReply::document(&BucketView::of(&bucket, &shell.shared.ring())),
        NodeRequest::Cluster => {
            let name = &shell.shared.config.cluster;
            let mut view = ClusterView::of(name, shell.engine.borrow().node());
            let upgrade_hold = shell.shared.config.upgrade_hold;
            view.upgrade = Some(UpgradeView::of(shell.shared.ring().cluster(), upgrade_hold));
            HttpReply::document(&view)
        }
        NodeRequest::MayStop => Box::pin(refusal_to_stop(shell))
            .await
            .unwrap_or_else(|| may_stop(shell.engine.borrow().node())),
        NodeRequest::MachineMayStop => Box::pin(refusal_to_stop(shell))
            .await
            .unwrap_or_else(|| machine_may_stop(shell.engine.borrow().node())),
        // Boxed, or every request of every client would carry this large future.
        NodeRequest::Order(order) => Box::pin(carry_out(shell, *order)).await.unwrap_or_else(HttpReply::from),
        NodeRequest::Security(request) => Box::pin(users::answer(shell, *request, rights))
            .await
            .unwrap_or_else(HttpReply::from),
        NodeRequest::Backup(request) => Box::pin(answer_about_backups(shell, *request))
            .await
            .unwrap_or_else(HttpReply::from),
        NodeRequest::Relay { node, target } => Box::pin(relay::ask(shell, &node, &target, rights))
            .await
            .unwrap_or_else(HttpReply::from),
        NodeRequest::Ring { bucket, key } => HttpReply::document(&RingView::of(&bucket, &key, &shell.shared.ring())),
        NodeRequest::Status => HttpReply::document(&status(shell, rights)),
        NodeRequest::Partitions(bucket) => HttpReply::document(&PartitionsView::of(&bucket, &shell.shared.ring())),
        NodeRequest::Stats(samples) => HttpReply::document(&metrics::stats::view(shell, samples)),
        NodeRequest::Slow => HttpReply::document(&metrics::slow::view(&shell.shared, rights)),
        NodeRequest::Accounts => HttpReply::document(&metrics::accounts::view(shell, rights)),
        NodeRequest::Top => HttpReply::document(&Box::pin(top::view(shell, rights)).await),
        NodeRequest::Checkup => HttpReply::document(&Box::pin(health::checkup::answer(shell)).await),
        NodeRequest::Healthz => HttpReply::healthy(),
        NodeRequest::Readyz => {
            HttpReply::readiness(readiness(shell).map_err(|why| match allows(rights, Need::Monitor) {
                Ok(_) => why,
                Err(_) => "the node is not ready; a key with the grant 'monitor' is told why".into(),
            }))
        }
        NodeRequest::Metrics => HttpReply::text(TEXT_TYPE, metrics::text(shell)),
        NodeRequest::ShowPace(work) => pace(shell, work),
        NodeRequest::DropLost => {
            health::losses::accept(shell);
            pace(shell, Work::Scrub)
        }
        NodeRequest::SetPace(work, change) => {
            shell.engine.borrow_mut().control(work, change);
            tracing::info!(work = work.name(), ?change, "an operator changes background work");
            pace(shell, work)
        }
        NodeRequest::InspectContext(context) => inspect_context(&context, &*shell.shared.ring()),
        NodeRequest::ShowFaults | NodeRequest::SetFaults(_) if !shell.shared.config.allow_faults => {
            Problem::no_such_path().reply()
        }
        NodeRequest::ShowFaults => HttpReply::document(&*shell.faults.borrow()),
        NodeRequest::SetFaults(set) => match set.and_then(|set| faults::set(shell, set)) {
            Ok(()) => HttpReply::document(&*shell.faults.borrow()),
            Err(problem) => problem.reply(),
        },
    };
    reply.for_method(method)
}

async fn carry_out(shell: &Shell, order: Order) -> Result<HttpReply, Problem> {
    if let Order::PutBucket(change) = &order {
        revision_clocks::synchronize_for(shell, &change.name).await;
    } else if let Order::Follow(name, torc_txn::follow::Step::Create(_)) = &order {
        revision_clocks::synchronize_for(shell, name).await;
    }
    admin::carry_out(shell, order).await
}

async fn answer_about_backups(shell: &Shell, request: BackupRequest) -> Result<HttpReply, Problem> {
    if matches!(request, BackupRequest::Restore(_)) {
        revision_clocks::synchronize(shell).await;
    }
    backups::answer(shell, request).await
}

fn pace(shell: &Shell, work: Work) -> HttpReply {
    let engine = shell.engine.borrow();
    let node = engine.node();
    HttpReply::document(&PaceView::of(
        node.background().pace(work),
        node.is_run_going(work),
        node.backlog(work),
    ))
}

/// Refuses a stop after which the node could not start again. The code is one that makes a rollout wait.
async fn refusal_to_stop(shell: &Shell) -> Option<HttpReply> {
    let requested_at = shell.engine.borrow().store().request_files_check();
    next_start::request_check(shell);
    let mut is_checked = false;
    while !is_checked && requested_at.elapsed() < FILES_CHECK_TIME_MAX {
        tokio::time::sleep(FILES_CHECK_POLL).await;
        let is_store_checked = shell.engine.borrow().store().has_checked_files_since(requested_at);
        is_checked = is_store_checked && next_start::is_checked_since(shell, requested_at);
    }
    let name = &shell.shared.config.name;
    let damage = shell.engine.borrow().store().why_no_restart();
    let message = match (damage, next_start::why_blocked(shell)) {
        (Some(why), _) => format!("{name} must keep running, unless you rebuild it: {why}"),
        (None, Some(why)) => format!("{name} must keep running, since it could not start again: {why}"),
        (None, None) if is_checked => return None,
        (None, None) => format!("{name} is still checking its files after {FILES_CHECK_TIME_MAX:?}; ask again"),
    };
    Some(Problem::new(Code::Unavailable, message).reply())
}
