//! Deletes the records of a dropped table or global index.

use torc_txn::Name;
use torc_txn::limits::PAGE_RECORDS_MAX;
use torc_txn::names::STAMP;

use crate::storage::bucket::Bucket;
use crate::storage::names::{self, Bounds, TableNumber};
use crate::storage::sweeping::{SLICE_BYTES, page};
use crate::sweep::tasks::{StepOutcome, TaskProgress};
use crate::ttl;
use crate::value::StoredItem;

/// Deletes the next page of the records whose names begin with `number`, the id of the table or index. It stops before
/// `STAMP`, a record of the database's own that has the highest name.
pub(super) async fn page_of(bucket: &Bucket, number: TableNumber, progress: &TaskProgress) -> StepOutcome {
    let Bounds { start, end } = names::bounds(&number.0.to_be_bytes());
    let start = start.max(Name::copy_from_slice(&progress.from));
    let page = page(bucket, start, end.min(STAMP), PAGE_RECORDS_MAX).await;
    let items = names::space(number, names::ITEMS);
    let mut bytes = 0;
    for (name, record) in page.records {
        if bytes >= SLICE_BYTES {
            return StepOutcome::More(name);
        }
        bytes += name.len() + record.len();
        // A damaged item's expiry record stays until it is due; `sweep::expiry` then finds no item and deletes it.
        if !progress.ttl_attributes.is_empty() && name.starts_with(&items) {
            let item = bucket.decode(&StoredItem(record)).await.unwrap_or_default();
            ttl::forget(bucket, &progress.ttl_attributes, &name, &item);
        }
        bucket.tx.delete(name);
    }
    page.next.map_or(StepOutcome::Done, StepOutcome::More)
}
