//! Deletes expired items. It visits only the slots (ranges of key hashes) in which the [`ExpirySchedule`] says that
//! something is due. An item with a TTL has an *expiry record*, whose name sorts by the second in which it expires.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use torc_txn::{Name, SweepError, SweepProgress, SweepResult, TimeIndex};

use crate::items::write::delete;
use crate::protocol::error::Result;
use crate::storage::bucket::Bucket;
use crate::storage::names::{Slot, TableNumber};
use crate::storage::schema::Table;
use crate::storage::sweeping::{
    REPAIR_MS, RETRY_MS, SLICE_BYTES, SLICE_ITEMS, counts_of, page, peek, run_search, table_of,
};
use crate::ttl::schedule::{ExpiryCursor, ExpirySchedule, PAGE_RECORDS, search};
use crate::ttl::{self, Expiry};
use crate::value::StoredItem;

/// As at AWS, a date that is more than five years old is taken for a mistake, and the item stays.
const AGE_SECONDS_MAX: u64 = 1_826 * 86_400;

/// Deletes a bounded number of expired items.
pub(super) async fn sweep(bucket: &Bucket) -> SweepResult {
    let schedule = bucket.tx.memo::<RefCell<ExpirySchedule>>();
    let context = bucket.tx.context();
    schedule.borrow_mut().resume_postponed(context.time_ms);
    let is_searching = run_search(bucket, search(bucket, &schedule)).await;
    if context.is_wall_clock_skewed {
        return Ok(SweepProgress::more_if(is_searching));
    }
    let mut slice = Slice {
        bucket,
        schedule: &schedule,
        now: context.wall_ms / 1_000,
        records_left: SLICE_ITEMS + std::mem::take(&mut schedule.borrow_mut().added),
        bytes: 0,
        tables: BTreeMap::new(),
    };
    let records_max = slice.records_left;
    while !slice.is_over() {
        let Some((slot, from)) = schedule.borrow().first_due(slice.now) else {
            break;
        };
        let second = from.second;
        let expiring = async { Result::Ok(slice.expire_slot(slot, from).await) };
        let next = bucket.tx.sweep_item(&ttl::slot_end(slot), expiring).await;
        // An abort rolls the deletions back, so the slot's position changes only now.
        bucket.tx.settle();
        let mut schedule = schedule.borrow_mut();
        schedule.remove(slot);
        match next {
            Ok(Some(next)) => schedule.lower_to(slot, next),
            Ok(None) => {}
            Err(_) => schedule.postpone(slot, second, context.time_ms + RETRY_MS),
        }
    }
    let swept = u64::from(records_max - slice.records_left);
    let lag_ms = schedule.borrow_mut().lag_ms(&context);
    // Until the search has ended, any item may be due.
    match lag_ms.or(is_searching.then_some(0)) {
        Some(lag_ms) => bucket.tx.record_left_due(TimeIndex::OfLanguage, swept, lag_ms),
        None => bucket.tx.record_swept(TimeIndex::OfLanguage, swept, None),
    }
    Ok(SweepProgress::more_if(
        is_searching || schedule.borrow().is_due(slice.now),
    ))
}

/// One bounded run of deletions, with the budget that it has left and the schemas that it has read.
struct Slice<'a> {
    bucket: &'a Bucket,
    schedule: &'a RefCell<ExpirySchedule>,
    /// Seconds since 1970.
    now: u64,
    records_left: u32,
    bytes: usize,
    tables: BTreeMap<TableNumber, Result<Option<Rc<Table>>>>,
}

impl Slice<'_> {
    fn is_over(&self) -> bool {
        self.records_left == 0 || self.bytes >= SLICE_BYTES
    }

    /// Handles one page of a slot's expiry records, and returns the position at which the slot continues.
    async fn expire_slot(&mut self, slot: Slot, ExpiryCursor { second, item }: ExpiryCursor) -> Option<ExpiryCursor> {
        let start = ttl::record_name(slot, second, &item);
        if !self.bucket.tx.may_clean(&start) {
            if self.bucket.tx.slots().contains(slot.0) {
                let until_ms = self.bucket.tx.context().time_ms + RETRY_MS;
                self.schedule.borrow_mut().postpone(slot, second, until_ms);
            }
            return None;
        }
        let page = page(self.bucket, start, ttl::slot_end(slot), PAGE_RECORDS).await;
        let records_left = self.records_left;
        let mut next = page.next;
        for (name, _) in page.records {
            let Expiry { second, item } = ttl::parse_record_name(&name).unwrap_or_default();
            if second > self.now || self.is_over() {
                next = Some(name);
                break;
            }
            self.records_left -= 1;
            let tx = &self.bucket.tx;
            let result = tx.sweep_item(&name, self.expire(second, &name.slice_ref(item))).await;
            match result {
                Ok(()) => tx.delete(name),
                Err(error) => {
                    let delay_ms = if error == SweepError::Damaged {
                        REPAIR_MS
                    } else {
                        RETRY_MS
                    };
                    self.schedule
                        .borrow_mut()
                        .postpone(slot, second, tx.context().time_ms + delay_ms);
                }
            }
        }
        // A page without work costs a read too.
        self.records_left = self.records_left.min(records_left - 1);
        let next = next?;
        let Expiry { second, item } = ttl::parse_record_name(&next)?;
        // Item names can be long, so the cursor keeps the item's name only if its second is due and may be partly done.
        let item = if second <= self.now { item } else { &[] };
        let item = Name::copy_from_slice(item);
        Some(ExpiryCursor { second, item })
    }

    /// Deletes the item if it still expires in this second. An error means that a record is damaged, and nothing has
    /// changed.
    async fn expire(&mut self, second: u64, name: &Name) -> Result<()> {
        let Some(number) = TableNumber::of(name) else {
            return Ok(());
        };
        if self.now - second > AGE_SECONDS_MAX {
            return Ok(());
        }
        let Some(table) = self.table(number).await? else {
            return Ok(());
        };
        let (Some(attribute), Some(record)) = (&table.ttl, peek(self.bucket, name).await) else {
            return Ok(());
        };
        // Each entry of an index has a name of up to two kilobytes to delete.
        self.bytes += record.len() + (2 + table.indexes.len()) * record.len().min(2 << 10);
        let stored = StoredItem(record);
        let item = self.bucket.decode(&stored).await?;
        if ttl::second_of(&item, attribute) != Some(second) {
            return Ok(());
        }
        let deletion = delete(self.bucket, &table, name, &stored, &item);
        self.bucket.tx.operation(deletion).await
    }

    async fn table(&mut self, number: TableNumber) -> Result<Option<Rc<Table>>> {
        if let Some(known) = self.tables.get(&number) {
            return known.clone();
        }
        let mut found = table_of(self.bucket, number).await;
        found = found.map(|table| table.filter(|table| table.number == number));
        // Deleting an item reads the counts. If they are damaged, that would abort the sweep for each item, so they are
        // checked first.
        if let Ok(Some(table)) = &found {
            found = counts_of(self.bucket, table).await.and(found);
        }
        self.tables.insert(number, found.clone());
        found
    }
}
