//! GetItem, and the read of one item within a batch or a transaction.

use serde::{Deserialize, Serialize};
use torc_txn::Name;
use torc_txn::groups::Plan;

use crate::command::{Mode, Task};
use crate::expression::{Expressions, Form, Projection};
use crate::items::action::attributes;
use crate::items::capacity::{Consumed, Detail, read_units};
use crate::items::keys;
use crate::items::table_name::TableName;
use crate::protocol::caller::{Access, Need};
use crate::protocol::error::Result;
use crate::protocol::json::Json;
use crate::protocol::reply::Reply;
use crate::storage::bucket::Pool;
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
    capacity: Detail,
}

impl Read {
    pub(super) fn of(request: &Json<'_>) -> Result<Self> {
        let table = TableName::of(request)?;
        Expressions::check_styles(request, Form::Get)?;
        let key = keys::bounded(attributes(request, "Key")?);
        let projection = Expressions::read(request, Form::Get)?.projection;
        Ok(Self { table, key, projection })
    }

    pub(crate) async fn plan(&self, pool: &Pool, plan: &mut Plan) -> Option<()> {
        plan.read(pool.table(&self.table.name).await.ok()?.item_name(&self.key)?);
        Some(())
    }
}

pub(super) fn compile(request: &Json<'_>) -> Result<Get> {
    let get = Get {
        read: Read::of(request)?,
        is_consistent: request.bool("ConsistentRead") == Some(true),
        capacity: Detail::of(request),
    };
    Ok(get)
}

/// The size of the whole item, and what the projection leaves of it.
pub(crate) async fn fetch(
    pool: &Pool,
    name: &Name,
    projection: Option<&Projection>,
) -> Result<(usize, Option<StoredItem>)> {
    let Some(item) = pool.tx.get(name).await.map(StoredItem) else {
        return Ok((0, None));
    };
    let size = item.size();
    let Some(projection) = projection else {
        return Ok((size, Some(item)));
    };
    let part = projection.of(&pool.decode(&item).await?);
    Ok((size, Some(pool.encode(&part).await)))
}

pub(super) fn mode(is_consistent: bool) -> Mode {
    if is_consistent {
        Mode::ConsistentRead
    } else {
        Mode::EventualRead
    }
}

impl Task for Get {
    fn needs(&self) -> Vec<Need> {
        vec![self.read.table.need(Access::Read)]
    }

    fn mode(&self) -> Mode {
        mode(self.is_consistent)
    }

    async fn plan(&self, pool: &Pool, plan: &mut Plan) -> Option<()> {
        self.read.plan(pool, plan).await
    }

    async fn run(&self, pool: &Pool) -> Result<Reply> {
        let Read { table, key, projection } = &self.read;
        let name = keys::name_of_key(&*pool.table(&table.name).await?, key)?;
        let (size, item) = fetch(pool, &name, projection.as_ref()).await?;
        let mut consumed = Consumed::default();
        consumed.add(None, read_units(size, self.is_consistent));
        let capacity = consumed.reply(table.as_given(), self.capacity);
        Ok((Reply::new().with_some("ConsumedCapacity", capacity)).with_some("Item", item))
    }
}
