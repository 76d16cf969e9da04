//! Version 4 of the record encoding: a last-writer-wins record with the shares of a counter, or the head or a member of
//! a set. The layout is drawn below the imports. The format is frozen.

use bytes::Bytes;

use crate::base::cursor::{Cursor, Malformed, push_varint};
use crate::model::causality::codec::requests::{self, Form};
use crate::model::causality::codec::v1;
use crate::model::causality::{LwwRecord, Payload, Share, Shares};

// record: | flags u8 | shares: count v, (timestamp, steps v, low v, high v)* | form and body as in v1 |
// flags:  bits 0-1 what the body's payload "hash head" stands for (0 itself, 1 a set's head, 2 a member),
//         bit 2 the request records are whole
// `v` is LEB128. `low` and `high` are the halves of a share's sum in zigzag form. Shares are sorted, and began after
// the body's timestamp.

const AS_IN_BODY: u8 = 0;
const SET_HEAD: u8 = 1;
const MEMBER: u8 = 2;
const WHOLE_REQUESTS: u8 = 1 << 2;

const SHARE_BYTES_MIN: usize = 25;

pub(super) fn push(record: &LwwRecord, out: &mut Vec<u8>) {
    let requests_form = requests::form_of(&record.marks);
    let payload = match record.payload {
        Payload::SetHead => SET_HEAD,
        Payload::Member => MEMBER,
        Payload::Tombstone | Payload::HashHead | Payload::Value(_) => AS_IN_BODY,
    };
    out.push(
        payload
            | if requests_form == Form::Whole {
                WHOLE_REQUESTS
            } else {
                0
            },
    );
    push_varint(out, record.shares.as_slice().len() as u64);
    for share in record.shares.as_slice() {
        v1::push_timestamp(share.began, out);
        push_varint(out, share.steps);
        push_sum(share.sum, out);
    }
    v1::push_lww(record, requests_form, out);
}

/// Reads flags and all that follows; the cursor is at the start of `bytes`, and the version has been checked.
pub(super) fn read(bytes: &Bytes, mut cursor: Cursor<'_>) -> Result<LwwRecord, Malformed> {
    let _version = cursor.u8()?;
    let record = read_from_flags(bytes, cursor)?;
    record.needs_merging().then_some(record).ok_or(Malformed)
}

pub(super) fn read_from_flags(bytes: &Bytes, mut cursor: Cursor<'_>) -> Result<LwwRecord, Malformed> {
    let flags = cursor.u8()?;
    let shares = read_shares(&mut cursor)?;
    let form = cursor.u8()?;
    let requests_form = if flags & WHOLE_REQUESTS == 0 {
        Form::Plain
    } else {
        Form::Whole
    };
    let mut record = v1::read_lww(bytes, cursor, form, requests_form)?;
    record.payload = match (flags & !WHOLE_REQUESTS, record.payload) {
        (AS_IN_BODY, payload) => payload,
        (SET_HEAD, Payload::HashHead) => Payload::SetHead,
        (MEMBER, Payload::HashHead) => Payload::Member,
        _ => return Err(Malformed),
    };
    let has_erased_share = (shares.as_slice().first()).is_some_and(|first| first.began <= record.timestamp);
    record.shares = shares;
    if form & v1::LWW == 0 || has_erased_share {
        return Err(Malformed);
    }
    Ok(record)
}

fn read_shares(cursor: &mut Cursor<'_>) -> Result<Shares, Malformed> {
    let count = cursor.count(SHARE_BYTES_MIN)?;
    let mut shares = Vec::with_capacity(count);
    for _ in 0..count {
        let began = v1::read_timestamp(cursor)?;
        let steps = cursor.varint()?;
        let sum = read_sum(cursor)?;
        shares.push(Share { began, steps, sum });
    }
    Shares::from_sorted(shares).ok_or(Malformed)
}

pub(super) fn push_sum(sum: i128, out: &mut Vec<u8>) {
    let zigzag = ((sum << 1) ^ (sum >> 127)).cast_unsigned();
    push_varint(out, zigzag as u64);
    push_varint(out, (zigzag >> 64) as u64);
}

pub(super) fn read_sum(cursor: &mut Cursor<'_>) -> Result<i128, Malformed> {
    let low = cursor.varint()?;
    let high = cursor.varint()?;
    let zigzag = u128::from(high) << 64 | u128::from(low);
    Ok((zigzag >> 1).cast_signed() ^ -i128::from(low & 1))
}
