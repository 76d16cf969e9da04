//! A Redis key's type, from its *head* (the record with its value and expiry) and the partition's *clear* (FLUSHDB):
//!
//! ```text
//! expired    the expiry register counts and its time has come: the key is absent, whatever else there is
//! string     the head holds a value or a count above the partition's clear: fields don't show
//! otherwise  a hash or a set, if a field's clock is above `cleared_at` and the partition's clear. The head says which.
//!            If it is a tombstone (a concurrent HSET outlived the DEL) or missing, the first field does.
//! ```

use bytes::Bytes;

use crate::base::time::{Hlc, Wall};
use crate::model::causality::{LwwRecord, Payload};
use crate::model::keyspace::listed::kind_of_field;
use crate::model::keyspace::{Gathered, KeyKind};

/// The type that the head gives its key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Kind {
    /// Absent, and its fields are hidden.
    Expired,
    /// A string.
    String(Bytes),
    /// A hash or a set if it has fields; the head was written for one and says so.
    Collection(KeyKind),
    /// A hash or a set if it has fields; the head is missing, deleted or flushed.
    NoHead,
}

/// A key's head, interpreted in the same way for views and updates. Its `cleared_at` is the clock of the key's last SET
/// or DEL, and hides older fields.
pub(super) struct Head {
    pub(super) kind: Kind,
    /// The time of the expiry register, if it counts. It may have passed.
    pub(super) expires_at: Option<Wall>,
    /// Fields at or below this clock are gone.
    pub(super) fields_cleared_at: Hlc,
    wall: Wall,
}

impl Head {
    pub(super) fn of(gathered: &Gathered, wall: Wall) -> Self {
        let cleared = gathered.partition_cleared_at;
        let Some(record) = &gathered.head else {
            return Self {
                kind: Kind::NoHead,
                expires_at: None,
                fields_cleared_at: cleared,
                wall,
            };
        };
        let record = record.totalled(cleared);
        // An expiry that was set before the partition was cleared went with the key.
        let expires_at = if record.expiry.timestamp.hlc > cleared {
            record.expires_at()
        } else {
            None
        };
        let kind = match &record.payload {
            _ if expires_at.is_some_and(|at| at <= wall) => Kind::Expired,
            Payload::Value(value) if record.timestamp.hlc > cleared => Kind::String(value.data.clone()),
            Payload::HashHead if record.timestamp.hlc > cleared => Kind::Collection(KeyKind::Hash),
            Payload::SetHead if record.timestamp.hlc > cleared => Kind::Collection(KeyKind::Set),
            _ => Kind::NoHead,
        };
        Self {
            kind,
            expires_at,
            fields_cleared_at: record.cleared_at.max(cleared),
            wall,
        }
    }

    /// The bytes of a field, if it shows. A member has none.
    pub(super) fn field(&self, record: Option<&LwwRecord>) -> Option<Bytes> {
        match self.kind {
            Kind::Expired | Kind::String(_) => return None,
            Kind::Collection(_) | Kind::NoHead => {}
        }
        field_value(record?, self.fields_cleared_at, self.wall)
    }

    /// The key's type; `None` if it is no string and none of the gathered fields shows.
    pub(super) fn key_kind(&self, gathered: &Gathered) -> Option<KeyKind> {
        let first_shown = || (gathered.fields.values()).find(|record| self.field(Some(record)).is_some());
        match self.kind {
            Kind::Expired => None,
            Kind::String(_) => Some(KeyKind::String),
            Kind::Collection(kind) => first_shown().map(|_| kind),
            Kind::NoHead => first_shown().map(|field| kind_of_field(field)),
        }
    }
}

/// The bytes of a field of a hash or a set, if it shows above `cleared_at`. A member has none.
pub(crate) fn field_value(record: &LwwRecord, cleared_at: Hlc, wall: Wall) -> Option<Bytes> {
    let record = record.totalled(cleared_at);
    match &record.payload {
        _ if !record.is_visible(wall, cleared_at) => None,
        Payload::Value(value) => Some(value.data.clone()),
        Payload::Member => Some(Bytes::new()),
        Payload::HashHead | Payload::SetHead | Payload::Tombstone => None,
    }
}

/// The length of a key of this kind, given its head and how many of its fields show. `None` if the key has another
/// type, or if only a field can tell.
pub(crate) fn length_of(gathered: &Gathered, kind: KeyKind, fields: u32, wall: Wall) -> Option<u32> {
    match Head::of(gathered, wall).kind {
        Kind::Expired => Some(0),
        Kind::Collection(own) if own == kind => Some(fields),
        Kind::Collection(_) | Kind::NoHead => (fields == 0).then_some(0),
        Kind::String(_) => None,
    }
}
