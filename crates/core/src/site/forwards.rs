//! Deduplication of forwarded commands: a duplicate or late message must not run a command twice. A command is
//! remembered for longer than its session token (a number that the receiver issues and rotates) is valid, so a
//! forgotten one can't be accepted. Each node numbers its forwards to a peer consecutively, from a random start at
//! every boot, so any number of them takes little memory.

use crate::base::id::NodeId;
use crate::base::limits::FORWARD_GAPS_MAX;
use crate::base::map::FastMap;
use crate::base::numbers::Numbers;

/// No boot forwards this many commands in two rotations: numbers further apart belong to different boots.
const NUMBERS_OF_A_BOOT_MAX: u64 = 1 << 32;

/// Forwards of this rotation of session tokens and of the one before.
#[derive(Debug, Default)]
pub(crate) struct ForwardsSeen {
    now: FastMap<NodeId, Numbers>,
    before: FastMap<NodeId, Numbers>,
}

impl ForwardsSeen {
    /// Records a forward; true if it has not come before.
    pub(crate) fn record(&mut self, from: NodeId, number: u64) -> bool {
        if self.before.get(&from).is_some_and(|seen| seen.contains(number)) {
            return false;
        }
        let seen = self.now.entry(from).or_default();
        let is_new = seen.insert(number);
        if seen.ranges() > FORWARD_GAPS_MAX {
            // The numbers in the lowest gap count as seen from here on. Their commands were lost, or are so late that
            // the sender has given them up.
            seen.close_lowest_gap(NUMBERS_OF_A_BOOT_MAX);
        }
        is_new
    }

    /// Session tokens were rotated.
    pub(crate) fn rotate(&mut self) {
        self.before = std::mem::take(&mut self.now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_forward_runs_once_for_as_long_as_its_token_may_be_accepted() {
        let mut seen = ForwardsSeen::default();
        assert!(seen.record(NodeId(1), 7));
        assert!(seen.record(NodeId(2), 7), "another node's operation");
        assert!(!seen.record(NodeId(1), 7));
        seen.rotate();
        assert!(!seen.record(NodeId(1), 7));
        seen.rotate();
        assert!(seen.record(NodeId(1), 7), "its token is too old by now");
    }

    /// Even beyond a million a minute, none may be dropped without an answer.
    #[test]
    #[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
    fn a_busy_peer_may_forward_as_much_as_it_likes() {
        let mut seen = ForwardsSeen::default();
        for number in 0..3_000_000 {
            assert!(seen.record(NodeId(1), number), "{number}");
        }
        assert_eq!(seen.now[&NodeId(1)].ranges(), 1);
    }

    #[test]
    fn a_peer_whose_messages_are_lost_all_the_time_takes_bounded_memory() {
        let mut seen = ForwardsSeen::default();
        for number in 0..2 * FORWARD_GAPS_MAX as u64 {
            assert!(seen.record(NodeId(1), 2 * number));
        }
        assert_eq!(seen.now[&NodeId(1)].ranges(), FORWARD_GAPS_MAX);
        assert!(
            !seen.record(NodeId(1), 0) && !seen.record(NodeId(1), 1),
            "nothing runs twice for that"
        );
    }

    /// Closing the gap between two boots would silently drop everything that the second one forwards.
    #[test]
    fn what_a_restarted_peer_forwards_is_new_however_much_its_last_boot_has_lost() {
        let mut seen = ForwardsSeen::default();
        for number in 0..FORWARD_GAPS_MAX as u64 {
            assert!(seen.record(NodeId(1), (1 << 40) + 2 * number));
        }
        for number in [5, 6, 7] {
            assert!(seen.record(NodeId(1), number), "{number}");
        }
    }
}
