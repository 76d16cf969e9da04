//! The leader's memory of where each slot's first expiry record may be. A slot is a range of key hashes, and its expiry
//! records list its items by the second in which they expire. With this schedule the deletion of expired items (the
//! sweep, which works in bounded slices) reads only the slots in which something is due, and does not scan the same
//! tombstones twice.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use torc_txn::limits::PAGE_RECORDS_MAX;
use torc_txn::{JobContext, Name, SweepProgress, SweepResult};

use crate::storage::bucket::Bucket;
use crate::storage::names::{self, Bounds, Slot};
use crate::storage::sweeping::{SLICE_ITEMS, page};
use crate::ttl::names::{parse_record_name, slot_end};

/// The records in one scan. It is small, because most slots have few records that are due.
pub(crate) const PAGE_RECORDS: u32 = 16;
/// Pages that a new leader reads in a slice to find each slot's first record.
const SEARCH_PAGES: usize = 64;

/// A position among the expiry records of a slot. An empty item name stands for the start of the second.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ExpiryCursor {
    pub second: u64,
    pub item: Name,
}

impl ExpiryCursor {
    fn start_of(second: u64) -> Self {
        let item = Name::new();
        Self { second, item }
    }
}

/// Invariant: every expiry record is at or above its slot's position in `firsts` or `postponed`, unless the search has
/// not reached it yet.
#[derive(Default)]
pub(crate) struct ExpirySchedule {
    firsts: BTreeMap<Slot, ExpiryCursor>,
    /// The slots of `firsts`, ordered by the second of their position.
    queue: BTreeSet<(u64, Slot)>,
    /// The slots whose work was aborted or met a lock or damage, each with its first second. They are tried again at
    /// `retry_ms`.
    postponed: BTreeMap<Slot, u64>,
    retry_ms: Option<u64>,
    /// The name at which a new leader's search for expiry records continues; empty at first.
    search_from: Name,
    is_complete: bool,
    /// The expiry records written since the last slice. The next slice handles that many more, to keep up with the
    /// writers.
    pub added: u32,
    /// Since when the sweep has been behind, in the Raft group's time: every slice since has left due records
    /// unhandled.
    behind_since_ms: Option<u64>,
}

impl ExpirySchedule {
    /// Lowers the slot's position to `position`, unless it is at or below that already.
    pub(crate) fn lower_to(&mut self, slot: Slot, position: ExpiryCursor) {
        if self.firsts.get(&slot).is_some_and(|first| *first <= position) {
            return;
        }
        let second = position.second;
        if let Some(later) = self.firsts.insert(slot, position) {
            self.queue.remove(&(later.second, slot));
        }
        self.queue.insert((second, slot));
    }

    pub(crate) fn is_due(&self, now: u64) -> bool {
        self.queue.first().is_some_and(|(second, _)| *second <= now)
    }

    /// For how long the oldest due record has waited. An item may be written with a date that is long past, so the lag
    /// is capped at the time for which the sweep has been behind.
    pub(crate) fn lag_ms(&mut self, context: &JobContext) -> Option<u64> {
        let seconds = self
            .queue
            .first()
            .map(|(second, _)| second)
            .into_iter()
            .chain(self.postponed.values());
        let first = seconds.min().map(|second| second.saturating_mul(1_000));
        let since_ms = self.behind_since_ms.take().unwrap_or(context.time_ms);
        let lag_ms = context.wall_ms.checked_sub(first?)?;
        self.behind_since_ms = Some(since_ms);
        Some(lag_ms.min(context.time_ms.saturating_sub(since_ms)))
    }

    /// The slot that has been due longest, with its position. `now` is in seconds since 1970.
    pub(crate) fn first_due(&self, now: u64) -> Option<(Slot, ExpiryCursor)> {
        let (_, slot) = self.queue.first().filter(|(second, _)| *second <= now)?;
        Some((*slot, self.firsts[slot].clone()))
    }

    pub(crate) fn remove(&mut self, slot: Slot) {
        if let Some(first) = self.firsts.remove(&slot) {
            self.queue.remove(&(first.second, slot));
        }
    }

    pub(crate) fn postpone(&mut self, slot: Slot, second: u64, until_ms: u64) {
        let first = self.postponed.entry(slot).or_insert(second);
        *first = second.min(*first);
        self.retry_ms = Some(self.retry_ms.unwrap_or(u64::MAX).min(until_ms));
    }

    /// Puts the postponed slots back once their retry is due.
    pub(crate) fn resume_postponed(&mut self, now_ms: u64) {
        if self.retry_ms.take_if(|retry_ms| *retry_ms <= now_ms).is_some() {
            for (slot, second) in std::mem::take(&mut self.postponed) {
                self.lower_to(slot, ExpiryCursor::start_of(second));
            }
        }
    }
}

/// Records that a job has written an expiry record. If the job is rolled back, that costs the sweep one needless read.
pub(crate) fn on_record(bucket: &Bucket, slot: Slot, second: u64) {
    let schedule = bucket.tx.memo::<RefCell<ExpirySchedule>>();
    let mut schedule = schedule.borrow_mut();
    schedule.lower_to(slot, ExpiryCursor::start_of(second));
    schedule.added = (schedule.added + 1).min(PAGE_RECORDS_MAX - SLICE_ITEMS);
}

/// Searches for each slot's first record among those that earlier leaders have left.
pub(crate) async fn search(bucket: &Bucket, schedule: &RefCell<ExpirySchedule>) -> SweepResult {
    for _ in 0..SEARCH_PAGES {
        if schedule.borrow().is_complete {
            return Ok(SweepProgress::Done);
        }
        let Bounds { start, end } = names::bounds(&names::space(names::SYSTEM, names::EXPIRIES));
        let start = start.max(schedule.borrow().search_from.clone());
        let page = page(bucket, start, end, PAGE_RECORDS).await;
        let mut schedule = schedule.borrow_mut();
        for (name, _) in &page.records {
            let second = parse_record_name(name).map_or(0, |expiry| expiry.second);
            schedule.lower_to(Slot::of(name), ExpiryCursor::start_of(second));
        }
        let next_slot = page.records.last().map(|(name, _)| slot_end(Slot::of(name)));
        schedule.is_complete = page.next.is_none();
        schedule.search_from = page.next.max(next_slot).unwrap_or_default();
    }
    Ok(SweepProgress::More)
}
