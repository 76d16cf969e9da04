//! The last ten minutes of requests, second by second, for `/v1/stats`. A sample is the difference between two readings
//! of the counters that `/metrics` has, so a request pays nothing for it.

use std::collections::VecDeque;

use torc_frontends::http::api::{SAMPLES_MAX, Sample};
use torc_frontends::requests::Verdict;

use crate::shell::measures::requests::Totals;

#[derive(Debug, Default)]
pub struct History {
    /// The counters at the last sample.
    before: Totals,
    samples: VecDeque<Sample>,
}

impl History {
    pub fn add(&mut self, at: u64, total: Totals) {
        // Clients tell samples apart by their second. If the clock was set back, those from its future must go.
        while self.samples.pop_back_if(|last| last.at >= at).is_some() {}
        let before = std::mem::replace(&mut self.before, total);
        let since = |verdict: Verdict| total.verdicts[verdict as usize] - before.verdicts[verdict as usize];
        let counts = total.latency.counts.iter().zip(before.latency.counts);
        let mut latency = Vec::from_iter(counts.map(|(now, before)| now - before));
        while latency.pop_if(|count| *count == 0).is_some() {}
        if self.samples.len() == SAMPLES_MAX {
            self.samples.pop_front();
        }
        self.samples.push_back(Sample {
            at,
            requests: Verdict::ALL.into_iter().map(since).sum(),
            refused: since(Verdict::Refused),
            failed: since(Verdict::Failed),
            unknown: since(Verdict::Unknown),
            latency,
        });
    }

    pub fn newest(&self, count: usize) -> Vec<Sample> {
        let first = self.samples.len().saturating_sub(count);
        self.samples.range(first..).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seconds(history: &History, count: usize) -> Vec<u64> {
        history.newest(count).iter().map(|sample| sample.at).collect()
    }

    #[test]
    fn a_sample_has_what_came_since_the_one_before() {
        let mut history = History::default();
        let mut total = Totals {
            verdicts: [7, 0, 1, 0],
            ..Totals::default()
        };
        total.latency.counts[5] = 8;
        history.add(1, total);
        total.verdicts = [10, 4, 3, 1];
        total.latency.counts[2] = 10;
        history.add(2, total);
        let expected = Sample {
            at: 2,
            requests: 10,
            refused: 4,
            failed: 2,
            unknown: 1,
            latency: vec![0, 0, 10],
        };
        assert_eq!(history.newest(1), [expected]);
    }

    #[test]
    fn ten_minutes_are_kept_and_stay_in_order_when_the_clock_goes_back() {
        let mut history = History::default();
        (1..=700).for_each(|at| history.add(at, Totals::default()));
        assert_eq!(seconds(&history, 1_000), Vec::from_iter(101..=700));
        history.add(690, Totals::default());
        assert_eq!(seconds(&history, 3), [688, 689, 690]);
    }
}
