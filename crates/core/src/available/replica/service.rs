//! The replica's state machine: every read and write of this node's own records, for local operations and peers alike.
//! It keeps two invariants: whatever it answers is durable, and a write works on the latest state, durable or not. A
//! *job* is one such read or write. To *stamp* a write is to give it its dot or timestamp. A *place* is one partition
//! of one bucket. A *clear* (FLUSHDB) hides all records of a partition up to a clock reading.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use smallvec::SmallVec;

use crate::available::apply;
use crate::available::full_disk;
use crate::available::observed_removes::add_heads;
use crate::available::replica::Asker;
use crate::available::replica::backpressure::StampWait;
use crate::available::replica::clears::{Cleared, above_clear};
use crate::available::replica::commits::{Commit, shared_kind};
use crate::available::replica::field_counts::FieldScans;
use crate::available::replica::held::{CommitId, Current, HeldRecords, JobId};
use crate::available::replica::reads::ReadJob;
use crate::available::replica::writes::{
    Purpose, WriteJob, answer_write, base_of, is_cleared_out, is_in_time, is_stray, may_have_held_dots, meets_outdated,
    replaces_lost, sent_timestamp, skipped_hint,
};
use crate::base::id::{Place, Token};
use crate::base::map::{FastMap, tighten};
use crate::base::mutants::{Mutant, active};
use crate::base::time::{Hlc, Time};
use crate::cluster::ring::Partitions;
use crate::model::bucket::{Durability, StorageClass};
use crate::model::causality::{LwwRecord, Record, Timestamp, codec};
use crate::model::key::RecordKey;
use crate::model::storage::{CachedRecords, Kept, Space, StoreError, StoreOp, StoreReply, Uncached, Write};
use crate::protocol::message::{Attempt, WriteResult};
use crate::site::backlog::{Account, JOB_BYTES, bytes_of};
use crate::site::change::{Change, Changed};
use crate::site::event::Event;
use crate::site::merkle::trees::Delta;
use crate::site::{Site, is_of_a_write};

/// What an outstanding request to the store is for.
#[derive(Debug)]
pub(super) enum Awaited {
    /// A record that a write needs.
    Load(RecordKey),
    ReadRecord(JobId, RecordKey),
    ReadPage(JobId),
    Commit(Commit),
    /// A page of the search for a place's highest clock, which a clear needs.
    ClockScan(Place),
    /// A page of the count of the fields under this head.
    FieldPage(RecordKey),
}

#[derive(Debug)]
pub(super) enum ReplicaJob {
    Read(ReadJob),
    Write(WriteJob),
}

#[derive(Debug, Default)]
pub(crate) struct LocalReplica {
    pub(super) held: HeldRecords,
    pub(super) awaited: FastMap<Token, Awaited>,
    pub(super) jobs: FastMap<JobId, ReplicaJob>,
    pub(super) next_job: JobId,
    pub(super) last_commit: CommitId,
    /// Commits that are not answered. It is a set because answers come out of order: commits of buffered buckets are
    /// answered before older ones of synced buckets are durable.
    pub(super) unanswered: BTreeSet<CommitId>,
    /// Jobs that wait for a commit to become durable.
    pub(super) waiting_for_commit: BTreeMap<CommitId, SmallVec<JobId, 1>>,
    /// Writes that wait for the backlog to drain before they are stamped, in arrival order.
    pub(super) unstamped: BTreeMap<JobId, WriteJob>,
    /// No waiting write times out before this.
    pub(super) unstamped_due: Option<Time>,
    /// The clear of each partition of each `lww` bucket.
    pub(super) cleared: Cleared,
    /// For each place being *rebuilt* (copied from other replicas), how many pages are not durable yet.
    pub(super) merging: BTreeMap<Place, usize>,
    /// Places that must be pulled again: a record of their rebuild could not be merged, or replaced a damaged one.
    pub(super) missed: BTreeSet<Place>,
    pub(super) field_scans: FieldScans,
}

impl LocalReplica {
    /// A replica with the clears found on disk.
    #[must_use]
    pub(crate) fn new(cleared: &[(RecordKey, Hlc)], partitions: Partitions) -> Self {
        Self {
            cleared: Cleared::new(cleared, partitions),
            ..Self::default()
        }
    }

    /// Merges records from another replica or from a local operation's write-back.
    pub(crate) fn merge(
        &mut self,
        asker: Option<Asker>,
        mut records: Vec<(RecordKey, Arc<Record>)>,
        space: Space,
        site: &mut Site,
        cache: &mut dyn CachedRecords,
    ) {
        // Attempt number 0 marks the writes of anti-entropy and hints. No quorum counts them, so records that would
        // undo a removal by tombstone GC can be left out.
        if asker.is_some_and(|asker| asker.attempt == 0) {
            site.collected.drop_from(&mut records);
        }
        let is_put = asker.is_some_and(|asker| is_of_a_write(asker.attempt));
        let change = if is_put { Change::TakePut } else { Change::Merge };
        let changes = records.into_iter().map(|(key, record)| (key, change(record))).collect();
        let purpose = if asker.is_some() {
            Purpose::Merge
        } else {
            Purpose::Repair
        };
        let id = self.new_job_id();
        self.begin(id, WriteJob::new(asker, purpose, changes, space), site, cache);
    }

    /// True if a read or write of the record is under way here: what the store shows of it may not be all.
    #[must_use]
    pub(crate) fn is_busy_with(&self, key: &RecordKey) -> bool {
        self.held.find(key).is_some()
    }

    /// Makes changes for a local operation: tells it what was stamped as soon as that is known, and again when durable.
    pub(crate) fn change(
        &mut self,
        attempt: Attempt,
        changes: Vec<(RecordKey, Change)>,
        space: Space,
        deadline: Time,
        site: &mut Site,
        cache: &mut dyn CachedRecords,
    ) {
        let asker = Asker::new(site.id, attempt);
        let mut job = WriteJob::new(Some(asker), Purpose::Stamp, changes, space);
        job.stamp_wait = StampWait::of(site.now.time, deadline);
        let id = self.new_job_id();
        self.begin(id, job, site, cache);
    }

    /// Handles a store reply; returns it if it is not for the replica.
    pub(crate) fn on_stored(&mut self, token: Token, reply: StoreReply, site: &mut Site) -> Option<StoreReply> {
        let Some(awaited) = self.awaited.remove(&token) else {
            return Some(reply);
        };
        match awaited {
            Awaited::Load(key) => self.on_loaded(&key, reply, site),
            Awaited::ReadRecord(id, key) => self.on_record(id, key, reply, site),
            Awaited::ReadPage(id) => {
                if reply == StoreReply::Failed(StoreError::Damaged) {
                    site.damage.record_somewhere();
                    if self.read_past_block(id, site) {
                        return None;
                    }
                }
                let page = match reply {
                    StoreReply::Page(page) => Some(page),
                    StoreReply::Record(_)
                    | StoreReply::Done
                    | StoreReply::Entries(_)
                    | StoreReply::Scrubbed(_)
                    | StoreReply::Failed(_) => None,
                };
                self.on_page(id, page, site);
            }
            Awaited::Commit(commit) => self.on_committed(commit, &reply, site),
            Awaited::ClockScan(place) => self.on_clock_scan_page(place, reply, site),
            Awaited::FieldPage(head) => self.on_field_page(&head, token, reply, site),
        }
        self.stamp_waiting(site);
        None
    }

    /// Jobs and held records: zero on an idle node.
    #[must_use]
    pub(crate) fn in_flight(&self) -> usize {
        self.jobs.len() + self.held.len() + self.awaited.len() + self.waiting_for_commit.len() + self.unstamped.len()
    }

    /// Shrinks the maps after a burst, with [`tighten`].
    pub(crate) fn tighten(&mut self) {
        self.held.tighten();
        tighten(&mut self.awaited);
        tighten(&mut self.jobs);
    }

    pub(super) fn new_job_id(&mut self) -> JobId {
        self.next_job += 1;
        self.next_job
    }

    /// Begins a write of background work, for which nobody waits.
    pub(super) fn write(&mut self, purpose: Purpose, changes: Vec<(RecordKey, Change)>, site: &mut Site) {
        let id = self.new_job_id();
        let job = WriteJob::new(None, purpose, changes, Space::NotNeeded);
        self.begin(id, job, site, &mut Uncached);
    }

    /// Checks a write, and loads its records.
    pub(super) fn begin(&mut self, id: JobId, mut job: WriteJob, site: &mut Site, cache: &mut dyn CachedRecords) {
        let asker = job.asker;
        let purpose = job.purpose;
        let changes = &job.changes;
        if let Some(asker) = asker.filter(|asker| !is_in_time(*asker, changes, site)) {
            return asker.refuse(site);
        }
        if is_stray(purpose, changes, site) {
            return self.drop_stray(purpose, changes, site);
        }
        let is_closed =
            site.out_of_service || is_cleared_out(purpose, changes, site) || meets_outdated(purpose, changes, site);
        if is_closed || full_disk::refuses_write(job.space, site) {
            let full = !is_closed;
            let result = if full {
                WriteResult::DiskFull
            } else {
                WriteResult::Failed
            };
            if purpose == Purpose::Rebuild
                && let Some((key, _)) = changes.first()
            {
                self.missed.insert(site.routing.place_of(key));
                self.end_merge(key, site);
            }
            answer_write(asker, result, site);
            return;
        }
        if !self.may_begin(id, purpose, site) {
            return self.push_back(id, job, site);
        }
        add_heads(&mut job.changes, site);
        for (key, _) in &job.changes {
            job.held.push(key.clone());
            job.loading += u32::from(!self.hold_for(id, key, site, cache));
        }
        if job.loading == 0 {
            return self.perform(id, job, site);
        }
        let account = match purpose.account() {
            Account::Copied => Account::Copied,
            _ => Account::Loading,
        };
        let bytes = job
            .changes
            .iter()
            .map(|(key, change)| bytes_of(key, None) + change.weight());
        job.charge = Some(site.backlog.charge(account, JOB_BYTES + bytes.sum::<usize>()));
        self.jobs.insert(id, ReplicaJob::Write(job));
    }

    /// Holds a record for a job. False if the job has to wait until it is loaded.
    fn hold_for(&mut self, id: JobId, key: &RecordKey, site: &mut Site, cache: &mut dyn CachedRecords) -> bool {
        let held = self.held.hold(key);
        if held.users == 1 {
            let class = site.class_of(key.bucket());
            let kept = cache.kept(key, class);
            if let Some(None) = kept {
                held.current = Current::Known(None);
            } else if let Some(Some(Kept::Encoded(stored))) = kept
                && let Some(record) = codec::decode_kept(stored)
            {
                held.current = Current::Known(Some(Arc::new(record)));
                let is_in_tree = site.trees.group(key.bucket()).is_some();
                held.loaded_hash = is_in_tree.then(|| site.trees.hash_of(key, Some(Kept::Encoded(stored))));
            } else if let Some(record) = cache.at_hand(key, class) {
                held.current = Current::Known(record.cloned());
            } else {
                let token = site.ask_store(StoreOp::Get {
                    key: key.clone(),
                    class,
                });
                self.awaited.insert(token, Awaited::Load(key.clone()));
            }
        }
        let is_loading = matches!(held.current, Current::Loading);
        if is_loading {
            held.waiting.push(id);
        }
        !is_loading
    }

    fn on_loaded(&mut self, key: &RecordKey, reply: StoreReply, site: &mut Site) {
        let Some(held) = self.held.find_mut(key) else { return };
        held.current = match reply {
            StoreReply::Record(record) => Current::Known(record),
            StoreReply::Failed(StoreError::Damaged) if active(Mutant::DamagedIsAbsent) => Current::Known(None),
            StoreReply::Failed(StoreError::Unreadable) if active(Mutant::UnreadableIsAbsent) => Current::Known(None),
            StoreReply::Failed(StoreError::Damaged) => {
                site.record_damage(key);
                Current::Damaged
            }
            StoreReply::Failed(_)
            | StoreReply::Page(_)
            | StoreReply::Done
            | StoreReply::Entries(_)
            | StoreReply::Scrubbed(_) => Current::Unreadable,
        };
        for id in std::mem::take(&mut held.waiting) {
            let Some(ReplicaJob::Write(job)) = self.jobs.get_mut(&id) else {
                continue;
            };
            job.loading -= 1;
            if job.loading == 0
                && let Some(ReplicaJob::Write(mut job)) = self.jobs.remove(&id)
            {
                // The ring may have changed meanwhile, and other nodes rely on no write of the old ring landing after
                // that.
                let is_late = |asker: &Asker| !is_in_time(*asker, &job.changes, site) && !active(Mutant::CheckedOnce);
                match job.asker.filter(is_late) {
                    Some(asker) => {
                        self.complete(job, true, site);
                        asker.refuse(site);
                    }
                    None if meets_outdated(job.purpose, &job.changes, site) => {
                        job.result = WriteResult::Failed;
                        self.complete(job, false, site);
                    }
                    None if is_stray(job.purpose, &job.changes, site) => self.complete(job, true, site),
                    None if self.may_commit(id, job.purpose, site) => self.perform(id, job, site),
                    None => {
                        job.held.drain(..).for_each(|key| self.held.release(&key));
                        job.charge = None;
                        self.push_back(id, job, site);
                    }
                }
            }
        }
    }

    /// All records are loaded: change them, commit what changed, and answer when all of it is durable.
    fn perform(&mut self, id: JobId, mut job: WriteJob, site: &mut Site) {
        let shared = shared_kind(&job, site);
        let commit = self.next_commit(shared, site);
        let mut writes = SmallVec::<Write, 2>::with_capacity(job.changes.len());
        let mut deltas: SmallVec<Delta, 1> = SmallVec::new();
        let mut durability = Durability::Buffered;
        let mut wait_for = 0;
        let mut results = Vec::with_capacity(if job.purpose == Purpose::Stamp {
            job.changes.len()
        } else {
            0
        });
        let mut lost_dots = false;
        if job.purpose == Purpose::Stamp && !self.can_stamp(&job.changes, site) {
            self.refuse_to_stamp(job, site);
            return;
        }
        // The last head among the changes that names writers.
        let mut head: Option<(RecordKey, Arc<Record>)> = None;
        for (key, change) in std::mem::take(&mut job.changes) {
            let Some(held) = self.held.find_mut(&key) else { continue };
            let is_damaged = matches!(held.current, Current::Damaged);
            let is_obsolete = is_damaged
                && job.purpose == Purpose::Gc
                && site.replica_states.clearing().contains(&site.routing.place_of(&key));
            let current = match &held.current {
                Current::Known(record) => record.clone(),
                Current::Damaged if matches!(change, Change::Note(_)) => continue,
                Current::Damaged if is_obsolete || job.purpose == Purpose::Repair => None,
                Current::Damaged if job.purpose == Purpose::Rebuild => {
                    // The record may have held what an earlier source sent, or what was written since that was read.
                    if !active(Mutant::RebuildForgetsDamage) {
                        self.missed.insert(site.routing.place_of(&key));
                    }
                    None
                }
                Current::Damaged if replaces_lost(job.purpose, &key, site) => {
                    site.record_lost(&key);
                    site.damage.forget(&key);
                    None
                }
                Current::Damaged | Current::Loading | Current::Unreadable => {
                    if job.purpose == Purpose::Rebuild {
                        self.missed.insert(site.routing.place_of(&key));
                    }
                    job.result = WriteResult::Failed;
                    continue;
                }
            };
            lost_dots |= is_damaged && may_have_held_dots(&key, site);
            let sent = sent_timestamp(&change);
            let cleared_at = self.cleared.at(&key);
            let change = skipped_hint(&job, &key, current.as_ref(), site).unwrap_or(change);
            let change = above_clear(&key, change, cleared_at);
            let changed = if is_obsolete {
                site.record_cleaned_up(&key);
                Changed::Removed
            } else {
                let own_head = head.as_ref().filter(|(name, _)| name.as_bytes() == key.group());
                let own_head = own_head.and_then(|(_, record)| record.as_lww());
                let base = base_of((&key, &change), current.as_ref(), site);
                apply::apply(&key, change, base, own_head, site)
            };
            if let Some(record) = changed
                .record()
                .filter(|it| it.as_lww().is_some_and(|it| !it.writers().is_empty()))
            {
                head = Some((key.clone(), Arc::clone(record)));
            }
            match &changed {
                Changed::New { record, .. } => {
                    self.cleared.track_record(&key, record);
                    site.stats.repaired_records += u64::from(is_damaged && job.purpose != Purpose::Stamp);
                    let old = (!is_damaged).then_some(current.as_deref());
                    deltas.extend(match held.loaded_hash.take() {
                        Some(hash) => site.trees.delta_after(&key, Some(hash), Some(record)),
                        None => site.trees.delta(&key, old, Some(record)),
                    });
                    site.field_counts.on_write(&key, old, Some(record), commit);
                    if !site.census.is_idle() {
                        let place = site.routing.place_of(&key);
                        let change = [old.flatten(), Some(&**record)];
                        site.census.on_write(place, &key, change, cleared_at, site.now.wall);
                    }
                    held.current = Current::Known(Some(Arc::clone(record)));
                    held.last_commit = commit;
                    let bucket = site.bucket(key.bucket());
                    if bucket
                        .as_ref()
                        .is_some_and(|bucket| bucket.durability == Durability::Synced)
                    {
                        durability = Durability::Synced;
                    }
                    let class = bucket.map_or(StorageClass::Disk, |bucket| bucket.storage);
                    writes.push(Write {
                        key: key.clone(),
                        record: Some(Arc::clone(record)),
                        class,
                    });
                    self.record_winner(&mut job, (&key, record), sent, commit);
                }
                // A record that other jobs still hold may have come from a file discarded since, and so be gone from
                // the disk.
                Changed::Unchanged {
                    record: Some(record), ..
                } if job.purpose == Purpose::Rebuild && held.users > 1 && held.last_commit == 0 => {
                    held.last_commit = commit;
                    let bucket = site.bucket(key.bucket());
                    durability = Durability::Synced;
                    writes.push(Write {
                        key: key.clone(),
                        record: Some(Arc::clone(record)),
                        class: bucket.map_or(StorageClass::Disk, |bucket| bucket.storage),
                    });
                }
                Changed::Unchanged { record, .. } => {
                    wait_for = wait_for.max(held.last_commit);
                    if let Some(record) = record {
                        self.record_winner(&mut job, (&key, record), sent, commit);
                    }
                }
                Changed::Removed => {
                    let old = current.as_deref();
                    deltas.extend(site.trees.delta(&key, (!is_damaged).then_some(old), None));
                    site.field_counts
                        .on_write(&key, (!is_damaged).then_some(old), None, commit);
                    held.loaded_hash = None;
                    if let Some(old) = old {
                        site.stamper.record_collected(old);
                    }
                    site.stats.collected_records += 1;
                    if key.is_partition_head() {
                        self.cleared.forget(&key);
                    }
                    held.current = Current::Known(None);
                    held.last_commit = commit;
                    durability = Durability::Synced;
                    writes.push(Write {
                        class: site.class_of(key.bucket()),
                        key: key.clone(),
                        record: None,
                    });
                }
                Changed::Refused(_) | Changed::Passed(_) | Changed::NotHere => job.result = WriteResult::Failed,
            }
            if job.purpose == Purpose::Stamp {
                results.push((key, changed));
            }
        }
        if lost_dots {
            // The damaged record may have held a dot that never left this node. No dot may be stamped twice, so the
            // node begins a new actor epoch: a new identity for its dots.
            site.new_actor_epoch("a damaged record was replaced");
        }
        let refused = results.iter().any(|result| matches!(result.1, Changed::Refused(_)));
        if job.purpose == Purpose::Stamp
            && let Some(asker) = job.asker
        {
            site.notify(asker.op, Event::Changed(results));
        }
        if matches!(job.result, WriteResult::Done { .. }) {
            job.result = WriteResult::Done { winner: job.winner };
        }
        if writes.is_empty() {
            if self.unanswered.contains(&wait_for) {
                let names: usize = job.held.iter().map(|key| bytes_of(key, None)).sum();
                job.charge = Some(site.backlog.charge(job.purpose.account(), JOB_BYTES + names));
                self.waiting_for_commit.entry(wait_for).or_default().push(id);
                self.jobs.insert(id, ReplicaJob::Write(job));
            } else {
                self.complete(job, refused, site);
            }
            return;
        }
        site.trees.on_asked(commit, deltas);
        match shared {
            Some(kind) => self.share_commit(job, writes, kind, site),
            None => self.commit(job, writes.into_vec(), durability, site),
        }
    }

    fn record_winner(
        &mut self,
        job: &mut WriteJob,
        (key, record): (&RecordKey, &Record),
        sent: Option<Timestamp>,
        commit: CommitId,
    ) {
        let Some(lww) = record.as_lww() else { return };
        if key.is_partition_head() {
            self.cleared.record_head(key, lww.cleared_at, commit);
            return;
        }
        job.winner = job.winner.max(sent.and_then(|sent| self.winner_over(sent, key, lww)));
    }

    /// The greatest timestamp that beats one that was sent, given the record with that merged in.
    fn winner_over(&self, sent: Timestamp, key: &RecordKey, merged: &LwwRecord) -> Option<Timestamp> {
        // The partition's clear hides the write, although the clear may have been acknowledged before the write began.
        let cleared_at = self.cleared.at(key);
        let clear = (sent.hlc <= cleared_at && sent != Timestamp::ZERO).then_some(Timestamp {
            hlc: cleared_at,
            dot: Timestamp::ZERO.dot,
        });
        let held = if active(Mutant::ShareDefeatsReset) {
            merged.timestamp
        } else {
            merged.last_write()
        };
        clear.max(Some(held).filter(|held| *held > sent))
    }

    pub(super) fn complete(&mut self, job: WriteJob, refused: bool, site: &mut Site) {
        for key in &job.held {
            self.held.release(key);
        }
        if job.purpose == Purpose::Rebuild
            && let Some(key) = job.held.first()
        {
            self.end_merge(key, site);
        }
        // The asker of a refused write is told separately, with the reason.
        if !refused {
            answer_write(job.asker, job.result, site);
        }
    }
}
