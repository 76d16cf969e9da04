//! Raft (Ongaro, Ousterhout 2014) for one group, with pre-vote, ReadIndex, learners and leadership transfer. A member
//! is a state machine without IO: messages, finished saves and time go in, effects come out. Whatever it promises is
//! durable before it is sent. Safety never depends on a clock: time decides only when an election starts and when a
//! leader steps down.
//!
//! The *records* are the state machine's data, which the node keeps. A member that *lacks records* gets them by a
//! snapshot transfer (`copying`), and follows the log meanwhile. A *save* is one atomic write of term, vote and
//! entries.

mod codec;
mod election;
mod follower;
mod invariants;
mod lag;
mod leader;
mod log;
mod members;
mod message;
mod quiescence;
#[cfg(test)]
mod tests;
mod timing;
mod view;

use smallvec::SmallVec;

use crate::base::id::NodeId;
use crate::base::limits::RAFT_IN_FLIGHT_BYTES_MAX;
use crate::base::mutants::{Mutant, active};
use crate::base::random::Random;
use crate::base::time::Time;
pub use crate::raft::codec::HardState;
pub(crate) use crate::raft::codec::{MEMBER_ID_BYTES, push_member_ids, read_member_id};
use crate::raft::follower::Following;
pub(crate) use crate::raft::lag::Lag;
use crate::raft::leader::Leadership;
use crate::raft::log::Log;
pub(crate) use crate::raft::message::{Ack, Ballot, Election, Rpc, Save};
pub use crate::raft::message::{Append, Content, Effect, Entry, MemberId, Message, Position, Start};
pub(crate) use crate::raft::timing::Timing;

/// The heartbeat interval, in milliseconds. All groups of a node send their heartbeats at the same moments, so that
/// these can travel together.
pub(crate) const HEARTBEAT_MS: u64 = 250;
/// A member that has not heard a leader for this long, in milliseconds, would vote for another: six heartbeats. A
/// leader that has not heard a majority for as long steps down.
pub const ELECTION_TIMEOUT_MS: u64 = 1_500;
/// The election timeout, in milliseconds. It is randomized between this and twice this, so that two members seldom
/// start at once.
const SILENCE_MS: u64 = ELECTION_TIMEOUT_MS;
/// The election timeout, in milliseconds, after the connection to the leader broke: the leader has most likely died.
const BROKEN_MS: u64 = 100;
/// A leader that is new, or was paused itself, waits this long for a majority, in milliseconds.
const ABANDONED_MS: u64 = 3_000;
/// A term or an index that is further ahead than this is corrupt: after the highest one nobody could ever lead or
/// write.
const LEAP_MAX: u64 = 1 << 48;
/// No term or index above this is believed, so that even many leaps leave room to count on without an overflow.
const NUMBER_MAX: u64 = 1 << 63;

/// What a member finds on its disk.
#[derive(Clone, Hash, Debug, Default)]
pub struct Stored {
    /// Term and vote as of the last save.
    pub ballot: Ballot,
    /// Where the log begins. All founders name the same first voters here. Other members leave it empty.
    pub start: Start,
    pub entries: Vec<Entry>,
    /// All entries up to here are in the records.
    pub applied: u64,
    /// A snapshot transfer is still running, and needs all entries after this one.
    pub copying: Option<u64>,
}

/// The desired membership.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Goal {
    /// Each of these starts as a learner, and is promoted once it has caught up.
    pub voters: Vec<MemberId>,
    /// These get the log but no vote.
    pub learners: Vec<MemberId>,
}

/// A read that may be answered once its heartbeat is confirmed and its entry applied.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Read {
    /// The heartbeat that `Effect::Confirmed` must reach.
    pub heartbeat: u64,
    /// The read index: the last entry that the read must reflect.
    pub index: u64,
}

/// Why nothing was done.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Refusal {
    /// This member does not lead. The value is its leader, if it knows one.
    NotLeader(Option<MemberId>),
    /// Too much waits to be committed, or another member is about to lead.
    Busy,
}

/// One member of one group.
#[derive(Debug)]
#[cfg_attr(test, derive(Clone, Hash))]
pub struct Raft {
    member_id: MemberId,
    ballot: Ballot,
    log: Log,
    commit: u64,
    role: Role,
    /// During a snapshot transfer: the index after which all entries are needed.
    copying: Option<u64>,
    /// What the leader last reported as [`Raft::held`].
    held: u64,
    goal: Goal,
    /// See [`Raft::set_lost_voters`].
    lost_voters: Vec<MemberId>,
    /// Bytes of entries that may be in flight to one member.
    window_bytes: u64,
    /// Until then this member would vote for nobody but its leader.
    loyal_until: Time,
    /// The last term whose leader this member has known, or the term in which it started.
    led_term: u64,
    deadline: Time,
    /// The group is idle, and this member's timers are stopped (`quiescence.rs`).
    is_quiescent: bool,
    /// See [`Raft::delay_abdication`].
    delays_abdication: bool,
    random: Random,
    asked: Asked,
}

#[derive(Debug)]
#[cfg_attr(test, derive(Clone, Hash))]
enum Role {
    Following(Following),
    /// Pre-candidate, with the pre-votes granted so far.
    PreCandidate {
        votes: Vec<MemberId>,
    },
    /// Candidate, with the votes granted so far.
    Candidate {
        votes: Vec<MemberId>,
        election: Election,
    },
    Leading(Leadership),
}

/// What the node has already been asked for or told, so that no effect is emitted twice.
#[derive(Debug, Default)]
#[cfg_attr(test, derive(Clone, Hash))]
struct Asked {
    saves: u64,
    ballot: Ballot,
    /// The save that holds the ballot, until it is done.
    ballot_save: Option<u64>,
    commit: u64,
    leader: Option<MemberId>,
}

impl Raft {
    /// Starts a member from its disk; `None` if its disk has lost entries that it had applied: then it needs a new
    /// member id.
    #[must_use]
    pub fn new(member_id: MemberId, stored: Stored, seed: u64, now: Time) -> Option<Self> {
        let log = Log::new(stored.start, stored.entries);
        let commit = stored.applied.max(log.start().at.index);
        let asked = Asked {
            ballot: stored.ballot,
            commit,
            ..Asked::default()
        };
        let mut raft = Self {
            member_id,
            ballot: stored.ballot,
            log,
            commit,
            role: Role::Following(Following::default()),
            copying: stored.copying,
            held: 0,
            goal: Goal::default(),
            lost_voters: Vec::new(),
            window_bytes: RAFT_IN_FLIGHT_BYTES_MAX,
            loyal_until: Time(0),
            led_term: stored.ballot.term,
            deadline: Time::NEVER,
            is_quiescent: false,
            delays_abdication: false,
            random: Random::new(seed),
            asked,
        };
        raft.reset_election_timer(now);
        if raft.log.voters() == [member_id] {
            // The member needs nobody's vote, so it need not wait for an election timeout.
            raft.deadline = now;
        }
        (commit <= raft.log.last().index).then_some(raft)
    }

    /// Handles a message from another member.
    pub fn on(&mut self, now: Time, message: Message, out: &mut Vec<Effect>) {
        let Message { from, to, term, rpc } = message;
        if rpc == Rpc::OtherMemberId {
            self.on_other_member_id(from, out);
        } else if to != self.member_id {
            // The addressee's votes and log were lost with its disk, so this member must not answer in its name.
            self.send(from, Rpc::OtherMemberId, out);
        } else if self.check_term(now, from, term, &rpc, out) {
            match rpc {
                Rpc::RequestVote { election, last } => self.on_request_vote(now, from, election, last, out),
                Rpc::Vote { election } => self.on_vote(now, from, election, out),
                Rpc::Append(append) => self.on_append(now, from, append, out),
                Rpc::Ack(ack) => self.on_ack(now, from, ack, out),
                Rpc::Refuse { at, hint } => self.on_refuse(now, from, at, hint, out),
                Rpc::TimeoutNow => self.on_timeout_now(now, from),
                Rpc::Newer | Rpc::OtherMemberId => {}
            }
        }
        self.finish_step(out);
    }

    /// Moves on to the message's term if that is newer. Returns whether the message is then one of the current term.
    fn check_term(&mut self, now: Time, from: MemberId, term: u64, rpc: &Rpc, out: &mut Vec<Effect>) -> bool {
        // A leader that asks for votes in its own term has given up, or has restarted.
        if matches!(rpc, Rpc::RequestVote { election, .. } if *election == Election::PreVote)
            && (self.leader(), self.ballot.term) == (Some(from), term)
        {
            self.on_leader_gone(now);
        }
        // A member that was removed or cut off asks in vain, and its higher term deposes no leader.
        let is_unasked = matches!(rpc, Rpc::RequestVote { election, .. } if *election != Election::HandedOver);
        if (is_unasked && self.is_loyal(now)) || is_too_far_ahead(term, self.ballot.term) {
            return false;
        }
        if term < self.ballot.term {
            // Without this answer a leader would never learn that a follower can't go back to its term.
            if matches!(rpc, Rpc::RequestVote { .. } | Rpc::Append(_)) {
                self.send(from, Rpc::Newer, out);
            }
            return false;
        }
        if term > self.ballot.term {
            self.ballot = Ballot { term, vote: None };
            self.become_follower();
        }
        true
    }

    /// All saves up to this number are durable.
    pub(crate) fn on_saved(&mut self, now: Time, number: u64, out: &mut Vec<Effect>) {
        let before = self.log.durable();
        self.log.on_saved(number);
        if self.asked.ballot_save.is_some_and(|save| save <= number) {
            self.asked.ballot_save = None;
            self.on_ballot_saved(now, out);
        }
        match &self.role {
            // `on_append` has left the acknowledgement of new entries until they are durable.
            Role::Following(_) if self.log.durable() != before => self.send_ack(out),
            Role::Leading(_) => self.on_progress(now, out),
            Role::Following(_) | Role::PreCandidate { .. } | Role::Candidate { .. } => {}
        }
        self.finish_step(out);
    }

    /// To be called at `deadline`.
    pub(crate) fn on_time(&mut self, now: Time, out: &mut Vec<Effect>) {
        if now < self.deadline {
            return;
        }
        match self.role {
            Role::Leading(_) => self.on_heartbeat_time(now, out),
            Role::Following(_) | Role::PreCandidate { .. } | Role::Candidate { .. } => self.start_pre_vote(now, out),
        }
        self.finish_step(out);
    }

    /// Takes the place of [`Self::on_time`] once the disk has failed. The member stops leading, and does not try to
    /// lead.
    pub(crate) fn on_time_without_disk(&mut self, now: Time) {
        if now >= self.deadline {
            self.become_follower();
            self.reset_election_timer(now);
        }
    }

    /// When `on_time` is next due.
    #[must_use]
    pub fn deadline(&self) -> Time {
        self.deadline
    }

    /// The connection to a node broke.
    pub(crate) fn on_broken(&mut self, now: Time, node: NodeId) {
        if let Role::Leading(leadership) = &mut self.role {
            // The node may return with fewer entries than it had acknowledged, if its disk has lied about a sync.
            let there = leadership.peers.iter_mut().filter(|peer| peer.member_id.node == node);
            there.for_each(|peer| peer.matched = 0);
        }
        if self
            .leader()
            .is_some_and(|leader| leader.node == node && leader != self.member_id)
        {
            self.on_leader_gone(now);
        }
    }

    fn on_leader_gone(&mut self, now: Time) {
        if let Role::Following(following) = &mut self.role {
            following.heard_at = None;
        }
        self.loyal_until = now;
        self.shorten_election_timer(now);
    }

    fn shorten_election_timer(&mut self, now: Time) {
        let wait_ms = BROKEN_MS + self.random.below(3 * BROKEN_MS);
        self.deadline = self.deadline.min(now.plus_ms(wait_ms));
    }

    /// Lowers the bytes of entries that may be in flight to one member. A single entry may always be in flight, however
    /// large.
    pub(crate) fn set_window(&mut self, bytes: u64) {
        self.window_bytes = bytes.clamp(1, RAFT_IN_FLIGHT_BYTES_MAX);
    }

    /// Another member leads in an earlier term, and does not replicate to this one. It is told that its term is over.
    pub(crate) fn on_older_leader(&self, leader: MemberId, out: &mut Vec<Effect>) {
        self.send(leader, Rpc::Newer, out);
    }

    /// Makes a member that knows no leader start its pre-vote no later than `by`.
    pub(crate) fn hasten_pre_vote(&mut self, by: Time) {
        // A candidate is left alone: a new pre-vote would discard the votes that are on their way.
        if self.leader().is_none() && !matches!(self.role, Role::Candidate { .. }) {
            self.deadline = self.deadline.min(by);
        }
    }

    /// Who leads, as far as this member knows.
    #[must_use]
    pub fn leader(&self) -> Option<MemberId> {
        match &self.role {
            Role::Following(following) => following.leader,
            Role::PreCandidate { .. } | Role::Candidate { .. } => None,
            Role::Leading(_) => Some(self.member_id),
        }
    }

    /// Entries up to here are committed, and on this disk.
    #[must_use]
    pub fn settled(&self) -> u64 {
        self.commit.min(self.log.durable())
    }

    /// An entry, unless it was trimmed. One that was unloaded has no data.
    #[must_use]
    pub fn entry(&self, index: u64) -> Option<&Entry> {
        self.log.entry(index)
    }

    /// Who votes, as far as this member knows.
    #[must_use]
    pub fn voters(&self) -> &[MemberId] {
        self.log.voters()
    }

    /// The start of the log after a snapshot that reflects everything up to this entry.
    #[must_use]
    pub(crate) fn start_at(&self, index: u64) -> Option<Start> {
        self.log.start_at(index)
    }

    /// Becomes a follower without a leader.
    fn become_follower(&mut self) {
        self.role = Role::Following(Following::default());
    }

    /// Resets the election timer.
    fn reset_election_timer(&mut self, now: Time) {
        let wait_ms = SILENCE_MS + self.random.below(SILENCE_MS);
        self.deadline = now.plus_ms(wait_ms);
    }

    fn send(&self, to: MemberId, rpc: Rpc, out: &mut Vec<Effect>) {
        out.push(Effect::Send(Message {
            from: self.member_id,
            to,
            term: self.ballot.term,
            rpc,
        }));
    }

    /// Ends a step: emits the effects that follow from it.
    fn finish_step(&mut self, out: &mut Vec<Effect>) {
        self.assert_invariants();
        let is_new_ballot = self.ballot != self.asked.ballot;
        if is_new_ballot || self.log.is_unsaved() {
            self.asked.saves += 1;
            let number = self.asked.saves;
            if is_new_ballot {
                self.asked.ballot = self.ballot;
                self.asked.ballot_save = Some(number);
                if active(Mutant::AsksBeforeOwnVote) && matches!(self.role, Role::Candidate { .. }) {
                    self.on_ballot_saved(self.deadline, out);
                }
            }
            out.push(Effect::Save(self.log.save(number, self.ballot)));
        }
        if self.leader().is_some() {
            self.led_term = self.ballot.term;
        }
        if self.leader() != self.asked.leader {
            self.asked.leader = self.leader();
            out.push(Effect::Leader(self.asked.leader));
        }
        if self.commit > self.asked.commit {
            self.asked.commit = self.commit;
            out.push(Effect::Committed(self.commit));
        }
    }
}

/// True if a term or index that a peer names is corrupt, judged by this member's own.
pub(crate) fn is_too_far_ahead(claimed: u64, own: u64) -> bool {
    claimed > own.saturating_add(LEAP_MAX).min(NUMBER_MAX)
}

/// The greatest value that a majority of the voters reaches.
pub(crate) fn agreed(voters: &[MemberId], value: impl Fn(MemberId) -> u64) -> u64 {
    let mut values: SmallVec<u64, 8> = voters.iter().map(|member_id| value(*member_id)).collect();
    values.sort_unstable();
    let minority = values.len().saturating_sub(1) / 2;
    values.get(minority).copied().unwrap_or(0)
}
