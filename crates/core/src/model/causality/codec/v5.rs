//! Version 5 of the record encoding: a last-writer-wins record with
//! [observed removes](crate::model::causality::Observed). The layout is drawn below the imports.

use bytes::Bytes;
use smallvec::SmallVec;

use crate::base::cursor::{Cursor, Malformed, push_varint};
use crate::base::id::NodeId;
use crate::base::time::{Hlc, Wall};
use crate::model::causality::codec::{v1, v4};
use crate::model::causality::{Due, Fold, Lifetime, LwwRecord, Observed, Step, Writes};

// record:   | flags u8 | floor v | [fold: timestamp, sum] | [lifetime] | shares: count v, (timestamp, writes)*
//           | writers: count v, (node v, writes)* | all of version 4 from its flags on |
// flags:    bit 0 a fold follows, bit 1 a lifetime follows
// writes:   | written: step | taken: earlier step | expired: earlier step | dues: count v, (lifetime, earlier step)* |
// step:     | clock v | count v | sum as in version 4 |
// earlier step: | 0: the zero step | 1: the written step | 2, then any other step |
// lifetime: | set at v | ends at + 1 v, where 0 is never |
// `v` is LEB128. The lists are sorted, and have nothing that a merge would drop.

const HAS_FOLD: u8 = 1;
const HAS_LIFETIME: u8 = 1 << 1;

const ZERO_STEP: u8 = 0;
const WRITTEN_STEP: u8 = 1;
const OTHER_STEP: u8 = 2;

const WRITES_BYTES_MIN: usize = 8;
const DUE_BYTES_MIN: usize = 3;

pub(super) fn push(record: &LwwRecord, observed: &Observed, out: &mut Vec<u8>) {
    out.push(observed.fold.map_or(0, |_| HAS_FOLD) | observed.lifetime.map_or(0, |_| HAS_LIFETIME));
    push_varint(out, observed.floor.0);
    if let Some(fold) = observed.fold {
        v1::push_timestamp(fold.into, out);
        v4::push_sum(fold.sum, out);
    }
    if let Some(lifetime) = observed.lifetime {
        push_lifetime(lifetime, out);
    }
    push_varint(out, observed.shares.len() as u64);
    for (began, writes) in &observed.shares {
        v1::push_timestamp(*began, out);
        push_writes(writes, out);
    }
    push_varint(out, observed.writers.len() as u64);
    for (node, writes) in &observed.writers {
        push_varint(out, node.0.into());
        push_writes(writes, out);
    }
    v4::push(record, out);
}

/// Reads flags and all that follows; the cursor is at the start of `bytes`, and the version has been checked.
pub(super) fn read(bytes: &Bytes, mut cursor: Cursor<'_>) -> Result<LwwRecord, Malformed> {
    let _version = cursor.u8()?;
    let observed = read_observed(&mut cursor)?;
    let mut record = v4::read_from_flags(bytes, cursor)?;
    let is_sorted = observed.shares.is_sorted_by(|one, next| one.0 < next.0)
        && observed.writers.is_sorted_by(|one, next| one.0 < next.0);
    record.change_observed(|settled| *settled = observed.clone());
    if !is_sorted || record.observed.as_deref() != Some(&observed) {
        return Err(Malformed);
    }
    Ok(record)
}

fn read_observed(cursor: &mut Cursor<'_>) -> Result<Observed, Malformed> {
    let flags = cursor.u8()?;
    if flags & !(HAS_FOLD | HAS_LIFETIME) != 0 {
        return Err(Malformed);
    }
    let mut observed = Observed {
        floor: Hlc(cursor.varint()?),
        ..Observed::default()
    };
    if flags & HAS_FOLD != 0 {
        let into = v1::read_timestamp(cursor)?;
        let sum = v4::read_sum(cursor)?;
        observed.fold = Some(Fold { into, sum });
    }
    if flags & HAS_LIFETIME != 0 {
        observed.lifetime = Some(read_lifetime(cursor)?);
    }
    for _ in 0..cursor.count(WRITES_BYTES_MIN)? {
        let began = v1::read_timestamp(cursor)?;
        observed.shares.push((began, read_writes(cursor)?));
    }
    for _ in 0..cursor.count(WRITES_BYTES_MIN)? {
        let node = u32::try_from(cursor.varint()?).map_err(|_| Malformed)?;
        observed.writers.push((NodeId(node), read_writes(cursor)?));
    }
    Ok(observed)
}

fn push_writes(writes: &Writes, out: &mut Vec<u8>) {
    push_step(writes.written, out);
    push_earlier_step(writes.taken, writes.written, out);
    push_earlier_step(writes.expired, writes.written, out);
    push_varint(out, writes.dues.len() as u64);
    for due in &writes.dues {
        push_lifetime(due.lifetime, out);
        push_earlier_step(due.up_to, writes.written, out);
    }
}

fn read_writes(cursor: &mut Cursor<'_>) -> Result<Writes, Malformed> {
    let written = read_step(cursor)?;
    let taken = read_earlier_step(cursor, written)?;
    let expired = read_earlier_step(cursor, written)?;
    let mut dues = SmallVec::new();
    for _ in 0..cursor.count(DUE_BYTES_MIN)? {
        let lifetime = read_lifetime(cursor)?;
        let up_to = read_earlier_step(cursor, written)?;
        dues.push(Due { lifetime, up_to });
    }
    Ok(Writes {
        written,
        taken,
        expired,
        dues,
    })
}

fn push_step(step: Step, out: &mut Vec<u8>) {
    push_varint(out, step.clock.0);
    push_varint(out, step.count);
    v4::push_sum(step.sum, out);
}

fn read_step(cursor: &mut Cursor<'_>) -> Result<Step, Malformed> {
    let clock = Hlc(cursor.varint()?);
    let count = cursor.varint()?;
    let sum = v4::read_sum(cursor)?;
    if clock == Hlc::ZERO && (count, sum) != (0, 0) {
        return Err(Malformed);
    }
    Ok(Step { clock, count, sum })
}

fn tag_of(step: Step, written: Step) -> u8 {
    match step {
        _ if step == Step::default() => ZERO_STEP,
        _ if step == written => WRITTEN_STEP,
        _ => OTHER_STEP,
    }
}

fn push_earlier_step(step: Step, written: Step, out: &mut Vec<u8>) {
    let tag = tag_of(step, written);
    out.push(tag);
    if tag == OTHER_STEP {
        push_step(step, out);
    }
}

fn read_earlier_step(cursor: &mut Cursor<'_>, written: Step) -> Result<Step, Malformed> {
    let tag = cursor.u8()?;
    let step = match tag {
        ZERO_STEP => Step::default(),
        WRITTEN_STEP => written,
        _ => read_step(cursor)?,
    };
    (tag == tag_of(step, written)).then_some(step).ok_or(Malformed)
}

fn push_lifetime(lifetime: Lifetime, out: &mut Vec<u8>) {
    push_varint(out, lifetime.set_at.0);
    push_varint(out, lifetime.ends_at.0.wrapping_add(1));
}

fn read_lifetime(cursor: &mut Cursor<'_>) -> Result<Lifetime, Malformed> {
    let set_at = Hlc(cursor.varint()?);
    let ends_at = Wall(cursor.varint()?.wrapping_sub(1));
    Ok(Lifetime { set_at, ends_at })
}
