//! What two replicas say to one another to find where their records differ. The side that asks holds the state; the other
//! answers each question by itself.

use std::sync::Arc;

use bytes::Bytes;

use crate::base::id::{OpId, PartitionId};
use crate::cluster::PlacementId;
use crate::model::bucket::StorageClass;
use crate::model::causality::Record;
use crate::model::key::RecordKey;
use crate::model::storage::Range;

/// Buckets that share trees: of one placement, in the same kind of store.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct TreeSet {
    /// Where their copies are.
    pub placement: PlacementId,
    /// Disk or memory.
    pub class: StorageClass,
}

/// What digests are of.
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
    /// Which of these differ from yours?
    Digests {
        /// Given back.
        op: OpId,
        /// Whose trees.
        group: TreeSet,
        /// What the digests are of.
        level: Level,
        /// By number.
        digests: Vec<(u16, u128)>,
    },
    Differing {
        /// Whose answer it is.
        op: OpId,
        /// Those that differ.
        numbers: Vec<u16>,
        /// Those of which the answering node has not counted its records yet: nothing is known.
        uncounted: Vec<u16>,
    },
    /// These are my records between two names: what of yours differs?
    Keys {
        /// Given back.
        op: OpId,
        /// From where to where.
        range: Range,
        /// Names and hashes, in order.
        entries: Vec<(RecordKey, u128)>,
    },
    Records {
        /// Whose answer it is.
        op: OpId,
        /// The answer covers the range up to this name; `None`: all of it.
        complete_up_to: Option<Bytes>,
        /// Records that the asking node lacks, or holds otherwise.
        records: Vec<(RecordKey, Arc<Record>)>,
        /// Records that the answering node lacks.
        missing: Vec<RecordKey>,
        /// The answering node's store could not read the range.
        failed: bool,
    },
    /// A leaf differs although no record does: count yours again, as I do mine.
    Recount {
        /// Whose tree.
        group: TreeSet,
        /// Of which partition.
        partition: PartitionId,
        /// Which leaf.
        leaf: u16,
    },
}
