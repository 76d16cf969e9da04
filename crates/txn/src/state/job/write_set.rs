//! The write set: all that the running job has written, replied and signalled so far.

use bytes::Bytes;
use smallvec::SmallVec;

use crate::model::events::{Deleted, KeyEvent};
use crate::model::head::Head;
use crate::model::job::Job;
use crate::model::names::Name;
use crate::model::root::Root;
use crate::model::slots::SlotRange;
use crate::state::job::access_checks::AccessChecks;
use crate::state::job::feed_buffer::FeedBuffer;
use crate::state::job::last_page::LastPage;
use crate::state::job::room::Room;
use crate::state::job::signals::{Signals, SignalsSavepoint};
use crate::state::job::work::{Work, cost};
use crate::state::job::writes::{Writes, WritesSavepoint};

/// What the running job has done so far. The feed, eviction, waking and the checks of split buckets each have a part.
#[derive(Default)]
pub(crate) struct WriteSet {
    pub writes: Writes,
    /// The encoded replies for the client.
    pub replies: Vec<u8>,
    /// The caller's limit on replies.
    pub replies_bytes_max: usize,
    pub signals: Signals,
    /// Changes of keys that clients are to be notified of.
    pub events: Vec<KeyEvent>,
    /// The job's records for the change feed.
    pub feed_buffer: FeedBuffer,
    /// Counts of what the job has deleted unasked, such as expired and evicted keys, for the metrics.
    pub deleted: Deleted,
    pub room: Room,
    /// The keys that the job has found expired.
    pub expired: Vec<(Bytes, Traces)>,
    /// The last two heads (main records of keys) that came from the driver. An operation reads a head again when it
    /// writes it.
    pub heads: [(Name, Option<Bytes>); 2],
    /// The name of the head that was last looked up. Most operations read it again or write it next.
    pub last_head_name: SmallVec<u8, 64>,
    /// A scan cache: the last page that a nested operation, such as a call of a script, has read forwards.
    pub last_page: LastPage,
    /// The savepoint to which an abort rolls back.
    pub fallback: Option<Savepoint>,
    /// The revision of the running operation, once it has needed one.
    pub revision: Option<u64>,
    /// The job has declared that it may write, so its answer is stored and a retry does not run it twice.
    pub may_write: bool,
    /// The job is known not to have run before.
    pub is_new: bool,
    /// How many operations are running: 2 for one that a script calls.
    pub depth: usize,
    /// The memory that the running operations have declared with `Tx::hold`, up to `HELD_BYTES_MAX`.
    pub held_bytes: usize,
    pub work: Work,
    /// See [`Tx::claim_extra_time`](crate::Tx::claim_extra_time).
    pub extra_ms: u32,
    /// How many random numbers the job has drawn from its seed.
    pub draws: u64,
    pub access: AccessChecks,
    /// In a sampled job: the smallest range that has all slots which it has used.
    pub sampled_slots: Option<SlotRange>,
    /// The job ends with its running operation, because other jobs wait for its locks.
    pub is_last_operation: bool,
    /// The answer may be sent before the writes are committed. This and `jobs` are passed on in [`Done`](crate::Done).
    pub is_provisional: bool,
    /// Jobs that the sweep asks its node to run, because they may need other groups.
    pub jobs: Vec<Job>,
}

/// The state to which a failed operation rolls back. `expired` and `events` are the lengths of those lists in the
/// `WriteSet`.
pub(crate) struct Savepoint {
    /// The position in `WriteSet::writes` after which writes are undone.
    pub writes: WritesSavepoint,
    pub root: Root,
    pub replies_bytes: usize,
    pub signals: SignalsSavepoint,
    pub expired: usize,
    pub events: usize,
    pub deleted: Deleted,
}

/// What a key has outside its head: an entry in the expiry index, and records under its id.
#[derive(Clone, Copy, Default)]
pub(crate) struct Traces {
    pub expiry_ms: Option<u64>,
    pub id: Option<u64>,
}

impl Traces {
    pub(crate) fn of(head: &Head) -> Self {
        Self {
            expiry_ms: head.expiry.map(|expiry| expiry.at_ms),
            id: head.id,
        }
    }
}

impl WriteSet {
    /// What the job counts towards the limit on writes.
    #[inline]
    pub(crate) fn written_bytes(&self) -> usize {
        self.weight_of(self.writes.bytes()) + self.feed_buffer.bytes + self.signals.bytes()
    }

    /// Records count twice while the change feed is on, which logs them again.
    #[inline]
    pub(crate) fn weight_of(&self, bytes: usize) -> usize {
        if self.feed_buffer.is_on { 2 * bytes } else { bytes }
    }

    pub(crate) fn write(&mut self, name: Name, value: Option<Bytes>) {
        self.work.done += cost(value.as_ref());
        self.writes.put(name, value);
    }
}
