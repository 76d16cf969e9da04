//! The pool's background work: expired items, chores, and old retry records. Each piece gives each of the three a
//! bounded turn, and reads nothing while nothing is due.
//!
//! An abort may end a piece at any read. So work is settled before memory counts it as done, and whatever was being
//! worked on is put off for a while: what aborts every time must not hold up the rest.

mod backfill;
pub(crate) mod chores;
mod clear;
pub(crate) mod expiries;

use std::cell::Cell;
use std::rc::Rc;

use bytes::Bytes;
use torc_txn::{Name, Page, Range, Walk};

use crate::error::Result;
use crate::messages::jobs::damaged;
use crate::names::{self, Number};
use crate::pool::{Counts, Pool};
use crate::retries;
use crate::schema::Table;

/// A turn ends once it has read this much. It writes little more.
const TURN_BYTES: usize = 1 << 20;
/// Items in a turn. Each costs a read, and clients wait meanwhile.
const TURN_ITEMS: u32 = 128;
/// Work that was aborted is tried again after this.
const RETRY_MS: u64 = 500;
/// Far longer than it takes until a damaged record is repaired from another node, if one has it.
const REPAIR_MS: u64 = 60_000;

/// Who goes first. It changes with each piece, since an abort takes the turns of those that follow.
#[derive(Default)]
struct First(Cell<u8>);

/// True if more is due at once.
pub(crate) async fn piece(pool: &Pool) -> bool {
    let memo = pool.tx.memo::<First>();
    let first = memo.0.replace((memo.0.get() + 1) % 3);
    let mut is_more = false;
    for turn in first..first + 3 {
        is_more |= match turn % 3 {
            0 => expiries::turn(pool).await,
            1 => chores::turn(pool).await,
            _ => retries::sweep(pool).await,
        };
        pool.tx.settle();
    }
    is_more
}

/// Reads one record by a scan. That shows the sweep a damaged record as an empty one, where a get would abort it.
async fn peek(pool: &Pool, name: &Name) -> Option<Bytes> {
    let mut walk = Walk::new(name.clone(), names::after(name), 1);
    walk.next(&pool.tx).await.map(|(_, record)| record)
}

/// The table that a number belongs or belonged to, or a later one of its name. An error means damage.
async fn table_of(pool: &Pool, number: Number) -> Result<Option<Rc<Table>>> {
    let Some(owner) = peek(pool, &names::owner(number)).await else {
        return Ok(None);
    };
    let name = str::from_utf8(&owner).ok().filter(|name| crate::arn::is_name(name));
    let name = name.ok_or_else(damaged)?;
    let record = peek(pool, &names::schema(name)).await;
    record.map(|record| pool.decode_schema(name, &record)).transpose()
}

async fn counts_of(pool: &Pool, table: &Table) -> Result<Counts> {
    match peek(pool, &names::counts(table.number)).await {
        Some(record) => postcard::from_bytes(&record).map_err(|_| damaged()),
        None => Ok(Counts::default()),
    }
}

/// One page, which may be short or empty before the range ends: the store skips only so many tombstones.
async fn page(pool: &Pool, start: Name, end: Name, records_max: u32) -> Page {
    pool.tx.scan(Range::forwards(start, end, records_max)).await
}
