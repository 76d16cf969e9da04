//! A database's in-memory state: what lasts for a leader's term, and a draft for each job.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use bytes::Bytes;

use crate::eviction::Uses;
use crate::expiry::sweep::{Note, Progress};
use crate::expiry::trims::Trims;
use crate::model::events::{Deleted, KeyChange, KeyEvent};
use crate::model::head::Head;
use crate::model::job::Job;
use crate::model::limits::ITEM_BYTES;
use crate::model::names::{self, Name};
use crate::model::root::Root;
use crate::model::step::Moment;
use crate::state::access::{Obstacle, Scope};
use crate::state::background::backlog::Backlog;
use crate::state::feed::Fed;
use crate::state::job::last_page::LastPage;
use crate::state::job::writes::{Mark, Writes};
use crate::tx::changed_keys::Changed;
use crate::tx::size::Count;
use crate::tx::statistics::Expiring;
use crate::tx::watch::Deletions;

#[derive(Default)]
pub(crate) struct State {
    pub root: Root,
    /// The root before this job; `None` until it has been read.
    pub stored_root: Option<Root>,
    pub deletions: Deletions,
    pub sweep: Progress,
    pub trims: Trims,
    pub backlog: Backlog,
    pub expiring: Option<Expiring>,
    pub count: Option<Count>,
    pub estimated_bytes: u64,
    pub uses: Uses,
    pub changed: Option<Changed>,
    /// The topic that the sweep trims next, and when it has begun to rest, or 0.
    pub trimming: (u64, u64),
    pub memos: Vec<Rc<dyn Any>>,
    pub scope: Scope,
    pub moment: Moment,
    pub draft: Draft,
}

/// What the running job has done so far.
#[derive(Default)]
pub(crate) struct Draft {
    pub writes: Writes,
    pub replies: Vec<u8>,
    /// The caller's limit.
    pub replies_bytes_max: usize,
    pub signals: Vec<Bytes>,
    pub published: Vec<(Bytes, Bytes)>,
    /// The weight of `signals` and `published`.
    pub told_bytes: usize,
    pub events: Vec<KeyEvent>,
    pub fed: Fed,
    pub deleted: Deleted,
    /// In a bucket with a size: the lengths of the records that it has found.
    pub lengths: BTreeMap<Name, usize>,
    pub is_out_of_room: bool,
    /// The signals that the job waits for.
    pub waits: Vec<Bytes>,
    /// The keys that it has found expired.
    pub expired: Vec<(Bytes, Traces)>,
    /// The last two heads that came from the driver. An operation reads a head again when it writes it.
    pub heads: [(Name, Option<Bytes>); 2],
    pub last_page: LastPage,
    /// Where an abort goes back to.
    pub fallback: Option<Savepoint>,
    /// The revision of the running operation, once it has needed one.
    pub revision: Option<u64>,
    pub may_write: bool,
    /// The job is known not to have run before.
    pub is_new: bool,
    /// How many operations are running: 2 for one that a script calls.
    pub depth: usize,
    pub held_bytes: usize,
    pub work: usize,
    pub work_at_pause: usize,
    /// The share of `work` that went into the sweep of trims.
    pub trims_work: usize,
    pub draws: u64,
    /// In a split bucket: why it can't go on.
    pub obstacle: Option<Obstacle>,
    /// It is the group's own work, which minds slots and locks by itself.
    pub is_unchecked: bool,
    pub has_scanned_heads: bool,
    /// See [`Done`](crate::Done).
    pub is_provisional: bool,
    pub wakes_all: bool,
    /// Signals that stand for no key.
    pub plain_signals: Vec<Bytes>,
    pub jobs: Vec<Job>,
}

pub(crate) struct Savepoint {
    pub mark: Mark,
    pub root: Root,
    replies_bytes: usize,
    signals: usize,
    published: usize,
    told_bytes: usize,
    expired: usize,
    events: usize,
    deleted: Deleted,
}

/// What belongs to a key outside its head.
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

impl Draft {
    #[inline]
    pub(crate) fn written_bytes(&self) -> usize {
        (self.writes.bytes() << u8::from(self.fed.is_on)) + self.fed.bytes + self.told_bytes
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

impl State {
    pub(crate) fn revision(&mut self) -> u64 {
        *self.draft.revision.get_or_insert_with(|| {
            self.root.revision += 1;
            self.root.revision
        })
    }

    pub(crate) fn savepoint(&mut self) -> Savepoint {
        let draft = &mut self.draft;
        Savepoint {
            mark: draft.writes.mark(),
            root: self.root,
            replies_bytes: draft.replies.len(),
            signals: draft.signals.len(),
            published: draft.published.len(),
            told_bytes: draft.told_bytes,
            expired: draft.expired.len(),
            events: draft.events.len(),
            deleted: draft.deleted,
        }
    }

    pub(crate) fn close(&mut self, savepoint: Savepoint, is_kept: bool) {
        if is_kept {
            self.keep(savepoint)
        } else {
            self.refuse(savepoint)
        }
    }

    fn keep(&mut self, savepoint: Savepoint) {
        self.draft.writes.keep(savepoint.mark);
    }

    /// Takes a refused operation back. Its error may show that a key has expired, so such keys stay deleted: the next
    /// leader's time may be a little earlier.
    fn refuse(&mut self, savepoint: Savepoint) {
        let expired = self.draft.expired.split_off(savepoint.expired);
        self.undo(savepoint);
        for (key, traces) in expired {
            self.expire(key, traces);
        }
    }

    /// An abort will keep all that the job has done up to here.
    pub(crate) fn settle(&mut self) {
        if self.draft.obstacle.is_some() {
            return;
        }
        self.keep_all();
        self.draft.fallback = Some(self.savepoint());
    }

    /// The same for a job that is over.
    #[inline]
    pub(crate) fn keep_all(&mut self) {
        if let Some(fallback) = self.draft.fallback.take() {
            if self.draft.fed.is_on {
                self.feed_since(&fallback);
            }
            self.keep(fallback);
        }
    }

    /// New revisions are above this.
    pub(crate) fn revision_min(&self) -> u64 {
        self.moment.revision_min + self.root.restored.revision_min
    }

    /// Forgets all that it knew of the records: they are those of this root now.
    pub(crate) fn begin_anew(&mut self, root: Root) {
        let mut moment = self.moment;
        moment.time_ms = moment.time_ms.wrapping_add(root.restored.time_shift_ms);
        *self = Self {
            root,
            stored_root: self.stored_root,
            moment,
            scope: std::mem::take(&mut self.scope),
            draft: std::mem::take(&mut self.draft),
            ..Self::default()
        };
        self.deletions.any = root.revision;
    }

    /// Takes back all that is not settled.
    pub(crate) fn abort(&mut self) {
        let fallback = self.draft.fallback.take().unwrap_or_else(|| self.savepoint());
        self.draft.replies.truncate(fallback.replies_bytes);
        self.draft.replies.shrink_to_fit();
        self.undo(fallback);
    }

    fn undo(&mut self, savepoint: Savepoint) {
        // Revisions are not taken back, because `deletions` may name them.
        self.root = Root {
            revision: self.root.revision,
            ..savepoint.root
        };
        let draft = &mut self.draft;
        draft.writes.undo(savepoint.mark);
        draft.signals.truncate(savepoint.signals);
        draft.published.truncate(savepoint.published);
        draft.told_bytes = savepoint.told_bytes;
        draft.events.truncate(savepoint.events);
        draft.deleted = savepoint.deleted;
        draft.waits.clear();
    }

    /// The job's signals, each once and in order. A key that has lost its type again wakes nobody: the jobs that wait
    /// there would fail.
    pub(crate) fn take_signals(&mut self) -> Vec<Bytes> {
        let (mut signals, mut seen) = (std::mem::take(&mut self.draft.signals), BTreeSet::new());
        signals.retain(|signal| {
            let head = self
                .draft
                .writes
                .get(&self.root.head_name(&signal[1..]))
                .flatten()
                .and_then(Head::decode);
            head.is_some_and(|head| head.kind as u8 == signal[0]) && seen.insert(signal.clone())
        });
        signals
    }

    /// `None` deletes the head. The operation has mostly just read it, and then its name needs no allocation.
    pub(crate) fn write_head(&mut self, key: &[u8], record: Option<Bytes>) {
        let (name, last_read) = (self.root.head_name(key), &self.draft.heads[0].0);
        let name = if name[..] == last_read[..] {
            last_read.clone()
        } else {
            Bytes::copy_from_slice(&name)
        };
        self.write(name, record);
    }

    /// Writes a record, if the job may. Otherwise the job ends before its next reply.
    #[inline]
    pub(crate) fn write(&mut self, name: Name, record: Option<Bytes>) {
        if self.root.is_split {
            self.check_write(&name);
        }
        self.draft.write(name, record);
    }

    pub(crate) fn expire(&mut self, key: Bytes, traces: Traces) {
        self.remove(&key, traces, KeyChange::Expired);
        self.draft.expired.push((key, traces));
    }

    pub(crate) fn remove(&mut self, key: &[u8], traces: Traces, why: KeyChange) {
        self.note_event(key, why, false);
        let revision = self.revision();
        self.deletions.note(self.root.class(key), revision);
        self.root.keys = self.root.keys.saturating_sub(1);
        self.write_head(key, None);
        self.replace_traces(key, traces, Traces::default());
    }

    pub(crate) fn replace_traces(&mut self, key: &[u8], old: Traces, new: Traces) {
        self.replace_expiry(key, old.expiry_ms, new.expiry_ms);
        if let Some(id) = old.id.filter(|_| old.id != new.id) {
            self.discard(Some(id));
        }
    }

    pub(crate) fn replace_expiry(&mut self, key: &[u8], old_ms: Option<u64>, new_ms: Option<u64>) {
        let generation = self.root.generation();
        if old_ms != new_ms {
            if let Some(at_ms) = old_ms {
                self.draft.write(names::expiry(generation, at_ms, key), None);
            }
            if let Some(at_ms) = new_ms {
                self.draft
                    .write(names::expiry(generation, at_ms, key), Some(Bytes::new()));
                self.sweep.on_expiry(at_ms);
            }
        }
    }

    /// Begins a later generation, without keys.
    pub(crate) fn flush_to(&mut self, flushes: u64, revision: u64) {
        self.end_passing_locks();
        self.deletions.any = self.deletions.any.max(revision);
        self.backlog.flushed_keys += self.root.keys;
        (self.root.flushes, self.root.keys) = (flushes, 0);
        self.root.bytes = self.counts_bytes().then_some(0);
    }

    /// Leaves the records under an id to the expiry sweep, or those of the whole generation.
    pub(crate) fn discard(&mut self, id: Option<u64>) {
        let note = Note::new(self.root.generation(), id);
        if !self.root.is_split {
            let name = names::note(self.root.notes);
            self.trims.on_note_of_key(&name);
            self.draft.write(name, Some(note.encode()));
            self.root.notes += 1;
        } else if let Some(id) = id {
            let name = names::note_at(self.root.revision, id);
            self.trims.on_note_of_key(&name);
            self.on_slotted_note(&name);
            self.draft.write(name, Some(note.encode()));
        }
    }

    /// Tells the sweep of a split bucket of a new note.
    pub(crate) fn on_slotted_note(&mut self, name: &Name) {
        self.sweep.on_note(name);
        self.backlog.notes += 1;
    }
}
