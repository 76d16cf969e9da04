//! The census: how many keys and bytes this node has of each bucket. It counts *ranges* of hashes: the partitions of an
//! available bucket, and the heads and the elements of a consistent one.
//!
//! A range is read in the background, and from then on follows its writes. It is read again after what writes don't
//! tell, such as an expiry or the deletion of a hash. Of a range with many keys only the first ones are read: keys are
//! hashed, so those are a fair sample.

use std::collections::{BTreeMap, VecDeque};
use std::ops::RangeInclusive;
use std::sync::Arc;

use bytes::Bytes;

use crate::base::id::{BucketId, Place, Token};
use crate::base::map::FastMap;
use crate::base::mutants::{Mutant, active};
use crate::base::time::{Hlc, Now, Time, Wall};
use crate::model::bucket::{StorageClass, Stored};
use crate::model::causality::{Payload, Record, codec};
use crate::model::key::{RecordKey, after_prefix};
use crate::model::keyspace::listed::listed_as;
use crate::model::storage::{Direction, Range, ScanPage, StoreOp};

const PAGE_RECORDS_MAX: u32 = 500;
const PAGE_BYTES_MAX: usize = 1 << 20;
/// So many keys of a range are its sample.
const SAMPLE_KEYS: u64 = 1_000;
/// A larger key in a sample stands for itself alone.
const USUAL_KEY_BYTES_MAX: u64 = 1 << 20;
/// The pause after a page, in microseconds: some for any page, and what allows 10,000 records or 10 MB a second.
const PAGE_US: u64 = 500;
const RECORD_US: u64 = 100;
const BYTES_PER_US: u64 = 10;
/// So many sampled keys wait for the driver at most.
const SAMPLED_KEYS_MAX: usize = 4_096;

/// A range that is to be counted.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct CountedRange {
    pub hashes: RangeInclusive<u64>,
    pub class: StorageClass,
    /// The least time between two reads, in milliseconds.
    pub rest_ms: u64,
    /// In a consistent bucket: changes when its records do.
    pub version: Option<u64>,
}

#[derive(Debug)]
struct Count {
    range: CountedRange,
    /// `None` until the range has been read once.
    stored: Option<Stored>,
    /// From this moment on, `stored` may be wrong.
    doubted_from: Wall,
    rests_until: Time,
    reading: Option<Box<Reading>>,
}

/// A read of a range.
#[derive(Debug, Default)]
struct Reading {
    next: Bytes,
    /// The keys before the present one: how many, what the usual ones hold, and what the large ones.
    passed: u64,
    usual: Stored,
    large: Stored,
    /// The present key: its hash, its head, and what it holds.
    hash: u64,
    head: Option<Arc<Record>>,
    present: Stored,
    /// What writes have added and taken before `next`.
    added: Stored,
    taken: Stored,
}

#[derive(Debug, Default)]
pub(crate) struct Census {
    counts: FastMap<Place, Count>,
    /// The ranges that are being read, a page of each in turn.
    line: VecDeque<Place>,
    awaited: Option<(Token, Place)>,
    next_page_at: Time,
    sampled_keys: Vec<(BucketId, Bytes)>,
}

impl Census {
    /// Counts these ranges from now on, and begins to read those that are in doubt.
    pub(crate) fn follow(&mut self, ranges: BTreeMap<Place, CountedRange>, now: Now) {
        self.counts.retain(|place, count| {
            ranges
                .get(place)
                .is_some_and(|range| range.hashes == count.range.hashes)
        });
        self.line.retain(|place| self.counts.contains_key(place));
        self.awaited.take_if(|(_, place)| !self.counts.contains_key(place));
        for (place, range) in ranges {
            let count = self.counts.entry(place).or_insert_with(|| Count {
                range: range.clone(),
                stored: None,
                doubted_from: Wall(0),
                rests_until: now.time,
                reading: None,
            });
            if range.version != count.range.version {
                count.doubted_from = Wall(0);
            }
            count.rests_until = count.rests_until.min(now.time.plus_ms(range.rest_ms));
            count.range = range;
            if count.reading.is_none() && count.doubted_from <= now.wall && count.rests_until <= now.time {
                count.doubted_from = Wall(u64::MAX);
                count.reading = Some(Box::new(Reading {
                    next: RecordKey::range_start(place.1, *count.range.hashes.start()),
                    ..Reading::default()
                }));
                self.line.push_back(place);
            }
        }
    }

    #[inline]
    pub(crate) fn is_idle(&self) -> bool {
        self.counts.is_empty()
    }

    /// Follows a write to an available bucket.
    #[inline]
    pub(crate) fn on_write(
        &mut self,
        place: Place,
        key: &RecordKey,
        change: [Option<&Record>; 2],
        cleared_at: Hlc,
        wall: Wall,
    ) {
        let Some(count) = self.counts.get_mut(&place) else {
            return;
        };
        let old = change[0].map_or_else(Stored::default, |record| shown_by(key, record, cleared_at, wall));
        let new = change[1].map_or_else(Stored::default, |record| shown_by(key, record, cleared_at, wall));
        if let Some(stored) = &mut count.stored {
            *stored = stored.plus(new).minus(old);
        }
        if let Some(reading) = count
            .reading
            .as_mut()
            .filter(|reading| key.as_bytes() < &reading.next[..])
        {
            reading.added = reading.added.plus(new);
            reading.taken = reading.taken.plus(old);
        }
        // Only a head tells whether a field shows. The store may not have a write yet when its page is read.
        let is_plain = new.bytes > 0 && !key.is_field() && (old.bytes > 0 || change[0].is_none());
        let is_sure = (is_plain && count.reading.is_none()) || active(Mutant::HiddenRecordsCount);
        let doubted_from = if is_sure {
            change[1].and_then(expiry_of)
        } else {
            Some(Wall(0))
        };
        count.doubted_from = doubted_from.map_or(count.doubted_from, |from| from.min(count.doubted_from));
    }

    pub(crate) fn due(&self) -> Time {
        if self.line.is_empty() || self.awaited.is_some() {
            Time::NEVER
        } else {
            self.next_page_at
        }
    }

    /// The next page to read. [`Self::on_asked`] must follow.
    pub(crate) fn next_page(&self) -> Option<StoreOp> {
        let (_, bucket) = *self.line.front()?;
        let count = self.counts.get(self.line.front()?)?;
        let end = match count.range.hashes.end().checked_add(1) {
            Some(hash) => Some(RecordKey::range_start(bucket, hash)),
            None => after_prefix(&bucket.0.to_be_bytes()),
        };
        let start = count.reading.as_ref()?.next.clone();
        Some(StoreOp::Scan {
            range: Range { bucket, start, end },
            direction: Direction::Forwards,
            class: count.range.class,
            records_max: PAGE_RECORDS_MAX,
            bytes_max: PAGE_BYTES_MAX,
            is_background: true,
        })
    }

    pub(crate) fn on_asked(&mut self, token: Token) {
        self.awaited = self.line.pop_front().map(|place| (token, place));
    }

    pub(crate) fn awaits(&self, token: Token) -> bool {
        self.awaited.is_some_and(|(awaited, _)| awaited == token)
    }

    /// Takes the page that was asked for; `None` if it can't be read.
    pub(crate) fn on_page(&mut self, page: Option<ScanPage>, cleared_at: impl Fn(&RecordKey) -> Hlc, now: Now) {
        let Some((_, place)) = self.awaited.take() else { return };
        let Some(count) = self.counts.get_mut(&place) else {
            return;
        };
        let Some(mut reading) = count.reading.take() else {
            return;
        };
        count.rests_until = now.time.plus_ms(count.range.rest_ms);
        let Some(page) = page else {
            count.doubted_from = Wall(0);
            return;
        };
        let mut pause_us = PAGE_US;
        for (key, record) in &page.records {
            pause_us += RECORD_US + held_by(key, record).bytes / BYTES_PER_US;
            reading.pass_to(key.hash64());
            if count.range.version.is_some() {
                reading.present.bytes += held_by(key, record).bytes;
            } else if reading.add(key, record, cleared_at(key), now.wall) {
                let expiries = [Some(record), reading.head.as_ref()].into_iter().flatten();
                count.doubted_from = expiries
                    .filter_map(|it| expiry_of(it))
                    .fold(count.doubted_from, Wall::min);
            }
        }
        self.next_page_at = Time(now.time.0 + pause_us);
        let hashes = &count.range.hashes;
        let share = match page.next {
            None => {
                reading.pass_to(!reading.hash);
                1.0
            }
            Some(_) if reading.passed >= SAMPLE_KEYS => {
                (reading.hash.saturating_sub(*hashes.start()).max(1)) as f64 / (hashes.end() - hashes.start()) as f64
            }
            Some(next) => {
                reading.next = next;
                // All ranges are read in turn, and each would keep the buffer of its last page.
                reading.head = reading.head.as_deref().and_then(without_values).map(Arc::new);
                count.reading = Some(reading);
                return self.line.push_back(place);
            }
        };
        let sample = reading.usual.times(1.0 / share).plus(reading.large);
        count.stored = Some(sample.plus(reading.added).minus(reading.taken));
    }

    /// For each bucket: what its counted ranges hold, and their number.
    pub(crate) fn sums(&self) -> BTreeMap<BucketId, (Stored, u32)> {
        let mut sums = BTreeMap::<BucketId, (Stored, u32)>::new();
        for ((_, bucket), count) in &self.counts {
            if let Some(stored) = count.stored {
                let sum = sums.entry(*bucket).or_default();
                *sum = (sum.0.plus(stored), sum.1 + 1);
            }
        }
        sums
    }

    /// Keeps the keys that a sampled job of a consistent bucket has used.
    pub(crate) fn sample_keys(&mut self, bucket: BucketId, keys: Vec<Bytes>) {
        let room = SAMPLED_KEYS_MAX.saturating_sub(self.sampled_keys.len());
        self.sampled_keys
            .extend(keys.into_iter().take(room).map(|key| (bucket, key)));
    }

    pub(crate) fn take_sampled_keys(&mut self) -> Vec<(BucketId, Bytes)> {
        std::mem::take(&mut self.sampled_keys)
    }
}

impl Reading {
    /// Ends the present key, unless it has this hash.
    fn pass_to(&mut self, hash: u64) {
        if std::mem::replace(&mut self.hash, hash) == hash {
            return;
        }
        let present = std::mem::take(&mut self.present);
        let sum = if present.bytes > USUAL_KEY_BYTES_MAX {
            &mut self.large
        } else {
            &mut self.usual
        };
        *sum = sum.plus(present);
        self.passed += 1;
        self.head = None;
    }

    /// Adds a record of an available bucket; false if it does not show.
    fn add(&mut self, key: &RecordKey, record: &Arc<Record>, cleared_at: Hlc, wall: Wall) -> bool {
        if key.sort_key().is_empty() {
            self.head = Some(Arc::clone(record));
        }
        let is_shown = listed_as(key, record, self.head.as_deref(), cleared_at, wall).is_some();
        if is_shown {
            self.present = self.present.plus(held_by(key, record));
            self.present.keys = self.present.keys.max(1);
        }
        is_shown
    }
}

fn without_values(record: &Record) -> Option<Record> {
    codec::read_without_values(&codec::encode(record)).ok()
}

/// What a record holds, if it shows without its head.
#[inline(always)]
fn shown_by(key: &RecordKey, record: &Record, cleared_at: Hlc, wall: Wall) -> Stored {
    let is_shown = match record {
        // Most records are plain values, for which every write would pay the general rule.
        Record::Lww(plain)
            if matches!(plain.payload, Payload::Value(_))
                && plain.expiry.at.is_none()
                && plain.shares.is_empty()
                && plain.observed.is_none() =>
        {
            plain.timestamp.hlc > cleared_at
        }
        // Only reading the range tells whether these have expired.
        Record::Lww(counter) if counter.observed.is_some() => {
            counter.has_content() && counter.last_write().hlc > cleared_at
        }
        _ => listed_as(key, record, None, cleared_at, wall).is_some(),
    };
    if is_shown {
        held_by(key, record)
    } else {
        Stored::default()
    }
}

#[inline(always)]
fn held_by(key: &RecordKey, record: &Record) -> Stored {
    let value_bytes = match record {
        Record::Lww(record) => record.payload.bytes(),
        Record::Siblings(record) => record.siblings.iter().map(|(_, version)| version.payload.bytes()).sum(),
    };
    Stored {
        keys: (!key.is_field()).into(),
        bytes: (key.as_bytes().len() + value_bytes) as u64,
    }
}

#[inline]
fn expiry_of(record: &Record) -> Option<Wall> {
    match record {
        Record::Lww(record) => record.expiry.at.and_then(|_at| record.expires_at()),
        Record::Siblings(record) => record
            .siblings
            .iter()
            .filter_map(|(_, version)| version.expires_at)
            .min(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::id::PartitionId;

    #[test]
    fn a_range_that_waits_for_its_next_page_keeps_no_value() {
        let now = Now {
            time: Time(0),
            wall: Wall(1),
        };
        let range = CountedRange {
            hashes: 0..=u64::MAX,
            class: StorageClass::Disk,
            rest_ms: 1,
            version: None,
        };
        let mut census = Census::default();
        census.follow([((PartitionId(0), BucketId(2)), range)].into(), now);
        census.on_asked(Token(1));
        let buffer = Bytes::from(vec![7; 5_000]);
        let page = ScanPage {
            records: vec![(
                RecordKey::new(BucketId(2), 1, b"k", b""),
                Record::plain(buffer.clone()).into(),
            )],
            next: Some("next".into()),
            ..ScanPage::default()
        };
        census.on_page(Some(page), |_| Hlc::default(), now);
        assert!(census.next_page().is_some() && buffer.is_unique());
    }
}
