//! Chores: long work on the records of one table or global index. Each has a record with its cursor, which changes
//! together with the work, so any leader goes on where the last one stopped. They take turns, a page each.
//!
//! ```text
//! pool | 'W' | place 0 | number (2) | kind (1)      JSON
//! ```

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Bound;

use serde::{Deserialize, Serialize};
use torc_txn::limits::PAGE_RECORDS_MAX;
use torc_txn::{Moment, Name};

use crate::names::{self, Number, Place};
use crate::pool::Pool;
use crate::schema::Table;
use crate::sweep::{REPAIR_MS, RETRY_MS, backfill, clear, page, peek};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
enum Kind {
    /// Deletes all records of a number.
    Clear = b'C',
    /// Gives a table's items their entries in a global index.
    Index = b'I',
    /// Gives a table's items the expiry records that its schema calls for, and no others.
    Expiries = b'X',
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Chore(Number, Kind);

/// A chore whose record is damaged begins again.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Progress {
    /// All names below this are done.
    pub from: Vec<u8>,
    /// Of a dropped table: the attributes by which its items may have expiry records.
    pub ttl_attributes: Vec<String>,
}

/// How a page of work has ended.
pub(super) enum Outcome {
    Done,
    /// It goes on from this name.
    More(Name),
    /// It waits for the repair of the record of this name, or without one, of the table's own records.
    Damaged(Option<Name>),
}

/// What a leader knows of the chores. It may know of one that was taken back, which costs a read.
#[derive(Default)]
struct Agenda {
    chores: BTreeMap<Chore, Delay>,
    last: Option<Chore>,
    /// Where a new leader's search for chores goes on; empty at first.
    search_from: Name,
    is_complete: bool,
    search_due_ms: u64,
}

#[derive(Clone, Copy, Default)]
struct Delay {
    due_ms: u64,
    damaged_since_ms: Option<u64>,
}

impl Chore {
    fn name(self) -> Name {
        let [high, low] = self.0.0.to_be_bytes();
        names::at(names::POOL, names::CHORES, Place::default(), &[high, low, self.1 as u8])
    }

    fn of(name: &[u8]) -> Option<Self> {
        let &[high, low, letter] = names::rest(name) else {
            return None;
        };
        let mut kinds = [Kind::Clear, Kind::Index, Kind::Expiries].into_iter();
        let number = Number::of(&[high, low])?;
        Some(Self(number, kinds.find(|kind| *kind as u8 == letter)?))
    }

    fn begin(self, pool: &Pool, progress: &Progress) {
        self.store(pool, progress);
        let agenda = pool.tx.memo::<RefCell<Agenda>>();
        agenda.borrow_mut().chores.insert(self, Delay::default());
    }

    fn store(self, pool: &Pool, progress: &Progress) {
        let record = serde_json::to_vec(progress).expect("it has no maps");
        pool.tx.put(self.name(), record.into());
    }
}

impl Agenda {
    /// The first that is due after the last one. Backfills add data, so they wait while the disk is full.
    fn next(&self, moment: &Moment) -> Option<(Chore, Delay)> {
        let start = self.last.map_or(Bound::Unbounded, Bound::Excluded);
        let mut in_turn = self.chores.range((start, Bound::Unbounded)).chain(&self.chores);
        let found = in_turn
            .find(|(chore, delay)| delay.due_ms <= moment.time_ms && (chore.1 == Kind::Clear || !moment.is_full));
        found.map(|(chore, delay)| (*chore, *delay))
    }
}

/// For a dropped table or index, in place of its other chores.
pub(crate) fn clear(pool: &Pool, number: Number, ttl_attributes: Vec<String>) {
    pool.tx.delete(Chore(number, Kind::Index).name());
    pool.tx.delete(Chore(number, Kind::Expiries).name());
    let from = Vec::new();
    Chore(number, Kind::Clear).begin(pool, &Progress { from, ttl_attributes });
}

/// For a new global index. False if there is nothing to backfill.
pub(crate) async fn backfill_index(pool: &Pool, table: &Table, index: Number) -> bool {
    let is_needed = !is_empty(pool, table).await;
    if is_needed {
        Chore(index, Kind::Index).begin(pool, &Progress::default());
    }
    is_needed
}

/// For a table whose TTL attribute has just changed. The caller stores the schema.
pub(crate) async fn backfill_expiries(pool: &Pool, table: &mut Table) {
    if is_empty(pool, table).await {
        table.former_ttls.clear();
    } else {
        Chore(table.number, Kind::Expiries).begin(pool, &Progress::default());
    }
}

/// True if it is certain after a short look. The count comes first, since a damaged item would fail the request.
async fn is_empty(pool: &Pool, table: &Table) -> bool {
    if pool
        .counts(table)
        .await
        .0
        .get(&None)
        .is_some_and(|count| count.items > 0)
    {
        return false;
    }
    let (start, end) = names::bounds(&table.space(None));
    let page = page(pool, start, end, 1).await;
    page.records.is_empty() && page.next.is_none()
}

/// True if more is due at once.
pub(super) async fn turn(pool: &Pool) -> bool {
    let (agenda, moment) = (pool.tx.memo::<RefCell<Agenda>>(), pool.tx.moment());
    let is_searching = search(pool, &agenda).await;
    let Some((chore, delay)) = agenda.borrow().next(&moment) else {
        return is_searching;
    };
    let due_ms = moment.time_ms + RETRY_MS;
    agenda.borrow_mut().last = Some(chore);
    agenda.borrow_mut().chores.insert(chore, Delay { due_ms, ..delay });
    let since_ms = delay.damaged_since_ms.unwrap_or(moment.time_ms);
    let outcome = work(pool, chore, moment.time_ms >= since_ms + REPAIR_MS).await;
    pool.tx.settle();
    let mut agenda = agenda.borrow_mut();
    match outcome {
        Outcome::Done => agenda.chores.remove(&chore),
        Outcome::More(_) => agenda.chores.insert(chore, Delay::default()),
        Outcome::Damaged(_) => {
            let damaged_since_ms = Some(since_ms);
            agenda.chores.insert(
                chore,
                Delay {
                    due_ms,
                    damaged_since_ms,
                },
            )
        }
    };
    is_searching || agenda.next(&moment).is_some()
}

/// Reads a page of the chores that earlier leaders have left; true if there are more.
async fn search(pool: &Pool, agenda: &RefCell<Agenda>) -> bool {
    let (now_ms, from) = (pool.tx.moment().time_ms, agenda.borrow().search_from.clone());
    if agenda.borrow().is_complete || now_ms < agenda.borrow().search_due_ms {
        return false;
    }
    agenda.borrow_mut().search_due_ms = now_ms + RETRY_MS;
    let (start, end) = names::bounds(&names::space(names::POOL, names::CHORES));
    let page = page(pool, start.max(from), end, PAGE_RECORDS_MAX).await;
    let mut agenda = agenda.borrow_mut();
    for chore in page.records.iter().filter_map(|(name, _)| Chore::of(name)) {
        agenda.chores.entry(chore).or_default();
    }
    (agenda.is_complete, agenda.search_due_ms) = (page.next.is_none(), 0);
    agenda.search_from = page.next.unwrap_or_default();
    !agenda.is_complete
}

async fn work(pool: &Pool, chore: Chore, skips_damage: bool) -> Outcome {
    let Some(record) = peek(pool, &chore.name()).await else {
        return Outcome::Done;
    };
    let progress: Progress = serde_json::from_slice(&record).unwrap_or_default();
    let outcome = match chore {
        Chore(number, Kind::Clear) => clear::page_of(pool, number, &progress).await,
        Chore(number, Kind::Index) => backfill::index(pool, number, &progress.from, skips_damage).await,
        Chore(number, Kind::Expiries) => backfill::expiries(pool, number, &progress.from, skips_damage).await,
    };
    match &outcome {
        Outcome::Done => pool.tx.delete(chore.name()),
        Outcome::More(from) | Outcome::Damaged(Some(from)) if *from != progress.from => {
            let from = from.to_vec();
            chore.store(pool, &Progress { from, ..progress });
        }
        Outcome::More(_) | Outcome::Damaged(_) => {}
    }
    outcome
}
