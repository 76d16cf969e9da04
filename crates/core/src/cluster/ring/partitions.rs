//! Partitioning: the hash space, cut into equal contiguous slices. Record keys begin with bucket and hash, so a
//! partition's records of one bucket lie together on disk, whatever the number of partitions.

use crate::base::id::{PartitionId, Place};
use crate::model::key::{RecordKey, after_prefix};
use crate::model::storage::Range;

/// The number of partitions, which determines where each begins.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Partitions(u32);

impl Default for Partitions {
    /// A single partition that holds all hashes.
    fn default() -> Self {
        Self(1)
    }
}

impl Partitions {
    /// Cuts the hash space into `count` slices.
    ///
    /// # Panics
    /// If `count` is 0 or above 65,536: the configuration refuses both.
    #[must_use]
    pub fn new(count: u32) -> Self {
        assert!((1..=1 << 16).contains(&count), "a ring has 1 to 65,536 partitions");
        Self(count)
    }

    #[must_use]
    pub fn count(self) -> u32 {
        self.0
    }

    /// All partitions, in order.
    pub fn all(self) -> impl DoubleEndedIterator<Item = PartitionId> {
        (0..self.0).map(|number| PartitionId(number as u16))
    }

    /// True if the partition exists. Clients and peers may name any number.
    #[must_use]
    pub fn has(self, partition: PartitionId) -> bool {
        u32::from(partition.0) < self.0
    }

    /// The partition of a hash.
    #[must_use]
    pub fn of_hash(self, hash: u64) -> PartitionId {
        PartitionId(((u128::from(hash) * u128::from(self.0)) >> 64) as u16)
    }

    /// The partition of a record.
    #[must_use]
    pub fn of(self, key: &RecordKey) -> PartitionId {
        self.of_hash(key.hash64())
    }

    /// The partition of a record, and its bucket.
    #[must_use]
    pub fn place_of(self, key: &RecordKey) -> Place {
        (self.of(key), key.bucket())
    }

    /// The lowest hash of a partition.
    #[must_use]
    pub(crate) fn first_hash(self, partition: PartitionId) -> u64 {
        (u128::from(partition.0) << 64).div_ceil(u128::from(self.0)) as u64
    }

    /// The key of the partition's *head* in a bucket: the record that says up to which clock FLUSHDB has cleared the
    /// partition. It sorts before the partition's other records.
    #[must_use]
    pub fn head(self, (partition, bucket): Place) -> RecordKey {
        RecordKey::new(bucket, self.first_hash(partition), &[], &[])
    }

    /// The range of record keys that a partition holds of a bucket.
    #[must_use]
    pub fn range(self, (partition, bucket): Place) -> Range {
        let next = partition
            .0
            .checked_add(1)
            .map(PartitionId)
            .filter(|&next| self.has(next));
        Range {
            bucket,
            start: RecordKey::range_start(bucket, self.first_hash(partition)),
            end: match next {
                Some(next) => Some(RecordKey::range_start(bucket, self.first_hash(next))),
                None => after_prefix(&bucket.0.to_be_bytes()),
            },
        }
    }

    /// The partitions, each with its bucket, that a range touches.
    pub fn places(self, range: &Range) -> impl Iterator<Item = Place> {
        let partitions = self
            .touched(range)
            .into_iter()
            .flat_map(|(first, last)| first.0..=last.0);
        partitions.map(|partition| (PartitionId(partition), range.bucket))
    }

    /// The first and the last partition that a range touches: the one in which it begins, and the last one whose head
    /// record lies before its end. `None` if it touches none.
    #[must_use]
    pub(crate) fn touched(self, range: &Range) -> Option<(PartitionId, PartitionId)> {
        let bucket = range.bucket;
        let first = self.of_hash(RecordKey::hash_from(bucket, &range.start)?);
        let end = range.end.as_ref();
        let last = match end.and_then(|end| Some((end, RecordKey::hash_from(bucket, end)?))) {
            None => self.of_hash(u64::MAX),
            Some((end, hash)) => {
                let last = self.of_hash(hash);
                let has_head = hash > self.first_hash(last) || self.head((last, bucket)).as_bytes() < &end[..];
                if has_head {
                    last
                } else {
                    PartitionId(last.0.checked_sub(1)?)
                }
            }
        };
        (first <= last).then_some((first, last))
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::base::id::BucketId;

    #[test]
    fn partitions_are_these_for_ever() {
        let of = |hash, count| Partitions::new(count).of_hash(hash);
        assert_eq!(of(0, 256), PartitionId(0));
        assert_eq!(of(0x00ff_ffff_ffff_ffff, 256), PartitionId(0));
        assert_eq!(of(0x0100_0000_0000_0000, 256), PartitionId(1));
        assert_eq!(of(u64::MAX, 256), PartitionId(255));
        assert_eq!(of(u64::MAX, 16_384), PartitionId(16_383));
        assert_eq!(of(u64::MAX, 1), PartitionId(0));
        assert_eq!(of(1 << 63, 3), PartitionId(1));
        assert_eq!(of(0xaaaa_aaaa_aaaa_aaab, 3), PartitionId(2));
    }

    #[test]
    fn a_partition_begins_at_its_first_hash() {
        for partitions in [1, 2, 3, 7, 256, 1_000, 16_384, 65_536].map(Partitions::new) {
            for partition in partitions.all() {
                let first = partitions.first_hash(partition);
                assert_eq!(partitions.of_hash(first), partition);
                let before = first.checked_sub(1).map(|hash| partitions.of_hash(hash));
                assert_eq!(before, partition.0.checked_sub(1).map(PartitionId));
            }
        }
    }

    #[test]
    fn a_record_stays_where_it_is_when_partitions_are_cut_in_two() {
        let hashes = (0..1_000_u64).map(|number| number.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        for hash in hashes.chain([0, u64::MAX]) {
            let key = RecordKey::new(BucketId(3), hash, b"k", b"s");
            let whole = Partitions::new(256);
            let halves = Partitions::new(512);
            assert_eq!(halves.of(&key).0 / 2, whole.of(&key).0);
            for partitions in [whole, halves] {
                let range = partitions.range(partitions.place_of(&key));
                assert!(range.start <= key.to_bytes() && Some(key.to_bytes()) < range.end);
                assert_eq!(
                    partitions.touched(&range),
                    Some((partitions.of(&key), partitions.of(&key)))
                );
            }
        }
    }

    #[test]
    fn a_range_touches_the_partitions_whose_heads_it_reaches() {
        let bucket = BucketId(2);
        let partitions = Partitions::new(16);
        let touched = |start: Bytes, end: Option<Bytes>| {
            let touched = partitions.touched(&Range { bucket, start, end });
            touched.map(|(first, last)| (first.0, last.0))
        };
        let of = |partition| partitions.range((PartitionId(partition), bucket));
        let start_of = |partition| of(partition).start;
        let end_of = |partition| of(partition).end;
        assert_eq!(touched(start_of(3), end_of(3)), Some((3, 3)));
        let within = RecordKey::new(bucket, partitions.first_hash(PartitionId(3)) + 9, b"k", b"");
        assert_eq!(touched(within.to_bytes(), end_of(5)), Some((3, 5)));
        assert_eq!(
            touched(start_of(3), Some(start_of(5))),
            Some((3, 4)),
            "it ends before the head"
        );
        assert_eq!(touched(start_of(14), None), Some((14, 15)));
        assert_eq!(touched(start_of(4), Some(start_of(3))), None);
        assert_eq!(touched(Bytes::new(), None), Some((0, 15)), "a peer may say anything");
        assert_eq!(touched(Bytes::from_static(&[9]), None), None);
        assert_eq!(touched(Bytes::new(), Some(Bytes::from_static(&[0, 0, 0, 1, 7]))), None);
    }
}
