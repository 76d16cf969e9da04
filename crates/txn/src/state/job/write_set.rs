//! The write set: all that the running job has written, replied and signalled so far.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::model::events::{Deleted, KeyEvent};
use crate::model::head::Head;
use crate::model::job::Job;
use crate::model::limits::ITEM_BYTES;
use crate::model::names::Name;
use crate::model::redirect::Obstacle;
use crate::model::root::Root;
use crate::state::job::feed_buffer::FeedBuffer;
use crate::state::job::last_page::LastPage;
use crate::state::job::writes::{Mark, Writes};

/// What the running job has done so far.
#[derive(Default)]
pub(crate) struct WriteSet {
    pub writes: Writes,
    /// The encoded replies for the client.
    pub replies: Vec<u8>,
    /// The caller's limit on replies.
    pub replies_bytes_max: usize,
    /// The type and key of each collection that got elements. They wake the jobs that block on one, as in `BLPOP`.
    pub signals: Vec<Bytes>,
    /// Channels and messages, to be sent once the writes are committed.
    pub published: Vec<(Bytes, Bytes)>,
    /// What `signals` and `published` count towards the limit on writes.
    pub told_bytes: usize,
    /// Changes of keys that clients are to be notified of.
    pub events: Vec<KeyEvent>,
    /// The job's records for the change feed.
    pub feed_buffer: FeedBuffer,
    /// Counts of what the job has deleted unasked, such as expired and evicted keys, for the metrics.
    pub deleted: Deleted,
    /// If the bucket's size is counted: for each record that the job has read, its length before the job.
    pub lengths: BTreeMap<Name, usize>,
    /// Eviction could not bring the bucket under its size limit. While it is above, operations that add data are
    /// refused.
    pub is_out_of_room: bool,
    /// The signals that the job waits for.
    pub waits: Vec<Bytes>,
    /// The keys that the job has found expired.
    pub expired: Vec<(Bytes, Traces)>,
    /// The last two heads (main records of keys) that came from the driver. An operation reads a head again when it
    /// writes it.
    pub heads: [(Name, Option<Bytes>); 2],
    /// The hashes of the last two keys whose use was counted for eviction. Reading a head again is no further use.
    pub used: [u64; 2],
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
    /// The units of work that the job has done; see `cost`. The job pauses after every `PAUSE_WORK` of them.
    pub work: usize,
    /// The value of `work` at the last pause.
    pub work_at_pause: usize,
    /// The share of `work` that went into deleting elements that were trimmed off collections.
    pub trims_work: usize,
    /// How many random numbers the job has drawn from its seed.
    pub draws: u64,
    /// In a split bucket: why the job can't continue.
    pub obstacle: Option<Obstacle>,
    /// The job is the group's own work, such as the sweep. It respects slots and locks by itself, so its accesses are
    /// not checked.
    pub is_unchecked: bool,
    /// The job has scanned a page of keys. In a split bucket its further scans queue for all slots, since a long scan
    /// would always meet some lock.
    pub has_scanned_heads: bool,
    /// The answer may be sent before the writes are committed. This and `wakes_all` and `jobs` are passed on in
    /// [`Done`](crate::Done).
    pub is_provisional: bool,
    /// All jobs that wait should run again.
    pub wakes_all: bool,
    /// Signals that belong to no key, such as those of locks and of the feed.
    pub plain_signals: Vec<Bytes>,
    /// Jobs that the sweep asks its node to run, because they may need other groups.
    pub jobs: Vec<Job>,
}

/// The state to which a failed operation rolls back. `signals`, `published`, `expired` and `events` are the lengths of
/// those lists in the `WriteSet`.
pub(crate) struct Savepoint {
    /// The position in `WriteSet::writes` after which writes are undone.
    pub mark: Mark,
    pub root: Root,
    pub replies_bytes: usize,
    pub signals: usize,
    pub published: usize,
    pub told_bytes: usize,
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
    /// What the job counts towards the limit on writes. Records count twice while the change feed is on, which logs
    /// them again.
    #[inline]
    pub(crate) fn written_bytes(&self) -> usize {
        (self.writes.bytes() << u8::from(self.feed_buffer.is_on)) + self.feed_buffer.bytes + self.told_bytes
    }

    pub(crate) fn write(&mut self, name: Name, value: Option<Bytes>) {
        self.work += cost(value.as_ref());
        self.writes.put(name, value);
    }

    pub(crate) fn signal(&mut self, signal: Bytes) {
        if self.signals.last() != Some(&signal) {
            self.told_bytes += ITEM_BYTES + signal.len();
            self.signals.push(signal);
        }
    }
}

/// The work of handling a record.
#[inline]
pub(crate) fn cost(record: Option<&Bytes>) -> usize {
    1 + record.map_or(0, Bytes::len) / 4096
}
