//! Pacing of background work that has several pages of records in flight. A page's cost, the pause that it earns, is
//! known only when it arrives. If it were charged then, all pages would begin together after one long pause, and
//! clients would wait behind the burst.

use crate::base::time::Time;

/// The pace may catch up by this many microseconds, since timers fire about a millisecond late.
const SLACK_US: u64 = 2_000;

/// Spaces pages evenly. Each is charged as much as the last one when it begins, and the difference when it ends.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Pacer {
    due: Time,
    last_us: u64,
}

impl Pacer {
    /// When the next page may begin.
    pub(crate) fn due(&self) -> Time {
        self.due
    }

    /// A page begins. Returns what it is charged, in microseconds.
    pub(crate) fn begin(&mut self, now: Time) -> u64 {
        let start = self.due.0.max(now.0.saturating_sub(SLACK_US));
        self.due = Time(start.saturating_add(self.last_us));
        self.last_us
    }

    /// A page that was charged `charged_us` has turned out to need a pause of `pause_us`.
    pub(crate) fn end(&mut self, charged_us: u64, pause_us: u64) {
        self.due = Time(self.due.0.saturating_add(pause_us).saturating_sub(charged_us));
        self.last_us = pause_us;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_begin_apart_and_each_is_paid_for_once() {
        let mut pacer = Pacer::default();
        let now = Time(SLACK_US);
        let first = pacer.begin(now);
        pacer.end(first, 10_000);
        let second = pacer.begin(pacer.due());
        assert_eq!(pacer.due(), Time(20_000), "although the second page has not come");
        pacer.end(second, 3_000);
        assert_eq!(pacer.due(), Time(13_000));
    }
}
