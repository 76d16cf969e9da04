//! The messages of a *comparison*, by which a coordinator learns whether replicas would answer its reads alike.

use crate::base::id::{Epoch, OpId};
use crate::model::read::ReadWant;
use crate::protocol::message::ReadAnswer;

/// The most reads in a comparison. The reply has one bit for each.
pub(crate) const COMPARED_READS_MAX: usize = u64::BITS as usize;
/// A comparison is closed once its reads have passed so many bytes. Hashing them takes about a millisecond.
pub(crate) const COMPARED_BYTES_MAX: usize = 2 << 20;

/// Asks a replica for the digests of its answers to some reads.
#[derive(Clone, PartialEq, Debug)]
pub struct Compare {
    pub op: OpId,
    /// The sender is no replica, and wants the answers too.
    pub wants_answers: bool,
    /// Each with its partition's epoch when it was planned.
    pub reads: Vec<(Epoch, ReadWant)>,
}

#[derive(Clone, PartialEq, Debug)]
pub struct CompareReply {
    pub op: OpId,
    /// One bit for each read that the replica could answer from memory, from the lowest bit on.
    pub known: u64,
    /// One for each of those reads.
    pub digests: Vec<u128>,
    /// One for each of them too, if the answers were wanted.
    pub answers: Vec<ReadAnswer>,
}
