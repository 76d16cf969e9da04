//! Drives the core's *orders*, and turns their failures into HTTP errors. An order is a state machine without IO that
//! has the cluster group (the Raft group that holds the cluster's state) decide a change of members, buckets or users.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};
use torc_core::cluster::{Answer, Command};
use torc_core::model::outcome::Certainty;
use torc_core::node::Node;
use torc_core::orders::{
    Action, ChangeEvent, ChangeOrder, DECISION_MS_MAX, Failure, MajorityWait, Order, OrderContext, Proposal, Step,
};
use torc_frontends::http::{Code, Problem};

use crate::shell::state::Shell;

pub const DECISION_TIME_MAX: Duration = Duration::from_millis(DECISION_MS_MAX);
const POLL_EVERY: Duration = Duration::from_millis(5);
const RING_POLL_EVERY: Duration = Duration::from_millis(100);

/// Runs an order until its next event.
pub(super) async fn drive<O: Order>(shell: &Shell, order: &mut O) -> O::Event {
    // An order awaits the verdict on at most one command before its next event.
    let mut awaited = None;
    loop {
        match advance(shell, order) {
            Step::Report(event) => return event,
            Step::Act(Action::Propose(command)) => {
                let mut engine = shell.engine.borrow_mut();
                if awaited.is_none() {
                    awaited = Some((command.clone(), engine.decisions.expect(command.clone())));
                }
                engine.propose(command);
            }
            Step::Act(action) => act(shell, action),
            Step::Wait => {
                let Some((command, mut receiver)) = awaited.take() else {
                    sleep(POLL_EVERY).await;
                    continue;
                };
                let received = timeout(POLL_EVERY, &mut receiver).await;
                match received {
                    Ok(Ok(verdict)) => order.on_decided(&command, verdict),
                    Ok(Err(_)) => {}
                    Err(_) => awaited = Some((command, receiver)),
                }
            }
        }
    }
}

/// Like [`drive`], for an order that needs no verdicts because it watches the cluster's state. Such an order may last
/// for hours, so it is polled rarely, and whenever that state changes.
pub async fn drive_by_ring<O: Order>(shell: &Shell, mut order: O) -> O::Event {
    let mut rings = shell.shared.rings();
    loop {
        match advance(shell, &mut order) {
            Step::Report(event) => return event,
            Step::Act(action) => act(shell, action),
            Step::Wait => drop(timeout(RING_POLL_EVERY, rings.changed()).await),
        }
    }
}

fn act(shell: &Shell, action: Action) {
    let mut engine = shell.engine.borrow_mut();
    match action {
        Action::Propose(command) => engine.propose(command),
        Action::PollGroups => engine.poll_groups(),
        Action::PollWrites(bucket) => engine.poll_writes(bucket),
        Action::Rescue(lost) => engine.rescue(lost),
    }
}

fn advance<O: Order>(shell: &Shell, order: &mut O) -> Step<O::Event> {
    let engine = shell.engine.borrow();
    order.advance(OrderContext {
        now: shell.shared.clock.time(),
        node: engine.node(),
        is_draining: shell.shared.is_draining(),
    })
}

/// Runs a change until it has its answer. Returns `None` when the caller is to build the change's command and pass it
/// to `on_built`, so the first call only waits until the change may be proposed.
pub async fn drive_change(shell: &Shell, order: &mut ChangeOrder) -> Result<Option<Answer>, Problem> {
    match drive(shell, order).await {
        ChangeEvent::Build => Ok(None),
        ChangeEvent::Ended(result) => result.map(Some).map_err(|failure| problem_of(shell, failure)),
    }
}

/// Fails if no majority of the cluster group is in reach. Nothing has been proposed yet, so the client knows that
/// nothing will change.
pub async fn need_majority(shell: &Shell) -> Result<(), Problem> {
    let result = drive(shell, &mut MajorityWait::default()).await;
    result.map_err(|failure| problem_of(shell, failure))
}

/// Proposes a command until it is decided, then waits until all reachable nodes have applied the result.
pub async fn decide(shell: &Shell, command: Command) -> Result<Answer, Problem> {
    let result = drive(shell, &mut Proposal::new(command)).await;
    result.map_err(|failure| problem_of(shell, failure))
}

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

/// Words a failure that an order has just reported.
pub(super) fn problem_of(shell: &Shell, failure: Failure) -> Problem {
    let lack = lack_of_majority(shell.engine.borrow().node());
    match failure {
        Failure::NoMajority => {
            lack.unwrap_or_else(|| Problem::new(Code::Unavailable, "no majority of the cluster group was in reach"))
        }
        Failure::Refused(refusal) => refusal.into(),
        Failure::Unknown => match lack {
            Some(problem) => undecided(&problem.message),
            None => undecided("the cluster group gave no answer in time"),
        },
        Failure::Contended => undecided("users were changed at another node at the same time"),
    }
}

fn lack_of_majority(node: &Node) -> Option<Problem> {
    Problem::of_group(node.ring().cluster(), &node.liveness_view())
}

/// The error for a change whose outcome is unknown.
pub fn undecided(why: &str) -> Problem {
    let text = format!("the change may still be made, so look at the cluster before you ask again: {why}");
    Problem {
        certainty: Certainty::Unknown,
        ..Problem::new(Code::Unavailable, text)
    }
}
