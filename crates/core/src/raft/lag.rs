//! Lagging links: heartbeats and their answers may wait behind a large message for much longer than an election
//! timeout. The node reports such a lag to its Raft member, which then extends its timeouts. Only elections are put
//! off, so none of this affects what is committed.

use crate::base::id::NodeId;
use crate::base::time::Time;
use crate::raft::{ELECTION_TIMEOUT_MS, Raft, Role};

/// The direction in which the link to another node carries bytes, but no recent message.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Lag {
    /// The link from that node lags. That does not excuse the silence of a member last heard before `excuses_since`.
    Inbound { excuses_since: Time },
    /// The link to that node lags, as the node reports.
    Outbound,
}

impl Raft {
    /// Counts the lag as a sign of life from the node's member. Call this repeatedly while the link lags.
    pub(crate) fn on_lag(&mut self, now: Time, node: NodeId, lag: Lag) {
        match (&mut self.role, lag) {
            _ if self.is_quiescent => {}
            (Role::Leading(leadership), _) => {
                for peer in leadership.peers.iter_mut().filter(|peer| peer.member_id.node == node) {
                    if peer.heard_at.is_some_and(|at| now < at.plus_ms(ELECTION_TIMEOUT_MS)) {
                        peer.heard_at = Some(now);
                    }
                }
            }
            (Role::Following(following), Lag::Inbound { excuses_since }) => {
                let is_of_leader = following.leader.is_some_and(|leader| leader.node == node);
                if is_of_leader && following.heard_at.is_some_and(|at| at >= excuses_since) {
                    self.loyal_until = now.plus_ms(ELECTION_TIMEOUT_MS);
                    self.reset_election_timer(now);
                }
            }
            (Role::Following(_), Lag::Outbound) | (Role::PreCandidate { .. } | Role::Candidate { .. }, _) => {}
        }
    }
}
