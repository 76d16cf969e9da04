//! The limits of jobs and operations, each with its reason.

use crate::model::error::Error;

/// The allowance for all but the writes in a transaction's request to one of its groups.
pub(crate) const ENVELOPE_BYTES: usize = 64 << 10;
/// A key is part of the names of its records, and the store limits names.
pub const KEY_BYTES_MAX: usize = 2048;
/// The overhead that is counted for each record or element: about the memory that holds it.
pub const ITEM_BYTES: usize = 40;
/// What an operation may keep in memory, its reply included.
pub const HELD_BYTES_MAX: usize = 72 << 20;
/// A pipeline ends after this much of replies and writes, so that other clients are served.
pub const PIPELINE_BYTES: usize = 1 << 20;
/// A pipeline also ends after this much work. A unit of work is about a microsecond.
pub(crate) const PIPELINE_WORK: usize = 10_000;
/// A job pauses after this much work, so that the node's other duties go on.
pub const PAUSE_WORK: usize = 1_000;
/// The keys of one job in so many are sampled.
pub const SAMPLED_JOBS: u64 = 16;
/// The most records that one scan asks for, and that one step of the expiry sweep deletes.
pub const PAGE_RECORDS_MAX: u32 = 1_000;
/// The *front* of a record: enough of a key's head for its kind and expiry, unless it has a long content type.
pub const FRONT_BYTES: usize = 64;
/// An answer is kept far longer than any node repeats a call.
pub const ANSWER_KEPT_MS: u64 = 3_600_000;
/// The longest content type and request id.
pub const LABEL_BYTES_MAX: usize = 256;
/// The longest condition. The head of an HTTP request is shorter.
pub(crate) const CONDITION_BYTES_MAX: usize = 64 << 10;

/// A bound for numbers from other nodes. No real revision, count or time gets this far, and sums of such numbers don't
/// overflow.
pub(crate) const NUMBER_MAX: u64 = 1 << 61;

/// How large a job may be. It travels to the leader in one message, its result is one entry of the log, and its replies
/// are one message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JobLimits {
    /// The size of the encoded job.
    pub job_bytes: usize,
    /// What the job may write and publish: the values that it can carry, with the records around them.
    pub writes_bytes: usize,
    /// The size of the job's replies.
    pub replies_bytes: usize,
    /// Writes and replies together.
    pub done_bytes: usize,
}

impl JobLimits {
    /// Every node takes these, whatever its memory.
    pub const SMALL: Self = Self {
        job_bytes: 16 << 20,
        writes_bytes: 20 << 20,
        replies_bytes: 23 << 20,
        done_bytes: 23 << 20,
    };
    /// For bulk work in a transaction: 32 MiB of requests and 64 MiB of replies, and what stands around them.
    pub const LARGE: Self = Self {
        job_bytes: 40 << 20,
        writes_bytes: 80 << 20,
        replies_bytes: 72 << 20,
        done_bytes: 120 << 20,
    };

    /// The error for replies beyond these limits.
    pub fn replies_too_large(self) -> Error {
        Error::RepliesTooLarge {
            bytes_max: self.replies_bytes,
            with_writes_bytes_max: self.done_bytes,
        }
    }
}

impl Default for JobLimits {
    fn default() -> Self {
        Self::SMALL
    }
}
