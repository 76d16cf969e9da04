//! Which records are sent between the groups of a split bucket, by transactions, by splits, and by the reconciling that
//! follows when a group has lost its majority and was refounded.

use bytes::Bytes;

use crate::model::limits::{KEY_BYTES_MAX, PAGE_RECORDS_MAX};
use crate::model::names::{self, Name, Owner};
use crate::model::page::{Range, Write};
use crate::model::script_records;
use crate::model::slots::SlotRange;

/// True for a record that is sent between groups. The expiry index is not: each group derives its own.
pub(crate) fn is_shipped(name: &[u8]) -> bool {
    names::is_name(name) && name[0] != 0xff && names::owner_of(name) != Owner::Group && !names::is_expiry(name)
}

pub(crate) fn are_shipped(writes: &[Write]) -> bool {
    let has_short_key = |name: &Name| !names::is_head(name) || name.len() <= 8 + KEY_BYTES_MAX;
    writes.iter().all(|(name, _)| is_shipped(name) && has_short_key(name))
}

/// The next range of names that may belong to a slot or to all groups, and where the range after it begins.
pub(crate) fn slotted_from(from: Name) -> (Range, Option<Name>) {
    // The results of writes with request ids lie among the answers.
    let start = names::start_of(names::ANSWERS);
    let end = names::end_of(names::ANSWERS);
    if from < end {
        (
            Range::forwards(from.max(start), end.clone(), PAGE_RECORDS_MAX),
            Some(end),
        )
    } else {
        names::data_from(from, PAGE_RECORDS_MAX)
    }
}

pub(crate) fn length_of((name, record): &Write) -> usize {
    name.len() + record.as_ref().map_or(0, Bytes::len)
}

pub(crate) fn is_copied(name: &[u8], slots: SlotRange, generation: u16) -> bool {
    let is_foreign = matches!(names::owner_of(name), Owner::Slot(slot) if !slots.contains(slot));
    is_shipped(name) && !is_foreign && [0, generation].contains(&names::generation_of(name))
}

/// Moves a scan's cursor forward to `slots`. All records but expiries are in the order of their slots, so those that
/// stay with the parent need not be read.
pub(crate) fn skip_to(from: Name, slots: SlotRange) -> Name {
    match (&from[..], names::owner_of(&from)) {
        ([0, 0, ..] | [_, _, b'X', ..], _) => from,
        (_, Owner::Slot(slot)) if slot < slots.first => names::at_slot(&from, slots.first),
        _ => from,
    }
}

/// True for a record that must be the same in all groups.
pub(crate) fn is_shared(name: &[u8]) -> bool {
    let is_timed_key = name.starts_with(&names::lasting(names::TIMED_KEYS, b""));
    is_shipped(name) && names::owner_of(name) == Owner::Everywhere && !script_records::is_cached(name) && !is_timed_key
}
