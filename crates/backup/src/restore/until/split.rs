//! Finds the moment of `--until` in a bucket of several Raft groups. Its *feed* (its log of writes) is not ordered by
//! time, so each change is judged by its own *date*, the leader's wall clock. An *offset* is a date minus the group's
//! own clock, which never jumps. A *backup point* is a position in the feed with both times.
//!
//! In such a bucket, dates never go back: after a clock was ahead they stay in the future, and while one is behind they
//! stand still. A backup point before the moment and one after it bound each group's offset, and a date outside these
//! bounds is replaced. Replaced dates may be out of order. So a change is also left out if an earlier one in its hash
//! slots is, and the parts of a transaction stay together.

use std::collections::BTreeMap;

use torc_txn::feed::{Record, Written};
use torc_txn::slots::SLOTS;

use crate::format::manifest::SavedMark;
use crate::restore::until::offsets::{JITTER_MS, LATE, Outside, date, offset};
use crate::task::clock::SKEW_MS_MAX;

#[derive(Clone, Debug)]
pub(in crate::restore) struct SplitCut {
    until_ms: u64,
    /// The revision of the last backup point before the moment.
    early_to: u64,
    /// The lowest offset that a change after `early_to` can have.
    floor: Option<i128>,
    /// A backup point after the moment. It bounds offsets from above: no earlier change has a higher offset than its
    /// group had at this backup point.
    ceiling: Option<SavedMark>,
    /// For each hash slot, whether a change in it was left out of the restore.
    is_stopped: Vec<bool>,
    is_any_stopped: bool,
    /// Some date was corrected, so dates may be out of order. Only then does `is_stopped` keep later changes out.
    has_replaced_dates: bool,
}

fn offset_of(point: &SavedMark) -> i128 {
    offset(point.date_ms(), point.time_ms)
}

impl SplitCut {
    /// `first` and `last` are the backup's points. `live` is a backup point that was just taken of the live
    /// bucket.
    pub(super) fn new(
        until_ms: u64,
        first: &SavedMark,
        last: &SavedMark,
        live: Option<SavedMark>,
    ) -> Result<Self, Outside> {
        let slack_ms = live.as_ref().map_or(0, |_| SKEW_MS_MAX);
        let end = live.unwrap_or_else(|| last.clone());
        let mut cut = Self {
            until_ms,
            early_to: first.revision,
            floor: None,
            // A backup point dated before the moment comes from a clock that is behind, so it bounds nothing.
            ceiling: Some(end.clone()).filter(|end| until_ms <= end.date_ms().saturating_add(slack_ms)),
            is_stopped: vec![false; SLOTS.into()],
            is_any_stopped: false,
            has_replaced_dates: false,
        };
        if cut.date_of_point(first) > until_ms {
            return Err(Outside::Before);
        }
        for point in [first, last] {
            if cut.date_of_point(point) <= until_ms {
                let highest = (cut.ceiling.as_ref()).map_or(i128::MAX, |end| offset_of(end) + i128::from(JITTER_MS));
                cut.floor = cut
                    .floor
                    .max(Some(offset_of(point)).filter(|offset| *offset <= highest));
                cut.early_to = point.revision;
            }
        }
        if until_ms > cut.date_of_point(&end).saturating_add(slack_ms) {
            return Err(Outside::After);
        }
        Ok(cut)
    }

    /// The backup point's date, corrected if its offset lies outside the bounds.
    pub(super) fn date_of_point(&self, point: &SavedMark) -> u64 {
        let highest_ms = (self.ceiling.as_ref()).map_or(LATE, |end| date(point.time_ms, offset_of(end)));
        if point.date_ms() > highest_ms.saturating_add(SKEW_MS_MAX) {
            highest_ms
        } else {
            self.raised(point.date_ms(), point.time_ms)
        }
    }

    /// Dates the records of one revision: those of one transaction, or of unrelated requests in several groups.
    pub(super) fn date(&mut self, records: &mut [Record]) {
        let mut changes = BTreeMap::<_, Vec<&mut Record>>::new();
        for record in records {
            let job = (!record.position.is_of_transaction()).then_some(record.time_ms);
            changes.entry((record.wall_ms, job)).or_default().push(record);
        }
        for mut change in changes.into_values() {
            let date_ms = self.judge(&change);
            change.iter_mut().for_each(|record| record.wall_ms = date_ms);
        }
    }

    /// The date that a change gets: one up to the moment if it is to be loaded, and otherwise `LATE`.
    fn judge(&mut self, change: &[&mut Record]) -> u64 {
        let revision = change[0].position.revision;
        let wall_ms = change[0].wall_ms;
        if revision <= self.early_to {
            return wall_ms.min(self.until_ms);
        }
        // An unreadable record needs no care here, since the loader refuses it.
        let written = Vec::from_iter(change.iter().map(|record| record.written().unwrap_or_default()));
        let date_ms = self.bounded(change, &written);
        self.has_replaced_dates |= date_ms != wall_ms;
        let is_everywhere = written.iter().any(|written| written.is_everywhere);
        let slots = || {
            written
                .iter()
                .flat_map(|written| &written.slots)
                .map(|slot| usize::from(*slot))
        };
        let follows_late = (is_everywhere && self.is_any_stopped) || slots().any(|slot| self.is_stopped[slot]);
        if date_ms <= self.until_ms && !(self.has_replaced_dates && follows_late) {
            return date_ms;
        }
        self.is_any_stopped = true;
        if is_everywhere {
            self.is_stopped.fill(true);
        }
        slots().for_each(|slot| self.is_stopped[slot] = true);
        LATE
    }

    /// The change's date, corrected if its offset lies above `ceiling` or below `floor`.
    fn bounded(&self, change: &[&mut Record], written: &[Written]) -> u64 {
        let times = || change.iter().map(|record| record.time_ms);
        let wall_ms = change[0].wall_ms;
        if let Some(end) = &self.ceiling {
            let by_group = |(time_ms, written): (u64, &Written)| {
                let end_ms = end.time_at(*written.slots.first()?)?;
                Some(date(time_ms, offset(end.date_ms(), end_ms)))
            };
            let highest_ms = times().zip(written).filter_map(by_group).min();
            if wall_ms > highest_ms.unwrap_or(end.date_ms()).saturating_add(SKEW_MS_MAX) {
                return highest_ms.unwrap_or_else(|| date(times().max().unwrap_or(0), offset_of(end)));
            }
        }
        // Take the earliest time, since a group may apply its part of a transaction long after the decision.
        self.raised(wall_ms, times().min().unwrap_or(0))
    }

    /// The date, raised to the earliest that `floor` allows if it is clearly below that.
    fn raised(&self, date_ms: u64, time_ms: u64) -> u64 {
        let lowest_ms = self.floor.map_or(0, |floor| date(time_ms, floor));
        if lowest_ms > date_ms.saturating_add(JITTER_MS) {
            lowest_ms
        } else {
            date_ms
        }
    }
}
