//! Wire format of a bundle: its items, one after another. The commonest items have short forms, which are read and
//! written without an allocation of their own. Numbers are LEB128 unless a type is given, which is little-endian.
//!
//! A comparison and its reply have no other form, so alone they travel as a bundle of one.

use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;
use smallvec::SmallVec;

use crate::base::cursor::{Cursor, Malformed, push_bytes, push_varint};
use crate::base::id::{BucketId, Epoch, NodeId, OpId, PartitionId};
use crate::base::packed::Packed;
use crate::base::time::Hlc;
use crate::model::causality::codec;
use crate::model::key::RecordKey;
use crate::model::read::ReadWant;
use crate::model::storage::{Range, Space};
use crate::protocol::bundle::BUNDLE_ITEMS_MAX;
use crate::protocol::comparison::{COMPARED_READS_MAX, Compare, CompareReply};
use crate::protocol::message::{Message, Read, ReadAnswer, ReadReply, Records, WriteRecords, WriteReply, WriteResult};
use crate::protocol::wire::{EncodeError, WireError, forward, v1};

// The forms of an item, by its first byte:
// 0 any item:       length, a packet without header fields
// 1 read:           op u64, attempt, epoch, names
// 2 range read:     op u64, attempt, epoch, range
// 3 comparison:     op u64, wants answers u8, count, (epoch, 1 and names or 2 and range)*
// 4 its reply:      op u64, known, (digest u128)*, has answers u8, (answer, length, next name)*
// 5 whole answer:   op u64, attempt, answer
// 6 write:          op u64, attempt, epoch, receiver, token u64, frees space u8, records
// 7 write has won:  op u64, attempt
// 8 forward, and 9 its reply: see `forward.rs`
//   names:          bytes max, count, (length, name)*
//   range:          bytes max, records max, above, bucket, length, start, length, end
//   answer:         records, count, (partition, bucket, clock)*
//   records:        count, (length, name, length u32, stored form)*
const ANY: u8 = 0;
const READ: u8 = 1;
const RANGE_READ: u8 = 2;
const COMPARE: u8 = 3;
const COMPARE_REPLY: u8 = 4;
const WHOLE_ANSWER: u8 = 5;
const WRITE: u8 = 6;
const WRITE_HAS_WON: u8 = 7;
const FORWARD: u8 = 8;
const FORWARD_REPLY: u8 = 9;

/// The shortest name with its length. It bounds what a count may make the reader allocate.
const NAME_BYTES_MIN: usize = 15;

/// Converts a message without a short form to its prost form.
pub(super) type PackAny = fn(&Message) -> Result<v1::Body, EncodeError>;
/// The reverse of [`PackAny`].
pub(super) type UnpackAny = fn(v1::Body) -> Result<Message, WireError>;

pub(super) fn pack(items: &[Message], pack_any: PackAny) -> Result<Bytes, EncodeError> {
    let mut out = Vec::with_capacity(items.iter().map(|item| 64 + item.bundled_bytes().unwrap_or(0)).sum());
    for item in items {
        match item {
            Message::Read(read) if !matches!(read.want, ReadWant::Range { summary: Some(_), .. }) => {
                push_read(read, &mut out)
            }
            Message::Compare(compare) => push_compare(compare, &mut out),
            Message::CompareReply(reply) => push_compare_reply(reply, &mut out),
            Message::Forward(item) if forward::is_short(item) => {
                out.push(FORWARD);
                forward::push(item, &mut out);
            }
            Message::ForwardReply(reply) if forward::is_short_reply(reply) => {
                out.push(FORWARD_REPLY);
                forward::push_reply(reply, &mut out);
            }
            Message::ReadReply(reply) if is_whole(&reply.answer) => {
                push_head(WHOLE_ANSWER, reply.op, reply.attempt, &mut out);
                push_answer(&reply.answer, &mut out);
            }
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
    let op = OpId(cursor.u64()?);
    match form {
        COMPARE => return compare(op, cursor).map(Message::Compare),
        COMPARE_REPLY => return compare_reply(op, cursor).map(Message::CompareReply),
        FORWARD => return forward::read(op, cursor).map(Message::Forward),
        FORWARD_REPLY => return forward::read_reply(op, cursor).map(Message::ForwardReply),
        _ => {}
    }
    let attempt = number(cursor)?;
    Ok(match form {
        READ | RANGE_READ => Message::Read(Read {
            op,
            attempt,
            epoch: Epoch(cursor.varint()?),
            want: want(form, cursor)?,
        }),
        WHOLE_ANSWER => {
            let answer = answer(cursor)?;
            Message::ReadReply(ReadReply { op, attempt, answer })
        }
        WRITE => Message::Write(WriteRecords {
            op: Some(op),
            attempt,
            epoch: Epoch(cursor.varint()?),
            sessions: SmallVec::inline([(NodeId(number(cursor)?), cursor.u64()?)]),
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
    push_head(form_of(&read.want), read.op, read.attempt, out);
    push_varint(out, read.epoch.0);
    push_want(&read.want, out);
}

fn push_compare(compare: &Compare, out: &mut Vec<u8>) {
    out.reserve(64 * compare.reads.len());
    out.push(COMPARE);
    out.extend_from_slice(&compare.op.0.to_le_bytes());
    compare.wants_answers.pack(out);
    push_varint(out, compare.reads.len() as u64);
    for (epoch, want) in &compare.reads {
        push_varint(out, epoch.0);
        out.push(form_of(want));
        push_want(want, out);
    }
}

fn compare(op: OpId, cursor: &mut Cursor<'_>) -> Result<Compare, Malformed> {
    let wants_answers = bool::unpack(cursor)?;
    let count = number(cursor)?;
    if count > COMPARED_READS_MAX {
        return Err(Malformed);
    }
    let mut reads = Vec::with_capacity(count);
    for _ in 0..count {
        let epoch = Epoch(cursor.varint()?);
        let form = cursor.u8()?;
        reads.push((epoch, want(form, cursor)?));
    }
    Ok(Compare {
        op,
        wants_answers,
        reads,
    })
}

fn push_compare_reply(reply: &CompareReply, out: &mut Vec<u8>) {
    out.push(COMPARE_REPLY);
    out.extend_from_slice(&reply.op.0.to_le_bytes());
    push_varint(out, reply.known);
    for digest in &reply.digests {
        out.extend_from_slice(&digest.to_le_bytes());
    }
    (!reply.answers.is_empty()).pack(out);
    for answer in &reply.answers {
        push_answer(answer, out);
        push_bytes(out, answer.complete_up_to.as_deref().unwrap_or_default());
    }
}

fn compare_reply(op: OpId, cursor: &mut Cursor<'_>) -> Result<CompareReply, Malformed> {
    let known = cursor.varint()?;
    let count = known.count_ones() as usize;
    let mut digests = Vec::with_capacity(count);
    for _ in 0..count {
        digests.push(u128::from(cursor.u64()?) | u128::from(cursor.u64()?) << 64);
    }
    let count = if bool::unpack(cursor)? { count } else { 0 };
    let mut answers = Vec::with_capacity(count);
    for _ in 0..count {
        let mut answer = answer(cursor)?;
        let next = slice(cursor)?;
        answer.complete_up_to = (!next.is_empty()).then(|| Bytes::copy_from_slice(next));
        answers.push(answer);
    }
    Ok(CompareReply {
        op,
        known,
        digests,
        answers,
    })
}

fn form_of(want: &ReadWant) -> u8 {
    match want {
        ReadWant::Records { .. } => READ,
        ReadWant::Range { .. } => RANGE_READ,
    }
}

fn push_want(want: &ReadWant, out: &mut Vec<u8>) {
    push_varint(out, want.bytes_max() as u64);
    match want {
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

fn want(form: u8, cursor: &mut Cursor<'_>) -> Result<ReadWant, Malformed> {
    let bytes_max = number(cursor)?;
    Ok(match form {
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
    })
}

/// True if the answer has nothing but records and clears.
fn is_whole(answer: &ReadAnswer) -> bool {
    answer.is_plain() && answer.complete_up_to.is_none() && answer.highest == Hlc::ZERO
}

fn push_answer(answer: &ReadAnswer, out: &mut Vec<u8>) {
    push_records(&answer.records, out);
    push_varint(out, answer.cleared.len() as u64);
    for (partition, bucket, at) in &answer.cleared {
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
