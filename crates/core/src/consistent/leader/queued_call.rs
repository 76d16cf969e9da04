//! A call as the leader holds it, from its arrival to its answer. A *call* asks a group to run a *job*, a batch of
//! commands.

use bytes::Bytes;
use torc_txn::{Asker, Blocking, CallId, Job};

use crate::base::id::NodeId;
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;

/// The memory that a job takes beyond its bytes. A blocked job takes as much again for each *signal* (a key or lock
/// whose change wakes it) that it waits for.
const OVERHEAD_BYTES: usize = 256;

/// A call at the leader.
#[derive(Debug)]
pub(crate) struct QueuedCall {
    pub from: NodeId,
    pub call: CallId,
    pub job: Job,
    /// The table in whose lane the call waits.
    pub table: Option<std::sync::Arc<str>>,
    /// A blocking job, such as `BLPOP`, waits for data until then.
    pub wait_ends: Time,
    /// The call has proved that a majority was in the leader's term after it began (`reads/read_index.rs`).
    pub is_confirmed: bool,
    /// The caller has given up by then, so the job must not begin later.
    pub(super) deadline: Time,
    pub(super) rank: Rank,
    /// The bytes that the call counts against the queue's budget until it first runs.
    pub(super) ready_bytes: usize,
    /// The call was woken by the signal at the front of `BlockedJobs::signals`.
    pub(super) is_woken: bool,
    /// Whether the client blocks until there is data, and whether the job has waited for that already.
    pub(super) blocking: Blocking,
    /// Since when the client has waited, by the wall clock.
    pub(super) since_wall_ms: u64,
}

impl QueuedCall {
    pub(crate) fn asker(&self) -> Asker {
        Asker {
            node: self.from.0,
            since_us: if active(Mutant::ClaimsUnranked) {
                0
            } else {
                self.rank.since_us
            },
            since_wall_ms: self.since_wall_ms,
            blocking: self.blocking,
        }
    }
}

/// The order in which blocked calls are woken: the longest wait first, then by arrival.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Rank {
    /// Since when the client has waited, in microseconds of this node's clock. It is negative if the wait began before
    /// that clock started.
    pub(super) since_us: i64,
    /// Counts the calls that have arrived at this queue.
    pub(super) arrival: u64,
}

impl Rank {
    /// No call ranks before this.
    pub(super) const FIRST: Self = Self {
        since_us: i64::MIN,
        arrival: 0,
    };
}

/// The memory in bytes that a job counts for while it waits for these signals.
pub(super) fn weight(job: &Job, signals: &[Bytes]) -> usize {
    job.as_bytes().len() + OVERHEAD_BYTES * (1 + signals.len())
}
