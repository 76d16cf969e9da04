//! A driver for tests and for `torc load --check`: commands over a map in memory.

use std::ops::{Deref, DerefMut};
use std::rc::Rc;

use torc_txn::{Ending, Job};

use crate::interpreter::Interpreter;
use crate::jobs::encoding::JobBuilder;
use crate::jobs::language::Redis;
use crate::protocol::error::Error;
use crate::protocol::reply::{RedisReplies, Reply};

/// A [`torc_txn::Memory`] that speaks Redis.
#[derive(Debug)]
pub struct Memory(torc_txn::Memory);

impl Memory {
    /// An empty bucket that takes values of 1 MiB.
    pub fn new(interpreter: Option<Rc<dyn Interpreter>>) -> Self {
        Self(torc_txn::Memory::new(Redis { interpreter }.into()))
    }

    /// The reply of a command that `abort_after` has ended.
    pub fn aborted() -> Reply {
        Error::from(torc_txn::Memory::ABORT).into()
    }

    /// Runs one command, which must not wait.
    pub fn run(&mut self, words: &[impl AsRef<[u8]>]) -> Reply {
        let mut builder = JobBuilder::pipeline();
        builder.push(words);
        self.replies(&builder.finish()).remove(0)
    }

    /// Runs a job that must not wait.
    pub fn replies(&mut self, job: &Job) -> Vec<Reply> {
        match self.call(job).ending {
            Ending::Answered(replies) | Ending::TimedOut(replies) => replies.decode().expect("replies can be decoded"),
            ending => panic!("the job has no replies: {ending:?}"),
        }
    }
}

impl Deref for Memory {
    type Target = torc_txn::Memory;

    fn deref(&self) -> &torc_txn::Memory {
        &self.0
    }
}

impl DerefMut for Memory {
    fn deref_mut(&mut self) -> &mut torc_txn::Memory {
        &mut self.0
    }
}
