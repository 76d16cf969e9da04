//! Log replication, the follower's side. It truncates only entries that conflict with the leader's, never committed
//! ones, and acknowledges entries once they are durable.
//!
//! The *records* are the state machine's data; a snapshot transfer copies them page by page from another member.
//! Applied entries are *trimmed* (dropped from the log) or *unloaded* (their data stay only on disk).

use std::iter::once;

use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::raft::message::{Ack, Append, Ballot, Effect, Entry, MemberId, Position, Rpc, Start};
use crate::raft::{ELECTION_TIMEOUT_MS, Raft, Role, is_too_far_ahead};

/// What a follower knows of the present term.
#[derive(Debug, Default)]
#[cfg_attr(test, derive(Clone, Hash))]
pub(crate) struct Following {
    pub leader: Option<MemberId>,
    /// When the leader was last heard; `None` if it is known to be gone.
    pub heard_at: Option<Time>,
    /// This log matches the leader's up to here.
    pub matched: u64,
    /// The last heartbeat received.
    pub heartbeat: u64,
    /// The leader's `Append::keep_after`: entries after it must not be trimmed.
    keep_after: u64,
}

impl Append {
    /// For a member with no capacity for the entries: turns this into a heartbeat whose `previous` is the last of them.
    /// The member refuses that, and so gets them again.
    pub(crate) fn drop_entries(&mut self) {
        let entries = std::mem::take(&mut self.entries);
        if let Some(last) = entries.last() {
            let term = last.term;
            let index = self.previous.index.saturating_add(entries.len() as u64);
            self.previous = Position { term, index };
            self.is_start = false;
        }
    }

    /// Whether a leader of this term can have sent the append: terms never decrease along a log.
    fn is_valid(&self, term: u64) -> bool {
        let terms = self.entries.iter().map(|entry| entry.term);
        once(self.previous.term).chain(terms).chain(once(term)).is_sorted()
    }
}

impl Raft {
    pub(super) fn on_append(&mut self, now: Time, from: MemberId, append: Append, out: &mut Vec<Effect>) {
        // A term has one leader: any other member that claims to be it is wrong.
        if self.leader().is_some_and(|leader| leader != from) || !append.is_valid(self.ballot.term) {
            return;
        }
        let mut following = match std::mem::replace(&mut self.role, Role::Following(Following::default())) {
            Role::Following(following) => following,
            Role::PreCandidate { .. } | Role::Candidate { .. } | Role::Leading(_) => Following::default(),
        };
        self.loyal_until = now.plus_ms(ELECTION_TIMEOUT_MS);
        self.reset_election_timer(now);
        following.leader = Some(from);
        following.heard_at = Some(now);
        // A reordered append may predate a snapshot transfer, and would allow trimming what that needs.
        if append.heartbeat >= following.heartbeat {
            following.heartbeat = append.heartbeat;
            following.keep_after = append.keep_after;
        }
        if self.contradicts_committed(&append) && !active(Mutant::CommittedUncompared) {
            out.push(Effect::Diverged);
        }
        let previous = append.previous;
        // What is committed stays, and is in the log of every later leader unless a disk has lost it.
        let fits = previous.index <= self.commit || self.log.has(previous);
        if fits {
            let upto = previous.index + append.entries.len() as u64;
            self.accept_entries(previous.index, append.entries);
            following.matched = following.matched.max(upto);
            // Entries after `upto` were not compared with the leader's, and may be left from an earlier term.
            self.commit = self.commit.max(append.commit.min(upto));
        } else if active(Mutant::CommitWithoutTerm) {
            self.commit = self.commit.max(append.commit.min(self.log.last().index));
        }
        self.role = Role::Following(following);
        if !fits {
            self.refuse_append(from, previous, append.is_start, out);
        } else if !self.log.is_unsaved() {
            self.send_ack(out);
        }
    }

    /// Whether the leader has an entry of another term at the last committed index that its message covers.
    fn contradicts_committed(&self, append: &Append) -> bool {
        let Some(committed) = self.commit.checked_sub(append.previous.index) else {
            return false;
        };
        let covered = committed.min(append.entries.len() as u64);
        let last = append.entries[..covered as usize].last();
        let term = last.map_or(append.previous.term, |entry| entry.term);
        let own = self.log.position(append.previous.index + covered);
        own.is_some_and(|own| own.index > 0 && own.term != term)
    }

    /// Takes the leader's entries after `previous`.
    fn accept_entries(&mut self, previous: u64, entries: Vec<Entry>) {
        for (index, entry) in (previous + 1..).zip(entries) {
            let own = self.log.position(index).map(|position| position.term);
            // A late or repeated append must not truncate the matching entries, which may be acknowledged.
            if index <= self.commit || (own == Some(entry.term) && !active(Mutant::LateAppendCuts)) {
                continue;
            }
            if own.is_some() {
                self.log.truncate(index - 1);
                self.step_down_if_leading();
            }
            self.log.push(entry);
        }
    }

    /// Call this when committed entries from elsewhere replace this log's own. A later leader has committed them, and
    /// what this leader knows of its followers refers to entries that are gone.
    fn step_down_if_leading(&mut self) {
        if matches!(self.role, Role::Leading(_)) {
            self.become_follower();
        }
    }

    fn refuse_append(&self, leader: MemberId, previous: Position, is_start: bool, out: &mut Vec<Effect>) {
        // The leader has no earlier entry to try, so only a snapshot transfer can help.
        if is_start {
            out.push(Effect::Behind);
            return;
        }
        let hint = self.log.common(Position {
            term: previous.term,
            index: previous.index - 1,
        });
        let at = previous.index;
        self.send(leader, Rpc::Refuse { at, hint }, out);
    }

    /// Tells the leader how much of its log is durable here.
    pub(crate) fn send_ack(&self, out: &mut Vec<Effect>) {
        if let Role::Following(following) = &self.role
            && let Some(leader) = following.leader
        {
            let durable = if active(Mutant::AckNotDurable) {
                u64::MAX
            } else {
                self.log.durable()
            };
            let ack = Ack {
                upto: following.matched.max(self.commit).min(durable),
                heartbeat: following.heartbeat,
                copying: self.copying,
            };
            self.send(leader, Rpc::Ack(ack), out);
        }
    }

    /// Appends entries that another member knows to be committed, starting after `previous`. This is for members to
    /// which no leader replicates.
    pub fn learn(&mut self, previous: u64, entries: Vec<Entry>, out: &mut Vec<Effect>) {
        let term = entries.last().map_or(0, |last| last.term);
        let is_valid = entries.iter().map(|entry| entry.term).is_sorted();
        // `previous` comes without a term, so only a committed entry is known to match the sender's.
        if !is_valid || previous > self.commit || is_too_far_ahead(term, self.ballot.term) {
            return;
        }
        if term > self.ballot.term {
            // Whatever an older leader has written at these indices never counts. Moving to the entries' term keeps
            // this member from acknowledging them to that leader.
            self.ballot = Ballot { term, vote: None };
            self.become_follower();
        }
        let upto = previous + entries.len() as u64;
        self.accept_entries(previous, entries);
        self.commit = self.commit.max(upto);
        self.finish_step(out);
    }

    /// Another member knows that this entry is committed. If it is in this log, so are all before it.
    pub(crate) fn learn_committed(&mut self, at: Position, out: &mut Vec<Effect>) {
        if at.index > self.commit && self.log.has(at) {
            self.commit = at.index;
            self.finish_step(out);
        }
    }

    /// Begins a snapshot transfer from a member that has all records. `start` is what the first page reflects, or what
    /// this member had applied if that is less and only some of its records are transferred. Until `on_copied` the log
    /// is kept from there on, and keeps growing. A log that does not reach `start` restarts there, and then the result
    /// is true.
    pub fn copy(&mut self, start: Start, out: &mut Vec<Effect>) -> bool {
        if is_too_far_ahead(start.at.index, self.commit) || is_too_far_ahead(start.at.term, self.ballot.term) {
            return false;
        }
        self.copying = Some(start.at.index);
        // Pages reflect only committed entries. Entries here that are not in that log were never committed.
        let is_new = start.at.index > self.commit && (!self.log.has(start.at) || active(Mutant::CopiesNeedlessly));
        if is_new {
            self.commit = start.at.index;
            self.log.restart(start);
            self.step_down_if_leading();
        }
        self.finish_step(out);
        is_new
    }

    /// The snapshot transfer is complete.
    pub(crate) fn on_copied(&mut self) {
        self.copying = None;
    }

    /// Takes the leader's value of [`Raft::held`].
    pub(crate) fn on_held(&mut self, index: u64) {
        self.held = index;
    }

    /// Drops entries that are durably in the records, up to this one at most, and says where the log begins now: the
    /// node may drop them from its disk.
    pub fn trim(&mut self, upto: u64) -> &Start {
        self.log.trim(upto.min(self.trimmable()));
        self.log.start()
    }

    /// Drops the data of entries that are durably in the records, up to this one. The node reads them back if a member
    /// needs them ([`Raft::to_load`]). Its disk has those after `on_disk_after`: earlier ones are trimmed instead.
    pub(crate) fn unload(&mut self, upto: u64, on_disk_after: u64) {
        self.log.unload(upto.min(self.commit));
        self.log.trim(self.log.unloaded().min(on_disk_after));
    }

    /// The last index that may be trimmed. Entries that a snapshot transfer needs must stay: during a member's snapshot
    /// transfer, a lost disk could take the only other copy of the records with it.
    #[must_use]
    pub(crate) fn trimmable(&self) -> u64 {
        let is_voter = self.log.voters().contains(&self.member_id);
        let kept = match &self.role {
            _ if active(Mutant::TrimsWhileCopying) => u64::MAX,
            // No leader counts on the log of a member that neither votes nor follows one.
            Role::Following(following) if following.leader.is_none() && !is_voter => u64::MAX,
            Role::Following(following) => following.keep_after,
            // Without a leader, this member can't know which entries a snapshot transfer needs.
            Role::PreCandidate { .. } | Role::Candidate { .. } => 0,
            Role::Leading(_) => self.keep_after(),
        };
        kept.min(self.copying.unwrap_or(u64::MAX))
            .max(self.held)
            .min(self.commit)
    }
}
