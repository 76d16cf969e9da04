//! Record encoding: the layout of a consistent bucket's records in the store and in Raft log entries. The store's key
//! order is the order of the names. A *name* is the key by which the state machine knows a record; its first eight
//! bytes serve as the store's hash.
//!
//! ```text
//! in the store: | bucket u32 BE | the name's first 8 bytes | 'r' 00 01 | the rest of the name |
//! an entry:     | name | 0, or 1 and the value | …          each with its length before it (LEB128)
//! ```

use std::sync::Arc;

use bytes::Bytes;
use torc_txn::codec::take_change;
use torc_txn::names::is_name;
use torc_txn::{Database, Fronts, Name};

use crate::base::cursor::Malformed;
use crate::base::id::{BucketId, Token};
use crate::base::limits::PULL_BYTES_MAX;
use crate::model::bucket::{Durability, StorageClass};
use crate::model::causality::{Payload, Record};
use crate::model::key::RecordKey;
use crate::model::outline::{Depth, ScanFronts};
use crate::model::storage::{Apply, Direction, Range, ScanPage, StoreError, StoreOp, StoreReply, Write};
use crate::site::Site;

/// The store's keys need a partition key. All records get the same, so that it does not affect their order.
const PARTITION_KEY: &[u8] = b"r";
const CLASS: StorageClass = StorageClass::Disk;

/// The store's key for a record's name, or for the bound of a range, which may be shorter than a name.
#[inline]
pub fn key_of(bucket: BucketId, name: &[u8]) -> RecordKey {
    RecordKey::new(bucket, front_of(name), PARTITION_KEY, name.get(8..).unwrap_or_default())
}

/// The first eight bytes of a name as a number, with zeros for those that it lacks.
#[inline]
fn front_of(name: &[u8]) -> u64 {
    u64::from_be_bytes(match name.first_chunk() {
        Some(front) => *front,
        None => std::array::from_fn(|at| name.get(at).copied().unwrap_or(0)),
    })
}

/// The inverse of [`key_of`].
pub fn name_of(key: &RecordKey) -> Name {
    [&key.hash64().to_be_bytes(), key.sort_key()].concat().into()
}

/// The key of a bucket's root record. Without it the bucket would seem empty, and give out its revisions and fencing
/// tokens again, so it is never removed for being damaged.
pub(crate) fn root_of(bucket: BucketId) -> RecordKey {
    key_of(bucket, &torc_txn::names::ROOT)
}

pub(crate) fn is_root(key: &RecordKey) -> bool {
    *key == root_of(key.bucket())
}

/// The range of a bucket's keys in the store. Its end is excluded.
pub fn bounds(bucket: BucketId) -> (Bytes, Bytes) {
    let next = BucketId(bucket.0 + 1);
    (RecordKey::range_start(bucket, 0), RecordKey::range_start(next, 0))
}

/// The value in a record of the store.
pub fn value_of(record: &Record) -> Bytes {
    match record.as_lww().map(|record| &record.payload) {
        Some(Payload::Value(value)) => value.data.clone(),
        Some(_) | None => Bytes::new(),
    }
}

/// The names and values of a page.
pub(crate) fn of_page(page: &ScanPage) -> Vec<(Name, Bytes)> {
    let records = page.records.iter();
    records.map(|(key, record)| (name_of(key), value_of(record))).collect()
}

/// Converts a page of the store for the state machine. Damaged records appear with empty values.
pub fn named(page: &ScanPage, direction: Direction) -> torc_txn::Page {
    let mut records = of_page(page);
    records.extend(page.damaged.iter().map(|key| (name_of(key), Bytes::new())));
    records.sort_by(|a, b| direction.order(&a.0, &b.0));
    let next = page.next.as_deref().and_then(RecordKey::from_bytes);
    let next = next.as_ref().map(name_of);
    torc_txn::Page { records, next }
}

/// Asks the store for a record.
pub fn get(key: RecordKey, site: &mut Site) -> Token {
    site.ask_store(StoreOp::Get { key, class: CLASS })
}

/// Asks the store for a record, or for one whose value may be cut to its front.
pub(crate) fn get_to(depth: Depth, key: RecordKey, site: &mut Site) -> Token {
    match depth {
        Depth::Whole => get(key, site),
        Depth::Outline => site.ask_store(StoreOp::GetOutline(key)),
    }
}

/// How much the running job needs of the record that it has just asked for.
pub(crate) fn wanted_depth(database: &Database) -> Depth {
    match database.wanted_fronts() {
        Some(_) => Depth::Outline,
        None => Depth::Whole,
    }
}

/// Asks the store for a page between two of its keys. This is background work, so the scans of jobs don't wait behind
/// it.
pub fn scan(bucket: BucketId, bounds: (Bytes, Bytes), records_max: u32, site: &mut Site) -> Token {
    site.ask_store(StoreOp::Scan {
        range: range_of(bucket, bounds),
        direction: Direction::Forwards,
        class: CLASS,
        records_max,
        bytes_max: PULL_BYTES_MAX,
        is_background: true,
    })
}

pub(super) fn range_of(bucket: BucketId, (start, end): (Bytes, Bytes)) -> Range {
    let end = Some(end);
    Range { bucket, start, end }
}

/// The store's keys for the bounds of a range of names.
pub(super) fn bounds_of(bucket: BucketId, range: &torc_txn::Range) -> (Bytes, Bytes) {
    [&range.start, &range.end]
        .map(|name| key_of(bucket, name).to_bytes())
        .into()
}

/// Asks the store for the page that a job wants.
pub(crate) fn scan_names(bucket: BucketId, range: &torc_txn::Range, database: &Database, site: &mut Site) -> Token {
    let bounds = bounds_of(bucket, range);
    if let Some(Fronts { infix }) = database.wanted_fronts() {
        return site.ask_store(StoreOp::ScanFronts(Box::new(ScanFronts {
            range: range_of(bucket, bounds),
            records_max: range.records_max,
            infix,
        })));
    }
    site.ask_store(StoreOp::Scan {
        range: range_of(bucket, bounds),
        direction: range.direction,
        class: CLASS,
        records_max: range.records_max,
        bytes_max: PULL_BYTES_MAX,
        is_background: false,
    })
}

/// The page in the store's answer to a scan. If the scan met a damaged file, that is noted, so that a scrub looks for
/// the damage.
pub(crate) fn page_in(reply: StoreReply, site: &mut Site) -> Option<ScanPage> {
    if reply == StoreReply::Failed(StoreError::Damaged) {
        site.damage.record_somewhere();
    }
    let StoreReply::Page(page) = reply else { return None };
    Some(page)
}

/// Like `page_in`, and reports damaged records for repair.
pub(crate) fn checked_page_in(reply: StoreReply, site: &mut Site) -> Option<ScanPage> {
    let page = page_in(reply, site)?;
    page.damaged.iter().for_each(|key| site.record_damage(key));
    Some(page)
}

/// Asks the store to change records. They need no sync of their own: the next change of the log makes them durable.
pub fn commit(changes: impl IntoIterator<Item = (RecordKey, Option<Bytes>)>, site: &mut Site) -> Token {
    site.ask_store(commit_with(changes))
}

/// The commit that has the same effect as applying entries, for a store without a log of its own.
pub fn commit_of(apply: &Apply) -> StoreOp {
    commit_with(apply.entries.iter().flat_map(|(_, data)| {
        changes_in(data).map(|change| (key_of(apply.bucket, change.name), change.value.map(|at| data.slice(at))))
    }))
}

fn commit_with(changes: impl IntoIterator<Item = (RecordKey, Option<Bytes>)>) -> StoreOp {
    let write = |(key, value): (RecordKey, Option<Bytes>)| Write {
        key,
        record: value.map(|value| Arc::new(Record::plain(value))),
        class: CLASS,
    };
    StoreOp::Commit {
        writes: changes.into_iter().map(write).collect(),
        durability: Durability::Buffered,
        is_cold: true,
    }
}

/// What an entry does to one record.
pub struct Change<'a> {
    pub name: &'a [u8],
    /// Where in the entry's data the new value lies; `None` removes the record.
    pub value: Option<std::ops::Range<usize>>,
}

/// The changes in the data of an entry, up to the first one that is malformed. No leader writes such an entry, and all
/// members would read the same part of it.
#[inline]
pub fn changes_in(data: &[u8]) -> impl Iterator<Item = Change<'_>> {
    let mut rest = data;
    std::iter::from_fn(move || {
        let change = read_change(data, &mut rest);
        if change.is_none() {
            rest = &[];
        }
        change
    })
}

/// Visits each change of an entry, and fails at the first one that is malformed.
pub fn read_entry<'a>(data: &'a Bytes, mut visit: impl FnMut(&'a [u8], Option<Bytes>)) -> Result<(), Malformed> {
    let mut rest = &data[..];
    while !rest.is_empty() {
        let Change { name, value } = read_change(data, &mut rest).ok_or(Malformed)?;
        visit(name, value.map(|value| data.slice(value)));
    }
    Ok(())
}

/// Takes a change off `rest`, which is the end of `data`.
#[inline]
fn read_change<'a>(data: &[u8], rest: &mut &'a [u8]) -> Option<Change<'a>> {
    let (name, value) = take_change(rest)?;
    let end = data.len() - rest.len();
    let value = value.map(|value| end - value.len()..end);
    is_name(name).then_some(Change { name, value })
}

/// True if the store accepts a range bound of this length.
pub(crate) fn is_short(bound: &[u8]) -> bool {
    bound.len() <= RecordKey::BYTES_MAX
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn names_and_entries_have_these_bytes_for_ever() {
        assert_eq!(
            key_of(BucketId(3), b"12345678ab").as_bytes(),
            b"\0\0\0\x0312345678r\0\x01ab"
        );
        let mut table = torc_txn::Table::new(&torc_txn::TableCache::default(), 0);
        table.write(vec![("12345678".into(), None), ("abcdefgh".into(), Some("v".into()))]);
        let mut entry = Bytes::new();
        table.log(|data| {
            entry = data;
            1
        });
        assert_eq!(entry[..], b"\x0812345678\0\x08abcdefgh\x01\x01v"[..]);
    }

    proptest! {
        #[test]
        fn the_store_keeps_the_order_of_names(name in vec(0_u8..2, 8..11), bound in vec(0_u8..2, 0..11)) {
            let key = key_of(BucketId(3), &name);
            prop_assert_eq!(key < key_of(BucketId(3), &bound), name < bound);
            prop_assert_eq!(name_of(&key), name);
        }

        #[test]
        fn any_entry_gives_only_names(data in vec(0_u8..12, 0..60)) {
            prop_assert!(changes_in(&data).all(|change| is_name(change.name)));
        }
    }
}
