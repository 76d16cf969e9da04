//! The estimate of one peer's wall clock, from the readings in its messages. A sample is the peer's wall clock minus
//! this node's monotonic one. A late message gives too low a sample, so the highest one of two windows counts.
//!
//! A clock that has stepped back gives low samples too. Unlike those of late messages they are steady, and no high one
//! comes between them.

use crate::base::limits::CLOCK_SKEW_MS_MAX;
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;

/// A step back of fewer milliseconds needs no detection: it makes no clock look unhealthy, and the estimate follows
/// when the windows turn over.
const STEP_MS_MIN: i64 = CLOCK_SKEW_MS_MAX as i64 / 4;
/// Samples are steady if they differ by at most this many milliseconds.
const JITTER_MS_MAX: u64 = 1_000;
/// Low samples that are steady for this many milliseconds show a step.
pub(super) const STEADY_MS: u64 = 2_000;

#[derive(Debug, Default)]
pub(super) struct ClockOffset {
    /// The highest sample of this window, in milliseconds.
    current: Option<i64>,
    /// The highest sample of the window before.
    before: Option<i64>,
    /// The first sample of the current run of steady, low ones, and when it came.
    low: Option<(i64, Time)>,
}

impl ClockOffset {
    pub(super) fn estimate(&self) -> Option<i64> {
        self.current.max(self.before)
    }

    /// The estimate from this window alone.
    pub(super) fn current(&self) -> Option<i64> {
        self.current
    }

    /// Takes a sample. True if it is the first, or shows that the clock has stepped back.
    pub(super) fn observe(&mut self, sample: i64, now: Time) -> bool {
        let known = self.estimate();
        self.current = self.current.max(Some(sample));
        if known.is_none_or(|known| sample >= known - STEP_MS_MIN) || active(Mutant::StepBackUnnoticed) {
            self.low = None;
            return known.is_none();
        }
        let steady = self.low.filter(|(first, _)| first.abs_diff(sample) <= JITTER_MS_MAX);
        let (first, since) = *self.low.insert(steady.unwrap_or((sample, now)));
        let has_stepped = since.plus_ms(STEADY_MS) <= now;
        if has_stepped {
            self.current = Some(first.max(sample));
            self.before = None;
            self.low = None;
        }
        has_stepped
    }

    pub(super) fn begin_window(&mut self) {
        self.before = self.current.take();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The estimate after these samples, which come a second apart.
    fn estimate_after(samples: &[i64]) -> Option<i64> {
        let mut offset = ClockOffset::default();
        for (second, sample) in (0..).zip(samples) {
            offset.observe(*sample, Time(0).plus_ms(second * 1_000));
        }
        offset.estimate()
    }

    #[test]
    fn steady_low_samples_show_a_step_and_late_messages_do_not() {
        assert_eq!(estimate_after(&[0, -30_020, -30_050]), Some(0));
        assert_eq!(estimate_after(&[0, -30_020, -30_050, -30_000]), Some(-30_000));
        assert_eq!(estimate_after(&[0, -30_000, -30_000, -5, -30_000, -30_000]), Some(0));
        assert_eq!(estimate_after(&[0, -30_000, -24_000, -18_000, -12_000]), Some(0));
    }
}
