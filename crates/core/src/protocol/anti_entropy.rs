//! Anti-entropy messages, with which two replicas compare Merkle trees to find the records that differ. The initiator
//! holds the session's state; the responder is stateless.
//!
//! Each partition has a tree of three levels: a root, blocks, and leaves. The initiator sends digests level by level,
//! and then lists its records under the leaves that differ. A record's *name* is its [`RecordKey`].

use std::sync::Arc;

use bytes::Bytes;

use crate::base::id::{OpId, PartitionId};
use crate::cluster::PlacementId;
use crate::model::bucket::StorageClass;
use crate::model::causality::Record;
use crate::model::key::RecordKey;
use crate::model::storage::Range;

/// Buckets that share Merkle trees: of one placement, in the same kind of store.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct TreeSet {
    pub placement: PlacementId,
    /// Disk or memory.
    pub class: StorageClass,
}

/// The level of the Merkle tree that digests are of.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Level {
    /// Whole trees; the numbers are partitions.
    Roots,
    /// Blocks of a partition's tree.
    Blocks(PartitionId),
    /// Leaves of a partition's tree.
    Leaves(PartitionId),
}

/// A message of anti-entropy.
#[derive(Clone, PartialEq, Debug)]
pub enum AntiEntropyMessage {
    /// Asks which of these digests differ from the receiver's.
    Digests {
        /// Echoed in the reply.
        op: OpId,
        /// The buckets whose trees are compared.
        group: TreeSet,
        /// What the digests are of.
        level: Level,
        /// The digests, each with the number of its partition, block or leaf.
        digests: Vec<(u16, u128)>,
    },
    /// The reply to `Digests`.
    Differing {
        /// The operation of the request.
        op: OpId,
        /// The numbers of the digests that differ.
        numbers: Vec<u16>,
        /// The numbers for which the responder has not counted its records yet, so that it can't compare them.
        uncounted: Vec<u16>,
    },
    /// Lists the sender's records in a range, and asks which of the receiver's differ.
    Keys {
        /// Echoed in the reply.
        op: OpId,
        range: Range,
        /// Names and hashes, in order.
        entries: Vec<(RecordKey, u128)>,
    },
    /// The reply to `Keys`.
    Records {
        /// The operation of the request.
        op: OpId,
        /// The answer covers the range up to this name; `None`: all of it.
        complete_up_to: Option<Bytes>,
        /// Records that the asking node lacks, or holds in another version.
        records: Vec<(RecordKey, Arc<Record>)>,
        /// Records that the answering node lacks.
        missing: Vec<RecordKey>,
        /// The answering node's store could not read the range.
        failed: bool,
    },
    /// A leaf differs although no record does: both sides are to recompute it.
    Recount {
        /// The buckets whose tree has the leaf.
        group: TreeSet,
        /// The partition whose tree has the leaf.
        partition: PartitionId,
        leaf: u16,
    },
}
