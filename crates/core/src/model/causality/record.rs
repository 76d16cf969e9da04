//! Records: what a replica holds for one key, under either conflict policy: concurrent versions (*siblings*), or the
//! last writer's (`lww`). Both kinds carry *request records*, which remember clients' request ids so that retries are
//! recognised.

use bytes::Bytes;

use crate::base::time::{Hlc, Wall};
use crate::model::causality::request_records::ReplacedRequest;
use crate::model::causality::{
    Expiry, LwwRecord, Payload, RequestRecord, RequestRecords, SiblingsRecord, Value, Writes,
};

/// A whole record. Replication always sends all of it: a version alone would not say what it had replaced.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Record {
    /// The record of a `siblings` bucket.
    Siblings(SiblingsRecord),
    /// The record of an `lww` bucket.
    Lww(LwwRecord),
}

/// Two records of one key are of different kinds: the bucket's conflict policy is fixed at creation, so one of them is
/// damaged or meant for another bucket. Nothing was merged.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("a siblings record and a last-writer-wins record of the same key cannot be merged")]
pub struct KindMismatch;

impl Record {
    /// The record that says that FLUSHDB has removed everything in a partition up to `cleared_at`.
    #[must_use]
    pub fn partition_head(cleared_at: Hlc) -> Self {
        Self::Lww(LwwRecord {
            cleared_at,
            ..LwwRecord::default()
        })
    }

    /// A value without a timestamp, as consistent buckets store theirs.
    #[must_use]
    pub fn plain(data: Bytes) -> Self {
        Self::Lww(LwwRecord {
            payload: Payload::Value(Value::plain(data)),
            ..LwwRecord::default()
        })
    }

    /// Merges `other` into this record.
    ///
    /// # Errors
    /// `KindMismatch`; nothing was changed.
    pub fn merge(&mut self, other: &Self) -> Result<(), KindMismatch> {
        match (self, other) {
            (Self::Siblings(mine), Self::Siblings(theirs)) => mine.merge(theirs),
            (Self::Lww(mine), Self::Lww(theirs)) => mine.merge(theirs),
            (Self::Siblings(_), Self::Lww(_)) | (Self::Lww(_), Self::Siblings(_)) => return Err(KindMismatch),
        }
        Ok(())
    }

    /// The highest clock in the record.
    #[must_use]
    pub(crate) fn highest_hlc(&self) -> Hlc {
        match self {
            Self::Siblings(record) => record
                .siblings
                .iter()
                .map(|sibling| sibling.1.written_at)
                .max()
                .unwrap_or(Hlc::ZERO),
            Self::Lww(record) => record.highest(),
        }
    }

    /// The wall time of the latest clock reading that decides anything in the record.
    #[must_use]
    pub(crate) fn latest(&self) -> Wall {
        let marks = self.marks();
        let replaced = marks.replaced().iter().map(ReplacedRequest::at);
        let stamped = marks.as_slice().iter();
        match self {
            // A retried request is answered with the clock reading in its request record (`order`), so the request
            // records count too.
            Self::Lww(record) => stamped
                .map(|mark| mark.order.wall())
                .chain(replaced)
                .fold(record.highest().wall(), Wall::max),
            Self::Siblings(_) => stamped.map(RequestRecord::at).chain(replaced).max().unwrap_or_default(),
        }
    }

    /// The same values with the same expiry, as if they had been written no later than `wall`. A record that was
    /// written later forgets its request ids. It is for backups and exports, which hold no hidden fields.
    #[must_use]
    pub fn no_later_than(mut self, wall: Wall) -> Self {
        let is_later = self.latest() > wall;
        let ceiling = Hlc::at(wall);
        match &mut self {
            Self::Siblings(record) if is_later => record.marks = RequestRecords::new(),
            Self::Siblings(_) => {}
            Self::Lww(record) => {
                if is_later || (record.observed.is_some() && record.cleared_at >= ceiling) {
                    *record = record.by_timestamps();
                }
                // The clocks of a hash's fields are lowered to the ceiling, and the head's `cleared_at` must not hide
                // them there.
                if record.cleared_at >= ceiling {
                    record.cleared_at = Hlc::ZERO;
                }
                if is_later {
                    let at = record.expires_at();
                    record.timestamp.hlc = record.timestamp.hlc.min(ceiling);
                    let timestamp = record.timestamp;
                    record.expiry = Expiry { timestamp, at };
                    record.marks = RequestRecords::new();
                }
            }
        }
        self
    }

    /// Approximate bytes in memory and on the wire, for budgets.
    #[must_use]
    pub fn weight(&self) -> usize {
        match self {
            Self::Siblings(record) => {
                let versions: usize = record
                    .siblings
                    .iter()
                    .map(|sibling| sibling.1.payload.bytes() + 64)
                    .sum();
                let moments = 24 * record.growth.as_slice().len();
                versions + 32 * record.seen.entries() + record.marks.weight() + moments + 96
            }
            Self::Lww(record) => {
                let shares = size_of_val(record.shares.as_slice()) + record.observed_items() * size_of::<Writes>();
                record.payload.bytes() + record.marks.weight() + shares + 128
            }
        }
    }

    /// A deep copy of the record. A value that is a slice of a connection's buffer would keep that whole buffer alive.
    #[must_use]
    pub fn detached(&self) -> Self {
        let detach = |payload: &mut Payload| {
            if let Payload::Value(value) = payload {
                value.data = Bytes::copy_from_slice(&value.data);
                value.content_type = Bytes::copy_from_slice(&value.content_type);
            }
        };
        let mut copy = self.clone();
        match &mut copy {
            Self::Lww(record) => detach(&mut record.payload),
            Self::Siblings(record) => record.siblings.iter_mut().for_each(|one| detach(&mut one.1.payload)),
        }
        copy
    }

    /// The client requests that it remembers.
    #[must_use]
    pub fn marks(&self) -> &RequestRecords {
        match self {
            Self::Siblings(record) => &record.marks,
            Self::Lww(record) => &record.marks,
        }
    }

    /// The last-writer-wins registers.
    #[must_use]
    pub fn as_lww(&self) -> Option<&LwwRecord> {
        match self {
            Self::Lww(record) => Some(record),
            Self::Siblings(_) => None,
        }
    }

    /// The siblings.
    #[must_use]
    pub fn as_siblings(&self) -> Option<&SiblingsRecord> {
        match self {
            Self::Siblings(record) => Some(record),
            Self::Lww(_) => None,
        }
    }

    /// True if no version holds a value, a count or a head (expiry aside).
    #[must_use]
    pub fn is_tombstone(&self) -> bool {
        match self {
            Self::Siblings(record) => record
                .siblings
                .iter()
                .all(|sibling| matches!(sibling.1.payload, Payload::Tombstone)),
            Self::Lww(record) => matches!(record.payload, Payload::Tombstone) && !record.is_counter(),
        }
    }
}
