//! Which records make their key appear in a listing or a count. A key's *head* is its record under the empty sort key;
//! the fields of a Redis hash are records of their own. `cleared_at` is the clock up to which FLUSHDB has removed the
//! partition's records.

use std::borrow::Cow;
use std::sync::Arc;

use crate::base::time::{Hlc, Wall};
use crate::model::causality::{FieldFilter, LwwRecord, Payload, Record};
use crate::model::key::RecordKey;
use crate::model::keyspace::KeyKind;

/// What a reader sees of a field of a Redis hash, given the key's head.
#[must_use]
pub(crate) fn shown_field<'a>(
    field: &'a LwwRecord,
    head: Option<&LwwRecord>,
    cleared_at: Hlc,
    wall: Wall,
) -> Option<Cow<'a, LwwRecord>> {
    if head.is_some_and(|head| head.shows_string(cleared_at, wall)) {
        return None;
    }
    FieldFilter::of(head, cleared_at, wall).shown(field)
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
            return shown_field(field, head, cleared_at, wall).map(|_| kind);
        }
        Record::Lww(record) => record.shows_string(cleared_at, wall),
        Record::Siblings(record) => {
            let mut versions = record.siblings.iter().map(|(_, version)| version);
            versions.any(|version| matches!(version.payload, Payload::Value(_)) && version.is_visible(wall))
        }
    };
    has_value.then_some(KeyKind::String)
}

/// A record that shows, as an export or a backup has it.
#[must_use]
pub(crate) fn as_exported(
    name: &RecordKey,
    record: &Arc<Record>,
    head: Option<&Record>,
    cleared_at: Hlc,
    wall: Wall,
) -> Arc<Record> {
    let exported = record.as_lww().and_then(|record| match name.is_field() {
        true => record.exported_field(head.and_then(Record::as_lww), cleared_at, wall),
        false => record.exported(cleared_at, wall),
    });
    exported.map_or_else(|| Arc::clone(record), |exported| Arc::new(Record::Lww(exported)))
}
