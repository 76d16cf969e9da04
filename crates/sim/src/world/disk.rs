//! A simulated disk with a store on it. Commits are applied and synced in the order of their requests; a crash keeps
//! what was synced and an arbitrary prefix of the rest.
//!
//! ```text
//! asked ──batch──▶ applied, in the log ──sync──▶ durable
//!                  (reads see it)       lie: believed, still only in the log
//! ```

mod cache;
mod contents;
mod reads;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use torc_core::base::id::{NodeId, Place, Token};
use torc_core::base::time::Hlc;
use torc_core::consistent::records;
use torc_core::model::bucket::{Durability, StorageClass};
use torc_core::model::causality::Record;
use torc_core::model::key::RecordKey;
use torc_core::model::storage::{
    CleanMarker, Corruption, DiskSpace, HintMemory, LogChange, Meta, ReplicaState, StoreError, StoreOp, StoreReply,
    Write,
};

use crate::rng::Rng;
use crate::world::image::{Entry, Hints, Image, Records, is_lost, lost_write, put};

/// How syncs go.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum SyncMode {
    /// Syncs make the data durable.
    Honest,
    /// Syncs report success and do nothing.
    Lying,
    /// The next sync fails.
    Failing,
    /// Syncs take this many microseconds more.
    Slow(u64),
}

#[derive(Debug)]
struct Asked {
    token: Token,
    entry: Entry,
    must_sync: bool,
}

/// One record that a batch changed.
#[derive(Clone, Debug)]
pub(crate) struct Changed {
    pub key: RecordKey,
    /// What reads gave before.
    pub before: Option<Arc<Record>>,
    /// What reads give now.
    pub after: Arc<Record>,
}

/// What applying a batch did.
#[derive(Debug, Default)]
pub(crate) struct AppliedBatch {
    /// The records that were written, in order.
    pub changed: Vec<Changed>,
    /// Records that were removed, as they were.
    pub removed: Vec<(RecordKey, Arc<Record>)>,
    /// Hints that were stored, each with the one that it replaces for the same replica.
    pub kept: Vec<Changed>,
    /// Hints that were dropped.
    pub delivered: Vec<HintMemory>,
    /// Commits that are answered now.
    pub answers: Vec<(Token, StoreReply)>,
    /// A sync must follow.
    pub must_sync: bool,
}

#[derive(Debug)]
pub(crate) struct Disk {
    /// Survives everything but a wipe.
    durable: Image,
    /// The records that the disk has reported durable, be that true or not.
    believed: Records,
    /// What reads see.
    applied: Records,
    /// Records of memory buckets.
    memory: Records,
    /// Hints (writes kept for another replica), as they were applied.
    hints: BTreeMap<(NodeId, RecordKey), HintMemory>,
    /// The hints that the disk has reported durable.
    believed_hints: Hints,
    /// The write-ahead log's entries that are applied and not yet durable.
    log: VecDeque<Entry>,
    /// How many log entries the sync in flight covers.
    syncing: usize,
    /// The commits that wait for the writer.
    asked: VecDeque<Asked>,
    /// High-water marks of the node's hybrid clock that are not durable yet, each with the number of entries before it
    /// in `log` and `asked`.
    clock_marks: VecDeque<(usize, Hlc)>,
    /// The commits that wait for the sync in flight.
    waiting: Vec<Token>,
    /// The bytes of the commits in `asked`.
    asked_bytes: usize,
    /// The bytes of the commits in `waiting`.
    waiting_bytes: usize,
    is_busy: bool,
    pub mode: SyncMode,
    /// If set, a sync takes longer the more it writes.
    pub bytes_per_second: Option<u64>,
    /// How much free space the store reports.
    pub space: DiskSpace,
    /// The file system refuses all writes, so commits wait.
    pub is_full: bool,
    /// Most records can be read without waiting.
    pub has_cache: bool,
    /// A sync has failed, so the store refuses everything until it is restarted.
    pub is_out_of_service: bool,
    /// Reads that fail without proof of damage, in percent.
    pub failing_reads: u64,
    /// A page of a scan ends after so many records, as if they were large.
    pub page_records_max: u32,
    /// The memory for the record tables of the node's leaders.
    pub table_bytes_max: u64,
    /// If set, a scrub reads so many bytes of files, and no records.
    pub file_bytes: Option<u64>,
    /// Something on it has ever been damaged.
    pub was_damaged: bool,
    /// A sync has falsely reported success, and some of what it covered is still not durable.
    pub has_lied: bool,
    damaged: BTreeSet<RecordKey>,
    /// The damaged files. For a name in the range of one, only a record in memory can be read: the disk can't even say
    /// that the name is absent.
    corrupt: Vec<Corruption>,
    /// The record that was last lent in its encoded form.
    lent: Vec<u8>,
}

impl Default for Disk {
    fn default() -> Self {
        Self {
            durable: Image::default(),
            believed: Records::new(),
            applied: Records::new(),
            memory: Records::new(),
            hints: BTreeMap::new(),
            believed_hints: Hints::new(),
            log: VecDeque::new(),
            syncing: 0,
            asked: VecDeque::new(),
            clock_marks: VecDeque::new(),
            waiting: Vec::new(),
            asked_bytes: 0,
            waiting_bytes: 0,
            is_busy: false,
            mode: SyncMode::Honest,
            file_bytes: None,
            bytes_per_second: None,
            space: DiskSpace::Enough,
            is_full: false,
            has_cache: true,
            is_out_of_service: false,
            failing_reads: 0,
            page_records_max: u32::MAX,
            table_bytes_max: 1 << 20,
            was_damaged: false,
            has_lied: false,
            damaged: BTreeSet::new(),
            corrupt: Vec::new(),
            lent: Vec::new(),
        }
    }
}

impl Disk {
    /// Queues a commit; true if the writer must be woken.
    pub(crate) fn ask(&mut self, token: Token, op: StoreOp) -> bool {
        let (entry, must_sync) = match op {
            StoreOp::Commit { writes, durability, .. } => {
                let on_disk = writes.iter().any(|write| write.class == StorageClass::Disk);
                (Entry::Writes(writes), on_disk && durability == Durability::Synced)
            }
            StoreOp::Apply(apply) => return self.ask(token, records::commit_of(&apply)),
            StoreOp::MarkLost(keys) => (Entry::Writes(keys.into_iter().map(lost_write).collect()), false),
            StoreOp::PutMeta(meta) => (Entry::Meta(meta), true),
            StoreOp::ChangeLog(mut change) => {
                change.entries = change.whole_entries().collect();
                change.to_apply.clear();
                (Entry::Log(change), true)
            }
            StoreOp::Get { .. }
            | StoreOp::Scan { .. }
            | StoreOp::Summarize(_)
            | StoreOp::HashRange(_)
            | StoreOp::GetOutline(_)
            | StoreOp::ScanFronts(_)
            | StoreOp::ScanIntact(..)
            | StoreOp::ReadLog { .. }
            | StoreOp::Scrub { .. }
            | StoreOp::Discard(_) => {
                unreachable!("a commit")
            }
        };
        self.asked_bytes += entry.bytes();
        self.asked.push_back(Asked {
            token,
            entry,
            must_sync,
        });
        !std::mem::replace(&mut self.is_busy, true)
    }

    /// Queues a high-water mark of the clock behind the queued commits. Nobody waits for it, so it is not answered.
    pub(crate) fn mark_clock(&mut self, mark: Hlc) {
        if !self.is_out_of_service {
            self.clock_marks.push_back((self.log.len() + self.asked.len(), mark));
        }
    }

    /// Applies all queued commits.
    pub(crate) fn apply_batch(&mut self) -> AppliedBatch {
        let mut batch = AppliedBatch::default();
        self.asked_bytes = 0;
        for asked in std::mem::take(&mut self.asked) {
            if self.is_out_of_service {
                batch
                    .answers
                    .push((asked.token, StoreReply::Failed(StoreError::OutOfService)));
                continue;
            }
            self.apply(&asked.entry, &mut batch);
            if asked.must_sync {
                self.waiting_bytes += asked.entry.bytes();
                batch.must_sync = true;
                self.waiting.push(asked.token);
            } else {
                batch.answers.push((asked.token, StoreReply::Done));
            }
            self.log.push_back(asked.entry);
        }
        self.syncing = self.log.len();
        self.is_busy = batch.must_sync;
        batch
    }

    /// Ends the sync in flight. Returns the answers to its commits, and whether more commits were queued meanwhile.
    pub(crate) fn finish_sync(&mut self) -> (Vec<(Token, StoreReply)>, bool) {
        let waiting = std::mem::take(&mut self.waiting);
        self.waiting_bytes = 0;
        let reply = match self.mode {
            SyncMode::Honest | SyncMode::Slow(_) => {
                self.make_durable(self.syncing);
                StoreReply::Done
            }
            SyncMode::Lying => {
                let synced: Vec<Entry> = self.log.iter().take(self.syncing).cloned().collect();
                synced.iter().for_each(|entry| self.believe(entry));
                self.has_lied = true;
                StoreReply::Done
            }
            SyncMode::Failing => {
                self.is_out_of_service = true;
                StoreReply::Failed(StoreError::OutOfService)
            }
        };
        self.syncing = 0;
        self.is_busy = !self.asked.is_empty();
        (
            waiting.into_iter().map(|token| (token, reply.clone())).collect(),
            self.is_busy,
        )
    }

    /// The periodic sync of buffered commits.
    pub(crate) fn sync_in_background(&mut self) {
        let is_honest = matches!(self.mode, SyncMode::Honest | SyncMode::Slow(_));
        if is_honest && !self.is_busy && !self.is_out_of_service {
            self.make_durable(self.log.len());
        }
    }

    /// The bytes of the commits that have no answer yet, which a real store keeps in memory.
    #[must_use]
    pub(crate) fn unanswered_bytes(&self) -> usize {
        self.asked_bytes + self.waiting_bytes
    }

    /// True if nothing is asked for or in flight.
    #[must_use]
    pub(crate) fn is_idle(&self) -> bool {
        !self.is_busy && self.asked.is_empty()
    }

    /// The process died. A prefix of the write-ahead log survives: all of it, if only the process died.
    pub(crate) fn crash(&mut self, loses_power: bool, rng: &mut Rng) {
        let kept = if loses_power {
            rng.index(self.log.len() + 1)
        } else {
            self.log.len()
        };
        self.make_durable(kept);
        self.restart();
    }

    /// Empties the disk.
    pub(crate) fn wipe(&mut self) {
        self.durable = Image::default();
        self.damaged.clear();
        self.corrupt.clear();
        self.restart();
    }

    /// A copy of what is durable.
    #[must_use]
    pub(crate) fn copy(&self) -> Image {
        self.durable.clone()
    }

    /// The disk is replaced by a copy.
    pub(crate) fn restore(&mut self, image: Image) {
        self.durable = image;
        self.damaged.clear();
        self.corrupt.clear();
        self.restart();
    }

    /// Damages one record. False if there is no such record, or if the write-ahead log is not empty.
    pub(crate) fn flip_bit(&mut self, key: &RecordKey) -> bool {
        // What is still in the log would be written again over the damage.
        if !self.log.is_empty() || !self.durable.records.contains_key(key) {
            return false;
        }
        self.was_damaged = true;
        self.damaged.insert(key.clone())
    }

    /// Damages a file that may hold every name from `first` to `last`. False if the write-ahead log is not empty, since
    /// the file's contents can't be told then.
    pub(crate) fn corrupt(&mut self, first: &RecordKey, last: &RecordKey) -> bool {
        if !self.log.is_empty() {
            return false;
        }
        let names = self.durable.records.range(first..=last).map(|entry| entry.0.clone());
        self.was_damaged = true;
        self.damaged.extend(names);
        self.corrupt.push(Corruption {
            first: first.to_bytes(),
            last: last.to_bytes(),
            file: format!("file {}", self.corrupt.len()),
        });
        true
    }

    /// Drops all records in the range of a damaged file, including newer ones in other files. Records that are only in
    /// memory stay.
    pub(crate) fn discard(&mut self, corrupt: &Corruption) {
        let in_memory: BTreeSet<RecordKey> = self
            .log
            .iter()
            .filter_map(|entry| match entry {
                Entry::Writes(writes) => Some(writes),
                Entry::Boot(_) | Entry::Meta(_) | Entry::Log(_) | Entry::Trees(_) | Entry::Marker(_) => None,
            })
            .flatten()
            .map(|write| write.key.clone())
            .collect();
        let is_outside = |key: &RecordKey| !(&corrupt.first[..]..=&corrupt.last[..]).contains(&key.as_bytes());
        self.durable.records.retain(|key, _| is_outside(key));
        self.believed.retain(|key, _| is_outside(key));
        self.applied.retain(|key, _| is_outside(key) || in_memory.contains(key));
        self.damaged.retain(is_outside);
        self.corrupt.retain(|other| other != corrupt);
    }

    /// True if something on it is damaged.
    #[must_use]
    pub(crate) fn has_damage(&self) -> bool {
        !self.damaged.is_empty() || !self.corrupt.is_empty()
    }

    /// True if the record is damaged.
    #[must_use]
    pub(crate) fn is_damaged(&self, key: &RecordKey) -> bool {
        self.damaged.contains(key)
    }

    /// What a damaged record held.
    #[must_use]
    pub(crate) fn damaged_record(&self, key: &RecordKey) -> Option<&Arc<Record>> {
        self.believed.get(key)
    }

    /// Names of all records that reads see, of disk and of memory buckets.
    #[must_use]
    pub(crate) fn all_names(&self) -> Vec<RecordKey> {
        self.applied.keys().chain(self.memory.keys()).cloned().collect()
    }

    /// Writes the beginning of the cluster group's log, before the node starts.
    pub(crate) fn begin_log(&mut self, change: LogChange) {
        self.durable.apply(&Entry::Log(Box::new(change)));
    }

    /// True if the disk has a Raft log, and so belongs to a cluster.
    #[must_use]
    pub(crate) fn has_log(&self) -> bool {
        !self.durable.logs.is_empty()
    }

    /// True if the durable state says that this host's copy of a partition is being deleted.
    #[must_use]
    pub(crate) fn is_clearing(&self, place: Place) -> bool {
        self.durable.replica_states.get(&place) == Some(&ReplicaState::Clearing)
    }

    /// True if the durable state says that this host's records of a partition wait to be replaced.
    #[must_use]
    pub(crate) fn is_outdated(&self, place: Place) -> bool {
        self.durable.replica_states.get(&place) == Some(&ReplicaState::Outdated)
    }

    /// Begins a boot, and returns what it finds. The boot's number is durable, and the marker of a clean stop is gone,
    /// before the node starts.
    pub(crate) fn boot(&mut self, nonce: u64) -> Image {
        let found = self.durable.clone();
        for entry in [
            Entry::Meta(Meta::Incarnation(found.incarnation + 1)),
            Entry::Boot(nonce),
            Entry::Marker(None),
        ] {
            self.log.push_back(entry);
        }
        // A store whose first sync fails does not open.
        if self.mode != SyncMode::Lying {
            self.make_durable(self.log.len());
        }
        found
    }

    /// Shuts the store down. A `marker` tells the next boot that nothing was lost, and is saved with the Merkle
    /// `trees`.
    pub(crate) fn stop_cleanly(&mut self, marker: Option<CleanMarker>, trees: Vec<u8>) {
        if let Some(marker) = marker {
            self.log.push_back(Entry::Trees(trees));
            self.log.push_back(Entry::Marker(Some(marker)));
        }
        // The page cache outlives the process: what a lying sync left in it is still there.
        self.make_durable(self.log.len());
        self.restart();
    }

    /// The record that a running process would read; `None` if it is absent or unreadable.
    #[must_use]
    pub(crate) fn current(&self, key: &RecordKey, class: StorageClass) -> Option<&Arc<Record>> {
        if class == StorageClass::Disk && self.is_unreadable(key) {
            return None;
        }
        self.records(class).get(key)
    }

    /// The record that the disk has reported durable, unless it is damaged.
    #[must_use]
    pub(crate) fn believed(&self, key: &RecordKey) -> Option<&Arc<Record>> {
        if self.damaged.contains(key) {
            return None;
        }
        self.believed.get(key)
    }

    /// The hints that are believed to be durable.
    #[must_use]
    pub(crate) fn believed_hints(&self) -> &Hints {
        &self.believed_hints
    }

    /// The number of hints.
    #[must_use]
    pub(crate) fn hints(&self) -> usize {
        self.hints.len()
    }

    fn records(&self, class: StorageClass) -> &Records {
        match class {
            StorageClass::Disk => &self.applied,
            StorageClass::Memory => &self.memory,
        }
    }

    fn apply(&mut self, entry: &Entry, batch: &mut AppliedBatch) {
        match entry {
            Entry::Writes(writes) => self.apply_writes(writes, batch),
            Entry::Meta(Meta::Hint(hint)) => {
                let before = self.hints.insert((hint.replica, hint.key.clone()), (**hint).clone());
                batch.kept.push(Changed {
                    key: hint.key.clone(),
                    before: before.map(|before| before.record),
                    after: Arc::clone(&hint.record),
                });
            }
            Entry::Meta(Meta::Delivered(replica, key)) => {
                let name = (*replica, key.clone());
                // Nobody should rely on what was deleted, although a crash before the next sync brings it back.
                self.believed_hints.remove(&name);
                batch.delivered.extend(self.hints.remove(&name));
            }
            Entry::Meta(
                Meta::Peer(..)
                | Meta::Incarnation(_)
                | Meta::Scrub(_)
                | Meta::ReplicaState(..)
                | Meta::Hole(..)
                | Meta::Lost(..)
                | Meta::Collected(..)
                | Meta::ClockMark(_),
            )
            | Entry::Log(_)
            | Entry::Boot(_)
            | Entry::Trees(_)
            | Entry::Marker(_) => {}
        }
    }

    fn apply_writes(&mut self, writes: &[Write], batch: &mut AppliedBatch) {
        for write in writes {
            let records = match write.class {
                StorageClass::Disk => &mut self.applied,
                StorageClass::Memory => &mut self.memory,
            };
            let before = put(records, write);
            let was_damaged = write.class == StorageClass::Disk && self.damaged.remove(&write.key);
            let before = if was_damaged { None } else { before };
            match &write.record {
                Some(after) if is_lost(after) => {
                    self.was_damaged = true;
                    self.damaged.insert(write.key.clone());
                }
                Some(after) => batch.changed.push(Changed {
                    key: write.key.clone(),
                    before,
                    after: Arc::clone(after),
                }),
                None => {
                    // Nobody should rely on what was deleted, although a crash before the next sync brings it back.
                    self.believed.remove(&write.key);
                    batch.removed.extend(before.map(|before| (write.key.clone(), before)));
                }
            }
        }
    }

    fn believe(&mut self, entry: &Entry) {
        let writes = match entry {
            Entry::Writes(writes) => writes,
            Entry::Meta(Meta::Hint(hint)) => {
                let name = (hint.replica, hint.key.clone());
                self.believed_hints.insert(name, Arc::clone(&hint.record));
                return;
            }
            Entry::Meta(Meta::Delivered(replica, key)) => {
                self.believed_hints.remove(&(*replica, key.clone()));
                return;
            }
            Entry::Meta(
                Meta::Peer(..)
                | Meta::Incarnation(_)
                | Meta::Scrub(_)
                | Meta::ReplicaState(..)
                | Meta::Hole(..)
                | Meta::Lost(..)
                | Meta::Collected(..)
                | Meta::ClockMark(_),
            )
            | Entry::Log(_)
            | Entry::Boot(_)
            | Entry::Trees(_)
            | Entry::Marker(_) => return,
        };
        for write in writes.iter().filter(|write| write.class == StorageClass::Disk) {
            put(&mut self.believed, write);
        }
    }

    fn make_durable(&mut self, entries: usize) {
        for _ in 0..entries {
            let Some(entry) = self.log.pop_front() else { break };
            self.durable.apply(&entry);
            self.believe(&entry);
        }
        while let Some(&(before, mark)) = self.clock_marks.front()
            && before <= entries
        {
            self.durable.apply(&Entry::Meta(Meta::ClockMark(mark)));
            self.clock_marks.pop_front();
        }
        for (before, _) in &mut self.clock_marks {
            *before -= entries;
        }
        self.has_lied &= !self.log.is_empty();
    }

    /// Forgets all that was in memory, so that reads see only what is durable.
    fn restart(&mut self) {
        self.log.clear();
        self.syncing = 0;
        self.asked.clear();
        self.clock_marks.clear();
        self.waiting.clear();
        self.asked_bytes = 0;
        self.waiting_bytes = 0;
        self.is_busy = false;
        self.memory.clear();
        self.applied = self.durable.records.clone();
        let lost = self.applied.iter().filter(|(_, record)| is_lost(record));
        self.damaged.extend(lost.map(|(key, _)| key.clone()));
        self.believed = self.durable.records.clone();
        self.hints = self.durable.hints.clone();
        let hints = self.hints.iter();
        self.believed_hints = hints
            .map(|(name, hint)| (name.clone(), Arc::clone(&hint.record)))
            .collect();
        self.is_out_of_service = false;
        self.has_lied = false;
        if self.mode == SyncMode::Failing {
            self.mode = SyncMode::Honest;
        }
    }
}
