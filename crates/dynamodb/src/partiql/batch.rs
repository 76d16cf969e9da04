//! BatchExecuteStatement: reads or writes of single items, each of which succeeds or fails on its own.

use std::collections::BTreeSet;
use std::rc::Rc;

use serde::{Deserialize, Serialize};
use torc_txn::Name;
use torc_txn::groups::AccessPlan;

use crate::command::{Command, Mode};
use crate::items::capacity::{ConsumedCapacity, ReturnCapacity, read_units};
use crate::items::{Failure, Fetched, Read, TableName, Usage, Write, fetch, keys, messages as item_messages};
use crate::limits::BATCH_WRITES_MAX;
use crate::partiql::statement::{Statement, Verb, mode_of};
use crate::partiql::{grammar, item, messages, select};
use crate::protocol::caller::Need;
use crate::protocol::error::{Error, ErrorKind, Result};
use crate::protocol::json::Json;
use crate::protocol::reply::Reply;
use crate::storage::bucket::Bucket;
use crate::storage::names::HashPrefix;
use crate::storage::schema::Table;
use crate::value::StoredItem;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct StatementBatch {
    /// Each statement, or the message that says why it could not be parsed.
    statements: Vec<std::result::Result<Statement, String>>,
    detail: ReturnCapacity,
}

/// A statement that has been translated for its table.
struct BatchMember<'a> {
    statement: &'a Statement,
    table: Rc<Table>,
    operation: ItemOperation,
    /// The name of the item's record, or the error if the operation fails its own checks.
    name: Result<Name>,
}

enum ItemOperation {
    Read(Read),
    Write(Write),
}

pub(super) fn compile(request: &Json<'_>) -> Result<StatementBatch> {
    let mut statements = Vec::new();
    for member in request.list("Statements").unwrap_or_default() {
        statements.push(match grammar::read(member) {
            Ok(statement) if statement.verb == Verb::Exists => Err(messages::exists_outside_transaction().message),
            Ok(statement) => Ok(statement),
            Err(error) if error.kind == ErrorKind::Validation => Err(error.message),
            Err(error) => return Err(error),
        });
    }
    let detail = ReturnCapacity::of(request);
    Ok(StatementBatch { statements, detail })
}

impl Command for StatementBatch {
    fn adds_to(&self, table: &str) -> bool {
        self.statements
            .iter()
            .flatten()
            .any(|statement| statement.adds_to(table))
    }

    fn needs(&self) -> Vec<Need> {
        self.statements.iter().flatten().map(Statement::need).collect()
    }

    fn mode(&self) -> Mode {
        mode_of(self.statements.iter().flatten())
    }

    async fn hash_prefix(&self, bucket: &Bucket) -> HashPrefix {
        item::hash_prefix(bucket, self.statements.iter().flatten().next()).await
    }

    async fn plan(&self, bucket: &Bucket, plan: &mut AccessPlan) -> Option<()> {
        for statement in self.statements.iter().flatten() {
            item::plan(bucket, statement, plan).await;
        }
        Some(())
    }

    async fn run(&self, bucket: &Bucket) -> Result<Reply> {
        let members = self.members(bucket).await?;
        let mut responses = Vec::new();
        let mut usage = Usage::default();
        for member in &members {
            responses.push(match member {
                Ok(member) => member.response(bucket, usage.consumed(member.table_name())).await?,
                Err(error) => refusal(error.clone().into())?,
            });
            bucket.check_work()?;
        }
        Ok(usage.reply(self.detail, None).with("Responses", responses))
    }
}

impl StatementBatch {
    /// Translates all statements before anything is written. It fails as a whole for faults of the batch, such as
    /// duplicate keys, or a mix of reads and writes.
    async fn members(&self, bucket: &Bucket) -> Result<Vec<Result<BatchMember<'_>>>> {
        if self.statements.len() > BATCH_WRITES_MAX {
            return Err(item_messages::batch_too_long("BatchExecuteStatement"));
        }
        let mut members = Vec::new();
        let mut are_reads = BTreeSet::new();
        let mut names = Vec::new();
        for statement in &self.statements {
            let member = match statement {
                Ok(statement) => BatchMember::new(bucket, statement).await,
                Err(message) => Err(Error::validation(message)),
            };
            bucket.check_work()?;
            match &member {
                Ok(Some(member)) => {
                    are_reads.insert(member.statement.select().is_some());
                    names.extend(member.name.clone());
                }
                Ok(None) => drop(are_reads.insert(true)),
                Err(_) => {}
            }
            members.push(member.and_then(|member| member.ok_or_else(|| messages::no_item("BatchExecuteStatement"))));
        }
        if are_reads.len() > 1 {
            return Err(messages::mixed_batch());
        }
        if BTreeSet::from_iter(&names).len() < names.len() {
            return Err(item_messages::batch_repeats_key());
        }
        Ok(members)
    }
}

impl<'a> BatchMember<'a> {
    /// Translates a statement; `None` if it is a read that does not name exactly one item.
    async fn new(bucket: &Bucket, statement: &'a Statement) -> Result<Option<Self>> {
        bucket.spend(statement.work_ns()).await;
        let table = bucket.table(&statement.table).await?;
        let (name, operation) = if let Some(select) = statement.select() {
            let Some(read) = item::read(select::source(&table, statement)?, statement, select)? else {
                return Ok(None);
            };
            (keys::name_of_key(&table, &read.key), ItemOperation::Read(read))
        } else {
            let write = item::write(&table, statement)?;
            item::check_key(bucket, &table, &write).await?;
            (write.check(bucket, &table).await, ItemOperation::Write(write))
        };
        Ok(Some(Self {
            statement,
            table,
            operation,
            name,
        }))
    }

    fn table_name(&self) -> &TableName {
        let (ItemOperation::Read(Read { table, .. }) | ItemOperation::Write(Write { table, .. })) = &self.operation;
        table
    }

    async fn response(&self, bucket: &Bucket, consumed: &mut ConsumedCapacity) -> Result<Reply> {
        let response = match self.perform(bucket, consumed).await {
            Ok(item) => Reply::new().with_some("Item", item),
            Err(failure) => refusal(failure)?,
        };
        Ok(response.with("TableName", &self.table.name))
    }

    async fn perform(
        &self,
        bucket: &Bucket,
        consumed: &mut ConsumedCapacity,
    ) -> std::result::Result<Option<StoredItem>, Failure> {
        let name = self.name.clone()?;
        match &self.operation {
            ItemOperation::Read(read) => {
                let Fetched { size, item } = fetch(bucket, &name, read.projection.as_ref()).await?;
                consumed.add(None, read_units(size, self.statement.is_consistent));
                Ok(item)
            }
            ItemOperation::Write(write) => {
                let written = write.apply(bucket, &self.table, &name, consumed).await?;
                Ok(item::returned(self.statement, written))
            }
        }
    }
}

/// The response to a statement that has failed. A failure that is not the statement's own fails the whole batch.
fn refusal(Failure { error, item }: Failure) -> Result<Reply> {
    let code = match error.kind {
        ErrorKind::ConditionalCheckFailed => "ConditionalCheckFailed",
        ErrorKind::DuplicateItem => "DuplicateItem",
        ErrorKind::ResourceNotFound => "ResourceNotFound",
        ErrorKind::Validation => "ValidationError",
        _ => return Err(error),
    };
    let error = Reply::new()
        .with("Code", code)
        .with_some("Item", item)
        .with("Message", &error.message);
    Ok(Reply::new().with("Error", error))
}
