//! The group's time, by which its keys expire. It is a count of milliseconds that the leader passes on with every Raft
//! message, and that each member advances by its own monotonic clock in between.

use crate::base::time::Time;
use crate::protocol::consistent::GroupTime;

/// One member's reading of the group's time.
#[derive(Debug)]
pub(super) struct GroupClock {
    set_to: GroupTime,
    set_at: Time,
}

impl GroupClock {
    /// A clock that shows `time` at `now`.
    pub(super) fn at(time: GroupTime, now: Time) -> Self {
        Self {
            set_to: time,
            set_at: now,
        }
    }

    pub(super) fn time(&self, now: Time) -> GroupTime {
        GroupTime {
            running_ms: self.set_to.running_ms + self.set_at.ms_until(now),
            ..self.set_to
        }
    }

    /// Sets each part of the time back to that of `latest`, if it is ahead.
    pub(super) fn set_back_to(&mut self, latest: GroupTime, now: Time) {
        let mut time = self.time(now);
        time.running_ms = time.running_ms.min(latest.running_ms);
        time.outage_ms = time.outage_ms.min(latest.outage_ms);
        *self = Self::at(time, now);
    }
}
