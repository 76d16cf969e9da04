//! Deletes expired items. The leader remembers where each slot's first expiry record may be, so it reads only the
//! slots in which something is due, and does not scan the same tombstones twice.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use torc_txn::limits::PAGE_RECORDS_MAX;
use torc_txn::{Moment, Name, TimeIndex};

use crate::items::write::delete;
use crate::protocol::error::Result;
use crate::storage::bucket::Pool;
use crate::storage::names::{self, Number, Slot};
use crate::storage::schema::Table;
use crate::sweep::{REPAIR_MS, RETRY_MS, TURN_BYTES, TURN_ITEMS, counts_of, page, peek, table_of};
use crate::ttl::records as ttl;
use crate::value::StoredItem;

/// As at AWS, a date that is more than five years old is taken for a mistake, and the item stays.
const AGE_SECONDS_MAX: u64 = 1_826 * 86_400;
/// Most slots have few records that are due.
const PAGE_RECORDS: u32 = 16;
/// Pages that a new leader reads in a turn to find each slot's first record.
const SEARCH_PAGES: usize = 64;

/// A second and an item's name, which may be empty: a position among the records of a slot.
type Position = (u64, Name);

/// Every record is at or above its slot's position in `firsts` or `put_off`, or has not been searched for yet.
#[derive(Default)]
struct Schedule {
    firsts: BTreeMap<Slot, Position>,
    /// The same, by their seconds.
    queue: BTreeSet<(u64, Slot)>,
    /// The slot that a turn is in. The next turn finds it here only after an abort.
    visiting: Option<(Slot, u64)>,
    /// The first second of each slot whose work was aborted, or has met damage, and when to try them again.
    put_off: BTreeMap<Slot, u64>,
    retry_ms: Option<u64>,
    /// Where a new leader's search goes on; empty at first.
    search_from: Name,
    is_complete: bool,
    search_due_ms: u64,
    /// Records written since the last turn. The next one grows by as much, to keep up with the writers.
    added: u32,
    /// Since when each turn has left records that are due, in the group's time.
    behind_since_ms: Option<u64>,
}

impl Schedule {
    fn note(&mut self, slot: Slot, position: Position) {
        if self.firsts.get(&slot).is_some_and(|first| *first <= position) {
            return;
        }
        let second = position.0;
        if let Some((later, _)) = self.firsts.insert(slot, position) {
            self.queue.remove(&(later, slot));
        }
        self.queue.insert((second, slot));
    }

    fn is_due(&self, now: u64) -> bool {
        self.queue.first().is_some_and(|(second, _)| *second <= now)
    }

    /// For how long the oldest record has waited. An item may be written with a date that is long past.
    fn lag_ms(&mut self, moment: &Moment) -> Option<u64> {
        let seconds = self
            .queue
            .first()
            .map(|(second, _)| second)
            .into_iter()
            .chain(self.put_off.values());
        let first = seconds.min().map(|second| second.saturating_mul(1_000));
        let since_ms = self.behind_since_ms.take().unwrap_or(moment.time_ms);
        let lag_ms = moment.wall_ms.checked_sub(first?)?;
        self.behind_since_ms = Some(since_ms);
        Some(lag_ms.min(moment.time_ms.saturating_sub(since_ms)))
    }

    fn visit(&mut self, now: u64) -> Option<(Slot, Position)> {
        let (second, slot) = self.is_due(now).then(|| self.queue.pop_first())??;
        self.visiting = Some((slot, second));
        self.firsts.remove_entry(&slot)
    }

    fn put_off(&mut self, slot: Slot, second: u64, until_ms: u64) {
        let first = self.put_off.entry(slot).or_insert(second);
        *first = second.min(*first);
        self.retry_ms = Some(self.retry_ms.unwrap_or(u64::MAX).min(until_ms));
    }

    fn recover(&mut self, now_ms: u64) {
        if let Some((slot, second)) = self.visiting.take() {
            self.put_off(slot, second, now_ms + RETRY_MS);
        }
        if self.retry_ms.take_if(|retry_ms| *retry_ms <= now_ms).is_some() {
            for (slot, second) in std::mem::take(&mut self.put_off) {
                self.note(slot, (second, Name::new()));
            }
        }
    }
}

/// A job has written an expiry record. If that is taken back, the sweep looks in vain once.
pub(crate) fn on_record(pool: &Pool, slot: Slot, second: u64) {
    let schedule = pool.tx.memo::<RefCell<Schedule>>();
    let mut schedule = schedule.borrow_mut();
    schedule.note(slot, (second, Name::new()));
    schedule.added = (schedule.added + 1).min(PAGE_RECORDS_MAX - TURN_ITEMS);
}

/// True if more is due at once.
pub(super) async fn turn(pool: &Pool) -> bool {
    let (schedule, moment) = (pool.tx.memo::<RefCell<Schedule>>(), pool.tx.moment());
    schedule.borrow_mut().recover(moment.time_ms);
    let is_searching = search(pool, &schedule).await;
    if moment.is_wall_unsound {
        return is_searching;
    }
    let mut turn = Turn {
        pool,
        schedule: &schedule,
        now: moment.wall_ms / 1_000,
        records_left: TURN_ITEMS + std::mem::take(&mut schedule.borrow_mut().added),
        bytes: 0,
        tables: BTreeMap::new(),
    };
    let records_max = turn.records_left;
    while !turn.is_over() {
        let Some((slot, from)) = schedule.borrow_mut().visit(turn.now) else {
            break;
        };
        let next = turn.expire_slot(slot, from).await;
        pool.tx.settle();
        let mut schedule = schedule.borrow_mut();
        schedule.visiting = None;
        if let Some(next) = next {
            schedule.note(slot, next);
        }
    }
    let swept = u64::from(records_max - turn.records_left);
    let lag_ms = schedule.borrow_mut().lag_ms(&moment);
    match lag_ms {
        Some(lag_ms) => pool.tx.note_left_due(TimeIndex::OfLanguage, swept, lag_ms),
        None => pool.tx.note_swept(TimeIndex::OfLanguage, swept, None),
    }
    is_searching || schedule.borrow().is_due(turn.now)
}

/// Looks for the first records that earlier leaders have left; true if there may be more.
async fn search(pool: &Pool, schedule: &RefCell<Schedule>) -> bool {
    let now_ms = pool.tx.moment().time_ms;
    for _ in 0..SEARCH_PAGES {
        if schedule.borrow().is_complete || now_ms < schedule.borrow().search_due_ms {
            return false;
        }
        schedule.borrow_mut().search_due_ms = now_ms + RETRY_MS;
        let (start, end) = names::bounds(&names::space(names::POOL, names::EXPIRIES));
        let start = start.max(schedule.borrow().search_from.clone());
        let page = page(pool, start, end, PAGE_RECORDS).await;
        let mut schedule = schedule.borrow_mut();
        for (name, _) in &page.records {
            let second = ttl::split(name).map_or(0, |(second, _)| second);
            schedule.note(Slot::of(name), (second, Name::new()));
        }
        let next_slot = page.records.last().map(|(name, _)| slot_end(Slot::of(name)));
        (schedule.is_complete, schedule.search_due_ms) = (page.next.is_none(), 0);
        schedule.search_from = page.next.max(next_slot).unwrap_or_default();
    }
    true
}

fn slot_end(slot: Slot) -> Name {
    ttl::record_name(slot, u64::MAX, &[])
}

struct Turn<'a> {
    pool: &'a Pool,
    schedule: &'a RefCell<Schedule>,
    /// Seconds since 1970.
    now: u64,
    records_left: u32,
    bytes: usize,
    tables: BTreeMap<Number, Result<Option<Rc<Table>>>>,
}

impl Turn<'_> {
    fn is_over(&self) -> bool {
        self.records_left == 0 || self.bytes >= TURN_BYTES
    }

    /// Works on one page, and answers where the slot goes on.
    async fn expire_slot(&mut self, slot: Slot, (second, item): Position) -> Option<Position> {
        let start = ttl::record_name(slot, second, &item);
        if !self.pool.tx.may_clean(&start) {
            if self.pool.tx.slots().contains(slot.0) {
                let until_ms = self.pool.tx.moment().time_ms + RETRY_MS;
                self.schedule.borrow_mut().put_off(slot, second, until_ms);
            }
            return None;
        }
        let page = page(self.pool, start, slot_end(slot), PAGE_RECORDS).await;
        let records_left = self.records_left;
        let mut next = page.next;
        for (name, _) in page.records {
            let (second, item) = ttl::split(&name).unwrap_or_default();
            if second > self.now || self.is_over() {
                next = Some(name);
                break;
            }
            self.records_left -= 1;
            if self.expire(second, &name.slice_ref(item)).await.is_ok() {
                self.pool.tx.delete(name);
            } else {
                let until_ms = self.pool.tx.moment().time_ms + REPAIR_MS;
                self.schedule.borrow_mut().put_off(slot, second, until_ms);
            }
        }
        // A page without work costs a read too.
        self.records_left = self.records_left.min(records_left - 1);
        let next = next?;
        let (second, item) = ttl::split(&next)?;
        // Names can be long, so only a slot that is in the middle of a second keeps one.
        let item = if second <= self.now { item } else { &[] };
        Some((second, Name::copy_from_slice(item)))
    }

    /// Deletes the item, if it does expire in this second. An error means damage, and has changed nothing.
    async fn expire(&mut self, second: u64, name: &Name) -> Result<()> {
        let Some(number) = Number::of(name).filter(|_| self.now - second <= AGE_SECONDS_MAX) else {
            return Ok(());
        };
        let Some(table) = self.table(number).await? else {
            return Ok(());
        };
        let (Some(attribute), Some(record)) = (&table.ttl, peek(self.pool, name).await) else {
            return Ok(());
        };
        // Each entry of an index has a name of up to two kilobytes to delete.
        self.bytes += record.len() + (2 + table.indexes.len()) * record.len().min(2 << 10);
        let stored = StoredItem(record);
        let item = self.pool.decode(&stored).await?;
        if ttl::second_of(&item, attribute) != Some(second) {
            return Ok(());
        }
        let deletion = delete(self.pool, &table, name, &stored, &item);
        self.pool.tx.operation(deletion).await
    }

    async fn table(&mut self, number: Number) -> Result<Option<Rc<Table>>> {
        if let Some(known) = self.tables.get(&number) {
            return known.clone();
        }
        let mut found = table_of(self.pool, number).await;
        found = found.map(|table| table.filter(|table| table.number == number));
        // A deletion gets the counts, which would abort the piece for each item if they are damaged.
        if let Ok(Some(table)) = &found {
            found = counts_of(self.pool, table).await.and(found);
        }
        self.tables.insert(number, found.clone());
        found
    }
}
