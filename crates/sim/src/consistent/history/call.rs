//! One call in the history of a consistent bucket: a client's *job* (a pipeline or a transaction) and its outcome.
//!
//! Jobs reveal their order through a list, the journal. A write begins by pushing its number there. A read begins by
//! asking for the journal's length. A blocking pop moves its element there; elements are negative. So the journal in
//! the end says which jobs ran, how often and in which order, even if their answers were lost.

use std::fmt;

use bytes::Bytes;
use torc_core::model::outcome::{Certainty, Outcome};
use torc_redis::{Job, JobBuilder, RedisReplies, Reply};

use crate::consistent::history::redis_model::KeyCommand;

pub(crate) const JOURNAL: &str = "journal";
/// The list on which clients block.
pub(crate) const QUEUE: &str = "list0";

/// The key that a transaction watches, as its client has read it.
#[derive(Clone, Debug)]
pub(crate) struct Watch {
    pub key: String,
    pub revision: u64,
    /// The journal's length when the key was read.
    pub position: usize,
}

/// How a call's commands are sent.
#[derive(Clone, Debug)]
pub(crate) enum Shape {
    Read,
    /// A read that a follower may answer.
    Stale,
    /// A read that also asks for the revision, for a transaction to come.
    Watch,
    Pipeline,
    Transaction(Option<Watch>),
    /// A blocking pop, which waits for up to this many milliseconds.
    Pop(u64),
}

/// How a call has ended, as far as its client knows.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum CallFate {
    Unknown,
    NotApplied,
    /// The job ran. The fields are the journal's length as the job saw it, and the answers of the commands that ran.
    Ran(usize, Vec<Vec<i64>>),
    /// A watched key had changed, or a pop found nothing.
    Nil,
    Popped(i64),
}

#[derive(Clone, Debug)]
pub(crate) struct Call {
    pub number: usize,
    pub host: usize,
    pub shape: Shape,
    pub commands: Vec<KeyCommand>,
    /// The request and its answer as text, for calls that have no `commands`, such as those to tables.
    pub about: String,
    pub began_us: u64,
    /// `u64::MAX` while its fate is unknown.
    pub ended_us: u64,
    pub fate: CallFate,
}

impl Call {
    pub(crate) fn new(number: usize, host: usize, shape: Shape, began_us: u64) -> Self {
        Self {
            number,
            host,
            shape,
            commands: Vec::new(),
            about: String::new(),
            began_us,
            ended_us: u64::MAX,
            fate: CallFate::Unknown,
        }
    }

    pub(crate) fn is_read(&self) -> bool {
        matches!(self.shape, Shape::Read | Shape::Stale | Shape::Watch)
    }

    pub(crate) fn job(&self) -> Job {
        let mut job = match &self.shape {
            Shape::Transaction(Some(watch)) => {
                JobBuilder::transaction(&[(Bytes::from(watch.key.clone()), watch.revision)])
            }
            Shape::Transaction(None) => JobBuilder::transaction(&[]),
            Shape::Read | Shape::Stale | Shape::Watch | Shape::Pipeline | Shape::Pop(_) => JobBuilder::pipeline(),
        };
        match self.shape {
            Shape::Read | Shape::Stale | Shape::Watch => job.push(["LLEN", JOURNAL]),
            Shape::Pipeline | Shape::Transaction(_) => job.push(["RPUSH", JOURNAL, &self.number.to_string()]),
            Shape::Pop(ms) => job.push([
                "BLMOVE",
                QUEUE,
                JOURNAL,
                "LEFT",
                "RIGHT",
                &(ms as f64 / 1e3).to_string(),
            ]),
        }
        self.commands.iter().for_each(|command| job.push(command.words()));
        if let Shape::Watch = self.shape {
            job.push(["TORC.WATCH", &self.commands[0].key]);
        }
        if matches!(self.shape, Shape::Transaction(None)) && self.number % 2 == 1 {
            // A connection sends a short transaction like this, and its reply is the same.
            let mut pipeline = JobBuilder::pipeline();
            pipeline.push_transaction(&job.finish());
            return pipeline.finish();
        }
        job.finish()
    }

    /// Notes the outcome, and returns the error that has ended the job, if one has.
    pub(crate) fn end(&mut self, outcome: &Outcome, now_us: u64) -> Option<String> {
        let mut replies = match outcome {
            Outcome::Replies(replies, _) => replies.decode().expect("replies can be decoded"),
            Outcome::Failed(failure) if failure.certainty == Certainty::NotApplied => Vec::new(),
            Outcome::Failed(_) => return None,
            other => panic!("a call is answered with {other:?}"),
        };
        if let [Reply::Array(inner)] = &mut replies[..] {
            replies = std::mem::take(inner);
            assert_eq!(replies.len(), 1 + self.commands.len(), "a transaction runs as a whole");
        }
        let error = replies.pop_if(|last| matches!(last, Reply::Error(_)));
        self.ended_us = now_us;
        self.fate = match &replies[..] {
            [] => CallFate::NotApplied,
            [Reply::Nil | Reply::NilArray] => CallFate::Nil,
            [element @ Reply::Bulk(_)] => CallFate::Popped(numbers(element)[0]),
            [Reply::Integer(position), rest @ ..] => {
                CallFate::Ran(*position as usize, rest.iter().map(numbers).collect())
            }
            other => panic!("{self} is answered with {other:?}"),
        };
        error.map(|error| format!("{error:?}"))
    }
}

impl fmt::Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            number,
            host,
            shape,
            fate,
            ..
        } = self;
        let commands: Vec<String> = self.commands.iter().map(KeyCommand::to_string).collect();
        write!(
            f,
            "call {number} at host {host}, {:.6} s: {shape:?} {commands:?} -> {fate:?}",
            self.began_us as f64 / 1e6
        )?;
        if *fate != CallFate::Unknown {
            write!(f, " at {:.6} s", self.ended_us as f64 / 1e6)?;
        }
        if !self.about.is_empty() {
            write!(f, ", {}", self.about)?;
        }
        Ok(())
    }
}

/// Converts a reply to a list of numbers, the form in which `redis_model` gives its answers.
fn numbers(reply: &Reply) -> Vec<i64> {
    match reply {
        Reply::Nil | Reply::NilArray => vec![],
        Reply::Status(_) => vec![1],
        Reply::Integer(number) => vec![*number],
        Reply::Double(score) => vec![*score as i64],
        Reply::Bulk(text) => vec![
            String::from_utf8_lossy(text)
                .parse()
                .expect("clients write only numbers"),
        ],
        Reply::Array(items) => items.iter().flat_map(numbers).collect(),
        Reply::Set(members) => {
            let mut members: Vec<i64> = members.iter().flat_map(numbers).collect();
            members.sort_unstable();
            members
        }
        other => panic!("a command is answered with {other:?}"),
    }
}
