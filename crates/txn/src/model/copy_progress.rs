//! Estimates how many records a copy of a group has yet to send. A copy goes in the order of the names: the root (the
//! group's counters) comes early, then collections' elements and keys' main records (heads) by their hashes, and then
//! the expiry index.

use bytes::Bytes;

use crate::model::head::Head;
use crate::model::names::{self, PLACES};
use crate::model::root::Root;

/// What a copy has sent so far, and what the group has in all.
#[derive(Clone, Debug, Default)]
pub struct CopyProgress {
    generation: u16,
    keys: u64,
    /// The group's size, if the group counts it. Otherwise elements are estimated from how far their hashes have come.
    bytes: Option<u64>,
    has_expiries: bool,
    /// The records that count for the size, and their bytes.
    weighed: u64,
    weighed_bytes: u64,
    heads: u64,
    expiring_heads: u64,
    expiries: u64,
    /// Set while the copy is among the elements.
    element_place: Option<ElementPlace>,
}

#[derive(Clone, Copy, Debug)]
struct ElementPlace {
    /// The place (the hash in the name) of the last element, which all elements of its key share.
    place: u64,
    /// How many elements have lower places.
    below: u64,
}

impl CopyProgress {
    /// For a split, which copies neither the root nor expiries.
    pub(crate) fn of_slots(generation: u16, keys: u64, bytes: Option<u64>) -> Self {
        Self {
            generation,
            keys,
            bytes,
            ..Self::default()
        }
    }

    /// Counts a record that the copy has sent.
    pub fn pass(&mut self, name: &[u8], record: &Bytes) {
        if name == names::ROOT
            && let Some(root) = Root::decode(record)
        {
            *self = Self {
                has_expiries: true,
                ..Self::of_slots(root.generation(), root.keys, root.bytes)
            };
        } else if names::has_weight(name, self.generation) {
            let same = self
                .element_place
                .filter(|last| names::place_of_element(name) == Some(last.place));
            self.element_place = same.or(names::place_of_element(name).map(|place| ElementPlace {
                place,
                below: self.weighed,
            }));
            self.weighed += 1;
            self.weighed_bytes += (name.len() + record.len()) as u64;
            if names::is_head(name) {
                self.heads += 1;
                self.expiring_heads += u64::from(self.has_expiries && Head::has_expiry(record));
            }
        } else if names::is_expiry(name) && names::generation_of(name) == self.generation {
            self.expiries += 1;
        }
    }

    /// The estimate. It is 0 until the root has come, and rises when a kind of record shows for the first time.
    pub fn records_left(&self) -> u64 {
        let bytes = if self.weighed > 0 { self.bytes } else { None };
        let weighed_left = match bytes {
            Some(bytes) => scale(
                bytes.saturating_sub(self.weighed_bytes),
                self.weighed,
                self.weighed_bytes,
            ),
            None => {
                let elements = self.element_place.map_or(0, |ElementPlace { place, below }| {
                    scale(below, PLACES - place, place).saturating_sub(self.weighed - below)
                });
                elements.saturating_add(self.keys.saturating_sub(self.heads))
            }
        };
        let expiries = scale(self.expiring_heads, self.keys.max(self.heads), self.heads);
        weighed_left.saturating_add(expiries.saturating_sub(self.expiries))
    }
}

/// `number * part / whole`, or 0 if `whole` is 0.
pub(crate) fn scale(number: u64, part: u64, whole: u64) -> u64 {
    let scaled = (u128::from(number) * u128::from(part)).checked_div(whole.into());
    scaled.map_or(0, |scaled| scaled.try_into().unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::model::head::{Expiry, Kind};
    use crate::model::names::Name;

    const KEYS: u64 = 3_000;

    /// A group whose keys have `elements` elements each. Every other one expires.
    fn group(elements: u64, counts_bytes: bool) -> BTreeMap<Name, Bytes> {
        let mut root = Root::default();
        let mut records = BTreeMap::new();
        for id in 0..KEYS {
            let key = id.to_be_bytes();
            let head = Head {
                kind: Kind::Hash,
                revision: 1,
                renewal: None,
                expiry: (id % 2 == 0).then_some(Expiry { at_ms: id, wall_ms: id }),
                content_type: Bytes::new(),
                id: Some(id),
                body: Bytes::new(),
            };
            records.insert(Name::copy_from_slice(&root.head_name(&key)), head.encode(1, None));
            records.extend(head.expiry.map(|_| (names::expiry(1, id, &key), Bytes::new())));
            records.extend((0..elements).map(|at| (names::element(1, id, &[&at.to_be_bytes()]), "value".into())));
        }
        let weighed = records.iter().filter(|(name, _)| names::has_weight(name, 1));
        let bytes = weighed.map(|(name, record)| (name.len() + record.len()) as u64).sum();
        root.keys = KEYS;
        root.bytes = counts_bytes.then_some(bytes);
        records.insert(names::ROOT, root.encode());
        records
    }

    /// A backlog that rose for an hour would be reported to the operator as a problem.
    #[test]
    fn the_estimate_does_not_rise_within_one_large_collection() {
        let mut progress = CopyProgress::default();
        progress.pass(&names::ROOT, &Root::default().encode());
        for at in 0..100_u64 {
            progress.pass(&names::element(1, 7, &[&at.to_be_bytes()]), &Bytes::new());
            assert_eq!(progress.records_left(), 0);
        }
    }

    #[test]
    fn the_estimate_is_near_what_is_left_with_elements_and_expiries() {
        for (elements, counts_bytes) in [(0, false), (0, true), (20, false), (20, true)] {
            let records = group(elements, counts_bytes);
            let mut progress = CopyProgress::default();
            let all = records.len() as u64;
            for (passed, (name, record)) in (1..).zip(&records) {
                progress.pass(name, record);
                let error = progress.records_left().abs_diff(all - passed);
                assert!(
                    passed < all / 4 || error < all / 10,
                    "{elements}, {counts_bytes}: off by {error} after {passed} of {all}"
                );
            }
            assert_eq!(progress.records_left(), 0);
        }
    }
}
