//! Lists of tables: ListTables, and the inventory that shows tables as buckets.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use torc_txn::Walk;
use torc_txn::names::end_of;

use crate::command::{Command, Mode};
use crate::limits::TABLE_NAME_BYTES_MAX;
use crate::protocol::caller::{Caller, Need, TableNames};
use crate::protocol::error::Result;
use crate::protocol::job_errors::damaged;
use crate::protocol::json::Json;
use crate::protocol::reply::Reply;
use crate::storage::bucket::Bucket;
use crate::storage::names;

const PAGE_TABLES_MAX: usize = 100;
/// The prefix of a table's name where it is shown as a bucket.
const BUCKET_PREFIX: &str = "ddb.";

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct ListTables {
    visible: Option<Vec<TableNames>>,
    /// The table after which the page begins; empty for the first page.
    after: String,
    limit: u8,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Inventory {
    pub visible: Option<Vec<TableNames>>,
}

pub(super) fn compile(request: &Json<'_>, caller: &Caller<'_>) -> Result<ListTables> {
    let list = ListTables {
        visible: caller.visible.map(Vec::from),
        after: request.text("ExclusiveStartTableName").unwrap_or_default().into(),
        limit: request.integer("Limit").map_or(u8::MAX, |limit| limit as u8),
    };
    Ok(list)
}

/// Walks over the schemas that a caller may see.
struct Listing<'a> {
    schemas: Walk,
    visible: Option<&'a [TableNames]>,
}

impl<'a> Listing<'a> {
    fn new(after: &str, visible: Option<&'a [TableNames]>) -> Self {
        let after = &after.as_bytes()[..after.len().min(TABLE_NAME_BYTES_MAX)];
        let first = names::schema("");
        let start = names::after(&[&first, after].concat());
        let end = end_of(&first);
        let schemas = Walk::new(start, end, PAGE_TABLES_MAX as u32 + 1);
        Self { schemas, visible }
    }

    async fn next(&mut self, bucket: &Bucket) -> Result<Option<(String, Bytes)>> {
        while let Some((name, record)) = self.schemas.next(&bucket.tx).await {
            let table = str::from_utf8(names::rest(&name)).map_err(|_| damaged())?;
            bucket
                .tx
                .work(self.visible.map_or(0, |visible| visible.len() / 64))
                .await;
            if TableNames::include(self.visible, table) {
                return Ok(Some((table.into(), record)));
            }
        }
        Ok(None)
    }
}

impl Command for ListTables {
    fn needs(&self) -> Vec<Need> {
        Vec::new()
    }

    fn mode(&self) -> Mode {
        Mode::ConsistentRead
    }

    async fn run(&self, bucket: &Bucket) -> Result<Reply> {
        let limit = usize::from(self.limit).clamp(1, PAGE_TABLES_MAX);
        let mut listing = Listing::new(&self.after, self.visible.as_deref());
        let mut tables = Vec::new();
        let mut last = None;
        while let Some((table, _)) = listing.next(bucket).await? {
            if tables.len() == limit {
                last = tables.last().cloned();
                break;
            }
            tables.push(table);
        }
        Ok((Reply::new().with("TableNames", tables)).with_some("LastEvaluatedTableName", last))
    }
}

impl Command for Inventory {
    fn needs(&self) -> Vec<Need> {
        Vec::new()
    }

    fn mode(&self) -> Mode {
        Mode::EventualRead
    }

    async fn run(&self, bucket: &Bucket) -> Result<Reply> {
        let mut listing = Listing::new("", self.visible.as_deref());
        let mut buckets = Vec::new();
        while let Some((name, record)) = listing.next(bucket).await? {
            let table = bucket.decode_schema(&name, &record)?;
            // Counts are omitted once the request has used up its budget of work, since a split bucket has to ask every
            // Raft group for each table.
            let counts = if bucket.check_work().is_ok() {
                Some(bucket.counts(&table).await)
            } else {
                None
            };
            let row = |name: String, mode: &str, scope| {
                let count = counts
                    .as_ref()
                    .map(|counts| counts.0.get(&scope).copied().unwrap_or_default());
                let named = Reply::new()
                    .with("Name", format!("{BUCKET_PREFIX}{name}"))
                    .with("Mode", mode);
                named
                    .with_some("Items", count.map(|it| it.items))
                    .with_some("Bytes", count.map(|it| it.bytes))
            };
            buckets.push(row(name.clone(), "table", None));
            for (_, index) in table.global_indexes() {
                buckets.push(row(format!("{name}/{}", index.name), "index", Some(index.scope)));
            }
            bucket.tx.work(2 + record.len() / 128).await;
        }
        Ok(Reply::new().with("Buckets", buckets))
    }
}
