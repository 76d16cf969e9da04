//! Cluster administration: operators' orders, the planner on the leader, and the information that both need.

pub mod backups;
mod decisions;
pub mod faults;
mod listed_buckets;
mod orders;
mod rescue;
pub mod salvage;
pub mod scaling;
mod securing;
pub mod status;
mod usage;
mod users;

use std::rc::Rc;
use std::time::Duration;

use torc_core::cluster::{Chore, Planner};

use crate::shell::Shell;
pub use decisions::{Decisions, log};
pub use listed_buckets::begin_bucket_history;
pub use orders::carry_out;

/// How often the planner looks at the cluster.
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// How long a node waits for the others to report on a Raft group.
const CENSUS_TIME: Duration = Duration::from_millis(100);

/// Brings this node's view of the groups up to date. A node without a vote hears of a group only if it asks.
pub async fn look_at_groups(shell: &Shell) {
    let groups = shell.engine.borrow().node().groups();
    if groups.iter().any(|group| group.is_founded && !group.is_sound_here()) {
        take_census(shell).await;
    }
}

async fn take_census(shell: &Shell) {
    shell.engine.borrow_mut().look_at_groups();
    tokio::time::sleep(CENSUS_TIME).await;
}

/// Starts the tasks that run as long as the node.
pub fn start(shell: &Rc<Shell>) {
    tokio::task::spawn_local(usage::measure(Rc::clone(shell)));
    tokio::task::spawn_local(listed_buckets::keep(Rc::clone(shell)));
    tokio::task::spawn_local(securing::secure_alone(Rc::clone(shell)));
    tokio::task::spawn_local(backups::drive(Rc::clone(shell)));
    tokio::task::spawn_local(drive_planner(Rc::clone(shell)));
    tokio::task::spawn_local(crate::shell::admin::scaling::drive(Rc::clone(shell)));
}

async fn drive_planner(shell: Rc<Shell>) {
    let mut planner = Planner::default();
    loop {
        tokio::time::sleep(LOOK_EVERY).await;
        let Some(chore) = look(&shell, &mut planner) else {
            continue;
        };
        match tokio::task::spawn_blocking(|| chore.work()).await {
            Ok(Some(command)) if !shell.common.is_draining() => shell.engine.borrow_mut().propose(command),
            Ok(_) => {}
            Err(error) => tracing::error!(%error, "no plan could be made"),
        }
    }
}

fn look(shell: &Shell, planner: &mut Planner) -> Option<Chore> {
    let engine = shell.engine.borrow();
    let node = engine.node();
    if !node.group().is_leading() {
        *planner = Planner::default();
        return None;
    }
    planner.look(shell.common.clock.now().time, node.ring().cluster(), &node.survey())
}
