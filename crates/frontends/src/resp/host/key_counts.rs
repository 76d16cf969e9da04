//! A node's cache of each bucket's key count, for the section `Keyspace` of INFO.

use std::collections::BTreeMap;
use std::sync::Mutex;

use torc_core::base::id::BucketId;
use torc_core::base::time::Wall;
use torc_core::model::bucket::Catalog;

use crate::resp::mutex::lock;

/// The numbers in one database's line of INFO.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct KeyCount {
    pub keys: u64,
    pub expiring: u64,
    pub mean_ttl_ms: u64,
}

/// The last count of each bucket, shared by all connections of a node.
#[derive(Debug, Default)]
pub struct KeyCounts(Mutex<BTreeMap<BucketId, CachedCount>>);

#[derive(Clone, Copy, Debug)]
pub(crate) struct CachedCount {
    pub count: KeyCount,
    pub counted_at: Wall,
    /// For how long INFO may reuse the count without counting again.
    pub kept_ms: u64,
}

impl CachedCount {
    pub(crate) fn is_fresh(&self, now: Wall) -> bool {
        now.0.abs_diff(self.counted_at.0) < self.kept_ms
    }
}

impl KeyCounts {
    pub(crate) fn find(&self, bucket: BucketId) -> Option<CachedCount> {
        lock(&self.0).get(&bucket).copied()
    }

    /// Stores a bucket's count, and forgets the counts of buckets that are no longer in the catalog.
    pub(crate) fn keep(&self, bucket: BucketId, cached: CachedCount, catalog: &Catalog) {
        let mut counts = lock(&self.0);
        counts.retain(|bucket, _| catalog.bucket(*bucket).is_some());
        counts.insert(bucket, cached);
    }
}
