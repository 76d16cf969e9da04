//! Chores: long work on the records of one table or global index, or of the pool. Each has a record with its cursor,
//! which changes together with the work, so any leader goes on where the last one stopped. They take turns, a page
//! each. In a split pool every group has the record, with a cursor of its own.
//!
//! ```text
//! pool | 'W' | place 0 | number (2) | kind (1)      JSON
//! ```

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use torc_txn::{Moment, Name};

use crate::limits::PAGE_WORK_MAX;
use crate::mutants::{Mutant, active};
use crate::protocol::error::Result;
use crate::storage::bucket::Pool;
use crate::storage::names::{self, Number, Place};
use crate::storage::schema::{Scope, Table};
use crate::storage::sweeping::{page, table_of};

/// With more groups, even an empty table gets a backfill.
const GROUPS_LOOKED_AT: usize = 64;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[repr(u8)]
pub(super) enum Kind {
    /// Deletes all records of a number.
    Clear = b'C',
    /// Gives a table's items their entries in a global index.
    Index = b'I',
    /// Gives a table's items the expiry records that its schema calls for, and no others.
    Expiries = b'X',
    /// Of the pool, after a rescue: brings all records in line with the schemas, and the indexes with their tables.
    Repair = b'R',
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Chore {
    pub number: Number,
    pub kind: Kind,
}

/// A chore whose record is damaged begins again.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Progress {
    /// All names below this are done.
    pub from: Vec<u8>,
    /// Of a dropped table: the attributes by which its items may have expiry records.
    pub ttl_attributes: Vec<String>,
    /// In a split pool: tells it from an earlier chore of its name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<u64>,
    /// In a split pool: this group has been through its records.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_through: bool,
}

/// How a page of work has ended.
pub(super) enum Outcome {
    Done,
    /// It goes on from this name.
    More(Name),
    /// It waits for the repair of the record of this name, or without one, of the table's own records.
    Damaged(Option<Name>),
    /// It waits for a lock or a delivery.
    Waits,
    /// It has told the first group that this one is done.
    Reported,
}

/// What a leader knows of the chores. It may know of one that was taken back, which costs a read.
#[derive(Default)]
pub(super) struct Agenda {
    pub chores: BTreeMap<Chore, Delay>,
    pub last: Option<Chore>,
    /// Where a new leader's search for chores goes on; empty at first.
    pub search_from: Name,
    pub is_complete: bool,
    pub search_due_ms: u64,
}

#[derive(Clone, Copy, Default)]
pub(super) struct Delay {
    pub due_ms: u64,
    pub damaged_since_ms: Option<u64>,
    /// The pause after the last report.
    pub report_ms: u64,
}

impl Progress {
    fn encode(&self) -> Bytes {
        serde_json::to_vec(self).expect("it has no maps").into()
    }
}

impl Chore {
    const REPAIR: Self = Self::new(names::POOL, Kind::Repair);

    const fn new(number: Number, kind: Kind) -> Self {
        Self { number, kind }
    }

    pub(super) fn name(self) -> Name {
        self.name_in(names::CHORES)
    }

    pub(super) fn name_in(self, space: u8) -> Name {
        let [high, low] = self.number.0.to_be_bytes();
        names::at(names::POOL, space, Place::default(), &[high, low, self.kind as u8])
    }

    pub(super) fn of(name: &[u8]) -> Option<Self> {
        if name == Self::REPAIR.name() {
            return Some(Self::REPAIR);
        }
        let &[high, low, letter] = names::rest(name) else {
            return None;
        };
        let mut kinds = [Kind::Clear, Kind::Index, Kind::Expiries].into_iter();
        let number = Number::of(&[high, low])?;
        Some(Self::new(number, kinds.find(|kind| *kind as u8 == letter)?))
    }

    fn begin(self, pool: &Pool, progress: Progress) {
        let id = pool.tx.is_split().then(|| pool.tx.random());
        self.store(pool, &Progress { id, ..progress });
        on_record(pool, &self.name());
    }

    fn delete(self, pool: &Pool) {
        pool.tx.delete(self.name());
        if pool.tx.is_split() {
            pool.tx.delete(self.name_in(names::SHARES));
        }
    }

    /// The last step, once all records have been seen to. An error means damage.
    pub(super) async fn end(self, pool: &Pool) -> Result<()> {
        let Self { number, kind } = self;
        if kind == Kind::Clear {
            if !is_live(pool, number).await {
                pool.free_number(number);
            }
        } else if let Some(old) = table_of(pool, number).await? {
            let mut table = Table::clone(&old);
            for index in &mut table.indexes {
                index.is_backfilling &= index.scope != Scope::Global(number);
            }
            if table.number == number {
                table.former_ttls.clear();
            }
            if table != *old {
                pool.put_schema(&table);
            }
        }
        self.delete(pool);
        Ok(())
    }

    pub(super) fn store(self, pool: &Pool, progress: &Progress) {
        pool.tx.put(self.name(), progress.encode());
    }
}

impl Agenda {
    /// The first that is due after the last one. Backfills add data, so they wait while the disk is full.
    pub(super) fn next(&self, moment: &Moment) -> Option<(Chore, Delay)> {
        let start = self.last.map_or(Bound::Unbounded, Bound::Excluded);
        let mut in_turn = self.chores.range((start, Bound::Unbounded)).chain(&self.chores);
        let found = in_turn
            .find(|(chore, delay)| delay.due_ms <= moment.time_ms && (chore.kind == Kind::Clear || !moment.is_full));
        found.map(|(chore, delay)| (*chore, *delay))
    }
}

/// A job has begun a chore.
pub(super) fn on_record(pool: &Pool, name: &[u8]) {
    let agenda = pool.tx.memo::<RefCell<Agenda>>();
    (agenda.borrow_mut().chores).extend(Chore::of(name).map(|chore| (chore, Delay::default())));
}

/// See [`Language::on_rescue`](torc_txn::Language::on_rescue). Every chore begins again, under an id that no report has
/// had: its cursor is one group's, and a group that has reported may have lost its work.
pub(crate) fn on_rescue(shared: &mut BTreeMap<Name, Bytes>, id: u64) {
    shared.insert(Chore::REPAIR.name(), Bytes::new());
    let (start, end) = names::bounds(&names::space(names::POOL, names::CHORES));
    for (_, record) in shared.range_mut(start..end) {
        if active(Mutant::RescueKeepsCursors) && !record.is_empty() {
            continue;
        }
        let old = serde_json::from_slice::<Progress>(record).unwrap_or_default();
        let new = Progress {
            ttl_attributes: old.ttl_attributes,
            id: Some(id),
            ..Progress::default()
        };
        *record = new.encode();
    }
}

/// Reconciling may take a schema from one group, and the chore that clears its table from another. The schema wins.
pub(super) async fn is_live(pool: &Pool, number: Number) -> bool {
    matches!(table_of(pool, number).await, Ok(Some(table)) if table.uses(number))
}

/// True from when a number is given up until it is free.
pub(crate) async fn is_clearing(pool: &Pool, number: Number) -> bool {
    pool.tx.get(&Chore::new(number, Kind::Clear).name()).await.is_some()
}

/// For a dropped table or index, in place of its other chores.
pub(crate) fn clear(pool: &Pool, number: Number, ttl_attributes: Vec<String>) {
    Chore::new(number, Kind::Index).delete(pool);
    Chore::new(number, Kind::Expiries).delete(pool);
    Chore::new(number, Kind::Clear).begin(
        pool,
        Progress {
            ttl_attributes,
            ..Progress::default()
        },
    );
}

/// For a new global index. False if there is nothing to backfill.
pub(crate) async fn backfill_index(pool: &Pool, table: &Table, index: Number) -> bool {
    let is_needed = !is_empty(pool, table).await;
    if is_needed {
        Chore::new(index, Kind::Index).begin(pool, Progress::default());
    }
    is_needed
}

/// For a table whose TTL attribute has just changed. The caller stores the schema.
pub(crate) async fn backfill_expiries(pool: &Pool, table: &mut Table) {
    if is_empty(pool, table).await {
        table.former_ttls.clear();
    } else {
        Chore::new(table.number, Kind::Expiries).begin(pool, Progress::default());
    }
}

/// True if it is certain after a short look. The count comes first, since a damaged item would fail the request.
async fn is_empty(pool: &Pool, table: &Table) -> bool {
    if pool.work() > PAGE_WORK_MAX
        || pool
            .counts(table)
            .await
            .0
            .get(&None)
            .is_some_and(|count| count.items > 0)
    {
        return false;
    }
    let (start, end) = names::bounds(&table.space(None));
    let mut rest = Some(start);
    // A page ends with its group.
    for _ in 0..if pool.tx.is_split() { GROUPS_LOOKED_AT } else { 1 } {
        let Some(start) = rest else { break };
        let page = page(pool, start, end.clone(), 1).await;
        if !page.records.is_empty() {
            return false;
        }
        rest = page.next;
    }
    rest.is_none()
}
