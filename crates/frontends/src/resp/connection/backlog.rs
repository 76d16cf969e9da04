//! What must run before all further input: a transaction after its EXEC, a command that waits for its turn, and what was read
//! together with them.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::resp::args::OwnedArgs;

/// The steps in order.
#[derive(Debug, Default)]
pub struct Backlog {
    steps: VecDeque<Step>,
    bytes: usize,
    is_in_transaction: bool,
}

/// What comes next.
#[derive(Debug)]
pub enum Step {
    /// A command.
    Command(OwnedArgs),
    /// The reply of a command that has run.
    Reply(Bytes),
    /// Nothing, until all commands before it are answered.
    Wait,
    /// As `Wait`; then the reply to EXEC is whole.
    EndOfTransaction,
}

impl Step {
    fn weight(&self) -> usize {
        match self {
            Self::Command(command) => command.weight(),
            Self::Reply(reply) => size_of::<Self>() + reply.len(),
            Self::Wait | Self::EndOfTransaction => 0,
        }
    }
}

impl Backlog {
    /// True if input is next.
    pub fn is_empty(&self) -> bool {
        self.steps.is_empty()
    }

    /// True if the next step needs all commands before it answered.
    pub fn waits(&self) -> bool {
        matches!(self.steps.front(), Some(Step::Wait | Step::EndOfTransaction))
    }

    /// True while the reply to EXEC is written in part.
    pub fn is_in_transaction(&self) -> bool {
        self.is_in_transaction
    }

    /// What the steps hold.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// A command behind all others.
    pub fn push(&mut self, command: OwnedArgs) {
        self.bytes += command.weight();
        self.steps.push_back(Step::Command(command));
    }

    /// A step before all others.
    pub fn push_front(&mut self, step: Step) {
        self.bytes += step.weight();
        self.steps.push_front(step);
    }

    /// A transaction before all others.
    pub fn begin_transaction(&mut self, steps: Vec<Step>) {
        self.is_in_transaction = true;
        self.push_front(Step::EndOfTransaction);
        for step in steps.into_iter().rev() {
            self.push_front(step);
        }
    }

    /// Takes the next step.
    pub fn next(&mut self) -> Option<Step> {
        let step = self.steps.pop_front()?;
        self.bytes -= step.weight();
        self.is_in_transaction &= !matches!(step, Step::EndOfTransaction);
        Some(step)
    }
}
