//! Read results: the visible versions of a record, its context, and the number of hidden tombstones. Expiry is applied
//! here, after merging, and changes nothing that is stored.

use bytes::Bytes;

use crate::base::time::{Hlc, Wall};
use crate::model::causality::{ClientContext, LwwRecord, Payload, Record, Value};
use crate::model::outcome::{Answered, Found, Sibling};

/// What a string's reader sees of a last-writer-wins record.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) enum Shown<'a> {
    /// Nothing: no record, a tombstone, or one that has expired or was cleared.
    Nothing,
    Value(&'a Value),
    /// The main record of a hash or a set, whose fields are further records.
    Collection,
}

/// What the member of a set shows to a reader of its record.
static NO_VALUE: Value = Value {
    data: Bytes::new(),
    content_type: Bytes::new(),
};

/// What a reader sees of a last-writer-wins record without shares. `cleared_at` as for [`found`].
#[must_use]
pub(crate) fn shown(record: &LwwRecord, cleared_at: Hlc, wall: Wall) -> Shown<'_> {
    if !record.is_visible(wall, cleared_at) {
        return Shown::Nothing;
    }
    match &record.payload {
        Payload::Value(value) => Shown::Value(value),
        Payload::Member => Shown::Value(&NO_VALUE),
        Payload::HashHead | Payload::SetHead => Shown::Collection,
        Payload::Tombstone => Shown::Nothing,
    }
}

/// What a read of this record shows. `cleared_at`: the clock of the partition's last FLUSHDB, which hides everything up
/// to it.
#[must_use]
pub(crate) fn found(record: Option<&Record>, cleared_at: Hlc, wall: Wall, answered: Answered) -> Found {
    let mut found = Found {
        context: None,
        siblings: Vec::new(),
        tombstones: 0,
        is_hash: false,
        answered,
    };
    match record {
        None => {
            if cleared_at > Hlc::ZERO {
                found.context = Some(ClientContext::Clock(cleared_at));
            }
        }
        Some(Record::Siblings(record)) => {
            found.context = Some(ClientContext::Dots(record.seen.clone()));
            for (dot, version) in &record.siblings {
                match &version.payload {
                    Payload::Value(value) if version.is_visible(wall) => found.siblings.push(Sibling {
                        dot: *dot,
                        value: value.clone(),
                        written_at: version.written_at,
                        expires_at: version.expires_at,
                    }),
                    _ => found.tombstones += 1,
                }
            }
        }
        Some(Record::Lww(record)) => {
            found.context = Some(ClientContext::Clock(record.highest().max(cleared_at)));
            let record = record.shown_at(cleared_at, wall);
            match shown(&record, cleared_at, wall) {
                Shown::Value(value) => {
                    found.siblings = vec![Sibling {
                        dot: record.timestamp.dot,
                        value: value.clone(),
                        written_at: record.timestamp.hlc,
                        expires_at: record.expires_at(),
                    }];
                }
                Shown::Collection => found.is_hash = true,
                Shown::Nothing => found.tombstones += 1,
            }
        }
    }
    found
}
