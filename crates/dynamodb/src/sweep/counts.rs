//! The sweep's work on counts. In a split pool it gathers each table's in the group's first slot. In a whole one it
//! tells how large the tables are that have been written, so that the pool is split in time.

use std::cell::RefCell;
use std::collections::BTreeMap;

use bytes::Bytes;
use torc_txn::Name;

use crate::storage::bucket::Bucket;
use crate::storage::counts::Counts;
use crate::storage::names::{self, Slot, TableNumber};
use crate::storage::sweeping::{TURN_ITEMS, peek, table_of};

/// More are left where they are.
const WRITTEN_MAX: usize = 1 << 16;

#[derive(Default)]
struct Written {
    /// The records since the last turn.
    records: BTreeMap<Name, Option<Bytes>>,
    /// The bytes of each earlier one, and their sum modulo 2^64.
    bytes: BTreeMap<Name, u64>,
    sum: u64,
}

pub(super) fn on_record(bucket: &Bucket, name: &Name, record: Option<&Bytes>) {
    let (written, is_split) = (bucket.tx.memo::<RefCell<Written>>(), bucket.tx.is_split());
    let records = &mut written.borrow_mut().records;
    let is_stray = record.is_some() && Slot::of(name).0 != bucket.tx.slots().first;
    if records.len() < WRITTEN_MAX && (is_stray || !is_split) {
        // An adopted record may share the memory of a whole job.
        let record = record.filter(|_| !is_split).cloned();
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

/// True if more is due at once.
pub(super) async fn turn(bucket: &Bucket) -> bool {
    let written = bucket.tx.memo::<RefCell<Written>>();
    if !bucket.tx.is_split() {
        let Written { records, bytes, sum } = &mut *written.borrow_mut();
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
        return false;
    }
    for _ in 0..TURN_ITEMS {
        let Some((name, _)) = written.borrow_mut().records.pop_first() else {
            return false;
        };
        gather(bucket, name).await;
    }
    true
}

/// A record that is locked will be written again, or can stay.
async fn gather(bucket: &Bucket, name: Name) -> Option<()> {
    let number = TableNumber::of(&name)?;
    let first = names::counts(number, Slot(bucket.tx.slots().first));
    (name != first && bucket.tx.may_clean(&name) && bucket.tx.may_clean(&first)).then_some(())?;
    // The records of a dropped table are being deleted in the order of their names.
    table_of(bucket, number)
        .await
        .ok()?
        .filter(|table| table.number == number)?;
    let mut counts = Counts::decode(&peek(bucket, &name).await?)?;
    if let Some(record) = peek(bucket, &first).await {
        counts.add(Counts::decode(&record)?);
    }
    bucket.put_counts(first, &counts);
    bucket.tx.delete(name);
    Some(())
}
