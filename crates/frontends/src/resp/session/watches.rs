//! WATCH: the keys that a connection watches, each with the bucket's *revision* (its write counter) at its WATCH. EXEC
//! sends them to the bucket's leader, which keeps no state about them, so they hold across a change of leader.

use std::collections::BTreeMap;

use bytes::Bytes;
use torc_core::base::id::BucketId;
use torc_core::model::bucket::Catalog;

use crate::resp::wire::args::Args;

/// Most bytes that a connection's watched keys may hold.
pub(crate) const WATCHED_BYTES_MAX: usize = 1 << 20;
/// The memory of a watched key beyond its name.
const KEY_BYTES: usize = 64;

#[derive(Debug, Default)]
pub(crate) struct Watches {
    bucket: Option<BucketId>,
    /// The database that had this bucket; `None` if the bucket was chosen by name.
    database: Option<u64>,
    keys: BTreeMap<Bytes, u64>,
    bytes: usize,
    has_failed: bool,
    /// True if a WATCH has failed because its bucket is available, so that no retry can succeed.
    pub is_unsupported: bool,
}

impl Watches {
    /// The memory of the watched keys.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// True if EXEC has nothing to check.
    pub(crate) fn is_empty(&self) -> bool {
        self.bucket.is_none() && !self.has_failed
    }

    /// True if the keys of this WATCH fit.
    pub(crate) fn has_room_for(&self, watch: Args<'_>) -> bool {
        self.bytes + watch.words().skip(1).map(|key| KEY_BYTES + key.len()).sum::<usize>() <= WATCHED_BYTES_MAX
    }

    /// True if keys are watched in a bucket other than this one.
    pub(crate) fn are_outside(&self, bucket: Option<BucketId>) -> bool {
        self.bucket.is_some() && self.bucket != bucket
    }

    /// Notes which consistent bucket a database has now. If the watched keys are of its former one, or of a bucket that
    /// was replaced, they count as changed, as after Redis's SWAPDB.
    pub(crate) fn follow(&mut self, database: Option<u64>, bucket: Option<BucketId>, catalog: &Catalog) {
        let is_gone = |id| catalog.bucket(id).is_none_or(|watched| !watched.has_its_name());
        let is_remapped = database.is_some() && database == self.database;
        if self.are_outside(bucket) && (is_remapped || self.bucket.is_some_and(is_gone)) {
            *self = Self::default();
            self.fail();
        }
    }

    /// Adds the keys of a WATCH. A key that is watched already keeps its first revision.
    pub(crate) fn add(
        &mut self,
        database: Option<u64>,
        bucket: BucketId,
        watch: Args<'_>,
        revisions: impl Iterator<Item = u64>,
    ) {
        self.database = database;
        self.bucket = Some(bucket);
        for (key, revision) in watch.words().skip(1).zip(revisions) {
            if !self.keys.contains_key(key) {
                self.keys.insert(Bytes::copy_from_slice(key), revision);
                self.bytes += KEY_BYTES + key.len();
            }
        }
    }

    /// Records that a WATCH has failed. The client may have sent EXEC already, which must then fail too.
    pub(crate) fn fail(&mut self) {
        self.has_failed = true;
    }

    /// The keys for EXEC; `None` if a WATCH has failed.
    pub(crate) fn keys(&self) -> Option<Vec<(Bytes, u64)>> {
        let keys = self.keys.iter().map(|(key, revision)| (key.clone(), *revision));
        (!self.has_failed).then(|| keys.collect())
    }
}
