//! Wire format of a bundle: its items, one after another. The commonest items have short forms, which are read and
//! written without an allocation of their own. Numbers are LEB128 unless a type is given, which is little-endian.
//!
//! A conditional read and its short answer have no other form, so alone they travel as a bundle of one.

use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;
use smallvec::smallvec;

use crate::base::cursor::{Cursor, Malformed, push_bytes, push_varint};
use crate::base::id::{BucketId, Epoch, NodeId, OpId, PartitionId};
use crate::base::packed::Packed;
use crate::base::time::Hlc;
use crate::model::causality::codec;
use crate::model::key::RecordKey;
use crate::model::read::ReadWant;
use crate::model::storage::{Range, Space};
use crate::protocol::bundle::BUNDLE_ITEMS_MAX;
use crate::protocol::message::{Message, Read, ReadAnswer, ReadReply, Records, WriteRecords, WriteReply, WriteResult};
use crate::protocol::wire::{EncodeError, WireError, v1};

// The forms of an item, by its first byte:
// 0 any item:       length, a packet without header fields
// 1 read:           op u64, attempt, epoch, bytes max, count, (length, name)*
// 2 range read:     op u64, attempt, epoch, bytes max, records max, above, bucket, length, start, length, end
// 3 conditional:    digest u128, a read or a range read
// 4 not modified:   op u64, attempt
// 5 whole answer:   op u64, attempt, records, count, (partition, bucket, clock)*
// 6 write:          op u64, attempt, epoch, receiver, token u64, frees space u8, records
// 7 write has won:  op u64, attempt
//   records:        count, (length, name, length u32, stored form)*
const ANY: u8 = 0;
const READ: u8 = 1;
const RANGE_READ: u8 = 2;
const CONDITIONAL: u8 = 3;
const NOT_MODIFIED: u8 = 4;
const WHOLE_ANSWER: u8 = 5;
const WRITE: u8 = 6;
const WRITE_HAS_WON: u8 = 7;

/// The shortest name with its length. It bounds what a count may make the reader allocate.
const NAME_BYTES_MIN: usize = 15;

/// Converts a message without a short form to its prost form.
pub(super) type PackAny = fn(&Message) -> Result<v1::Body, EncodeError>;
/// The reverse of [`PackAny`].
pub(super) type UnpackAny = fn(v1::Body) -> Result<Message, WireError>;

pub(super) fn pack(items: &[Message], pack_any: PackAny) -> Result<Bytes, EncodeError> {
    let mut out = Vec::with_capacity(128 * items.len());
    for item in items {
        match item {
            Message::Read(read) if !matches!(read.want, ReadWant::Range { summary: Some(_), .. }) => {
                push_read(read, &mut out)
            }
            Message::ConditionalRead(read, digest) => {
                out.push(CONDITIONAL);
                out.extend_from_slice(&digest.to_le_bytes());
                push_read(read, &mut out);
            }
            Message::NotModified { op, attempt } => push_head(NOT_MODIFIED, *op, *attempt, &mut out),
            Message::ReadReply(reply) if is_whole(&reply.answer) => push_answer(reply, &mut out),
            Message::Write(write)
                if let (Some(op), None, [session]) = (write.op, write.fallback_for, &write.sessions[..]) =>
            {
                push_write(op, *session, write, &mut out);
            }
            Message::WriteReply(reply) if reply.result == (WriteResult::Done { winner: None }) => {
                push_head(WRITE_HAS_WON, reply.op, reply.attempt, &mut out);
            }
            other => {
                let packet = v1::Packet {
                    body: Some(pack_any(other)?),
                    ..v1::Packet::default()
                };
                out.push(ANY);
                packet.encode_length_delimited(&mut out).expect("a Vec grows");
            }
        }
    }
    Ok(out.into())
}

/// Decodes a bundle; one of a single item gives that item. Values are copied, so that none keeps the frame in memory.
pub(super) fn unpack(list: &[u8], unpack_any: UnpackAny) -> Result<Message, WireError> {
    let mut cursor = Cursor::new(list);
    let mut items = Vec::new();
    while cursor.left() > 0 {
        if items.len() == BUNDLE_ITEMS_MAX {
            return Err(WireError::Malformed);
        }
        items.push(match cursor.u8()? {
            ANY => any(&mut cursor, unpack_any)?,
            form => short(form, &mut cursor)?,
        });
    }
    match items.len() {
        0 => Err(WireError::Malformed),
        1 => Ok(items.remove(0)),
        _ => Ok(Message::Bundle(items)),
    }
}

fn any(cursor: &mut Cursor<'_>, unpack_any: UnpackAny) -> Result<Message, WireError> {
    let packet = v1::Packet::decode(Bytes::copy_from_slice(slice(cursor)?))?;
    match packet.body {
        Some(
            body @ (v1::Body::Read(_)
            | v1::Body::ReadReply(_)
            | v1::Body::Write(_)
            | v1::Body::WriteReply(_)
            | v1::Body::Forward(_)
            | v1::Body::ForwardReply(_)
            | v1::Body::Refused(_)),
        ) => unpack_any(body),
        Some(_) | None => Err(WireError::Malformed),
    }
}

fn short(form: u8, cursor: &mut Cursor<'_>) -> Result<Message, Malformed> {
    if form == CONDITIONAL {
        let digest = u128::from(cursor.u64()?) | u128::from(cursor.u64()?) << 64;
        let form = cursor.u8()?;
        return Ok(Message::ConditionalRead(read(form, cursor)?, digest));
    }
    if matches!(form, READ | RANGE_READ) {
        return read(form, cursor).map(Message::Read);
    }
    let op = OpId(cursor.u64()?);
    let attempt = number(cursor)?;
    Ok(match form {
        NOT_MODIFIED => Message::NotModified { op, attempt },
        WHOLE_ANSWER => {
            let answer = answer(cursor)?;
            Message::ReadReply(ReadReply { op, attempt, answer })
        }
        WRITE => Message::Write(WriteRecords {
            op: Some(op),
            attempt,
            epoch: Epoch(cursor.varint()?),
            sessions: smallvec![(NodeId(number(cursor)?), cursor.u64()?)],
            fallback_for: None,
            space: Space::of_write(bool::unpack(cursor)?),
            records: records(cursor)?,
        }),
        WRITE_HAS_WON => {
            let result = WriteResult::Done { winner: None };
            Message::WriteReply(WriteReply { op, attempt, result })
        }
        _ => return Err(Malformed),
    })
}

fn push_head(form: u8, op: OpId, attempt: u16, out: &mut Vec<u8>) {
    out.push(form);
    out.extend_from_slice(&op.0.to_le_bytes());
    push_varint(out, attempt.into());
}

fn push_read(read: &Read, out: &mut Vec<u8>) {
    let form = match read.want {
        ReadWant::Records { .. } => READ,
        ReadWant::Range { .. } => RANGE_READ,
    };
    push_head(form, read.op, read.attempt, out);
    push_varint(out, read.epoch.0);
    push_varint(out, read.want.bytes_max() as u64);
    match &read.want {
        ReadWant::Records { keys, .. } => {
            push_varint(out, keys.len() as u64);
            keys.iter().for_each(|key| push_bytes(out, key.as_bytes()));
        }
        ReadWant::Range {
            range,
            records_max,
            above,
            summary,
            ..
        } => {
            debug_assert!(summary.is_none(), "a read of a summary has no short form");
            push_varint(out, (*records_max).into());
            push_varint(out, above.0);
            push_varint(out, range.bucket.0.into());
            push_bytes(out, &range.start);
            // No range ends at the empty name, so that stands for the end of the bucket.
            push_bytes(out, range.end.as_deref().unwrap_or_default());
        }
    }
}

fn read(form: u8, cursor: &mut Cursor<'_>) -> Result<Read, Malformed> {
    let op = OpId(cursor.u64()?);
    let attempt = number(cursor)?;
    let epoch = Epoch(cursor.varint()?);
    let bytes_max = number(cursor)?;
    let want = match form {
        READ => {
            let keys = list(cursor, NAME_BYTES_MIN, name)?;
            // As in the prost form, 0 sets no limit.
            let bytes_max = if bytes_max == 0 { u32::MAX } else { bytes_max };
            ReadWant::Records { keys, bytes_max }
        }
        RANGE_READ => ReadWant::Range {
            bytes_max,
            records_max: number(cursor)?,
            above: Hlc(cursor.varint()?),
            range: Range {
                bucket: BucketId(number(cursor)?),
                start: Bytes::copy_from_slice(slice(cursor)?),
                end: Some(Bytes::copy_from_slice(slice(cursor)?)).filter(|end| !end.is_empty()),
            },
            summary: None,
        },
        _ => return Err(Malformed),
    };
    Ok(Read {
        op,
        epoch,
        attempt,
        want,
    })
}

/// True if the answer has nothing but records and clears.
fn is_whole(answer: &ReadAnswer) -> bool {
    answer.is_plain() && answer.complete_up_to.is_none() && answer.highest == Hlc::ZERO
}

fn push_answer(reply: &ReadReply, out: &mut Vec<u8>) {
    push_head(WHOLE_ANSWER, reply.op, reply.attempt, out);
    push_records(&reply.answer.records, out);
    push_varint(out, reply.answer.cleared.len() as u64);
    for (partition, bucket, at) in &reply.answer.cleared {
        push_varint(out, partition.0.into());
        push_varint(out, bucket.0.into());
        push_varint(out, at.0);
    }
}

fn answer(cursor: &mut Cursor<'_>) -> Result<ReadAnswer, Malformed> {
    let clear = |cursor: &mut Cursor<'_>| {
        let partition = PartitionId(number(cursor)?);
        let bucket = BucketId(number(cursor)?);
        Ok((partition, bucket, Hlc(cursor.varint()?).possible()))
    };
    Ok(ReadAnswer {
        records: records(cursor)?,
        cleared: list(cursor, 3, clear)?,
        ..ReadAnswer::default()
    })
}

fn push_write(op: OpId, (receiver, token): (NodeId, u64), write: &WriteRecords, out: &mut Vec<u8>) {
    push_head(WRITE, op, write.attempt, out);
    push_varint(out, write.epoch.0);
    push_varint(out, receiver.0.into());
    out.extend_from_slice(&token.to_le_bytes());
    out.push((write.space == Space::NotNeeded).into());
    push_records(&write.records, out);
}

fn push_records(records: &Records, out: &mut Vec<u8>) {
    push_varint(out, records.len() as u64);
    for (key, record) in records {
        push_bytes(out, key.as_bytes());
        codec::encode_with_length(record, out);
    }
}

fn records(cursor: &mut Cursor<'_>) -> Result<Records, Malformed> {
    list(cursor, NAME_BYTES_MIN, |cursor| {
        let key = name(cursor)?;
        let length = cursor.u32()? as usize;
        let record = codec::read_copying(cursor.take(length)?).ok_or(Malformed)?;
        Ok((key, Arc::new(record)))
    })
}

fn list<T>(
    cursor: &mut Cursor<'_>,
    item_bytes_min: usize,
    item: impl Fn(&mut Cursor<'_>) -> Result<T, Malformed>,
) -> Result<Vec<T>, Malformed> {
    let count = cursor.count(item_bytes_min)?;
    let mut items = Vec::with_capacity(count);
    for _ in 0..count {
        items.push(item(cursor)?);
    }
    Ok(items)
}

fn name(cursor: &mut Cursor<'_>) -> Result<RecordKey, Malformed> {
    RecordKey::from_bytes(slice(cursor)?).ok_or(Malformed)
}

fn slice<'a>(cursor: &mut Cursor<'a>) -> Result<&'a [u8], Malformed> {
    let length = number(cursor)?;
    cursor.take(length)
}

fn number<T: TryFrom<u64>>(cursor: &mut Cursor<'_>) -> Result<T, Malformed> {
    T::try_from(cursor.varint()?).map_err(|_| Malformed)
}
