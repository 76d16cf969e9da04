//! Estimates where and when records become garbage (*die*, by a delete or an expiry), so that tombstone GC scans only
//! where that pays. Each *place* (one partition of one bucket) whose primary replica this node is has one or more
//! *slices*, ranges of key hashes, each with a histogram that writes and scans feed. A slice is *due* for a scan once
//! an eighth of it is garbage, so collecting a record costs about eight reads however many live beside it. A Redis
//! key's *head* is its record with the empty sort key; the fields of a hash are further records under it.

use bytes::Bytes;

use crate::base::id::Place;
use crate::base::limits::REQUEST_RECORD_AGE_MS_MAX;
use crate::base::map::FastMap;
use crate::base::mutants::{Mutant, active};
use crate::base::time::{Hlc, Time, Wall};
use crate::cluster::ring::Partitions;
use crate::model::bucket::Conflict;
use crate::model::causality::{LwwRecord, Payload, Record};
use crate::model::key::RecordKey;
use crate::model::keyspace::expiry_of;
use crate::model::storage::Write;
use crate::site::Site;

/// An expired head hides its fields, but an earlier PERSIST may still be in flight for this long, in milliseconds.
pub(crate) const EXPIRED_HEAD_MS: u64 = 10 * 60 * 1_000;
/// A slice is due once its garbage is at least its bytes divided by this.
const GARBAGE_PART: u128 = 8;
/// A slice with less garbage waits for as long as a scan of all slices would take at this rate.
const DELAY_BYTES_PER_SECOND: u64 = 1 << 20;
/// The histograms miss some deaths, such as that of a field which arrives after its key's delete. So any slice is
/// scanned again after this long, in milliseconds.
const UNEXPECTED_MS: u64 = 24 * 3_600_000;
/// A place is one slice until it has this many bytes, so that many small buckets take little memory.
const SLICED_FROM_BYTES: u64 = 2 << 20;
const SLICES: usize = 64;
/// The width of the first bin of a slice's histogram, in milliseconds. Each further one is twice as wide.
const FIRST_BIN_MS: u64 = 16_000;
const BINS: usize = 20;

/// When a record dies unless it is written again; `None`: never. For the head of a hash it is when its fields do.
pub(crate) fn dies_at(record: &Record, head: Option<&LwwRecord>) -> Option<Wall> {
    let with_fields = |head: &LwwRecord| Some(Wall(head.expires_at()?.0.saturating_add(EXPIRED_HEAD_MS)));
    let hidden_at = match record {
        Record::Siblings(record) => {
            let mut last = Wall(0);
            for (_, version) in &record.siblings {
                if !matches!(version.payload, Payload::Tombstone) {
                    last = last.max(version.expires_at?);
                }
            }
            last
        }
        Record::Lww(record) => match record.payload {
            _ if record.has_content() => expiry_of(record, Hlc::ZERO, Wall(0))
                .into_iter()
                .chain(head.and_then(with_fields))
                .min()?,
            Payload::Tombstone => Wall(0),
            _ => with_fields(record)?,
        },
    };
    let requests = record.marks().as_slice().iter();
    let retried_until = requests.map(|mark| Wall(mark.at().0.saturating_add(REQUEST_RECORD_AGE_MS_MAX)));
    Some(retried_until.fold(hidden_at, Wall::max))
}

/// A range of a place's hashes.
#[derive(Clone, Debug, Default)]
struct Slice {
    /// When its last scan began. The bins count from here.
    since: Time,
    /// No garbage is expected before this.
    first: Time,
    /// The records and bytes that the last scan left in the slice. A slice without bytes is due at `first`.
    records: u64,
    bytes: u64,
    /// How many of those records are not fields of hashes.
    keys: u64,
    /// A histogram of when its records become garbage.
    dying: [u32; BINS],
    dying_bytes: u64,
    has_fields: bool,
}

impl Slice {
    fn expect(&mut self, at: Time, records: u64, bytes: u64) {
        let bin = (self.since.ms_until(at) / FIRST_BIN_MS + 1).ilog2() as usize;
        let count = &mut self.dying[bin.min(BINS - 1)];
        *count = count.saturating_add(u32::try_from(records).unwrap_or(u32::MAX));
        self.dying_bytes += bytes;
        self.first = self.first.min(at);
    }

    /// The records that are garbage by now, if those of each bin die evenly.
    fn garbage(&self, now: Time) -> u64 {
        let mut left_ms = self.since.ms_until(now);
        let mut width_ms = FIRST_BIN_MS;
        let mut records = 0;
        for count in self.dying {
            let passed_ms = left_ms.min(width_ms);
            records += (u128::from(count) * u128::from(passed_ms)).div_ceil(u128::from(width_ms)) as u64;
            left_ms -= passed_ms;
            width_ms *= 2;
        }
        records
    }

    fn is_due(&self, delay_ms: u64, now: Time) -> bool {
        if now < self.first {
            return false;
        }
        let dying: u128 = self.dying.iter().copied().map(u128::from).sum();
        let garbage_bytes = u128::from(self.dying_bytes) * u128::from(self.garbage(now)) / dying.max(1);
        garbage_bytes * GARBAGE_PART >= u128::from(self.bytes) || self.first.plus_ms(delay_ms) <= now
    }
}

#[derive(Debug)]
struct Expected {
    slices: Vec<Slice>,
    /// Only an operator's run scans the place before this.
    rests_until: Time,
}

/// The slices that a scan of a place covers, each as it was before.
#[derive(Debug)]
pub(crate) struct Covered {
    place: Place,
    partitions: Partitions,
    /// For each slice, its estimate from before the scan; `None` if the scan skips it.
    before: Vec<Option<Slice>>,
}

impl Covered {
    pub(crate) fn has(&self, key: &RecordKey) -> bool {
        self.before[slice_of(key.hash64(), self.before.len(), self.partitions)].is_some()
    }

    /// The first covered name at or after a name of the place.
    pub(crate) fn first_from(&self, name: Bytes) -> Option<Bytes> {
        let (partition, bucket) = self.place;
        let slice = (self.slice_at(&name)..self.before.len()).find(|&slice| self.before[slice].is_some())?;
        let scaled = (u128::from(partition.0) << 64) + ((slice as u128) << 64) / self.before.len() as u128;
        let hash = scaled.div_ceil(u128::from(self.partitions.count())) as u64;
        Some(name.max(RecordKey::range_start(bucket, hash)))
    }

    fn slice_at(&self, name: &[u8]) -> usize {
        let hash =
            RecordKey::hash_from(self.place.1, name).filter(|&hash| self.partitions.of_hash(hash) == self.place.0);
        hash.map_or(self.before.len(), |hash| {
            slice_of(hash, self.before.len(), self.partitions)
        })
    }
}

fn slice_of(hash: u64, slices: usize, partitions: Partitions) -> usize {
    let fraction = hash.wrapping_mul(u64::from(partitions.count()));
    ((u128::from(fraction) * slices as u128) >> 64) as usize
}

#[derive(Debug)]
pub struct Deaths {
    partitions: Partitions,
    places: FastMap<Place, Expected>,
    /// How long a slice with little garbage waits, in milliseconds.
    delay_ms: u64,
}

impl Deaths {
    pub(crate) fn new(partitions: Partitions) -> Self {
        Self {
            partitions,
            places: FastMap::default(),
            delay_ms: 0,
        }
    }

    /// Keeps estimates for exactly these places. A new one is due at once.
    pub(crate) fn follow(&mut self, places: impl Iterator<Item = Place>, now: Time) {
        let mut before = std::mem::take(&mut self.places);
        let unknown = || Expected {
            slices: vec![Slice {
                since: now,
                ..Slice::default()
            }],
            rests_until: now,
        };
        for place in places {
            self.places.insert(place, before.remove(&place).unwrap_or_else(unknown));
        }
    }

    /// Makes all slices due: their times were reckoned by a wall clock that has jumped since.
    pub(crate) fn distrust(&mut self) {
        for slice in self.places.values_mut().flat_map(|place| &mut place.slices) {
            slice.first = Time::default();
            slice.bytes = 0;
        }
    }

    /// Adapts the delay for slices with little garbage to the size of the data, and returns the garbage in the slices
    /// that are due, in records.
    pub(crate) fn check(&mut self, now: Time) -> u64 {
        let slices = || self.places.values().flat_map(|place| &place.slices);
        let delay_ms = slices().map(|slice| slice.bytes).sum::<u64>() / (DELAY_BYTES_PER_SECOND / 1_000);
        let due = slices().filter(|slice| slice.is_due(delay_ms, now));
        let garbage = due.map(|slice| slice.garbage(now)).sum();
        self.delay_ms = delay_ms;
        garbage
    }

    /// Records that a record of this size becomes garbage at `at`.
    pub(crate) fn expect(&mut self, key: &RecordKey, bytes: u64, at: Time) {
        if let Some(slice) = self.slice_mut(key) {
            slice.expect(at, 1, bytes);
        }
    }

    /// Has a record scanned again from `at` on, although that frees no space.
    pub(crate) fn revisit(&mut self, key: &RecordKey, at: Time) {
        if let Some(slice) = self.slice_mut(key) {
            slice.first = slice.first.min(at);
        }
    }

    /// Postpones the scans of a place until `until`, except for those that an operator asks for.
    pub(crate) fn rest(&mut self, place: Place, until: Time) {
        if let Some(expected) = self.places.get_mut(&place) {
            expected.rests_until = expected.rests_until.max(until);
        }
    }

    pub(crate) fn is_resting(&self, place: Place, now: Time) -> bool {
        self.places.get(&place).is_some_and(|place| now < place.rests_until)
    }

    /// Begins to scan the slices of a place that are due, or all. The scan must report every record that it leaves.
    pub(crate) fn begin_scan(&mut self, place: Place, is_whole: bool, now: Time) -> Option<Covered> {
        let expected = self.places.get_mut(&place)?;
        if is_whole {
            expected.rests_until = now;
        }
        let delay_ms = self.delay_ms;
        let is_due = |slice: &Slice| is_whole || slice.is_due(delay_ms, now);
        if now < expected.rests_until || !expected.slices.iter().any(is_due) {
            return None;
        }
        let empty = || Slice {
            since: now,
            first: now.plus_ms(UNEXPECTED_MS),
            ..Slice::default()
        };
        let slices = expected.slices.iter_mut();
        let before = slices.map(|slice| is_due(slice).then(|| std::mem::replace(slice, empty())));
        Some(Covered {
            place,
            partitions: self.partitions,
            before: before.collect(),
        })
    }

    /// Counts a record that a scan has not removed. It becomes garbage at `garbage_at`; `None`: never.
    pub(crate) fn on_left(&mut self, key: &RecordKey, bytes: u64, garbage_at: Option<Time>) {
        let Some(slice) = self.slice_mut(key) else { return };
        slice.records += 1;
        slice.bytes += bytes;
        let is_field = key.is_field();
        slice.keys += u64::from(!is_field);
        slice.has_fields |= is_field;
        if let Some(at) = garbage_at {
            slice.expect(at, 1, bytes);
        }
    }

    /// A scan has come to its end. A place that has grown large is cut into slices.
    pub(crate) fn end_scan(&mut self, place: Place) {
        if let Some(expected) = self.places.get_mut(&place)
            && let [whole] = &expected.slices[..]
            && whole.bytes >= SLICED_FROM_BYTES
        {
            let slice = Slice {
                records: whole.records / SLICES as u64,
                bytes: whole.bytes / SLICES as u64,
                keys: whole.keys / SLICES as u64,
                dying: whole.dying.map(|count| count / SLICES as u32),
                dying_bytes: whole.dying_bytes / SLICES as u64,
                ..whole.clone()
            };
            expected.slices = vec![slice; SLICES];
        }
    }

    /// A scan is given up before this name. The slices that it has not finished get their old estimates back.
    pub(crate) fn abandon_scan(&mut self, covered: Covered, name: &[u8]) {
        let Some(expected) = self.places.get_mut(&covered.place) else {
            return;
        };
        let finished = covered.slice_at(name);
        for (slice, before) in expected.slices.iter_mut().zip(covered.before).skip(finished) {
            if let Some(before) = before {
                let first = before.first.min(slice.first);
                *slice = Slice { first, ..before };
            }
        }
    }

    fn slice_mut(&mut self, key: &RecordKey) -> Option<&mut Slice> {
        let slices = &mut self.places.get_mut(&self.partitions.place_of(key))?.slices;
        let at = slice_of(key.hash64(), slices.len(), self.partitions);
        slices.get_mut(at)
    }

    /// Records a FLUSHDB: all records of the place become garbage at `at`.
    fn on_cleared(&mut self, place: Place, at: Time) {
        for slice in self
            .places
            .get_mut(&place)
            .into_iter()
            .flat_map(|place| &mut place.slices)
        {
            let records = std::mem::take(&mut slice.records);
            let bytes = std::mem::take(&mut slice.bytes);
            slice.expect(at, records, bytes);
        }
    }
}

impl Site {
    /// When tombstone GC may collect a record that is written now and dies at `dies_at`: after the grace period.
    pub(crate) fn garbage_at(&self, dies_at: Wall) -> Time {
        let lives_ms = dies_at.0.saturating_sub(self.now.wall.0);
        self.now.time.plus_ms(lives_ms).plus_ms(self.aged_after_ms())
    }

    /// True if tombstone GC must make a tombstone of this dead record before it removes it: the record is the head of a
    /// merging bucket's key, and has an expiry. A replica that misses the order keeps its copy, and an increment
    /// replaces nothing. So that copy's expiry would take the key's next life, or a new expiry would bring its count
    /// back.
    pub(crate) fn is_erased_first(&self, key: &RecordKey, record: &Record) -> bool {
        let has_untaken_steps = |head: &LwwRecord| head.shares.is_empty() && head.is_counter();
        let conflict = self.catalog.bucket(key.bucket()).map(|bucket| bucket.conflict);
        conflict == Some(Conflict::Merge)
            && key.sort_key().is_empty()
            && record
                .as_lww()
                .is_some_and(|head| head.expires_at().is_some() || has_untaken_steps(head))
            && !active(Mutant::CounterCollectedAtOnce)
    }

    /// Adds the tombstones and expiring records of a commit to the estimates of their slices.
    pub(crate) fn expect_deaths(&mut self, writes: &[Write]) {
        let soon = self.garbage_at(Wall(0));
        for Write { key, record, .. } in writes {
            let Some(record) = record.as_deref() else {
                continue;
            };
            if active(Mutant::DeathUnexpected) {
                continue;
            }
            if key.is_partition_head() {
                self.deaths.on_cleared(self.routing.place_of(key), soon);
                continue;
            }
            let garbage_at = dies_at(record, None).map(|at| self.garbage_at(at));
            let Some(slice) = self.deaths.slice_mut(key) else {
                continue;
            };
            let is_field = key.is_field();
            let bytes = bytes_in(key, record);
            slice.has_fields |= is_field;
            let is_bare = record.as_lww().is_some_and(|head| !head.has_content());
            match garbage_at {
                // A head does not know how large its hash is, so it counts as an average key.
                Some(at) if slice.has_fields && is_bare && !is_field => {
                    let keys = slice.keys.max(1);
                    slice.expect(at, (slice.records / keys).max(1), (slice.bytes / keys).max(bytes));
                }
                Some(at) => slice.expect(at, 1, bytes),
                // No scan has counted this field into that average.
                None if is_field => slice.dying_bytes += bytes,
                None => {}
            }
            match record {
                Record::Lww(head) if slice.has_fields && head.cleared_at >= head.timestamp.hlc => {
                    slice.first = slice.first.min(soon);
                }
                Record::Siblings(long) if long.seen.entries() > self.context_limits.folded_from => {
                    slice.first = slice.first.min(self.now.time);
                }
                Record::Lww(_) | Record::Siblings(_) => {}
            }
        }
    }
}

/// What a record costs a scan, and about what its removal frees.
pub(crate) fn bytes_in(key: &RecordKey, record: &Record) -> u64 {
    (key.as_bytes().len() + record.weight()) as u64
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::id::{BucketId, PartitionId};

    const PLACE: Place = (PartitionId(2), BucketId(1));
    const RECORDS: u64 = 6_400;
    const BYTES: u64 = 1 << 20;

    fn second(second: u64) -> Time {
        Time(second * 1_000_000)
    }

    /// The records lie evenly in the last of three partitions.
    fn key(number: u64) -> RecordKey {
        let hash = Partitions::new(3).first_hash(PLACE.0) + (2 * number + 1) * (u64::MAX / 6 / RECORDS);
        RecordKey::new(PLACE.1, hash, b"k", b"")
    }

    /// After a scan that has found each record to be garbage from this second on.
    fn scanned(garbage_at: impl Fn(u64) -> Option<u64>) -> Deaths {
        let mut deaths = Deaths::new(Partitions::new(3));
        deaths.follow([PLACE].into_iter(), second(0));
        for is_whole in [false, true] {
            assert!(deaths.begin_scan(PLACE, is_whole, second(0)).is_some());
            for number in 0..RECORDS {
                deaths.on_left(&key(number), BYTES, garbage_at(number).map(second));
            }
            deaths.end_scan(PLACE);
        }
        deaths.check(second(0));
        deaths
    }

    #[test]
    fn a_single_death_waits_in_proportion_to_the_data_and_then_costs_one_slice() {
        let mut deaths = scanned(|_| None);
        deaths.expect(&key(1_050), BYTES, second(10));
        assert!(deaths.begin_scan(PLACE, false, second(RECORDS)).is_none());
        let covered = deaths
            .begin_scan(PLACE, false, second(RECORDS + 20))
            .expect("it is due");
        let numbers = Vec::from_iter((0..RECORDS).filter(|&number| covered.has(&key(number))));
        assert_eq!(numbers, Vec::from_iter(1_000..1_100));
        let start = covered.first_from(key(0).to_bytes()).expect("a slice");
        assert!(key(999).as_bytes() < &start[..] && &start[..] <= key(1_000).as_bytes());
        assert_eq!(covered.first_from(key(1_100).to_bytes()), None);
    }

    #[test]
    fn slices_are_due_once_an_eighth_of_them_has_died() {
        let mut deaths = scanned(|number| Some(number % 100 * 40));
        assert_eq!(deaths.check(second(400)), 0);
        let garbage = deaths.check(second(600));
        assert!((RECORDS / 8..RECORDS / 5).contains(&garbage), "{garbage}");
    }

    #[test]
    fn what_an_abandoned_scan_has_not_finished_stays_due() {
        let mut deaths = scanned(|_| Some(1));
        let covered = deaths.begin_scan(PLACE, false, second(100)).expect("it is due");
        deaths.abandon_scan(covered, key(RECORDS / 2 + 50).as_bytes());
        assert_eq!(deaths.check(second(100)), RECORDS / 2);
    }
}
