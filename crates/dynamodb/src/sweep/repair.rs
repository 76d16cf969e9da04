//! The background task that follows a *rescue* in a bucket that is split over several Raft groups: the forced restart
//! of a group that lost its majority, which may lose writes. The groups agree on the schemas again, but a group's other
//! records may be older than the schemas, and than the records of other groups. So each group goes through all its
//! records. It deletes those that belong to no table or index, gives items their expiry records and global index
//! entries, and queues its index entries to be checked against their items.

use torc_txn::feed::Topic;
use torc_txn::names::STAMP;
use torc_txn::{Name, Walk};

use crate::indexes::entries::entry;
use crate::indexes::queues;
use crate::mutants::{Mutant, active};
use crate::storage::bucket::Bucket;
use crate::storage::names::{self, Bounds, HashPrefix, SYSTEM, TableNumber};
use crate::storage::schema::Table;
use crate::storage::sweeping::{page, peek, table_of};
use crate::sweep::backfill::{self, ItemPage};
use crate::sweep::clear;
use crate::sweep::tasks::{StepOutcome, TaskProgress};
use crate::ttl;

/// Repairs one page of records, from the name `from` on. With `skips_damage`, damaged records are passed over instead
/// of waited for.
pub(super) async fn page_of(bucket: &Bucket, from: &[u8], skips_damage: bool) -> StepOutcome {
    let start = names::bounds(&names::space(SYSTEM, names::COMPLETIONS)).start;
    let first = page(bucket, start.max(Name::copy_from_slice(from)), STAMP, 1).await;
    let Some((name, _)) = first.records.first() else {
        return first.next.map_or(StepOutcome::Done, StepOutcome::More);
    };
    let Some(number) = TableNumber::of(name) else {
        return of_system(bucket, name).await;
    };
    match of_number(bucket, number, name, skips_damage).await {
        StepOutcome::Done => StepOutcome::More(names::bounds(&number.0.to_be_bytes()).end),
        outcome => outcome,
    }
}

async fn of_system(bucket: &Bucket, name: &Name) -> StepOutcome {
    let rest = names::rest(name);
    if name[2] == names::COMPLETIONS {
        let task = names::at(SYSTEM, names::TASKS, HashPrefix::default(), rest);
        if peek(bucket, &task).await.is_none() {
            bucket.tx.delete(name.clone());
        }
    } else if let (names::ENDED_STREAMS, Ok(topic)) = (name[2], rest.try_into()) {
        // A topic whose record is damaged stays open.
        _ = bucket.tx.close_topic(Topic(u64::from_be_bytes(topic))).await;
    }
    StepOutcome::More(names::after(name))
}

/// Repairs one page of the records of the table or global index that has this number (its id in record names).
async fn of_number(bucket: &Bucket, number: TableNumber, from: &Name, skips_damage: bool) -> StepOutcome {
    if peek(bucket, &names::owner(number)).await.is_none() && !active(Mutant::RepairKeepsOrphans) {
        if may_be_used(bucket, number).await {
            return StepOutcome::Done;
        }
        let progress = TaskProgress {
            from: from.to_vec(),
            ..TaskProgress::default()
        };
        return clear::page_of(bucket, number, &progress).await;
    }
    match table_of(bucket, number).await {
        Ok(Some(table)) if table.number == number => items(bucket, &table, from, skips_damage).await,
        Ok(Some(table)) if table.global_indexes().any(|(own, _)| own == number) => {
            entries(bucket, &table, number, from, skips_damage).await
        }
        Err(_) if !skips_damage => StepOutcome::Damaged(None),
        // The number's records are being deleted, or belong to a table that a restore has not made visible yet.
        Ok(_) | Err(_) => StepOutcome::Done,
    }
}

/// True if some schema may use the number. A table still works if damage has taken its owner record (which maps the
/// number to the table's name), and a damaged schema may use any number.
async fn may_be_used(bucket: &Bucket, number: TableNumber) -> bool {
    let Bounds { start, end } = names::bounds(&names::space(SYSTEM, names::SCHEMAS));
    let mut schemas = Walk::new(start, end, 100);
    while let Some((name, record)) = schemas.next(&bucket.tx).await {
        let table = bucket.decode_schema(&String::from_utf8_lossy(names::rest(&name)), &record);
        if table.ok().is_none_or(|table| table.uses(number)) {
            return true;
        }
    }
    false
}

async fn items(bucket: &Bucket, table: &Table, from: &[u8], skips_damage: bool) -> StepOutcome {
    if table.ttl.is_none() && table.global_indexes().next().is_none() {
        return StepOutcome::Done;
    } else if table
        .global_indexes()
        .any(|(number, _)| backfill::must_wait(bucket, number))
    {
        return StepOutcome::Waits;
    }
    let ItemPage { items, outcome } = backfill::items(bucket, table.number, from, skips_damage).await;
    for (name, item) in &items {
        ttl::remember(bucket, table, name, item);
        if !active(Mutant::RepairAddsNoEntries) {
            for (_, index) in table.global_indexes() {
                if let Some(entry) = entry(bucket, table, index, item, name).await {
                    queues::set_or_queue(bucket, table, name, entry.name, Some(entry.item), names::BACKFILL_QUEUE)
                        .await;
                }
            }
        }
    }
    outcome
}

async fn entries(bucket: &Bucket, table: &Table, index: TableNumber, from: &[u8], skips_damage: bool) -> StepOutcome {
    if backfill::must_wait(bucket, index) {
        return StepOutcome::Waits;
    }
    let ItemPage {
        items: entries,
        outcome,
    } = backfill::items(bucket, index, from, skips_damage).await;
    if !active(Mutant::RepairKeepsOldEntries) {
        for (name, entry) in entries.iter() {
            if let Some(item_name) = table.item_name(entry) {
                queues::queue_at_entry(bucket, &item_name, name);
            }
        }
    }
    outcome
}
