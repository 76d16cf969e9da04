//! Version 1 of the record encoding; the layout is drawn below the imports. The format is frozen.
//!
//! A record is either an [`LwwRecord`] or a [`SiblingsRecord`], which document the fields. A siblings record lists its
//! *actors* (the authors of its writes) once, in a table, and refers to them by index. A *moment* is a Unix time in
//! milliseconds, and *request records* remember clients' request ids.

use bytes::Bytes;
use smallvec::SmallVec;

use crate::base::cursor::{Cursor, Malformed, Sink, push_bytes, push_varint};
use crate::base::id::{ActorEpoch, ActorId, NodeId};
use crate::base::limits::REQUEST_RECORDS_MAX;
use crate::base::time::{Hlc, Wall};
use crate::model::causality::codec::requests::{self, Form};
use crate::model::causality::{
    Context, Dot, Expiry, Growth, LwwRecord, Payload, Record, RequestRecords, Shares, SiblingsRecord, Timestamp, Value,
    Version,
};

// form:   bit 0: 0 siblings, 1 last-writer-wins. The other bits of a siblings record are 0; of an lww record:
//         bits 1-2 payload (0 tombstone, 1 hash head, 2 value), bit 3 a content type follows, bit 4 cleared_at
//         follows, bits 5-6 expiry (0 never set, 1 with its own timestamp, 2 with the value's), bit 7 a moment follows
// timestamp:  | hlc u64 | actor | counter v |
// lww:    | timestamp | [cleared_at u64] | [timestamp of the expiry] | [expires at v] | requests
//         | [length v, content type] | value, up to the checksum
// siblings: | actors: count v, (actor, vector counter v)* | single dots: count v, (actor index v, counter v)*
//         | siblings: count v, (actor index v, counter v, flags u8, written_at u64, [expires at v],
//           [length v, content type], [length v, value])* | requests
// flags:  bits 0-1 payload as above, bit 2 a content type follows, bit 3 a moment of expiry follows
// requests: as in `requests.rs`, plain
// actor:  | node u32 | actor epoch u64 | key epoch v |
// Numbers are little-endian, `v` is LEB128. Actors, dots, siblings and request records are sorted and unique; every
// actor of the table is used.

// The bits of the form byte.
pub(super) const LWW: u8 = 1;
const LWW_PAYLOAD_SHIFT: u8 = 1;
pub(super) const LWW_CONTENT_TYPE: u8 = 1 << 3;
const LWW_CLEARED: u8 = 1 << 4;
const LWW_EXPIRY_SHIFT: u8 = 5;
const LWW_EXPIRES: u8 = 1 << 7;

const EXPIRY_NEVER_SET: u8 = 0;
const EXPIRY_OWN_TIMESTAMP: u8 = 1;
const EXPIRY_SAME_TIMESTAMP: u8 = 2;

const TOMBSTONE: u8 = 0;
const HASH_HEAD: u8 = 1;
const VALUE: u8 = 2;

// The bits of a sibling's flags.
const VERSION_CONTENT_TYPE: u8 = 1 << 2;
const VERSION_EXPIRES: u8 = 1 << 3;

// The shortest encodings, which bound a list's count by the bytes that are left.
const ACTOR_BYTES_MIN: usize = 13;
const DOT_BYTES_MIN: usize = 2;
const SIBLING_BYTES_MIN: usize = DOT_BYTES_MIN + 9;

pub(super) type Actors = SmallVec<ActorId, 4>;

/// A little more than the stored form takes.
pub(super) fn bytes_expected(record: &Record) -> usize {
    let marks = |marks: &RequestRecords| marks.as_slice().len() * 128 + marks.replaced().len() * 16;
    match record {
        Record::Lww(record) => {
            let shares = 40 * record.shares.as_slice().len() + 96 * record.observed_items();
            72 + record.payload.bytes() + marks(&record.marks) + shares
        }
        Record::Siblings(record) => {
            let versions: usize = record
                .siblings
                .iter()
                .map(|sibling| 48 + sibling.1.payload.bytes())
                .sum();
            let moments = record.growth.as_slice().len() * 8;
            32 + versions + record.seen.entries() * 40 + marks(&record.marks) + moments
        }
    }
}

pub(super) fn push(record: &Record, out: &mut Vec<u8>) {
    match record {
        Record::Lww(record) => push_lww(record, Form::Plain, out),
        Record::Siblings(record) => {
            push_siblings(record, Form::Plain, out);
        }
    }
}

/// Reads form and body; the cursor is at the start of `bytes`, and the version has been checked.
pub(super) fn read(bytes: &Bytes, mut cursor: Cursor<'_>) -> Result<Record, Malformed> {
    let _version = cursor.u8()?;
    let form = cursor.u8()?;
    if form & LWW != 0 {
        return read_lww(bytes, cursor, form, Form::Plain).map(Record::Lww);
    }
    if form != 0 {
        return Err(Malformed);
    }
    let (record, table) = read_siblings(bytes, &mut cursor, Form::Plain)?;
    if cursor.left() != 0 || table.used.contains(&false) {
        return Err(Malformed);
    }
    Ok(Record::Siblings(record))
}

pub(super) fn push_lww(record: &LwwRecord, requests_form: Form, out: &mut Vec<u8>) {
    let expiry = match record.expiry {
        expiry if expiry == Expiry::default() => EXPIRY_NEVER_SET,
        expiry if expiry.timestamp == record.timestamp => EXPIRY_SAME_TIMESTAMP,
        _ => EXPIRY_OWN_TIMESTAMP,
    };
    let mut form = LWW | payload_tag(&record.payload) << LWW_PAYLOAD_SHIFT | expiry << LWW_EXPIRY_SHIFT;
    if has_content_type(&record.payload) {
        form |= LWW_CONTENT_TYPE;
    }
    if record.cleared_at != Hlc::ZERO {
        form |= LWW_CLEARED;
    }
    if record.expiry.at.is_some() {
        form |= LWW_EXPIRES;
    }
    out.push(form);
    push_timestamp(record.timestamp, out);
    if record.cleared_at != Hlc::ZERO {
        out.extend_from_slice(&record.cleared_at.0.to_le_bytes());
    }
    if expiry == EXPIRY_OWN_TIMESTAMP {
        push_timestamp(record.expiry.timestamp, out);
    }
    if let Some(at) = record.expiry.at {
        push_varint(out, at.0);
    }
    requests::push(&record.marks, requests_form, out, push_actor);
    if let Payload::Value(value) = &record.payload {
        if !value.content_type.is_empty() {
            push_bytes(out, &value.content_type);
        }
        out.extend_from_slice(&value.data);
    }
}

pub(super) fn push_timestamp(timestamp: Timestamp, out: &mut Vec<u8>) {
    out.extend_from_slice(&timestamp.hlc.0.to_le_bytes());
    push_actor(timestamp.dot.actor, out);
    push_varint(out, timestamp.dot.counter);
}

#[inline]
pub(super) fn read_timestamp(cursor: &mut Cursor<'_>) -> Result<Timestamp, Malformed> {
    let hlc = Hlc(cursor.u64()?);
    let actor = read_actor(cursor)?;
    let counter = cursor.varint()?;
    Ok(Timestamp {
        hlc,
        dot: Dot { actor, counter },
    })
}

pub(super) fn read_lww(
    bytes: &Bytes,
    mut cursor: Cursor<'_>,
    form: u8,
    requests_form: Form,
) -> Result<LwwRecord, Malformed> {
    let mut record = read_lww_up_to_value(bytes, &mut cursor, form, requests_form)?;
    match &mut record.payload {
        Payload::Value(value) => value.data = slice(bytes, cursor.at()..cursor.at() + cursor.left()),
        _ if cursor.left() != 0 => return Err(Malformed),
        _ => {}
    }
    Ok(record)
}

/// Leaves the record's value empty, and the cursor at its bytes.
#[inline]
pub(super) fn read_lww_up_to_value(
    bytes: &Bytes,
    cursor: &mut Cursor<'_>,
    form: u8,
    requests_form: Form,
) -> Result<LwwRecord, Malformed> {
    let timestamp = read_timestamp(cursor)?;
    let cleared_at = if form & LWW_CLEARED != 0 {
        Hlc(cursor.u64()?)
    } else {
        Hlc::ZERO
    };
    let own_timestamp = (form >> LWW_EXPIRY_SHIFT) & 3;
    let expiry_timestamp = match own_timestamp {
        EXPIRY_NEVER_SET => Timestamp::ZERO,
        EXPIRY_OWN_TIMESTAMP => read_timestamp(cursor)?,
        EXPIRY_SAME_TIMESTAMP => timestamp,
        _ => return Err(Malformed),
    };
    let expires_at = if form & LWW_EXPIRES != 0 {
        Some(Wall(cursor.varint()?))
    } else {
        None
    };
    let expiry = Expiry {
        timestamp: expiry_timestamp,
        at: expires_at,
    };
    // The encoding is canonical: a record that has a shorter form is refused.
    let is_one_form = match own_timestamp {
        EXPIRY_NEVER_SET => expiry == Expiry::default(),
        EXPIRY_OWN_TIMESTAMP => expiry_timestamp != timestamp && expiry != Expiry::default(),
        _ => expiry != Expiry::default(),
    };
    if !is_one_form || (form & LWW_CLEARED != 0 && cleared_at == Hlc::ZERO) {
        return Err(Malformed);
    }
    let marks = requests::read(cursor, requests_form, read_actor)?;
    if marks.as_slice().len() > REQUEST_RECORDS_MAX {
        return Err(Malformed);
    }
    let has_type = form & LWW_CONTENT_TYPE != 0;
    let payload = match (form >> LWW_PAYLOAD_SHIFT) & 3 {
        TOMBSTONE if !has_type => Payload::Tombstone,
        HASH_HEAD if !has_type => Payload::HashHead,
        VALUE => Payload::Value(Value {
            data: Bytes::new(),
            content_type: read_content_type(bytes, cursor, has_type)?,
        }),
        _ => return Err(Malformed),
    };
    Ok(LwwRecord {
        timestamp,
        payload,
        cleared_at,
        expiry,
        marks,
        shares: Shares::default(),
        observed: None,
    })
}

/// Writes the form and body of a siblings record, and returns its table of actors.
pub(super) fn push_siblings(record: &SiblingsRecord, requests_form: Form, out: &mut Vec<u8>) -> Actors {
    out.push(0);
    let dots = record.siblings.iter().map(|sibling| sibling.0);
    let marked = record.marks.as_slice().iter().map(|mark| mark.dot);
    let actors = actors_of(&record.seen, dots.chain(marked));
    push_context(&record.seen, &actors, out);
    push_varint(out, record.siblings.len() as u64);
    for (dot, version) in &record.siblings {
        push_indexed(*dot, &actors, out);
        push_version(version, out);
    }
    requests::push(&record.marks, requests_form, out, |actor, out| {
        push_varint(out, index_of(actor, &actors))
    });
    actors
}

/// Reads the body of a siblings record. The caller must check that nothing follows and that every actor of the table is
/// used.
pub(super) fn read_siblings(
    bytes: &Bytes,
    cursor: &mut Cursor<'_>,
    requests_form: Form,
) -> Result<(SiblingsRecord, Table), Malformed> {
    let (seen, Table { actors, mut used }) = read_context(cursor)?;
    let count = cursor.count(SIBLING_BYTES_MIN)?;
    let mut siblings: SmallVec<(Dot, Version), 1> = SmallVec::with_capacity(count);
    for _ in 0..count {
        let dot = read_indexed(cursor, &actors, &mut used)?;
        if dot.counter == 0 || siblings.last().is_some_and(|last| last.0 >= dot) {
            return Err(Malformed);
        }
        siblings.push((dot, read_version(bytes, cursor)?));
    }
    let marks = requests::read(cursor, requests_form, |cursor| read_index(cursor, &actors, &mut used))?;
    let record = SiblingsRecord {
        seen,
        siblings,
        marks,
        growth: Growth::default(),
    };
    if record.has_surplus_marks() {
        return Err(Malformed);
    }
    Ok((record, Table { actors, used }))
}

fn push_version(version: &Version, out: &mut Vec<u8>) {
    let mut flags = payload_tag(&version.payload);
    if has_content_type(&version.payload) {
        flags |= VERSION_CONTENT_TYPE;
    }
    if version.expires_at.is_some() {
        flags |= VERSION_EXPIRES;
    }
    out.push(flags);
    out.extend_from_slice(&version.written_at.0.to_le_bytes());
    if let Some(at) = version.expires_at {
        push_varint(out, at.0);
    }
    if let Payload::Value(value) = &version.payload {
        if !value.content_type.is_empty() {
            push_bytes(out, &value.content_type);
        }
        push_bytes(out, &value.data);
    }
}

fn read_version(bytes: &Bytes, cursor: &mut Cursor<'_>) -> Result<Version, Malformed> {
    let flags = cursor.u8()?;
    let written_at = Hlc(cursor.u64()?);
    let expires_at = if flags & VERSION_EXPIRES != 0 {
        Some(Wall(cursor.varint()?))
    } else {
        None
    };
    let has_type = flags & VERSION_CONTENT_TYPE != 0;
    if flags >= 1 << 4 {
        return Err(Malformed);
    }
    let payload = match flags & 3 {
        TOMBSTONE if !has_type => Payload::Tombstone,
        HASH_HEAD if !has_type => Payload::HashHead,
        VALUE => {
            let content_type = read_content_type(bytes, cursor, has_type)?;
            Payload::Value(Value {
                data: slice(bytes, cursor.range()?),
                content_type,
            })
        }
        _ => return Err(Malformed),
    };
    Ok(Version {
        payload,
        written_at,
        expires_at,
    })
}

fn payload_tag(payload: &Payload) -> u8 {
    match payload {
        Payload::Tombstone => TOMBSTONE,
        // Version 4 tells these apart.
        Payload::HashHead | Payload::SetHead | Payload::Member => HASH_HEAD,
        Payload::Value(_) => VALUE,
    }
}

fn has_content_type(payload: &Payload) -> bool {
    matches!(payload, Payload::Value(value) if !value.content_type.is_empty())
}

fn read_content_type(bytes: &Bytes, cursor: &mut Cursor<'_>, is_there: bool) -> Result<Bytes, Malformed> {
    if !is_there {
        return Ok(Bytes::new());
    }
    let range = cursor.range()?;
    if range.is_empty() {
        Err(Malformed)
    } else {
        Ok(slice(bytes, range))
    }
}

/// Empty slices hold no reference to the whole. `bytes` is empty for a read without values.
fn slice(bytes: &Bytes, range: std::ops::Range<usize>) -> Bytes {
    if range.is_empty() || bytes.is_empty() {
        Bytes::new()
    } else {
        bytes.slice(range)
    }
}

fn push_actor(actor: ActorId, out: &mut impl Sink) {
    out.extend_from_slice(&actor.node.0.to_le_bytes());
    out.extend_from_slice(&actor.actor_epoch.0.to_le_bytes());
    push_varint(out, actor.key_epoch);
}

#[inline]
fn read_actor(cursor: &mut Cursor<'_>) -> Result<ActorId, Malformed> {
    Ok(ActorId {
        node: NodeId(cursor.u32()?),
        actor_epoch: ActorEpoch(cursor.u64()?),
        key_epoch: cursor.varint()?,
    })
}

/// Every actor that the context or `more` names, sorted, once.
pub(crate) fn actors_of(context: &Context, more: impl Iterator<Item = Dot>) -> Actors {
    let mut actors: Actors = context.vector().iter().map(|entry| entry.0).collect();
    // The actors of a record's dots are usually in its vector already.
    for dot in context.dots().iter().copied().chain(more) {
        if let Err(at) = actors.binary_search(&dot.actor) {
            actors.insert(at, dot.actor);
        }
    }
    actors
}

pub(super) fn index_of(actor: ActorId, actors: &Actors) -> u64 {
    actors
        .binary_search(&actor)
        .expect("the table holds every actor of the record") as u64
}

fn push_indexed(dot: Dot, actors: &Actors, out: &mut impl Sink) {
    push_varint(out, index_of(dot.actor, actors));
    push_varint(out, dot.counter);
}

/// The actor table with the vector, then the single dots. Tokens hold the same bytes.
pub(crate) fn push_context(context: &Context, actors: &Actors, out: &mut impl Sink) {
    push_varint(out, actors.len() as u64);
    let mut vector = context.vector().iter().peekable();
    for &actor in actors {
        push_actor(actor, out);
        let counter = vector.next_if(|entry| entry.0 == actor).map_or(0, |entry| entry.1);
        push_varint(out, counter);
    }
    push_varint(out, context.dots().len() as u64);
    for &dot in context.dots() {
        push_indexed(dot, actors, out);
    }
}

/// The decoded actor table, and which of its actors have been referred to.
pub(crate) struct Table {
    pub(crate) actors: Actors,
    pub(crate) used: SmallVec<bool, 8>,
}

pub(crate) fn read_context(cursor: &mut Cursor<'_>) -> Result<(Context, Table), Malformed> {
    let count = cursor.count(ACTOR_BYTES_MIN + 1)?;
    let mut table = Table {
        actors: Actors::with_capacity(count),
        used: SmallVec::with_capacity(count),
    };
    let mut vector = Vec::with_capacity(count);
    for _ in 0..count {
        let actor = read_actor(cursor)?;
        if table.actors.last().is_some_and(|last| *last >= actor) {
            return Err(Malformed);
        }
        let counter = cursor.varint()?;
        table.actors.push(actor);
        table.used.push(counter > 0);
        if counter > 0 {
            vector.push((actor, counter));
        }
    }
    let count = cursor.count(DOT_BYTES_MIN)?;
    let mut dots = Vec::with_capacity(count);
    for _ in 0..count {
        dots.push(read_indexed(cursor, &table.actors, &mut table.used)?);
    }
    let context = Context::from_canonical(vector, dots).ok_or(Malformed)?;
    Ok((context, table))
}

pub(super) fn read_index(cursor: &mut Cursor<'_>, actors: &Actors, used: &mut [bool]) -> Result<ActorId, Malformed> {
    let index = usize::try_from(cursor.varint()?).map_err(|_| Malformed)?;
    let actor = *actors.get(index).ok_or(Malformed)?;
    used[index] = true;
    Ok(actor)
}

fn read_indexed(cursor: &mut Cursor<'_>, actors: &Actors, used: &mut [bool]) -> Result<Dot, Malformed> {
    Ok(Dot {
        actor: read_index(cursor, actors, used)?,
        counter: cursor.varint()?,
    })
}
