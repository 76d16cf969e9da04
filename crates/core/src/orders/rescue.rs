//! Rescue: on an operator's order, a Raft group that has lost its majority for good is founded anew from the survivors.
//! The cluster group comes first, since it decides the foundings of the others. The groups of consistent buckets follow
//! one by one, after another poll: which copy is the best is known only once the lost members are removed.

use std::collections::VecDeque;

use crate::base::id::NodeId;
use crate::cluster::{Answer, Command, Refusal};
use crate::consistent::{NoRescue, Rescue};
use crate::orders::proposal::{DECISION_MS_MAX, Dissemination, Proposal};
use crate::orders::rescue_plan::{Polling, StoppedGroup};
use crate::orders::{Action, Failure, Order, OrderContext, Step, Timeout, Verdict};

/// Rescues what the operator has agreed to.
#[derive(Debug)]
pub struct RescueOrder {
    stage: Stage,
    /// The names of the buckets that may lose writes.
    buckets: Vec<String>,
    /// The stopped groups whose turn has yet to come.
    groups: VecDeque<StoppedGroup>,
    /// Some group was rescued, so the operator must get a report even if a later one is refused.
    has_rescued: bool,
}

/// What a [`RescueOrder`] reports.
#[derive(Debug)]
pub enum RescueEvent {
    /// The next step proposes the rescue of this group.
    Proposing(StoppedGroup, Rescue),
    Rescued(StoppedGroup, Rescue),
    Skipped(StoppedGroup, SkipReason),
    Ended(Result<(), RescueFailure>),
}

/// Why a stopped group is not rescued.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SkipReason {
    /// The operator has not named its bucket.
    NotAgreed,
    Impossible(NoRescue),
    Refused(Refusal),
}

/// Why a rescue has ended early.
#[derive(Debug)]
pub enum RescueFailure {
    /// The node has not written the new cluster group to its disk in time. It may still do so.
    NotWritten,
    /// The rescue of a bucket's group has failed, and nothing was done before it.
    First(Failure),
    /// The rescue of this group may still be decided. What was reported before it is done.
    Undecided(StoppedGroup),
}

#[derive(Debug)]
enum Stage {
    /// The cluster group is to be founded without these members.
    Founding(Vec<NodeId>),
    /// The node writes the new cluster group to its disk. Its ring had the epoch `before`.
    Writing {
        lost: Vec<NodeId>,
        before: u64,
        timeout: Timeout,
    },
    Disseminating(Dissemination),
    Polling(Polling),
    NextGroup,
    Proposing(StoppedGroup, Rescue, Proposal),
}

impl RescueOrder {
    /// `lost` comes from a [`RescuePlan`](super::RescuePlan) that the node has just made, and is `None` if the cluster
    /// group needs no rescue. Otherwise the first step is [`Action::Rescue`].
    #[must_use]
    pub fn new(lost: Option<Vec<NodeId>>, buckets: Vec<String>) -> Self {
        Self {
            has_rescued: lost.is_some(),
            stage: lost.map_or(Stage::Polling(Polling::default()), Stage::Founding),
            buckets,
            groups: VecDeque::new(),
        }
    }

    fn enter(&mut self, stage: Stage, context: OrderContext<'_>) -> Step<RescueEvent> {
        self.stage = stage;
        self.advance(context)
    }

    fn begin_group(&mut self) -> RescueEvent {
        let Some(group) = self.groups.pop_front() else {
            return RescueEvent::Ended(Ok(()));
        };
        let is_agreed = self.buckets.iter().any(|name| **name == *group.bucket);
        match group.verdict.clone() {
            Ok(rescue) if is_agreed => {
                let proposal = Proposal::new(rescue.command.clone());
                self.stage = Stage::Proposing(group.clone(), rescue.clone(), proposal);
                RescueEvent::Proposing(group, rescue)
            }
            Ok(_) => RescueEvent::Skipped(group, SkipReason::NotAgreed),
            Err(why) => RescueEvent::Skipped(group, SkipReason::Impossible(why)),
        }
    }

    fn end_group(&mut self, result: Result<Answer, Failure>) -> RescueEvent {
        let Stage::Proposing(group, rescue, _) = std::mem::replace(&mut self.stage, Stage::NextGroup) else {
            unreachable!("only a proposal has a result");
        };
        match result {
            Ok(_) => {
                self.has_rescued = true;
                RescueEvent::Rescued(group, rescue)
            }
            Err(failure) if !self.has_rescued => RescueEvent::Ended(Err(RescueFailure::First(failure))),
            Err(Failure::Refused(refusal)) => RescueEvent::Skipped(group, SkipReason::Refused(refusal)),
            Err(_) => RescueEvent::Ended(Err(RescueFailure::Undecided(group))),
        }
    }
}

impl Order for RescueOrder {
    type Event = RescueEvent;

    fn advance(&mut self, context: OrderContext<'_>) -> Step<RescueEvent> {
        let cluster = context.node.ring().cluster();
        match &mut self.stage {
            Stage::Founding(lost) => {
                let lost = std::mem::take(lost);
                self.stage = Stage::Writing {
                    lost: lost.clone(),
                    before: cluster.epoch(),
                    timeout: Timeout::default(),
                };
                Step::Act(Action::Rescue(lost))
            }
            Stage::Writing { lost, before, timeout } => {
                if cluster.epoch() > *before && lost.iter().all(|id| cluster.was_removed(*id)) {
                    self.enter(Stage::Disseminating(Dissemination::default()), context)
                } else if timeout.is_over(DECISION_MS_MAX, context) {
                    Step::Report(RescueEvent::Ended(Err(RescueFailure::NotWritten)))
                } else {
                    Step::Wait
                }
            }
            Stage::Disseminating(wait) => {
                let step = wait.advance(context);
                step.and_then(|()| self.enter(Stage::Polling(Polling::default()), context))
            }
            Stage::Polling(polling) => polling.advance(context).and_then(|stopped| {
                self.groups = stopped.into();
                self.enter(Stage::NextGroup, context)
            }),
            Stage::NextGroup => Step::Report(self.begin_group()),
            Stage::Proposing(_, _, proposal) => {
                let step = proposal.advance(context);
                step.and_then(|result| Step::Report(self.end_group(result)))
            }
        }
    }

    fn on_decided(&mut self, command: &Command, verdict: Verdict) {
        if let Stage::Proposing(_, _, proposal) = &mut self.stage {
            proposal.on_decided(command, verdict);
        }
    }
}
