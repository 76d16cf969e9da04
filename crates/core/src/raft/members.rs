//! Membership changes and leadership transfer. Voters change one at a time, so any majority before a change overlaps
//! any majority after it. A change begins only when the last entry that names voters is committed, and each term's
//! first entry is such an entry: otherwise two leaders could each know a change that the other does not (Ongaro 2015).
//! A leader never removes itself. It transfers leadership, and its successor removes it.
//!
//! A member *lacks records* while a snapshot transfer brings it the state machine's data. A node that has lost its disk
//! returns under a new member id, and its old one is *purged* from the voters.

use std::collections::BTreeSet;

use crate::base::limits::RAFT_VOTERS_MAX;
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::raft::leader::{Leadership, Successor};
use crate::raft::message::{Content, Effect, MemberId, Rpc};
use crate::raft::{ELECTION_TIMEOUT_MS, Goal, Raft, Role, agreed};

impl Raft {
    /// Sets the desired membership. Every member is told; the leader moves towards it step by step.
    pub fn change(&mut self, now: Time, goal: Goal, out: &mut Vec<Effect>) {
        self.goal = goal;
        self.track_peers();
        self.on_progress(now, out);
        self.finish_step(out);
    }

    /// Names the voters whose nodes have been removed from the cluster. Such a voter may have answered a moment ago,
    /// but never will again, so no change of voters counts on its vote.
    pub(crate) fn set_lost_voters(&mut self, lost: Vec<MemberId>) {
        if !active(Mutant::RemovedVoterGoesLast) {
            self.lost_voters = lost;
        }
    }

    /// Takes the next step to the goal, if the last one is done.
    pub(super) fn maybe_change_voters(&mut self, now: Time, out: &mut Vec<Effect>) {
        let Role::Leading(leadership) = &self.role else { return };
        // A transfer target that has been sent TimeoutNow would lack the entry, and lose its election.
        if leadership.successor.is_some() {
            return;
        }
        let voters = self.log.voters();
        let wanted = &self.goal.voters;
        // The planted bug that would skip the wait for the last change to be committed.
        let hurry = if self.commit < leadership.first {
            Mutant::ChangeBeforeOwnEntry
        } else {
            Mutant::TwoChanges
        };
        if wanted.is_empty() || (self.log.changed_at() > self.commit && !active(hurry)) {
            return;
        }
        // A node's old member id is removed before its new one is added, or the node's next failure would cost two
        // votes. The exception is a removal that would make the majority smaller than both the current and the wanted
        // one.
        let may_purge = voters.len().saturating_sub(1) / 2 >= voters.len().min(wanted.len()) / 2;
        let awaits_purge = |new: &MemberId| may_purge && voters.iter().any(|old| old.node == new.node);
        // A member that has not caught up gets no vote: a majority that includes it could be one in name only.
        let joins = |member_id: &&MemberId| {
            let has_room = voters.len() < RAFT_VOTERS_MAX && !voters.contains(member_id);
            has_room && !awaits_purge(member_id) && self.is_caught_up(leadership, **member_id)
        };
        let larger = wanted.iter().filter(joins).map(|joiner| [voters, &[*joiner]].concat());
        let leaves = |member_id: &&MemberId| **member_id != self.member_id && !wanted.contains(member_id);
        let without = |leaver: &MemberId| {
            voters
                .iter()
                .filter(|member_id| *member_id != leaver)
                .copied()
                .collect()
        };
        let smaller = voters.iter().filter(leaves).map(without);
        // No voter is removed before all wanted voters have joined with their records: it may have the only records
        // beside the leader's.
        let is_there = |member_id: &MemberId| voters.contains(member_id) && self.has_records(leadership, *member_id);
        let may_leave = wanted.iter().all(is_there);
        // A member id whose node now answers under another id has no records, and makes every majority harder to reach.
        let is_heard = |member_id: &MemberId| leadership.hears(&[*member_id], ELECTION_TIMEOUT_MS, now);
        let is_dead =
            |old: &&MemberId| !is_heard(old) && wanted.iter().any(|new| new.node == old.node && is_heard(new));
        let purged = voters
            .iter()
            .filter(leaves)
            .filter(|old| may_purge && is_dead(old))
            .map(without);
        let smaller = if may_leave { smaller.collect() } else { Vec::new() };
        // Without a reachable majority the step could never be committed, nor taken back.
        let will_answer = |member_id: MemberId| is_heard(&member_id) && !self.lost_voters.contains(&member_id);
        let next = purged
            .chain(larger)
            .chain(smaller)
            .find(|next: &Vec<MemberId>| agreed(next, |member_id| u64::from(will_answer(member_id))) == 1);
        if let Some(next) = next {
            assert!(
                differ_by_one(voters, &next),
                "voters change one at a time, so that old and new majorities overlap"
            );
            self.append_entry(Content::Voters(next), out);
            self.track_peers();
        }
    }

    /// Whether a member has reported in this term that it is receiving no snapshot transfer.
    fn has_records(&self, leadership: &Leadership, member_id: MemberId) -> bool {
        match leadership.peer(member_id) {
            Some(peer) => peer.heartbeat > 0 && (peer.copying.is_none() || active(Mutant::PromotedTooEarly)),
            None => member_id == self.member_id && self.copying.is_none(),
        }
    }

    /// Whether a member has its records, and keeps up with the log. Under steady writes a slower one never has the last
    /// entry.
    fn is_caught_up(&self, leadership: &Leadership, member_id: MemberId) -> bool {
        let matched = leadership
            .peer(member_id)
            .map_or(self.log.durable(), |peer| peer.matched);
        matched >= self.commit.min(leadership.levels[0]) && self.has_records(leadership, member_id)
    }

    /// Transfers leadership as soon as `to` has the whole log. If it has not taken over after a while, this member goes
    /// on leading.
    pub fn hand_over(&mut self, now: Time, to: MemberId, out: &mut Vec<Effect>) {
        if to != self.member_id
            && self.log.voters().contains(&to)
            && let Role::Leading(leadership) = &mut self.role
        {
            let until = now.plus_ms(ELECTION_TIMEOUT_MS);
            leadership.successor = Some(Successor { member_id: to, until });
            self.maybe_send_timeout_now(out);
        }
    }

    /// Transfers leadership if this member is no voter, is to be removed, or lacks records.
    pub(super) fn maybe_hand_over(&mut self, now: Time, out: &mut Vec<Effect>) {
        if self.may_stay() || self.delays_abdication {
            return;
        }
        let successor = self.successors(now).next();
        if let Some(successor) = successor {
            self.hand_over(now, successor, out);
        }
    }

    /// False if this member must not stay leader: it is to be removed, is no voter, or lacks records.
    pub(crate) fn may_stay(&self) -> bool {
        self.is_wanted(self.member_id) && self.log.voters().contains(&self.member_id) && self.copying.is_none()
    }

    /// A leader that may not stay goes on leading while its node has work that the transfer would undo. It hands over
    /// as soon as the delay ends.
    pub(crate) fn delay_abdication(&mut self, now: Time, is_delayed: bool, out: &mut Vec<Effect>) {
        self.delays_abdication = is_delayed;
        self.maybe_hand_over(now, out);
    }

    pub(crate) fn delays_abdication(&self) -> bool {
        self.delays_abdication
    }

    /// True at a leader that is transferring its leadership, or must and can.
    pub(crate) fn is_about_to_hand_over(&self, now: Time) -> bool {
        matches!(&self.role, Role::Leading(leadership) if leadership.successor.is_some())
            || (!self.may_stay() && self.successors(now).next().is_some())
    }

    fn is_wanted(&self, member_id: MemberId) -> bool {
        self.goal.voters.is_empty() || self.goal.voters.contains(&member_id)
    }

    /// At a leader that is not handing over: the voters that could take over. They must be responsive, since nothing is
    /// written during a transfer.
    pub fn successors(&self, now: Time) -> impl Iterator<Item = MemberId> {
        let can_lead = move |member_id: &MemberId| {
            let Role::Leading(leadership) = &self.role else {
                return false;
            };
            let is_heard = self.is_quiescent || leadership.hears(&[*member_id], ELECTION_TIMEOUT_MS / 2, now);
            leadership.successor.is_none()
                && *member_id != self.member_id
                && is_heard
                && self.is_wanted(*member_id)
                && self.is_caught_up(leadership, *member_id)
        };
        self.log.voters().iter().copied().filter(can_lead)
    }

    /// Sends TimeoutNow to the transfer target, if it has the whole log.
    pub(super) fn maybe_send_timeout_now(&mut self, out: &mut Vec<Effect>) {
        let Role::Leading(leadership) = &self.role else { return };
        if let Some(successor) = &leadership.successor
            && leadership
                .peer(successor.member_id)
                .is_some_and(|peer| peer.matched == self.log.last().index)
        {
            self.send(successor.member_id, Rpc::TimeoutNow, out);
        }
    }

    /// A node that was addressed under an old member id reports its current one. The old one will never answer.
    pub(super) fn on_other_member_id(&mut self, member_id: MemberId, out: &mut Vec<Effect>) {
        let Role::Leading(leadership) = &mut self.role else {
            return;
        };
        let mut old = leadership
            .peers
            .iter_mut()
            .filter(|peer| peer.member_id.node == member_id.node && peer.member_id != member_id);
        if let Some(old) = old.next() {
            old.heard_at = None;
            out.push(Effect::Replaced(member_id));
        }
    }
}

/// Compares sets, since an entry from a faulty leader may name a voter twice.
fn differ_by_one(old: &[MemberId], new: &[MemberId]) -> bool {
    let old = BTreeSet::from_iter(old);
    let new = BTreeSet::from_iter(new);
    old.symmetric_difference(&new).count() == 1
}
