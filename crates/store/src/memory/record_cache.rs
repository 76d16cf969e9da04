//! The record cache: decoded records by key, absent ones included. Only the node's thread uses it, so it needs no lock.
//! Entries are copied to their exact size first, since a slice of a read buffer would pin the whole buffer.

use std::hash::{BuildHasher, Hasher, RandomState};
use std::hint::black_box;
use std::sync::Arc;

use bytes::Bytes;
use quick_cache::unsync::Cache;
use quick_cache::{Equivalent, Weighter};
use torc_core::model::causality::{Payload, Record};
use torc_core::model::key::RecordKey;
use twox_hash::XxHash3_64;

use crate::base::allocation::allocated_bytes;

/// What an entry costs beside its key's and record's own bytes: its slot, its place in the index, two allocations.
const ENTRY_BYTES: u64 = 120;
/// The memory that a record takes beyond `Record::weight`.
const RECORD_BYTES: usize = 104;
/// The expected size of an entry. It only determines the size of the cache's ghost list, in which it remembers recently
/// evicted keys.
const ENTRY_BYTES_EXPECTED: u64 = 512;
/// About what the shortest entries cost. Capacity for that many is reserved up front: a hash table that grows is copied
/// whole, and with a million entries that stalls the node for a tenth of a second. Unused capacity takes no memory.
const ENTRY_BYTES_SHORT: u64 = 320;
/// The size of a slot of the hash table. A slot stays in memory after its entry is evicted, which happens to most slots
/// when long values replace short ones.
const SLOT_BYTES: u64 = 96;
/// Empty slots are counted in steps of this many.
const EMPTY_SLOTS_STEP: usize = 4_096;

pub(crate) type Entry = Option<Arc<Record>>;

#[derive(Clone, Copy, Debug)]
struct ByBytes;

impl Weighter<RecordKey, Entry> for ByBytes {
    fn weight(&self, key: &RecordKey, entry: &Entry) -> u64 {
        // With lighter entries, more would fit than the hash table has reserved room for.
        weight_of(key, entry.as_deref()).max(ENTRY_BYTES_SHORT)
    }
}

/// Hashes a storage key, or passes on a hash that was computed before. Its seed is random, so a client can't know which
/// keys collide.
#[derive(Clone, Copy)]
struct NameHasher(u64);

impl BuildHasher for NameHasher {
    type Hasher = Self;

    fn build_hasher(&self) -> Self {
        *self
    }
}

impl Hasher for NameHasher {
    fn write(&mut self, name: &[u8]) {
        self.0 = XxHash3_64::oneshot_with_seed(self.0, name);
    }

    fn write_u64(&mut self, hash: u64) {
        self.0 = hash;
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

/// A key for prefetching: it matches the first entry that may have this hash. It only touches the entry's storage key,
/// which the real look-up will compare.
#[derive(Hash)]
struct Hashed(u64);

impl Equivalent<RecordKey> for Hashed {
    fn equivalent(&self, key: &RecordKey) -> bool {
        black_box((key.as_bytes().first().copied(), key.as_bytes().last().copied()));
        true
    }
}

pub(crate) struct RecordCache {
    records: Cache<RecordKey, Entry, ByBytes, NameHasher>,
    hasher: NameHasher,
    /// The budget for entries and empty slots together.
    bytes_max: u64,
    /// The most entries that the cache has ever had, and so the number of hash table slots that take memory.
    slots: usize,
    /// Fingerprints of the keys that [`Self::admits`] has refused, about as many as there can be entries.
    refused: Vec<u16>,
}

impl RecordCache {
    pub(crate) fn new(bytes_max: u64) -> Self {
        let expected = (bytes_max / ENTRY_BYTES_EXPECTED).max(64) as usize;
        let hasher = NameHasher(RandomState::new().hash_one(0));
        let mut records = Cache::with(expected, bytes_max, ByBytes, hasher, Default::default());
        records.reserve((bytes_max / ENTRY_BYTES_SHORT) as usize);
        Self {
            records,
            hasher,
            bytes_max,
            slots: 0,
            refused: vec![0; (bytes_max / ENTRY_BYTES_SHORT).max(1) as usize],
        }
    }

    /// `None` if the record is not cached; `Some(None)` if it is known to be absent.
    pub(crate) fn get(&self, key: &RecordKey) -> Option<&Entry> {
        self.records.get(key)
    }

    /// Whether the record is cached. Unlike `get`, this does not count as a use for eviction.
    pub(crate) fn has(&self, key: &RecordKey) -> bool {
        self.records.peek(key).is_some()
    }

    /// Prefetches these records into the processor's cache. A look-up has five dependent memory accesses. In a short
    /// loop the processor overlaps the misses of many records, so each step has its own loop.
    pub(crate) fn look_ahead<'a>(&self, keys: impl Iterator<Item = &'a RecordKey>) {
        let hashed = Vec::from_iter(keys.map(|key| Hashed(self.hasher.hash_one(key))));
        let found = Vec::from_iter(hashed.iter().filter_map(|hashed| self.records.peek(hashed)?.as_ref()));
        for record in &found {
            black_box((Arc::strong_count(record), record.as_lww().map(|lww| lww.timestamp)));
        }
        for record in found.iter().filter_map(|record| record.as_lww()) {
            if let Payload::Value(value) = &record.payload {
                // Touch the value's reference count too, which lies apart from its bytes.
                black_box((
                    value.data.first().copied(),
                    value.data.last().copied(),
                    value.data.is_unique(),
                ));
            }
        }
    }

    /// Whether a record that was cheap to read is worth caching. A full cache admits it only on its second read, as
    /// TinyLFU's doorkeeper does: an eviction costs a good part of a read, and most records are not read again.
    pub(crate) fn admits(&mut self, key: &RecordKey) -> bool {
        if self.records.weight() < self.records.capacity() / 16 * 15 {
            return true;
        }
        let hash = self.hasher.hash_one(key);
        let (at, fingerprint) = ((hash >> 16) as usize % self.refused.len(), hash as u16);
        std::mem::replace(&mut self.refused[at], fingerprint) == fingerprint
    }

    /// Caches the result of a read. `record` must not share a larger buffer.
    pub(crate) fn fill(&mut self, key: &RecordKey, record: Entry) {
        self.records.insert(key.clone(), record);
        self.slots = self.slots.max(self.records.len());
        self.set_bytes_max(self.bytes_max);
    }

    /// Caches a copy of the record that a commit is writing.
    pub(crate) fn put(&mut self, key: &RecordKey, record: &Record) {
        // Only an insert evicts, so a record that grows is not changed in place.
        if let Some(mut held) = self.records.get_mut(key)
            && let Some(held) = held.as_mut().and_then(Arc::get_mut)
            && record.weight() <= held.weight()
        {
            return overwrite(held, record);
        }
        self.fill(key, Some(Arc::new(copy_record(record))));
    }

    /// Removes a record, and returns it if it was cached.
    pub(crate) fn take(&mut self, key: &RecordKey) -> Option<Entry> {
        self.records.remove(key).map(|(_, entry)| entry)
    }

    pub(crate) fn clear(&mut self) {
        self.records.clear();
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

/// What a key and its record occupy, in bytes.
pub(crate) fn weight_of(key: &RecordKey, record: Option<&Record>) -> u64 {
    let record_bytes = record.map_or(0, |record| RECORD_BYTES + allocated_bytes(record.weight()));
    ENTRY_BYTES + (allocated_bytes(key.as_bytes().len()) + record_bytes) as u64
}

/// Overwrites `held` with a copy of `record`. The old value's buffer is reused if it has the same length.
fn overwrite(held: &mut Record, record: &Record) {
    if let (Record::Lww(held), Record::Lww(record)) = (&mut *held, record)
        && let (Payload::Value(own), Payload::Value(value)) = (&mut held.payload, &record.payload)
        && own.data.len() == value.data.len()
        // With AVX-512, `memcmp` takes 200 ns for the dangling pointers of empty slices.
        && own.content_type.iter().eq(&value.content_type)
        && let Ok(mut data) = std::mem::take(&mut own.data).try_into_mut()
    {
        data.copy_from_slice(&value.data);
        own.data = data.freeze();
        held.timestamp = record.timestamp;
        held.cleared_at = record.cleared_at;
        held.expiry = record.expiry;
        held.marks.clone_from(&record.marks);
    } else {
        *held = copy_record(record);
    }
}

/// A deep copy, which shares no buffer with the original.
pub(crate) fn copy_record(record: &Record) -> Record {
    let mut copy = record.clone();
    match &mut copy {
        Record::Lww(lww) => own(&mut lww.payload),
        Record::Siblings(record) => record
            .siblings
            .iter_mut()
            .for_each(|(_, version)| own(&mut version.payload)),
    }
    copy
}

fn own(payload: &mut Payload) {
    if let Payload::Value(value) = payload {
        value.data = Bytes::copy_from_slice(&value.data);
        value.content_type = Bytes::copy_from_slice(&value.content_type);
    }
}

#[cfg(test)]
mod tests {
    use torc_core::base::id::BucketId;
    use torc_core::model::causality::{LwwRecord, Value};

    use super::*;

    fn put(cache: &mut RecordCache, number: u64, bytes: usize) {
        let record = Record::Lww(LwwRecord {
            payload: Payload::Value(Value::plain(vec![1; bytes].into())),
            ..LwwRecord::default()
        });
        let key = RecordKey::new(BucketId(2), number, b"k", b"");
        cache.put(&key, &record);
        let held = cache.get(&key).and_then(Option::as_deref);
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
    fn a_full_cache_admits_a_record_only_the_second_time() {
        let mut cache = RecordCache::new(1 << 20);
        let key = |number| RecordKey::new(BucketId(3), number, b"k", b"");
        assert!(cache.admits(&key(0)));
        (0..10_000).for_each(|number| put(&mut cache, number, 1));
        let twice = Vec::from_iter((0..100).map(|number| [(); 2].map(|()| cache.admits(&key(number)))));
        assert!(twice.iter().filter(|times| times[0]).count() < 10 && twice.iter().all(|times| times[1]));
    }

    #[test]
    fn the_slots_that_short_records_leave_behind_count_too() {
        let mut cache = RecordCache::new(16 << 20);
        (0..100_000).for_each(|number| put(&mut cache, number, 1));
        let slots = cache.len() as u64;
        (0..2_000).for_each(|number| put(&mut cache, number, 50_000));
        let empty = slots - cache.len() as u64 - EMPTY_SLOTS_STEP as u64;
        assert!(cache.bytes() + empty * SLOT_BYTES <= 16 << 20);
    }
}
