//! Backfills: they give the items that a table had before a change of its schema what later writes give theirs. Writes
//! keep the new index or expiry records from the change on, so it does not matter on which side of the cursor they are.
//!
//! A damaged item may yet be repaired, and would then be missing from the index. So a backfill waits before it skips.

use torc_txn::Name;

use crate::indexes::entries::entry;
use crate::indexes::queues;
use crate::mutants::{Mutant, active};
use crate::storage::bucket::Pool;
use crate::storage::names::{self, Number, Slot};
use crate::storage::schema::Scope;
use crate::storage::sweeping::{TURN_BYTES, TURN_ITEMS, counts_of, page, peek, table_of};
use crate::sweep::tasks::Outcome;
use crate::ttl;
use crate::value::{Item, StoredItem};

/// A backfill waits while so many of its entries are queued.
const QUEUED_MAX: usize = 512;

pub(super) async fn index(pool: &Pool, number: Number, from: &[u8], skips_damage: bool) -> Outcome {
    let table = match table_of(pool, number).await {
        Ok(Some(table)) => table,
        Ok(None) => return Outcome::Done,
        Err(_) => return Outcome::Damaged(None),
    };
    let scope = Scope::Global(number);
    let Some(at) = table.indexes.iter().position(|index| index.scope == scope) else {
        return Outcome::Done;
    };
    let mut counts = match counts_of(pool, &table).await {
        Err(_) if !skips_damage => return Outcome::Damaged(None),
        counts => counts.unwrap_or_default(),
    };
    let is_split = pool.tx.is_split();
    if is_split && must_wait(pool, number) {
        return Outcome::Waits;
    }
    let (items, outcome) = items(pool, table.number, from, skips_damage).await;
    let skipped = usize::from(active(Mutant::BackfillSkipsItem) && !from.is_empty());
    for (item_name, item) in items.iter().skip(skipped) {
        let Some((name, entry)) = entry(pool, &table, &table.indexes[at], item, item_name).await else {
            continue;
        };
        if is_split {
            queues::set_or_queue(pool, &table, item_name, (name, Some(entry)), names::BACKFILL_QUEUE).await;
            continue;
        } else if peek(pool, &name).await.is_none() {
            counts.replace(Some(scope), None, Some(entry.size()));
        }
        pool.tx.put(name, entry.0);
    }
    if !items.is_empty() && !is_split {
        pool.put_counts(names::counts(table.number, Slot(0)), &counts);
    }
    outcome
}

pub(super) async fn expiries(pool: &Pool, number: Number, from: &[u8], skips_damage: bool) -> Outcome {
    let table = match table_of(pool, number).await {
        Ok(Some(table)) if table.number == number => table,
        Ok(_) => return Outcome::Done,
        Err(_) => return Outcome::Damaged(None),
    };
    let (items, outcome) = items(pool, table.number, from, skips_damage).await;
    for (name, item) in &items {
        ttl::forget(pool, &table.former_ttls, name, item);
        ttl::remember(pool, &table, name, item);
    }
    outcome
}

/// True until enough of the entries that were queued for this index have been delivered.
pub(super) fn must_wait(pool: &Pool, index: Number) -> bool {
    queues::of_backfill(pool, index).is_none_or(|queued| queued > QUEUED_MAX)
}

/// The next items of a table or entries of a global index, and how the chore stands once they are done.
pub(super) async fn items(
    pool: &Pool,
    number: Number,
    from: &[u8],
    skips_damage: bool,
) -> (Vec<(Name, Item)>, Outcome) {
    let (start, end) = names::bounds(&names::space(number, names::ITEMS));
    let page = page(pool, start.max(Name::copy_from_slice(from)), end, TURN_ITEMS).await;
    let (mut items, mut bytes) = (Vec::new(), 0);
    for (name, record) in page.records {
        if bytes >= TURN_BYTES {
            return (items, Outcome::More(name));
        }
        bytes += name.len() + record.len();
        match pool.decode(&StoredItem(record)).await {
            _ if !pool.tx.slots().contains(Slot::of(&name).0) => {}
            Ok(item) => items.push((name, item)),
            Err(_) if skips_damage => {}
            Err(_) => return (items, Outcome::Damaged(Some(name))),
        }
    }
    (items, page.next.map_or(Outcome::Done, Outcome::More))
}
