//! The control plane: operators' *orders*, which change the cluster through the cluster group. Each order is a state
//! machine beside the [`Node`] that got it. It reads the node and never changes it, so it dies with the process and
//! leaves nothing to recover. A node also gives itself orders, such as to take part in a backup.
//!
//! A *driver*, the server or the simulator, polls [`Order::advance`], hands the actions to the node, and feeds in the
//! group's verdicts. Results are data: the wording is the driver's.

mod backup_duty;
mod change;
mod closing;
mod join;
mod proposal;
mod repeated;
mod rescue;
mod rescue_plan;
mod securing;

use crate::base::id::{BucketId, NodeId};
use crate::base::time::Time;
use crate::cluster::{Answer, Command, Refusal};
use crate::node::Node;

pub use crate::orders::backup_duty::BackupDuty;
pub use crate::orders::change::{ChangeEvent, ChangeOrder, DoubtWait};
pub use crate::orders::closing::{Awaited, Closing, NotClosed};
pub use crate::orders::join::JoinOrder;
pub use crate::orders::proposal::{DECISION_MS_MAX, MajorityWait, PROPOSE_EVERY_MS, Proposal};
pub use crate::orders::repeated::RepeatedProposal;
pub use crate::orders::rescue::{RescueEvent, RescueFailure, RescueOrder, SkipReason};
pub use crate::orders::rescue_plan::{RescuePlan, RescuePlanning, STATUS_POLL_MS, StoppedGroup};
pub use crate::orders::securing::{NoSecuring, is_due_to_secure_alone, securing_command};

/// What the cluster group has made of a command.
pub type Verdict = Result<Answer, Refusal>;

/// An order, or a part of one. Between two events it awaits the verdict on at most one command, the first that it
/// proposes.
pub trait Order {
    /// What the order reports to its driver. An order that has reported its end must not be advanced again.
    type Event;

    /// What is to be done now. After [`Step::Wait`] call it again soon, and after any other step at once.
    fn advance(&mut self, context: OrderContext<'_>) -> Step<Self::Event>;

    /// The node has reported the group's verdict on a command, which may be another order's.
    fn on_decided(&mut self, _command: &Command, _verdict: Verdict) {}
}

/// What an order sees when it is advanced.
#[derive(Clone, Copy)]
pub struct OrderContext<'a> {
    pub now: Time,
    pub node: &'a Node,
    /// The node is about to stop, so orders wait no longer and propose nothing more.
    pub is_draining: bool,
}

/// What an order wants of its driver.
#[derive(Debug)]
pub enum Step<T> {
    Wait,
    Act(Action),
    Report(T),
}

/// An input for the node.
#[derive(Debug)]
pub enum Action {
    /// Propose this command to the cluster group.
    Propose(Command),
    /// Ask the replicas of all consistent buckets for their status.
    PollGroups,
    /// Ask all nodes what they may still write to this bucket.
    PollWrites(BucketId),
    /// Found the cluster group anew without these members.
    Rescue(Vec<NodeId>),
}

/// Why an order has no answer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Failure {
    /// No majority of the cluster group is in reach. Nothing was proposed, so nothing will change.
    NoMajority,
    /// The group has refused the command.
    Refused(Refusal),
    /// No verdict has come in time. The command may still be applied.
    Unknown,
    /// Other changes of the users came first. This one may have been made and undone since.
    Contended,
}

impl<T> Step<T> {
    /// Goes on with `next` if this step of an inner order is its report.
    fn and_then<U>(self, next: impl FnOnce(T) -> Step<U>) -> Step<U> {
        match self {
            Self::Wait => Step::Wait,
            Self::Act(action) => Step::Act(action),
            Self::Report(event) => next(event),
        }
    }
}

/// The bound of a wait, which counts from the first time that it is checked.
#[derive(Debug, Default)]
struct Timeout {
    end: Option<Time>,
}

impl Timeout {
    /// True once `ms` milliseconds have passed, or if the node is draining.
    fn is_over(&mut self, ms: u64, context: OrderContext<'_>) -> bool {
        let end = *self.end.get_or_insert(context.now.plus_ms(ms));
        context.now >= end || context.is_draining
    }
}
