//! Replica reads, which return only durable state. A read that meets a commit in flight takes the state of that moment
//! and answers once it is durable: whatever was shown must survive a crash. A *clear* (FLUSHDB) hides all records of a
//! partition up to a clock reading. A *place* is one partition of one bucket.

use std::sync::Arc;

use crate::available::replica::Asker;
use crate::available::replica::held::{CommitId, Current, Held, JobId};
use crate::available::replica::service::{Awaited, LocalReplica, ReplicaJob};
use crate::available::replica::summaries::summarize;
use crate::base::limits::{PAGE_BYTES_MAX, STEP_RECORDS_MAX};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Hlc;
use crate::model::causality::Record;
use crate::model::key::RecordKey;
use crate::model::read::{AnswerLimit, ReadWant};
use crate::model::storage::{CachedRecords, Direction, PageSize, Range, ScanPage, StoreError, StoreOp, StoreReply};
use crate::model::summary::{Detail, Summarize};
use crate::protocol::message::{ReadAnswer, Refusal};
use crate::site::Site;
use crate::site::backlog::{Account, Charge, JOB_BYTES, bytes_of};

/// A read that waits for the store or for commits.
#[derive(Debug)]
pub(crate) struct ReadJob {
    pub asker: Asker,
    /// What is known so far.
    pub answer: ReadAnswer,
    /// Records, pages and commits still awaited.
    pub awaited: u32,
    /// The store failed, so the whole read is refused.
    pub failed: bool,
    /// The partition moved while the store was reading: the asker must ask the new replicas.
    pub is_late: bool,
    /// For a range: records without a clock above this are left out.
    pub above: Hlc,
    /// The range, if the asker wants its *summary*: a digest of its records, perhaps with their keys or count.
    pub summarized: Option<Range>,
    /// The range that the read scans, if the replica was complete there when it began.
    scanned: Option<Range>,
    /// The scan that is under way, if it may meet a [kept block](super::kept_blocks).
    pub first_try: Option<Box<(Range, PageSize)>>,
    pub limit: AnswerLimit,
    /// Accounts for the memory that the read holds, except for records that writes hold too.
    pub charge: Charge,
}

impl ReadJob {
    #[must_use]
    pub(crate) fn new(asker: Asker, limit: AnswerLimit, charge: Charge) -> Self {
        Self {
            asker,
            answer: ReadAnswer::default(),
            awaited: 0,
            failed: false,
            is_late: false,
            above: Hlc::ZERO,
            summarized: None,
            scanned: None,
            first_try: None,
            limit,
            charge,
        }
    }

    /// Adds one record, or its absence.
    pub(crate) fn add(&mut self, key: RecordKey, record: Option<Arc<Record>>) {
        if let Some(record) = record {
            self.answer.records.push((key, record));
        }
    }

    fn add_page(&mut self, page: ScanPage, site: &mut Site) {
        self.answer.complete_up_to = page.next;
        for key in page.damaged {
            site.record_damage(&key);
            if !active(Mutant::DamagedIsAbsent) {
                self.answer.damaged.push(key);
            }
        }
        match page.summary {
            Some(_) => {
                self.answer.records = page.records;
                self.answer.summary = page.summary;
            }
            None => self.add_uncleared(page.records, site),
        }
    }

    /// The answer of a read that waits for nothing more. `None` if the asker was refused instead.
    fn into_answer(mut self, site: &mut Site) -> Option<ReadAnswer> {
        if self.is_late {
            self.asker.refuse(site);
            return None;
        }
        if self.failed || (site.out_of_service && !active(Mutant::ReadUndurable)) {
            self.asker.refuse_as(Refusal::CannotStamp, site);
            return None;
        }
        self.answer.records.sort_unstable_by(|a, b| a.0.cmp(&b.0));
        Some(self.answer.within(self.limit))
    }

    /// Adds the records of a page that no clear hides.
    fn add_uncleared(&mut self, records: Vec<(RecordKey, Arc<Record>)>, site: &Site) {
        self.answer.records.reserve_exact(records.len());
        for (key, record) in records {
            // Use the clears in the answer: a later one may never become durable.
            let cleared = &self.answer.cleared;
            let at = cleared.binary_search_by_key(&site.routing.place_of(&key).0, |entry| entry.0);
            let cleared_at = at.map_or(Hlc::ZERO, |at| cleared[at].2);
            let hidden_up_to = cleared_at.max(self.above);
            let is_gone = record.as_lww().is_some_and(|lww| lww.highest() <= hidden_up_to);
            if !is_gone || key.is_partition_head() {
                self.charge.add(bytes_of(&key, Some(&record)));
                self.answer.records.push((key, record));
            }
        }
    }

    /// Adds what the store said of one record.
    pub(crate) fn add_result(&mut self, key: RecordKey, result: Result<Option<Arc<Record>>, StoreError>) {
        match result {
            Ok(record) => {
                self.charge.add(bytes_of(&key, record.as_deref()));
                self.add(key, record);
            }
            Err(StoreError::Damaged) if active(Mutant::DamagedIsAbsent) => {}
            Err(StoreError::Damaged) => self.answer.damaged.push(key),
            Err(StoreError::Unreadable) if active(Mutant::UnreadableIsAbsent) => {}
            Err(StoreError::Unreadable | StoreError::DiskFull | StoreError::OutOfService) => self.failed = true,
        }
    }
}

/// The size of the page that a read of a range gets.
pub(super) fn page_size(records_max: u32, bytes_max: u32) -> PageSize {
    PageSize {
        // One step's records plus the key's head. A peer asks for more only through a bug.
        records_max: records_max.min(STEP_RECORDS_MAX + 1),
        bytes_max: (bytes_max as usize).min(PAGE_BYTES_MAX),
    }
}

/// True if a read would show records of an outdated replica.
fn is_of_outdated(want: &ReadWant, site: &Site) -> bool {
    let states = &site.replica_states;
    let is_outdated = match want {
        ReadWant::Records { keys, .. } => keys.iter().any(|key| states.is_outdated(site.routing.place_of(key))),
        ReadWant::Range { range, .. } => states.has_outdated_in(range, site.routing.partitions()),
    };
    is_outdated && !active(Mutant::OutdatedRecordsShow)
}

impl LocalReplica {
    /// Reads. An answer that needs no waiting is returned, and the caller [passes it on](Asker::answer). Otherwise the
    /// asker is refused, or answered later.
    pub(crate) fn read(
        &mut self,
        asker: Asker,
        want: &ReadWant,
        site: &mut Site,
        cache: &mut dyn CachedRecords,
    ) -> Option<ReadAnswer> {
        // A read of what is being written waits for the commit. On a healthy disk few reads gather meanwhile, so only a
        // slow one refuses them. Summaries are limited on any disk: a key scan goes at the pace of its fastest
        // replicas, so they would pile up at the others.
        let is_summary = matches!(want, ReadWant::Range { summary: Some(_), .. });
        if (site.health.slow || is_summary) && site.backlog.is_full(Account::Reads) {
            asker.refuse_as(Refusal::Busy, site);
            return None;
        }
        if site.replica_states.has_outdated() && is_of_outdated(want, site) {
            return Some(ReadAnswer {
                rebuilding: true,
                ..ReadAnswer::default()
            });
        }
        let charge = site.backlog.charge(Account::Reads, JOB_BYTES);
        let mut job = ReadJob::new(asker, want.limit(), charge);
        let id = self.new_job_id();
        match want {
            ReadWant::Records { keys, .. } => {
                job.answer.records.reserve_exact(keys.len());
                for key in keys {
                    self.record_bucket(id, &mut job, key, site);
                    if key.is_partition_head() {
                        let place = site.routing.place_of(key);
                        job.scanned = (!job.answer.rebuilding).then(|| site.routing.partitions().range(place));
                        self.clock_scan(id, &mut job, place, site);
                    }
                    self.read_record(id, &mut job, key, site, cache);
                }
            }
            ReadWant::Range {
                range,
                records_max,
                bytes_max,
                above,
                summary,
            } => {
                job.above = *above;
                let range = self.record_range(id, &mut job, range, site);
                match summary {
                    None => self.read_page(id, &mut job, (range, page_size(*records_max, *bytes_max)), site, cache),
                    Some(Detail::Fields) => self.count_fields(id, &mut job, &range, site, cache),
                    Some(detail) => {
                        let ask = summarize(&mut job, range, *records_max, *detail, site);
                        self.read_summary(id, &mut job, ask, site, cache);
                    }
                }
            }
        }
        if job.awaited == 0 {
            return job.into_answer(site);
        }
        self.jobs.insert(id, ReplicaJob::Read(job));
        None
    }

    pub(super) fn read_record(
        &mut self,
        id: JobId,
        job: &mut ReadJob,
        key: &RecordKey,
        site: &mut Site,
        cache: &mut dyn CachedRecords,
    ) {
        let class = site.class_of(key.bucket());
        match self.held.find(key) {
            Some(held) if let Current::Known(record) = &held.current => {
                let commit = self.unanswered_commit_of(held);
                job.add(key.clone(), record.clone());
                self.wait_for(id, job, commit);
            }
            None if let Some(record) = cache.at_hand(key, class) => job.add_result(key.clone(), Ok(record.cloned())),
            Some(_) | None => {
                job.awaited += 1;
                let token = site.ask_store(StoreOp::Get {
                    key: key.clone(),
                    class,
                });
                self.awaited.insert(token, Awaited::ReadRecord(id, key.clone()));
            }
        }
    }

    /// Adds to the answer the clears of a range, and whether the replica has all of it. Returns what is left to scan.
    fn record_range(&mut self, id: JobId, job: &mut ReadJob, range: &Range, site: &Site) -> Range {
        // The answer counts towards no quorum if a partition of the range has moved away or is incomplete here.
        job.answer.rebuilding =
            !site.routing.is_own_range(range) || !site.replica_states.are_complete(range, site.routing.partitions());
        job.scanned = (!job.answer.rebuilding).then(|| range.clone());
        job.answer.lost = site.lost_in(range);
        let clears: Vec<_> = self.cleared.of_range(range).collect();
        for (partition, at, commit) in clears {
            job.answer.cleared.push((partition, range.bucket, at));
            self.wait_if_unanswered(id, job, commit);
        }
        self.cleared.without_gone(range.clone())
    }

    fn read_page(
        &mut self,
        id: JobId,
        job: &mut ReadJob,
        (range, size): (Range, PageSize),
        site: &mut Site,
        cache: &mut dyn CachedRecords,
    ) {
        let class = site.class_of(range.bucket);
        if let Some(page) = cache.page_at_hand(&range, class, size) {
            let commit = self.commit_in_cached(&page);
            job.add_page(page, site);
            return self.wait_for(id, job, commit);
        }
        if site.losses.has_kept_block_in(&range) {
            job.first_try = Some(Box::new((range.clone(), size)));
        }
        let scan = StoreOp::Scan {
            class,
            range,
            direction: Direction::Forwards,
            records_max: size.records_max,
            bytes_max: size.bytes_max,
            is_background: false,
        };
        self.ask_page(id, job, scan, site);
    }

    /// The summary of a few records under one key needs no store operation, which would close the open commit.
    fn read_summary(
        &mut self,
        id: JobId,
        job: &mut ReadJob,
        ask: Summarize,
        site: &mut Site,
        cache: &mut dyn CachedRecords,
    ) {
        // The keys tell which commits to wait for.
        let with_keys = || Summarize {
            detail: Detail::Keys,
            ..ask.clone()
        };
        if matches!(ask.detail, Detail::Keys | Detail::Nothing)
            && let Some(mut page) = cache.summary_at_hand(&with_keys())
        {
            let commit = self.commit_in_cached(&page);
            if ask.detail == Detail::Nothing {
                page.records.clear();
            }
            job.add_page(page, site);
            return self.wait_for(id, job, commit);
        }
        self.ask_page(id, job, StoreOp::Summarize(Box::new(ask)), site);
    }

    fn commit_in_cached(&self, page: &ScanPage) -> Option<CommitId> {
        self.commit_in(page)
            .filter(|_commit| !active(Mutant::CachedPageUndurable))
    }

    fn ask_page(&mut self, id: JobId, job: &mut ReadJob, scan: StoreOp, site: &mut Site) {
        job.awaited += 1;
        let token = site.ask_store(scan);
        self.awaited.insert(token, Awaited::ReadPage(id));
    }

    /// True if the record that the store has is durable, and the local replica is whole. While a write holds the
    /// record, only [`Self::read`] can tell which state is durable.
    #[inline]
    pub(crate) fn may_show_stored(&self, key: &RecordKey, site: &Site) -> bool {
        let is_held = self.held.find(key).is_some() && !active(Mutant::AtOnceUndurable);
        // The partition's clear must be durable before it hides anything.
        let is_held = is_held || self.unanswered.contains(&self.cleared.commit_of(key));
        !site.out_of_service && !is_held && site.is_whole(site.routing.place_of(key))
    }

    /// The clock of the last clear of the key's partition and bucket; zero if there was none.
    #[must_use]
    pub(crate) fn cleared_at(&self, key: &RecordKey) -> Hlc {
        self.cleared.at(key)
    }

    /// The commit that the held state waits for, if it is not durable.
    pub(super) fn unanswered_commit_of(&self, held: &Held) -> Option<CommitId> {
        let commit = held.last_commit;
        (self.unanswered.contains(&commit) && !active(Mutant::ReadUndurable)).then_some(commit)
    }

    /// The last commit under way among a page's records. Commits of one bucket are answered in order, so waiting for
    /// that one covers the whole page.
    pub(super) fn commit_in(&self, page: &ScanPage) -> Option<CommitId> {
        let held = page.records.iter().filter_map(|record| self.held.find(&record.0));
        held.filter_map(|held| self.unanswered_commit_of(held)).max()
    }

    /// Makes a read that is beginning also wait for `commit`, if there is one.
    fn wait_for(&mut self, id: JobId, job: &mut ReadJob, commit: Option<CommitId>) {
        if let Some(commit) = commit {
            job.awaited += 1;
            self.waiting_for_commit.entry(commit).or_default().push(id);
        }
    }

    /// As [`Self::wait_for`], for a read that waits already.
    pub(super) fn wait_for_commit(&mut self, id: JobId, commit: Option<CommitId>) {
        if let (Some(commit), Some(ReplicaJob::Read(job))) = (commit, self.jobs.get_mut(&id)) {
            job.awaited += 1;
            self.waiting_for_commit.entry(commit).or_default().push(id);
        }
    }

    /// Adds to the answer the clear of the key's place, and whether that place is still being rebuilt.
    fn record_bucket(&mut self, id: JobId, job: &mut ReadJob, key: &RecordKey, site: &Site) {
        let place = site.routing.place_of(key);
        job.answer.rebuilding |= !site.replica_states.is_complete(place);
        site.add_lost_around(key, &mut job.answer.lost);
        let at = self.cleared.at(key);
        if at == Hlc::ZERO {
            return;
        }
        let entry = (place.0, place.1, at);
        if let Err(at) = job.answer.cleared.binary_search(&entry) {
            job.answer.cleared.insert(at, entry);
            self.wait_if_unanswered(id, job, self.cleared.commit_of(key));
        }
    }

    /// Makes a read that is beginning wait for a commit, unless that is durable.
    pub(super) fn wait_if_unanswered(&mut self, id: JobId, job: &mut ReadJob, commit: CommitId) {
        let is_unanswered = self.unanswered.contains(&commit) && !active(Mutant::ReadUndurable);
        self.wait_for(id, job, is_unanswered.then_some(commit));
    }

    /// Handles a record that the store has loaded. It may have done so after a cleanup, so this checks again that the
    /// replica still holds the whole place.
    pub(super) fn on_record(&mut self, id: JobId, key: RecordKey, reply: StoreReply, site: &mut Site) {
        let result = match reply {
            StoreReply::Record(record) => Ok(record),
            StoreReply::Failed(error) => Err(error),
            StoreReply::Page(_) | StoreReply::Done | StoreReply::Entries(_) | StoreReply::Scrubbed(_) => {
                Err(StoreError::OutOfService)
            }
        };
        if result == Err(StoreError::Damaged) {
            site.record_damage(&key);
        }
        let place = site.routing.place_of(&key);
        if !site.replica_states.is_complete(place)
            && let Some(ReplicaJob::Read(job)) = self.jobs.get_mut(&id)
        {
            job.answer.rebuilding = true;
            job.is_late |= !site.routing.is_in_time(job.asker.epoch, place);
        }
        // A write may have begun while the store was looking: what it found may not be durable yet.
        let commit = self.held.find(&key).and_then(|held| self.unanswered_commit_of(held));
        self.wait_for_commit(id, commit);
        self.progress_read(id, site, |job| job.add_result(key, result));
    }

    pub(super) fn on_page(&mut self, id: JobId, page: Option<ScanPage>, site: &mut Site) {
        let commit = page.as_ref().and_then(|page| match page.summary {
            Some(_) => self.commit_in_summary(id, page.next.as_deref()),
            None => self.commit_in(page),
        });
        let Some(ReplicaJob::Read(job)) = self.jobs.get_mut(&id) else {
            return;
        };
        match page {
            Some(page) => job.add_page(page, site),
            None => job.failed = true,
        }
        self.wait_for_commit(id, commit);
        self.progress_read(id, site, |_| {});
    }

    /// One awaited part of a read has come.
    pub(super) fn progress_read(&mut self, id: JobId, site: &mut Site, add: impl FnOnce(&mut ReadJob)) {
        let Some(ReplicaJob::Read(job)) = self.jobs.get_mut(&id) else {
            return;
        };
        add(job);
        job.awaited = job.awaited.saturating_sub(1);
        if job.awaited == 0
            && let Some(ReplicaJob::Read(mut job)) = self.jobs.remove(&id)
        {
            // A scan may have come after a cleanup too.
            let partitions = site.routing.partitions();
            job.is_late |=
                (job.scanned.as_ref()).is_some_and(|range| !site.replica_states.are_complete(range, partitions));
            let asker = job.asker;
            if let Some(answer) = job.into_answer(site) {
                asker.answer(answer, site);
            }
        }
    }
}
