//! The pace of background work: hinted handoff, anti-entropy, scrub, tombstone GC and transfers. Each kind gets a share
//! of the [`Controller`]'s budget, but at least a floor, so that it ends under any load. An operator can pause each
//! kind, set a ceiling or ask for a run now (`Input::Control`). Settings last until the process ends.

mod controller;
pub(crate) mod deadline;
pub(crate) mod density;
pub(crate) mod pacer;
mod trend;

pub use self::controller::{BUDGET_MAX, Controller, Delays};
use self::trend::Trend;
pub use self::trend::WorkBacklog;
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::protocol::work::{PaceChange, Work};

/// The floors, in bytes a second.
pub const TRANSFERS_FLOOR: u64 = 4 << 20;
const REPAIR_FLOOR: u64 = 2 << 20;
pub(crate) const GC_FLOOR: u64 = 4 << 20;
const SCRUB_FLOOR: u64 = 512 << 10;
/// While its backlog grows, the floor of tombstone GC doubles up to so many times. A full disk would stop all writes.
const GC_DOUBLINGS_MAX: u64 = 3;
/// The rate of a scrub that is in no hurry, in bytes a second.
const SCRUB_LEISURE: u64 = 4 << 20;
/// For pacing, the removal of a record is charged the record's size divided by this.
pub(crate) const REMOVAL_PARTS: u64 = 2;

/// Work is done in pages of records, sized so that about this many fit into a second at its rate.
const PAGES_PER_SECOND: u64 = 64;
/// For a page's size, a record counts as at least so many bytes: small ones cost processor time by their number.
const PAGE_RECORD_BYTES: u64 = 1 << 10;

/// The settings and the rate of one kind of work.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Pace {
    /// No new work begins; work in flight runs to its end.
    pub paused: bool,
    /// The operator's ceiling. By default it is [`BUDGET_MAX`], and so none.
    pub bytes_per_second: u64,
    /// How often the ceiling was changed.
    pub rate_changes: u64,
    /// How many runs were asked for ([`Runs`]).
    pub runs_asked: u64,
    /// `runs_asked` at the last pause, which cancels those runs.
    pub runs_called_off: u64,
    /// What the controller allows, in bytes a second.
    share: u64,
}

impl Default for Pace {
    fn default() -> Self {
        Self::UNLIMITED
    }
}

impl Pace {
    pub(crate) const UNLIMITED: Self = Self {
        paused: false,
        bytes_per_second: BUDGET_MAX,
        rate_changes: 0,
        runs_asked: 0,
        runs_called_off: 0,
        share: BUDGET_MAX,
    };

    /// The rate in force, in bytes a second.
    #[must_use]
    pub fn rate(&self) -> u64 {
        self.share.min(self.bytes_per_second)
    }

    /// The rate without the operator's ceiling, for work that a ceiling must not hold up.
    #[must_use]
    pub(crate) fn share(&self) -> u64 {
        self.share
    }

    /// How long `bytes` take at the rate in force, in microseconds: the pause that the work takes.
    #[must_use]
    pub(crate) fn microseconds_for(&self, bytes: u64) -> u64 {
        microseconds_at(self.rate(), bytes)
    }
}

/// The most records and bytes of a page at a rate, within these bounds. A request waits for a whole page, however
/// seldom one comes, so a lower rate alone would not shorten its wait.
#[must_use]
pub(crate) fn page_at(bytes_per_second: u64, records_max: u32, bytes_max: usize) -> (u32, usize) {
    let bytes = bytes_per_second.max(TRANSFERS_FLOOR) / PAGES_PER_SECOND;
    let records = (bytes / PAGE_RECORD_BYTES).min(records_max.into());
    (records as u32, bytes.min(bytes_max as u64) as usize)
}

/// How long `bytes` take at a rate.
#[must_use]
pub(crate) fn microseconds_at(bytes_per_second: u64, bytes: u64) -> u64 {
    bytes.saturating_mul(1_000_000) / bytes_per_second.max(1)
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
    /// `Pace::runs_asked` at the last check.
    seen: u64,
    /// `Pace::rate_changes` at the last check.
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

    /// True if no new work may begin: the work is paused, and no operator's run overrides the pause.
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

    /// True if an operator's run is in progress, and needs a new pass to be complete.
    #[must_use]
    pub(crate) fn needs_pass(&self) -> bool {
        self.is_going && !self.is_whole
    }

    /// Records that a pass has ended, with all work that it began. The run ends too, unless it needs another pass.
    pub(crate) fn end_pass(&mut self) {
        self.is_going &= !self.is_whole;
    }

    pub fn end(&mut self) {
        self.is_going = false;
    }
}

/// What the scrub needs.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct ScrubNeeds {
    /// The rate at which its pass ends in time.
    pub bytes_per_second: u64,
    /// An operator waits for the pass.
    pub is_awaited: bool,
}

/// The pace and the backlog of all background work.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Background {
    pub hints: Pace,
    pub anti_entropy: Pace,
    pub scrub: Pace,
    pub tombstone_gc: Pace,
    /// Moves and rebuilds.
    pub transfers: Pace,
    pub controller: Controller,
    /// Transfers replace a replica that is lost.
    pub(crate) restores_redundancy: bool,
    scrub_needs: ScrubNeeds,
    /// How often the floor of tombstone GC is doubled now.
    gc_doublings: u64,
    /// The backlog of tombstone GC when its floor was last doubled.
    gc_raised_at_records: u64,
    trends: [Trend; Work::ALL.len()],
    /// The backlog of the expiry sweep in the groups that this node leads. The sweep deletes expired keys in turns with
    /// the groups' client requests, and so needs no `Pace`.
    pub(crate) sweep: Trend,
}

impl Default for Background {
    fn default() -> Self {
        let mut background = Self {
            hints: Pace::default(),
            anti_entropy: Pace::default(),
            scrub: Pace::default(),
            tombstone_gc: Pace::default(),
            transfers: Pace::default(),
            controller: Controller::default(),
            restores_redundancy: false,
            scrub_needs: ScrubNeeds::default(),
            gc_doublings: 0,
            gc_raised_at_records: 0,
            trends: Work::ALL.map(Trend::of),
            sweep: Trend::default(),
        };
        background.share_out();
        background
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

    /// Reports how many records a kind of work has left. An estimate will do.
    pub(crate) fn set_backlog(&mut self, work: Work, records: u64) {
        self.trends[work as usize].set(records);
    }

    /// What a kind of work has left, and how that changes.
    #[must_use]
    pub fn backlog(&self, work: Work, now: Time) -> WorkBacklog {
        self.trends[work as usize].backlog(now)
    }

    pub(crate) fn set_scrub_needs(&mut self, needs: ScrubNeeds) {
        self.scrub_needs = needs;
        self.share_out();
    }

    /// Adjusts the budget and the shares of each kind of work, once per period of the controller. `requests` counts the
    /// reads and writes that this node has taken part in since its start, and `are_queueing` is true while some wait to
    /// be admitted.
    pub(crate) fn advance(&mut self, now: Time, requests: u64, are_queueing: bool) {
        if self.controller.advance(now, requests, are_queueing) {
            self.trends.iter_mut().for_each(|trend| trend.advance(now));
            self.sweep.advance(now);
            self.follow_gc_backlog(now);
            self.share_out();
        }
    }

    /// Doubles the floor of tombstone GC while its backlog grows. A raised floor stays until half of the backlog is
    /// gone: if it fell as soon as the growth ended, the backlog would grow in spurts for ever.
    fn follow_gc_backlog(&mut self, now: Time) {
        let trend = &self.trends[Work::TombstoneGc as usize];
        let spans = trend.spans_of_growth(now).min(GC_DOUBLINGS_MAX);
        let records = trend.backlog(now).records;
        if spans > self.gc_doublings {
            self.gc_doublings = spans;
            self.gc_raised_at_records = records;
        } else if spans == 0 && records <= self.gc_raised_at_records / 2 {
            self.gc_doublings = 0;
        }
    }

    /// The least rate of transfers, in bytes a second.
    #[must_use]
    pub(crate) fn transfers_floor(&self) -> u64 {
        if active(Mutant::NoFloor) {
            return 0;
        }
        TRANSFERS_FLOOR << u64::from(self.restores_redundancy)
    }

    /// Sets the rate of each kind of work from the budget. Work that restores redundancy may take the whole budget, and
    /// so goes first. Other work gets as much when it runs alone, because the budget grows until clients wait.
    fn share_out(&mut self) {
        let budget = self.controller.budget();
        self.transfers.share = budget.max(self.transfers_floor());
        self.hints.share = budget.max(REPAIR_FLOOR);
        self.anti_entropy.share = budget.max(REPAIR_FLOOR);
        self.tombstone_gc.share = (budget / 4).max(GC_FLOOR << self.gc_doublings);
        let may_hurry = self.scrub_needs.is_awaited || self.scrub.bytes_per_second < BUDGET_MAX;
        let wanted = if may_hurry { BUDGET_MAX } else { SCRUB_LEISURE };
        let floor = self.scrub_needs.bytes_per_second.max(SCRUB_FLOOR);
        self.scrub.share = (budget / 8).min(wanted).max(floor);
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
        if change.paused.is_some() || change.bytes_per_second.is_some() {
            self.trends[work as usize].restart();
        }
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
            share: SCRUB_LEISURE,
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

    /// The rates in MiB a second after so many seconds, in each of which tombstone GC has these records left.
    fn rates_after(seconds: u64, are_queueing: bool, dead: impl Fn(u64) -> u64) -> [f64; 5] {
        let mut background = Background::default();
        for second in 0..=seconds {
            background.set_backlog(Work::TombstoneGc, dead(second));
            background.advance(Time(second * 1_000_000), second, are_queueing);
        }
        Work::ALL.map(|work| background.pace(work).rate() as f64 / f64::from(1 << 20))
    }

    #[test]
    fn pages_shrink_with_the_rate_down_to_its_floor() {
        let pages = [0, 8 << 20, u64::MAX].map(|rate| page_at(rate, 250, 1 << 20));
        assert_eq!(pages, [(64, 64 << 10), (128, 128 << 10), (250, 1 << 20)]);
    }

    /// Clients queue all the time, and leave 20 MiB of dead records of 1 KiB a second.
    #[test]
    fn a_backlog_that_the_highest_floor_can_work_off_stays_bounded() {
        let mut background = Background::default();
        let mut dead = 0_u64;
        let mut highest = [0; 2];
        for second in 0..40_000 {
            dead = (dead + (20 << 10)).saturating_sub(background.tombstone_gc.rate() >> 10);
            background.set_backlog(Work::TombstoneGc, dead);
            background.advance(Time(second * 1_000_000), second, true);
            let half = &mut highest[second as usize / 20_000];
            *half = dead.max(*half);
        }
        assert!(highest[1] < highest[0] * 3 / 2, "{highest:?}");
    }

    #[test]
    fn redundancy_gets_the_most_and_every_kind_its_floor() {
        assert_eq!(rates_after(60, false, |_| 0), [1024.0, 1024.0, 4.0, 256.0, 1024.0]);
        assert_eq!(rates_after(60, true, |_| 0), [2.0, 2.0, 0.5, 4.0, 4.0]);
    }

    #[test]
    fn tombstone_gc_takes_more_from_clients_only_while_they_outrun_it() {
        let gc = Work::TombstoneGc as usize;
        assert_eq!(rates_after(1_500, true, |second| 1 + second * 1_000)[gc], 32.0);
        let worked_off = |second: u64| 1 + second.min(2_500 - second) * 1_000;
        assert_eq!(
            [1_600, 2_300].map(|seconds| rates_after(seconds, true, worked_off)[gc]),
            [32.0, 4.0]
        );
    }
}
