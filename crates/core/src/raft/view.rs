//! Read-only accessors: what a node may ask its Raft member about the log and the other members. The *records* are the
//! state machine's data, which a member lacks during a snapshot transfer. An *unloaded* entry has its data only on
//! disk.

use crate::base::id::NodeId;
use crate::base::mutants::{Mutant, active};
use crate::raft::message::{MemberId, Position};
use crate::raft::{Raft, Role, agreed};

impl Raft {
    /// The highest term that this member knows.
    #[must_use]
    pub fn term(&self) -> u64 {
        self.ballot.term
    }

    /// The end of the log.
    #[must_use]
    pub fn last(&self) -> Position {
        self.log.last()
    }

    /// Entries up to here are committed.
    #[must_use]
    pub fn committed(&self) -> u64 {
        self.commit
    }

    /// True if a committed entry is of this term. Until then even the leader's commit index may lack entries that
    /// earlier leaders have committed.
    #[must_use]
    pub(crate) fn has_committed_in_term(&self) -> bool {
        self.log.position(self.commit).is_some_and(|at| at.term == self.term()) || active(Mutant::NewLeaderVouches)
    }

    /// The voters, if the last entry that names them is committed.
    #[must_use]
    pub(crate) fn settled_voters(&self) -> Option<&[MemberId]> {
        (self.log.changed_at() <= self.commit).then(|| self.log.voters())
    }

    /// The entry before the first one that was not trimmed.
    #[must_use]
    pub(crate) fn trimmed(&self) -> u64 {
        self.log.start().at.index
    }

    /// Bytes of the entries in `(after, upto]`.
    #[must_use]
    pub(crate) fn bytes_between(&self, after: u64, upto: u64) -> u64 {
        self.log.bytes_between(after, upto)
    }

    /// Bytes that the log takes in memory.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.log.unloaded_bytes() + self.log.bytes_between(self.log.unloaded(), self.log.last().index)
    }

    /// The part of [`Raft::bytes`] that unloaded entries take.
    #[must_use]
    pub(crate) fn unloaded_bytes(&self) -> u64 {
        self.log.unloaded_bytes()
    }

    /// The last entry whose data are not in memory.
    #[must_use]
    pub(crate) fn unloaded(&self) -> u64 {
        self.log.unloaded()
    }

    /// The disk has the log up to here.
    #[must_use]
    pub fn durable(&self) -> u64 {
        self.log.durable()
    }

    /// The index after which the log has about `bytes` bytes; the log's start if it has fewer.
    #[must_use]
    pub(crate) fn index_keeping(&self, bytes: u64) -> u64 {
        self.log.index_keeping(bytes)
    }

    /// At the leader: an entry would be committed, since a majority has capacity for it.
    #[must_use]
    pub fn has_room(&self) -> bool {
        let Role::Leading(leadership) = &self.role else {
            return false;
        };
        let is_open = |member_id| {
            leadership
                .peer(member_id)
                .is_none_or(|peer| !peer.is_full && peer.matched >= self.commit)
        };
        agreed(self.log.voters(), |member_id| u64::from(is_open(member_id))) == 1
    }

    /// At the leader: every member has the log up to here.
    #[must_use]
    pub fn shared(&self) -> Option<u64> {
        let Role::Leading(leadership) = &self.role else {
            return None;
        };
        Some(
            leadership
                .peers
                .iter()
                .map(|peer| peer.matched)
                .fold(self.commit, u64::min),
        )
    }

    /// At the leader: true if this entry is committed, and a member at that node has it and lacks no records.
    #[must_use]
    pub(crate) fn is_held_at(&self, node: NodeId, index: u64) -> bool {
        let Role::Leading(leadership) = &self.role else {
            return false;
        };
        if node == self.member_id.node {
            return index <= self.commit.min(self.log.durable()) && self.copying.is_none();
        }
        // A node that has lost its disk is known by two member ids for a while.
        let mut members = leadership
            .peers
            .iter()
            .filter(|peer| peer.member_id.node == node)
            .peekable();
        members.peek().is_some() && members.all(|peer| index <= peer.matched.min(self.commit) && peer.copying.is_none())
    }

    /// A majority has the log up to here, not counting members that lack records. So no snapshot transfer needs these
    /// entries to be kept.
    #[must_use]
    pub fn held(&self) -> u64 {
        let Role::Leading(leadership) = &self.role else {
            return self.held;
        };
        let whole_upto = |member_id| {
            let own = (self.log.durable(), self.copying);
            let (upto, copying) = leadership
                .peer(member_id)
                .map_or(own, |peer| (peer.matched, peer.copying));
            if copying.is_none() { upto } else { 0 }
        };
        agreed(self.log.voters(), whole_upto).min(self.commit)
    }
}
