//! The record cache: records by the hashes of their keys, absent records included. Of two keys with one hash, only
//! the later is cached. It also has the [name lists](super::name_list) of small keys. Only the node's thread uses the
//! cache, so it needs no lock.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, Hasher, RandomState};
use std::sync::Arc;

use quick_cache::Weighter;
use quick_cache::unsync::Cache;
use torc_core::base::id::BucketId;
use torc_core::model::causality::Record;
use torc_core::model::key::RecordKey;
use torc_core::model::storage::Kept;
use twox_hash::XxHash3_64;

use crate::memory::cached::Cached;
use crate::memory::name_list::NameList;

/// What an entry costs beside [`Cached::bytes`]: its slot, and its place in the index.
const ENTRY_BYTES: u64 = 64;
/// The least that an entry counts as. Capacity for that many is reserved up front: a hash table that grows is copied
/// whole, and with a million entries that stalls the node for a tenth of a second.
const ENTRY_BYTES_SHORT: u64 = 192;
/// The size of a slot of the hash table. A slot stays in memory after its entry is evicted, which happens to most slots
/// when long values replace short ones.
const SLOT_BYTES: u64 = 56;
/// Empty slots are counted in steps of this many.
const EMPTY_SLOTS_STEP: usize = 4_096;

#[derive(Clone, Copy, Debug)]
struct ByBytes;

impl Weighter<u64, Cached> for ByBytes {
    #[inline]
    fn weight(&self, _: &u64, cached: &Cached) -> u64 {
        // With lighter entries, more would fit than the hash table has reserved room for.
        (ENTRY_BYTES + cached.bytes()).max(ENTRY_BYTES_SHORT)
    }
}

/// Passes on a hash that was computed before.
#[derive(Default)]
struct Prehashed(u64);

impl Hasher for Prehashed {
    fn write(&mut self, _: &[u8]) {
        unreachable!("the cache's keys are numbers");
    }

    fn write_u64(&mut self, hash: u64) {
        self.0 = hash;
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

fn list_in<'a>(cached: &'a Cached, head: &RecordKey) -> Option<NameList<'a>> {
    match cached.kept_of(head)?? {
        Kept::Encoded(list) => Some(NameList(list)),
        Kept::Decoded(_) => None,
    }
}

pub(crate) struct RecordCache {
    records: Cache<u64, Cached, ByBytes, BuildHasherDefault<Prehashed>>,
    /// The seed of the keys' hashes. It is random, so a client can't know which keys collide.
    seed: u64,
    /// The budget for entries and empty slots together.
    bytes_max: u64,
    /// The most entries that the cache has ever had, and so the number of hash table slots that take memory.
    slots: usize,
    /// Fingerprints of the keys that [`Self::admits`] has refused, about as many as there can be entries.
    refused: Vec<u16>,
    /// For each bucket, the insertions less the removals. Evictions are not counted, so this is an upper bound.
    inserted: BTreeMap<BucketId, u64>,
    /// False until the first name list is cached, so that writes need not look for one.
    has_lists: bool,
}

impl RecordCache {
    pub(crate) fn new(bytes_max: u64) -> Self {
        let hasher = BuildHasherDefault::default();
        let mut records = Cache::with(bytes_max, ByBytes, hasher, Default::default());
        records.reserve((bytes_max / ENTRY_BYTES_SHORT) as usize);
        Self {
            records,
            seed: RandomState::new().hash_one(0),
            bytes_max,
            slots: 0,
            refused: vec![0; (bytes_max / ENTRY_BYTES_SHORT).max(1) as usize],
            inserted: BTreeMap::new(),
            has_lists: false,
        }
    }

    #[inline]
    fn hash(&self, key: &RecordKey) -> u64 {
        XxHash3_64::oneshot_with_seed(self.seed, key.as_bytes())
    }

    /// `None` if the record is not cached; `Some(None)` if it is known to be absent.
    pub(crate) fn get(&self, key: &RecordKey) -> Option<Option<Arc<Record>>> {
        self.records.get(&self.hash(key))?.record_of(key)
    }

    /// Like [`Self::get`], but lends the record in the form that it has here.
    #[inline]
    pub(crate) fn kept(&self, key: &RecordKey) -> Option<Option<Kept<'_>>> {
        self.records.get(&self.hash(key))?.kept_of(key)
    }

    /// Whether the record is almost certainly cached. Unlike `get`, this does not count as a use for eviction.
    pub(crate) fn has(&self, key: &RecordKey) -> bool {
        self.records.peek(&self.hash(key)).is_some()
    }

    /// False if no record of the bucket is cached.
    pub(crate) fn may_have_any_of(&self, bucket: BucketId) -> bool {
        self.inserted.get(&bucket).is_some_and(|count| *count > 0)
    }

    /// Prefetches these records into the processor's cache. A look-up has four dependent memory accesses. In a short
    /// loop the processor overlaps the misses of many records, so each step has its own loop.
    pub(crate) fn look_ahead(&self, keys: &[RecordKey]) {
        self.prefetch(keys.iter().map(|key| self.hash(key)));
    }

    /// As [`Self::look_ahead`], for the name lists of these heads.
    pub(crate) fn look_ahead_to_lists(&self, heads: &[RecordKey]) {
        if self.has_lists {
            self.prefetch(heads.iter().map(|head| self.hash_of_list(head)));
        }
    }

    /// As [`Self::look_ahead`], for the name lists that [`Self::add_name`] will need for these records.
    pub(crate) fn look_ahead_to_add<'a>(&self, keys: impl Iterator<Item = &'a RecordKey>) {
        if self.has_lists {
            let fields = keys.filter(|key| !key.sort_key().is_empty());
            self.prefetch(fields.map(|key| self.hash_of_list(&key.with_sort_key(&[]))));
        }
    }

    fn prefetch(&self, hashes: impl Iterator<Item = u64>) {
        let hashes = Vec::from_iter(hashes);
        let found = Vec::from_iter(hashes.into_iter().map(|hash| self.records.peek(&hash)));
        found.into_iter().flatten().for_each(Cached::prefetch);
    }

    /// Whether a record that was cheap to read is worth caching. A full cache admits it only on its second read, as
    /// TinyLFU's doorkeeper does: an eviction costs a good part of a read, and most records are not read again.
    pub(crate) fn admits(&mut self, key: &RecordKey) -> bool {
        if self.records.weight() < self.records.capacity() / 16 * 15 {
            return true;
        }
        let hash = self.hash(key);
        let at = (hash >> 16) as usize % self.refused.len();
        let fingerprint = hash as u16;
        std::mem::replace(&mut self.refused[at], fingerprint) == fingerprint
    }

    /// Caches the result of a read. `record` must not share a larger buffer.
    pub(crate) fn fill(&mut self, key: &RecordKey, record: Option<&Arc<Record>>) {
        self.insert(key.bucket(), self.hash(key), Cached::read(key, record));
    }

    /// Caches a copy of the record that a commit is writing, in the form `stored`.
    pub(crate) fn put(&mut self, key: &RecordKey, record: &Record, stored: &[u8]) {
        let hash = self.hash(key);
        if !(self.records.get_mut(&hash)).is_some_and(|mut cached| cached.overwrite(key, stored)) {
            self.insert(key.bucket(), hash, Cached::written(key, record, stored));
        }
    }

    /// A name list is kept like a short record with the head's name. Its hash differs from that of the head's record.
    fn hash_of_list(&self, head: &RecordKey) -> u64 {
        !self.hash(head)
    }

    pub(crate) fn names_of(&self, head: &RecordKey) -> Option<NameList<'_>> {
        list_in(self.records.get(&self.hash_of_list(head))?, head)
    }

    /// Like [`Self::names_of`], but this does not count as a use for eviction.
    pub(crate) fn peek_names_of(&self, head: &RecordKey) -> Option<NameList<'_>> {
        list_in(self.records.peek(&self.hash_of_list(head))?, head)
    }

    /// Caches a list that [`NameList::encode`] has made.
    pub(crate) fn set_names(&mut self, head: &RecordKey, list: &[u8]) {
        self.has_lists = true;
        self.insert(head.bucket(), self.hash_of_list(head), Cached::short(head, list));
    }

    /// Adds a record that is being written or removed to the name list of its key, if that has one.
    #[inline]
    pub(crate) fn add_name(&mut self, key: &RecordKey) {
        if !self.has_lists || key.sort_key().is_empty() {
            return;
        }
        let head = key.with_sort_key(&[]);
        let Some(list) = self.names_of(&head).filter(|list| list.lacks(key.sort_key())) else {
            return;
        };
        let longer = list.with(key.sort_key());
        // The old list must go even if the cache has no room for the new one.
        self.records.remove(&self.hash_of_list(&head));
        if let Some(longer) = longer {
            self.set_names(&head, &longer);
        }
    }

    fn insert(&mut self, bucket: BucketId, hash: u64, cached: Cached) {
        *self.inserted.entry(bucket).or_default() += 1;
        self.records.insert(hash, cached);
        self.slots = self.slots.max(self.records.len());
        self.set_bytes_max(self.bytes_max);
    }

    /// Removes a record, and returns it if it was cached.
    pub(crate) fn take(&mut self, key: &RecordKey) -> Option<Option<Arc<Record>>> {
        self.remove_entry(key)?.record_of(key)
    }

    /// Removes the entry with the key's hash, and returns it if it is the key's.
    fn remove_entry(&mut self, key: &RecordKey) -> Option<Cached> {
        let (_, cached) = self.records.remove(&self.hash(key))?;
        cached.kept_of(key)?;
        *self.inserted.get_mut(&key.bucket())? -= 1;
        Some(cached)
    }

    pub(crate) fn remove(&mut self, key: &RecordKey) {
        self.remove_entry(key);
    }

    pub(crate) fn clear(&mut self) {
        self.records.clear();
        self.inserted.clear();
    }

    pub(crate) fn set_bytes_max(&mut self, bytes_max: u64) {
        self.bytes_max = bytes_max;
        let empty = (self.slots - self.records.len()) / EMPTY_SLOTS_STEP * EMPTY_SLOTS_STEP;
        let capacity = bytes_max.saturating_sub(empty as u64 * SLOT_BYTES).max(bytes_max / 2);
        if self.records.capacity() != capacity {
            self.records.set_capacity(capacity);
        }
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.records.weight()
    }

    pub(crate) fn len(&self) -> usize {
        self.records.len()
    }
}

#[cfg(test)]
mod tests {
    use torc_core::model::causality::{LwwRecord, Payload, Value, codec};

    use super::*;

    fn put(cache: &mut RecordCache, number: u64, bytes: usize) {
        let record = Record::Lww(LwwRecord {
            payload: Payload::Value(Value::plain(vec![1; bytes].into())),
            ..LwwRecord::default()
        });
        let key = RecordKey::new(BucketId(2), number, b"k", b"");
        cache.put(&key, &record, &codec::encode(&record));
        let held = cache.get(&key).flatten();
        assert!(held.is_none_or(|held| *held == record), "an older record is shown");
    }

    #[test]
    fn records_that_grow_evict_others_and_one_that_outgrows_the_cache_leaves_it() {
        let mut cache = RecordCache::new(1 << 20);
        for (count, bytes) in [(1_000, 1), (1_000, 10_000), (1_000, 100), (1_000, 50_000), (3, 2 << 20)] {
            for number in 0..count {
                put(&mut cache, number, bytes);
                assert!(cache.bytes() <= 1 << 20, "{} with values of {bytes}", cache.bytes());
            }
        }
    }

    #[test]
    fn a_value_of_a_hundred_bytes_takes_at_most_256() {
        let mut cache = RecordCache::new(1 << 20);
        (0..1_000).for_each(|number| put(&mut cache, number, 100));
        assert!(cache.len() == 1_000 && cache.bytes() <= 256_000, "{}", cache.bytes());
    }

    #[test]
    fn a_key_never_gets_the_record_of_another_with_its_hash() {
        let key = |name: &[u8]| RecordKey::new(BucketId(2), 0, b"k", name);
        for bytes in [10, 10_000] {
            let mut cache = RecordCache::new(1 << 20);
            let [own, others] = [1, 2].map(|byte| Record::plain(vec![byte; bytes].into()));
            let collide = |cache: &mut RecordCache| {
                let cached = Cached::written(&key(b"b"), &others, &codec::encode(&others));
                cache.insert(BucketId(2), cache.hash(&key(b"a")), cached);
            };
            collide(&mut cache);
            assert_eq!((cache.get(&key(b"a")), cache.kept(&key(b"a"))), (None, None));
            assert_eq!(cache.take(&key(b"a")), None);
            collide(&mut cache);
            cache.put(&key(b"a"), &own, &codec::encode(&own));
            assert_eq!(cache.get(&key(b"a")), Some(Some(Arc::new(own))));
        }
    }

    #[test]
    fn a_long_record_is_shared_with_its_readers_and_not_decoded_for_each() {
        let mut cache = RecordCache::new(1 << 20);
        let key = RecordKey::new(BucketId(2), 7, b"k", b"");
        put(&mut cache, 7, 5_000);
        let [first, second] = [(); 2].map(|()| cache.get(&key).flatten().expect("it is cached"));
        assert!(Arc::ptr_eq(&first, &second));
    }

    #[test]
    fn an_absent_record_is_known_to_be_absent_until_it_is_written() {
        let mut cache = RecordCache::new(1 << 20);
        let key = RecordKey::new(BucketId(2), 7, b"k", b"");
        cache.fill(&key, None);
        assert_eq!((cache.get(&key), cache.kept(&key)), (Some(None), Some(None)));
        put(&mut cache, 7, 0);
        assert!(cache.get(&key).flatten().is_some());
    }

    #[test]
    fn a_bucket_has_no_records_only_once_each_was_removed() {
        let mut cache = RecordCache::new(1 << 20);
        let key = |number| RecordKey::new(BucketId(2), number, b"k", b"");
        cache.fill(&key(0), None);
        put(&mut cache, 1, 10);
        for number in [0, 0, 2] {
            cache.remove(&key(number));
        }
        assert!(cache.may_have_any_of(BucketId(2)) && !cache.may_have_any_of(BucketId(3)));
        assert!(cache.take(&key(1)).is_some() && !cache.may_have_any_of(BucketId(2)));
    }

    #[test]
    fn a_full_cache_admits_a_record_only_the_second_time() {
        let mut cache = RecordCache::new(1 << 20);
        let key = |number| RecordKey::new(BucketId(3), number, b"k", b"");
        assert!(cache.admits(&key(0)));
        (0..10_000).for_each(|number| put(&mut cache, number, 1));
        let twice = Vec::from_iter((0..100).map(|number| [(); 2].map(|()| cache.admits(&key(number)))));
        assert!(twice.iter().filter(|times| times[0]).count() < 10 && twice.iter().all(|times| times[1]));
    }

    #[test]
    #[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
    fn the_slots_that_short_records_leave_behind_count_too() {
        let mut cache = RecordCache::new(16 << 20);
        (0..100_000).for_each(|number| put(&mut cache, number, 1));
        let slots = cache.len() as u64;
        (0..2_000).for_each(|number| put(&mut cache, number, 50_000));
        let empty = slots - cache.len() as u64 - EMPTY_SLOTS_STEP as u64;
        assert!(cache.bytes() + empty * SLOT_BYTES <= 16 << 20);
    }
}
