//! Which nodes have stepped aside as primary replicas because they are [late](super::lateness), this one included.
//! `node/step_aside.rs` has the protocol.

use std::collections::BTreeMap;

use crate::base::id::{NodeId, OpId};
use crate::base::time::Time;

/// A peer that has not repeated for so long that it stands aside is sent updates again. It refuses them if it still
/// does.
const REPEATED_WITHIN_MS: u64 = 3_000;

/// How this node treats the updates of which it is the primary replica, and that another replica could run.
#[derive(Debug, Default)]
pub(crate) enum Role {
    /// It runs them.
    #[default]
    Serving,
    /// It holds new ones, and waits for these operations to end. It serves on if they don't in time.
    Draining { until: Time, running: Vec<OpId> },
    /// It refuses them, at least until then.
    Aside { until: Time },
    /// It holds them, and waits for these peers to hand them back. It also waits for the updates that it has forwarded,
    /// which its announcement may overtake. It steps aside again if that takes too long.
    Returning {
        until: Time,
        awaited: Vec<NodeId>,
        forwarded: Vec<OpId>,
    },
}

#[derive(Debug, Default)]
pub(crate) struct StepAside {
    pub role: Role,
    /// The last number that each peer has named, and until when that peer counts as standing aside.
    peers: BTreeMap<NodeId, (u64, Option<Time>)>,
}

impl StepAside {
    #[must_use]
    pub(crate) fn is_aside(&self) -> bool {
        matches!(self.role, Role::Aside { .. })
    }

    #[must_use]
    pub(crate) fn is_peer_aside(&self, peer: NodeId, now: Time) -> bool {
        let until = self.peers.get(&peer).and_then(|(_, until)| *until);
        until.is_some_and(|until| now < until)
    }

    /// A peer says that it stands aside. It may have said since that it is back.
    pub(crate) fn on_aside(&mut self, peer: NodeId, number: u64, now: Time) {
        let is_current = |known: &(u64, Option<Time>)| number > known.0 || (number == known.0 && known.1.is_some());
        if self.peers.get(&peer).is_none_or(is_current) {
            self.peers.insert(peer, (number, Some(now.plus_ms(REPEATED_WITHIN_MS))));
        }
    }

    /// A peer says that it is back. False if it has stepped aside again since.
    pub(crate) fn on_back(&mut self, peer: NodeId, number: u64) -> bool {
        let is_current = self.peers.get(&peer).is_none_or(|known| number >= known.0);
        if is_current {
            self.peers.insert(peer, (number, None));
        }
        is_current
    }

    /// A peer may come back without this node hearing of it. If it has not, it refuses updates, and says so again.
    pub(crate) fn on_disconnected(&mut self, peer: NodeId, now: Time) {
        if let Some((_, Some(until))) = self.peers.get_mut(&peer) {
            *until = now;
        }
    }

    /// A peer has restarted, and so serves. `first_number` is the lowest that its new boot can name.
    pub(crate) fn on_boot(&mut self, peer: NodeId, first_number: u64) {
        if self.peers.get(&peer).is_some_and(|known| known.0 < first_number) {
            self.peers.insert(peer, (first_number, None));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_stands_aside_after_a_lost_connection_only_if_it_says_so_again() {
        let peer = NodeId(1);
        let now = Time(0);
        let mut known = StepAside::default();
        known.on_aside(peer, 1, now);
        known.on_disconnected(peer, now);
        assert!(!known.is_peer_aside(peer, now));
        known.on_aside(peer, 1, now);
        assert!(known.is_peer_aside(peer, now));
    }

    #[test]
    fn a_late_message_changes_nothing() {
        let peer = NodeId(1);
        let now = Time(0);
        let mut known = StepAside::default();
        known.on_aside(peer, 1, now);
        assert!(known.is_peer_aside(peer, now) && !known.is_peer_aside(peer, now.plus_ms(REPEATED_WITHIN_MS)));
        assert!(known.on_back(peer, 1));
        known.on_aside(peer, 1, now);
        assert!(!known.is_peer_aside(peer, now));
        known.on_aside(peer, 2, now);
        assert!(!known.on_back(peer, 1) && known.is_peer_aside(peer, now));
        known.on_boot(peer, 10);
        known.on_aside(peer, 2, now);
        assert!(!known.is_peer_aside(peer, now));
    }
}
