//! A member's proposal that a calling node join the cluster.

use crate::base::mutants::{Mutant, active};
use crate::cluster::{Arrival, Command, Member};
use crate::orders::{Action, Order, OrderContext, Step, Timeout};

/// How long a joining node waits for the decision before it is told to ask again, in milliseconds.
const JOIN_MS_MAX: u64 = 1_000;

/// Proposes a join once, since the joining node repeats its request. When the order ends, the driver judges that
/// node's hello again.
#[derive(Debug)]
pub struct JoinOrder {
    joiner: Member,
    command: Command,
    is_proposed: bool,
    timeout: Timeout,
}

impl JoinOrder {
    #[must_use]
    pub fn new(joiner: Member, command: Command) -> Self {
        Self {
            joiner,
            command,
            is_proposed: false,
            timeout: Timeout::default(),
        }
    }
}

impl Order for JoinOrder {
    type Event = ();

    fn advance(&mut self, context: OrderContext<'_>) -> Step<()> {
        if self.timeout.is_over(JOIN_MS_MAX, context) && !active(Mutant::JoinAwaitedForEver) {
            return Step::Report(());
        }
        if !self.is_proposed {
            self.is_proposed = true;
            return Step::Act(Action::Propose(self.command.clone()));
        }
        match context.node.ring().cluster().admit(&self.joiner) {
            _ if active(Mutant::JoinAnsweredAtOnce) => Step::Report(()),
            Arrival::New(command) if command == self.command || active(Mutant::JoinAwaitsTakenId) => Step::Wait,
            // The node has joined, or another one has got the proposed id. It then asks again at once.
            _ => Step::Report(()),
        }
    }
}
