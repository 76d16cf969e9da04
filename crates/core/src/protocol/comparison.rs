//! The messages of a *comparison*, by which a coordinator learns whether a peer holds the same as it does. They carry
//! no record.

use crate::base::id::{Epoch, OpId};
use crate::model::read::ReadWant;

/// The most reads in a comparison. The reply has one bit for each.
pub(crate) const COMPARED_READS_MAX: usize = u64::BITS as usize;
/// A comparison is closed once its reads have passed so many bytes. Hashing them takes about a millisecond.
pub(crate) const COMPARED_BYTES_MAX: usize = 2 << 20;

/// Reads that the sender has answered from its own replica.
#[derive(Clone, PartialEq, Debug)]
pub struct Compare {
    pub op: OpId,
    pub reads: Vec<ComparedRead>,
}

#[derive(Clone, PartialEq, Debug)]
pub struct ComparedRead {
    /// The partition's epoch when the sender read it.
    pub epoch: Epoch,
    pub want: ReadWant,
    /// The digest of the sender's answer.
    pub digest: u128,
}

/// One bit for each read, from the lowest on. A read is in neither set if the receiver can't answer it at once.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CompareReply {
    pub op: OpId,
    pub same: u64,
    pub different: u64,
}
