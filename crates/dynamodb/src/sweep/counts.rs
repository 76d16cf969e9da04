//! Background work on the counts of tables' items and bytes. A table may have a record of counts in each slot (range of
//! key hashes). In a bucket that is split over several Raft groups, this merges a group's records of each table into
//! the one in its first slot. In an unsplit bucket it reports the size of the tables that have been written, so that
//! the bucket is split in time.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use torc_txn::{Name, SweepProgress, SweepResult};

use crate::protocol::error::Result;
use crate::protocol::job_errors::damaged;
use crate::storage::bucket::Bucket;
use crate::storage::counts::Counts;
use crate::storage::names::{self, Slot, TableNumber};
use crate::storage::sweeping::{SLICE_ITEMS, peek, table_of};

/// The most written records to remember between two slices. Further ones are ignored.
const WRITTEN_MAX: usize = 1 << 16;
/// The pause after a failed merge. It is long, because one damaged schema may fail a record in every slot.
const RETRY_MS: u64 = 8_000;

#[derive(Default)]
struct Written {
    /// The records of counts that were written since the last slice.
    records: BTreeMap<Name, Option<Bytes>>,
    /// The bytes that each record counted when a slice last saw it. `sum` is their total, modulo 2^64.
    bytes: BTreeMap<Name, u64>,
    sum: u64,
    /// The records that could not be merged, and when they are tried again.
    failed: BTreeSet<Name>,
    retry_ms: u64,
}

impl Written {
    /// Queues the failed records again if that is due. It waits for an empty queue, so that they delay no others.
    fn retry_failed(&mut self, now_ms: u64) {
        if self.records.is_empty() && now_ms >= self.retry_ms {
            let failed = std::mem::take(&mut self.failed);
            self.records.extend(failed.into_iter().map(|name| (name, None)));
        }
    }
}

pub(super) fn on_record(bucket: &Bucket, name: &Name, record: Option<&Bytes>) {
    let written = bucket.tx.memo::<RefCell<Written>>();
    let is_split = bucket.tx.is_split();
    let records = &mut written.borrow_mut().records;
    let is_stray = record.is_some() && Slot::of(name).0 != bucket.tx.slots().first;
    if records.len() < WRITTEN_MAX && (is_stray || !is_split) {
        // In a split bucket the name is copied and the value is not kept: a slice of a write from a cross-group
        // transaction could keep a whole job in memory.
        let record = if is_split { None } else { record.cloned() };
        records.insert(
            if is_split {
                Name::copy_from_slice(name)
            } else {
                name.clone()
            },
            record,
        );
    }
}

/// Handles the records of counts that were written since the last slice.
pub(super) async fn sweep(bucket: &Bucket) -> SweepResult {
    let written = bucket.tx.memo::<RefCell<Written>>();
    if !bucket.tx.is_split() {
        let Written {
            records, bytes, sum, ..
        } = &mut *written.borrow_mut();
        for (name, record) in std::mem::take(records) {
            let counts = record.and_then(|record| Counts::decode(&record));
            let new = counts.map(|counts| {
                counts
                    .0
                    .values()
                    .fold(0_u64, |sum, count| sum.wrapping_add(count.bytes))
            });
            let old = match new {
                Some(new) => bytes.insert(name, new),
                None => bytes.remove(&name),
            };
            *sum = sum.wrapping_add(new.unwrap_or(0)).wrapping_sub(old.unwrap_or(0));
        }
        bucket.tx.estimate_size(sum.cast_signed().max(0).cast_unsigned());
        return Ok(SweepProgress::Done);
    }
    let now_ms = bucket.tx.context().time_ms;
    written.borrow_mut().retry_failed(now_ms);
    for _ in 0..SLICE_ITEMS {
        let Some(name) = written.borrow().records.keys().next().cloned() else {
            return Ok(SweepProgress::Done);
        };
        let result = bucket.tx.sweep_item(&name, gather(bucket, &name)).await;
        bucket.tx.settle();
        let written = &mut *written.borrow_mut();
        written.records.remove(&name);
        if result.is_err() && written.failed.len() < WRITTEN_MAX {
            written.failed.insert(name);
            written.retry_ms = now_ms + RETRY_MS;
        }
    }
    Ok(SweepProgress::More)
}

/// Merges a record of counts into the one in the group's first slot. A locked record is skipped: it will either be
/// written again, or can stay as it is.
async fn gather(bucket: &Bucket, name: &Name) -> Result<()> {
    let number = TableNumber::of(name).ok_or_else(damaged)?;
    let first = names::counts(number, Slot(bucket.tx.slots().first));
    if *name == first || !bucket.tx.may_clean(name) || !bucket.tx.may_clean(&first) {
        return Ok(());
    }
    // A dropped table is skipped: its records are being deleted in name order, so a merged record could be left behind.
    let table = table_of(bucket, number).await?;
    if table.is_none_or(|table| table.number != number) {
        return Ok(());
    }
    let Some(record) = peek(bucket, name).await else {
        return Ok(());
    };
    let mut counts = Counts::decode(&record).ok_or_else(damaged)?;
    if let Some(record) = peek(bucket, &first).await {
        counts.add(Counts::decode(&record).ok_or_else(damaged)?);
    }
    bucket.put_counts(first, &counts);
    bucket.tx.delete(name.clone());
    Ok(())
}
