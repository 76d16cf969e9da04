//! Proposals to the cluster group, the Raft group that decides on members, buckets and users. A request proposes a
//! command, and waits until it is decided and the other nodes know of it.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};
use torc_core::cluster::{Answer, Command};
use torc_core::model::outcome::Certainty;
use torc_core::node::Node;
use torc_frontends::http::{Code, Problem};

use crate::shell::state::Shell;

/// How long a request waits for voters to connect and elect a leader: a node that has just started reaches none.
const MAJORITY_TIME_MAX: Duration = Duration::from_secs(3);
/// How long a request waits for the decision: long enough for several elections.
pub const DECISION_TIME_MAX: Duration = Duration::from_secs(10);
/// How long a request then waits for the other nodes to learn the decision. A silent node counts as unreachable by
/// then.
const NEWS_TIME_MAX: Duration = Duration::from_secs(10);
/// The retry interval: a proposal may get lost.
pub const PROPOSE_EVERY: Duration = Duration::from_millis(500);
const POLL_EVERY: Duration = Duration::from_millis(5);

/// Waits until a condition on the node holds; false on timeout.
pub async fn until(shell: &Shell, time_max: Duration, holds: impl Fn(&Node) -> bool) -> bool {
    let end = Instant::now() + time_max;
    while !holds(shell.engine.borrow().node()) {
        if Instant::now() >= end || shell.shared.is_draining() {
            return false;
        }
        sleep(POLL_EVERY).await;
    }
    true
}

fn lack_of_majority(node: &Node) -> Option<Problem> {
    Problem::of_group(node.ring().cluster(), &node.liveness_view())
}

/// Fails if no majority of the cluster group is in reach. Nothing has been proposed yet, so the client knows that
/// nothing will change.
pub async fn need_majority(shell: &Shell) -> Result<(), Problem> {
    until(shell, MAJORITY_TIME_MAX, |node| lack_of_majority(node).is_none()).await;
    lack_of_majority(shell.engine.borrow().node()).map_or(Ok(()), Err)
}

/// Proposes a command until it is decided, then waits until all reachable nodes have applied the result.
pub async fn decide(shell: &Shell, command: Command) -> Result<Answer, Problem> {
    let mut verdict = shell.engine.borrow_mut().decisions.expect(command.clone());
    let end = Instant::now() + DECISION_TIME_MAX;
    while Instant::now() < end && !shell.shared.is_draining() {
        shell.engine.borrow_mut().propose(command.clone());
        match timeout(PROPOSE_EVERY, &mut verdict).await {
            Ok(Ok(verdict)) => {
                until_known(shell).await;
                return Ok(verdict?);
            }
            Ok(Err(_)) => break,
            Err(_) => {}
        }
    }
    let why = lack_of_majority(shell.engine.borrow().node()).map(|problem| problem.message);
    Err(undecided(
        why.as_deref().unwrap_or("the cluster group gave no answer in time"),
    ))
}

/// Waits until all reachable nodes have applied what this one knows.
pub(super) async fn until_known(shell: &Shell) {
    let epoch = shell.engine.borrow().node().group().cluster().epoch();
    let is_known = |node: &Node| {
        let mut members = node.ring().members().iter();
        members.all(|member| !node.is_reachable(member.id) || node.ring_number_of(member.id) >= epoch)
    };
    until(shell, NEWS_TIME_MAX, is_known).await;
}

/// The error for a change whose outcome is unknown.
pub fn undecided(why: &str) -> Problem {
    let text = format!("the change may still be made, so look at the cluster before you ask again: {why}");
    Problem {
        certainty: Certainty::Unknown,
        ..Problem::new(Code::Unavailable, text)
    }
}
