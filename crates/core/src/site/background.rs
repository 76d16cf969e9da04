//! Rate limits of background work: hinted handoff, anti-entropy, scrub, tombstone GC and transfers. An operator can
//! pause each, change its rate or ask for a run now (`Input::Control`). Settings last until the process ends.

use crate::base::time::Time;
use crate::protocol::work::{PaceChange, Work};

/// The settings of one kind of work.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Pace {
    /// Nothing new is begun; what is in flight ends.
    pub paused: bool,
    /// Most bytes a second.
    pub bytes_per_second: u64,
    /// How often the rate was changed.
    pub rate_changes: u64,
    /// How many runs were asked for ([`Runs`]).
    pub runs_asked: u64,
    /// `runs_asked` at the last pause, which cancels those runs.
    pub runs_called_off: u64,
    /// Clients wait: the work goes at an eighth of its bound, until they no longer do.
    pub is_yielding: bool,
}

/// By how much background work slows down while clients wait.
pub(crate) const YIELD_FACTOR: u64 = 8;
/// The default bound of transfers, in bytes a second.
const TRANSFER_RATE: u64 = 32 << 20;

impl Pace {
    /// Not paused, at this rate.
    #[must_use]
    pub const fn at(bytes_per_second: u64) -> Self {
        Self {
            paused: false,
            bytes_per_second,
            rate_changes: 0,
            runs_asked: 0,
            runs_called_off: 0,
            is_yielding: false,
        }
    }

    /// How long `bytes` take at this rate, in microseconds: the pause that keeps the work within its bound.
    #[must_use]
    pub(crate) fn microseconds_for(&self, bytes: u64) -> u64 {
        let factor = if self.is_yielding { YIELD_FACTOR } else { 1 };
        bytes.saturating_mul(1_000_000 * factor) / self.bytes_per_second.max(1)
    }

    /// When a gap between two pages ends. A rate of transfers above the default shortens it.
    #[must_use]
    pub(crate) fn after_gap(&self, gap_us: u64, now: Time) -> Time {
        Time(now.0 + gap_us * TRANSFER_RATE / self.bytes_per_second.max(TRANSFER_RATE))
    }
}

/// A node counts as having clients if it takes part in this many requests between two checks, half a second apart.
const REQUESTS_MIN: u64 = 25;

/// Whether clients use a node, directly or through its peers.
#[derive(Debug, Default)]
pub struct Traffic {
    /// Reads and writes that peers have asked for so far.
    pub of_peers: u64,
    /// The result of the last check.
    pub has_clients: bool,
    seen: u64,
}

impl Traffic {
    /// Checks for traffic, given the total of client requests to this node so far.
    pub fn look(&mut self, requests: u64) {
        let all = requests + self.of_peers;
        self.has_clients = all >= std::mem::replace(&mut self.seen, all) + REQUESTS_MIN;
    }
}

/// Tracks the runs that operators request of one kind of work, which proceeds in full passes. A run starts at once,
/// even while the work is paused. It ends when a pass that began after the request has missed nothing, or when the work
/// is paused again.
///
/// ```text
/// asked for ──begin_pass──▶ pass ──end_pass, nothing was missed──▶ over
///     ▲──────── end_pass, something was missed ──────┘
/// ```
#[derive(Clone, Copy, Debug, Default)]
pub struct Runs {
    seen: u64,
    rates_seen: u64,
    is_going: bool,
    /// The current or last pass has missed nothing that the run asks for.
    is_whole: bool,
}

impl Runs {
    /// True once after a run is requested: a pass already under way does not satisfy it.
    pub fn begins(&mut self, pace: &Pace) -> bool {
        let begins = pace.runs_asked > self.seen;
        self.seen = pace.runs_asked;
        self.is_going = (self.is_going || begins) && pace.runs_asked > pace.runs_called_off;
        self.is_whole &= !begins;
        begins
    }

    /// True once after the rate has changed: the current pause, which may last weeks, was computed at the old rate.
    pub(crate) fn ends_pause(&mut self, pace: &Pace) -> bool {
        pace.rate_changes > std::mem::replace(&mut self.rates_seen, pace.rate_changes)
    }

    /// A run was asked for and is not over.
    #[must_use]
    pub fn is_going(&self) -> bool {
        self.is_going
    }

    /// Nothing new is to be begun.
    #[must_use]
    pub fn is_paused(&self, pace: &Pace) -> bool {
        pace.paused && !self.is_going
    }

    /// A pass over everything begins.
    pub(crate) fn begin_pass(&mut self) {
        self.is_whole = true;
    }

    /// The current pass skipped something, so a run in progress needs another.
    pub(crate) fn miss(&mut self) {
        self.is_whole = false;
    }

    /// A run is going that needs a pass.
    #[must_use]
    pub(crate) fn needs_pass(&self) -> bool {
        self.is_going && !self.is_whole
    }

    /// A pass has ended, and all that it began: so has the run, unless it needs another one.
    pub(crate) fn end_pass(&mut self) {
        self.is_going &= !self.is_whole;
    }

    pub fn end(&mut self) {
        self.is_going = false;
    }
}

/// The settings of all background work.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Background {
    pub hints: Pace,
    pub anti_entropy: Pace,
    pub scrub: Pace,
    pub tombstone_gc: Pace,
    /// Moves and rebuilds.
    pub transfers: Pace,
}

impl Default for Background {
    /// Rates that leave most of a disk and a network of the smallest machines to clients.
    fn default() -> Self {
        Self {
            hints: Pace::at(8 << 20),
            anti_entropy: Pace::at(8 << 20),
            scrub: Pace::at(4 << 20),
            tombstone_gc: Pace::at(4 << 20),
            transfers: Pace::at(TRANSFER_RATE),
        }
    }
}

impl Background {
    /// The settings of one kind.
    #[must_use]
    pub fn pace(&self, work: Work) -> &Pace {
        match work {
            Work::Hints => &self.hints,
            Work::AntiEntropy => &self.anti_entropy,
            Work::Scrub => &self.scrub,
            Work::TombstoneGc => &self.tombstone_gc,
            Work::Transfers => &self.transfers,
        }
    }

    /// Slows all background work while clients have to wait.
    pub(crate) fn set_yielding(&mut self, is_yielding: bool) {
        for pace in [
            &mut self.hints,
            &mut self.anti_entropy,
            &mut self.scrub,
            &mut self.tombstone_gc,
            &mut self.transfers,
        ] {
            pace.is_yielding = is_yielding;
        }
    }

    /// Changes the settings of one kind.
    pub fn change(&mut self, work: Work, change: PaceChange) {
        let pace = match work {
            Work::Hints => &mut self.hints,
            Work::AntiEntropy => &mut self.anti_entropy,
            Work::Scrub => &mut self.scrub,
            Work::TombstoneGc => &mut self.tombstone_gc,
            Work::Transfers => &mut self.transfers,
        };
        if change.paused == Some(true) {
            pace.runs_called_off = pace.runs_asked;
        }
        pace.paused = change.paused.unwrap_or(pace.paused);
        let bytes_per_second = change.bytes_per_second.unwrap_or(pace.bytes_per_second).max(1);
        pace.rate_changes += u64::from(bytes_per_second != pace.bytes_per_second);
        pace.bytes_per_second = bytes_per_second;
        pace.runs_asked += u64::from(change.run_now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_leaves_what_it_does_not_name() {
        let mut background = Background::default();
        let paused = PaceChange {
            paused: Some(true),
            ..PaceChange::default()
        };
        background.change(Work::Scrub, paused);
        let faster = PaceChange {
            bytes_per_second: Some(100),
            run_now: true,
            ..PaceChange::default()
        };
        background.change(Work::Scrub, faster);
        let expected = Pace {
            paused: true,
            bytes_per_second: 100,
            rate_changes: 1,
            runs_asked: 1,
            runs_called_off: 0,
            is_yielding: false,
        };
        assert_eq!(background.scrub, expected);
        assert_eq!(background.hints, Background::default().hints);
        assert_eq!(background.pace(Work::Scrub).microseconds_for(50), 500_000);
    }

    #[test]
    fn a_run_goes_on_while_paused_until_it_is_over_or_called_off() {
        let change = |paused, run_now| PaceChange {
            paused,
            run_now,
            ..PaceChange::default()
        };
        let mut background = Background::default();
        let mut runs = Runs::default();
        background.change(Work::Scrub, change(Some(true), false));
        assert!(!runs.begins(&background.scrub) && runs.is_paused(&background.scrub));
        background.change(Work::Scrub, change(None, true));
        assert!(runs.begins(&background.scrub) && !runs.is_paused(&background.scrub));
        assert!(!runs.begins(&background.scrub) && !runs.is_paused(&background.scrub));
        runs.end_pass();
        assert!(!runs.is_paused(&background.scrub), "that was a pass before it");
        runs.begin_pass();
        runs.miss();
        runs.end_pass();
        assert!(runs.needs_pass() && !runs.is_paused(&background.scrub));
        runs.begin_pass();
        runs.end_pass();
        assert!(!runs.needs_pass() && runs.is_paused(&background.scrub));
        background.change(Work::Scrub, change(Some(true), true));
        assert!(runs.begins(&background.scrub) && !runs.is_paused(&background.scrub));
        background.change(Work::Scrub, change(Some(true), false));
        assert!(!runs.begins(&background.scrub) && runs.is_paused(&background.scrub));
        background.change(Work::Scrub, change(Some(false), false));
        assert!(!runs.is_going() && !runs.is_paused(&background.scrub));
    }

    #[test]
    fn work_that_yields_takes_eight_times_as_long() {
        let mut background = Background::default();
        let usual = background.scrub.microseconds_for(1 << 20);
        background.set_yielding(true);
        assert_eq!(background.scrub.microseconds_for(1 << 20), 8 * usual);
        background.set_yielding(false);
        assert_eq!(background.scrub.microseconds_for(1 << 20), usual);
    }
}
