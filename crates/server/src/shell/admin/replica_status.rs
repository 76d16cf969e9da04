//! Polls the replicas of the consistent buckets' Raft groups for their status.

use std::time::Duration;

use crate::shell::state::Shell;

/// How long a node waits for the others to report on a Raft group.
const POLL_TIME: Duration = Duration::from_millis(100);

/// Brings this node's view of the Raft groups up to date. A node that is no voter of a group learns its state only by
/// asking.
pub async fn refresh_groups(shell: &Shell) {
    let groups = shell.engine.borrow().node().groups();
    if groups.iter().any(|group| group.is_founded && !group.is_healthy_here()) {
        poll_replica_status(shell).await;
    }
}

pub async fn poll_replica_status(shell: &Shell) {
    shell.engine.borrow_mut().poll_groups();
    tokio::time::sleep(POLL_TIME).await;
}
