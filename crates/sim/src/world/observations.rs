//! What the world reports to the driver of a run after each event, for its clients and checkers.

use std::sync::Arc;

use torc_core::base::id::RequestId;
use torc_core::model::causality::Record;
use torc_core::model::key::RecordKey;
use torc_core::model::outcome::Outcome;
use torc_core::model::storage::HintMemory;
use torc_core::protocol::effect::Notice;

use crate::world::disk::Changed;
use crate::world::image::Records;

/// Something that clients can see, or that checkers must know. A `usize` is the index of a host.
#[derive(Debug)]
pub(crate) enum Observation {
    /// A client's request is answered.
    Replied(RequestId, Outcome),
    /// The node that had a client's request is gone.
    HungUp(RequestId),
    /// A host asks its store to write a record with siblings, as its own or as a hint for another replica. This is
    /// reported only in runs with puts that replace what a quorum read finds.
    Asked(RecordKey, Arc<Record>),
    /// A record changed in a store.
    Applied(usize, Changed),
    /// A host has stored a hint.
    Kept(usize, Changed),
    /// A record was removed from a store; this is what it was.
    Removed(usize, RecordKey, Arc<Record>),
    /// A host has dropped a hint.
    Delivered(usize, HintMemory),
    /// A host lost some of what it was believed to hold.
    Lost {
        host: usize,
        /// What it was believed to hold.
        before: Records,
        /// Hints that it was believed to keep and has lost, as they were.
        hints: Vec<RecordKey>,
        loss: LossKind,
    },
    /// The disk of a removed host is destroyed. These are the records that the host had vouched for.
    Destroyed(usize, Records),
    /// A node's notice to its operator.
    Noticed(usize, Notice),
    /// The ring, which lists the cluster's members and each partition's replicas, has changed.
    Moved,
}

/// Whether a host knows that it has lost something.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum LossKind {
    /// The host knows: it rebuilds, or has a record that it will find damaged.
    Known,
    /// Its disk had lied about syncs, so the host does not know what it has lost of synced buckets.
    Lied,
    /// Its disk is an older copy, and the host knows nothing until a peer tells it.
    Replaced,
}
