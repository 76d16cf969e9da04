//! A Redis key's type, from its *head* (the record with its value and expiry) and the partition's *clear* (FLUSHDB):
//!
//! ```text
//! expired    the expiry register counts, its time has come, and no write has outlived it: the key is absent
//! string     the head holds a value or a count above the partition's clear: fields don't show
//! otherwise  a hash or a set, if the head and the partition's clear leave a field. The head says which.
//!            If it is a tombstone (a concurrent HSET outlived the DEL) or missing, the first field does.
//! ```

use bytes::Bytes;

use crate::base::time::{Hlc, Wall};
use crate::model::causality::{FieldFilter, Lifetime, LwwRecord, Payload};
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
    /// When the key's last write goes. That may have passed.
    pub(super) expires_at: Option<Wall>,
    pub(super) filter: FieldFilter,
}

impl Head {
    pub(super) fn of(gathered: &Gathered, wall: Wall) -> Self {
        Self::of_record(gathered.head.as_deref(), gathered.partition_cleared_at, wall)
    }

    pub(super) fn of_record(head: Option<&LwwRecord>, cleared: Hlc, wall: Wall) -> Self {
        let filter = FieldFilter::of(head, cleared, wall);
        let Some(head) = head else {
            return Self {
                kind: Kind::NoHead,
                expires_at: None,
                filter,
            };
        };
        let record = head.shown_at(cleared, wall);
        // An expiry that was set before the partition was cleared went with the key.
        let mut expires_at = if record.expiry.timestamp.hlc > cleared {
            record.expires_at()
        } else {
            None
        };
        let is_expired = expires_at.is_some_and(|at| at <= wall);
        let fields_end_at = head.fields_end_at(cleared, wall);
        let kind = match &record.payload {
            _ if is_expired && fields_end_at.is_none() => Kind::Expired,
            _ if record.timestamp.hlc <= cleared => Kind::NoHead,
            Payload::Value(value) if !is_expired => Kind::String(value.data.clone()),
            Payload::HashHead => Kind::Collection(KeyKind::Hash),
            Payload::SetHead => Kind::Collection(KeyKind::Set),
            _ => Kind::NoHead,
        };
        // Without an expiry in its head, a hash may have fields that last and that no writer stands for.
        let is_timed = kind == Kind::NoHead || (matches!(kind, Kind::Collection(_)) && expires_at.is_some());
        if let Some(end) = fields_end_at
            && is_timed
        {
            expires_at = expires_at.max(Some(end)).filter(|at| *at != Lifetime::NEVER);
        }
        Self {
            kind,
            expires_at,
            filter,
        }
    }

    /// The bytes of a field, if it shows. A member has none.
    pub(super) fn field(&self, record: Option<&LwwRecord>) -> Option<Bytes> {
        match self.kind {
            Kind::Expired | Kind::String(_) => return None,
            Kind::Collection(_) | Kind::NoHead => {}
        }
        field_value(record?, &self.filter)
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

/// The bytes of a field of a hash or a set, if it shows. A member has none.
pub(crate) fn field_value(record: &LwwRecord, filter: &FieldFilter) -> Option<Bytes> {
    match &filter.shown(record)?.payload {
        Payload::Value(value) => Some(value.data.clone()),
        Payload::Member => Some(Bytes::new()),
        Payload::HashHead | Payload::SetHead | Payload::Tombstone => None,
    }
}

/// When the last write of a key goes.
pub(crate) fn expiry_of(head: &LwwRecord, cleared_at: Hlc, wall: Wall) -> Option<Wall> {
    if head.observed.is_none() {
        return head.expires_at();
    }
    Head::of_record(Some(head), cleared_at, wall).expires_at
}

/// The length of a key of this kind, given its head and how many of its fields no reset has taken. `None` if the key
/// has another type, or if only its fields can tell.
pub(crate) fn length_of(gathered: &Gathered, kind: KeyKind, fields: u32, wall: Wall) -> Option<u32> {
    let head = Head::of(gathered, wall);
    match head.kind {
        Kind::Expired => Some(0),
        _ if !head.filter.hides_as(&Head::of(gathered, Wall(0)).filter) => None,
        Kind::Collection(own) if own == kind => Some(fields),
        Kind::Collection(_) | Kind::NoHead => (fields == 0).then_some(0),
        Kind::String(_) => None,
    }
}
