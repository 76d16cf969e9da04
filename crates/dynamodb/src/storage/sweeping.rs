//! What all kinds of the leader's background work (the *sweep*) share: the limits of a *slice*, which is the bounded
//! amount of one kind of work that is done at a time, and reads that a damaged record does not abort.

use std::rc::Rc;

use bytes::Bytes;
use torc_txn::{Name, Page, Range, SweepProgress, SweepResult, Walk};

use crate::protocol::error::Result;
use crate::protocol::job_errors::damaged;
use crate::protocol::table_names::is_table_name;
use crate::storage::bucket::Bucket;
use crate::storage::counts::Counts;
use crate::storage::names::{self, Slot, TableNumber};
use crate::storage::schema::Table;

/// A slice of the sweep ends once it has read this many bytes. It writes little more than it reads.
pub(crate) const SLICE_BYTES: usize = 1 << 20;
/// The items that a slice handles. Each costs a read, and clients wait meanwhile.
pub(crate) const SLICE_ITEMS: u32 = 128;
/// The delay before work that has failed or met a lock is tried again.
pub(crate) const RETRY_MS: u64 = 500;
/// How long to wait for a damaged record. Repairing it from another node, if one has it, takes far less.
pub(crate) const REPAIR_MS: u64 = 60_000;

/// Runs a task's search for the work that earlier leaders have left; true if there is more to search. A search that
/// fails is reported, and does not hold up the work that is already known.
pub(crate) async fn run_search(bucket: &Bucket, search: impl Future<Output = SweepResult>) -> bool {
    bucket.tx.sweep_item(&Bytes::from_static(b"search"), search).await == Ok(SweepProgress::More)
}

/// Reads one record with a scan, which shows the sweep a damaged record as an empty one. A get would abort the sweep.
pub(crate) async fn peek(bucket: &Bucket, name: &Name) -> Option<Bytes> {
    let mut walk = Walk::new(name.clone(), names::after(name), 1);
    walk.next(&bucket.tx).await.map(|(_, record)| record)
}

/// The table that a number belongs or belonged to, or a later table of the same name. An error means that a record is
/// damaged.
pub(crate) async fn table_of(bucket: &Bucket, number: TableNumber) -> Result<Option<Rc<Table>>> {
    let Some(owner) = peek(bucket, &names::owner(number)).await else {
        return Ok(None);
    };
    let name = str::from_utf8(&owner).ok().filter(|name| is_table_name(name));
    let name = name.ok_or_else(damaged)?;
    let record = peek(bucket, &names::schema(name)).await;
    record.map(|record| bucket.decode_schema(name, &record)).transpose()
}

/// Reads the table's record of counts in the first slot (range of key hashes) that this Raft group owns.
pub(crate) async fn counts_of(bucket: &Bucket, table: &Table) -> Result<Counts> {
    match peek(bucket, &names::counts(table.number, Slot(bucket.tx.slots().first))).await {
        Some(record) => Counts::decode(&record).ok_or_else(damaged),
        None => Ok(Counts::default()),
    }
}

/// Scans one page. It may be short or empty before the range ends, since the store skips only a bounded number of
/// tombstones.
pub(crate) async fn page(bucket: &Bucket, start: Name, end: Name, records_max: u32) -> Page {
    bucket.tx.scan(Range::forwards(start, end, records_max)).await
}
