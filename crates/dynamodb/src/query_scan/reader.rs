//! Reads the items of one page of a Query, Scan or SELECT from a *span*, which is a range of record names.
//!
//! A page ends at its `Limit` or after 1 MiB, both counted before filter and projection. It also ends at a limit on its
//! work (estimated CPU time) and on its scans of the store, because the request holds up all others, and would be
//! stopped after a few seconds.

use bytes::Bytes;
use torc_txn::limits::PAGE_RECORDS_MAX;
use torc_txn::{Direction, Range};

use crate::expression::Condition;
use crate::items::capacity::{ConsumedCapacity, READ_UNIT_BYTES, read_units};
use crate::limits::{PAGE_BYTES_MAX, PAGE_SCANS_MAX, PAGE_WORK_MAX};
use crate::protocol::error::Result;
use crate::protocol::job_errors::damaged;
use crate::query_scan::source::TableOrIndex;
use crate::query_scan::span::Span;
use crate::storage::bucket::Bucket;
use crate::storage::work::VISIT_NS;
use crate::value::{Item, StoredItem};

/// The records that the first scan asks for. Most queries find few items; each further scan asks for twice as many.
const FIRST_SCAN_RECORDS: u32 = 64;
/// What reading a record from the store and passing it on costs.
const RECORD_NS: usize = 4_000;

/// What a page returns of each item that passes its filter.
#[derive(Clone, Copy)]
pub(crate) enum Output<'a> {
    Nothing,
    Whole,
    /// The result of a projecting function. The number counts its paths, for the estimate of work.
    Part(&'a dyn Fn(&Item) -> Item, usize),
}

/// The parameters with which a page is read.
pub(crate) struct Reader<'a> {
    pub source: TableOrIndex<'a>,
    pub direction: Direction,
    pub limit: Option<u32>,
    pub is_consistent: bool,
    pub filter: Option<&'a Condition>,
    /// True if each index entry's item is fetched from the table, so that filter and output see the whole item.
    pub fetches: bool,
    pub output: Output<'a>,
}

/// The items of a page so far, and how much of its limits it has used.
#[derive(Default)]
pub(crate) struct Page {
    pub items: Vec<StoredItem>,
    /// The number of items that have passed the filter.
    pub count: usize,
    /// The number of items read, before the filter.
    pub scanned_count: usize,
    pub consumed: ConsumedCapacity,
    /// The size of what was read, before filter and projection.
    bytes: usize,
    /// The estimated CPU time used, in nanoseconds.
    work: usize,
    /// The number of range scans of the store.
    scans: usize,
}

/// Where a page has ended before its span did.
pub(crate) struct Stop {
    /// The bound at which the rest of the span begins.
    pub front: Bytes,
    /// The last record that was read in the span; `None` if the page has met only deleted records there.
    pub last: Option<StoredItem>,
}

impl Reader<'_> {
    pub(crate) fn is_full(&self, page: &Page) -> bool {
        self.has_all_items(page) || page.scans >= PAGE_SCANS_MAX
    }

    /// True if the page has reached its `Limit`, or its limit of bytes or of work, and so takes no further item.
    fn has_all_items(&self, page: &Page) -> bool {
        self.records_left(page) == 0 || page.bytes >= PAGE_BYTES_MAX || page.work >= PAGE_WORK_MAX
    }

    fn records_left(&self, page: &Page) -> u32 {
        let limit = self.limit.unwrap_or(u32::MAX).max(1);
        limit.saturating_sub(page.scanned_count as u32)
    }

    /// Adds the items of a span to the page. Like DynamoDB, it does not check whether any items follow a full page.
    pub(crate) async fn read(&self, bucket: &Bucket, mut rest: Span, page: &mut Page) -> Result<Option<Stop>> {
        let mut last = None;
        let mut bytes = 0;
        let mut records_max = self.records_left(page).min(FIRST_SCAN_RECORDS);
        while !rest.is_empty() && !self.is_full(page) {
            let start = rest.start.clone();
            let end = rest.end.clone();
            let direction = self.direction;
            let found = bucket
                .tx
                .scan(Range {
                    start,
                    end,
                    records_max,
                    direction,
                })
                .await;
            page.scans += 1;
            // A scan comes back empty if it meets only deletions that are not stored yet. The next scans must grow
            // whatever the `Limit` is, or they would skip those one at a time.
            let wanted = if found.records.is_empty() {
                u32::MAX
            } else {
                self.records_left(page)
            };
            let mut left = found.next.map(|next| rest.with_front(next, direction));
            for (name, record) in found.records {
                let record = StoredItem(record);
                bytes += record.size();
                self.add(bucket, &record, page).await?;
                last = Some(record);
                if self.has_all_items(page) {
                    left = Some(rest.past(&name, direction));
                    break;
                }
            }
            records_max = (2 * records_max).min(wanted).min(PAGE_RECORDS_MAX);
            match left {
                Some(left) => rest = left,
                None => rest.start = rest.end.clone(),
            }
        }
        page.consumed
            .add(self.source.index, read_units(bytes, self.is_consistent));
        let front = rest.front(self.direction).clone();
        Ok((!rest.is_empty()).then_some(Stop { front, last }))
    }

    async fn add(&self, bucket: &Bucket, record: &StoredItem, page: &mut Page) -> Result<()> {
        let mut stored = record.clone();
        let mut decoded = None;
        let mut passes = true;
        let work = bucket.work();
        bucket.spend(RECORD_NS).await;
        page.scanned_count += 1;
        page.bytes += record.size();
        if self.fetches {
            stored = self.fetch(bucket, record).await?;
            // DynamoDB rounds each fetched item up for the page's size too, which bounds the number of fetches.
            page.bytes += stored.size().next_multiple_of(READ_UNIT_BYTES);
            page.consumed.add(None, read_units(stored.size(), self.is_consistent));
        }
        if let Some(filter) = self.filter {
            passes = filter
                .holds(bucket, decoded.insert(bucket.decode(&stored).await?))
                .await?;
        }
        page.count += usize::from(passes);
        match self.output {
            Output::Whole if passes => page.items.push(stored),
            Output::Part(part, paths) if passes => {
                let item = match decoded {
                    Some(item) => item,
                    None => bucket.decode(&stored).await?,
                };
                bucket.spend(paths * VISIT_NS).await;
                page.items.push(bucket.encode(&part(&item)).await);
            }
            Output::Nothing | Output::Whole | Output::Part(..) => {}
        }
        page.work += bucket.work() - work;
        Ok(())
    }

    /// Reads the item of a local index's entry. Both are written together, so a missing item means damage.
    async fn fetch(&self, bucket: &Bucket, entry: &StoredItem) -> Result<StoredItem> {
        let table = self.source.table;
        let name = table
            .item_name(&bucket.decode_keys(table, entry).await?)
            .ok_or_else(damaged)?;
        bucket.spend(RECORD_NS).await;
        bucket.tx.get(&name).await.map(StoredItem).ok_or_else(damaged)
    }
}
