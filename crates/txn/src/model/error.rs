//! Why an operation or a job is refused. Each language has its own messages for these errors.

use crate::model::role::Role;

pub type Result<T> = std::result::Result<T, Error>;

/// The failed operation, or the part of the job that was not settled, has written nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Error {
    /// The key holds another [`Kind`](crate::Kind) of value.
    WrongKind,
    /// An argument is longer than any frontend allows.
    Malformed,
    /// The request id was used for another write of the key.
    RequestIdReused,
    /// The key is longer than [`KEY_BYTES_MAX`](crate::limits::KEY_BYTES_MAX).
    KeyTooLong { bytes: usize },
    /// A string or an element is too long for the bucket.
    ValueTooLong { bytes: usize, bytes_max: u32 },
    /// In a split bucket with a size limit: a key or an element is larger than its group's share of the limit.
    AboveShare { bytes: usize, bytes_max: u64 },
    /// The bucket is read-only.
    ReadOnly,
    /// The bucket is a standby, or serves no clients at all.
    InRole(Role),
    /// The job writes too much.
    WritesTooLarge { bytes_max: usize },
    /// The replies exceed the leader's limits, or those of their encoding.
    RepliesTooLarge {
        bytes_max: usize,
        with_writes_bytes_max: usize,
    },
    /// The replies exceed [`Job::replies_bytes_max`](crate::Job::replies_bytes_max). No client sees this: the job ends
    /// without the reply, and the caller may ask again with a higher limit.
    OverReplyLimit,
    /// In a split bucket: a slot is locked, or belongs to another group. No client sees this: the job ends before the
    /// operation, which runs again later or elsewhere.
    OutOfReach,
    /// An operation holds more than [`HELD_BYTES_MAX`](crate::limits::HELD_BYTES_MAX) in memory.
    HoldsTooMuch,
    /// The expiry sweep must delete the records of earlier flushes first.
    FlushesPending { count: u64 },
    /// A record can't be decoded.
    Damaged,
    /// The store could not read a record.
    Unreadable,
    /// The job has run for too long.
    Stopped { after_ms: u64 },
}
