//! Drives the core's planner, which decides how partitions move between nodes, while this node leads the cluster group
//! (the Raft group that holds the cluster's state). Plans are slow to compute, so that happens on another thread.

use std::rc::Rc;
use std::time::Duration;

use torc_core::cluster::{Planner, PlannerTask};

use crate::shell::state::Shell;

/// How often the planner checks the cluster state.
const CHECK_EVERY: Duration = Duration::from_millis(100);

pub async fn drive_planner(shell: Rc<Shell>) {
    let mut planner = Planner::default();
    loop {
        tokio::time::sleep(CHECK_EVERY).await;
        let Some(task) = next_step(&shell, &mut planner) else {
            continue;
        };
        match tokio::task::spawn_blocking(|| task.work()).await {
            Ok(Some(command)) if !shell.shared.is_draining() => shell.engine.borrow_mut().propose(command),
            Ok(_) => {}
            Err(error) => tracing::error!(%error, "no plan could be made"),
        }
    }
}

fn next_step(shell: &Shell, planner: &mut Planner) -> Option<PlannerTask> {
    let engine = shell.engine.borrow();
    let node = engine.node();
    if !node.group().is_leading() {
        *planner = Planner::default();
        return None;
    }
    planner.check(
        shell.shared.clock.now().time,
        node.ring().cluster(),
        &node.liveness_view(),
    )
}
