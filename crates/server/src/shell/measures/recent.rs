//! Rates of the last 10 to 20 seconds, for a bounded number of names.

use std::collections::BTreeMap;

use torc_core::base::time::Time;

/// The time that one window covers, in milliseconds.
const WINDOW_MS: u64 = 10_000;
/// A window has at most so many names. When it is full, its less busy half is dropped.
const NAMES_MAX: usize = 2_048;

/// `N` counts for each name, of which the first tells how busy that is.
#[derive(Debug)]
pub struct Recent<K, const N: usize> {
    younger: BTreeMap<K, [u64; N]>,
    older: BTreeMap<K, [u64; N]>,
    /// When the younger window began, and the older.
    begun: Time,
    older_begun: Time,
}

impl<K, const N: usize> Default for Recent<K, N> {
    fn default() -> Self {
        Self {
            younger: BTreeMap::new(),
            older: BTreeMap::new(),
            begun: Time(0),
            older_begun: Time(0),
        }
    }
}

impl<K: Ord + Clone, const N: usize> Recent<K, N> {
    pub fn add(&mut self, name: K, counts: [u64; N], now: Time) {
        self.pass_to(now);
        if self.younger.len() >= NAMES_MAX && !self.younger.contains_key(&name) {
            let mut all = Vec::from_iter(std::mem::take(&mut self.younger));
            all.sort_by_key(|(_, counts)| counts[0]);
            self.younger.extend(all.into_iter().skip(NAMES_MAX / 2));
        }
        let sums = self.younger.entry(name).or_insert([0; N]);
        sums.iter_mut().zip(counts).for_each(|(sum, count)| *sum += count);
    }

    /// Each name's counts in a second.
    pub fn rates(&mut self, now: Time) -> BTreeMap<K, [f64; N]> {
        self.pass_to(now);
        let seconds = self.older_begun.ms_until(now).max(1_000) as f64 / 1e3;
        let mut rates = BTreeMap::new();
        for (name, counts) in self.older.iter().chain(&self.younger) {
            let sums = rates.entry(name.clone()).or_insert([0.0; N]);
            sums.iter_mut()
                .zip(counts)
                .for_each(|(sum, count)| *sum += *count as f64 / seconds);
        }
        rates
    }

    fn pass_to(&mut self, now: Time) {
        while now >= self.begun.plus_ms(WINDOW_MS) {
            self.older = std::mem::take(&mut self.younger);
            self.older_begun = self.begun;
            self.begun = self.begun.plus_ms(WINDOW_MS);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Time {
        Time(0).plus_ms(seconds * 1_000)
    }

    #[test]
    fn a_steady_rate_shows_until_two_windows_have_passed() {
        let mut recent = Recent::default();
        (0..35).for_each(|second| recent.add("app", [100], at(second)));
        assert_eq!(recent.rates(at(35))["app"], [100.0]);
        assert!(recent.rates(at(50)).is_empty());
    }

    #[test]
    fn a_busy_name_outlasts_a_flood_of_others() {
        let mut recent = Recent::default();
        recent.add(0, [50], at(1));
        (1..100_000).for_each(|name| recent.add(name, [1], at(1)));
        let rates = recent.rates(at(5));
        assert_eq!((rates[&0], rates.len() <= NAMES_MAX), ([10.0], true));
    }
}
