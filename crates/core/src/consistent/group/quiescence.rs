//! Decides when a group of a split bucket is quiescent, which stops its heartbeats and election timers. A node may have
//! thousands of groups, and most have nothing to do.
//!
//! The leader of an idle group sends `Quiesce` in place of a heartbeat. Whatever then involves Raft at any member
//! resumes them all, and so do a call, a new ring, and a change in the node's health or in the peers that it reaches.
//! The leader's expiry sweep goes on meanwhile.

use crate::base::id::NodeId;
use crate::base::time::Time;
use crate::cluster::role::Role;
use crate::consistent::group::BucketGroup;
use crate::consistent::group_messages::send_about_group;
use crate::consistent::raft_log::QUIESCENT_TIME_ENTRY_MS;
use crate::protocol::consistent::GroupMessage;
use crate::raft::{HEARTBEAT_MS, Position};
use crate::site::Site;

/// A group is idle after so many milliseconds without a call.
const IDLE_MS: u64 = 2_000;
/// The leader of a quiescent group looks for expired keys this often, in milliseconds.
const SWEEP_MS: u64 = 1_000;
/// A member resumes by itself after this many milliseconds. By then its leader should have appended an entry to save
/// the group's time, the clock by which its keys expire.
const QUIESCENT_MS_MAX: u64 = QUIESCENT_TIME_ENTRY_MS * 3 / 2;

impl BucketGroup {
    fn is_quiescent(&self) -> bool {
        (self.member.as_ref()).is_some_and(|member| member.raft_log.raft.is_quiescent())
    }

    /// Keeps the group awake for a while, so that it acts on whatever has happened.
    pub(crate) fn resume(&mut self, site: &mut Site) {
        self.used_at = site.now.time;
        if let Some(member) = &mut self.member {
            member.raft_log.resume(site);
        }
    }

    /// Resumes the group if it has calls. To be called before the work that follows from an event, since that work may
    /// end the calls.
    pub(crate) fn resume_if_used(&mut self, site: &mut Site) {
        let has_calls = self.calls.len() > 0 || self.service().is_some_and(|service| service.queue.has_calls());
        // Followers must miss the heartbeats of a leader whose store has failed.
        if has_calls || site.out_of_service {
            self.resume(site);
        }
    }

    /// To be called after the work that follows from an event: a group that has resumed is checked with each heartbeat
    /// again.
    pub(crate) fn check_if_resumed(&mut self, now: Time) {
        if self.was_quiescent && !self.is_quiescent() {
            self.was_quiescent = false;
            self.check_at = self.check_at.min(now.next_multiple_of_ms(HEARTBEAT_MS));
        }
    }

    fn may_quiesce(&self, site: &Site) -> bool {
        let (now, Some(member)) = (site.now.time, &self.member) else {
            return false;
        };
        let raft_log = &member.raft_log;
        let cluster = site.routing.ring().cluster();
        now >= self.used_at.plus_ms(IDLE_MS)
            && raft_log.raft.is_at_rest()
            && raft_log.stored() == raft_log.raft.committed()
            && cluster.slot_group(self.id).is_some_and(|group| group.is_serving)
            && self.role(site) == Role::Replica
            && (raft_log.raft.voters().iter()).all(|voter| site.is_reachable(voter.node))
    }

    fn quiesce(&mut self, now: Time) {
        if let Some(member) = &mut self.member {
            member.raft_log.raft.quiesce(now.plus_ms(QUIESCENT_MS_MAX));
            self.was_quiescent = true;
            self.check_at = Time::NEVER;
        }
    }

    /// Stands in for the periodic check if the group is quiescent, or becomes so now. Returns false otherwise.
    pub(crate) fn check_quiescently(&mut self, site: &mut Site) -> bool {
        if !self.is_quiescent() && !self.quiesce_as_leader(site) {
            return false;
        }
        self.check_at = self.service().map_or(Time::NEVER, |service| {
            service.is_sweep_due = true;
            site.now.time.next_multiple_of_ms(SWEEP_MS)
        });
        true
    }

    fn quiesce_as_leader(&mut self, site: &mut Site) -> bool {
        let Some(member) = &self.member else { return false };
        let raft_log = &member.raft_log;
        let now = site.now.time;
        let has_no_locks = (member.service.as_ref()).is_some_and(|service| service.database.lock_count() == 0);
        // Members say in their answers to heartbeats whether they are fit to lead, so the leader awaits two rounds.
        let has_heard_all =
            now >= raft_log.resumed_at.plus_ms(2 * HEARTBEAT_MS) && !member.leadership_transfer.is_in_doubt();
        if !(has_no_locks && has_heard_all && raft_log.is_fit && self.may_quiesce(site)) {
            return false;
        }
        let others = raft_log.raft.voters().iter().map(|voter| voter.node);
        let others = Vec::from_iter(others.filter(|node| *node != site.id));
        send_about_group(
            &others,
            self.id,
            GroupMessage::Quiesce(raft_log.era, raft_log.raft.last()),
            site,
        );
        self.quiesce(now);
        true
    }

    /// Handles the leader's `Quiesce`, which names its last entry. A follower that is not idle answers, which resumes
    /// the leader.
    pub(crate) fn on_quiesce(&mut self, from: NodeId, era: u64, last: Position, site: &mut Site) {
        let may_quiesce = self.may_quiesce(site);
        let Some(member) = &mut self.member else { return };
        let raft_log = &mut member.raft_log;
        let is_of_leader = raft_log.raft.leader().is_some_and(|leader| leader.node == from);
        if may_quiesce && is_of_leader && (raft_log.era, raft_log.raft.last()) == (era, last) {
            self.quiesce(site.now.time);
        } else if raft_log.is_member() {
            raft_log.act(site, |raft, _, out| raft.send_ack(out));
        }
    }
}
