//! Range scans: a page of records in either direction, from the tables overlaid with what is still only in the WAL.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use bytes::Bytes;
use itertools::Itertools;
use torc_core::model::causality::codec;
use torc_core::model::key::{RecordKey, after_prefix};
use torc_core::model::storage::{Direction, Range, ScanPage, StoreError};

use crate::memtable::Name;
use crate::page_cache::Wait;
use crate::shared::{Shared, lock};

/// A scan takes at most this many more names from the WAL than it needs records. They may all be removals; then the
/// page ends early.
const REMOVED_MAX: usize = 1_000;
/// A page ends early when it has passed this many tombstones: about a millisecond's work.
const TOMBSTONES_MAX: u64 = 4_000;

/// A name and what is stored under it; `None` is a tombstone.
pub(crate) type Read = Result<(Bytes, Option<Bytes>), StoreError>;

/// A range as it was when the scan was made. Any thread may read it later.
pub(crate) struct Scan {
    pub items: Box<dyn Iterator<Item = Read> + Send>,
    direction: Direction,
    records_max: usize,
    /// The range was cut here, because the log holds more names than the page needs.
    rest: Option<Bytes>,
}

impl Scan {
    /// Reads nothing from the disk yet.
    pub(crate) fn new(range: Range, direction: Direction, records_max: usize, shared: &Shared) -> Self {
        let (range, unflushed) = (within_bucket(range), lock(&shared.unflushed));
        let newest = unflushed.newest_number();
        let mut names = unflushed.within(&range, direction);
        // One record more than the page holds shows where the next page begins.
        let mut records = 0..records_max;
        let in_log = names.by_ref().take(records_max.saturating_add(REMOVED_MAX));
        let in_log = in_log.take_while_inclusive(|(_, found)| found.place.is_removal() || records.next().is_some());
        let in_log: Arc<[_]> = in_log.map(|(name, found)| (Name::from_slice(name), found)).collect();
        let rest = names.next().map(|(name, _)| match (direction, in_log.last()) {
            (Direction::Backwards, Some((last, _))) => Bytes::copy_from_slice(last),
            _ => Bytes::copy_from_slice(name),
        });
        // The tables may wait for the disk. The writer must not wait with them.
        drop(names);
        drop(unflushed);
        let newer = Arc::clone(&in_log);
        let is_current = move |name: &[u8]| {
            newer
                .binary_search_by(|entry| direction.order(&entry.0[..], name))
                .is_err()
        };
        let (start, end) = match direction {
            Direction::Forwards => (&range.start, rest.as_deref().or(range.end.as_deref())),
            Direction::Backwards => (rest.as_ref().unwrap_or(&range.start), range.end.as_deref()),
        };
        let in_tables = shared.tables.entries(start, end, direction, is_current);
        if lock(&shared.unflushed).newest_number() != newest {
            // The tables may hold a later commit than the names.
            return Self::new(range.clone(), direction, records_max, shared);
        }
        let in_log = (0..in_log.len()).map(move |at| {
            let (name, found) = &in_log[at];
            Ok((Bytes::copy_from_slice(name), found.read(Wait::Always)?))
        });
        // An error comes first, so no page has a hole.
        let items = in_log.merge_by(in_tables, move |a: &Read, b: &Read| match (a, b) {
            (Ok(a), Ok(b)) => direction.order(&a.0, &b.0).is_lt(),
            (a, _) => a.is_err(),
        });
        Self {
            items: Box::new(items),
            direction,
            records_max,
            rest,
        }
    }

    /// Reads a page. A damaged record does not end it. Adds the tombstones that it has passed to `passed`.
    pub(crate) fn page(self, bytes_max: usize, passed: &AtomicU64) -> Result<ScanPage, StoreError> {
        let (mut page, mut bytes, mut tombstones) = (ScanPage::default(), 0, 0);
        page.next = self.rest;
        let mut last = None;
        for item in self.items {
            let (name, stored) = item?;
            let given = page.records.len() + page.damaged.len();
            let is_full = given > 0 && (given >= self.records_max || bytes >= bytes_max);
            if is_full && stored.is_some() || tombstones >= TOMBSTONES_MAX {
                page.next = match self.direction {
                    Direction::Forwards => Some(name),
                    Direction::Backwards => last,
                };
                break;
            }
            let name = &*last.insert(name);
            let Some(stored) = stored else {
                tombstones += 1;
                continue;
            };
            bytes += stored.len();
            // Nobody can ask for a malformed name, so it is left out.
            if let Some(key) = RecordKey::from_bytes(name) {
                match codec::read(&stored) {
                    Ok(record) => page.records.push((key, record.into())),
                    Err(_) => page.damaged.push(key),
                }
            }
        }
        passed.fetch_add(tombstones, Relaxed);
        Ok(page)
    }
}

/// Cuts a range down to its bucket: a peer may ask for anything.
pub(crate) fn within_bucket(mut range: Range) -> Range {
    let bucket = range.bucket.0.to_be_bytes();
    range.start = range.start.max(Bytes::copy_from_slice(&bucket));
    range.end = range.end.into_iter().chain(after_prefix(&bucket)).min();
    range
}

pub(crate) fn is_within(name: &[u8], range: &Range) -> bool {
    name >= &range.start[..] && range.end.as_deref().is_none_or(|end| name < end)
}

#[cfg(test)]
mod tests {
    use torc_core::base::id::BucketId;
    use torc_core::model::causality::{LwwRecord, Payload, Record, Value};

    use super::*;
    use crate::shared::tests::new_log;

    /// Few records among many tombstones, some of them with separated values.
    #[test]
    fn a_page_passes_only_so_many_tombstones_and_the_pages_together_show_every_record() {
        let (_dir, shared, _writer) = new_log();
        let key = |number: u64| RecordKey::new(BucketId(2), number, b"k", b"");
        let record = |number: u64| {
            let value = Value::plain(vec![number as u8; if number.is_multiple_of(2) { 5_000 } else { 5 }].into());
            Record::Lww(LwwRecord {
                payload: Payload::Value(value),
                ..LwwRecord::default()
            })
        };
        let stays = |number: &u64| number % 9_001 == 9_000;
        let stored = |number| codec::encode(&record(if stays(&number) { number } else { 1 })).into();
        let written = (0..40_000).map(|number| Ok((key(number).to_bytes(), Some(stored(number)))));
        shared.tables.flush(written).expect("flushed");
        let removed = (0..40_000).filter(|number| !stays(number));
        let removed = removed.map(|number| Ok((key(number).to_bytes(), None)));
        shared.tables.flush(removed).expect("flushed");
        for direction in [Direction::Forwards, Direction::Backwards] {
            let (mut rest, mut found) = (0..40_000, Vec::new());
            while !rest.is_empty() {
                let (bucket, start, end) = (BucketId(2), key(rest.start).to_bytes(), Some(key(rest.end).to_bytes()));
                let scan = Scan::new(Range { bucket, start, end }, direction, 16, &shared);
                let page = scan.page(usize::MAX, &shared.tombstones_passed).expect("readable");
                let next = page.next.as_deref().and_then(RecordKey::from_bytes);
                let before = rest.end - rest.start;
                match (next, direction) {
                    (Some(next), Direction::Forwards) => rest.start = next.hash64(),
                    (Some(next), Direction::Backwards) => rest.end = next.hash64(),
                    (None, _) => rest.start = rest.end,
                }
                let names = before - (rest.end - rest.start);
                assert!((1..=TOMBSTONES_MAX + 1).contains(&names), "{names} names for one page");
                found.extend(page.records);
            }
            let expected = direction.over(0..40_000).filter(stays);
            assert!(
                found
                    .into_iter()
                    .eq(expected.map(|number| (key(number), record(number).into())))
            );
        }
    }

    /// The scan waits for the reader. Of two fields that are set together meanwhile, it must not show only one.
    #[test]
    fn a_scan_that_is_read_late_shows_no_half_of_a_later_commit() {
        let (_dir, shared, mut writer) = new_log();
        let start = RecordKey::range_start(BucketId(2), 0);
        let names = [b"a", b"b"].map(|field| Bytes::from([&start[..], field].concat()));
        let flush = |stored: &'static str| {
            let items = names.iter().map(|name| Ok((name.clone(), Some(stored.into()))));
            shared.tables.flush(items).expect("flushed");
        };
        flush("old");
        let written = writer.write_now(|batch| batch.store(&names[0], |stored| stored.extend_from_slice(b"old")));
        written.expect("written");
        let (bucket, end) = (BucketId(2), None);
        let scan = Scan::new(Range { bucket, start, end }, Direction::Forwards, 10, &shared);
        flush("new");
        assert_eq!(scan.items.flatten().flat_map(|item| item.1).collect_vec(), ["old"; 2]);
    }
}
