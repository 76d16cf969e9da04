//! Estimates of how many records a *place* (one partition of one bucket) holds, from the pages that were read of its
//! bucket. Keys are hashed, so any range of hashes is a fair sample.

use std::collections::BTreeMap;

use crate::base::id::BucketId;
use crate::cluster::ring::Partitions;
use crate::model::key::RecordKey;

/// The number of possible key hashes.
const HASHES: f64 = u64::MAX as f64;

/// The sample of one bucket: the records found, and how many places (or what fraction of one) were read for them.
#[derive(Clone, Copy, Debug, Default)]
struct Seen {
    records: u64,
    places: f64,
}

#[derive(Debug, Default)]
pub(crate) struct Density {
    buckets: BTreeMap<BucketId, Seen>,
}

impl Density {
    /// So many places of a bucket, or such a share of one, held these records.
    pub(crate) fn record(&mut self, bucket: BucketId, records: usize, places: f64) {
        let seen = self.buckets.entry(bucket).or_default();
        seen.records += records as u64;
        seen.places += places;
    }

    /// The records in so many places of a bucket; 0 while nothing is known of it.
    pub(crate) fn records_in(&self, bucket: BucketId, places: f64) -> u64 {
        let seen = self.buckets.get(&bucket).filter(|seen| seen.places > 0.0);
        seen.map_or(0, |seen| (seen.records as f64 * places / seen.places) as u64)
    }
}

/// The share of a place that lies between two names. `None` is the end of the bucket.
pub(crate) fn share_between(bucket: BucketId, start: &[u8], end: Option<&[u8]>, partitions: Partitions) -> f64 {
    let hash_of = |name| RecordKey::hash_from(bucket, name);
    let first = hash_of(start);
    let last = end.and_then(hash_of);
    let hashes = last.unwrap_or(u64::MAX).saturating_sub(first.unwrap_or(u64::MAX));
    (hashes as f64 / HASHES * f64::from(partitions.count())).min(1.0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::id::PartitionId;

    #[test]
    fn a_page_stands_for_its_share_of_the_hashes() {
        let bucket = BucketId(1);
        let partitions = Partitions::new(4);
        let whole = partitions.range((PartitionId(3), bucket));
        assert_eq!(
            share_between(bucket, &whole.start, whole.end.as_deref(), partitions),
            1.0
        );
        let quarter = RecordKey::range_start(bucket, 13 << 60);
        let mut density = Density::default();
        assert_eq!(density.records_in(bucket, 2.0), 0);
        density.record(
            bucket,
            250,
            share_between(bucket, &whole.start, Some(&quarter), partitions),
        );
        assert_eq!(density.records_in(bucket, 2.0), 2_000);
    }
}
