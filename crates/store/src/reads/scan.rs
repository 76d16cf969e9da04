//! Range scans: a page of records in either direction, from the tables overlaid with what is still only in the WAL. A
//! *name* is a storage key.

use std::cell::RefCell;
use std::cmp::Ordering;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use itertools::Itertools;
use torc_core::base::limits::PAGE_BYTES_MAX;
use torc_core::model::causality::codec;
use torc_core::model::hashes::{HashRange, PageHasher};
use torc_core::model::key::RecordKey;
use torc_core::model::outline::{Depth, ScanFronts, add_front};
use torc_core::model::storage::{Direction, PageSize, Range, ScanPage, StoreError};
use torc_core::model::summary::{Summarize, Summarizer};

use crate::base::lock::lock;
use crate::base::priority::yield_if_due;
use crate::base::ranges::within_bucket;
use crate::disk::page_cache::Allowance;
use crate::shared::state::Shared;
use crate::tables::damage::IntactPage;
use crate::tables::entries::Stored;
use crate::tables::trees::Entry;
use crate::wal::memtable::Name;
use crate::wal::unflushed::{Placed, WalValue};
use crate::wal::window::Window;

/// A scan takes at most this many more names from the memtables than it needs records. If they are all removals, the
/// page ends early.
const REMOVED_MAX: usize = 1_000;
/// A page ends early when it has passed this many tombstones: about a millisecond's work.
const TOMBSTONES_MAX: u64 = 4_000;
/// A background scan passes this many names before it first yields. Under a saturating load its pages are no longer
/// than this, and yielding within them would push background work below its guaranteed rate.
const UNYIELDING_NAMES: usize = 64;

/// A snapshot of a range, which any thread may read later.
pub(crate) struct Scan {
    in_log: Arc<[(Name, WalValue)]>,
    /// The tables' entries, without the names that `in_log` overrides.
    in_tables: Box<dyn Iterator<Item = Entry> + Send>,
    direction: Direction,
    records_max: usize,
    /// What may be read from the log. The tables have an allowance of their own.
    allowance: Allowance,
    /// Where the next page begins, if the range was cut because the memtables hold more names than this page needs.
    rest: Option<Bytes>,
}

impl Scan {
    /// Takes the snapshot. The records are not read from the disk yet.
    pub(crate) fn new(range: Range, direction: Direction, records_max: usize, shared: &Shared) -> Self {
        Self::to_depth(range, direction, records_max, Depth::Whole, shared)
    }

    fn to_depth(range: Range, direction: Direction, records_max: usize, depth: Depth, shared: &Shared) -> Self {
        Self::within(Allowance::UNLIMITED, range, direction, records_max, depth, shared)
    }

    /// A scan that fails with `Unreadable` before it exceeds `allowance` in the log or in the tables.
    pub(crate) fn within(
        allowance: Allowance,
        range: Range,
        direction: Direction,
        records_max: usize,
        depth: Depth,
        shared: &Shared,
    ) -> Self {
        let range = within_bucket(range);
        let unflushed = lock(&shared.unflushed);
        let newest = unflushed.newest_number();
        let mut names = unflushed.within(&range, direction);
        // One record more than the page holds shows where the next page begins.
        let mut records = 0..records_max;
        let in_log = names.by_ref().take(records_max.saturating_add(REMOVED_MAX));
        let in_log = in_log.take_while_inclusive(|(.., extent)| extent.is_removal() || records.next().is_some());
        // The names' cache misses overlap only in a loop without the atomic counts of references to segments.
        let in_log = Vec::from_iter(in_log).into_iter();
        let owned = |(name, segment, extent): Placed| (name.clone(), WalValue::new(segment, extent));
        let in_log: Arc<[_]> = in_log.map(owned).collect();
        let rest = names.next().map(|(name, ..)| match (direction, in_log.last()) {
            (Direction::Backwards, Some((last, _))) => Bytes::copy_from_slice(last),
            _ => Bytes::copy_from_slice(name),
        });
        // Unlock the memtables first: the tables may wait for the disk, and the writer must not wait with them.
        drop(names);
        drop(unflushed);
        let newer = Arc::clone(&in_log);
        let mut passed = 0;
        let is_current = move |name: &[u8]| {
            while let Some((newer, _)) = newer.get(passed) {
                match direction.order(&newer[..], name) {
                    Ordering::Less => passed += 1,
                    order => return order.is_gt(),
                }
            }
            true
        };
        let (start, end) = match direction {
            Direction::Forwards => (&range.start, rest.as_deref().or(range.end.as_deref())),
            Direction::Backwards => (rest.as_ref().unwrap_or(&range.start), range.end.as_deref()),
        };
        let in_tables = shared.tables.scan(start, end, direction, depth, allowance, is_current);
        if lock(&shared.unflushed).newest_number() != newest {
            // A segment has ended meanwhile, so the tables may hold a later commit than `in_log`. Start again.
            return Self::within(allowance, range.clone(), direction, records_max, depth, shared);
        }
        Self {
            in_log,
            in_tables: Box::new(in_tables),
            direction,
            records_max,
            allowance,
            rest,
        }
    }

    /// A forward scan that passes corrupt blocks. It reads the tables at once, so it may wait for the disk.
    pub(crate) fn of_intact(range: Range, size: PageSize, shared: &Shared) -> Result<Self, StoreError> {
        let Range { start, end, .. } = within_bucket(range.clone());
        // The log comes first, or a record that is flushed meanwhile would be in neither.
        let mut scan = Self::new(range, Direction::Forwards, size.records_max as usize, shared);
        let end = scan.rest.clone().or(end);
        let IntactPage { mut entries, next } = shared.tables.intact_page(start, end, size)?;
        if let Some(next) = next {
            scan.in_log = scan.in_log[..scan.in_log.partition_point(|(name, _)| name[..] < next)].into();
            scan.rest = Some(next);
        }
        entries.retain(|(name, _)| scan.in_log.binary_search_by(|(newer, _)| newer[..].cmp(name)).is_err());
        scan.in_tables = Box::new(entries.into_iter().map(Ok));
        Ok(scan)
    }

    /// A scan that leaves the values of long records unread, for [`Self::summary`] and [`Self::fronts`].
    pub(crate) fn of_outlines(range: &Range, records_max: u32, shared: &Shared) -> Self {
        Self::to_depth(
            range.clone(),
            Direction::Forwards,
            records_max as usize,
            Depth::Outline,
            shared,
        )
    }

    /// The scan for [`Self::hashes`].
    pub(crate) fn of_hashes(ask: &HashRange, shared: &Shared) -> Self {
        let depth = if ask.needs_records() {
            Depth::Whole
        } else {
            Depth::Outline
        };
        Self::to_depth(
            ask.range.clone(),
            Direction::Forwards,
            ask.records_max as usize,
            depth,
            shared,
        )
    }

    /// Calls `visit` with each name and its value, in order, until it returns false. A value of `None` is a tombstone.
    pub(crate) fn visit_while(self, mut visit: impl FnMut(&[u8], Option<&[u8]>) -> bool) -> Result<(), StoreError> {
        self.visit_skipping(|_name| false, |name, stored| visit(name, stored.map(Stored::form)))
    }

    /// As [`Self::visit_while`]. The value of a name that `skips` is empty, and is not read from the log.
    fn visit_skipping(
        mut self,
        skips: impl Fn(&[u8]) -> bool,
        mut visit: impl FnMut(&[u8], Option<Stored<'_>>) -> bool,
    ) -> Result<(), StoreError> {
        let mut in_log = &self.in_log[..];
        let mut window = Window::default();
        loop {
            // An error in the tables is returned before any later name from the log, so that no page has a hole.
            let entry = self.in_tables.next().transpose()?;
            let is_earlier = |name: &[u8]| {
                let later = entry.as_ref().map(|(later, _)| &later[..]);
                later.is_none_or(|later| self.direction.order(name, later).is_lt())
            };
            while let [(name, found), later @ ..] = in_log
                && is_earlier(name)
            {
                in_log = later;
                let later = later.iter().map(|(_, found)| found.extent);
                let stored = if !found.extent.is_removal() && skips(name) {
                    Some(&[][..])
                } else {
                    let allowed = self.allowance.take(found.extent.bytes.into());
                    allowed.map_err(|_| StoreError::Unreadable)?;
                    found.read_through(&mut window, later)?
                };
                if !visit(name, stored.map(Stored::Whole)) {
                    return Ok(());
                }
            }
            let Some((name, stored)) = entry else { return Ok(()) };
            // Replicas must end a page at the same name, wherever each has its records.
            let stored = stored.as_ref().map(|found| {
                if skips(&name) {
                    Stored::Whole(&[])
                } else {
                    found.stored()
                }
            });
            if !visit(&name, stored) {
                return Ok(());
            }
        }
    }

    /// Reads a page. A damaged record does not end it. Adds the tombstones that it has passed to `passed`.
    pub(crate) fn page(self, bytes_max: usize, passed: &AtomicU64) -> Result<ScanPage, StoreError> {
        let mut page = ScanPage::default();
        page.next = self.visit_page(
            bytes_max,
            passed,
            |_name| false,
            |name, stored| {
                // Nobody can ask for a malformed name, so it is left out.
                let Some(key) = RecordKey::from_bytes(name) else { return };
                match codec::read(&Bytes::copy_from_slice(stored.form())) {
                    Ok(record) => page.records.push((key, record.into())),
                    Err(_) => page.damaged.push(key),
                }
            },
        )?;
        Ok(page)
    }

    /// Like [`Self::page`], for background work. The records share one allocation, since none is kept for long. Skipped
    /// tombstones are not counted: background work passes all of them again and again, and nobody waits for it.
    pub(crate) fn background_page(self, bytes_max: usize) -> Result<ScanPage, StoreError> {
        let mut page = ScanPage::default();
        let mut extents = Vec::new();
        let mut all = Vec::new();
        page.next = self.visit_page(
            bytes_max,
            &AtomicU64::new(0),
            |_name| false,
            |name, stored| {
                let Some(key) = RecordKey::from_bytes(name) else { return };
                extents.push((key, all.len()..all.len() + stored.bytes()));
                all.extend_from_slice(stored.form());
            },
        )?;
        let all = Bytes::from(all);
        for (key, extent) in extents {
            match codec::read(&all.slice(extent)) {
                Ok(record) => page.records.push((key, record.into())),
                Err(_) => page.damaged.push(key),
            }
        }
        Ok(page)
    }

    /// Reads a page for background work, and returns a hash of each record, by which replicas are compared.
    pub(crate) fn hashes(self, ask: &HashRange) -> Result<ScanPage, StoreError> {
        let mut hasher = PageHasher::new(ask);
        let uncounted = AtomicU64::new(0);
        let next = self.visit_page(
            ask.bytes_max,
            &uncounted,
            |_name| false,
            |name, stored| match stored {
                Stored::Whole(stored) => hasher.add(name, stored),
                Stored::Outline(outline) => hasher.add_outline(name, outline),
            },
        )?;
        Ok(hasher.finish(next))
    }

    /// Reads a page, and returns only as much of it as `ask` wants, such as its keys or a count. `visit` sees each
    /// record too.
    pub(crate) fn summary(
        self,
        ask: &Summarize,
        passed: &AtomicU64,
        mut visit: impl FnMut(&[u8], Stored<'_>),
    ) -> Result<ScanPage, StoreError> {
        let summarizer = RefCell::new(Summarizer::new(ask));
        let skips = |name: &[u8]| summarizer.borrow().skips(name);
        let add = |name: &[u8], stored: Stored<'_>| {
            visit(name, stored);
            match stored {
                Stored::Whole(stored) => summarizer.borrow_mut().add(name, stored),
                Stored::Outline(outline) => summarizer.borrow_mut().add_outline(name, outline),
            }
        };
        let next = self.visit_page(PAGE_BYTES_MAX, passed, skips, add)?;
        Ok(summarizer.into_inner().finish(next))
    }

    /// Reads a page whose values are cut to their fronts.
    pub(crate) fn fronts(self, ask: &ScanFronts, passed: &AtomicU64) -> Result<ScanPage, StoreError> {
        let mut page = ScanPage::default();
        let skips = ask.skips();
        let add = |name: &[u8], stored: Stored<'_>| {
            // A skipped record comes as an empty one, so no other name is searched twice.
            if stored.bytes() > 0 || !skips(name) {
                add_front(&mut page, name, stored.form());
            }
        };
        let next = self.visit_page(ScanFronts::BYTES_MAX, passed, &skips, add)?;
        Ok(ScanPage { next, ..page })
    }

    /// Calls `visit` with the names and values of one page, and returns where the next page begins.
    fn visit_page(
        mut self,
        bytes_max: usize,
        passed: &AtomicU64,
        skips: impl Fn(&[u8]) -> bool,
        mut visit: impl FnMut(&[u8], Stored<'_>),
    ) -> Result<Option<Bytes>, StoreError> {
        let direction = self.direction;
        let records_max = self.records_max;
        let mut next = self.rest.take();
        let mut records = 0;
        let mut bytes = 0;
        let mut tombstones = 0;
        let mut last = Vec::new();
        self.visit_skipping(skips, |name, stored| {
            let is_full = records > 0 && (records >= records_max || bytes >= bytes_max);
            if is_full && stored.is_some() || tombstones >= TOMBSTONES_MAX {
                next = Some(Bytes::copy_from_slice(match direction {
                    Direction::Forwards => name,
                    Direction::Backwards => &last,
                }));
                return false;
            }
            if records + tombstones as usize >= UNYIELDING_NAMES {
                yield_if_due();
            }
            if direction == Direction::Backwards {
                name.clone_into(&mut last);
            }
            match stored {
                Some(stored) => {
                    records += 1;
                    bytes += stored.bytes();
                    visit(name, stored);
                }
                None => tombstones += 1,
            }
            true
        })?;
        passed.fetch_add(tombstones, Relaxed);
        Ok(next)
    }
}

#[cfg(test)]
mod tests {
    use torc_core::base::id::BucketId;
    use torc_core::base::time::{Hlc, Wall};
    use torc_core::model::bucket::StorageClass;
    use torc_core::model::causality::{LwwRecord, Payload, Record, Value};
    use torc_core::model::hashes::fingerprint;
    use torc_core::model::storage::{StoreOp, StoreReply};
    use torc_core::model::summary::Detail;

    use super::*;
    use crate::commit::testing::new_log;
    use crate::disk::page_cache::Wait;

    /// Few records among many tombstones, some of them with separated values.
    #[test]
    #[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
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
            let mut rest = 0..40_000;
            let mut found = Vec::new();
            while !rest.is_empty() {
                let bucket = BucketId(2);
                let start = key(rest.start).to_bytes();
                let end = Some(key(rest.end).to_bytes());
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

    /// The oldest table has all names, the next one a corrupt block, and the newest table and the log a few names each.
    #[test]
    fn a_scan_past_a_corrupt_block_has_every_record_that_a_look_up_gives_and_no_outdated_one() {
        let (_dir, shared, mut writer) = new_log();
        let key = |number: u64| RecordKey::new(BucketId(2), number, b"k", b"");
        let stored = |version: u8| codec::encode(&Record::plain(vec![version; 100].into()));
        for (version, step) in [(1, 1), (2, 1), (3, 7)] {
            let items = (0..300).step_by(step);
            let items = items.map(|number| Ok((key(number).to_bytes(), Some(stored(version).into()))));
            shared.tables.flush(items).expect("flushed");
        }
        let written = writer.write_now(|batch| {
            for number in (0..300).step_by(5) {
                batch.store(key(number).as_bytes(), |into| into.extend(stored(4)));
            }
        });
        written.expect("written");
        let file = std::fs::File::options()
            .write(true)
            .open(&shared.tables.files()[&1].path);
        let spoiled = file.and_then(|file| std::os::unix::fs::FileExt::write_all_at(&file, b"damage", 100));
        spoiled.expect("writable");

        let size = PageSize {
            records_max: 4,
            bytes_max: usize::MAX,
        };
        let mut found = Vec::new();
        let mut next = Some(key(0).to_bytes());
        while let Some(start) = next {
            let bucket = BucketId(2);
            let scan = Scan::of_intact(
                Range {
                    bucket,
                    start,
                    end: None,
                },
                size,
                &shared,
            );
            let page = scan.and_then(|scan| scan.page(usize::MAX, &shared.tombstones_passed));
            let page = page.expect("readable");
            found.extend(
                page.records
                    .iter()
                    .map(|(key, record)| (key.hash64(), codec::encode(record))),
            );
            next = page.next;
        }
        let newest = |number: u64| match (number % 5, number % 7) {
            (0, _) => Some(stored(4)),
            (_, 0) => Some(stored(3)),
            _ => (shared.tables.get(key(number).as_bytes(), Wait::Always).ok()).map(|_| stored(2)),
        };
        let expected = Vec::from_iter((0..300).filter_map(|number| Some((number, newest(number)?))));
        assert!((100..295).contains(&expected.len()), "{}", expected.len());
        assert_eq!(found, expected);
    }

    /// A scan may wait for the reader thread. If two fields are set together meanwhile, it must not show only one of
    /// them.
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
        let bucket = BucketId(2);
        let end = None;
        let scan = Scan::new(Range { bucket, start, end }, Direction::Forwards, 10, &shared);
        flush("new");
        let mut shown = Vec::new();
        let read = scan.visit_while(|_, stored| {
            shown.extend(stored.map(Bytes::copy_from_slice));
            true
        });
        assert_eq!((read, shown), (Ok(()), vec![Bytes::from("old"); 2]));
    }

    /// Record 3 has a timestamp that decoding corrects, and record 4 is damaged.
    #[test]
    fn hashes_are_those_of_the_records_as_read_and_only_the_records_that_another_node_lacks_come_along() {
        let (_dir, shared, mut writer) = new_log();
        let key = |number: u64| RecordKey::new(BucketId(2), number, b"k", b"");
        let stored = |number: u64| {
            let mut record = LwwRecord {
                payload: Payload::Value(Value::plain(vec![7; 10 + number as usize].into())),
                ..LwwRecord::default()
            };
            record.timestamp.hlc = Hlc(if number == 3 { u64::MAX } else { 1 });
            let mut stored = codec::encode(&Record::Lww(record));
            *stored.iter_mut().nth_back(5).expect("a value") ^= u8::from(number == 4);
            stored
        };
        let written = writer.write_now(|batch| {
            (0..9).for_each(|number| _ = batch.store(key(number).as_bytes(), |into| into.extend(stored(number))));
        });
        written.expect("written");
        let bucket = BucketId(2);
        let start = key(0).to_bytes();
        let end = None;
        let ask = HashRange::new(Range { bucket, start, end }, StorageClass::Disk, (6, usize::MAX));
        let scan = || Scan::new(ask.range.clone(), Direction::Forwards, 6, &shared);
        let page = scan().page(usize::MAX, &shared.tombstones_passed).expect("readable");
        assert_eq!(scan().background_page(usize::MAX).as_ref(), Ok(&page));

        let hashed = scan().hashes(&ask).expect("readable");
        let hash = |(key, record): &(RecordKey, Arc<Record>)| (key.clone(), codec::record_hash(key, record));
        assert_eq!(hashed.hashes, page.records.iter().map(hash).collect_vec());
        assert_eq!((hashed.records.len(), &hashed.damaged), (0, &vec![key(4)]));
        assert_eq!(hashed.next, Some(key(6).to_bytes()));

        let held = hashed.hashes[..3].iter().map(|(_, hash)| fingerprint(*hash));
        let StoreOp::HashRange(beyond) = ask.clone().and_records_beyond(held.collect()) else {
            panic!("the records must be hashed")
        };
        assert_eq!(scan().hashes(&beyond).expect("readable").records, page.records[3..]);
    }

    /// The hash's later fields are damaged, in the log and in the tables, so a summary that read them would name them.
    #[test]
    fn a_summary_for_a_listing_reads_a_hash_only_up_to_its_first_field_that_shows() {
        let (_dir, shared, mut writer) = new_log();
        let head = RecordKey::new(BucketId(2), 1, b"k", b"");
        let field = |name: u8| head.with_sort_key(&[1, name]);
        let stored = |payload| {
            let mut record = LwwRecord {
                payload,
                ..LwwRecord::default()
            };
            record.timestamp.hlc = Hlc(1);
            codec::encode(&Record::Lww(record))
        };
        let in_tables = [Ok((field(3).to_bytes(), Some(Bytes::from_static(b"damaged"))))];
        shared.tables.flush(in_tables.into_iter()).expect("flushed");
        let in_log = [
            (head.clone(), stored(Payload::SetHead)),
            (field(1), stored(Payload::Tombstone)),
            (field(2), stored(Payload::Member)),
            (field(4), b"damaged".to_vec()),
            (head.with_sort_key(b"no field"), stored(Payload::Tombstone)),
        ];
        let written = writer.write_now(|batch| {
            for (name, stored) in &in_log {
                batch.store(name.as_bytes(), |into| into.extend(stored));
            }
        });
        written.expect("written");
        let summary_from = |start: &RecordKey| {
            let ask = Summarize {
                range: Range {
                    bucket: BucketId(2),
                    start: start.to_bytes(),
                    end: None,
                },
                class: StorageClass::Disk,
                records_max: 100,
                detail: Detail::FirstFields,
                clears: Vec::new(),
            };
            let scan = Scan::of_outlines(&ask.range, 100, &shared);
            scan.summary(&ask, &shared.tombstones_passed, |_name, _stored| {})
                .expect("readable")
        };
        let summary = summary_from(&head);
        let names = summary.records.iter().map(|(name, _)| name);
        assert!(names.eq([0, 1, 2, 4].map(|at| &in_log[at].0)), "{summary:?}");
        assert_eq!(summary.damaged, []);
        let without_head = summary_from(&field(1));
        assert_eq!(
            without_head.damaged,
            [field(3), field(4)],
            "the head may hide any field"
        );
    }

    /// Of 300 names, the tables hold every second and the log every third. The log removes every fifth.
    #[test]
    fn a_summary_is_that_of_the_page_and_names_a_record_whose_value_is_damaged() {
        let (_dir, shared, mut writer) = new_log();
        let key = |number: u64| RecordKey::new(BucketId(2), number, b"k", b"");
        let stored = |number: u64, clock: u64| {
            let mut record = LwwRecord {
                payload: Payload::Value(Value::plain(vec![7; 10 + number as usize].into())),
                ..LwwRecord::default()
            };
            record.timestamp.hlc = Hlc(clock);
            let mut stored = codec::encode(&Record::Lww(record));
            *stored.iter_mut().nth_back(5).expect("a value") ^= u8::from(number == 8);
            stored
        };
        let in_tables = (0..300).step_by(2);
        let in_tables = in_tables.map(|number| Ok((key(number).to_bytes(), Some(stored(number, 1).into()))));
        shared.tables.flush(in_tables).expect("flushed");
        let written = writer.write_now(|batch| {
            for number in (0..300).step_by(3) {
                batch.store(key(number).as_bytes(), |into| into.extend(stored(number, 2)));
            }
            (0..300)
                .step_by(5)
                .for_each(|number| _ = batch.remove(key(number).as_bytes()));
        });
        written.expect("written");
        let held = (0..300_u64).filter(|number| (number % 2 == 0 || number % 3 == 0) && number % 5 != 0);
        let held = held.collect_vec();
        for (detail, records, counted) in [
            (Detail::Nothing, 0, 0),
            (Detail::Keys, 99, 0),
            (Detail::Count(Wall(1)), 2, 97),
        ] {
            let bucket = BucketId(2);
            let start = key(0).to_bytes();
            let end = None;
            let ask = Summarize {
                range: Range { bucket, start, end },
                class: StorageClass::Disk,
                records_max: 100,
                detail,
                clears: Vec::new(),
            };
            let scan = || Scan::new(ask.range.clone(), Direction::Forwards, 100, &shared);
            let page = scan().page(usize::MAX, &shared.tombstones_passed).expect("readable");
            let clocks = page
                .records
                .iter()
                .map(|(key, record)| (key.hash64(), record.as_lww().map(LwwRecord::highest)));
            let intact = held[..100].iter().filter(|number| **number != 8);
            assert!(clocks.eq(intact.map(|number| (*number, Some(Hlc(1 + u64::from(number % 3 == 0)))))));
            let summary = scan()
                .summary(&ask, &shared.tombstones_passed, |_name, _stored| {})
                .expect("readable");
            assert_eq!(
                (&summary.damaged, &summary.next),
                (&vec![key(8)], &Some(key(held[100]).to_bytes()))
            );
            assert_eq!(summary.records.len(), records);
            assert_eq!(summary.summary.as_ref().map(|summary| summary.counted), Some(counted));
            assert_eq!(StoreReply::Page(summary), ask.reduce(StoreReply::Page(page)));
        }
    }
}
