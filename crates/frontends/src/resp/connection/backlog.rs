//! A connection's *backlog*: the commands that it has read and must run before it takes further input. These are a
//! transaction's commands after EXEC, a command that waits for earlier replies or has paused for other clients, and the
//! commands that were read together with them.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::resp::session::transaction::Transaction;
use crate::resp::wire::args::OwnedArgs;

/// The steps that run before any further input, in order.
#[derive(Debug, Default)]
pub(crate) struct CommandBacklog {
    steps: VecDeque<Step>,
    bytes: usize,
    is_in_transaction: bool,
}

/// One step of the backlog.
#[derive(Debug)]
pub(crate) enum Step {
    /// A command.
    Command(OwnedArgs),
    /// What is left of a transaction. It stays in one piece: moving a million commands would hold up the thread.
    Queued(Transaction),
    /// The reply of a command that has run.
    Reply(Bytes),
    /// Waits until all earlier commands are answered.
    Wait,
    /// As `Wait`; then the reply to EXEC is complete.
    EndOfTransaction,
    /// As `Wait`; then the effect of CLIENT REPLY SKIP ends.
    EndOfSkip,
}

impl Step {
    fn weight(&self) -> usize {
        match self {
            Self::Command(command) => command.weight(),
            Self::Queued(transaction) => transaction.bytes,
            Self::Reply(reply) => size_of::<Self>() + reply.len(),
            Self::Wait | Self::EndOfTransaction | Self::EndOfSkip => 0,
        }
    }
}

impl CommandBacklog {
    pub(crate) fn is_empty(&self) -> bool {
        self.steps.is_empty()
    }

    /// True if the next step needs all commands before it answered.
    pub(crate) fn waits(&self) -> bool {
        matches!(
            self.steps.front(),
            Some(Step::Wait | Step::EndOfTransaction | Step::EndOfSkip)
        )
    }

    /// True while only a part of the reply to EXEC has been written.
    pub(crate) fn is_in_transaction(&self) -> bool {
        self.is_in_transaction
    }

    /// The memory of all steps.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Appends a command.
    pub(crate) fn push(&mut self, command: OwnedArgs) {
        self.bytes += command.weight();
        self.steps.push_back(Step::Command(command));
    }

    /// Puts a step at the front.
    pub(crate) fn push_front(&mut self, step: Step) {
        self.bytes += step.weight();
        self.steps.push_front(step);
    }

    /// Puts a transaction's steps at the front.
    pub(crate) fn begin_transaction(&mut self, steps: Vec<Step>) {
        self.is_in_transaction = true;
        self.steps.reserve(steps.len() + 1);
        self.push_front(Step::EndOfTransaction);
        for step in steps.into_iter().rev() {
            self.push_front(step);
        }
    }

    /// Puts the first command of a transaction before all others, and the rest behind it.
    pub(crate) fn unpack_first(&mut self, mut transaction: Transaction) {
        if let Some(first) = transaction.pop() {
            self.push_front(Step::Queued(transaction));
            self.push_front(Step::Command(first));
        }
    }

    /// Takes the next step.
    pub(crate) fn next(&mut self) -> Option<Step> {
        let step = self.steps.pop_front()?;
        self.bytes -= step.weight();
        self.is_in_transaction &= !matches!(step, Step::EndOfTransaction);
        Some(step)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Otherwise EXEC would move half a million commands into the backlog before the first of them ran.
    #[test]
    fn a_transaction_is_unpacked_one_command_at_a_time_and_counts_until_it_has_run() {
        let command = OwnedArgs::of_words(&[b"PING".to_vec()]);
        let mut backlog = CommandBacklog::default();
        backlog.begin_transaction(vec![Step::Queued(Transaction {
            commands: std::iter::repeat_n(command.clone(), 100).collect(),
            bytes: 100 * command.weight(),
            ..Transaction::default()
        })]);
        let mut left = 100;
        while let Some(step) = backlog.next() {
            match step {
                Step::Queued(transaction) => backlog.unpack_first(transaction),
                Step::Command(_) => left -= 1,
                Step::Reply(_) | Step::Wait | Step::EndOfTransaction | Step::EndOfSkip => {}
            }
            assert!(backlog.steps.len() <= 3);
            assert_eq!(backlog.bytes(), left * command.weight());
        }
        assert_eq!(left, 0);
    }
}
