//! BatchGetItem. It leaves keys unprocessed once it has read too many bytes, or has used as much estimated CPU time as
//! one page of a Query may.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use torc_txn::groups::AccessPlan;

use crate::command::{Command, Mode};
use crate::expression::{Expressions, Projection, RequestKind};
use crate::items::capacity::{ReturnCapacity, read_units};
use crate::items::get::{Fetched, fetch};
use crate::items::table_name::TableName;
use crate::items::usage::Usage;
use crate::items::{keys, messages};
use crate::limits::{BATCH_READ_BYTES_MAX, BATCH_READS_MAX, JOB_MARGIN_BYTES, PAGE_WORK_MAX};
use crate::protocol::caller::{Access, Need};
use crate::protocol::error::Result;
use crate::protocol::json::Json;
use crate::protocol::reply::{Plain, Reply};
use crate::storage::bucket::Bucket;
use crate::value::{Item, StoredItem, item_from_json};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct BatchGet {
    parts: Vec<TableReads>,
    capacity: ReturnCapacity,
}

/// The reads of one table.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct TableReads {
    table: TableName,
    keys: Vec<Item>,
    projection: Option<Projection>,
    original: OriginalParameters,
}

/// The parameters that the request gave for a table besides `Keys`. The reply repeats them with the unprocessed keys,
/// ready to be sent again.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct OriginalParameters {
    is_consistent: Option<bool>,
    expression: Option<String>,
    names: Option<BTreeMap<String, String>>,
    attributes: Option<Vec<String>>,
}

pub(super) fn compile(request: &Json<'_>) -> Result<BatchGet> {
    let tables = request.map("RequestItems").unwrap_or_default().iter();
    let parts = tables.map(|(table, reads)| TableReads::of(table, reads));
    let batch = BatchGet {
        parts: parts.collect::<Result<_>>()?,
        capacity: ReturnCapacity::of(request),
    };
    batch.check_length()?;
    Ok(batch)
}

impl TableReads {
    fn of(table: &str, reads: &Json<'_>) -> Result<Self> {
        let table = TableName::new(table)?;
        Expressions::check_styles(reads, RequestKind::Get)?;
        let projection = Expressions::read(reads, RequestKind::Get)?.projection;
        let keys = reads.list("Keys").unwrap_or_default().iter().map(item_from_json);
        let keys: Vec<Item> = keys.collect::<Result<_>>()?;
        if BTreeSet::from_iter(keys.iter().map(|key| StoredItem::new(key).0)).len() < keys.len() {
            return Err(messages::batch_repeats_key());
        }
        let text = |json: &Json<'_>| json.as_text().unwrap_or_default().to_owned();
        let original = OriginalParameters {
            is_consistent: reads.bool("ConsistentRead"),
            expression: reads.text("ProjectionExpression").map(String::from),
            names: (reads.map("ExpressionAttributeNames")).map(|names| {
                names
                    .iter()
                    .map(|(short, name)| (short.to_string(), text(name)))
                    .collect()
            }),
            attributes: (reads.list("AttributesToGet")).map(|names| names.iter().map(text).collect()),
        };
        Ok(Self {
            table,
            keys: keys.into_iter().map(keys::bounded).collect(),
            projection,
            original,
        })
    }

    fn is_consistent(&self) -> bool {
        self.original.is_consistent == Some(true)
    }

    /// The entry of `UnprocessedKeys` that asks for the keys from this position on.
    fn rest(&self, from: usize) -> Reply {
        (Reply::new().with("Keys", Vec::from_iter(&self.keys[from..])))
            .with_some("ConsistentRead", self.original.is_consistent)
            .with_some("ProjectionExpression", self.original.expression.as_ref())
            .with_some("ExpressionAttributeNames", self.original.names.as_ref().map(Plain))
            .with_some("AttributesToGet", self.original.attributes.as_ref())
    }
}

impl BatchGet {
    fn check_length(&self) -> Result<()> {
        if self.parts.iter().map(|part| part.keys.len().max(1)).sum::<usize>() > BATCH_READS_MAX {
            return Err(messages::batch_too_long("BatchGetItem"));
        }
        Ok(())
    }
}

impl Command for BatchGet {
    fn needs(&self) -> Vec<Need> {
        self.parts.iter().map(|part| part.table.need(Access::Read)).collect()
    }

    fn mode(&self) -> Mode {
        Mode::of_read(self.parts.iter().any(TableReads::is_consistent))
    }

    async fn plan(&self, bucket: &Bucket, plan: &mut AccessPlan) -> Option<()> {
        self.check_length().ok()?;
        for part in &self.parts {
            let table = bucket.table(&part.table.name).await.ok()?;
            (part.keys.iter().filter_map(|key| table.item_name(key))).for_each(|name| plan.read(name));
        }
        Some(())
    }

    async fn run(&self, bucket: &Bucket) -> Result<Reply> {
        self.check_length()?;
        let mut names = Vec::new();
        for part in &self.parts {
            let table = bucket.table(&part.table.name).await?;
            let own = part.keys.iter().map(|key| keys::name_of_key(&table, key));
            names.push(own.collect::<Result<Vec<_>>>()?);
        }
        // The stored bytes need a limit too: an item of many small values is longer in its stored form than as DynamoDB
        // counts it.
        let stored_max = bucket
            .tx
            .context()
            .limits
            .replies_bytes
            .saturating_sub(JOB_MARGIN_BYTES);
        let mut bytes = 0;
        let mut stored = 0;
        let mut is_full = false;
        let mut responses = Reply::new();
        let mut unprocessed = Reply::new();
        let mut usage = Usage::default();
        for (part, names) in self.parts.iter().zip(&names) {
            let mut items = Vec::new();
            let mut read = 0;
            while let Some(name) = names.get(read)
                && !is_full
            {
                let Fetched { size, item } = fetch(bucket, name, part.projection.as_ref()).await?;
                bytes += item.as_ref().map_or(0, StoredItem::size);
                stored += item.as_ref().map_or(0, |item| item.0.len());
                is_full = bytes > BATCH_READ_BYTES_MAX || stored > stored_max;
                if !is_full {
                    (usage.consumed(&part.table)).add(None, read_units(size, part.is_consistent()));
                    items.extend(item);
                    read += 1;
                    is_full = bucket.work() >= PAGE_WORK_MAX;
                }
            }
            responses = responses.with(part.table.as_given(), items);
            unprocessed = unprocessed.with_some(part.table.as_given(), (read < names.len()).then(|| part.rest(read)));
        }
        let reply = usage.reply(self.capacity, None).with("Responses", responses);
        Ok(reply.with("UnprocessedKeys", unprocessed))
    }
}
