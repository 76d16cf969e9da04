//! The orders to hold an upgrade and to finalize it. `torc_core::cluster` chooses their commands.

use std::time::{Duration, Instant};

use torc_core::base::time::Wall;
use torc_core::cluster::{Cluster, LivenessView, UPGRADE_MARKER, Upgrade, UpgradeStep};
use torc_core::model::outcome::Certainty;
use torc_core::node::Node;
use torc_frontends::http::api::UpgradeView;
use torc_frontends::http::{HttpReply, Order, Problem};

use crate::shell::admin::decisions::{DECISION_TIME_MAX, undecided, until};
use crate::shell::admin::proposing::change;
use crate::shell::state::Shell;

/// How long `finalize` waits for one more member to record its release, before it names those that have not.
const MEMBER_TIME_MAX: Duration = Duration::from_secs(3);
/// An order takes a step for each member at most, and two more. Further steps mean that opposite orders undo it.
const EXTRA_STEPS_MAX: usize = 4;

type NextStep = fn(&Cluster, Wall) -> Result<UpgradeStep, Problem>;

pub(super) async fn hold(shell: &Shell) -> Result<HttpReply, Problem> {
    let next: NextStep = |cluster, now| {
        cluster.to_hold_upgrade(now).ok_or_else(|| {
            Problem::change_refused(format!(
                "the upgrade to {} is final, so no node can go back; to hold the next upgrade, run this command with \
                 the next release's torc, or set `upgrade_hold`",
                cluster.release_in_force()
            ))
        })
    };
    take_steps(shell, next).await?;
    tracing::info!("an operator has held the upgrade");
    Ok(reply(shell))
}

pub(super) async fn finalize(shell: &Shell) -> Result<HttpReply, Problem> {
    let next: NextStep = |cluster, now| {
        let named = cluster.bucket_named(UPGRADE_MARKER);
        // The marker is dropped in the end, and this bucket may have a user's data.
        if named.is_some_and(|bucket| !cluster.is_upgrade_marker(bucket)) && cluster.upgrade(false) != Upgrade::Final {
            return Err(Problem::change_refused(format!(
                "the bucket '{UPGRADE_MARKER}' holds the upgrade, but somebody else has created or changed it; export \
                 its keys if it has any, drop it, and finalize again"
            )));
        }
        Ok(cluster.to_finalize_upgrade(now))
    };
    take_steps(shell, next).await?;
    tracing::info!("an operator has ended the hold on the upgrade");
    let awaited = |node: &Node| node.ring().cluster().not_upgraded().count();
    let began = Instant::now();
    while began.elapsed() < DECISION_TIME_MAX {
        let before = awaited(shell.engine.borrow().node());
        if before == 0 || !until(shell, MEMBER_TIME_MAX, |node| awaited(node) < before).await {
            break;
        }
    }
    // A script's next request may need the new features at any node. This step returns once all nodes in reach know.
    if shell.shared.ring().cluster().upgrade(false) == Upgrade::Final {
        take_steps(shell, next).await?;
    }
    Ok(reply(shell))
}

/// Refuses to drop or change the bucket that records a hold, since that could make the upgrade final.
pub(super) fn protect_marker(cluster: &Cluster, order: &Order) -> Result<(), Problem> {
    let Some(bucket) = cluster.bucket_named(UPGRADE_MARKER) else {
        return Ok(());
    };
    let is_affected = match order {
        Order::PutBucket(put) => *put.name == *bucket.name,
        Order::DropBucket(id) => *id == bucket.id,
        // A load into that database would fill the bucket.
        Order::SetDatabases(databases) => databases.values().any(|name| **name == *bucket.name),
        _ => false,
    };
    if is_affected && cluster.is_upgrade_marker(bucket) {
        return Err(Problem::change_refused(format!(
            "the bucket '{UPGRADE_MARKER}' records the hold on the upgrade; `torc cluster upgrade finalize` ends the \
             hold, and the bucket is dropped once the upgrade is final"
        )));
    }
    Ok(())
}

async fn take_steps(shell: &Shell, next: NextStep) -> Result<(), Problem> {
    let now = shell.shared.agreed_wall(shell.shared.clock.now());
    let make = move |cluster: &Cluster, _: &LivenessView| next(cluster, now).map(|step| (step.command, step.is_last));
    for taken in 0..shell.shared.ring().members().len() + EXTRA_STEPS_MAX {
        match change(shell, make).await {
            Ok((_, true)) => return Ok(()),
            Ok((_, false)) => {}
            // Earlier steps were applied, so the client must not hear that nothing has changed.
            Err(problem) if taken > 0 => {
                return Err(Problem {
                    certainty: Certainty::Unknown,
                    ..problem
                });
            }
            Err(problem) => return Err(problem),
        }
    }
    Err(undecided("the upgrade was held and finalized at the same time"))
}

fn reply(shell: &Shell) -> HttpReply {
    let shared = &shell.shared;
    HttpReply::document(&UpgradeView::of(shared.ring().cluster(), shared.config.upgrade_hold))
}
