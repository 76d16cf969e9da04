//! Writes and deletes heads (the keys' main records), and keeps the key count, the expiry index and the cleanup tasks
//! consistent with them. A *cleanup task* is a stored reminder for the expiry sweep to delete records that no key uses.

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::model::cleanups::{CleanupTask, Trim};
use crate::model::events::{KeyChange, KeyEvent};
use crate::model::head::Head;
use crate::model::names::{self, Name};
use crate::state::job::write_set::Traces;
use crate::state::leader::State;

impl State {
    #[inline]
    pub(crate) fn record_event(&mut self, key: &[u8], change: KeyChange, has_new_expiry: bool) {
        self.write_set.deleted.expired += u32::from(change == KeyChange::Expired);
        self.write_set.deleted.evicted += u32::from(change == KeyChange::Evicted);
        if self.context.events != 0 {
            let key = Bytes::copy_from_slice(key);
            self.write_set.events.push(KeyEvent {
                key,
                change,
                has_new_expiry,
            });
        }
    }

    /// Takes the job's signals, each once and in order. A key that no longer has the signalled type wakes nobody: the
    /// jobs that wait there would fail.
    pub(crate) fn take_signals(&mut self) -> Vec<Bytes> {
        let mut signals = std::mem::take(&mut self.write_set.signals.of_keys);
        let mut seen = BTreeSet::new();
        signals.retain(|signal| {
            let head = self
                .write_set
                .writes
                .get(&self.root.head_name(&signal[1..]))
                .flatten()
                .and_then(Head::decode);
            head.is_some_and(|head| head.kind as u8 == signal[0]) && seen.insert(signal.clone())
        });
        signals
    }

    /// The record of a head, with these revisions in place of its own.
    #[inline]
    pub(crate) fn encode_head(&mut self, head: &Head, revision: u64, renewal: Option<u64>) -> Bytes {
        let write_front = |front: &mut Vec<u8>| head.encode_front(revision, renewal, front);
        self.scratch.encode(write_front, &head.body)
    }

    /// True if `last_head_name` is the name of this key's head.
    #[inline]
    pub(crate) fn is_last_head(&self, key: &[u8]) -> bool {
        let last = &self.write_set.last_head_name;
        let is_last = last.get(8..) == Some(key) && names::generation_of(last) == self.root.generation();
        debug_assert!(
            !is_last || *last == self.root.head_name(key),
            "the salt has not changed within the job"
        );
        is_last
    }

    /// Writes a head, or deletes it for `None`.
    pub(crate) fn write_head(&mut self, key: &[u8], record: Option<Bytes>) {
        let name = if self.is_last_head(key) {
            self.scratch.copy(&self.write_set.last_head_name)
        } else {
            self.scratch.copy(&self.root.head_name(key))
        };
        self.write(name, record);
    }

    /// Writes a record, if the job may. Otherwise the job ends before its next reply.
    #[inline]
    pub(crate) fn write(&mut self, name: Name, record: Option<Bytes>) {
        if self.root.is_split {
            self.check_write(&name);
        }
        self.write_set.write(name, record);
    }

    pub(crate) fn expire(&mut self, key: Bytes, traces: Traces) {
        self.remove(&key, traces, KeyChange::Expired);
        self.write_set.expired.push((key, traces));
    }

    pub(crate) fn remove(&mut self, key: &[u8], traces: Traces, why: KeyChange) {
        self.record_event(key, why, false);
        let revision = self.revision();
        self.deletions.record(self.root.class(key), revision);
        self.root.keys = self.root.keys.saturating_sub(1);
        self.write_head(key, None);
        self.replace_traces(key, traces, Traces::default());
    }

    pub(crate) fn replace_traces(&mut self, key: &[u8], old: Traces, new: Traces) {
        self.replace_expiry(key, old.expiry_ms, new.expiry_ms);
        if let Some(id) = old.id
            && old.id != new.id
        {
            self.discard(Some(id));
        }
    }

    pub(crate) fn replace_expiry(&mut self, key: &[u8], old_ms: Option<u64>, new_ms: Option<u64>) {
        let generation = self.root.generation();
        if old_ms != new_ms {
            if let Some(at_ms) = old_ms {
                self.write_set.write(names::expiry(generation, at_ms, key), None);
            }
            if let Some(at_ms) = new_ms {
                self.write_set
                    .write(names::expiry(generation, at_ms, key), Some(Bytes::new()));
                self.sweep.on_expiry(at_ms);
            }
        }
    }

    /// Flushes: begins a later generation, which has no keys.
    pub(crate) fn flush_to(&mut self, flushes: u64, revision: u64) {
        self.end_passing_locks();
        self.deletions.any = self.deletions.any.max(revision);
        self.backlog.flushed_keys += self.root.keys;
        self.root.flushes = flushes;
        self.root.keys = 0;
        self.root.has_strays = false;
        self.root.bytes = self.counts_bytes().then_some(0);
    }

    /// Writes a cleanup task, so that the expiry sweep deletes the records under an id, or for `None` those of the
    /// whole generation.
    pub(crate) fn discard(&mut self, id: Option<u64>) {
        let cleanup = CleanupTask::new(self.root.generation(), id);
        if !self.root.has_slots() {
            let name = names::cleanup(self.root.cleanups);
            self.trims.on_cleanup_of_key(&name);
            self.write_set.write(name, Some(cleanup.encode()));
            self.root.cleanups += 1;
        } else if let Some(id) = id {
            let name = names::cleanup_at(self.root.revision, id);
            self.trims.on_cleanup_of_key(&name);
            self.on_slotted_cleanup(&name);
            // The id of a stray lies in another slot than its key.
            self.write(name, Some(cleanup.encode()));
        }
    }

    /// Tells the sweep of a bucket with slots of a new cleanup task.
    pub(crate) fn on_slotted_cleanup(&mut self, name: &Name) {
        self.sweep.on_cleanup(name);
        self.backlog.cleanups += 1;
    }

    pub(crate) fn record_trim(&mut self, trim: Trim) -> Name {
        let name = if self.root.has_slots() {
            let name = names::trim_cleanup_at(self.root.revision, trim.id);
            self.on_slotted_cleanup(&name);
            name
        } else {
            self.root.cleanups += 1;
            names::cleanup(self.root.cleanups - 1)
        };
        self.write_set.write(name.clone(), Some(trim.encode()));
        name
    }
}
