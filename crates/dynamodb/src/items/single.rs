//! PutItem, UpdateItem and DeleteItem.

use serde::{Deserialize, Serialize};
use torc_txn::groups::Plan;

use crate::command::{Mode, Task};
use crate::expression::{Expressions, Form};
use crate::items::action::{Action, Write, Written, attributes};
use crate::items::capacity::Consumed;
use crate::items::table_name::TableName;
use crate::items::usage::Wanted;
use crate::items::{keys, messages};
use crate::protocol::caller::Need;
use crate::protocol::error::Result;
use crate::protocol::json::Json;
use crate::protocol::reply::Reply;
use crate::storage::bucket::Pool;
use crate::storage::names::Place;
use crate::value::StoredItem;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct SingleWrite {
    write: Write,
    returns: Returns,
    wanted: Wanted,
}

/// `ReturnValues`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Returns {
    None,
    AllOld,
    AllNew,
    UpdatedOld,
    UpdatedNew,
}

/// The actions that the API has.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Verb {
    Put,
    Update,
    Delete,
    Check,
}

pub(super) fn compile_put(request: &Json<'_>) -> Result<SingleWrite> {
    compile(request, Verb::Put)
}

pub(super) fn compile_update(request: &Json<'_>) -> Result<SingleWrite> {
    compile(request, Verb::Update)
}

pub(super) fn compile_delete(request: &Json<'_>) -> Result<SingleWrite> {
    compile(request, Verb::Delete)
}

fn compile(request: &Json<'_>, verb: Verb) -> Result<SingleWrite> {
    let returns = match request.text("ReturnValues") {
        Some("ALL_OLD") => Returns::AllOld,
        Some("ALL_NEW") => Returns::AllNew,
        Some("UPDATED_OLD") => Returns::UpdatedOld,
        Some("UPDATED_NEW") => Returns::UpdatedNew,
        _ => Returns::None,
    };
    let write = verb.read(request, returns).map_err(messages::of_single_write)?;
    write.action.check_size()?;
    let wanted = Wanted::of(request);
    Ok(SingleWrite { write, returns, wanted })
}

impl Verb {
    /// Reads one action of a transaction.
    pub(super) fn read_action(self, request: &Json<'_>) -> Result<Write> {
        let write = self.read(request, Returns::None)?;
        write.action.check_size().map(|()| write)
    }

    fn read(self, request: &Json<'_>, returns: Returns) -> Result<Write> {
        let table = TableName::of(request)?;
        let form = if self == Self::Update {
            Form::Update
        } else {
            Form::Write
        };
        Expressions::check_styles(request, form)?;
        let item = attributes(request, if self == Self::Put { "Item" } else { "Key" })?;
        if self != Self::Update && !matches!(returns, Returns::None | Returns::AllOld) {
            return Err(messages::only_old_values());
        }
        let Expressions { condition, update, .. } = Expressions::read(request, form)?;
        let action = match self {
            Self::Put if matches!(request.get("torc:restore"), Some(Json::Bool(true))) => {
                Action::Restore(StoredItem::new(&item))
            }
            Self::Put => Action::Put(StoredItem::new(&item)),
            Self::Update => Action::Update(keys::bounded(item), update.unwrap_or_default()),
            Self::Delete => Action::Delete(keys::bounded(item)),
            Self::Check => Action::Check(keys::bounded(item)),
        };
        Ok(Write {
            table,
            action,
            condition,
            shows_old: request.text("ReturnValuesOnConditionCheckFailure") == Some("ALL_OLD"),
        })
    }
}

impl SingleWrite {
    fn returned(&self, Written { old, new, updated }: Written) -> Option<StoredItem> {
        let touched = match (self.returns, &self.write.action, updated) {
            (Returns::AllOld, ..) => return old,
            (Returns::AllNew, ..) => return new,
            (Returns::UpdatedOld, Action::Update(_, update), Some((old, _))) => update.touched(&old),
            (Returns::UpdatedNew, Action::Update(_, update), Some((_, new))) => update.touched(&new),
            _ => return None,
        };
        (!touched.is_empty()).then(|| StoredItem::new(&touched))
    }
}

impl Task for SingleWrite {
    fn needs(&self) -> Vec<Need> {
        vec![self.write.need()]
    }

    fn mode(&self) -> Mode {
        Mode::Write
    }

    async fn place(&self, pool: &Pool) -> Place {
        self.write.place(pool).await.unwrap_or_default()
    }

    async fn plan(&self, pool: &Pool, plan: &mut Plan) -> Option<()> {
        self.write.plan(pool, plan).await
    }

    async fn run(&self, pool: &Pool) -> Result<Reply> {
        let (write, mut consumed) = (&self.write, Consumed::default());
        let written = write.perform(pool, &mut consumed).await?;
        let table = pool.table(&write.table.name).await?;
        let metrics = write.metrics(pool, &table, self.wanted).await?;
        let capacity = consumed.reply(write.table.as_given(), self.wanted.capacity);
        Ok((Reply::new().with_some("Attributes", self.returned(written)))
            .with_some("ConsumedCapacity", capacity)
            .with_some("ItemCollectionMetrics", metrics))
    }
}
