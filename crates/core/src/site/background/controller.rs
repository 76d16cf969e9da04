//! The feedback controller: finds how much background work a node's clients can bear. It measures for how long a
//! request would have waited unduly, for the node's thread or for a sync. The *budget*, the bytes a second that such
//! work may read and write, grows while that is rare, and is cut when it is not. It knows no cost of any work, so it
//! adapts to records of any size, and to neighbours that take the processors or the disk.

use crate::base::id::Token;
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;

/// The budget is adjusted this often, in microseconds.
const PERIOD_US: u64 = 100_000;
/// Requests may wait this long for the node's thread, or this much longer than usual for a sync, in microseconds.
const DELAY_US_MAX: u64 = 4_000;
/// A period is congested if longer delays fill more than this share of it, in percent. A single wait of 12 ms
/// does. Shorter ones come now and then at any pace, and would keep the work at its floor.
const CONGESTED_PERCENT: u64 = 7;
/// Above this share, the budget is quartered instead of halved.
const JAMMED_PERCENT: u64 = 20;
/// A calm period adds the budget divided by this.
const GROWTH_PARTS: u64 = 8;
/// An idle node wakes only for its housekeeping. It then grows the budget for the periods that it has missed, but for
/// at most this many.
const PERIODS_MAX: u64 = 5;
/// A node has clients for this long after the last request that it took part in, in milliseconds.
const CLIENTS_MS: u64 = 1_000;
/// The node reports that it yields for this long after a cut, in milliseconds.
const YIELDING_MS: u64 = 1_000;
/// The usual sync time is the least of one or two windows of this length, in milliseconds.
const USUAL_WINDOW_MS: u64 = 5 * 60 * 1_000;

/// The least budget, in bytes a second. At this budget each kind of work runs at its guaranteed minimum rate.
const BUDGET_MIN: u64 = 2 << 20;
const BUDGET_AT_START: u64 = 32 << 20;
/// The largest budget: more than a node's thread can handle.
pub const BUDGET_MAX: u64 = 1 << 30;

/// Time in which requests would have waited longer than they should, in microseconds.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Delays {
    /// For the node's thread.
    pub thread_us: u64,
    /// For a sync.
    pub sync_us: u64,
}

/// Measures the duration of syncs, one at a time.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
struct Syncs {
    /// The store request that is being timed, and when it was made.
    timed: Option<(Token, Time)>,
    /// The number and total duration of the measured syncs that have ended in this period.
    count: u64,
    total_us: u64,
    /// The least mean of a period, in this window and in the one before.
    usual_us: [Option<u64>; 2],
    window_ends_at: Time,
}

impl Syncs {
    /// By how much a sync asked for at `since` is overdue. A commit waits for the sync before it and for its own, so
    /// twice the usual time is no delay.
    fn excess_us(&self, since: Time, now: Time) -> u64 {
        let usual_us = self.usual_us.iter().flatten().min();
        let took_us = now.0.saturating_sub(since.0);
        usual_us.map_or(0, |usual_us| took_us.saturating_sub(2 * usual_us + DELAY_US_MAX))
    }

    fn end_period(&mut self, now: Time) {
        let Some(mean_us) = std::mem::take(&mut self.total_us).checked_div(std::mem::take(&mut self.count)) else {
            return;
        };
        if now >= self.window_ends_at {
            self.usual_us = [None, self.usual_us[0]];
            self.window_ends_at = now.plus_ms(USUAL_WINDOW_MS);
        }
        self.usual_us[0] = Some(self.usual_us[0].map_or(mean_us, |usual_us| usual_us.min(mean_us)));
    }
}

/// A node's budget for background work, and the signals that it follows.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Controller {
    budget: u64,
    /// After congestion the budget doubles in each calm period until it is back at this, half of what it was before. So
    /// one long stall, which the work may not have caused, costs no more than a short one.
    recovers_to: u64,
    was_congested: bool,
    period_began_at: Option<Time>,
    delays: Delays,
    /// `delays` when the period began.
    delays_before: Delays,
    syncs: Syncs,
    requests_before: u64,
    has_clients_until: Time,
    /// Until this time, a node from which this one pulls (copies partitions) counts as having clients. That is kept
    /// apart from `has_clients_until`, or nodes that pull from one another would report their clients back and forth
    /// for ever.
    source_has_clients_until: Time,
    is_yielding_until: Time,
}

impl Default for Controller {
    fn default() -> Self {
        Self {
            budget: BUDGET_AT_START,
            recovers_to: 0,
            was_congested: false,
            period_began_at: None,
            delays: Delays::default(),
            delays_before: Delays::default(),
            syncs: Syncs::default(),
            requests_before: 0,
            has_clients_until: Time(0),
            source_has_clients_until: Time(0),
            is_yielding_until: Time(0),
        }
    }
}

impl Controller {
    /// What the most urgent work may read and write in a second, in bytes.
    #[must_use]
    pub fn budget(&self) -> u64 {
        self.budget
    }

    /// The delays since the start.
    #[must_use]
    pub fn delays(&self) -> Delays {
        self.delays
    }

    /// True if the budget was cut a moment ago.
    #[must_use]
    pub fn is_yielding(&self, now: Time) -> bool {
        now < self.is_yielding_until
    }

    /// True if a client may feel delays at this node. That includes the clients of a node from which this one pulls,
    /// which may share its machine or its link.
    #[must_use]
    pub fn is_felt(&self, now: Time) -> bool {
        self.has_clients(now) || now < self.source_has_clients_until
    }

    /// A node from which this one pulls has clients.
    pub(crate) fn record_client_of_source(&mut self, now: Time) {
        self.source_has_clients_until = now.plus_ms(CLIENTS_MS);
    }

    /// True if this node has taken part in a request a moment ago.
    #[must_use]
    pub(crate) fn has_clients(&self, now: Time) -> bool {
        now < self.has_clients_until
    }

    /// This node works for a client of another node.
    pub(crate) fn record_client(&mut self, now: Time) {
        self.has_clients_until = now.plus_ms(CLIENTS_MS);
    }

    /// An input or a timer has waited so long for the node's thread.
    pub(crate) fn note_delay(&mut self, delay_us: u64) {
        self.delays.thread_us += delay_us.saturating_sub(DELAY_US_MAX);
    }

    /// The store is asked for something that it answers after a sync.
    pub(crate) fn on_sync_asked(&mut self, token: Token, now: Time) {
        self.syncs.timed.get_or_insert((token, now));
    }

    /// The store has answered.
    pub(crate) fn on_stored(&mut self, token: Token, now: Time) {
        if let Some((_, since)) = self.syncs.timed.take_if(|timed| timed.0 == token) {
            self.delays.sync_us += self.syncs.excess_us(since, now);
            self.syncs.count += 1;
            self.syncs.total_us += now.0.saturating_sub(since.0);
        }
    }

    /// Adjusts the budget if a period is over, and says whether it was. `requests` counts those of this node's clients
    /// since the start, and `are_queueing` is true while some wait to be admitted.
    pub(super) fn advance(&mut self, now: Time, requests: u64, are_queueing: bool) -> bool {
        let length_us = now.0.saturating_sub(self.period_began_at.get_or_insert(now).0);
        if length_us < PERIOD_US {
            return false;
        }
        if std::mem::replace(&mut self.requests_before, requests) < requests {
            self.record_client(now);
        }
        let delayed_percent = if are_queueing {
            100
        } else {
            self.delayed_us(now) * 100 / length_us
        };
        let is_congested = delayed_percent > CONGESTED_PERCENT && self.is_felt(now) && !active(Mutant::NeverYields);
        if is_congested {
            if !self.was_congested && !active(Mutant::StallNotMadeUp) {
                self.recovers_to = self.budget / 2;
            }
            let divisor = if delayed_percent > JAMMED_PERCENT { 4 } else { 2 };
            let least = if active(Mutant::NoFloor) { 0 } else { BUDGET_MIN };
            self.budget = (self.budget / divisor).max(least);
            self.is_yielding_until = now.plus_ms(YIELDING_MS);
        } else if !active(Mutant::BudgetStaysLow) {
            for _ in 0..(length_us / PERIOD_US).min(PERIODS_MAX) {
                let recovered = (2 * self.budget).min(self.recovers_to);
                self.budget = (self.budget + self.budget / GROWTH_PARTS).clamp(recovered, BUDGET_MAX);
            }
        }
        self.was_congested = is_congested;
        self.syncs.end_period(now);
        self.delays_before = self.delays;
        self.period_began_at = Some(now);
        true
    }

    /// The delays of this period. A busy thread also takes the answers of syncs late, so the two are not added.
    fn delayed_us(&self, now: Time) -> u64 {
        let hanging_us = self
            .syncs
            .timed
            .map_or(0, |(_, since)| self.syncs.excess_us(since, now));
        let sync_us = self.delays.sync_us - self.delays_before.sync_us + hanging_us;
        sync_us.max(self.delays.thread_us - self.delays_before.thread_us)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Default)]
    struct Driver {
        controller: Controller,
        now: Time,
        requests: u64,
    }

    impl Driver {
        /// So many periods, each with these requests, one delay of the thread and one sync.
        fn pass(&mut self, periods: u64, requests: u64, delay_us: u64, sync_us: u64) -> u64 {
            for _ in 0..periods {
                self.controller.advance(self.now, self.requests, false);
                self.requests += requests;
                self.controller.note_delay(delay_us);
                self.controller.on_sync_asked(Token(1), self.now);
                self.controller.on_stored(Token(1), Time(self.now.0 + sync_us));
                self.now.0 += PERIOD_US;
            }
            self.controller.budget()
        }
    }

    #[test]
    fn the_budget_grows_beside_clients_that_hardly_wait_and_is_gone_within_a_second_once_they_do() {
        let mut driver = Driver::default();
        assert_eq!(driver.pass(50, 20, 10_000, 500), BUDGET_MAX);
        assert!(!driver.controller.is_yielding(driver.now));
        assert_eq!(driver.pass(10, 20, 12_000, 500), BUDGET_MIN);
        assert!(driver.controller.is_yielding(driver.now));
        assert_eq!(driver.pass(60, 20, 0, 500), BUDGET_MAX);
    }

    #[test]
    fn one_long_stall_is_soon_made_up_for_but_stalls_that_recur_are_not() {
        let mut driver = Driver::default();
        driver.pass(50, 20, 0, 500);
        assert_eq!(driver.pass(6, 20, 90_000, 500), BUDGET_MIN);
        assert_eq!(driver.pass(9, 20, 0, 500), BUDGET_MAX / 2);
        let mut after_stall = || {
            driver.pass(3, 20, 90_000, 500);
            driver.pass(4, 20, 0, 500)
        };
        let budgets = [(); 12].map(|()| after_stall());
        assert!(budgets[11] < 2 * BUDGET_MIN, "{budgets:?}");
    }

    #[test]
    fn a_node_without_clients_has_nobody_to_yield_to() {
        assert_eq!(Driver::default().pass(50, 0, 50_000, 500), BUDGET_MAX);
    }

    #[test]
    fn syncs_count_by_how_much_slower_than_usual_they_are() {
        let mut driver = Driver::default();
        assert_eq!(driver.pass(50, 20, 0, 15_000), BUDGET_MAX, "a spinning disk");
        assert_eq!(driver.pass(10, 20, 0, 60_000), BUDGET_MIN);
        let two_windows = 2 * USUAL_WINDOW_MS * 1_000 / PERIOD_US;
        assert_eq!(
            driver.pass(two_windows + 60, 20, 0, 60_000),
            BUDGET_MAX,
            "the disk stays so slow"
        );
    }

    #[test]
    fn a_sync_that_hangs_cuts_the_budget_before_it_ends() {
        let mut driver = Driver::default();
        driver.pass(50, 20, 0, 500);
        driver.controller.on_sync_asked(Token(2), driver.now);
        assert_eq!(driver.pass(10, 20, 0, 500), BUDGET_MIN);
    }
}
