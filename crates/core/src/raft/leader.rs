//! Log replication, the leader's side. It pipelines appends, backtracks where a follower refuses, and commits an entry
//! once it is of the current term and durable on a majority; its own disk counts only when its save is done. Heartbeats
//! confirm that it still leads, which is all that a read waits for (ReadIndex).
//!
//! An *unloaded* entry has its data only on disk. The *window* bounds the bytes in flight to one follower.

use bytes::Bytes;

use crate::base::limits::{RAFT_APPEND_BYTES_MAX, RAFT_UNCOMMITTED_BYTES_MAX};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::raft::log::Log;
use crate::raft::message::{Ack, Append, Content, Effect, Entry, MemberId, Message, Position, Rpc};
use crate::raft::{ABANDONED_MS, ELECTION_TIMEOUT_MS, HEARTBEAT_MS, Raft, Read, Refusal, Role, agreed};

/// What a leader knows of its term.
#[derive(Debug)]
#[cfg_attr(test, derive(Clone, Hash))]
pub(crate) struct Leadership {
    /// The index of the term's first entry. Until that is committed, the leader does not know what the terms before it
    /// have committed.
    pub first: u64,
    began_at: Time,
    pub heartbeat: u64,
    /// The last heartbeat that was sent to all members. One for reads may go to only some.
    pub broadcast: u64,
    /// The last heartbeat that a majority has answered.
    confirmed: u64,
    /// The commit index at the last two timed heartbeats, the earlier first. A member that has reached the earlier one
    /// counts as caught up.
    pub levels: [u64; 2],
    /// The log's bytes up to the commit index, as of the last time that this was announced to all members at once.
    announced_bytes: u64,
    pub peers: Vec<Peer>,
    /// The target of a leadership transfer.
    pub successor: Option<Successor>,
}

/// The target of a leadership transfer, and when the attempt is given up.
#[derive(Debug)]
#[cfg_attr(test, derive(Clone, Hash))]
pub(crate) struct Successor {
    pub member_id: MemberId,
    pub until: Time,
}

/// A follower's replication progress.
#[derive(Debug)]
#[cfg_attr(test, derive(Clone, Hash))]
pub(crate) struct Peer {
    pub member_id: MemberId,
    /// The match index: the follower has this log on its disk up to here.
    pub matched: u64,
    /// The next index to send. All before it is in flight, or was.
    pub next: u64,
    /// Bytes of the log up to where it has answered. What was sent after that is in flight, even if it was trimmed
    /// since.
    answered_bytes: u64,
    /// The follower refused an append: it gets no entries until its log is known to match before `next`.
    pub is_probed: bool,
    /// The follower has no capacity for more entries.
    pub is_full: bool,
    /// The follower is due a message now, even if there are no entries for it.
    is_owed: bool,
    /// The last heartbeat that it has answered.
    pub heartbeat: u64,
    /// During its snapshot transfer: the index from which it needs the log.
    pub copying: Option<u64>,
    /// When the follower was last heard; `None` if not in this term.
    pub heard_at: Option<Time>,
}

impl Leadership {
    pub(crate) fn peer(&self, member_id: MemberId) -> Option<&Peer> {
        self.peers.iter().find(|peer| peer.member_id == member_id)
    }

    /// Whether a majority of these voters was heard lately.
    pub(crate) fn hears(&self, voters: &[MemberId], within_ms: u64, now: Time) -> bool {
        let is_fresh = |at: Time| now < at.plus_ms(within_ms);
        let is_heard = |member_id| {
            self.peer(member_id)
                .is_none_or(|peer| peer.heard_at.is_some_and(is_fresh))
        };
        agreed(voters, |member_id| u64::from(is_heard(member_id))) == 1
    }

    fn peer_mut(&mut self, member_id: MemberId) -> Option<&mut Peer> {
        self.peers.iter_mut().find(|peer| peer.member_id == member_id)
    }
}

impl Peer {
    /// Whether the follower may be sent entries now.
    fn is_open(&self, log: &Log, window_bytes: u64) -> bool {
        let under_way = log.bytes_upto(self.next - 1).saturating_sub(self.answered_bytes);
        !self.is_probed && !self.is_full && under_way < window_bytes
    }
}

impl Raft {
    /// This member has won an election.
    pub(super) fn become_leader(&mut self, now: Time, out: &mut Vec<Effect>) {
        assert!(
            matches!(self.role, Role::Candidate { .. }),
            "only a candidate becomes leader"
        );
        let first = self.log.last().index + 1;
        self.role = Role::Leading(Leadership {
            first,
            began_at: now,
            heartbeat: 0,
            broadcast: 0,
            confirmed: 0,
            levels: [first; 2],
            announced_bytes: 0,
            peers: Vec::new(),
            successor: None,
        });
        self.deadline = next_heartbeat(now);
        self.track_peers();
        // The term's first entry commits what earlier ones have left. It names the voters once more: that tells them to
        // members that began with an empty log, and lets no change begin before it is committed.
        let voters = self.log.voters().to_vec();
        self.append_entry(Content::Voters(voters), out);
    }

    /// Sets up progress tracking for the members that are to have the log.
    pub(super) fn track_peers(&mut self) {
        let last = self.log.last().index;
        let Role::Leading(leadership) = &mut self.role else {
            return;
        };
        let mut known = std::mem::take(&mut leadership.peers);
        let member_ids = self
            .log
            .voters()
            .iter()
            .chain(&self.goal.voters)
            .chain(&self.goal.learners);
        for member_id in member_ids.filter(|member_id| **member_id != self.member_id) {
            if leadership.peer(*member_id).is_some() {
                continue;
            }
            let at = known.iter().position(|peer| peer.member_id == *member_id);
            leadership
                .peers
                .push(at.map(|at| known.swap_remove(at)).unwrap_or(Peer {
                    member_id: *member_id,
                    matched: 0,
                    next: last + 1,
                    answered_bytes: self.log.bytes_upto(last),
                    is_probed: false,
                    is_full: false,
                    is_owed: true,
                    heartbeat: 0,
                    copying: None,
                    heard_at: None,
                }));
        }
    }

    pub(super) fn append_entry(&mut self, content: Content, out: &mut Vec<Effect>) -> u64 {
        assert!(matches!(self.role, Role::Leading(_)), "only a leader creates entries");
        let term = self.ballot.term;
        self.log.push(Entry { term, content });
        self.send_appends(out);
        self.log.last().index
    }

    /// Appends an entry and returns its index. It is committed if `Effect::Committed` reaches it while this member
    /// leads; otherwise its fate is unknown.
    pub fn propose(&mut self, data: Bytes, out: &mut Vec<Effect>) -> Result<u64, Refusal> {
        self.leadership()?;
        if !self.may_propose() {
            return Err(Refusal::Busy);
        }
        let index = self.append_entry(Content::Data(data), out);
        self.finish_step(out);
        Ok(index)
    }

    /// True if `propose` would take an entry.
    #[must_use]
    pub(crate) fn may_propose(&self) -> bool {
        let waiting = self.log.bytes_between(self.commit, self.log.last().index);
        self.leadership().is_ok_and(|leadership| leadership.successor.is_none()) && waiting < RAFT_UNCOMMITTED_BYTES_MAX
    }

    /// ReadIndex: asks these members whether this one still leads, once for all reads that have come by now. If they
    /// make no majority with it, all are asked.
    pub fn read(&mut self, asked: &[MemberId], out: &mut Vec<Effect>) -> Result<Read, Refusal> {
        // Until the term's first entry is committed, the commit index may lag behind an earlier leader's.
        let index = self.leadership()?.first.max(self.commit);
        if self.has_majority_with(asked) {
            self.send_heartbeat(|member_id| asked.contains(&member_id), out);
        } else {
            self.broadcast_heartbeat(out);
        }
        self.maybe_confirm_reads(out);
        let heartbeat = self.leadership()?.heartbeat;
        Ok(Read { heartbeat, index })
    }

    /// True if this member and those others are a majority of the voters.
    pub(crate) fn has_majority_with(&self, others: &[MemberId]) -> bool {
        let is_one = |member_id| member_id == self.member_id || others.contains(&member_id);
        agreed(self.log.voters(), |member_id| is_one(member_id).into()) == 1
    }

    /// The followers that have answered this heartbeat, or a later one.
    pub(crate) fn followers_at(&self, heartbeat: u64) -> impl Iterator<Item = MemberId> {
        let peers = self.leadership().into_iter().flat_map(|leadership| &leadership.peers);
        (peers.filter(move |peer| peer.heartbeat >= heartbeat)).map(|peer| peer.member_id)
    }

    fn leadership(&self) -> Result<&Leadership, Refusal> {
        match &self.role {
            Role::Leading(leadership) => Ok(leadership),
            Role::Following(_) | Role::PreCandidate { .. } | Role::Candidate { .. } => {
                Err(Refusal::NotLeader(self.leader()))
            }
        }
    }

    pub(super) fn on_heartbeat_time(&mut self, now: Time, out: &mut Vec<Effect>) {
        let Role::Leading(leadership) = &mut self.role else {
            return;
        };
        // A new leader's followers answer only after a sync, which may take longer than an election timeout.
        let is_new = leadership.confirmed == 0 && now < leadership.began_at.plus_ms(ABANDONED_MS);
        // If this process was paused, the followers' answers may be unread in its sockets, so it waits longer.
        let is_late = now >= self.deadline.plus_ms(HEARTBEAT_MS);
        let timeout_ms = if is_late { ABANDONED_MS } else { ELECTION_TIMEOUT_MS };
        if !is_new && !leadership.hears(self.log.voters(), timeout_ms, now) {
            // No majority answers, so the leader steps down: clients are better served by an error, and by whichever
            // leader the others elect. If those still hear this member, its pre-vote tells them to wait no longer.
            self.become_follower();
            self.start_pre_vote(now, out);
            return;
        }
        leadership.levels = [leadership.levels[1], self.commit];
        // A leadership transfer blocks proposals, so it is given up if the target has not taken over.
        leadership.successor.take_if(|successor| successor.until <= now);
        self.deadline = next_heartbeat(now);
        self.broadcast_heartbeat(out);
        self.maybe_hand_over(now, out);
        self.on_progress(now, out);
    }

    pub(super) fn broadcast_heartbeat(&mut self, out: &mut Vec<Effect>) {
        self.send_heartbeat(|_| true, out);
    }

    fn send_heartbeat(&mut self, is_asked: impl Fn(MemberId) -> bool, out: &mut Vec<Effect>) {
        if let Role::Leading(leadership) = &mut self.role {
            leadership.heartbeat += 1;
            for peer in &mut leadership.peers {
                peer.is_owed |= is_asked(peer.member_id);
            }
            if leadership.peers.iter().all(|peer| peer.is_owed) {
                leadership.broadcast = leadership.heartbeat;
            }
        }
        self.send_appends(out);
    }

    /// Sends each member the entries or the heartbeat that it is due.
    fn send_appends(&mut self, out: &mut Vec<Effect>) {
        self.send_appends_with(0, &[], out);
    }

    fn batch_bytes_max(&self) -> u64 {
        RAFT_APPEND_BYTES_MAX.min(self.window_bytes)
    }

    /// The range `(after, upto]` of unloaded entries that some member needs next. The node reads the first of them from
    /// its disk. After a restart their sizes are unknown, so the window can't bound them: one batch is under way at a
    /// time.
    #[must_use]
    pub(crate) fn to_load(&self) -> Option<(u64, u64)> {
        let unloaded = self.log.start().at.index..self.log.unloaded();
        let waits = |peer: &&Peer| unloaded.contains(&(peer.next - 1)) && peer.is_open(&self.log, 1);
        let after = self.leadership().ok()?.peers.iter().find(waits)?.next - 1;
        let upto = self.log.batch_end(after, self.batch_bytes_max());
        Some((after, upto.min(unloaded.end)))
    }

    /// Sends entries that the node has read back from its disk. False if they are not those of the log.
    pub(crate) fn on_loaded(&mut self, after: u64, entries: &[Entry], out: &mut Vec<Effect>) -> bool {
        let is_own = |(index, entry): (u64, &Entry)| self.log.entry(index).is_some_and(|own| own.term == entry.term);
        let fits = !entries.is_empty() && (after + 1..).zip(entries).all(is_own);
        if fits {
            self.send_appends_with(after, entries, out);
        }
        fits
    }

    /// Like `send_appends`, but `loaded` supplies the unloaded entries that follow the index `after`.
    fn send_appends_with(&mut self, after: u64, loaded: &[Entry], out: &mut Vec<Effect>) {
        let keep_after = self.keep_after();
        let batch_bytes_max = self.batch_bytes_max();
        let start = self.log.start().at;
        let Role::Leading(leadership) = &mut self.role else {
            return;
        };
        for peer in &mut leadership.peers {
            if peer.next <= start.index {
                // The entries that the follower needs were trimmed. Its log may still have the entry before the first
                // one that is left.
                peer.next = start.index + 1;
            }
            loop {
                let entries = if !peer.is_open(&self.log, self.window_bytes) {
                    Vec::new()
                } else if peer.next == after + 1 && !loaded.is_empty() {
                    loaded.to_vec()
                } else {
                    self.log.batch(peer.next - 1, batch_bytes_max)
                };
                if entries.is_empty() && !peer.is_owed {
                    break;
                }
                peer.is_owed = false;
                let previous = self.log.position(peer.next - 1).unwrap_or(start);
                peer.next += entries.len() as u64;
                let append = Append {
                    previous,
                    is_start: previous == start,
                    entries,
                    commit: self.commit,
                    heartbeat: leadership.heartbeat,
                    keep_after,
                };
                out.push(Effect::Send(Message {
                    from: self.member_id,
                    to: peer.member_id,
                    term: self.ballot.term,
                    rpc: Rpc::Append(append),
                }));
            }
        }
    }

    /// The index after which nothing may be trimmed. Until an entry of this term is committed, the leader can't know
    /// what is needed.
    pub(super) fn keep_after(&self) -> u64 {
        match &self.role {
            Role::Leading(leadership) if leadership.first <= self.commit => {
                let copies = leadership.peers.iter().filter_map(|peer| peer.copying);
                copies.chain(self.copying).fold(self.commit, u64::min)
            }
            Role::Following(_) | Role::PreCandidate { .. } | Role::Candidate { .. } | Role::Leading(_) => 0,
        }
    }

    /// Backpressure: a member reports whether it is full, and gets no entries while it is.
    pub(crate) fn on_backpressure(&mut self, member_id: MemberId, is_full: bool) {
        if let Role::Leading(leadership) = &mut self.role
            && let Some(peer) = leadership.peer_mut(member_id)
        {
            peer.is_full = is_full;
        }
    }

    pub(super) fn on_ack(&mut self, now: Time, from: MemberId, ack: Ack, out: &mut Vec<Effect>) {
        let last = self.log.last().index;
        let Role::Leading(leadership) = &mut self.role else {
            return;
        };
        // No correct follower acknowledges what was never sent. Counting it could commit a missing entry.
        if ack.upto > last || ack.heartbeat > leadership.heartbeat {
            return;
        }
        let Some(peer) = leadership.peer_mut(from) else { return };
        peer.heard_at = Some(now);
        peer.is_probed = false;
        peer.matched = peer.matched.max(ack.upto);
        peer.next = peer.next.max(peer.matched + 1);
        peer.answered_bytes = peer.answered_bytes.max(self.log.bytes_upto(ack.upto));
        // A reordered reply may predate the snapshot transfer that the latest one reported.
        if ack.heartbeat > peer.heartbeat {
            peer.copying = ack.copying;
        } else if ack.heartbeat == peer.heartbeat {
            peer.copying = peer.copying.or(ack.copying);
        }
        peer.heartbeat = peer.heartbeat.max(ack.heartbeat);
        self.on_progress(now, out);
    }

    pub(super) fn on_refuse(&mut self, now: Time, from: MemberId, at: u64, hint: Position, out: &mut Vec<Effect>) {
        let common = self.log.common(hint).index;
        let Role::Leading(leadership) = &mut self.role else {
            return;
        };
        let Some(peer) = leadership.peer_mut(from) else { return };
        peer.heard_at = Some(now);
        // The refusal may answer an append from before the last backtrack, or from before a later acknowledgement.
        let is_late = at <= peer.matched || at >= peer.next || (peer.is_probed && at + 1 != peer.next);
        if is_late {
            return;
        }
        if active(Mutant::HintAcknowledges) {
            peer.matched = common;
        }
        peer.next = common.max(peer.matched) + 1;
        peer.answered_bytes = self.log.bytes_upto(peer.next - 1);
        peer.is_probed = true;
        peer.is_owed = true;
        self.send_appends(out);
    }

    /// Called when a save is done or a reply has come.
    pub(super) fn on_progress(&mut self, now: Time, out: &mut Vec<Effect>) {
        let Role::Leading(leadership) = &self.role else { return };
        let matched = |member_id| match leadership.peer(member_id) {
            Some(peer) => peer.matched,
            None if active(Mutant::CountsSelfEarly) => self.log.last().index,
            // The one voter that is no peer is this leader. Its copy counts only once it is durable.
            None => self.log.durable(),
        };
        let mut upto = agreed(self.log.voters(), matched);
        if active(Mutant::LearnerCounts)
            && let Some(learner) = leadership
                .peers
                .iter()
                .find(|peer| !self.log.voters().contains(&peer.member_id))
        {
            upto = upto.max(learner.matched.min(self.log.durable()));
        }
        // Only an entry of this term is committed by counting: one of an earlier term may be on a majority, and the
        // next leader still lack it.
        if upto > self.commit && (upto >= leadership.first || active(Mutant::OldTermCounted)) {
            debug_assert!(
                self.log.entry(upto).is_some_and(|entry| entry.term == self.ballot.term)
                    || active(Mutant::OldTermCounted),
                "an entry that is committed by counting is of the leader's term"
            );
            self.commit = upto;
        }
        self.maybe_announce_commit();
        self.maybe_confirm_reads(out);
        self.maybe_change_voters(now, out);
        self.maybe_send_timeout_now(out);
        self.send_appends(out);
    }

    /// Members hold entries in memory until they know that these are committed. If many bytes were committed, the
    /// leader tells them before the next heartbeat.
    fn maybe_announce_commit(&mut self) {
        let Role::Leading(leadership) = &mut self.role else {
            return;
        };
        let committed_bytes = self.log.bytes_upto(self.commit);
        if committed_bytes > leadership.announced_bytes + self.window_bytes / 2 {
            leadership.announced_bytes = committed_bytes;
            leadership.peers.iter_mut().for_each(|peer| peer.is_owed = true);
        }
    }

    fn maybe_confirm_reads(&mut self, out: &mut Vec<Effect>) {
        let Role::Leading(leadership) = &mut self.role else {
            return;
        };
        let answered = |member_id| {
            leadership
                .peer(member_id)
                .map_or(leadership.heartbeat, |peer| peer.heartbeat)
        };
        let heartbeat = agreed(self.log.voters(), answered);
        if heartbeat > leadership.confirmed {
            leadership.confirmed = heartbeat;
            out.push(Effect::Confirmed(heartbeat));
        }
    }
}

/// The next of the moments at which all leaders send heartbeats.
fn next_heartbeat(now: Time) -> Time {
    now.next_multiple_of_ms(HEARTBEAT_MS)
}
