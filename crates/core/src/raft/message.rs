//! Raft's RPCs, and the effects that a member requests from its node. A peer's message is not trusted: it is checked
//! against what this member knows, and at worst it is ignored. The *records* are the state machine's data, which a
//! snapshot transfer copies from another member.

use bytes::Bytes;

use crate::base::id::NodeId;

/// A member of a group: a node, and a number that it drew when it created its replica. A node that has lost its disk,
/// or its log, draws another one: it is a new member, not one that has forgotten what it promised.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct MemberId {
    pub node: NodeId,
    /// Random, never used twice.
    pub number: u64,
}

/// An entry's term and index. Logs that share a position have the same entries up to there. The log with the greater
/// position is the more up to date.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Position {
    /// The term in which the entry was written.
    pub term: u64,
    /// The entry's number, from 1; 0 is before all entries.
    pub index: u64,
}

/// One entry of the log.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Entry {
    /// The term in which it was written.
    pub term: u64,
    pub content: Content,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Content {
    /// The state machine's payload, opaque to this module.
    Data(Bytes),
    /// The voters from this entry on. Each term begins with such an entry.
    Voters(Vec<MemberId>),
}

/// Where a log begins: everything up to there is in the records.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Start {
    /// The last entry that the log does not have.
    pub at: Position,
    /// The voters as of that entry.
    pub voters: Vec<MemberId>,
}

/// A member's current term and vote.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub struct Ballot {
    /// The highest term that the member knows.
    pub term: u64,
    /// The candidate for which it voted in that term.
    pub vote: Option<MemberId>,
}

/// An RPC from one member to another.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Message {
    /// The sender. The node has checked that the message comes from there.
    pub from: MemberId,
    pub to: MemberId,
    /// The sender's term.
    pub term: u64,
    pub rpc: Rpc,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Rpc {
    RequestVote {
        election: Election,
        /// The candidate's last log position.
        last: Position,
    },
    /// The vote is granted.
    Vote {
        /// The kind of election, as in the request.
        election: Election,
    },
    /// AppendEntries.
    Append(Append),
    /// AppendEntries succeeded.
    Ack(Ack),
    /// AppendEntries failed: the logs don't match at the previous position.
    Refuse {
        /// The previous index of the refused append.
        at: u64,
        /// The last position here that could be in the leader's log. It acknowledges nothing.
        hint: Position,
    },
    /// The receiver's term is stale: this message's term has begun.
    Newer,
    /// Leadership transfer: the receiver is to start an election now.
    TimeoutNow,
    /// The addressed member id is not on this node any more; the sender's is.
    OtherMemberId,
}

/// The kind of election.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Election {
    /// Finds out whether an election could be won. Binds nobody.
    PreVote,
    /// A real election, for leadership in the message's term.
    Real,
    /// A real election after a leadership transfer: members that still hear the old leader vote too.
    HandedOver,
}

/// AppendEntries. Without entries it is a heartbeat, which asserts leadership and checks that the logs match.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Append {
    /// The position just before the entries in the leader's log.
    pub previous: Position,
    /// The leader's log begins at `previous`: it has no earlier entries.
    pub is_start: bool,
    pub entries: Vec<Entry>,
    /// The leader's commit index.
    pub commit: u64,
    /// The number of the leader's last heartbeat. With the term it is unique, since no member leads in one term twice.
    pub heartbeat: u64,
    /// Entries after this one may be needed by members during a snapshot transfer: nobody may trim them.
    pub keep_after: u64,
}

/// A follower's reply to an accepted append.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Ack {
    /// The log matches the leader's, and is durable, up to here.
    pub upto: u64,
    /// The last heartbeat that was heard.
    pub heartbeat: u64,
    /// A snapshot transfer is still running, and needs the log from here on.
    pub copying: Option<u64>,
}

/// What a member asks of its node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Effect {
    /// Make this durable, after all earlier saves, and then call `Raft::on_saved`.
    Save(Save),
    /// Send this now. A message that depends on a save is emitted only once that save is done.
    Send(Message),
    /// All entries up to here are committed (`Raft::entry`). They may be stored, but not durably before the entries
    /// are.
    Committed(u64),
    /// A majority followed this member when it heard this heartbeat: reads that wait for it or for earlier ones are
    /// confirmed.
    Confirmed(u64),
    /// Somebody else leads, or nobody. Reads that waited are not confirmed, and entries may be cut off.
    Leader(Option<MemberId>),
    /// The leader's log no longer connects to this member's: it needs a snapshot transfer (`Raft::copy`). Repeated
    /// until that has begun.
    Behind,
    /// The leader has another entry at an index that this member has committed: a voter's disk has lost what it had
    /// acknowledged. The member follows on, so its state must be replaced by the leader's. May be repeated.
    Diverged,
    /// The node of another member has this member id now. The old one will never answer. Repeated until it is replaced.
    Replaced(MemberId),
}

/// What must become durable atomically.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Save {
    /// The save's sequence number, which rises by one with each save.
    pub number: u64,
    /// Replaces the stored term and vote.
    pub ballot: Ballot,
    /// The whole log is dropped and restarts here. The same write must record that a snapshot transfer is running.
    pub start: Option<Start>,
    /// The log is truncated after this entry.
    pub after: u64,
    /// Appended in place of what was truncated.
    pub entries: Vec<Entry>,
}
