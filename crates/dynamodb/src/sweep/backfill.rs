//! Backfills create the index entries or expiry records of the items that a table had before a change of its schema.
//! Writes maintain those from the change on, so it does not matter on which side of the cursor they fall.
//!
//! A damaged item may yet be repaired, and would then be missing from the index. So a backfill waits before it skips
//! one; `skips_damage` is true once it has waited long enough.

use torc_txn::Name;

use crate::indexes::entries::{IndexEntry, entry};
use crate::indexes::queues;
use crate::mutants::{Mutant, active};
use crate::storage::bucket::Bucket;
use crate::storage::names::{self, Bounds, Slot, TableNumber};
use crate::storage::schema::Scope;
use crate::storage::sweeping::{SLICE_BYTES, SLICE_ITEMS, counts_of, page, peek, table_of};
use crate::sweep::tasks::StepOutcome;
use crate::ttl;
use crate::value::{Item, StoredItem};

/// A backfill waits while more than this many of its entries are queued for delivery (`indexes::queues`).
const QUEUED_MAX: usize = 512;

/// The next items of a table, or entries of a global index.
pub(super) struct ItemPage {
    pub items: Vec<(Name, Item)>,
    /// How the task stands once these have been dealt with.
    pub outcome: StepOutcome,
}

/// Backfills the global index with this number for one page of items, from the name `from` on.
pub(super) async fn index(bucket: &Bucket, number: TableNumber, from: &[u8], skips_damage: bool) -> StepOutcome {
    let table = match table_of(bucket, number).await {
        Ok(Some(table)) => table,
        Ok(None) => return StepOutcome::Done,
        Err(_) => return StepOutcome::Damaged(None),
    };
    let scope = Scope::Global(number);
    let Some(at) = table.indexes.iter().position(|index| index.scope == scope) else {
        return StepOutcome::Done;
    };
    let mut counts = match counts_of(bucket, &table).await {
        Err(_) if !skips_damage => return StepOutcome::Damaged(None),
        counts => counts.unwrap_or_default(),
    };
    let is_split = bucket.tx.is_split();
    if is_split && must_wait(bucket, number) {
        return StepOutcome::Waits;
    }
    let ItemPage { items, outcome } = items(bucket, table.number, from, skips_damage).await;
    let skipped = usize::from(active(Mutant::BackfillSkipsItem) && !from.is_empty());
    for (item_name, item) in items.iter().skip(skipped) {
        let Some(IndexEntry { name, item: entry }) = entry(bucket, &table, &table.indexes[at], item, item_name).await
        else {
            continue;
        };
        if is_split {
            queues::set_or_queue(bucket, &table, item_name, name, Some(entry), names::BACKFILL_QUEUE).await;
            continue;
        } else if peek(bucket, &name).await.is_none() {
            counts.replace(Some(scope), None, Some(entry.size()));
        }
        bucket.tx.put(name, entry.0);
    }
    if !items.is_empty() && !is_split {
        bucket.put_counts(names::counts(table.number, Slot(0)), &counts);
    }
    outcome
}

/// Updates the expiry records of one page of the table's items, from the name `from` on.
pub(super) async fn expiries(bucket: &Bucket, number: TableNumber, from: &[u8], skips_damage: bool) -> StepOutcome {
    let table = match table_of(bucket, number).await {
        Ok(Some(table)) if table.number == number => table,
        Ok(_) => return StepOutcome::Done,
        Err(_) => return StepOutcome::Damaged(None),
    };
    let ItemPage { items, outcome } = items(bucket, table.number, from, skips_damage).await;
    for (name, item) in &items {
        ttl::forget(bucket, &table.former_ttls, name, item);
        ttl::remember(bucket, &table, name, item);
    }
    outcome
}

/// True until enough of the entries that were queued for this index have been delivered.
pub(super) fn must_wait(bucket: &Bucket, index: TableNumber) -> bool {
    queues::of_backfill(bucket, index).is_none_or(|queued| queued > QUEUED_MAX)
}

/// Reads and decodes the next page of a table's items, or of a global index's entries.
pub(super) async fn items(bucket: &Bucket, number: TableNumber, from: &[u8], skips_damage: bool) -> ItemPage {
    let Bounds { start, end } = names::bounds(&names::space(number, names::ITEMS));
    let page = page(bucket, start.max(Name::copy_from_slice(from)), end, SLICE_ITEMS).await;
    let mut items = Vec::new();
    let mut bytes = 0;
    for (name, record) in page.records {
        if bytes >= SLICE_BYTES {
            return ItemPage {
                items,
                outcome: StepOutcome::More(name),
            };
        }
        bytes += name.len() + record.len();
        match bucket.decode(&StoredItem(record)).await {
            _ if !bucket.tx.slots().contains(Slot::of(&name).0) => {}
            Ok(item) => items.push((name, item)),
            Err(_) if skips_damage => {}
            Err(_) => {
                return ItemPage {
                    items,
                    outcome: StepOutcome::Damaged(Some(name)),
                };
            }
        }
    }
    ItemPage {
        items,
        outcome: page.next.map_or(StepOutcome::Done, StepOutcome::More),
    }
}
