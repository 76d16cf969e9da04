//! What members of a group say to one another, and what a member asks of its node. What comes from a member is a claim:
//! it is checked against what this one knows, and at worst it is ignored.

use bytes::Bytes;

use crate::base::id::NodeId;

/// A member of a group: a node, and a number that it drew when it began its copy. A node that has lost its disk, or its
/// log, draws another one: it is a new member, not one that has forgotten what it promised.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct MemberId {
    /// Where it is.
    pub node: NodeId,
    /// Random, never used twice.
    pub number: u64,
}

/// An entry's place. Logs that have the same position have the same entries up to there. The greater position is that of
/// the log that may lead.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Position {
    /// The term in which the entry was written.
    pub term: u64,
    /// Its number, from 1; 0 is before all entries.
    pub index: u64,
}

/// One entry of the log.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Entry {
    /// The term in which it was written.
    pub term: u64,
    /// What it says.
    pub content: Content,
}

/// What an entry says.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Content {
    /// What the group is there for; this module does not look into it.
    Data(Bytes),
    /// Who votes from this entry on. Each term begins with one.
    Voters(Vec<MemberId>),
}

/// Where a log begins: all up to there is in the records.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Start {
    /// The last entry that the log does not have.
    pub at: Position,
    /// Who voted then.
    pub voters: Vec<MemberId>,
}

/// What a member has promised for a term.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub struct Ballot {
    /// The highest term that it knows.
    pub term: u64,
    /// For whom it voted in it.
    pub vote: Option<MemberId>,
}

/// Said by one member to another.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Message {
    /// Who says it. The node has checked that it comes from there.
    pub from: MemberId,
    /// For whom it is.
    pub to: MemberId,
    /// The term of who says it.
    pub term: u64,
    pub rpc: Rpc,
}

/// What is said.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Rpc {
    /// A vote is wanted.
    RequestVote {
        /// For what.
        election: Election,
        /// The end of the log of who asks.
        last: Position,
    },
    /// It is given.
    Vote {
        /// As it was asked for.
        election: Election,
    },
    /// The leader's log goes on like this.
    Append(Append),
    /// The leader is followed, and its log is here.
    Ack(Ack),
    /// The leader's log can't go on from there.
    Refuse {
        /// Where it was to go on.
        at: u64,
        /// The last position here that could be in the leader's log. It acknowledges nothing.
        hint: Position,
    },
    /// The asker is behind: the message's term has begun.
    Newer,
    /// The leader wants this member to lead.
    TimeoutNow,
    /// The member id that was spoken to is not here: this one is.
    OtherMemberId,
}

/// What a vote is wanted for.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Election {
    /// To know whether an election could be won. Binds nobody.
    PreVote,
    /// To lead in the message's term.
    Real,
    /// The same, and the leader wants it: who hears that leader votes too.
    HandedOver,
}

/// Entries, or none: then it is a heartbeat, which says that the leader is there and asks whether the log is.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Append {
    /// What stands before the entries in the leader's log.
    pub previous: Position,
    /// The leader has nothing before that.
    pub is_start: bool,
    /// What follows.
    pub entries: Vec<Entry>,
    /// All up to here is committed.
    pub commit: u64,
    /// The leader's last heartbeat. Term and number name it for ever, since no member leads in one term twice.
    pub heartbeat: u64,
    /// What follows this entry may be needed by members whose records are being copied: nobody may trim it.
    pub keep_after: u64,
}

/// What a follower has.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Ack {
    /// The log is the leader's, and durable, up to here.
    pub upto: u64,
    /// The last heartbeat that was heard.
    pub heartbeat: u64,
    /// The records are still being copied, and the log is needed from here on.
    pub copying: Option<u64>,
}

/// What a member asks of its node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Effect {
    /// Make this durable, after all that was asked for before, and say so (`Raft::on_saved`).
    Save(Save),
    /// Say this, now. What must be durable first comes out when it is.
    Send(Message),
    /// All entries up to here are committed (`Raft::entry`). They may be stored, but not durably before the entries are.
    Committed(u64),
    /// A majority followed this member when it heard this heartbeat: reads that wait for it or for earlier ones are confirmed.
    Confirmed(u64),
    /// Somebody else leads, or nobody. Reads that waited are not confirmed, and entries may be cut off.
    Leader(Option<MemberId>),
    /// Nobody's log goes on from this member's: its records must be copied (`Raft::copy`). Said again until that has begun.
    Behind,
    /// The node of another member has this member id now. The old one will never answer. Said again until it is replaced.
    Replaced(MemberId),
}

/// What must be durable at once, all of it or nothing.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Save {
    /// Rises by one.
    pub number: u64,
    /// Replaces the one before.
    pub ballot: Ballot,
    /// The whole log is dropped and begins anew here. With it must be noted that the records are being copied.
    pub start: Option<Start>,
    /// What stood in the log after this entry is dropped.
    pub after: u64,
    /// What stands there now.
    pub entries: Vec<Entry>,
}
