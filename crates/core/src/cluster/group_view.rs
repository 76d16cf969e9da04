//! Status of a consistent bucket's Raft group, as one node reports it.
//!
//! A *split* bucket has several groups, each with a range of *slots* (classes of keys). A group splits by giving some
//! of its slots to a new group, its *child*. A *rescue* founds a group anew after it has lost its majority.

pub use torc_txn::Guarantee;
use torc_txn::slots::SlotRange;

use crate::base::id::{BucketId, GroupId, NodeId};

/// One group of a bucket.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GroupView {
    pub bucket: BucketId,
    pub id: GroupId,
    /// In a split bucket: the slots that the group has, or is to get.
    pub slots: Option<SlotRange>,
    /// The group is the child of a split, and is still getting its records.
    pub is_filling: bool,
    /// False until the bucket is used.
    pub is_founded: bool,
    /// The nodes that are to vote.
    pub replicas: Vec<NodeId>,
    /// The leader, if this node knows one that it can reach and that has all records.
    pub leader: Option<NodeId>,
    /// The nodes that vote. One that has lost its disk may be named twice.
    pub voters: Vec<NodeId>,
    /// This node's own replica of the group, if it has one.
    pub copy: Option<MemberView>,
    /// Requests of this node's clients to the group that have no answer yet.
    pub calls: usize,
    /// At the leader: blocking commands, such as BLPOP, that are waiting for data.
    pub waiters: usize,
    /// At the leader: entries that it has proposed in this term.
    pub proposals: u64,
    /// At the leader of a split bucket's group: the size of its keys, if that is known.
    pub bytes: Option<u64>,
    /// At the leader: why the group should be split, and why it is not.
    pub overgrown: Option<(Strain, SplitObstacle)>,
    /// At the leader of a split bucket's group: after a rescue, it serves no client until all groups agree on their
    /// shared records.
    pub awaits_reconciling: bool,
    /// At the leader of a split bucket's group: how many transactions hold or await locks.
    pub locks: usize,
}

/// Why a group should be split.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Strain {
    /// It has so many bytes, which is more than `group_bytes_max`.
    Size(u64),
    /// It keeps its leader busy while another node is not.
    Load,
}

/// Why a group is not split although it should be.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SplitObstacle {
    /// This slot has most of its bytes, or of its work.
    Slot(u16),
    /// The bucket has a size limit, and one half would have more bytes than its share of that.
    Uneven,
    /// The cluster has as many groups as it may.
    TooManyGroups,
    /// Some node has no room for a copy of the keys that would move.
    NoRoom,
    /// Clients rely on this.
    Guarantee(Guarantee),
    /// Over 5 % of the work would need both groups.
    Crossing,
    /// The bucket lets scripts run for longer than a transaction may.
    LongScripts,
    /// The names of the bucket's records have no slots.
    NoSlots,
}

impl GroupView {
    /// The voters, or the replicas while this node knows no voters.
    #[must_use]
    pub fn electorate(&self) -> &[NodeId] {
        if self.voters.is_empty() {
            &self.replicas
        } else {
            &self.voters
        }
    }

    /// True if this node has all records and a vote.
    #[must_use]
    pub fn is_healthy_here(&self) -> bool {
        self.copy.is_some_and(|copy| copy.is_caught_up && copy.is_voter)
    }
}

/// A member's log and records.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MemberView {
    /// Which founding of the group this is: the index of the entry in the cluster's metadata log that founded or last
    /// rescued it.
    pub era: u64,
    /// The highest term that the member knows.
    pub term: u64,
    /// Its last log index.
    pub last: u64,
    /// Its commit index.
    pub committed: u64,
    /// The records reflect no later entry, except during a snapshot transfer.
    pub applied: u64,
    /// The records reflect all entries up to this one.
    pub stored: u64,
    /// The member lacks no records.
    pub is_caught_up: bool,
    pub is_voter: bool,
    pub is_leading: bool,
    /// Its group is idle, and sends no heartbeats.
    pub is_quiescent: bool,
    /// Bytes of entries in memory.
    pub log_bytes: u64,
}
