//! The group's time, by which its keys expire. It is a count of milliseconds that the leader passes on with every Raft
//! message, and that each member advances by its own monotonic clock in between.

use crate::base::time::Time;

/// One member's reading of the group's time.
#[derive(Debug)]
pub(super) struct GroupClock {
    set_to_ms: u64,
    set_at: Time,
}

impl GroupClock {
    /// A clock that shows `time_ms` at `now`.
    pub(super) fn at(time_ms: u64, now: Time) -> Self {
        Self {
            set_to_ms: time_ms,
            set_at: now,
        }
    }

    pub(super) fn time_ms(&self, now: Time) -> u64 {
        self.set_to_ms + self.set_at.ms_until(now)
    }
}
