//! The name of a record in format 1: today's name with the partition before it.
//!
//! ```text
//! | partition u16 BE | bucket u32 BE | placement hash u64 BE | partition key, escaped | 00 01 | sort key |
//! ```

use torc_core::base::id::{BucketId, PartitionId};
use torc_core::cluster::ring::Partitions;
use torc_core::model::key::RecordKey;

/// A name, taken apart as far as it changes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Name {
    partition: PartitionId,
    pub bucket: u32,
    /// From the hash on.
    rest: Vec<u8>,
}

impl Name {
    /// `None` if it is too short.
    pub fn read(bytes: &[u8]) -> Option<Self> {
        let (partition, bytes) = bytes.split_first_chunk()?;
        let (bucket, rest) = bytes.split_first_chunk()?;
        Some(Self {
            partition: PartitionId(u16::from_be_bytes(*partition)),
            bucket: u32::from_be_bytes(*bucket),
            rest: rest.to_vec(),
        })
    }

    /// Today's name, in the bucket of this id; `None` if it is malformed.
    pub fn converted(&self, bucket: BucketId, partitions: Partitions) -> Option<RecordKey> {
        let key = RecordKey::from_bytes(&[&bucket.0.to_be_bytes()[..], &self.rest].concat())?;
        // The heads say when each partition was flushed. They all had the hash 0; now only their hash tells them apart.
        if key.is_partition_head() {
            return partitions
                .has(self.partition)
                .then(|| partitions.head((self.partition, bucket)));
        }
        (partitions.of(&key) == self.partition).then_some(key)
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::{any, prop_oneof, proptest};

    use super::*;

    #[test]
    fn the_head_of_a_partition_stays_in_it() {
        let name = Name::read(b"\0\x09\0\0\0\x02\0\0\0\0\0\0\0\0\0\x01").expect("a name");
        let key = name.converted(BucketId(2), Partitions::new(256)).expect("a name");
        assert_eq!(key.as_bytes(), b"\0\0\0\x02\x09\0\0\0\0\0\0\0\0\x01");
    }

    proptest! {
        #[test]
        fn any_bytes_are_no_name_or_one_in_their_partition(
            bytes in vec(prop_oneof![0_u8..2, 0_u8..2, any::<u8>()], 0..24),
        ) {
            let partitions = Partitions::new(256);
            if let Some(name) = Name::read(&bytes) && let Some(key) = name.converted(BucketId(7), partitions) {
                assert_eq!(partitions.place_of(&key), (name.partition, BucketId(7)));
            }
        }
    }
}
