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
use torc_txn::Name;

use crate::base::cursor::{Cursor, Malformed};
use crate::base::id::{BucketId, Token};
use crate::base::limits::PULL_BYTES_MAX;
use crate::base::packed::Packed;
use crate::model::bucket::{Durability, StorageClass};
use crate::model::causality::{LwwRecord, Payload, Record, Value};
use crate::model::key::RecordKey;
use crate::model::storage::{AtHand, Direction, Range, ScanPage, StoreError, StoreOp, StoreReply, Write};
use crate::site::Site;

/// The store's keys need a partition key. All records get the same, so that it does not affect their order.
const PARTITION_KEY: &[u8] = b"r";
const NAME_BYTES: std::ops::RangeInclusive<usize> = 8..=4_096;
const CLASS: StorageClass = StorageClass::Disk;

/// True if a record can have this name.
pub fn is_name(name: &[u8]) -> bool {
    NAME_BYTES.contains(&name.len())
}

/// The store's key for a record's name, or for the bound of a range, which may be shorter than a name.
pub fn key_of(bucket: BucketId, name: &[u8]) -> RecordKey {
    RecordKey::new(bucket, front_of(name), PARTITION_KEY, name.get(8..).unwrap_or_default())
}

/// The first eight bytes of a name as a number, with zeros for those that it lacks.
pub(crate) fn front_of(name: &[u8]) -> u64 {
    u64::from_be_bytes(match name.first_chunk() {
        Some(front) => *front,
        None => std::array::from_fn(|at| name.get(at).copied().unwrap_or(0)),
    })
}

/// The inverse of [`key_of`].
pub fn name_of(key: &RecordKey) -> Name {
    [&key.hash64().to_be_bytes(), key.sort_key()].concat().into()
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
        Some(Payload::Tombstone | Payload::HashHead) | None => Bytes::new(),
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

/// The value of a record, `Some(None)` if there is no such record, or `None` if the store would have to wait for the
/// disk.
pub(crate) fn at_hand(key: &RecordKey, storage: &mut dyn AtHand) -> Option<Option<Bytes>> {
    Some(storage.at_hand(key, CLASS)?.map(|record| value_of(record)))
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

fn range_of(bucket: BucketId, (start, end): (Bytes, Bytes)) -> Range {
    let end = Some(end);
    Range { bucket, start, end }
}

/// Asks the store for the page that a job wants.
pub(crate) fn scan_names(bucket: BucketId, range: &torc_txn::Range, site: &mut Site) -> Token {
    let bounds = [&range.start, &range.end].map(|name| key_of(bucket, name).to_bytes());
    site.ask_store(StoreOp::Scan {
        range: range_of(bucket, bounds.into()),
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
        site.damage.note_somewhere();
    }
    let StoreReply::Page(page) = reply else { return None };
    Some(page)
}

/// Like `page_in`, and reports damaged records for repair.
pub(crate) fn checked_page_in(reply: StoreReply, site: &mut Site) -> Option<ScanPage> {
    let page = page_in(reply, site)?;
    page.damaged.iter().for_each(|key| site.note_damage(key));
    Some(page)
}

/// Asks the store to change records. They need no sync of their own: the next change of the log makes them durable.
/// Followers pass `is_cold`, since records are mostly read at the leader.
pub fn commit(changes: impl IntoIterator<Item = (RecordKey, Option<Bytes>)>, is_cold: bool, site: &mut Site) -> Token {
    let record = |data| {
        Arc::new(Record::Lww(LwwRecord {
            payload: Payload::Value(Value::plain(data)),
            ..LwwRecord::default()
        }))
    };
    let write = |(key, value): (RecordKey, Option<Bytes>)| Write {
        key,
        record: value.map(record),
        class: CLASS,
    };
    site.ask_store(StoreOp::Commit {
        writes: changes.into_iter().map(write).collect(),
        durability: Durability::Buffered,
        is_cold,
    })
}

/// Encodes changes as the data of a log entry. A value of `None` removes its record.
pub(crate) fn to_entry<'a>(changes: impl Iterator<Item = (&'a Name, &'a Option<Bytes>)> + Clone) -> Bytes {
    let length = |(name, value): (&Name, &Option<Bytes>)| name.len() + value.as_ref().map_or(0, Bytes::len) + 7;
    let mut out = Vec::with_capacity(changes.clone().map(length).sum());
    for (name, value) in changes {
        name.pack(&mut out);
        value.pack(&mut out);
    }
    out.into()
}

/// Visits each change of an entry, up to the first one that is malformed.
pub fn read_entry<'a>(data: &'a Bytes, mut visit: impl FnMut(&'a [u8], Option<Bytes>)) -> Result<(), Malformed> {
    let mut cursor = Cursor::new(data);
    while cursor.left() > 0 {
        let name = &data[cursor.range()?];
        let value = bool::unpack(&mut cursor)?.then(|| cursor.range()).transpose()?;
        if !is_name(name) {
            return Err(Malformed);
        }
        visit(name, value.map(|value| data.slice(value)));
    }
    Ok(())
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
        let changes =
            std::collections::BTreeMap::from([("12345678".into(), None), ("abcdefgh".into(), Some("v".into()))]);
        assert_eq!(to_entry(changes.iter())[..], b"\x0812345678\0\x08abcdefgh\x01\x01v"[..]);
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
            let _ = read_entry(&data.into(), |name, _| assert!(is_name(name)));
        }
    }
}
