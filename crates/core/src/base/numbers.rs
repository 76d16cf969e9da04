//! Interval set for sequence numbers. They are drawn in order and so mostly lie together, and the set is stored as
//! ranges.

use std::collections::BTreeMap;

#[derive(Clone, Debug, Default)]
pub(crate) struct Numbers {
    /// First and last of each range; ranges neither meet nor touch.
    ranges: BTreeMap<u64, u64>,
}

impl Numbers {
    /// Adds a number; false if it was there already.
    pub(crate) fn insert(&mut self, number: u64) -> bool {
        if self.contains(number) {
            return false;
        }
        let mut first = number;
        let mut last = number;
        if let Some(&end) = number.checked_add(1).and_then(|next| self.ranges.get(&next)) {
            self.ranges.remove(&(number + 1));
            last = end;
        }
        let before = self.ranges.range(..number).next_back();
        if let Some((&start, _)) = before.filter(|range| range.1 + 1 == number) {
            first = start;
        }
        self.ranges.insert(first, last);
        true
    }

    /// Adds what is missing in the lowest gap of fewer than `width_max` numbers, or in the lowest of all if none is so
    /// narrow.
    pub(crate) fn close_lowest_gap(&mut self, width_max: u64) {
        let gaps = || self.ranges.iter().zip(self.ranges.iter().skip(1));
        let narrow = gaps().find(|(below, above)| above.0 - below.1 <= width_max);
        if let Some(((&first, _), (&second, &last))) = narrow.or_else(|| gaps().next()) {
            self.ranges.remove(&second);
            self.ranges.insert(first, last);
        }
    }

    #[must_use]
    pub(crate) fn contains(&self, number: u64) -> bool {
        let below = self.ranges.range(..=number).next_back();
        below.is_some_and(|range| *range.1 >= number)
    }

    /// How many ranges it takes to write the set down.
    #[must_use]
    pub(crate) fn ranges(&self) -> usize {
        self.ranges.len()
    }

    #[must_use]
    pub(crate) fn is_empty(&self) -> bool {
        self.ranges.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn it_holds_what_a_set_would_hold_in_as_few_ranges(drawn in prop::collection::vec(0_u64..40, 0..60)) {
            let mut numbers = Numbers::default();
            let mut model = BTreeSet::new();
            for number in drawn {
                prop_assert_eq!(numbers.insert(number), model.insert(number));
            }
            for number in 0..42 {
                prop_assert_eq!(numbers.contains(number), model.contains(&number));
            }
            let starts = model.iter().filter(|number| **number == 0 || !model.contains(&(**number - 1)));
            prop_assert_eq!(numbers.ranges(), starts.count());
        }
    }

    #[test]
    fn the_lowest_gap_is_closed_first() {
        let mut numbers = Numbers::default();
        for number in [1, 5, 9] {
            numbers.insert(number);
        }
        numbers.close_lowest_gap(10);
        assert_eq!(numbers.ranges(), 2);
        assert!((1..=5).all(|number| numbers.contains(number)) && !numbers.contains(6));
    }

    #[test]
    fn a_wide_gap_is_closed_only_if_there_is_no_other() {
        let mut numbers = Numbers::default();
        for number in [1, 500, 503] {
            numbers.insert(number);
        }
        numbers.close_lowest_gap(10);
        assert!(numbers.contains(501) && !numbers.contains(2));
        numbers.close_lowest_gap(10);
        assert!(numbers.contains(2) && numbers.ranges() == 1);
    }
}
