//! Linearizable reads by ReadIndex (Ongaro, 2014, section 6.4), which need no log entry and no clock.
//!
//! The leader runs a read like any job, on its latest records. It holds the answer back until all earlier entries are
//! committed (`leader/service.rs`), and a majority has been in its term at some time since the read began. So no other
//! leader can have committed a write before that. There are two proofs of such a majority:
//! - A follower sends its term with its calls. Among three voters, it and the leader are a majority.
//! - The leader sends a heartbeat, which all reads of a round share. It asks only the followers that were the first to
//!   answer the last one, and all others if those are late.

use smallvec::SmallVec;

use crate::base::id::NodeId;
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::consistent::raft_log::RaftLog;
use crate::protocol::consistent::Follower;
use crate::raft::MemberId;
use crate::site::Site;

/// If a heartbeat to some followers is not confirmed within this many milliseconds, all get one.
const LATE_MS: u64 = 5;

/// The heartbeats by which a leader proves, during one term, that it still leads.
#[derive(Debug, Default)]
pub(crate) struct ReadIndex {
    /// The number of the last heartbeat that a majority has acknowledged.
    confirmed: u64,
    /// The followers that have confirmed the last reads; none if that took [`LATE_MS`] or longer.
    quickest: SmallVec<MemberId, 2>,
    /// The last heartbeat for reads, until it is confirmed, and when it is late.
    awaited: Option<(u64, Time)>,
}

impl ReadIndex {
    /// Sends a heartbeat for the reads that have run so far, and returns its number. The member must be the leader.
    pub(crate) fn send_heartbeat(&mut self, raft_log: &mut RaftLog, site: &mut Site) -> u64 {
        let read = raft_log.act(site, |raft, _, out| raft.read(&self.quickest, out));
        let heartbeat = read.expect("it leads").heartbeat;
        let late_at = self
            .awaited
            .map_or(site.now.time.plus_ms(LATE_MS), |(_, late_at)| late_at);
        self.awaited = Some((heartbeat, late_at));
        heartbeat
    }

    /// When [`Self::ask_all_if_late`] is due.
    pub(crate) fn due(&self) -> Time {
        match self.awaited {
            Some((_, late_at)) if !self.quickest.is_empty() => late_at,
            _ => Time::NEVER,
        }
    }

    pub(crate) fn ask_all_if_late(&mut self, raft_log: &mut RaftLog, site: &mut Site) {
        if site.now.time >= self.due() {
            self.quickest.clear();
            self.awaited = None;
            if !active(Mutant::ReadWaitsForSilentFollower) {
                self.send_heartbeat(raft_log, site);
            }
        }
    }

    /// A majority has acknowledged the heartbeat with this number.
    pub(crate) fn on_confirmed(&mut self, heartbeat: u64, raft_log: &RaftLog, now: Time) {
        self.confirmed = self.confirmed.max(heartbeat);
        let Some((awaited, late_at)) = self.awaited.take() else {
            return;
        };
        if !self.is_confirmed(awaited) {
            self.awaited = Some((awaited, now.plus_ms(LATE_MS)));
        } else if now < late_at {
            self.quickest = raft_log.raft.followers_at(awaited).collect();
        }
    }

    /// True if a majority has acknowledged this heartbeat or a later one.
    pub(crate) fn is_confirmed(&self, heartbeat: u64) -> bool {
        heartbeat <= self.confirmed
    }
}

/// What this member sends with its calls to that node; `None` unless it follows a leader there.
pub(crate) fn as_follower_of(node: NodeId, raft_log: &RaftLog) -> Option<Follower> {
    let follows = raft_log.is_member() && raft_log.raft.leader().is_some_and(|leader| leader.node == node);
    follows.then(|| Follower {
        member_id: raft_log.member_id(),
        era: raft_log.era,
        term: raft_log.raft.term(),
    })
}

/// True if the calls of this follower need no heartbeat at the leader that has this log.
pub(crate) fn is_confirmed_by(follower: &Follower, raft_log: &RaftLog) -> bool {
    let is_majority = raft_log.raft.has_majority_with(&[follower.member_id]) || active(Mutant::AnyFollowerConfirms);
    is_majority && (follower.era, follower.term) == (raft_log.era, raft_log.raft.term())
}
