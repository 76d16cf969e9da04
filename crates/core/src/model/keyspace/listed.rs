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
    let hides_all =
        |head: &LwwRecord| head.is_expired(wall) || (head.has_content() && head.is_visible(wall, cleared_at));
    !head.is_some_and(hides_all) && field.is_visible(wall, fields_cleared_at(head, cleared_at))
}

/// The clock up to which the fields under this head are gone.
#[must_use]
pub fn fields_cleared_at(head: Option<&LwwRecord>, cleared_at: Hlc) -> Hlc {
    head.map_or(cleared_at, |head| head.cleared_at.max(cleared_at))
}

/// The type that a field gives a key without a head.
pub(super) fn kind_of_field(field: &LwwRecord) -> KeyKind {
    if field.payload == Payload::Member {
        KeyKind::Set
    } else {
        KeyKind::Hash
    }
}

/// The kind of key that a record shows, if it shows any. The head of a hash or a set shows none: its fields do.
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
            let head = head.and_then(Record::as_lww);
            let kind = match head
                .filter(|head| head.timestamp.hlc > cleared_at)
                .map(|head| &head.payload)
            {
                Some(Payload::HashHead) => KeyKind::Hash,
                Some(Payload::SetHead) => KeyKind::Set,
                Some(_) | None => kind_of_field(field),
            };
            return field_is_visible(field, head, cleared_at, wall).then_some(kind);
        }
        Record::Lww(record) => record.has_content() && record.is_visible(wall, cleared_at),
        Record::Siblings(record) => {
            let mut versions = record.siblings.iter().map(|(_, version)| version);
            versions.any(|version| matches!(version.payload, Payload::Value(_)) && version.is_visible(wall))
        }
    };
    has_value.then_some(KeyKind::String)
}
