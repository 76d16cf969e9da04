//! Backpressure between nodes: a node whose disk is behind lets other replicas coordinate, and bounds the bytes of
//! commands that it accepts from them.

use super::Node;
use crate::base::id::{NodeId, OpId};
use crate::model::command::Command;
use crate::site::backlog::{Account, JOB_BYTES};

/// A disk is behind if a write waits so long for its turn at the local replica, in milliseconds: as long as a slow sync
/// takes.
const BEHIND_MS: u64 = 500;
/// The node then reports itself slow for this long, in milliseconds, so that writes don't flap between replicas.
const SLOW_MS: u64 = 2_000;

impl Node {
    /// Changes how many bytes of other nodes' writes may wait for the store. The bounds of other unfinished work follow
    /// from it.
    pub fn set_backlog_bytes_max(&mut self, bytes_max: usize) {
        self.site.backlog.bytes_max = bytes_max;
    }

    /// About how much memory unfinished work and hints of available buckets take, beside the requests of this node's
    /// clients.
    #[must_use]
    pub fn backlog_bytes(&self) -> usize {
        self.site.backlog.memory_bytes() + self.hints.bytes() as usize
    }

    /// A disk is slow if its syncs are, or if it can't keep up with its writes. The node announces that at once,
    /// without waiting for the next gossip period.
    pub(super) fn judge_disk(&mut self) {
        let now = self.site.now.time;
        if self.local_replica.longest_wait_ms(now) >= BEHIND_MS {
            self.behind_until = now.plus_ms(SLOW_MS);
        }
        let is_slow = self.has_slow_syncs || now < self.behind_until;
        if std::mem::replace(&mut self.site.health.slow, is_slow) != is_slow {
            let load = self.load();
            self.gossip.announce(load, now);
        }
        if is_slow {
            self.local_replica.hand_over_waiting(&mut self.site);
        }
    }

    /// True if a command of another node may begin here; it must then be followed by [`Self::leave_forwarded`].
    pub(super) fn enter_forwarded(&mut self, from: NodeId, op: OpId, command: &Command) -> bool {
        let has_capacity = !self.site.backlog.is_full(Account::Forwarded);
        let may_begin = self.admission.enter_forwarded(has_capacity);
        if may_begin {
            let bytes = JOB_BYTES + command.payload_bytes();
            let charge = self.site.backlog.charge(Account::Forwarded, bytes);
            self.forwarded.insert((from, op), charge);
        }
        may_begin
    }

    /// A command of another node was answered.
    pub(super) fn leave_forwarded(&mut self, from: NodeId, op: OpId) {
        self.admission.leave_forwarded();
        self.forwarded.remove(&(from, op));
    }
}
