//! Tombstone GC messages, with which the replicas of a partition agree to remove deleted and expired records for good.
//! The primary (first) replica asks whether all hold the same records (`Ask`), and whether any node still keeps a
//! *hint*, a write for a replica that was unreachable (`Outstanding`). Then each replica *pins* the records: it notes
//! them under a *generation*, the number of this round. `Gc` has them collected. The other nodes keep no state between
//! requests, except for what they have pinned.
//!
//! An *actor epoch* is the random id under which a node numbers its writes until it crashes. `Fold` removes ended ones
//! from the version vectors (contexts) of live records.

use crate::base::id::{ActorEpoch, BucketId, OpId, PartitionId};
use crate::model::causality::ActorEpochs;
use crate::model::key::RecordKey;

/// A message of tombstone GC.
#[derive(Clone, PartialEq, Debug)]
pub enum GcMessage {
    /// Asks whether the receiver durably holds exactly these records, and no field of a Redis hash whose head record is
    /// among them.
    Ask {
        /// Echoed in the reply.
        op: OpId,
        partition: PartitionId,
        bucket: BucketId,
        /// If above 0, the receiver is to pin the records under this generation, and make the generation durable before
        /// it replies.
        generation: u64,
        /// The receiver is to confirm only records that it has held for the whole grace period of tombstone GC.
        is_aged: bool,
        /// Names and hashes, sorted.
        entries: Vec<(RecordKey, u128)>,
    },
    /// The reply to `Ask`: the sender holds the records, except for those in `differing`.
    Answer {
        /// The operation of the request.
        op: OpId,
        /// The records that the sender holds in another version, or can't vouch for, by their index in the request.
        differing: Vec<u16>,
        /// This replica can't be relied on now: nothing was pinned.
        unable: bool,
        /// The highest generation that this replica has.
        generation: u64,
        /// This replica's actor epoch, unless an earlier one may still be in use.
        actor_epoch: Option<ActorEpoch>,
    },
    /// Asks whether the receiver keeps, or has lately sent, any hint of this partition.
    Outstanding {
        /// Echoed in the reply.
        op: OpId,
        partition: PartitionId,
        bucket: BucketId,
        /// The receiver makes this durable before it answers that it has none: an older copy of its disk may have some,
        /// and is later recognised by its lower generation.
        generation: u64,
    },
    /// The reply to `Outstanding`.
    Clear {
        /// The operation of the request.
        op: OpId,
        /// The sender keeps no hint, and the hints that it has sent can't be accepted any more.
        is_clear: bool,
        /// The sender's actor epoch, unless an earlier one may still be in use.
        actor_epoch: Option<ActorEpoch>,
    },
    /// All replicas have pinned: collect the records that are still unchanged.
    Gc {
        partition: PartitionId,
        bucket: BucketId,
        /// The generation under which all replicas have pinned the records.
        generation: u64,
        /// The records that some replica could not pin, by their index in the request.
        spared: Vec<u16>,
    },
    /// Like `Gc`, for live records: remove the entries of finished actor epochs from their contexts.
    Fold {
        partition: PartitionId,
        bucket: BucketId,
        /// The generation under which all replicas have pinned the records.
        generation: u64,
        /// The records that some replica could not pin, by their index in the request.
        spared: Vec<u16>,
        /// Each node's current actor epoch, as it reported it after it held the records as they are.
        actor_epochs: ActorEpochs,
    },
}
