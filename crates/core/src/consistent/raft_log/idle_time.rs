//! Keeps the time of an idle group (the clock by which its keys expire) on its members' disks. So a leader change, or
//! an outage whose length is unknown, loses about [`TIME_ENTRY_MS`] of the time before it at most.

use bytes::Bytes;

use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::consistent::raft_log::{Awaited, RaftLog};
use crate::site::Site;

/// An idle leader appends an entry this often, in milliseconds. Each member persists the group's time with the entry. A
/// member that has missed the entry, and so has an older time, can't be elected.
const TIME_ENTRY_MS: u64 = 10_000;
/// The interval of those entries in a quiescent group (one that has stopped its heartbeats), in milliseconds. In
/// between, each member saves the time by itself, and the group resumes if a member goes away.
pub(crate) const QUIESCENT_TIME_ENTRY_MS: u64 = 60_000;

impl RaftLog {
    pub(super) fn time_entry_at(&self) -> Time {
        if !self.may_append_time_entry() {
            Time::NEVER
        } else if self.raft.is_quiescent() {
            shared_write_time(self.written_at.plus_ms(QUIESCENT_TIME_ENTRY_MS))
        } else {
            shared_write_time(self.written_at.plus_ms(TIME_ENTRY_MS))
        }
    }

    /// Reads wait until the last entry is committed. So no entry is added if full disks could keep it from being
    /// committed.
    fn may_append_time_entry(&self) -> bool {
        self.is_fit && self.raft.may_propose() && self.raft.has_room()
    }

    /// At a leader: appends an empty entry, which makes all members save the group's time.
    pub(crate) fn append_time_entry(&mut self, site: &mut Site) {
        if self.may_append_time_entry() {
            let proposed = self.act(site, |raft, _, out| raft.propose(Bytes::new(), out));
            proposed.expect("it may propose");
        }
    }

    pub(super) fn save_time_at(&self) -> Time {
        if self.raft.is_quiescent() && self.is_fit && !active(Mutant::QuiescentTimeUnsaved) {
            shared_write_time(self.written_at.max(self.time_saved_at).plus_ms(TIME_ENTRY_MS))
        } else {
            Time::NEVER
        }
    }

    /// Saves the group's time in the header of the log. This neither resumes a quiescent group nor postpones the
    /// leader's next empty entry.
    pub(super) fn save_time(&mut self, site: &mut Site) {
        let written_at = self.written_at;
        self.write(Awaited::Nothing, &[], site);
        self.written_at = written_at;
        self.time_saved_at = site.now.time;
    }
}

/// Rounds `latest` down to a time at which all idle groups write, so that they share one sync.
fn shared_write_time(latest: Time) -> Time {
    let step_us = TIME_ENTRY_MS * 1_000 / 4;
    Time(latest.0 - latest.0 % step_us)
}
