//! Version 2 of the record encoding: a siblings record with the times (moments) at which its context entries last grew.
//! The format is frozen.
//!
//! ```text
//! form 0 and body as in v1, then | moments: count v, at least 1, (actor index v, Unix time in milliseconds v)* |
//! ```
//!
//! `v` is LEB128. The *context* is the version vector; each of its actors (writers) has at most one moment, in order.

use bytes::Bytes;

use crate::base::cursor::{Cursor, Malformed, push_varint};
use crate::base::time::Wall;
use crate::model::causality::codec::v1;
use crate::model::causality::{Growth, SiblingsRecord};

use crate::model::causality::codec::requests::Form;

const MOMENT_BYTES_MIN: usize = 2;
const SIBLINGS: u8 = 0;

pub(super) fn push(record: &SiblingsRecord, out: &mut Vec<u8>) {
    let actors = v1::push_siblings(record, Form::Plain, out);
    push_moments(record, &actors, out);
}

pub(super) fn push_moments(record: &SiblingsRecord, actors: &v1::Actors, out: &mut Vec<u8>) {
    push_varint(out, record.growth.as_slice().len() as u64);
    for &(actor, at) in record.growth.as_slice() {
        push_varint(out, v1::index_of(actor, actors));
        push_varint(out, at.0);
    }
}

/// Reads form and body; the cursor is at the start of `bytes`, and the version has been checked.
pub(super) fn read(bytes: &Bytes, mut cursor: Cursor<'_>) -> Result<SiblingsRecord, Malformed> {
    let _version = cursor.u8()?;
    if cursor.u8()? != SIBLINGS {
        return Err(Malformed);
    }
    let (mut record, mut table) = v1::read_siblings(bytes, &mut cursor, Form::Plain)?;
    read_moments(&mut cursor, &mut record, &mut table)?;
    if record.growth.is_empty() {
        return Err(Malformed);
    }
    Ok(record)
}

/// Reads the growth times, which end the record.
pub(super) fn read_moments(
    cursor: &mut Cursor<'_>,
    record: &mut SiblingsRecord,
    table: &mut v1::Table,
) -> Result<(), Malformed> {
    let count = cursor.count(MOMENT_BYTES_MIN)?;
    let mut moments = Vec::with_capacity(count);
    // A growth time alone does not justify an actor in the table: something else must name it.
    let is_used = !table.used.contains(&false);
    for _ in 0..count {
        let actor = v1::read_index(cursor, &table.actors, &mut table.used)?;
        if record.seen.entries_of(actor) == 0 {
            return Err(Malformed);
        }
        moments.push((actor, Wall(cursor.varint()?)));
    }
    if cursor.left() != 0 || !is_used {
        return Err(Malformed);
    }
    record.growth = Growth::from_sorted(moments).ok_or(Malformed)?;
    Ok(())
}
