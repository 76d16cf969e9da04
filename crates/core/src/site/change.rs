//! Record changes: what a coordinator asks a replica to do to one record, and the result. `available::apply` performs
//! them. To *stamp* a write is to give it its dot or timestamp. A Redis key's *head* is its record with the empty sort
//! key; the fields of a hash are further records under it. A *clear* (FLUSHDB) hides all records of a partition up to a
//! clock reading.

use std::sync::Arc;

use crate::base::id::ClientRequestId;
use crate::base::time::{Hlc, Wall};
use crate::model::causality::{ActorEpochs, ClientContext, Context, Dot, LwwRecord, Payload, Record, Timestamp};
use crate::model::keyspace::Resets;
use crate::model::outcome::Failure;

/// What to do to one record.
#[derive(Clone, PartialEq, Debug)]
pub enum Change {
    /// Merge another replica's record.
    Merge(Arc<Record>),
    /// Merge the record that another replica has stamped for a client's put. A version vector (context) that is too
    /// long is pruned here as it was there, or anti-entropy would bring back the entries that the put had dropped.
    TakePut(Arc<Record>),
    /// Merge registers that make a head know of the writes in its fields. They never replace a damaged head.
    Note(Arc<Record>),
    /// Stamp a new version.
    Put(Box<PutToStamp>),
    /// Merge last-writer-wins registers (value, expiry) that a Redis update has already given timestamps.
    Registers(Box<Registers>),
    /// Remove the record if it still hashes to this.
    Gc(u128),
    /// As `Gc`, for a dead record that all replicas hold. An expired counter becomes a tombstone instead.
    Collect(u128),
    /// Drop the context entries of actors that can stamp no more (their actor epoch has ended), if the record still
    /// hashes to this.
    Fold(u128, Arc<ActorEpochs>),
}

impl Change {
    #[must_use]
    #[inline]
    pub(crate) fn registers(base: Option<Arc<Record>>, registers: LwwRecord, resets: Resets) -> Self {
        Self::Registers(Box::new(Registers {
            base,
            registers,
            resets,
        }))
    }

    /// About how many bytes the change carries.
    #[must_use]
    pub fn weight(&self) -> usize {
        let of_base = |base: &Option<Arc<Record>>| base.as_deref().map_or(0, Record::weight);
        match self {
            Self::Merge(record) | Self::TakePut(record) | Self::Note(record) => record.weight(),
            Self::Put(put) => put.payload.bytes() + of_base(&put.base),
            Self::Registers(update) => update.registers.payload.bytes() + of_base(&update.base),
            Self::Gc(_) | Self::Collect(_) | Self::Fold(..) => 0,
        }
    }

    /// The record from elsewhere that the change merges.
    #[must_use]
    pub(crate) fn incoming(&self) -> Option<&Record> {
        match self {
            Self::Merge(record) | Self::TakePut(record) | Self::Note(record) => Some(record),
            Self::Put(put) => put.base.as_deref(),
            Self::Registers(update) => update.base.as_deref(),
            Self::Gc(_) | Self::Collect(_) | Self::Fold(..) => None,
        }
    }

    /// True for a put that needs to know nothing of the record that it changes.
    #[must_use]
    pub(crate) fn reads_nothing(&self) -> bool {
        let Self::Put(put) = self else { return false };
        let is_blind = match &put.kind {
            PutKind::Siblings { context, .. } => context.is_some(),
            PutKind::Lww { .. } => true,
            PutKind::ClearPartition { .. } => false,
        };
        // A put with a request id needs the old record, which alone shows whether the request was answered before.
        is_blind && put.base.is_none() && put.request.is_none()
    }
}

/// Registers to merge, and what a quorum read found under the same key: the replica may have missed it.
#[derive(Clone, PartialEq, Debug)]
pub struct Registers {
    /// What the quorum holds.
    pub base: Option<Arc<Record>>,
    /// What the operation writes. A share in it has new increments, which the replica adds to its own share.
    pub registers: LwwRecord,
    /// The rules that the operation has followed.
    pub resets: Resets,
}

/// A put to stamp.
#[derive(Clone, PartialEq, Debug)]
pub struct PutToStamp {
    /// What a quorum read found, for puts that read first.
    pub base: Option<Arc<Record>>,
    /// Value or tombstone.
    pub payload: Payload,
    /// Absolute expiry.
    pub expires_at: Option<Wall>,
    /// By the bucket's conflict policy.
    pub kind: PutKind,
    /// The client's request id and the hash of what it asked for.
    pub request: Option<(ClientRequestId, u64)>,
}

/// The part of a put that depends on the bucket's conflict policy.
#[derive(Clone, PartialEq, Debug)]
pub enum PutKind {
    /// Replaces what `context` covers; `None`: exactly what `base` holds.
    Siblings {
        /// What the client has seen.
        context: Option<Context>,
        /// The bucket's limit.
        siblings_max: u32,
    },
    /// Writes above `floor` and everything the record holds.
    Lww {
        /// The clock of the client's token, or of a timestamp that won without being seen.
        floor: Hlc,
        /// Clear the fields of the key too (it is a head).
        is_head: bool,
        /// The clock reading at which a lookup of the put's request id found no earlier attempt. The put is ordered at
        /// that time, however long the disk takes: its client may have retried elsewhere meanwhile, and then deleted
        /// the value.
        looked_up: Option<Hlc>,
    },
    /// Clears the partition, by raising `cleared_at` in the one record that stands for all of it.
    ClearPartition {
        /// A clock reading at or above those of all records of the partition that were acknowledged before.
        floor: Hlc,
    },
}

/// What became of a change.
#[derive(Clone, PartialEq, Debug)]
pub enum Changed {
    /// The record is now this.
    New {
        /// The whole record.
        record: Arc<Record>,
        /// What the change stamped.
        stamped: Stamped,
    },
    /// The record holds all of it already.
    Unchanged {
        /// The whole record; `None` if an empty change met an absent record.
        record: Option<Arc<Record>>,
        /// For a repeated request id: what it stamped the first time.
        stamped: Stamped,
    },
    /// There is no record any more.
    Removed,
    /// Nothing was done.
    Refused(Failure),
    /// Nothing was done: the key was written at this clock after the put's request id had been looked up. The id must
    /// be looked up again.
    Passed(Hlc),
    /// Nothing was done: the local record is unreadable or the clock is unhealthy. Another replica can stamp it.
    NotHere,
}

impl Changed {
    /// The record after a change that was made.
    #[must_use]
    #[inline]
    pub(crate) fn record(&self) -> Option<&Arc<Record>> {
        match self {
            Self::New { record, .. } => Some(record),
            Self::Unchanged { record, .. } => record.as_ref(),
            Self::Removed | Self::Refused(_) | Self::Passed(_) | Self::NotHere => None,
        }
    }
}

/// What a change stamped.
#[derive(Clone, PartialEq, Debug)]
pub enum Stamped {
    /// Nothing: the change was a merge.
    Nothing,
    /// The write's new dot, and the context for the client: the one that it sent, plus this dot.
    Dot(Dot, Context),
    /// Nothing: the request was answered before, and this is its answer.
    Repeat(Context),
    /// A timestamp.
    Timestamp(Timestamp),
}

impl Stamped {
    /// What the client is handed back.
    #[must_use]
    pub(crate) fn client_context(&self) -> ClientContext {
        match self {
            Self::Dot(_, context) | Self::Repeat(context) => ClientContext::Dots(context.clone()),
            Self::Timestamp(timestamp) => ClientContext::Clock(timestamp.hlc),
            Self::Nothing => ClientContext::Clock(Hlc::ZERO),
        }
    }
}
