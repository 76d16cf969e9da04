//! The chore that follows a rescue of a split pool. The groups agree on the schemas again, but a group's other records
//! may be older than those, and than the records of other groups. So each goes through all of its own. It deletes what
//! has no owner, gives items their expiry records and global entries, and has its entries checked against their items.

use torc_txn::feed::Topic;
use torc_txn::names::STAMP;
use torc_txn::{Name, Walk};

use crate::indexes::entries::entry;
use crate::indexes::queues;
use crate::mutants::{Mutant, active};
use crate::storage::bucket::Pool;
use crate::storage::names::{self, Number, POOL, Place};
use crate::storage::schema::Table;
use crate::storage::sweeping::{page, peek, table_of};
use crate::sweep::tasks::{Outcome, Progress};
use crate::sweep::{backfill, clear};
use crate::ttl;

pub(super) async fn page_of(pool: &Pool, from: &[u8], skips_damage: bool) -> Outcome {
    let start = names::bounds(&names::space(POOL, names::SHARES)).0;
    let first = page(pool, start.max(Name::copy_from_slice(from)), STAMP, 1).await;
    let Some((name, _)) = first.records.first() else {
        return first.next.map_or(Outcome::Done, Outcome::More);
    };
    let Some(number) = Number::of(name) else {
        return of_pool(pool, name).await;
    };
    match of_number(pool, number, name, skips_damage).await {
        Outcome::Done => Outcome::More(names::bounds(&number.0.to_be_bytes()).1),
        outcome => outcome,
    }
}

async fn of_pool(pool: &Pool, name: &Name) -> Outcome {
    let rest = names::rest(name);
    if name[2] == names::SHARES {
        let chore = names::at(POOL, names::CHORES, Place::default(), rest);
        if peek(pool, &chore).await.is_none() {
            pool.tx.delete(name.clone());
        }
    } else if let (names::ENDED_STREAMS, Ok(topic)) = (name[2], rest.try_into()) {
        // A topic whose record is damaged stays open.
        _ = pool.tx.close_topic(Topic(u64::from_be_bytes(topic))).await;
    }
    Outcome::More(names::after(name))
}

async fn of_number(pool: &Pool, number: Number, from: &Name, skips_damage: bool) -> Outcome {
    if peek(pool, &names::owner(number)).await.is_none() && !active(Mutant::RepairKeepsOrphans) {
        if may_be_used(pool, number).await {
            return Outcome::Done;
        }
        let progress = Progress {
            from: from.to_vec(),
            ..Progress::default()
        };
        return clear::page_of(pool, number, &progress).await;
    }
    match table_of(pool, number).await {
        Ok(Some(table)) if table.number == number => items(pool, &table, from, skips_damage).await,
        Ok(Some(table)) if table.global_indexes().any(|(own, _)| own == number) => {
            entries(pool, &table, number, from, skips_damage).await
        }
        Err(_) if !skips_damage => Outcome::Damaged(None),
        // The number is being cleared, or staged by a restore.
        Ok(_) | Err(_) => Outcome::Done,
    }
}

/// A table serves without its owner record, which damage may have taken. A damaged schema may use any number.
async fn may_be_used(pool: &Pool, number: Number) -> bool {
    let (start, end) = names::bounds(&names::space(POOL, names::SCHEMAS));
    let mut schemas = Walk::new(start, end, 100);
    while let Some((name, record)) = schemas.next(&pool.tx).await {
        let table = pool.decode_schema(&String::from_utf8_lossy(names::rest(&name)), &record);
        if table.ok().is_none_or(|table| table.uses(number)) {
            return true;
        }
    }
    false
}

async fn items(pool: &Pool, table: &Table, from: &[u8], skips_damage: bool) -> Outcome {
    if table.ttl.is_none() && table.global_indexes().next().is_none() {
        return Outcome::Done;
    } else if table
        .global_indexes()
        .any(|(number, _)| backfill::must_wait(pool, number))
    {
        return Outcome::Waits;
    }
    let (items, outcome) = backfill::items(pool, table.number, from, skips_damage).await;
    for (name, item) in &items {
        ttl::remember(pool, table, name, item);
        for (_, index) in table.global_indexes().filter(|_| !active(Mutant::RepairAddsNoEntries)) {
            if let Some((entry_name, entry)) = entry(pool, table, index, item, name).await {
                queues::set_or_queue(pool, table, name, (entry_name, Some(entry)), names::BACKFILL_QUEUE).await;
            }
        }
    }
    outcome
}

async fn entries(pool: &Pool, table: &Table, index: Number, from: &[u8], skips_damage: bool) -> Outcome {
    if backfill::must_wait(pool, index) {
        return Outcome::Waits;
    }
    let (entries, outcome) = backfill::items(pool, index, from, skips_damage).await;
    for (name, entry) in entries.iter().filter(|_| !active(Mutant::RepairKeepsOldEntries)) {
        if let Some(item_name) = table.item_name(entry) {
            queues::queue_at_entry(pool, &item_name, name);
        }
    }
    outcome
}
