//! Operators' requests (*orders*) that change members, buckets or users through the cluster's Raft group. Their command
//! names the state for which it was built, and is refused as stale if another decision comes first. The order then
//! decides whether the command is built again.
//!
//! The *driver*, the server or the simulator, builds the command, since that may mean planning partition moves, which
//! must stay off the node's thread.

use crate::access;
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::cluster::{Answer, ChangeRequest, Command, Refusal};
use crate::orders::proposal::{DECISION_MS_MAX, MajorityWait, PROPOSE_EVERY_MS, Proposal};
use crate::orders::{Failure, Order, OrderContext, Step, Timeout, Verdict};

/// How long a removal waits for gossip to say whether a silent node is dead, in milliseconds.
const DOUBT_MS_MAX: u64 = 30_000;
/// How often a change of users is tried.
const USER_TRIES_MAX: usize = 16;

/// Waits for a majority, and has the group decide the command that the driver builds.
#[derive(Debug)]
pub struct ChangeOrder {
    stage: Stage,
    retry: Retry,
    /// How many commands were built.
    tries: usize,
    /// When the driver began to build the first one.
    first_try: Option<Time>,
    /// A command was repeated, so its first copy may have been applied although the verdict is a refusal.
    may_be_applied: bool,
}

/// What a [`ChangeOrder`] reports.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ChangeEvent {
    /// Build the command for the node's current state, and call [`ChangeOrder::on_built`]. If there is none to build,
    /// drop the order.
    Build,
    Ended(Result<Answer, Failure>),
}

#[derive(Debug)]
enum Stage {
    Doubt(DoubtWait),
    Majority(MajorityWait),
    Proposing(Proposal),
    /// The command is built at this time.
    Pause(Time),
}

/// When a stale command is built again.
#[derive(Debug)]
enum Retry {
    Never,
    /// After a pause, and also if no verdict has come.
    Always,
    /// Until [`DECISION_MS_MAX`] after the first try began.
    InTime,
    /// As `InTime`, but only if the command can't have been applied.
    UnlessRepeated,
    /// Only if this change of the users can't have been made.
    UnlessMade(access::Change),
}

impl ChangeOrder {
    /// An order whose command is built again if the cluster has changed first.
    #[must_use]
    pub fn retried() -> Self {
        Self::with(Retry::InTime)
    }

    /// As [`Self::retried`], for a command that must not be applied twice, such as a swap.
    #[must_use]
    pub fn at_most_once() -> Self {
        Self::with(Retry::UnlessRepeated)
    }

    /// An order that is tried until its command is applied, is refused for another cause than staleness, or the node
    /// is draining. The command must be safe to apply twice.
    #[must_use]
    pub fn until_decided() -> Self {
        Self {
            stage: Stage::Pause(Time(0)),
            ..Self::with(Retry::Always)
        }
    }

    /// An order that fails if the cluster has changed first.
    #[must_use]
    pub fn once() -> Self {
        Self::with(Retry::Never)
    }

    /// As [`Self::retried`], after a [`DoubtWait`]. Its command comes from [`ChangeRequest::preview`].
    #[must_use]
    pub fn of_members(request: ChangeRequest) -> Self {
        Self {
            stage: Stage::Doubt(DoubtWait::new(request)),
            ..Self::retried()
        }
    }

    /// An order that makes this change of users or authorities at most once.
    #[must_use]
    pub fn of_users(change: access::Change) -> Self {
        Self::with(Retry::UnlessMade(change))
    }

    fn with(retry: Retry) -> Self {
        Self {
            stage: Stage::Majority(MajorityWait::default()),
            retry,
            tries: 0,
            first_try: None,
            may_be_applied: false,
        }
    }

    /// Takes the command that [`ChangeEvent::Build`] has asked for. The driver began to build it at `began`.
    pub fn on_built(&mut self, command: Command, began: Time) {
        self.tries += 1;
        self.first_try.get_or_insert(began);
        self.stage = Stage::Proposing(Proposal::new(command));
    }

    fn on_stale(&self, context: OrderContext<'_>) -> ChangeEvent {
        let is_in_time = (self.first_try).is_some_and(|began| context.now < began.plus_ms(DECISION_MS_MAX));
        let failure = match &self.retry {
            Retry::InTime if is_in_time && !active(Mutant::StaleNotRebuilt) => return ChangeEvent::Build,
            Retry::UnlessRepeated if is_in_time && !self.may_be_applied => return ChangeEvent::Build,
            Retry::UnlessMade(change) => {
                let access = context.node.group().cluster().access();
                if access.is_some_and(|access| access.shows(change)) {
                    return ChangeEvent::Ended(Ok(Answer::Done));
                }
                // The change may have been made and undone since, and to make it again would bring a revoked key back.
                if !self.may_be_applied && self.tries < USER_TRIES_MAX {
                    return ChangeEvent::Build;
                }
                Failure::Contended
            }
            Retry::Never | Retry::Always | Retry::InTime | Retry::UnlessRepeated if self.may_be_applied => {
                Failure::Unknown
            }
            Retry::Never | Retry::Always | Retry::InTime | Retry::UnlessRepeated => Failure::Refused(Refusal::Stale),
        };
        ChangeEvent::Ended(Err(failure))
    }
}

impl Order for ChangeOrder {
    type Event = ChangeEvent;

    fn advance(&mut self, context: OrderContext<'_>) -> Step<ChangeEvent> {
        match &mut self.stage {
            Stage::Doubt(wait) => wait.advance(context).and_then(|()| {
                self.stage = Stage::Majority(MajorityWait::default());
                self.advance(context)
            }),
            Stage::Majority(wait) => wait.advance(context).and_then(|result| match result {
                Ok(()) => Step::Report(ChangeEvent::Build),
                Err(failure) => Step::Report(ChangeEvent::Ended(Err(failure))),
            }),
            Stage::Pause(until) if context.now < *until => Step::Wait,
            Stage::Pause(_) => Step::Report(ChangeEvent::Build),
            Stage::Proposing(proposal) => {
                let step = proposal.advance(context);
                self.may_be_applied |= proposal.is_repeated();
                step.and_then(|result| match result {
                    Err(Failure::Refused(Refusal::Stale) | Failure::Unknown)
                        if matches!(self.retry, Retry::Always) && !context.is_draining =>
                    {
                        self.stage = Stage::Pause(context.now.plus_ms(PROPOSE_EVERY_MS));
                        Step::Wait
                    }
                    Err(Failure::Refused(Refusal::Stale)) => Step::Report(self.on_stale(context)),
                    result => Step::Report(ChangeEvent::Ended(result)),
                })
            }
        }
    }

    fn on_decided(&mut self, command: &Command, verdict: Verdict) {
        if let Stage::Proposing(proposal) = &mut self.stage {
            proposal.on_decided(command, verdict);
        }
    }
}

/// Waits while a node that a change request removes or replaces is silent, and not yet known to be dead. Without a
/// majority it does not wait, since the request fails anyway.
#[derive(Debug)]
pub struct DoubtWait {
    request: ChangeRequest,
    timeout: Timeout,
}

impl DoubtWait {
    #[must_use]
    pub fn new(request: ChangeRequest) -> Self {
        let timeout = Timeout::default();
        Self { request, timeout }
    }
}

impl Order for DoubtWait {
    type Event = ();

    fn advance(&mut self, context: OrderContext<'_>) -> Step<()> {
        let cluster = context.node.ring().cluster();
        let liveness = context.node.liveness_view();
        let is_in_doubt = self.request.in_doubt(cluster, &liveness).is_some();
        if is_in_doubt && liveness.can_decide() && !self.timeout.is_over(DOUBT_MS_MAX, context) {
            Step::Wait
        } else {
            Step::Report(())
        }
    }
}
