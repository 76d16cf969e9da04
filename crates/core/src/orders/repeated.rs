//! A proposal that is repeated for as long as its command is wanted. It ignores verdicts: the cluster's state shows
//! when the command has taken effect.

use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::cluster::Command;
use crate::orders::{Action, Order, OrderContext, Step};

/// Proposes a command at intervals. It ends when no command is wanted, or the node is draining.
#[derive(Debug)]
pub struct RepeatedProposal<F> {
    wanted: F,
    every_ms: u64,
    next_at: Time,
}

impl<F: FnMut() -> Option<Command>> RepeatedProposal<F> {
    /// `wanted` builds the command again for each proposal. The first proposal is made at once.
    pub fn new(every_ms: u64, wanted: F) -> Self {
        Self {
            wanted,
            every_ms,
            next_at: Time(0),
        }
    }
}

impl<F: FnMut() -> Option<Command>> Order for RepeatedProposal<F> {
    type Event = ();

    fn advance(&mut self, context: OrderContext<'_>) -> Step<()> {
        if context.is_draining && !active(Mutant::RepeatedWhileDraining) {
            return Step::Report(());
        }
        if context.now < self.next_at {
            return Step::Wait;
        }
        if active(Mutant::AnnouncedOnce) && self.next_at > Time(0) {
            return Step::Report(());
        }
        let pause_ms = if active(Mutant::RepeatFloodsLog) {
            1
        } else {
            self.every_ms
        };
        self.next_at = context.now.plus_ms(pause_ms);
        match (self.wanted)() {
            Some(command) => Step::Act(Action::Propose(command)),
            None => Step::Report(()),
        }
    }
}
