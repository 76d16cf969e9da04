//! What holds for a member at the end of every step.
//!
//! These invariants concern the member's own state, and hold whatever its peers send or their disks have lost. What
//! relies on other members, such as the equality of committed entries, is never asserted: see `Effect::Diverged`.

use crate::base::mutants::{Mutant, active};
use crate::raft::{Raft, Role};

impl Raft {
    /// Runs before the step's save is emitted, so that a broken state never reaches the disk. `self.asked` still has
    /// the values of the step before.
    pub(super) fn assert_invariants(&self) {
        let before = &self.asked;
        assert!(self.ballot.term >= before.ballot.term, "the term never decreases");
        if self.ballot.term == before.ballot.term && before.ballot.vote.is_some() && !active(Mutant::VotesTwice) {
            assert!(self.ballot.vote == before.ballot.vote, "a member votes once in a term");
        }

        let last = self.log.last().index;
        assert!(self.commit >= before.commit, "the commit index never decreases");
        assert!(self.commit <= last, "the log reaches the commit index");
        assert!(
            self.log.unloaded() <= self.commit,
            "only committed entries are trimmed or unloaded"
        );
        assert!(
            self.log.durable() <= last,
            "a truncated entry does not count as durable"
        );

        if let Role::Leading(leadership) = &self.role {
            debug_assert_eq!(self.ballot.vote, Some(self.member_id), "a leader has voted for itself");
            debug_assert!(leadership.first <= last, "a leader keeps the first entry of its term");
            for peer in &leadership.peers {
                debug_assert_ne!(peer.member_id, self.member_id, "a leader is not its own follower");
                debug_assert!(peer.matched < peer.next, "acknowledged entries are not sent again");
                debug_assert!(
                    peer.next <= last + 1,
                    "a follower's progress is within the leader's log"
                );
                debug_assert!(
                    peer.heartbeat <= leadership.heartbeat,
                    "only a heartbeat that was sent is answered"
                );
            }
        }
    }
}
