//! Finds the moment of `--until` in a bucket of one Raft group. Its *feed* (its log of writes) is ordered by time, so a
//! restore stops at one record. A record's *date* is the leader's wall clock, and its *offset* is the date minus the
//! group's own clock, which never jumps. A *backup point* is a position in the feed with both times.
//!
//! The feed is divided into *runs* of equal offset: a new run begins where the group was down, or a wall clock has
//! jumped. The moment is looked up in the run whose dates span it. If there is none, the runs of wrong clocks borrow
//! the offset of a neighbour.

use torc_txn::feed::Record;

use crate::format::manifest::SavedMark;
use crate::restore::until::offsets::{JITTER_MS, LATE, Outside, date, offset};
use crate::task::clock::SKEW_MS_MAX;

/// Bounds the memory for runs. Beyond it, all later records join the last run, where wrong dates can't be corrected.
pub(super) const RUNS_MAX: usize = 1 << 16;

/// Collects the runs of a feed, from its records and backup points in order.
pub(super) struct Timeline {
    until_ms: u64,
    /// Never empty.
    runs: Vec<Run>,
    /// The revision of the backup's first point. The feed up to it only completes the copy of the bucket's
    /// records, and is always loaded.
    first_revision: u64,
    last_wall_ms: u64,
    /// How far the moment may lie after the last run and still count as within it.
    slack_ms: u64,
    /// Whether the offset has ever fallen, which only a wrong clock can cause.
    has_fallen: bool,
    /// The earliest date since the runs have exceeded [`RUNS_MAX`]; `None` while they have not.
    joined_date_min_ms: Option<u64>,
}

/// Revisions up to `early_to` are loaded, and none from `late_from` on. For those between, the group's time plus
/// `offset` decides.
#[derive(Clone, Copy, Debug)]
pub(in crate::restore) struct WholeCut {
    until_ms: u64,
    early_to: u64,
    late_from: u64,
    offset: i128,
}

/// A reading of both clocks, from a backup point or from a record whose date differs from the previous one.
#[derive(Clone, Copy)]
struct Reading {
    /// The last revision that is no later than this reading.
    revision_before: u64,
    /// The first revision that is no earlier than this reading.
    revision_after: u64,
    time_ms: u64,
    date_ms: u64,
}

struct Run {
    first: Reading,
    last: Reading,
    /// The run's last reading up to the moment; `late` is its first reading after the moment.
    early: Option<Reading>,
    late: Option<Reading>,
}

impl Reading {
    fn of_point(point: &SavedMark) -> Self {
        Self {
            revision_before: point.revision,
            revision_after: point.revision.saturating_add(1),
            time_ms: point.time_ms,
            date_ms: point.date_ms(),
        }
    }

    fn offset(self) -> i128 {
        offset(self.date_ms, self.time_ms)
    }
}

impl Run {
    fn offset(&self) -> i128 {
        self.early.unwrap_or(self.first).offset()
    }
}

impl Timeline {
    pub(super) fn new(until_ms: u64, first: &SavedMark) -> Self {
        let mut timeline = Self {
            until_ms,
            runs: Vec::new(),
            first_revision: first.revision,
            last_wall_ms: 0,
            slack_ms: 0,
            has_fallen: false,
            joined_date_min_ms: None,
        };
        timeline.on_point(first);
        timeline
    }

    pub(super) fn on_record(&mut self, record: &Record) {
        let revision = record.position.revision;
        // A repeated date is no reading: the bucket of DynamoDB's tables repeats its last date while the wall clock is
        // behind that date.
        if revision > self.first_revision && record.wall_ms != self.last_wall_ms {
            self.last_wall_ms = record.wall_ms;
            self.add(Reading {
                revision_before: revision,
                revision_after: revision,
                time_ms: record.time_ms,
                date_ms: record.wall_ms,
            });
        }
    }

    pub(super) fn on_point(&mut self, point: &SavedMark) {
        self.last_wall_ms = point.wall_ms;
        self.add(Reading::of_point(point));
    }

    /// Adds a backup point that was just taken. The moment may lie a little after it, since the node that took the
    /// request may have a faster clock than the leader.
    pub(super) fn on_present(&mut self, point: &SavedMark) {
        self.on_point(point);
        self.slack_ms = SKEW_MS_MAX;
    }

    fn add(&mut self, reading: Reading) {
        let is_continued = |run: &Run| run.last.offset().abs_diff(reading.offset()) <= JITTER_MS.into();
        let is_new = !self.runs.last().is_some_and(is_continued);
        self.has_fallen |= is_new && self.runs.last().is_some_and(|run| reading.offset() < run.last.offset());
        if let Some(date_min_ms) = &mut self.joined_date_min_ms {
            *date_min_ms = reading.date_ms.min(*date_min_ms);
        } else if is_new && self.runs.len() == RUNS_MAX {
            self.joined_date_min_ms = Some(reading.date_ms);
        } else if is_new {
            self.runs.push(Run {
                first: reading,
                last: reading,
                early: None,
                late: None,
            });
        }
        let run = self.runs.last_mut().expect("there is one now");
        run.last = reading;
        match run.late {
            None if reading.date_ms <= self.until_ms => run.early = Some(reading),
            None => run.late = Some(reading),
            Some(_) => {}
        }
    }

    /// True if the moment lies in a run by that run's own dates.
    pub(super) fn has_the_moment(&self) -> bool {
        (0..self.runs.len()).any(|at| self.holds(at))
    }

    /// Decides where the restore stops, or on which side of the feed the moment lies.
    pub(super) fn cut(&self, now_ms: u64) -> Result<WholeCut, Outside> {
        if self.is_untracked(now_ms) {
            return Err(Outside::Untracked);
        }
        // A clock that has stepped back shows some dates twice. The latest clock is most likely the right one.
        let latest = self.runs[self.runs.len() - 1].offset();
        let holding = (0..self.runs.len()).filter(|at| self.holds(*at));
        if let Some(at) = holding.min_by_key(|at| self.runs[*at].offset().abs_diff(latest)) {
            let run = &self.runs[at];
            let cut = self.cut_in(at, self.runs[at].offset());
            return Ok(WholeCut {
                early_to: run.early.map_or(cut.early_to, |early| early.revision_before),
                late_from: run.late.map_or(cut.late_from, |late| late.revision_after),
                ..cut
            });
        }
        let mut offsets = self.right_offsets(now_ms).into_iter().enumerate();
        let reaches = |(at, offset): &(usize, i128)| self.until_ms <= date(self.end_ms(*at), *offset);
        let (at, own) = offsets.find(reaches).ok_or(Outside::After)?;
        if self.until_ms >= date(self.start_ms(at), own) {
            return Ok(self.cut_in(at, own));
        } else if at == 0 {
            return Err(Outside::Before);
        }
        // The group was down at the moment.
        let cut = self.cut_in(at, offset(self.until_ms, self.start_ms(at)));
        let late_from = self.runs[at].first.revision_after;
        Ok(WholeCut { late_from, ..cut })
    }

    /// True if the cut may depend on wrong dates among the readings that have joined the last run.
    fn is_untracked(&self, now_ms: u64) -> bool {
        let Some(date_min_ms) = self.joined_date_min_ms else {
            return false;
        };
        let last = self.runs.len() - 1;
        let is_ahead = self.runs[last].last.date_ms > now_ms.saturating_add(SKEW_MS_MAX);
        let is_earlier = self.until_ms < date_min_ms && (0..last).any(|at| self.holds(at));
        (self.has_fallen || is_ahead) && !is_earlier
    }

    /// True if the dates of the run with this index span the moment.
    fn holds(&self, at: usize) -> bool {
        let run = &self.runs[at];
        let has_begun = run.early.is_some() || (at > 0 && date(self.start_ms(at), run.offset()) <= self.until_ms);
        has_begun && (run.late.is_some() || self.until_ms <= date(self.end_ms(at), run.offset()))
    }

    /// The earliest group time at which this run may have begun: that of the previous run's last reading.
    fn start_ms(&self, at: usize) -> u64 {
        self.before(at).time_ms
    }

    /// The latest group time at which this run may have ended: that of the next run's first reading, if there is one.
    fn end_ms(&self, at: usize) -> u64 {
        let own_ms = self.runs[at].last.time_ms.saturating_add(self.slack_ms);
        self.runs.get(at + 1).map_or(own_ms, |next| next.first.time_ms)
    }

    fn before(&self, at: usize) -> Reading {
        at.checked_sub(1).map_or(self.runs[0].first, |at| self.runs[at].last)
    }

    /// A cut somewhere in the run with this index, whose records are dated with `offset`.
    fn cut_in(&self, at: usize, offset: i128) -> WholeCut {
        WholeCut {
            until_ms: self.until_ms,
            early_to: self.before(at).revision_before,
            late_from: self.runs.get(at + 1).map_or(u64::MAX, |next| next.first.revision_after),
            offset,
        }
    }

    /// The offset of each run. A run whose clock was wrong gets that of the next correct run, which errs towards later
    /// dates.
    fn right_offsets(&self, now_ms: u64) -> Vec<i128> {
        let skew = i128::from(SKEW_MS_MAX);
        let present_ms = now_ms.saturating_add(SKEW_MS_MAX);
        // If the moment itself is in the future, this node's clock is behind, so it can't show that a run's clock was
        // ahead.
        let highest = match self.runs.iter().rfind(|run| run.last.date_ms <= present_ms) {
            Some(latest) if self.until_ms <= present_ms => latest.offset() + skew,
            Some(_) | None => i128::MAX,
        };
        let mut offsets = Vec::new();
        let mut last_right = None;
        for (at, run) in self.runs.iter().enumerate() {
            if run.offset() <= highest && last_right.is_none_or(|last| run.offset() >= last - skew) {
                last_right = Some(run.offset());
                offsets.resize(at + 1, run.offset());
            }
        }
        offsets.resize(
            self.runs.len(),
            last_right.expect("the first run up to `highest` is right"),
        );
        offsets
    }
}

impl WholeCut {
    pub(super) fn date_of(&self, record: &Record) -> u64 {
        let revision = record.position.revision;
        let date_ms = self.date_at(revision, record.time_ms);
        if revision <= self.early_to {
            date_ms.min(self.until_ms)
        } else {
            date_ms
        }
    }

    pub(super) fn date_at(&self, revision: u64, time_ms: u64) -> u64 {
        if revision >= self.late_from {
            LATE
        } else {
            date(time_ms, self.offset)
        }
    }
}
