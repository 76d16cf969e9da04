//! BatchWriteItem. A batch is one job (an atomic unit of work at the leader). It leaves writes unprocessed only if they
//! would not fit that job with their index entries, if the job has used up its budget of CPU time, or if they are puts
//! and the disk is full.

use std::collections::BTreeSet;
use std::rc::Rc;

use serde::{Deserialize, Serialize};
use torc_txn::Name;
use torc_txn::groups::AccessPlan;

use crate::command::{Command, Mode};
use crate::items::action::check_size;
use crate::items::keys::{self, ValueOrigin};
use crate::items::messages;
use crate::items::table_name::TableName;
use crate::items::usage::{ReturnUsage, Usage};
use crate::items::write::{Image, ItemChange, item_to_put, needs_attributes};
use crate::limits::{BATCH_WRITES_MAX, JOB_MARGIN_BYTES};
use crate::protocol::caller::{Access, Need};
use crate::protocol::error::Result;
use crate::protocol::json::Json;
use crate::protocol::reply::Reply;
use crate::storage::bucket::Bucket;
use crate::storage::names::HashPrefix;
use crate::storage::schema::Table;
use crate::value::messages::Wording;
use crate::value::{Item, StoredItem, item_from_json_in};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct BatchWrite {
    parts: Vec<(TableName, Vec<WriteRequest>)>,
    wanted: ReturnUsage,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct WriteRequest {
    is_put: bool,
    /// The item of a put, or the key of a deletion.
    attributes: StoredItem,
}

/// A bit for each write that was not applied. The lowest bit is for the first write of the request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Unprocessed(pub u32);

/// The result of a write that has succeeded. Only a batch can leave writes unprocessed.
pub(crate) struct Applied {
    pub reply: Reply,
    pub unprocessed: Unprocessed,
}

/// A write that fits its table's schema.
struct Checked<'a> {
    table_name: &'a TableName,
    table: Rc<Table>,
    name: Name,
    request: &'a WriteRequest,
}

pub(super) fn compile(request: &Json<'_>) -> Result<BatchWrite> {
    let mut parts = Vec::new();
    for (table, writes) in request.map("RequestItems").unwrap_or_default() {
        let writes = writes.as_list().unwrap_or_default().iter().map(WriteRequest::of);
        parts.push((TableName::new(table)?, writes.collect::<Result<_>>()?));
    }
    let wanted = ReturnUsage::of(request);
    let batch = BatchWrite { parts, wanted };
    batch.check_length()?;
    Ok(batch)
}

impl WriteRequest {
    fn of(request: &Json<'_>) -> Result<Self> {
        let (is_put, attributes) = match (request.get("PutRequest"), request.get("DeleteRequest")) {
            (Some(put), None) => (true, put.get("Item")),
            (None, Some(delete)) => (false, delete.get("Key")),
            _ => return Err(messages::not_one_write()),
        };
        let attributes = item_from_json_in(attributes.unwrap_or(&Json::Null), Wording::Older)?;
        let attributes = StoredItem::new(&if is_put { attributes } else { keys::bounded(attributes) });
        if is_put {
            check_size(&attributes)?;
        }
        Ok(Self { is_put, attributes })
    }

    fn reply(&self) -> Reply {
        let (request, member) = if self.is_put {
            ("PutRequest", "Item")
        } else {
            ("DeleteRequest", "Key")
        };
        Reply::new().with(request, Reply::new().with(member, &self.attributes))
    }
}

impl BatchWrite {
    fn check_length(&self) -> Result<()> {
        if self.parts.iter().map(|(_, writes)| writes.len().max(1)).sum::<usize>() > BATCH_WRITES_MAX {
            return Err(messages::batch_too_long("BatchWriteItem"));
        }
        Ok(())
    }

    async fn check(&self, bucket: &Bucket) -> Result<Vec<Checked<'_>>> {
        self.check_length()?;
        let mut all = Vec::new();
        let mut names = BTreeSet::new();
        for (table_name, writes) in &self.parts {
            let table = bucket.table(&table_name.name).await?;
            for request @ WriteRequest { is_put, attributes } in writes {
                let name = if *is_put {
                    keys::name_of_new_item(&table, &bucket.decode_keys(&table, attributes).await?)?
                } else {
                    keys::name_of_key(&table, &bucket.decode(attributes).await?)?
                };
                if !names.insert(name.clone()) {
                    return Err(messages::batch_repeats_key());
                }
                all.push(Checked {
                    table_name,
                    table: table.clone(),
                    name,
                    request,
                });
            }
        }
        Ok(all)
    }

    /// Applies the writes that fit, and at least one. The reply still lacks `UnprocessedItems`, which [`Self::reply`]
    /// adds.
    pub(crate) async fn apply(&self, bucket: &Bucket) -> Result<Applied> {
        let writes = self.check(bucket).await?;
        let context = bucket.tx.context();
        if writes.iter().all(|write| write.request.is_put) {
            bucket.check_space()?;
        }
        let echo_bytes = |write: &Checked<'_>| write.request.attributes.0.len();
        // Besides the limit on a job's writes, there is one on its writes and its reply together. The reply repeats the
        // unprocessed items.
        let mut written = JOB_MARGIN_BYTES;
        let mut echoed = writes.iter().map(echo_bytes).sum::<usize>();
        let mut usage = Usage::default();
        let mut unprocessed = Unprocessed::default();
        let mut is_first = true;
        for (position, write) in writes.iter().enumerate() {
            let WriteRequest { is_put, attributes } = write.request;
            if (context.is_full && *is_put) || !(is_first || bucket.check_work().is_ok()) {
                unprocessed.0 |= 1 << position;
                continue;
            }
            let old = bucket.tx.get(&write.name).await.map(StoredItem);
            let before = match &old {
                Some(old) if needs_attributes(&write.table) => bucket.decode(old).await?,
                _ => Item::new(),
            };
            let (new, attributes) = if *is_put {
                let (new, attributes) = item_to_put(bucket, &write.table, attributes).await?;
                (Some(new), attributes)
            } else {
                (None, bucket.decode(attributes).await?)
            };
            let old = Image::of(&old, Some(&before));
            let new = Image::of(&new, Some(&attributes));
            let change = ItemChange::new(bucket, &write.table, &write.name, old, new, ValueOrigin::Item).await?;
            let with_it = written + bucket.tx.weight_of(change.bytes());
            let without_it = echoed - echo_bytes(write);
            let fits = with_it <= context.limits.writes_bytes && with_it + without_it <= context.limits.done_bytes;
            if !(fits || is_first) {
                unprocessed.0 |= 1 << position;
                continue;
            }
            written = with_it;
            echoed = without_it;
            is_first = false;
            change.apply(bucket, usage.consumed(write.table_name)).await;
            let metrics = self.wanted.metrics(bucket, &write.table, &attributes).await;
            usage.add_metrics(write.table_name, metrics);
        }
        let reply = usage.reply(self.wanted.capacity, None);
        Ok(Applied { reply, unprocessed })
    }

    /// Adds `UnprocessedItems`.
    pub(crate) fn reply(&self, reply: Reply, Unprocessed(mut bits): Unprocessed) -> Reply {
        let mut tables = Reply::new();
        for (table, writes) in &self.parts {
            let mut left = Vec::new();
            for write in writes {
                left.extend((bits & 1 == 1).then(|| write.reply()));
                bits >>= 1;
            }
            tables = tables.with_some(table.as_given(), Some(left).filter(|left| !left.is_empty()));
        }
        reply.with("UnprocessedItems", tables)
    }
}

impl Command for BatchWrite {
    fn adds_to(&self, table: &str) -> bool {
        let own = self.parts.iter().filter(|(name, _)| name.name == table);
        own.flat_map(|(_, writes)| writes).any(|write| write.is_put)
    }

    fn needs(&self) -> Vec<Need> {
        self.parts.iter().map(|(table, _)| table.need(Access::Write)).collect()
    }

    fn mode(&self) -> Mode {
        Mode::Write
    }

    async fn hash_prefix(&self, bucket: &Bucket) -> HashPrefix {
        let hash_prefix = async {
            let (table, writes) = self.parts.first()?;
            let table = bucket.table(&table.name).await.ok()?;
            let given = bucket.decode_keys(&table, &writes.first()?.attributes).await.ok()?;
            Some(keys::hash_prefix(&table, &given))
        };
        hash_prefix.await.unwrap_or_default()
    }

    async fn plan(&self, bucket: &Bucket, plan: &mut AccessPlan) -> Option<()> {
        (self.check(bucket).await.ok()?.into_iter()).for_each(|write| plan.read(write.name));
        Some(())
    }

    async fn run(&self, bucket: &Bucket) -> Result<Reply> {
        let Applied { reply, unprocessed } = self.apply(bucket).await?;
        Ok(self.reply(reply, unprocessed))
    }
}
