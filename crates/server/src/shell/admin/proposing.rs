//! Builds commands against this node's view of the cluster, off the node's thread, and has the cluster group decide
//! them.

use std::sync::Arc;

use tokio::sync::Semaphore;
use torc_core::cluster::{Answer, Cluster, Command, LivenessView};
use torc_core::model::bucket::Bucket;
use torc_core::orders::ChangeOrder;
use torc_frontends::http::{Code, Problem};

use crate::shell::admin::decisions::{DECISION_TIME_MAX, drive_change};
use crate::shell::state::Shell;

/// Plans are made one at a time, however many clients ask: a large one takes a processor for seconds.
static PLANNER: Semaphore = Semaphore::const_new(1);
/// Changes are proposed one at a time: each would make the others stale.
static PROPOSER: Semaphore = Semaphore::const_new(1);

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

/// Runs a computation on the current cluster state, off the node's thread.
pub(super) async fn compute_off_thread<T: Send + 'static>(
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
pub(super) async fn run_change<T: Send + 'static>(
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
