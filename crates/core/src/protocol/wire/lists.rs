//! Wire format of lists: each is a single bytes field, little-endian. A repeated prost field would let a frame of a few
//! megabytes ask for gigabytes of empty items; here every item costs its length, and the first malformed one ends the
//! reading.
//! ```text
//! keys, fields:  (length u32, bytes)*            cleared:   (partition u16, bucket u32, hlc u64)*
//! records:       (length u32, name, length u32, stored form)*    sessions:  (node u32, token u64)*
//! writes:        (op u64, epoch u64, frees space u8, a record)*  ops: (op u64)*    reads: (epoch u64, a key)*
//! ```

use std::sync::Arc;

use bytes::Bytes;
use smallvec::SmallVec;

use crate::base::cursor::{Cursor, Malformed};
use crate::base::id::{BucketId, NodeId, PartitionId};
use crate::base::time::Hlc;
use crate::model::causality::{Record, codec};
use crate::model::key::RecordKey;
use crate::protocol::wire::WireError;

const SESSION_BYTES: usize = 12;
const CLEARED_BYTES: usize = 14;

/// Encodes a list of byte strings.
pub(super) fn push_items<'a>(items: impl IntoIterator<Item = &'a [u8]>) -> Bytes {
    let mut out = Vec::new();
    for item in items {
        push_item(item, &mut out);
    }
    Bytes::from(out)
}

/// Decodes a list of byte strings, as slices of the frame.
pub(super) fn items(list: &Bytes) -> Result<Vec<Bytes>, Malformed> {
    let mut cursor = Cursor::new(list);
    let mut items = Vec::new();
    while cursor.left() > 0 {
        items.push(item(list, &mut cursor)?);
    }
    Ok(items)
}

pub(super) fn push_keys(keys: &[RecordKey]) -> Bytes {
    push_items(keys.iter().map(RecordKey::as_bytes))
}

/// Decodes a list of record keys, and checks each.
pub(super) fn keys(list: &Bytes) -> Result<Vec<RecordKey>, Malformed> {
    let mut cursor = Cursor::new(list);
    let mut keys = Vec::new();
    while cursor.left() > 0 {
        keys.push(key(&mut cursor)?);
    }
    Ok(keys)
}

/// Encodes a list of records with their keys.
pub(super) fn push_records(records: &[(RecordKey, Arc<Record>)]) -> Bytes {
    let mut out = Vec::with_capacity(records.iter().map(|(key, record)| bytes_expected(key, record)).sum());
    records
        .iter()
        .for_each(|(key, record)| push_record(key, record, &mut out));
    Bytes::from(out)
}

/// Decodes a list of records with their keys. Values are slices of the frame.
pub(super) fn records(list: &Bytes) -> Result<Vec<(RecordKey, Arc<Record>)>, WireError> {
    let mut cursor = Cursor::new(list);
    let mut records = Vec::new();
    while cursor.left() > 0 {
        records.push(record(list, &mut cursor)?);
    }
    Ok(records)
}

fn bytes_expected(key: &RecordKey, record: &Record) -> usize {
    64 + key.as_bytes().len() + record.weight()
}

fn push_record(key: &RecordKey, record: &Record, out: &mut Vec<u8>) {
    push_item(key.as_bytes(), out);
    codec::encode_with_length(record, out);
}

fn record(list: &Bytes, cursor: &mut Cursor<'_>) -> Result<(RecordKey, Arc<Record>), WireError> {
    Ok((key(cursor)?, Arc::new(codec::read(&item(list, cursor)?)?)))
}

fn key(cursor: &mut Cursor<'_>) -> Result<RecordKey, Malformed> {
    let length = cursor.u32()? as usize;
    RecordKey::from_bytes(cursor.take(length)?).ok_or(Malformed)
}

/// Encodes the session token of each receiver, which shows the receiver that a write is recent.
pub(super) fn push_sessions(sessions: &[(NodeId, u64)]) -> Bytes {
    let mut out = Vec::with_capacity(sessions.len() * SESSION_BYTES);
    for (node, token) in sessions {
        out.extend_from_slice(&node.0.to_le_bytes());
        out.extend_from_slice(&token.to_le_bytes());
    }
    Bytes::from(out)
}

/// Decodes the session token of each receiver.
pub(super) fn sessions(list: &Bytes) -> Result<SmallVec<(NodeId, u64), 3>, Malformed> {
    let mut cursor = Cursor::new(list);
    let mut sessions = SmallVec::with_capacity(list.len() / SESSION_BYTES);
    while cursor.left() > 0 {
        sessions.push((NodeId(cursor.u32()?), cursor.u64()?));
    }
    Ok(sessions)
}

/// Encodes `cleared_at` by partition and bucket: the clock up to which FLUSHDB has removed the records there.
pub(super) fn push_cleared(cleared: &[(PartitionId, BucketId, Hlc)]) -> Bytes {
    let mut out = Vec::with_capacity(cleared.len() * CLEARED_BYTES);
    for (partition, bucket, hlc) in cleared {
        out.extend_from_slice(&partition.0.to_le_bytes());
        out.extend_from_slice(&bucket.0.to_le_bytes());
        out.extend_from_slice(&hlc.0.to_le_bytes());
    }
    Bytes::from(out)
}

/// Decodes `cleared_at` by partition and bucket.
pub(super) fn cleared(list: &Bytes) -> Result<Vec<(PartitionId, BucketId, Hlc)>, Malformed> {
    let mut cursor = Cursor::new(list);
    let mut cleared = Vec::with_capacity(list.len() / CLEARED_BYTES);
    while cursor.left() > 0 {
        cleared.push((PartitionId(cursor.u16()?), BucketId(cursor.u32()?), Hlc(cursor.u64()?)));
    }
    Ok(cleared)
}

fn push_item(item: &[u8], out: &mut Vec<u8>) {
    out.extend_from_slice(&(item.len() as u32).to_le_bytes());
    out.extend_from_slice(item);
}

fn item(list: &Bytes, cursor: &mut Cursor<'_>) -> Result<Bytes, Malformed> {
    let length = cursor.u32()? as usize;
    let start = cursor.at();
    cursor.take(length)?;
    // An empty slice would keep the whole frame for nothing.
    Ok(if length == 0 {
        Bytes::new()
    } else {
        list.slice(start..start + length)
    })
}
