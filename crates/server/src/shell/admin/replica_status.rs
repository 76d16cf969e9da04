//! Polls the replicas of the consistent buckets' Raft groups for their status.

use std::time::Duration;

use torc_core::orders::STATUS_POLL_MS;

use crate::shell::state::Shell;

/// Brings this node's view of the Raft groups up to date. Unless the node is a caught-up voter of every group, it must
/// ask the replicas, and wait a moment for their answers.
pub async fn refresh_groups(shell: &Shell) {
    let groups = shell.engine.borrow().node().groups();
    if groups.iter().any(|group| group.is_founded && !group.is_healthy_here()) {
        shell.engine.borrow_mut().poll_groups();
        tokio::time::sleep(Duration::from_millis(STATUS_POLL_MS)).await;
    }
}
