//! A node's monotonic and wall clocks. A task reads them once when it wakes, not for each request.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use rustix::time::{ClockId, clock_gettime};
use torc_core::base::time::{Now, Time, Wall};

/// The monotonic clock that runs on while the machine is suspended, so that TTLs do. That of `Instant` stops.
#[cfg(target_os = "linux")]
const MONOTONIC: ClockId = ClockId::Boottime;
#[cfg(not(target_os = "linux"))]
const MONOTONIC: ClockId = ClockId::Monotonic;

/// The origin of `Time`, and the wall clock's simulated offset.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    /// The origin by [`MONOTONIC`].
    origin_us: u64,
    origin: Instant,
    offset_ms: i64,
}

impl Clock {
    /// A clock that starts now; `offset_ms` is added to the calendar (for tests).
    pub fn new(offset_ms: i64) -> Self {
        Self {
            origin_us: monotonic_us(),
            origin: Instant::now(),
            offset_ms,
        }
    }

    /// Reads the monotonic clock and the wall clock.
    pub fn now(&self) -> Now {
        let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let wall_ms = (since_epoch.as_millis() as u64).saturating_add_signed(self.offset_ms);
        Now {
            time: self.time(),
            // A hybrid logical clock's timestamp (`Hlc`) has only 48 bits for the milliseconds.
            wall: Wall(wall_ms.min((1 << 48) - 1)),
        }
    }

    /// Reads the monotonic clock only.
    pub fn time(&self) -> Time {
        Time(monotonic_us() - self.origin_us)
    }

    /// The moment that `time` stands for.
    pub fn instant(&self, time: Time) -> Instant {
        // Whole milliseconds keep the result the same from call to call, so that a timer need not be set again.
        let suspended_ms = self.time().0.saturating_sub(self.origin.elapsed().as_micros() as u64) / 1_000;
        let awake_us = time.0.saturating_sub(suspended_ms * 1_000);
        self.origin + Duration::from_micros(awake_us.min(u64::from(u32::MAX) * 1_000_000))
    }
}

fn monotonic_us() -> u64 {
    let now = clock_gettime(MONOTONIC);
    now.tv_sec as u64 * 1_000_000 + now.tv_nsec as u64 / 1_000
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timer_is_not_put_off_by_the_time_for_which_the_machine_was_suspended() {
        let mut clock = Clock::new(0);
        let suspended = Duration::from_micros(std::mem::take(&mut clock.origin_us));
        assert!(clock.instant(clock.time()) < Instant::now() + suspended / 2);
    }
}
