//! Choice of the primary: the one node that Sentinel and Cluster clients are sent to. Any node takes any command, so
//! two nodes that name different primaries for a moment do no harm. Each ranks the ready nodes by the same rule, so all
//! converge on the same one.

use crate::base::id::NodeId;
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;

/// A primary that is still ready, and stays in the cluster, gives way only to a node that has ranked first for so long,
/// in milliseconds. Each switch makes clients connect anew.
const STEADY_MS: u64 = 1_000;

/// The node that clients are told is the primary, and the one that may replace it.
#[derive(Debug, Default)]
pub(crate) struct Primary {
    named: Option<NodeId>,
    /// Another node that ranks first, and since when it has.
    successor: Option<(NodeId, Time)>,
    /// When a primary was first named. A node that has just started has not heard all peers yet, so for [`STEADY_MS`]
    /// it switches without delay.
    first_at: Option<Time>,
}

impl Primary {
    /// Returns the node to name as the primary from now on. `ready` has the best node first.
    pub(crate) fn choose(&mut self, ready: &[NodeId], leaves: impl Fn(NodeId) -> bool, now: Time) -> Option<NodeId> {
        let best = ready.first().copied();
        // A node with little data closes its ports within a second of the order to leave.
        let must_go = self.named.is_some_and(&leaves) && best.is_some_and(|best| !leaves(best));
        let is_ready = |named: NodeId| ready.contains(&named) || active(Mutant::DeadPrimaryNamed);
        let other = if best == self.named { None } else { best };
        self.successor = other.map(|best| match self.successor {
            Some(known) if known.0 == best => known,
            Some(_) | None => (best, now),
        });
        let is_steady = self.successor.is_some_and(|(_, since)| since.plus_ms(STEADY_MS) <= now);
        self.first_at = self.first_at.or(best.map(|_| now));
        let is_early = self.first_at.is_none_or(|at| now < at.plus_ms(STEADY_MS));
        if is_steady || is_early || must_go || !self.named.is_some_and(is_ready) {
            self.named = best;
            self.successor = None;
        }
        self.named
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_primary_is_replaced_at_once_and_a_ready_one_by_a_steady_successor() {
        let mut primary = Primary::default();
        let mut choose = |ready: &[u32], ms| {
            let ready: Vec<NodeId> = ready.iter().copied().map(NodeId).collect();
            primary
                .choose(&ready, |_| false, Time(0).plus_ms(ms))
                .map(|node| node.0)
        };
        assert_eq!(choose(&[3], 0), Some(3));
        assert_eq!(choose(&[1, 2, 3], 5), Some(1));
        assert_eq!(choose(&[2, 3], 2_000), Some(2));
        assert_eq!(choose(&[3, 2], 2_100), Some(2));
        assert_eq!(choose(&[1, 2, 3], 2_900), Some(2));
        assert_eq!(choose(&[1, 2, 3], 3_800), Some(2));
        assert_eq!(choose(&[1, 2, 3], 3_900), Some(1));
        assert_eq!(choose(&[], 3_901), None);
    }

    #[test]
    fn a_primary_that_leaves_is_replaced_at_once_but_not_by_another_leaver() {
        let mut primary = Primary::default();
        let mut choose = |ready: [u32; 2], leavers: &[u32], ms| {
            let leaves = |node: NodeId| leavers.contains(&node.0);
            primary.choose(&ready.map(NodeId), leaves, Time(0).plus_ms(ms))
        };
        assert_eq!(choose([1, 2], &[], 0), Some(NodeId(1)));
        assert_eq!(choose([2, 1], &[1, 2], 2_000), Some(NodeId(1)));
        assert_eq!(choose([2, 1], &[1], 2_100), Some(NodeId(2)));
    }
}
