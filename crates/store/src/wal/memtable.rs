//! The memtable: the *names* (storage keys) written to one WAL segment, in table order, each with the *extent*
//! (position and length) of its latest value in the segment.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};

use smallvec::SmallVec;
use twox_hash::XxHash3_64;

use crate::base::allocation::allocated_bytes;
use crate::base::ranges::sort_prefix;
use crate::wal::format::Extent;

/// Names up to this length are stored inline, as in `RecordKey`.
const IN_PLACE_BYTES: usize = 40;
/// The memory of an entry, not counting a name that is too long to be inline: 80 bytes, in B-tree nodes that are a
/// third empty.
const ENTRY_BYTES: usize = 128;
/// A sample that exceeds this many names is halved.
const SAMPLE_MAX: usize = 256;

/// The filter has a word for this many names, so it passes about one absent name in a hundred.
const NAMES_PER_WORD: usize = 4;
/// The most names for which a filter is sized. A segment of very short records may have more; its filter then passes
/// more absent names.
const NAMES_MAX: usize = 1 << 20;

/// The storage key of a record, or of a piece of the node's metadata.
pub(crate) type Name = SmallVec<[u8; IN_PLACE_BYTES]>;

/// The map's key for a name: its first sixteen bytes as a number that sorts the same, and then the name. Those bytes
/// include the hash of a record's key, so a search mostly compares numbers.
fn ranked(name: &[u8]) -> (u128, Name) {
    (sort_prefix(name), Name::from_slice(name))
}

#[derive(Debug, Default)]
pub(crate) struct Memtable {
    extents: BTreeMap<(u128, Name), Extent>,
    /// A blocked Bloom filter of the names, or empty. Most look-ups are for absent names, and the filter answers those
    /// with one memory access where the tree needs six.
    filter: Vec<u64>,
    /// Roughly how much memory the entries take.
    pub bytes: usize,
    /// How many of the entries are removals.
    pub removals: usize,
    /// About one of every `1 << halvings` names.
    sample: Vec<Name>,
    halvings: u32,
}

/// Some of a memtable's names, chosen by their hashes.
pub(crate) struct Sample {
    pub names: Vec<Name>,
    /// How many names of the memtable each of these stands for.
    pub weight: u64,
}

impl Memtable {
    /// An empty memtable, with a Bloom filter sized for `bytes_max` of entries.
    pub(crate) fn filtered(bytes_max: usize) -> Self {
        Self {
            filter: vec![0; (bytes_max / ENTRY_BYTES).min(NAMES_MAX) / NAMES_PER_WORD],
            ..Self::default()
        }
    }

    /// Sets a name's latest extent.
    pub(crate) fn insert(&mut self, name: &[u8], extent: Extent) {
        self.removals += usize::from(extent.is_removal());
        if let Some(before) = self.extents.insert(ranked(name), extent) {
            self.removals -= usize::from(before.is_removal());
            return;
        }
        if let Some((word, bits)) = self.in_filter(name) {
            self.filter[word] |= bits;
        }
        self.bytes += ENTRY_BYTES;
        if name.len() > IN_PLACE_BYTES {
            self.bytes += allocated_bytes(name.len());
        }
        if self.is_sampled(name) {
            self.sample.push(Name::from_slice(name));
        }
        if self.sample.len() > SAMPLE_MAX {
            self.halvings += 1;
            let mut sample = std::mem::take(&mut self.sample);
            sample.retain(|name| self.is_sampled(name));
            self.sample = sample;
        }
    }

    /// The index of the name's word in the Bloom filter, and the name's bits in that word. `None` without a filter.
    fn in_filter(&self, name: &[u8]) -> Option<(usize, u64)> {
        let hash = XxHash3_64::oneshot(name);
        let word = ((hash >> 32) as usize).checked_rem(self.filter.len())?;
        Some((word, (0..4).fold(0, |bits, at| bits | 1 << (hash >> (6 * at) & 63))))
    }

    /// The sample is chosen by hash, not by count, since commits write their kinds of records in a fixed order.
    fn is_sampled(&self, name: &[u8]) -> bool {
        XxHash3_64::oneshot(name).trailing_zeros() >= self.halvings
    }

    pub(crate) fn sample(&self) -> Sample {
        Sample {
            names: self.sample.clone(),
            weight: 1 << self.halvings,
        }
    }

    pub(crate) fn get(&self, name: &[u8]) -> Option<Extent> {
        if self
            .in_filter(name)
            .is_some_and(|(word, bits)| self.filter[word] & bits != bits)
        {
            return None;
        }
        self.extents.get(&ranked(name)).copied()
    }

    /// The entries from `name` on, in order.
    pub(crate) fn from<'a>(&'a self, name: &[u8]) -> impl Iterator<Item = (&'a Name, Extent)> + use<'a> {
        let extents = self.extents.range(ranked(name)..);
        extents.map(|((_, name), extent)| (name, *extent))
    }

    /// The names below `end`, the highest first.
    pub(crate) fn below<'a>(&'a self, end: Option<&[u8]>) -> impl Iterator<Item = (&'a Name, Extent)> + use<'a> {
        let extents = self
            .extents
            .range((Unbounded, end.map_or(Unbounded, |end| Excluded(ranked(end)))));
        extents.rev().map(|((_, name), extent)| (name, *extent))
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::wal::format::Position;

    /// Short names, and names whose common prefix is longer than the sixteen bytes that a search compares first.
    fn name() -> impl Strategy<Value = Vec<u8>> {
        let tail = vec(prop_oneof![Just(0_u8), Just(1), Just(255)], 0..4);
        (0_usize..18, tail).prop_map(|(alike, tail)| [vec![7; alike], tail].concat())
    }

    proptest! {
        #[test]
        fn names_are_found_in_order_with_their_last_place(written in vec(name(), 0..60), from in name()) {
            let (mut names, mut model) = (Memtable::filtered(40 * ENTRY_BYTES), BTreeMap::new());
            for (length, name) in written.iter().enumerate() {
                let extent = Extent::stored(Position::first_of(1), length as u32);
                names.insert(name, extent);
                model.insert(name.clone(), extent);
            }
            prop_assert_eq!(names.bytes, model.len() * ENTRY_BYTES);
            prop_assert_eq!(names.removals, model.values().filter(|extent| extent.is_removal()).count());
            prop_assert!(model.iter().all(|(name, extent)| names.get(name) == Some(*extent)));
            prop_assert_eq!(names.get(&from), model.get(&from).copied());
            let below = names.below(Some(&from)).map(|(name, _)| &name[..]);
            prop_assert!(below.eq(model.keys().rev().filter(|name| **name < from).map(|name| &name[..])));
            let found: Vec<_> = names.from(&from).map(|(name, extent)| (name.to_vec(), extent)).collect();
            let expected: Vec<_> = model.range(from..).map(|(name, extent)| (name.clone(), *extent)).collect();
            prop_assert_eq!(found, expected);
        }
    }
}
