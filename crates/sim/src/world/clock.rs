//! A host's clocks: a monotonic one that restarts with each boot, and a wall clock that may be off, drift and jump.

use torc_core::base::time::{Now, Time, Wall};

/// The wall-clock time at which a run begins, in milliseconds since the Unix epoch.
pub(crate) const EPOCH_MS: u64 = 1_800_000_000_000;
/// How far clocks drift apart in the longest run, in milliseconds.
pub(crate) const DRIFT_MS_MAX: u64 = 1_000;

/// The clocks of one host.
#[derive(Clone, Debug)]
pub(crate) struct Clock {
    /// Added to the true time, in milliseconds.
    pub offset_ms: i64,
    /// How much faster than the true time the clocks run, in parts per million.
    pub drift_ppm: i64,
    /// What the monotonic clock said at `booted_us`, in microseconds.
    pub origin_us: u64,
    /// When the host was started last.
    pub booted_us: u64,
}

impl Clock {
    /// Both clocks at a true time.
    #[must_use]
    pub(crate) fn now(&self, true_us: u64) -> Now {
        let wall = EPOCH_MS as i64 + (self.fast(true_us) / 1_000) as i64 + self.offset_ms;
        Now {
            time: Time(self.origin_us + self.fast(true_us - self.booted_us)),
            wall: Wall(wall as u64),
        }
    }

    /// The true time at which the monotonic clock has reached `time`.
    #[must_use]
    pub(crate) fn true_us(&self, time: Time) -> u64 {
        let passed = time.0.saturating_sub(self.origin_us);
        let slowed = passed as i64 - passed as i64 * self.drift_ppm / (1_000_000 + self.drift_ppm);
        let mut at = self.booted_us + (slowed as u64).saturating_sub(1);
        while self.origin_us + self.fast(at - self.booted_us) < time.0 {
            at += 1;
        }
        at
    }

    fn fast(&self, us: u64) -> u64 {
        us.saturating_add_signed((us as i64 * self.drift_ppm).div_euclid(1_000_000))
    }
}
