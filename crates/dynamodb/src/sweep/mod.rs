//! The pool's background work: expired items, chores, old retry records, the queues of global indexes, and counts. Each
//! piece gives each of them a bounded turn, and reads nothing while nothing is due. In a split pool each group does its
//! own, and leaves locked slots alone.
//!
//! An abort may end a piece at any read. So work is settled before memory counts it as done, and whatever was being
//! worked on is put off for a while: what aborts every time must not hold up the rest.

mod backfill;
mod clear;
mod completion;
mod counts;
pub(crate) mod expiry;
mod repair;
pub(crate) mod tasks;

use std::cell::Cell;
use std::rc::Rc;

use bytes::Bytes;
use torc_txn::feed::Write;
use torc_txn::{Name, Page, Range, Walk};

use crate::dispatch::job::{self, Call, tasks};
use crate::idempotency::records as retries;
use crate::indexes::queues;
use crate::mutants::{Mutant, active};
use crate::protocol::error::Result;
use crate::protocol::job_errors::damaged;
use crate::storage::bucket::Pool;
use crate::storage::counts::Counts;
use crate::storage::names::{self, Number, POOL, Slot};
use crate::storage::schema::Table;
use crate::ttl::records as ttl;

/// A turn ends once it has read this much. It writes little more.
pub(crate) const TURN_BYTES: usize = 1 << 20;
/// Items in a turn. Each costs a read, and clients wait meanwhile.
const TURN_ITEMS: u32 = 128;
/// Work that was aborted is tried again after this.
pub(crate) const RETRY_MS: u64 = 500;
/// Far longer than it takes until a damaged record is repaired from another node, if one has it.
const REPAIR_MS: u64 = 60_000;

const TURNS: u8 = 5;

tasks! {
    /// What the sweep of one group can't do alone.
    Request {
        Deliver(queues::Delivery),
        Report(completion::Report),
    }
}

impl Request {
    fn run_apart(self, pool: &Pool) {
        pool.tx.run_apart(Call::new(job::Request::Sweep(self), None).job);
    }
}

/// Who goes first. It changes with each piece, since an abort takes the turns of those that follow.
#[derive(Default)]
struct First(Cell<u8>);

/// True if more is due at once.
pub(crate) async fn piece(pool: &Pool) -> bool {
    let memo = pool.tx.memo::<First>();
    let first = memo.0.replace((memo.0.get() + 1) % TURNS);
    let mut is_more = false;
    for turn in first..first + TURNS {
        is_more |= match turn % TURNS {
            0 => expiry::turn(pool).await,
            1 => tasks::turn(pool).await,
            2 => retries::sweep(pool).await,
            3 => queues::turn(pool).await,
            _ => counts::turn(pool).await,
        };
        pool.tx.settle();
    }
    is_more
}

/// See [`Language::on_writes`](torc_txn::Language::on_writes). A job tells the sweep of its own expiries, chores and
/// replies.
pub(crate) fn on_writes(pool: &Pool, writes: &[Write], are_adopted: bool) -> bool {
    let mut is_due = false;
    for (name, record) in writes {
        let (is_of_table, is_of_pool) = (Number::of(name).is_some(), name.starts_with(&POOL.0.to_be_bytes()));
        match (name[2], record) {
            (names::COUNTS, _) if is_of_table => counts::on_record(pool, name, record.as_ref()),
            (names::BACKFILL_QUEUE | names::WRITE_QUEUE, _) if is_of_table => {
                is_due |= queues::on_record(pool, name, record.is_some(), are_adopted);
            }
            (names::SCHEMAS, Some(record)) if is_of_pool => queues::on_schema(pool, name, record),
            _ if !(is_of_pool && are_adopted) || active(Mutant::AdoptedUnheard) => {}
            (names::EXPIRIES, Some(_)) => {
                expiry::on_record(pool, Slot::of(name), ttl::split(name).map_or(0, |it| it.0))
            }
            (names::CHORES, Some(_)) => tasks::on_record(pool, name),
            (names::REPLIES, Some(_)) => retries::on_record(pool),
            _ => {}
        }
    }
    is_due
}

/// Reads one record by a scan. That shows the sweep a damaged record as an empty one, where a get would abort it.
pub(crate) async fn peek(pool: &Pool, name: &Name) -> Option<Bytes> {
    let mut walk = Walk::new(name.clone(), names::after(name), 1);
    walk.next(&pool.tx).await.map(|(_, record)| record)
}

/// The table that a number belongs or belonged to, or a later one of its name. An error means damage.
pub(crate) async fn table_of(pool: &Pool, number: Number) -> Result<Option<Rc<Table>>> {
    let Some(owner) = peek(pool, &names::owner(number)).await else {
        return Ok(None);
    };
    let name = str::from_utf8(&owner)
        .ok()
        .filter(|name| crate::validation::arn::is_name(name));
    let name = name.ok_or_else(damaged)?;
    let record = peek(pool, &names::schema(name)).await;
    record.map(|record| pool.decode_schema(name, &record)).transpose()
}

/// Those in the group's first slot.
async fn counts_of(pool: &Pool, table: &Table) -> Result<Counts> {
    match peek(pool, &names::counts(table.number, Slot(pool.tx.slots().first))).await {
        Some(record) => Counts::decode(&record).ok_or_else(damaged),
        None => Ok(Counts::default()),
    }
}

/// One page, which may be short or empty before the range ends: the store skips only so many tombstones.
pub(crate) async fn page(pool: &Pool, start: Name, end: Name, records_max: u32) -> Page {
    pool.tx.scan(Range::forwards(start, end, records_max)).await
}
