//! `ConsumedCapacity` and `ItemCollectionMetrics` in the replies of operations on items.

use serde::{Deserialize, Serialize};

use crate::items::capacity::{CapacityUse, ConsumedCapacity, ReturnCapacity};
use crate::items::table_name::TableName;
use crate::protocol::json::Json;
use crate::protocol::reply::Reply;
use crate::storage::bucket::Bucket;
use crate::storage::schema::{Scope, Table};
use crate::value::Item;

/// Which usage figures the reply to a write must include.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ReturnUsage {
    pub capacity: ReturnCapacity,
    /// True if the request asks for `ItemCollectionMetrics`.
    pub has_metrics: bool,
}

impl ReturnUsage {
    pub(crate) fn of(request: &Json<'_>) -> Self {
        Self {
            capacity: ReturnCapacity::of(request),
            has_metrics: request.text("ReturnItemCollectionMetrics") == Some("SIZE"),
        }
    }

    /// The metrics of the item collection that a written item belongs to. Only tables with a local index have them.
    /// Collections are not counted one by one, so the upper bound is the size of all the table's collections that were
    /// written in this Raft group.
    pub(super) async fn metrics(self, bucket: &Bucket, table: &Table, item: &Item) -> Option<Reply> {
        if !self.has_metrics || !table.indexes.iter().any(|index| matches!(index.scope, Scope::Local(_))) {
            return None;
        }
        let record = bucket.counts_near(table.number, &table.item_name(item)?).await;
        let counts = record.counts.at_least_zero().0;
        let own = counts
            .iter()
            .filter(|(scope, _)| !matches!(scope, Some(Scope::Global(_))));
        let gigabytes = 1 + (own.map(|(_, count)| count.bytes).sum::<u64>() >> 30);
        let key =
            (table.keys.partition.iter()).filter_map(|key| Some((key.name.clone(), item.get(&key.name)?.clone())));
        let metrics = Reply::new().with("ItemCollectionKey", key.collect::<Item>());
        Some(metrics.with("SizeEstimateRangeGB", vec![0.0, gigabytes as f64]))
    }
}

/// What a batch or a transaction has used of each table, in the order of the request.
#[derive(Default)]
pub(crate) struct Usage<'a>(Vec<TableUsage<'a>>);

struct TableUsage<'a> {
    table: &'a TableName,
    consumed: ConsumedCapacity,
    metrics: Vec<Reply>,
}

impl<'a> Usage<'a> {
    pub(crate) fn consumed(&mut self, table: &'a TableName) -> &mut ConsumedCapacity {
        &mut self.of(table).consumed
    }

    pub(super) fn add_metrics(&mut self, table: &'a TableName, metrics: Option<Reply>) {
        let known = &mut self.of(table).metrics;
        known.extend(metrics.filter(|metrics| !known.contains(metrics)));
    }

    /// The table's entry, which is added if it is missing.
    fn of(&mut self, table: &'a TableName) -> &mut TableUsage<'a> {
        let known = self.0.iter().position(|known| known.table.name == table.name);
        let at = known.unwrap_or_else(|| {
            self.0.push(TableUsage {
                table,
                consumed: ConsumedCapacity::default(),
                metrics: Vec::new(),
            });
            self.0.len() - 1
        });
        &mut self.0[at]
    }

    /// The members `ConsumedCapacity` and `ItemCollectionMetrics`. A transaction also says whether its units were for
    /// reading or writing.
    pub(crate) fn reply(&self, detail: ReturnCapacity, transaction: Option<CapacityUse>) -> Reply {
        let each = (self.0.iter()).map(|usage| usage.consumed.reply_as(usage.table.as_given(), detail, transaction));
        let capacity: Option<Vec<Reply>> = each.collect();
        let measured = self.0.iter().filter(|usage| !usage.metrics.is_empty());
        let metrics = measured.fold(None, |all: Option<Reply>, usage| {
            Some(all.unwrap_or_default().with(usage.table.as_given(), &usage.metrics))
        });
        (Reply::new().with_some("ConsumedCapacity", capacity)).with_some("ItemCollectionMetrics", metrics)
    }
}
