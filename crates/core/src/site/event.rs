//! The events that drive an *operation*, the state machine that coordinates one command on an available bucket:
//! replies, lost connections and timers.

use crate::base::id::NodeId;
use crate::model::key::RecordKey;
use crate::model::outcome::{Answered, Outcome};
use crate::protocol::comparison::CompareReply;
use crate::protocol::message::{ReadAnswer, Refusal, WriteResult};
use crate::site::change::Changed;

/// What can happen to an operation.
#[derive(Clone, PartialEq, Debug)]
pub enum Event {
    /// A replica answered a read: which node, which of the operation's reads, what it holds.
    Read(NodeId, u16, ReadAnswer),
    /// The end of the comparison that the operation has asked for.
    Compared(Compared),
    /// A peer has answered a comparison.
    CompareReply(NodeId, CompareReply),
    /// A replica answered a write: which node, which of the operation's writes, how.
    Wrote(NodeId, u16, WriteResult),
    /// The local replica made the changes asked for; they are not durable yet.
    Changed(Vec<(RecordKey, Changed)>),
    /// A node did nothing with what it was asked: which node, which of the operation's reads or writes (0: not told),
    /// why.
    Refused(NodeId, u16, Refusal),
    /// A replica ran a forwarded command.
    Forwarded(NodeId, Outcome),
    /// A connection was lost.
    PeerDown(NodeId),
    /// The key's lock is held now.
    LockGranted,
    /// The outcome of an update that the lock's holder coalesced with its own. `None`: nothing was done, the local
    /// record is unreadable.
    Coalesced(Option<Outcome>),
    /// A part of a batch is done.
    Child(usize, Outcome),
    /// A timer that the operation set to check for outstanding answers.
    Check,
    /// Its time is up.
    Deadline,
}

/// What a comparison has found for one read.
#[derive(Clone, PartialEq, Debug)]
pub enum Compared {
    Agreed(Agreed),
    /// A replica holds something else, or has not answered.
    Disputed,
    /// A replica can't answer from memory.
    Unknown,
}

/// An answer that a quorum has.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Agreed {
    pub answer: ReadAnswer,
    /// False if only named records were read.
    pub is_range: bool,
    pub answered: Answered,
}
