//! The poll by which a node finds out whether all writes to a read-only available bucket have ended.

use crate::base::cursor::{Cursor, Malformed};
use crate::base::id::BucketId;
use crate::base::packed::{Packed, structs};

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ClosingMessage {
    pub bucket: BucketId,
    /// A random number, which the answer repeats.
    pub poll: u64,
    /// `None` in the question.
    pub state: Option<WriteState>,
}

/// What a node may still write to a bucket.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct WriteState {
    /// The number of the bucket's [fence](torc_txn::WriteFence), as far as the node has heard.
    pub fence: u64,
    /// The node coordinates a write.
    pub is_writing: bool,
    pub has_hints: bool,
}

structs! {
    ClosingMessage { bucket poll state }
    WriteState { fence is_writing has_hints }
}
