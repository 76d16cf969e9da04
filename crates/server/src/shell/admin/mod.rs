//! Cluster administration: operators' orders, the planner on the leader, and the information that both need.

pub mod decisions;
mod listed_buckets;
mod orders;
mod planner;
pub mod replica_status;
mod rescue;
pub mod securing;
mod usage;
pub mod users;

use std::rc::Rc;

use crate::shell::state::Shell;
pub use listed_buckets::begin_bucket_history;
pub use orders::carry_out;
use planner::drive_planner;

/// Starts the tasks that run as long as the node.
pub fn start(shell: &Rc<Shell>) {
    tokio::task::spawn_local(usage::measure(Rc::clone(shell)));
    tokio::task::spawn_local(listed_buckets::keep(Rc::clone(shell)));
    tokio::task::spawn_local(securing::secure_alone(Rc::clone(shell)));
    tokio::task::spawn_local(drive_planner(Rc::clone(shell)));
}
