//! Allocates the numbers of tables and global indexes: the ids with which the names of their records begin. A number is
//! taken while it has an *owner* record, which holds the name of its table. The background task that deletes a dropped
//! table deletes that record last, so a new table never finds the records of an old one.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use torc_txn::Walk;

use crate::limits::TABLES_MAX;
use crate::mutants::{Mutant, active};
use crate::protocol::error::Result;
use crate::protocol::fingerprint::fingerprint;
use crate::protocol::job_errors::damaged;
use crate::storage::bucket::Bucket;
use crate::storage::names::{self, TableNumber};
use crate::sweep::tasks;
use crate::tables::messages;

const FIRST: u16 = TableNumber::OF_TABLES.start;
const END: u16 = TableNumber::OF_TABLES.end;

/// The state of the allocator, which is stored as JSON.
#[derive(Serialize, Deserialize)]
struct Allocator {
    /// How many tables and global indexes exist, not counting dropped ones.
    live: usize,
    /// The number to try next. Numbers are allocated round-robin, so that a new table seldom scans the tombstones of an
    /// old one.
    next: u16,
    /// A random value, drawn when the first table is created. The salts (keys of the hash function) of all tables
    /// derive from it.
    salt: u64,
}

impl Allocator {
    async fn read(bucket: &Bucket) -> Result<Self> {
        match bucket.tx.get(&names::allocator()).await {
            Some(record) => serde_json::from_slice(&record).map_err(|_| damaged()),
            None => Ok(Self {
                live: 0,
                next: FIRST,
                salt: bucket.tx.random(),
            }),
        }
    }

    fn write(&self, bucket: &Bucket) {
        let record = serde_json::to_vec(self).expect("it has no maps");
        bucket.tx.put(names::allocator(), record.into());
    }
}

/// Allocates a number for this table or for one of its global indexes.
pub(super) async fn take(bucket: &Bucket, table: &str) -> Result<TableNumber> {
    let Allocator { live, next, salt } = Allocator::read(bucket).await?;
    if live >= TABLES_MAX {
        return Err(messages::too_many_tables());
    }
    let next = if active(Mutant::DroppedItemsKept) { FIRST } else { next };
    let number = match first_free(bucket, next.max(FIRST)).await {
        Some(number) => number,
        None => first_free(bucket, FIRST).await.ok_or_else(messages::numbers_used_up)?,
    };
    let live = live + 1;
    let next = number.0 + 1;
    Allocator { live, next, salt }.write(bucket);
    let table = Bytes::copy_from_slice(table.as_bytes());
    bucket.tx.put(names::owner(number), table);
    Ok(number)
}

/// The salt of a new table. Call this after [`take`], which stores the bucket's salt.
pub(super) async fn salt(bucket: &Bucket, table: &str) -> Result<u64> {
    let hash = fingerprint(&[&Allocator::read(bucket).await?.salt.to_be_bytes(), table.as_bytes()]);
    Ok(u128::from_be_bytes(hash) as u64)
}

async fn first_free(bucket: &Bucket, from: u16) -> Option<TableNumber> {
    let mut taken = Walk::new(names::owner(TableNumber(from)), names::owner(TableNumber(END)), 1);
    for number in (from..END).map(TableNumber) {
        let owner = taken.next(&bucket.tx).await;
        if owner.is_none_or(|(name, _)| name != names::owner(number)) {
            return Some(number);
        }
    }
    None
}

/// Marks a number as dropped. A background task then deletes its records, and the expiry records that its items have
/// for these attributes.
pub(super) async fn mark_dropped(bucket: &Bucket, number: TableNumber, ttl_attributes: Vec<String>) -> Result<()> {
    let mut allocator = Allocator::read(bucket).await?;
    allocator.live = allocator.live.saturating_sub(1);
    allocator.write(bucket);
    tasks::clear(bucket, number, ttl_attributes);
    Ok(())
}

/// True if a restore has staged the number: it is taken, but neither used by a visible table nor dropped.
pub(super) async fn is_staged(bucket: &Bucket, number: TableNumber) -> Result<bool> {
    let Some(owner) = bucket.tx.get(&names::owner(number)).await else {
        return Ok(false);
    };
    let table = bucket.find(&String::from_utf8_lossy(&owner)).await?;
    Ok(!table.is_some_and(|table| table.uses(number)) && !tasks::is_clearing(bucket, number).await)
}
