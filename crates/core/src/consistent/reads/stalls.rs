//! Detects that this process was paused (a *stall*). Afterwards messages may have waited in the sockets, and a leader
//! may be deposed without knowing it, so for a while a leader's messages don't prove that a follower is up to date.

use crate::base::time::Time;
use crate::raft::{ELECTION_TIMEOUT_MS, HEARTBEAT_MS};

/// A gap between events counts as a stall from this many milliseconds. Normally each heartbeat brings an event.
const STALL_MS: u64 = 1_000;

#[derive(Debug)]
pub(crate) struct Stalls {
    /// When the last event was.
    awake_at: Time,
    doubts_until: Time,
}

impl Default for Stalls {
    fn default() -> Self {
        Self {
            awake_at: Time::NEVER,
            doubts_until: Time(0),
        }
    }
}

impl Stalls {
    /// To be called with each event.
    pub(crate) fn record_awake(&mut self, now: Time) {
        if std::mem::replace(&mut self.awake_at, now).ms_until(now) > STALL_MS {
            self.doubts_until = now.plus_ms(ELECTION_TIMEOUT_MS + HEARTBEAT_MS);
        }
    }

    /// Makes the gap before the next event count as a stall, however short it is.
    pub(crate) fn begin(&mut self) {
        self.awake_at = Time(0);
    }

    /// True while messages must be distrusted after a stall.
    pub(crate) fn is_in_doubt(&self, now: Time) -> bool {
        now < self.doubts_until
    }
}
