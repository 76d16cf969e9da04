//! Hash slots: the units in which the groups of a split bucket share out its keys, and in which transactions lock them.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::sync::LazyLock;

use serde::{Deserialize, Serialize};

pub const SLOTS: u16 = 1 << 14;

/// The slot of a key, as the Redis Cluster specification defines it: CRC-16/XMODEM of the key, or of what is between
/// its first braces.
#[inline]
pub fn slot_of(key: &[u8]) -> u16 {
    let (sum, has_brace) = crc(key);
    if has_brace && let Some(tag) = tag_in(key) {
        return crc(tag).0 % SLOTS;
    }
    sum % SLOTS
}

/// What is between a key's first braces, unless that is empty.
#[cold]
pub(crate) fn tag_in(key: &[u8]) -> Option<&[u8]> {
    let rest = key.splitn(2, |byte| *byte == b'{').nth(1)?;
    Some(&rest[..rest.iter().position(|byte| *byte == b'}')?]).filter(|tag| !tag.is_empty())
}

/// `CRC_TABLES[n][byte]` is the CRC of that byte followed by `n` zeros.
static CRC_TABLES: [[u16; 256]; 8] = {
    let mut tables = [[0; 256]; 8];
    let mut byte = 0;
    while byte < 256 {
        let mut sum = (byte as u16) << 8;
        let mut bit = 0;
        while bit < 64 {
            sum = (sum << 1) ^ ((sum >> 15) * 0x1021);
            tables[bit / 8][byte] = sum;
            bit += 1;
        }
        byte += 1;
    }
    tables
};

/// The CRC, eight bytes at a time, and whether there is an opening brace. Every command computes this several times.
#[inline]
fn crc(bytes: &[u8]) -> (u16, bool) {
    const ONES: u64 = u64::MAX / 255;
    let (words, rest) = bytes.as_chunks::<8>();
    let mut sum = 0_u16;
    let mut braces = 0;
    for word in words {
        let others = u64::from_ne_bytes(*word) ^ (ONES * u64::from(b'{'));
        braces |= others.wrapping_sub(ONES) & !others & (ONES << 7);
        let [high, low] = sum.to_be_bytes();
        let mut word = *word;
        word[0] ^= high;
        word[1] ^= low;
        sum = (0..8).fold(0, |sum, at| sum ^ CRC_TABLES[7 - at][usize::from(word[at])]);
    }
    for &byte in rest {
        braces |= u64::from(byte == b'{');
        sum = (sum << 8) ^ CRC_TABLES[0][usize::from((sum >> 8) as u8 ^ byte)];
    }
    (sum, braces != 0)
}

/// A hash tag, with its braces, that puts a key into this slot.
pub fn tag_of(slot: u16) -> [u8; 4] {
    /// Four pairs of bytes lead to each slot. The lowest is written last, and so is used.
    static TAGS: LazyLock<Vec<[u8; 4]>> = LazyLock::new(|| {
        let mut tags = vec![[0; 4]; SLOTS.into()];
        let all = (0..=u16::MAX)
            .rev()
            .map(|number| [b'{', (number >> 8) as u8, number as u8, b'}']);
        for tag in all.filter(|tag| !tag[1..3].contains(&b'}')) {
            tags[usize::from(slot_of(&tag))] = tag;
        }
        tags
    });
    TAGS[usize::from(slot)]
}

/// The slot that divides these amounts most evenly: it is the first of the upper side. `None` if even then one side
/// would have less than one part in `share_min`.
pub(crate) fn halving_slot(amounts: &BTreeMap<u16, u64>, share_min: u64) -> Option<u16> {
    let total = amounts.values().sum::<u64>();
    let mut below = 0;
    let smaller_side = |(&slot, &amount): (&u16, &u64)| {
        let side = below.min(total - below);
        below += amount;
        (side, slot)
    };
    let (side, slot) = amounts.iter().map(smaller_side).max()?;
    (side > 0 && side >= total / share_min).then_some(slot)
}

/// The slots from `first` up to `end`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlotRange {
    pub first: u16,
    pub end: u16,
}

impl SlotRange {
    pub const ALL: Self = Self { first: 0, end: SLOTS };

    #[inline]
    pub fn contains(self, slot: u16) -> bool {
        (self.first..self.end).contains(&slot)
    }

    pub fn covers(self, other: Self) -> bool {
        self.first <= other.first && other.end <= self.end
    }

    pub fn len(self) -> u16 {
        self.end.saturating_sub(self.first)
    }

    #[inline]
    pub fn is_empty(self) -> bool {
        self.first >= self.end
    }

    /// True if the range is not empty, and has only slots that exist.
    pub fn is_valid(self) -> bool {
        !self.is_empty() && self.end <= SLOTS
    }

    pub(crate) fn indexes(self) -> Range<usize> {
        self.first.into()..self.end.into()
    }
}

/// As Redis Cluster writes it: the first slot and the last.
impl fmt::Display for SlotRange {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}-{}", self.first, self.end.saturating_sub(1))
    }
}

/// A set of slots, as ascending ranges that don't touch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SlotSet(Vec<SlotRange>);

impl SlotSet {
    pub(crate) fn ranges(&self) -> &[SlotRange] {
        &self.0
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = u16> {
        self.0.iter().flat_map(|range| range.first..range.end)
    }

    pub(crate) fn is_all(&self) -> bool {
        self.0 == [SlotRange::ALL]
    }

    /// The smallest range that has them all.
    pub(crate) fn bounds(&self) -> SlotRange {
        let ends = self.0.first().zip(self.0.last());
        ends.map_or_else(SlotRange::default, |(low, high)| SlotRange { end: high.end, ..*low })
    }

    /// The range that has this slot.
    pub(crate) fn around(&self, slot: u16) -> Option<SlotRange> {
        let range = self.0.get(self.0.partition_point(|range| range.end <= slot))?;
        range.contains(slot).then_some(*range)
    }

    pub(crate) fn within(&self, bounds: SlotRange) -> Self {
        let from = self.0.partition_point(|range| range.end <= bounds.first);
        let inside = self.0[from..].iter().take_while(|range| range.first < bounds.end);
        let cut = |range: &SlotRange| SlotRange {
            first: range.first.max(bounds.first),
            end: range.end.min(bounds.end),
        };
        Self(inside.map(cut).collect())
    }

    /// The lowest slot that both have.
    pub(crate) fn first_shared(&self, other: &Self) -> Option<u16> {
        self.0.iter().find_map(|range| {
            let next = other.0.get(other.0.partition_point(|next| next.end <= range.first))?;
            (next.first < range.end).then(|| next.first.max(range.first))
        })
    }

    /// True if the ranges are valid, ascending and don't touch. It checks sets that another node has sent.
    pub(crate) fn is_valid(&self) -> bool {
        let is_ordered = self.0.windows(2).all(|pair| pair[0].end < pair[1].first);
        is_ordered && !self.0.is_empty() && self.0.iter().all(|range| range.is_valid())
    }
}

impl From<SlotRange> for SlotSet {
    fn from(range: SlotRange) -> Self {
        Self(vec![range])
    }
}

impl FromIterator<u16> for SlotSet {
    fn from_iter<I: IntoIterator<Item = u16>>(slots: I) -> Self {
        let mut sorted = Vec::from_iter(slots);
        let mut ranges = Vec::<SlotRange>::new();
        sorted.sort_unstable();
        for first in sorted {
            match ranges.last_mut() {
                Some(last) if first <= last.end => last.end = first + 1,
                _ => ranges.push(SlotRange { first, end: first + 1 }),
            }
        }
        Self(ranges)
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::btree_set;
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn keys_have_the_slots_that_redis_cluster_gives_them() {
        assert_eq!(slot_of(b"123456789"), 0x31c3);
        assert_eq!(slot_of(b"a{123456789}b{c}"), 0x31c3);
        assert_ne!(slot_of(b"{}{123456789}"), 0x31c3);
    }

    #[test]
    fn every_slot_has_a_tag() {
        let mut is_found = vec![false; SLOTS.into()];
        let pairs = (0..=u16::MAX)
            .map(u16::to_be_bytes)
            .filter(|pair| !pair.contains(&b'}'));
        pairs.for_each(|[a, b]| is_found[usize::from(slot_of(&[b'{', a, b, b'}']))] = true);
        assert!(!is_found.contains(&false));
        assert!((0..SLOTS).all(|slot| slot_of(&[b"key", &tag_of(slot)[..]].concat()) == slot));
    }

    proptest! {
        #[test]
        fn the_slot_is_the_crc_of_the_tag_bit_by_bit(key in "[a{}\u{fb}]{0,20}") {
            let step = |sum: u16, _| (sum << 1) ^ ((sum >> 15) * 0x1021);
            let hashed = tag_in(key.as_bytes()).unwrap_or(key.as_bytes());
            let sum = hashed.iter().fold(0, |sum, byte| (0..8).fold(sum ^ (u16::from(*byte) << 8), step));
            prop_assert_eq!(slot_of(key.as_bytes()), sum % SLOTS);
        }

        #[test]
        fn sets_behave_as_sets(a in btree_set(0_u16..40, 1..20), b in btree_set(0_u16..40, 1..20), first in 0_u16..40) {
            let [ranges, others] = [&a, &b].map(|set| SlotSet::from_iter(set.iter().chain(set).copied()));
            prop_assert!(ranges.is_valid() && ranges.iter().eq(a.iter().copied()));
            prop_assert_eq!(ranges.first_shared(&others), a.intersection(&b).next().copied());
            prop_assert_eq!(ranges.around(first).is_some(), a.contains(&first));
            let cut = ranges.within(SlotRange { first, end: first + 9 });
            prop_assert!(cut.iter().eq(a.range(first..first + 9).copied()));
        }
    }
}
