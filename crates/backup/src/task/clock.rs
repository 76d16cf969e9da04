//! The wall clock of the node that runs a task.

use std::time::{Instant, SystemTime};

/// The most that two healthy clocks differ: each may be 10 s from the median.
pub(crate) const SKEW_MS_MAX: u64 = 20_000;

/// A wall clock that is read once and then advances monotonically, so a step of the machine's clock does not affect it.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    read_at: Instant,
    read_ms: u64,
}

impl Clock {
    /// `now_ms` is in milliseconds since 1970.
    #[must_use]
    pub fn new(now_ms: u64) -> Self {
        Self {
            read_at: Instant::now(),
            read_ms: now_ms,
        }
    }

    pub(crate) fn now_ms(self) -> u64 {
        self.read_ms + self.read_at.elapsed().as_millis() as u64
    }
}

impl Default for Clock {
    fn default() -> Self {
        Self::new(SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64)
    }
}
