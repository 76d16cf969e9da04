//! Reads the other members' revision clocks before a bucket gets its base revision. This node may never have seen the
//! earlier buckets of that name, as when it has joined since.

use std::time::Duration;

use futures_util::future::join_all;
use torc_core::access::{Grant, Rights};
use torc_core::cluster::NameUse;
use torc_frontends::http::api::StatsView;

use super::relay;
use crate::shell::state::Shell;

/// A frozen member must not hold up the creation of a bucket for long.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(1);

/// Synchronizes the clock if a bucket of this name would be created, and may not be the first.
pub async fn synchronize_for(shell: &Shell, name: &str) {
    let ring = shell.shared.ring();
    let name_use = shell
        .engine
        .borrow()
        .decisions
        .bucket_history
        .use_of(name, ring.cluster());
    if matches!(name_use, NameUse::Dropped | NameUse::Unknown) {
        synchronize(shell).await;
    }
}

/// Sets this node's clock forward to those of all members that answer.
pub(super) async fn synchronize(shell: &Shell) {
    let ring = shell.shared.ring();
    let others = ring.cluster().living().filter(|(id, _)| *id != shell.shared.id);
    join_all(others.map(|(_, member)| synchronize_with(shell, &member.name))).await;
}

async fn synchronize_with(shell: &Shell, member: &str) {
    // The node asks for itself: the client may lack the grant `monitor`, and does not see the answer.
    let rights = Rights::Granted([Grant::Monitor].into());
    let asked = relay::ask(shell, member, "/v1/stats?samples=1", &rights);
    let Ok(Ok(reply)) = tokio::time::timeout(ANSWER_TIME_MAX, asked).await else {
        tracing::warn!(
            member,
            "a member did not answer: a bucket that is created now may repeat revisions that only that member has seen"
        );
        return;
    };
    let stats = serde_json::from_slice::<StatsView>(&reply.body);
    if let Some(reading) = stats.ok().and_then(|stats| stats.revision_clock) {
        shell.engine.borrow_mut().decisions.revision_clock.on_reading(reading);
    }
}
