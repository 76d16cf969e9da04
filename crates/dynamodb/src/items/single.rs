//! PutItem, UpdateItem and DeleteItem.

use std::rc::Rc;

use serde::{Deserialize, Serialize};
use torc_txn::Name;
use torc_txn::groups::AccessPlan;

use crate::command::{Command, Mode};
use crate::expression::{Expressions, RequestKind, Update};
use crate::items::action::{Write, WriteAction, Written, attributes};
use crate::items::capacity::ConsumedCapacity;
use crate::items::table_name::TableName;
use crate::items::usage::ReturnUsage;
use crate::items::{keys, messages};
use crate::protocol::caller::Need;
use crate::protocol::error::Result;
use crate::protocol::json::Json;
use crate::protocol::reply::Reply;
use crate::storage::bucket::Bucket;
use crate::storage::names::HashPrefix;
use crate::storage::schema::Table;
use crate::value::{StoredItem, stored_from_json};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct SingleWrite {
    write: Write,
    returns: ReturnValues,
    wanted: ReturnUsage,
}

/// A write that has passed all checks that don't need the stored item.
pub(crate) struct CheckedWrite<'a> {
    single: &'a SingleWrite,
    table: Rc<Table>,
    /// The name of the item's record.
    name: Name,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum ReturnValues {
    None,
    AllOld,
    AllNew,
    UpdatedOld,
    UpdatedNew,
}

/// The kinds of write that the API has.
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
        Some("ALL_OLD") => ReturnValues::AllOld,
        Some("ALL_NEW") => ReturnValues::AllNew,
        Some("UPDATED_OLD") => ReturnValues::UpdatedOld,
        Some("UPDATED_NEW") => ReturnValues::UpdatedNew,
        _ => ReturnValues::None,
    };
    let write = verb.read(request, returns).map_err(messages::of_single_write)?;
    write.action.check_size()?;
    let wanted = ReturnUsage::of(request);
    Ok(SingleWrite { write, returns, wanted })
}

impl Verb {
    /// Reads one action of a transaction.
    pub(super) fn read_action(self, request: &Json<'_>) -> Result<Write> {
        let write = self.read(request, ReturnValues::None)?;
        write.action.check_size().map(|()| write)
    }

    fn read(self, request: &Json<'_>, returns: ReturnValues) -> Result<Write> {
        let table = TableName::of(request)?;
        let kind = if self == Self::Update {
            RequestKind::Update
        } else {
            RequestKind::Write
        };
        Expressions::check_styles(request, kind)?;
        let item = || stored_from_json(request.get("Item").unwrap_or(&Json::Null));
        let key = || attributes(request, "Key").map(keys::bounded);
        let mut action = match self {
            Self::Put if matches!(request.get("torc:restore"), Some(Json::Bool(true))) => WriteAction::Restore(item()?),
            Self::Put => WriteAction::Put(item()?),
            Self::Update => WriteAction::Update(key()?, Update::default()),
            Self::Delete => WriteAction::Delete(key()?),
            Self::Check => WriteAction::Check(key()?),
        };
        if self != Self::Update && !matches!(returns, ReturnValues::None | ReturnValues::AllOld) {
            return Err(messages::only_old_values());
        }
        let Expressions { condition, update, .. } = Expressions::read(request, kind)?;
        if let (WriteAction::Update(_, own), Some(update)) = (&mut action, update) {
            *own = update;
        }
        Ok(Write {
            table,
            action,
            condition,
            returns_old_on_failure: request.text("ReturnValuesOnConditionCheckFailure") == Some("ALL_OLD"),
        })
    }
}

impl SingleWrite {
    pub(super) fn operation(&self) -> &'static str {
        match self.write.action {
            WriteAction::Put(_) | WriteAction::Insert(_) | WriteAction::Restore(_) => "PutItem",
            WriteAction::Update(..) => "UpdateItem",
            WriteAction::Delete(_) => "DeleteItem",
            WriteAction::Check(_) => "ConditionCheck",
        }
    }

    /// Does what [`Command::hash_prefix`] and the checks of [`Command::run`] do, but decodes and hashes the key once.
    /// `None` if the write is invalid; `run` then says why.
    pub(crate) async fn checked(&self, bucket: &Bucket) -> Option<CheckedWrite<'_>> {
        let table = bucket.table(&self.write.table.name).await.ok()?;
        let before_ns = bucket.spent_ns.get();
        let given = self.write.action.keys(bucket, &table).await.ok()?;
        // The key counts twice, so that a request is refused for its work alike by a leader that decodes it twice.
        bucket.spend(bucket.spent_ns.get() - before_ns).await;
        let name = self.write.check_keys(bucket, &table, &given).await.ok()?;
        Some(CheckedWrite {
            single: self,
            table,
            name,
        })
    }

    fn returned(&self, Written { old, new, updated }: Written) -> Option<StoredItem> {
        let touched = match (self.returns, &self.write.action, updated) {
            (ReturnValues::AllOld, ..) => return old,
            (ReturnValues::AllNew, ..) => return new,
            (ReturnValues::UpdatedOld, WriteAction::Update(_, update), Some(item)) => update.touched(&item.old),
            (ReturnValues::UpdatedNew, WriteAction::Update(_, update), Some(item)) => update.touched(&item.new),
            _ => return None,
        };
        (!touched.is_empty()).then(|| StoredItem::new(&touched))
    }
}

impl Command for SingleWrite {
    fn adds_to(&self, table: &str) -> bool {
        self.write.adds_to(table)
    }

    fn needs(&self) -> Vec<Need> {
        vec![self.write.need()]
    }

    fn mode(&self) -> Mode {
        Mode::Write
    }

    async fn hash_prefix(&self, bucket: &Bucket) -> HashPrefix {
        self.write.hash_prefix(bucket).await.unwrap_or_default()
    }

    async fn plan(&self, bucket: &Bucket, plan: &mut AccessPlan) -> Option<()> {
        self.write.plan(bucket, plan).await
    }

    async fn run(&self, bucket: &Bucket) -> Result<Reply> {
        let table = bucket.table(&self.write.table.name).await?;
        let name = self.write.check(bucket, &table).await?;
        CheckedWrite {
            single: self,
            table,
            name,
        }
        .apply(bucket)
        .await
    }
}

impl CheckedWrite<'_> {
    pub(crate) fn hash_prefix(&self) -> HashPrefix {
        HashPrefix::of(&self.name).expect("an item's name holds its hash")
    }

    pub(crate) async fn apply(&self, bucket: &Bucket) -> Result<Reply> {
        let Self { single, table, name } = self;
        let write = &single.write;
        let mut consumed = ConsumedCapacity::default();
        let written = write.apply(bucket, table, name, &mut consumed).await?;
        let metrics = write.metrics(bucket, table, single.wanted).await?;
        let capacity = consumed.reply(write.table.as_given(), single.wanted.capacity);
        Ok((Reply::new().with_some("Attributes", single.returned(written)))
            .with_some("ConsumedCapacity", capacity)
            .with_some("ItemCollectionMetrics", metrics))
    }
}
