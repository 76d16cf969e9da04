//! The trend of one kind of work's backlog: how fast it changes, when it will be gone, and since when it has grown.

use std::collections::VecDeque;

use crate::base::time::Time;
use crate::protocol::work::Work;

/// The backlog is sampled this often, in milliseconds.
const SAMPLE_MS: u64 = 5_000;
/// The trend is taken over so many samples.
const SAMPLES_MAX: usize = 24;
/// A backlog grows if its low in each span of this length is above that of the span before, in milliseconds. Work that
/// goes in rounds lets its backlog rise and fall, and a round of tombstone GC fits into a span.
const SPAN_MS: u64 = 5 * 60 * 1_000;
/// A backlog that has gained fewer records does not count as growing.
const GROWTH_RECORDS_MIN: u64 = 10_000;

/// What a kind of work has left to do, for operators.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct WorkBacklog {
    /// The records left, as the work estimates them.
    pub records: u64,
    /// By how many records it has changed in a second, over the last two minutes.
    pub records_per_second: i64,
    /// When it will be gone at that rate; `None` unless it shrinks.
    pub seconds_left: Option<u64>,
    /// `None` unless it grows.
    pub growing_since: Option<Time>,
    /// For how long its oldest record has been due; 0 unless the work knows that.
    pub lag_ms: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Sample {
    at: Time,
    records: u64,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Trend {
    /// All of the work exists when it starts, so a rise of the backlog only means that the estimate is improving.
    is_finite: bool,
    records: u64,
    lag_ms: u64,
    /// Since the backlog was last empty or its pace was changed, the oldest first.
    samples: VecDeque<Sample>,
    /// When this span began, and the lowest backlog in it.
    span: Option<Sample>,
    /// The lowest backlog in the span before.
    low_before: Option<u64>,
    /// The baseline from which growth is measured: the last sample at which the backlog was found not to grow.
    level: Option<Sample>,
}

impl Trend {
    pub(super) fn of(work: Work) -> Self {
        Self {
            is_finite: work == Work::Transfers,
            ..Self::default()
        }
    }

    pub(crate) fn set(&mut self, records: u64) {
        if records == 0 {
            *self = Self {
                is_finite: self.is_finite,
                ..Self::default()
            };
        }
        if self.is_finite && self.samples.front().is_some_and(|first| records > first.records) {
            self.restart();
        }
        self.records = records;
    }

    pub(crate) fn set_lag_ms(&mut self, lag_ms: u64) {
        self.lag_ms = lag_ms;
    }

    /// Forgets the samples, which say nothing of the pace from now on. Since when the backlog has grown stays known.
    pub(super) fn restart(&mut self) {
        self.samples.clear();
    }

    /// Takes the samples that are due.
    pub(super) fn advance(&mut self, now: Time) {
        if self.records == 0 {
            return;
        }
        let sample = Sample {
            at: now,
            records: self.records,
        };
        if self.samples.back().is_none_or(|last| last.at.plus_ms(SAMPLE_MS) <= now) {
            self.samples.push_back(sample);
        }
        if self.samples.len() > SAMPLES_MAX {
            self.samples.pop_front();
        }
        self.level.get_or_insert(sample);
        let span = self.span.get_or_insert(sample);
        span.records = span.records.min(sample.records);
        if span.at.plus_ms(SPAN_MS) <= now {
            if self.low_before.is_some_and(|before| span.records <= before) {
                self.level = Some(sample);
            }
            self.low_before = Some(span.records);
            *span = sample;
        }
    }

    /// For how many spans the backlog has grown. The first one has none to be compared with.
    pub(super) fn spans_of_growth(&self, now: Time) -> u64 {
        let spans = self.growing_since().map_or(0, |since| since.ms_until(now) / SPAN_MS);
        spans.saturating_sub(1)
    }

    fn growing_since(&self) -> Option<Time> {
        let has_grown = |level: &Sample| self.records >= level.records.saturating_add(GROWTH_RECORDS_MIN);
        self.level.filter(has_grown).map(|level| level.at)
    }

    /// True if the backlog's net loss exceeds the sum of its gains between samples. A level backlog merely goes up and
    /// down.
    fn falls_steadily(&self) -> bool {
        let records = || self.samples.iter().map(|sample| sample.records).chain([self.records]);
        let steps = records().zip(records().skip(1));
        let gained = steps.fold(0_u64, |sum, (before, after)| {
            sum.saturating_add(after.saturating_sub(before))
        });
        records()
            .next()
            .is_some_and(|first| first.saturating_sub(self.records) > gained)
    }

    pub(crate) fn backlog(&self, now: Time) -> WorkBacklog {
        let first = self.samples.front().filter(|first| first.at.ms_until(now) >= 1_000);
        let slope = first.map_or(0.0, |first| {
            (self.records as f64 - first.records as f64) * 1_000.0 / first.at.ms_until(now) as f64
        });
        let is_shrinking = slope < 0.0 && (self.is_finite || self.falls_steadily());
        WorkBacklog {
            records: self.records,
            records_per_second: slope.round() as i64,
            seconds_left: is_shrinking.then(|| (self.records as f64 / -slope).ceil() as u64),
            growing_since: self.growing_since(),
            lag_ms: self.lag_ms,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The backlog after so many seconds, in each of which it has these records.
    fn after(seconds: u64, records: impl Fn(u64) -> u64) -> WorkBacklog {
        after_in(Trend::default(), seconds, records)
    }

    fn after_in(mut trend: Trend, seconds: u64, records: impl Fn(u64) -> u64) -> WorkBacklog {
        for second in 0..=seconds {
            trend.set(records(second));
            trend.advance(Time(second * 1_000_000));
        }
        trend.backlog(Time(seconds * 1_000_000))
    }

    #[test]
    fn a_backlog_that_shrinks_says_when_it_will_be_gone() {
        let backlog = after(110, |second| if second < 100 { 0 } else { 200_000 - 1_000 * second });
        let expected = WorkBacklog {
            records: 90_000,
            records_per_second: -1_000,
            seconds_left: Some(90),
            ..WorkBacklog::default()
        };
        assert_eq!(backlog, expected);
    }

    #[test]
    fn a_transfer_whose_size_is_being_learnt_does_not_seem_to_grow() {
        let estimate = |second: u64| (100 + 40_000 * second).min(103_000 - 1_000 * second);
        let at = |second| after_in(Trend::of(Work::Transfers), second, estimate);
        assert_eq!(
            [1, 2, 3, 4, 9].map(|second| at(second).records_per_second),
            [0, 0, 0, -1_000, -1_000]
        );
        assert_eq!(at(9).seconds_left, Some(94));
    }

    #[test]
    fn a_backlog_that_goes_up_and_down_has_no_time_left() {
        let backlog = after(299, |second| 115_000 - second % 30 * 1_000);
        assert!(
            backlog.records_per_second < 0 && backlog.seconds_left.is_none(),
            "{backlog:?}"
        );
    }

    #[test]
    fn rounds_hide_no_growth_and_feign_none() {
        let round = |second: u64| 1 + second % 185 * 1_000;
        let growing = after(3_700, |second| round(second) + 100 * second);
        assert_eq!(growing.growing_since, Some(Time(0)));
        for seconds in [3_600, 3_699, 3_800] {
            let since = after(seconds, round).growing_since;
            assert!(since.is_none_or(|since| since.0 >= 3_000 * 1_000_000), "{since:?}");
        }
    }
}
