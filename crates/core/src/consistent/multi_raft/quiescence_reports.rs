//! Lets the followers of *quiescent* groups (idle ones, which have stopped their heartbeats) answer stale reads. In
//! place of their heartbeats, each node sends each peer one report of the groups in which it is still quiescent.
//!
//! A leader reports a group only while a majority has reported it within [`ELECTION_TIMEOUT_MS`]. A leader that is
//! awake steps down after as long without a majority, so the reads are no staler than in a group that is awake.

use std::collections::BTreeMap;

use crate::base::id::{GroupId, NodeId};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::consistent::group::BucketGroup;
use crate::consistent::group::member::GroupMember;
use crate::consistent::multi_raft::Groups;
use crate::consistent::reads::stalls::Stalls;
use crate::model::storage::StoreHealth;
use crate::protocol::consistent::ConsistentMessage;
use crate::protocol::message::Message;
use crate::raft::{ELECTION_TIMEOUT_MS, Position};
use crate::site::Site;
use crate::site::clocks::TimeService;

/// The interval between reports, in milliseconds. When a group resumes, its followers distrust the heartbeats for up to
/// 2 s, and the last report must stay valid for longer.
const REPORT_MS: u64 = 500;

#[derive(Debug, Default)]
pub(super) struct Reports {
    sent_at: Option<Time>,
    /// Detects that this process was paused, after which the reports that it receives may be old.
    stalls: Stalls,
}

/// The conditions under which the node's groups became quiescent. Any change resumes them all.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct NodeConditions {
    peers_up: Vec<NodeId>,
    health: StoreHealth,
    /// The members must save their dates anew after a change of these two.
    clock_jumped_at: Option<Time>,
    time_service: TimeService,
}

impl Groups {
    pub(super) fn resume_if_conditions_change(&mut self, site: &mut Site) {
        let conditions = NodeConditions {
            peers_up: site.peers.up().collect(),
            health: site.health,
            clock_jumped_at: site.clock_jumped_at(),
            time_service: site.time_service,
        };
        if conditions != self.conditions {
            self.conditions = conditions;
            self.with_each(site, BucketGroup::resume);
        }
    }

    /// To be called with each heartbeat.
    pub(super) fn report_quiescence(&mut self, site: &mut Site) {
        let now = site.now.time;
        self.reports.stalls.record_awake(now);
        let is_due = (self.reports.sent_at).is_none_or(|at| at.next_multiple_of_ms(REPORT_MS) <= now);
        if !is_due || active(Mutant::QuiescenceUnreported) {
            return;
        }
        self.reports.sent_at = Some(now);
        let mut by_node = BTreeMap::<NodeId, Vec<_>>::new();
        for (id, group) in &mut self.groups {
            let Some(member) = group.member.as_mut().filter(|it| it.raft_log.raft.is_quiescent()) else {
                continue;
            };
            let raft = &member.raft_log.raft;
            let era = member.raft_log.era;
            let mut tell = |node| by_node.entry(node).or_default().push((*id, era, raft.last()));
            if !member.raft_log.is_leading() {
                raft.leader().into_iter().for_each(|leader| tell(leader.node));
            } else if let Some(heard_at) = member.majority_heard_at(now) {
                let voters = raft.voters().iter().map(|voter| voter.node);
                voters.filter(|node| *node != site.id).for_each(tell);
                // This lets the leader serve stale reads once it has stepped down.
                member.stale_reader.on_quiescent(heard_at);
            }
        }
        for (node, groups) in by_node {
            site.send(&[node], Message::Consistent(ConsistentMessage::Quiescent(groups)));
        }
    }

    /// Handles a peer's report. It sets no timer and makes no work, so the groups need not be advanced.
    pub(super) fn on_quiescent(&mut self, from: NodeId, groups: Vec<(GroupId, u64, Position)>, now: Time) {
        self.reports.stalls.record_awake(now);
        if self.reports.stalls.is_in_doubt(now) && !active(Mutant::StalledReportTrusted) {
            return;
        }
        for (id, era, last) in groups {
            if let Some(member) = self.groups.get_mut(&id).and_then(|group| group.member.as_mut()) {
                member.on_quiescent(from, era, last, now);
            }
        }
    }
}

impl GroupMember {
    fn on_quiescent(&mut self, from: NodeId, era: u64, last: Position, now: Time) {
        let raft = &self.raft_log.raft;
        if !raft.is_quiescent() || (self.raft_log.era, raft.last()) != (era, last) {
            return;
        }
        if raft.leader().is_some_and(|leader| leader.node == from) {
            self.stale_reader.on_quiescent(now);
        } else if self.raft_log.is_leading() && raft.voters().iter().any(|voter| voter.node == from) {
            (self.reporters).retain(|(node, at)| *node != from && now < at.plus_ms(ELECTION_TIMEOUT_MS));
            self.reporters.push((from, now));
        }
    }

    /// At a leader: the latest time since which a majority has reported that it still follows. `None` if that is an
    /// election timeout ago or more.
    fn majority_heard_at(&self, now: Time) -> Option<Time> {
        let voters = self.raft_log.raft.voters();
        let others_needed = voters.len() / 2;
        if others_needed == 0 || active(Mutant::ReportsWithoutMajority) {
            return Some(now);
        }
        let latest_first = self.reporters.iter().rev();
        let mut of_voters = latest_first.filter(|(node, _)| voters.iter().any(|voter| voter.node == *node));
        let (_, at) = of_voters.nth(others_needed - 1)?;
        (now < at.plus_ms(ELECTION_TIMEOUT_MS)).then_some(*at)
    }
}
