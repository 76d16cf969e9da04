//! GetItem, and the read of one item within a batch or a transaction.

use serde::{Deserialize, Serialize};
use torc_txn::Name;
use torc_txn::groups::AccessPlan;

use crate::command::{Command, Mode};
use crate::expression::{Expressions, Projection, RequestKind};
use crate::items::action::attributes;
use crate::items::capacity::{ConsumedCapacity, ReturnCapacity, read_units};
use crate::items::keys;
use crate::items::table_name::TableName;
use crate::protocol::caller::{Access, Need};
use crate::protocol::error::Result;
use crate::protocol::json::Json;
use crate::protocol::reply::Reply;
use crate::storage::bucket::Bucket;
use crate::value::{Item, StoredItem};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Read {
    pub table: TableName,
    pub key: Item,
    pub projection: Option<Projection>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Get {
    read: Read,
    is_consistent: bool,
    capacity: ReturnCapacity,
}

/// The result of reading one item by its key.
pub(crate) struct Fetched {
    /// The size of the whole item, by which capacity is charged; 0 if there is none.
    pub size: usize,
    /// What the projection leaves of the item.
    pub item: Option<StoredItem>,
}

impl Read {
    pub(super) fn of(request: &Json<'_>) -> Result<Self> {
        let table = TableName::of(request)?;
        Expressions::check_styles(request, RequestKind::Get)?;
        let key = keys::bounded(attributes(request, "Key")?);
        let projection = Expressions::read(request, RequestKind::Get)?.projection;
        Ok(Self { table, key, projection })
    }

    pub(crate) async fn plan(&self, bucket: &Bucket, plan: &mut AccessPlan) -> Option<()> {
        plan.read(bucket.table(&self.table.name).await.ok()?.item_name(&self.key)?);
        Some(())
    }
}

pub(super) fn compile(request: &Json<'_>) -> Result<Get> {
    let get = Get {
        read: Read::of(request)?,
        is_consistent: request.bool("ConsistentRead") == Some(true),
        capacity: ReturnCapacity::of(request),
    };
    Ok(get)
}

/// Reads one item, and applies the projection to it.
pub(crate) async fn fetch(bucket: &Bucket, name: &Name, projection: Option<&Projection>) -> Result<Fetched> {
    let Some(item) = bucket.tx.get(name).await.map(StoredItem) else {
        return Ok(Fetched { size: 0, item: None });
    };
    let size = item.size();
    let Some(projection) = projection else {
        return Ok(Fetched { size, item: Some(item) });
    };
    let part = projection.of(&bucket.decode(&item).await?);
    let item = Some(bucket.encode(&part).await);
    Ok(Fetched { size, item })
}

impl Command for Get {
    fn needs(&self) -> Vec<Need> {
        vec![self.read.table.need(Access::Read)]
    }

    fn mode(&self) -> Mode {
        Mode::of_read(self.is_consistent)
    }

    async fn plan(&self, bucket: &Bucket, plan: &mut AccessPlan) -> Option<()> {
        self.read.plan(bucket, plan).await
    }

    async fn run(&self, bucket: &Bucket) -> Result<Reply> {
        let Read { table, key, projection } = &self.read;
        let schema = bucket.table(&table.name).await?;
        let name = keys::name_of_key(&schema, key)?;
        bucket.sample_key(&schema, key);
        let Fetched { size, item } = fetch(bucket, &name, projection.as_ref()).await?;
        let mut consumed = ConsumedCapacity::default();
        consumed.add(None, read_units(size, self.is_consistent));
        let capacity = consumed.reply(table.as_given(), self.capacity);
        Ok((Reply::new().with_some("ConsumedCapacity", capacity)).with_some("Item", item))
    }
}
