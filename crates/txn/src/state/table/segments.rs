//! A hash table that grows one segment at a time, so that no rehash stalls the node. It uses linear hashing (Litwin,
//! 1980): as the table grows, its segments are split in turn.

use hashbrown::HashTable;

/// A segment is added for every so many items. Splitting one takes about 100 µs.
const SEGMENT_ITEMS: usize = 2_048;

pub(super) struct Segments<T> {
    /// Never empty.
    segments: Vec<HashTable<T>>,
    len: usize,
    /// What the segments have allocated.
    bytes: usize,
    /// The segment and the bucket that [`Self::visit_next`] comes to next.
    hand: Hand,
}

#[derive(Default)]
struct Hand {
    segment: usize,
    bucket: usize,
    /// How often it has passed the last segment.
    rounds: u64,
}

impl<T> Default for Segments<T> {
    fn default() -> Self {
        Self {
            segments: vec![HashTable::new()],
            len: 0,
            bytes: 0,
            hand: Hand::default(),
        }
    }
}

impl<T> Segments<T> {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// The memory of the buckets, full or empty.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// How many rounds the hand of the CLOCK has finished.
    pub(super) fn rounds(&self) -> u64 {
        self.hand.rounds
    }

    #[inline]
    pub(super) fn find(&self, hash: u64, is_wanted: impl FnMut(&T) -> bool) -> Option<&T> {
        self.segments[self.segment_of(hash)].find(hash, is_wanted)
    }

    #[inline]
    pub(super) fn find_mut(&mut self, hash: u64, is_wanted: impl FnMut(&T) -> bool) -> Option<&mut T> {
        let segment = self.segment_of(hash);
        self.segments[segment].find_mut(hash, is_wanted)
    }

    /// Adds an item that the table does not have.
    pub(super) fn insert(&mut self, hash: u64, item: T, hash_of: impl Fn(&T) -> u64) {
        self.change(self.segment_of(hash), |segment| {
            segment.insert_unique(hash, item, &hash_of);
        });
        if self.len > self.segments.len() * SEGMENT_ITEMS {
            self.split(&hash_of);
        }
    }

    /// Moves the hand of the CLOCK on by one bucket. If an item is there and `must_go` says so, it is removed.
    pub(super) fn visit_next(
        &mut self,
        must_go: impl FnOnce(&mut T) -> bool,
        hash_of: impl Fn(&T) -> u64,
    ) -> Option<T> {
        let Hand {
            segment,
            bucket,
            rounds,
        } = self.hand;
        if bucket >= self.segments[segment].num_buckets() {
            self.change(segment, |items| items.shrink_to(items.len() * 3 / 2, hash_of));
            let next = (segment + 1) % self.segments.len();
            self.hand = Hand {
                segment: next,
                bucket: 0,
                rounds: rounds + u64::from(next == 0),
            };
            return None;
        }
        self.hand.bucket += 1;
        let mut entry = self.segments[segment].get_bucket_entry(bucket).ok()?;
        must_go(entry.get_mut()).then(|| {
            self.len -= 1;
            entry.remove().0
        })
    }

    /// The segment is chosen by the middle bits of a hash, since a segment itself uses the lowest and the highest.
    #[inline]
    fn segment_of(&self, hash: u64) -> usize {
        let mask = self.segments.len().next_power_of_two() - 1;
        let segment = (hash >> 24) as usize & mask;
        if segment < self.segments.len() {
            segment
        } else {
            segment & (mask >> 1)
        }
    }

    /// Adds a segment, which takes over about half of the items of an older one.
    fn split(&mut self, hash_of: impl Fn(&T) -> u64) {
        let older = self.segments.len() - (1 << self.segments.len().ilog2());
        self.segments.push(HashTable::new());
        let items = self.change(older, std::mem::take);
        for half in [older, self.segments.len() - 1] {
            self.change(half, |segment| segment.reserve(items.len() / 2, &hash_of));
        }
        for item in items {
            let hash = hash_of(&item);
            self.change(self.segment_of(hash), |segment| {
                segment.insert_unique(hash, item, &hash_of);
            });
        }
    }

    /// Changes a segment, and keeps the table's length and memory up to date.
    fn change<R>(&mut self, segment: usize, change: impl FnOnce(&mut HashTable<T>) -> R) -> R {
        let segment = &mut self.segments[segment];
        let len = self.len - segment.len();
        let bytes = self.bytes - segment.allocation_size();
        let result = change(segment);
        self.len = len + segment.len();
        self.bytes = bytes + segment.allocation_size();
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::names::mixed;

    const ITEMS: u64 = 20 * SEGMENT_ITEMS as u64;

    fn filled() -> Segments<u64> {
        let mut table = Segments::default();
        (0..ITEMS).for_each(|item| table.insert(mixed(item), item, |item| mixed(*item)));
        table
    }

    #[test]
    fn every_item_is_found_after_many_splits_and_no_segment_is_large() {
        let table = filled();
        assert!((0..ITEMS).all(|item| table.find(mixed(item), |found| *found == item).is_some()));
        assert_eq!((table.len(), table.segments.len()), (ITEMS as usize, 20));
        assert!(table.segments.iter().all(|segment| segment.len() < 2 * SEGMENT_ITEMS));
    }

    #[test]
    fn the_hand_comes_to_every_item_and_frees_the_buckets_of_those_that_went() {
        let mut table = filled();
        let bytes = table.bytes();
        let buckets = table.segments.iter().map(HashTable::num_buckets);
        for _ in 0..buckets.sum::<usize>() + table.segments.len() {
            table.visit_next(|item| *item % 100 != 0, |item| mixed(*item));
        }
        let kept = (0..ITEMS).filter(|item| table.find(mixed(*item), |found| found == item).is_some());
        assert!(kept.eq((0..ITEMS).step_by(100)));
        assert_eq!(table.len(), ITEMS.div_ceil(100) as usize);
        assert!(table.bytes() < bytes / 20, "{} of {bytes}", table.bytes());
    }
}
