//! Cluster administration: operators' requests to change members, buckets and users, and the planner, which decides
//! where partitions move. All changes go through the cluster group, the Raft group that holds the cluster's state.

mod accounts;
mod closing;
pub mod decisions;
mod following;
mod listed_buckets;
mod orders;
mod planner;
mod proposing;
pub mod replica_status;
mod rescue;
pub mod securing;
mod upgrade;
mod usage;
pub mod users;

use std::rc::Rc;

use crate::shell::state::Shell;
pub use listed_buckets::begin_bucket_history;
pub use orders::carry_out;
use planner::drive_planner;

/// Starts the tasks that run as long as the node. `synchronize_clock` reads the other members' revision clocks before
/// a bucket of the given name is created.
pub fn start(shell: &Rc<Shell>, synchronize_clock: impl AsyncFn(&Shell, &str) + 'static) {
    tokio::task::spawn_local(usage::measure(Rc::clone(shell)));
    accounts::start(shell);
    tokio::task::spawn_local(listed_buckets::keep(Rc::clone(shell), synchronize_clock));
    tokio::task::spawn_local(securing::secure_alone(Rc::clone(shell)));
    tokio::task::spawn_local(drive_planner(Rc::clone(shell)));
}
