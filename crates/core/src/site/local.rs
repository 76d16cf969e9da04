//! Local work items: what the parts of a node ask of one another within a step, and who awaits an operation's outcome.
//! A *step* is the handling of one input, and an *operation* is the state machine of one command. A *fallback* is a
//! node that takes writes for a replica that is down, and keeps them as hints.

use std::sync::Arc;

use crate::base::id::{NodeId, OpId, RequestId};
use crate::base::time::Time;
use crate::model::causality::Record;
use crate::model::command::Command;
use crate::model::key::RecordKey;
use crate::model::outcome::Outcome;
use crate::model::question::Question;
use crate::model::quorum::QuorumSize;
use crate::model::read::ReadWant;
use crate::model::storage::Space;
use crate::protocol::message::{Attempt, Refusal};
use crate::site::change::{Change, PutToStamp};
use crate::site::event::Event;

/// Who awaits an operation's outcome.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Origin {
    /// A client of this node.
    Client(RequestId),
    /// A sender of [bulk requests](crate::model::command::Options::is_bulk) at this node.
    Bulk(RequestId),
    /// Another node, which forwarded a client's command.
    Forwarder(NodeId, OpId),
    /// A batch operation of this node, and the index of this command in the batch.
    Child(OpId, usize),
    /// A coordinator task of this node, which works on a split bucket, and which of its calls this is.
    CoordinatorTask(u64, u32),
    /// A pipeline that this node has divided by group, and which of its parts this is.
    Part(u64, u32),
    /// Nobody: the node works for itself.
    Nobody,
}

/// Where a command may run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RunsAt {
    /// At the replica that suits it best.
    Anywhere,
    /// At this node, a replica of its key.
    Here,
    /// At this node as a fallback, since no replica can stamp the write (give it its version).
    Fallback,
}

/// Work of a node for itself, done before the step ends: the local replica is asked and answers like any other, without
/// a message.
#[derive(Debug)]
pub enum Local {
    /// A local operation asks the local replica to read.
    Read(Attempt, ReadWant),
    /// A local operation asks whether a quorum of this size agrees with the local replica, by its deadline.
    Compare(OpId, QuorumSize, Question, Time),
    /// A local operation asks the local replica to merge records; nobody waits if there is no operation.
    Merge(Option<Attempt>, Vec<(RecordKey, Arc<Record>)>, Space),
    /// A local operation asks the local replica to make and commit changes, by its deadline.
    Change(Attempt, Vec<(RecordKey, Change)>, Space, Time),
    /// Something happened to an operation.
    Event(OpId, Event),
    /// A local operation asks this node, as a replica's fallback, to stamp a put on its hint.
    StampFor(NodeId, Attempt, RecordKey, Box<PutToStamp>),
    /// Begin a command, with this deadline. Its outcome goes to the `Origin`.
    Begin(Origin, Box<Command>, Time, RunsAt),
    /// Begin a get or a view whose comparison has not settled it. If true, a replica has disputed the local answer.
    ReadRecords(Origin, Box<Command>, Time, bool),
    /// Fold the old shares of this counter.
    Fold(RecordKey),
    /// Another replica is to run a command that had no effect here, for this reason.
    HandOver(Refusal, Origin, Box<Command>, Time),
    /// An operation is over: answer whoever asked for it.
    Finished(Origin, Outcome),
}
