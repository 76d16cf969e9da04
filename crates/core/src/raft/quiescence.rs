//! Quiescence: an idle group stops its heartbeats and its election timers. The node decides when, and resumes a member
//! before it gives it anything to do. Only elections are put off, so none of this affects what is committed.

use crate::base::time::Time;
use crate::raft::leader::Peer;
use crate::raft::{Effect, HEARTBEAT_MS, Raft, Role};

impl Raft {
    /// True if its whole log is durable and committed. A leader also needs all members to be voters, to have that log,
    /// and to have answered a heartbeat that said so.
    pub(crate) fn is_at_rest(&self) -> bool {
        let last = self.log.last().index;
        let is_level = match &self.role {
            Role::Leading(leadership) => {
                let has_all = |peer: &Peer| {
                    (peer.matched, peer.heartbeat) == (last, leadership.heartbeat) && peer.copying.is_none()
                };
                leadership.successor.is_none()
                    && leadership.levels[1] == last
                    && leadership.peers.len() + 1 == self.log.voters().len()
                    && leadership.peers.iter().all(has_all)
            }
            Role::Following(following) => following.leader.is_some(),
            Role::PreCandidate { .. } | Role::Candidate { .. } => false,
        };
        is_level && self.commit == last && self.log.durable() == last && self.copying.is_none()
    }

    /// True from `quiesce` to `resume`.
    #[must_use]
    pub fn is_quiescent(&self) -> bool {
        self.is_quiescent
    }

    /// Stops the timers until `until`.
    pub(crate) fn quiesce(&mut self, until: Time) {
        self.is_quiescent = true;
        self.deadline = until;
    }

    /// Starts the timers anew, and sends what resumes the other members. Nobody's silence so far counts against it.
    pub(crate) fn resume(&mut self, now: Time, out: &mut Vec<Effect>) {
        self.is_quiescent = false;
        if let Role::Leading(leadership) = &mut self.role {
            leadership.peers.iter_mut().for_each(|peer| peer.heard_at = Some(now));
            self.deadline = now.next_multiple_of_ms(HEARTBEAT_MS);
            self.broadcast_heartbeat(out);
        } else {
            if let Role::Following(following) = &mut self.role {
                following.heard_at = Some(now);
            }
            // A pre-vote may have woken this member. The leader gets time to show that it is alive.
            self.loyal_until = now.plus_ms(2 * HEARTBEAT_MS);
            self.reset_election_timer(now);
            self.send_ack(out);
        }
    }
}
