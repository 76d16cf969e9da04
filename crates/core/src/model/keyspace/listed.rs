//! Which records make their key appear in a listing or a count. A key's *head* is its record under the empty sort key;
//! the fields of a Redis hash are records of their own. `cleared_at` is the clock up to which FLUSHDB has removed the
//! partition's records.

use crate::base::time::{Hlc, Wall};
use crate::model::causality::{LwwRecord, Payload, Record};
use crate::model::key::RecordKey;
use crate::model::keyspace::KeyKind;

/// True if a field of a Redis hash is visible, given the key's head.
#[must_use]
pub(crate) fn field_is_visible(field: &LwwRecord, head: Option<&LwwRecord>, cleared_at: Hlc, wall: Wall) -> bool {
    let under_head = head.is_none_or(|head| {
        let is_string = matches!(head.payload, Payload::Value(_)) && head.is_visible(wall, cleared_at);
        field.timestamp.hlc > head.cleared_at && !head.is_expired(wall) && !is_string
    });
    under_head && field.is_visible(wall, cleared_at)
}

/// The kind of key that a record shows, if it shows any. The head of a hash shows none: its fields do.
#[must_use]
pub(crate) fn listed_as(
    name: &RecordKey,
    record: &Record,
    head: Option<&Record>,
    cleared_at: Hlc,
    wall: Wall,
) -> Option<KeyKind> {
    let has_value = match record {
        Record::Lww(field) if name.is_field() => {
            return field_is_visible(field, head.and_then(Record::as_lww), cleared_at, wall).then_some(KeyKind::Hash);
        }
        Record::Lww(record) => matches!(record.payload, Payload::Value(_)) && record.is_visible(wall, cleared_at),
        Record::Siblings(record) => {
            let mut versions = record.siblings.iter().map(|(_, version)| version);
            versions.any(|version| matches!(version.payload, Payload::Value(_)) && version.is_visible(wall))
        }
    };
    has_value.then_some(KeyKind::String)
}
