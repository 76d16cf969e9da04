//! Slow-disk detection: how long the voters take to make an entry durable, as their leader sees it. Disks are compared
//! with one another and with no fixed limit: if all are slow, nobody would be a better leader. None of this affects
//! what is committed.

use crate::base::time::Time;
use crate::raft::{MemberId, Raft, Role};

/// A leader is slow if its saves take at least the first number of milliseconds, and the second number of times as long
/// as another voter's.
const SLOW_LEADER: (u64, u64) = (80, 4);
/// Like `SLOW_LEADER`, for a voter compared with its leader. The limits are lower, so that no leader hands over to one
/// that would hand back.
const SLOW_VOTER: (u64, u64) = (40, 2);
/// A leader counts as slow only after this many milliseconds. Anything shorter is a hiccup.
const SLOW_FOR_MS: u64 = 2_000;

/// The leader's measurements. They start afresh with each term.
#[derive(Debug, Default)]
pub(crate) struct Timing {
    term: u64,
    own: Stopwatch,
    voters: Vec<Voter>,
}

#[derive(Debug)]
struct Voter {
    member_id: MemberId,
    entries: Stopwatch,
    /// Times the voter's answers to heartbeats. They need no disk, so this is the network's round trip.
    heartbeats: Stopwatch,
    /// Since when all of the leader's disk writes (saves) have been slow compared with this voter's.
    faster_since: Option<Time>,
}

/// Times how long one counter takes to reach the value of another.
#[derive(Debug, Default)]
struct Stopwatch {
    running: Option<(u64, Time)>,
    /// The last two measured times in milliseconds, the later one first.
    laps: [Option<u64>; 2],
    /// When the later lap began.
    began_at: Time,
}

impl Stopwatch {
    /// Ends the running lap if `reached` has come to its target, and returns its time. If no lap runs and `reached` is
    /// below `goal`, starts one with that target.
    fn read(&mut self, reached: u64, goal: u64, now: Time) -> Option<u64> {
        let lap_ms = self.running.take_if(|running| running.0 <= reached).map(|(_, since)| {
            self.laps = [Some(since.ms_until(now)), self.laps[0]];
            self.began_at = since;
            since.ms_until(now)
        });
        if reached < goal {
            self.running.get_or_insert((goal, now));
        }
        lap_ms
    }

    /// The shorter of the last two laps: a single long one may have been a hiccup, or an absence.
    fn usual_ms(&self) -> Option<u64> {
        self.laps.into_iter().flatten().min()
    }
}

fn is_slow(ms: u64, other_ms: u64, (least_ms, factor): (u64, u64)) -> bool {
    ms >= least_ms.max(factor * other_ms)
}

impl Timing {
    /// To be called after each step of the member.
    pub(crate) fn observe(&mut self, raft: &Raft, now: Time) {
        let Role::Leading(leadership) = &raft.role else { return };
        if self.term != raft.term() {
            *self = Self {
                term: raft.term(),
                ..Self::default()
            };
        }
        let last = raft.last().index;
        let own_ms = self.own.read(raft.log.durable(), last, now);
        self.voters.retain(|voter| raft.voters().contains(&voter.member_id));
        for peer in leadership
            .peers
            .iter()
            .filter(|peer| raft.voters().contains(&peer.member_id))
        {
            let voter = self.voter_mut(peer.member_id);
            voter.entries.read(peer.matched, last, now);
            voter.heartbeats.read(peer.heartbeat, leadership.broadcast, now);
            if let Some((own_ms, its_ms)) = own_ms.zip(voter.entries.usual_ms()) {
                voter.faster_since = is_slow(own_ms, its_ms, SLOW_LEADER).then(|| voter.faster_since.unwrap_or(now));
            }
        }
    }

    fn voter_mut(&mut self, member_id: MemberId) -> &mut Voter {
        let at = self.voters.iter().position(|voter| voter.member_id == member_id);
        let at = at.unwrap_or_else(|| {
            self.voters.push(Voter {
                member_id,
                entries: Stopwatch::default(),
                heartbeats: Stopwatch::default(),
                faster_since: None,
            });
            self.voters.len() - 1
        });
        &mut self.voters[at]
    }

    fn voter(&self, member_id: MemberId) -> Option<&Voter> {
        self.voters.iter().find(|voter| voter.member_id == member_id)
    }

    /// True if the leader has been slow compared with this voter for a while.
    #[must_use]
    pub(crate) fn is_much_faster(&self, member_id: MemberId) -> bool {
        let since = self.voter(member_id).and_then(|voter| voter.faster_since);
        since.is_some_and(|since| since.plus_ms(SLOW_FOR_MS) <= self.own.began_at)
    }

    /// True if the leader's last save was slow, and it takes another one to know whether that lasts.
    #[must_use]
    pub(crate) fn is_in_doubt(&self) -> bool {
        let is_open = |voter: &Voter| voter.faster_since.is_some() && !self.is_much_faster(voter.member_id);
        self.own.running.is_none() && self.voters.iter().any(is_open)
    }

    /// How long this voter's disk usually takes for an entry, in milliseconds.
    #[must_use]
    pub(crate) fn disk_ms(&self, member_id: MemberId) -> Option<u64> {
        let voter = self.voter(member_id)?;
        Some(voter.entries.usual_ms()?.saturating_sub(voter.heartbeats.usual_ms()?))
    }

    /// True if this voter was timed, and its disk is not much slower than the leader's.
    #[must_use]
    pub(crate) fn keeps_pace(&self, member_id: MemberId) -> bool {
        let times = self.disk_ms(member_id).zip(self.own.usual_ms());
        times.is_some_and(|(its_ms, own_ms)| !is_slow(its_ms, own_ms, SLOW_VOTER))
    }
}
