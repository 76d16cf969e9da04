//! Leader election, with pre-vote. A member that has not heard a leader for a while first asks whether it would get
//! votes, so one that was merely cut off, or removed, disrupts no term when it returns. A member votes once per term,
//! only for a log at least as up to date as its own, and replies once the vote is durable. A candidate requests votes
//! once its own vote is durable.

use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::raft::message::{Ballot, Effect, Election, MemberId, Position, Rpc};
use crate::raft::{Raft, Role, agreed};

/// The largest factor by which backoff lengthens an election's timeout.
const BACKOFF_MAX: u64 = 5;

impl Raft {
    /// The factor for this term's election timeout. It grows by one for each election that has failed since the last
    /// leader. A vote waits for two syncs, so on slow disks a fixed timeout would end every election.
    #[must_use]
    pub(crate) fn election_backoff(&self) -> u64 {
        (self.ballot.term.saturating_sub(self.led_term)).clamp(1, BACKOFF_MAX)
    }

    /// Resets the election timer of a member that has just voted.
    fn await_outcome(&mut self, now: Time) {
        self.reset_election_timer(now);
        self.deadline = now.plus_ms(now.ms_until(self.deadline) * self.election_backoff());
    }

    /// True while this member hears from a leader, and so refuses to vote for another.
    pub(super) fn is_loyal(&self, now: Time) -> bool {
        matches!(self.role, Role::Leading(_)) || now < self.loyal_until
    }

    /// The election timeout has passed: starts a pre-vote.
    pub(super) fn start_pre_vote(&mut self, now: Time, out: &mut Vec<Effect>) {
        self.reset_election_timer(now);
        // A member that is being removed may have the only log that can lead, until its removal is committed.
        let committed = self.log.voters_at(self.commit);
        let is_voter = self.log.voters().contains(&self.member_id) || committed.contains(&self.member_id);
        // A vote that waits for the disk would never be sent if a new term began.
        if is_voter && self.asked.ballot_save.is_none() {
            self.role = Role::PreCandidate {
                votes: vec![self.member_id],
            };
            self.request_votes(Election::PreVote, out);
            self.count_votes(now, out);
        } else if let Role::Following(following) = &mut self.role
            && !active(Mutant::LostLeaderNamed)
        {
            // Otherwise this member would keep telling others of a leader that is gone.
            following.leader = None;
        }
    }

    /// Becomes a candidate in a new term. Nothing is sent before the term and vote are durable: otherwise, after a
    /// restart, this member could vote for another in the same term.
    pub(super) fn become_candidate(&mut self, now: Time, election: Election) {
        self.ballot = Ballot {
            term: self.ballot.term + 1,
            vote: Some(self.member_id),
        };
        let votes = Vec::new();
        self.role = Role::Candidate { votes, election };
        self.await_outcome(now);
    }

    fn request_votes(&self, election: Election, out: &mut Vec<Effect>) {
        let last = self.log.last();
        for voter in self.log.voters().iter().filter(|voter| **voter != self.member_id) {
            self.send(*voter, Rpc::RequestVote { election, last }, out);
        }
    }

    pub(super) fn on_request_vote(
        &mut self,
        now: Time,
        from: MemberId,
        election: Election,
        last: Position,
        out: &mut Vec<Effect>,
    ) {
        // Two simultaneous candidates agree on which one goes on. Otherwise each would keep its vote for itself.
        let is_better = (last, from) > (self.log.last(), self.member_id);
        let is_pre_vote = election == Election::PreVote;
        match self.role {
            Role::PreCandidate { .. } if is_pre_vote && is_better => self.become_follower(),
            // The vote may be split. Only the better candidate tries again early, so the next term has one.
            Role::Candidate { .. } if !is_pre_vote && !is_better => self.shorten_election_timer(now),
            // The candidate can't get this vote, and this member may be the only one that can lead.
            Role::Following(_) | Role::PreCandidate { .. } if last < self.log.last() => {
                self.shorten_election_timer(now)
            }
            Role::Following(_) | Role::PreCandidate { .. } | Role::Candidate { .. } | Role::Leading(_) => {}
        }
        // A committed entry is in the logs of a majority, so in any majority some member refuses a candidate that lacks
        // it.
        if last < self.log.last() && !active(Mutant::ShortLogWins) {
            return;
        }
        if is_pre_vote {
            // A pre-vote binds nobody, so it need not be saved first.
            self.send(from, Rpc::Vote { election }, out);
        } else if self.ballot.vote.is_none() || (active(Mutant::VotesTwice) && self.ballot.vote != Some(self.member_id))
        {
            // `on_ballot_saved` sends the vote. If it left now, a restart could forget it and vote again.
            self.ballot.vote = Some(from);
            self.await_outcome(now);
            if active(Mutant::VoteNotDurable) {
                self.send(from, Rpc::Vote { election }, out);
            }
        }
    }

    /// This term's vote is durable, so it may be sent now.
    pub(super) fn on_ballot_saved(&mut self, now: Time, out: &mut Vec<Effect>) {
        if let Role::Candidate { votes, election } = &mut self.role {
            votes.push(self.member_id);
            let election = *election;
            self.request_votes(election, out);
            self.count_votes(now, out);
        } else if let Some(to) = self.ballot.vote.filter(|vote| *vote != self.member_id) {
            let election = Election::Real;
            self.send(to, Rpc::Vote { election }, out);
        }
    }

    pub(super) fn on_vote(&mut self, now: Time, from: MemberId, election: Election, out: &mut Vec<Effect>) {
        let is_pre_vote = election == Election::PreVote;
        // A late pre-vote must not count as a vote: its sender may have voted for another since.
        let votes = match &mut self.role {
            Role::PreCandidate { votes } if is_pre_vote => votes,
            Role::Candidate { votes, .. } if !is_pre_vote => votes,
            Role::Following(_) | Role::PreCandidate { .. } | Role::Candidate { .. } | Role::Leading(_) => return,
        };
        if self.log.voters().contains(&from) && !votes.contains(&from) {
            votes.push(from);
            self.count_votes(now, out);
        }
    }

    fn count_votes(&mut self, now: Time, out: &mut Vec<Effect>) {
        let voters = self.log.voters();
        let is_won = |votes: &[MemberId]| agreed(voters, |voter| u64::from(votes.contains(&voter))) == 1;
        match &self.role {
            Role::PreCandidate { votes } if is_won(votes) => self.become_candidate(now, Election::Real),
            Role::Candidate { votes, .. } if is_won(votes) => self.become_leader(now, out),
            Role::Following(_) | Role::PreCandidate { .. } | Role::Candidate { .. } | Role::Leading(_) => {}
        }
    }

    /// Leadership transfer (TimeoutNow): the pre-vote is skipped, and members that still hear the leader vote too.
    pub(super) fn on_timeout_now(&mut self, now: Time, from: MemberId) {
        if self.leader() == Some(from) && self.log.voters().contains(&self.member_id) && self.copying.is_none() {
            self.become_candidate(now, Election::HandedOver);
        }
    }
}
