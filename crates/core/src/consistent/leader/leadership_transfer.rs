//! Leadership transfer: decides when a leader hands its group over, and to whom. It does so when it is unfit or slow,
//! or when its node leads more than its share of the groups (`multi_raft/balance.rs`). A member is *fit* if its disk is
//! fast and has space, it lacks no records, it reaches all live voters, and its node is not about to stop.

use std::collections::BTreeMap;

use crate::base::id::NodeId;
use crate::base::time::Time;
use crate::consistent::raft_log::RaftLog;
use crate::model::storage::DiskSpace;
use crate::raft::{MemberId, Timing};
use crate::site::Site;

/// Balancing picks only a member that has been fit for this many milliseconds, and so none that crashes soon after each
/// start.
const STEADY_MS: u64 = 10_000;
/// A failed transfer blocks writes for a while, so it is not retried for this many milliseconds.
const RETRY_MS: u64 = 60_000;
/// A disk that takes this many milliseconds for an entry is nearly slow itself. A slow leader does not hand over to
/// such a member, or the two would pass leadership back and forth.
const NEARLY_SLOW_MS: u64 = 250;

#[derive(Debug, Default)]
pub(crate) struct LeadershipTransfer {
    timing: Timing,
    /// The members that report themselves fit to lead, and since when.
    fit: BTreeMap<NodeId, Time>,
    /// The term in which this leader last tried a transfer for balance.
    tried_in_term: u64,
    /// When the leader may try another transfer for balance within that term.
    retry_at: Time,
    /// The node is about to stop: any successor is better than none.
    pub is_leaving: bool,
}

impl LeadershipTransfer {
    /// A member reports whether it is fit to lead.
    pub(crate) fn on_group_message(&mut self, from: NodeId, is_fit: bool, now: Time) {
        if is_fit {
            self.fit.entry(from).or_insert(now);
        } else {
            self.fit.remove(&from);
        }
    }

    /// True if another member has last reported that it is fit to lead.
    pub(crate) fn is_fit(&self, node: NodeId) -> bool {
        self.fit.contains_key(&node)
    }

    /// To be called after each event.
    pub(crate) fn observe(&mut self, raft_log: &RaftLog, now: Time) {
        self.timing.observe(&raft_log.raft, now);
    }

    /// Runs a few times a second. A leader that is unfit, or much slower than another member, hands over.
    pub(crate) fn check(&mut self, raft_log: &mut RaftLog, site: &mut Site) {
        self.fit.retain(|node, _| site.peers.is_up(*node));
        if !raft_log.is_leading() {
            return;
        }
        let is_merely_slow = !self.is_leaving && site.health.slow && site.health.space == DiskSpace::Enough;
        let is_better = |member_id: &MemberId| {
            let is_no_help = is_merely_slow && self.timing.disk_ms(*member_id) >= Some(NEARLY_SLOW_MS);
            (!raft_log.is_fit && !is_no_help) || self.timing.is_much_faster(*member_id)
        };
        let successors = raft_log.raft.successors(site.now.time);
        let mut successors: Vec<MemberId> = successors
            .filter(|member_id| self.fit.contains_key(&member_id.node) && is_better(member_id))
            .collect();
        if successors.iter().any(|member_id| self.timing.keeps_pace(*member_id)) {
            successors.retain(|member_id| self.timing.keeps_pace(*member_id));
        }
        if !successors.is_empty() {
            // Choosing by the group's id spreads a node's groups over the successors.
            let successor = successors[raft_log.group.0 as usize % successors.len()];
            raft_log.act(site, |raft, now, out| raft.hand_over(now, successor, out));
        } else if self.timing.is_in_doubt() {
            raft_log.append_time_entry(site);
        }
    }

    /// True while it is undecided whether this leader's disk is slow.
    pub(crate) fn is_in_doubt(&self) -> bool {
        self.timing.is_in_doubt()
    }

    /// The member id of a node that could take over now without harm.
    pub(crate) fn steady_successor(&self, node: NodeId, raft_log: &RaftLog, now: Time) -> Option<MemberId> {
        let is_steady = self.fit.get(&node)?.plus_ms(STEADY_MS) <= now;
        let has_failed = self.tried_in_term == raft_log.raft.term() && now < self.retry_at;
        let successor = raft_log.raft.successors(now).find(|member_id| member_id.node == node)?;
        (is_steady && !has_failed && self.timing.keeps_pace(successor)).then_some(successor)
    }

    /// Transfers leadership to `node` for balance.
    pub(crate) fn pass_to(&mut self, node: NodeId, raft_log: &mut RaftLog, site: &mut Site) {
        if let Some(successor) = self.steady_successor(node, raft_log, site.now.time) {
            self.tried_in_term = raft_log.raft.term();
            self.retry_at = site.now.time.plus_ms(RETRY_MS);
            raft_log.act(site, |raft, now, out| raft.hand_over(now, successor, out));
        }
    }
}
