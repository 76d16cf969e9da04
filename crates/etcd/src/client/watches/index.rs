//! Finds the watches of a key. Most watch one key or a prefix, and those are found without a look at the others.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::client::watches::events::EventPage;
use crate::protocol::keys::KeyRange;

#[derive(Debug)]
pub(super) struct Index<T> {
    keys: BTreeMap<Bytes, BTreeSet<T>>,
    /// By the length of the prefix first, since a key is looked up once for each length.
    prefixes: BTreeMap<usize, BTreeMap<Bytes, BTreeSet<T>>>,
    others: BTreeMap<T, KeyRange>,
}

impl<T> Default for Index<T> {
    fn default() -> Self {
        Self {
            keys: BTreeMap::new(),
            prefixes: BTreeMap::new(),
            others: BTreeMap::new(),
        }
    }
}

impl<T: Copy + Ord> Index<T> {
    pub(super) fn add(&mut self, range: &KeyRange, watch: T) {
        if range.is_single() {
            self.keys.entry(range.start.clone()).or_default().insert(watch);
        } else if range.is_prefix() {
            let of_length = self.prefixes.entry(range.start.len()).or_default();
            of_length.entry(range.start.clone()).or_default().insert(watch);
        } else {
            self.others.insert(watch, range.clone());
        }
    }

    pub(super) fn remove(&mut self, range: &KeyRange, watch: T) {
        let remove_from = |watches: &mut BTreeMap<Bytes, BTreeSet<T>>| {
            if (watches.get_mut(&range.start)).is_some_and(|same| same.remove(&watch) && same.is_empty()) {
                watches.remove(&range.start);
            }
        };
        if range.is_single() {
            remove_from(&mut self.keys);
        } else if self.others.remove(&watch).is_none()
            && let Some(of_length) = self.prefixes.get_mut(&range.start.len())
        {
            remove_from(of_length);
            if of_length.is_empty() {
                self.prefixes.remove(&range.start.len());
            }
        }
    }

    /// The watches with an event in these pages, in order. Watches of the same keys are found together.
    pub(super) fn watches_of(&self, pages: &[EventPage]) -> Vec<T> {
        let mut groups = BTreeMap::new();
        for key in pages.iter().flat_map(|page| &page.events).map(|event| &event.key) {
            groups.extend(self.keys.get_key_value(key).map(|(key, same)| ((key, false), same)));
            let of_lengths = self.prefixes.range(..=key.len());
            let of_prefixes = of_lengths.filter_map(|(length, watches)| watches.get_key_value(&key[..*length]));
            groups.extend(of_prefixes.map(|(prefix, same)| ((prefix, true), same)));
        }
        let has_event = |range: &KeyRange| pages.iter().any(|page| !page.of_keys(range).is_empty());
        let others = self.others.iter().filter(|(_, range)| has_event(range));
        let mut watches = Vec::from_iter(
            groups
                .into_values()
                .flatten()
                .chain(others.map(|(watch, _)| watch))
                .copied(),
        );
        watches.sort_unstable();
        watches
    }
}
