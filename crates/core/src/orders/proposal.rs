//! One proposal to the cluster group: the wait for a majority before it, its repeats until a verdict comes, and the
//! wait until the other nodes know the result.

use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::cluster::{Answer, Command};
use crate::orders::{Action, Failure, Order, OrderContext, Step, Timeout, Verdict};

/// How long an order waits for voters to connect and elect a leader, in milliseconds: a node that has just started
/// reaches none.
const MAJORITY_MS_MAX: u64 = 3_000;
/// How long an order waits for the decision, in milliseconds: long enough for several elections.
pub const DECISION_MS_MAX: u64 = 10_000;
/// How long an order then waits for the other nodes to learn the decision, in milliseconds. A silent node counts as
/// unreachable by then.
const DISSEMINATION_MS_MAX: u64 = 10_000;
/// The retry interval, in milliseconds: a proposal may get lost.
pub const PROPOSE_EVERY_MS: u64 = 500;

/// Waits for a majority of the cluster group, and fails with [`Failure::NoMajority`] if none comes into reach.
#[derive(Debug, Default)]
pub struct MajorityWait {
    timeout: Timeout,
}

impl Order for MajorityWait {
    type Event = Result<(), Failure>;

    fn advance(&mut self, context: OrderContext<'_>) -> Step<Self::Event> {
        if context.node.liveness_view().can_decide() {
            Step::Report(Ok(()))
        } else if self.timeout.is_over(MAJORITY_MS_MAX, context) {
            Step::Report(Err(Failure::NoMajority))
        } else {
            Step::Wait
        }
    }
}

/// Proposes a command until it is decided, then waits until all reachable members have applied the result.
#[derive(Debug)]
pub struct Proposal {
    command: Command,
    /// When the command is proposed again; `None` before the first time.
    again_at: Option<Time>,
    is_repeated: bool,
    timeout: Timeout,
    verdict: Option<Verdict>,
    dissemination: Dissemination,
}

impl Proposal {
    #[must_use]
    pub fn new(command: Command) -> Self {
        Self {
            command,
            again_at: None,
            is_repeated: false,
            timeout: Timeout::default(),
            verdict: None,
            dissemination: Dissemination::default(),
        }
    }

    /// True if the command was proposed more than once. A refusal then does not prove that it was not applied: a node
    /// that has caught up by a snapshot sees only the verdict on the later copy.
    pub(super) fn is_repeated(&self) -> bool {
        self.is_repeated && !active(Mutant::RefusedRepeatIsNotApplied)
    }
}

impl Order for Proposal {
    type Event = Result<Answer, Failure>;

    fn advance(&mut self, context: OrderContext<'_>) -> Step<Self::Event> {
        if let Some(verdict) = self.verdict {
            let step = self.dissemination.advance(context);
            return step.and_then(|()| Step::Report(verdict.map_err(Failure::Refused)));
        }
        if self.again_at.is_some_and(|at| context.now < at) {
            return Step::Wait;
        }
        if self.timeout.is_over(DECISION_MS_MAX, context) {
            return Step::Report(Err(match active(Mutant::UndecidedIsNotApplied) {
                true => Failure::NoMajority,
                false => Failure::Unknown,
            }));
        }
        if self.again_at.is_some() && active(Mutant::ProposedOnce) {
            return Step::Wait;
        }
        self.is_repeated = self.again_at.is_some();
        self.again_at = Some(context.now.plus_ms(PROPOSE_EVERY_MS));
        Step::Act(Action::Propose(self.command.clone()))
    }

    fn on_decided(&mut self, command: &Command, verdict: Verdict) {
        // The first verdict counts: later ones are for the repeats.
        if self.verdict.is_none() && *command == self.command {
            self.verdict = Some(verdict);
        }
    }
}

/// Waits until all reachable members have applied what this node knew when the wait began.
#[derive(Debug, Default)]
pub(super) struct Dissemination {
    epoch: Option<u64>,
    timeout: Timeout,
}

impl Order for Dissemination {
    type Event = ();

    fn advance(&mut self, context: OrderContext<'_>) -> Step<()> {
        let node = context.node;
        let epoch = *self.epoch.get_or_insert(node.group().cluster().epoch());
        let mut members = node.ring().members().iter();
        let is_known = members.all(|member| !node.is_reachable(member.id) || node.ring_number_of(member.id) >= epoch);
        if is_known || self.timeout.is_over(DISSEMINATION_MS_MAX, context) || active(Mutant::AnsweredBeforeKnown) {
            Step::Report(())
        } else {
            Step::Wait
        }
    }
}
