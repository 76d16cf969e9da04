//! ExecuteTransaction: statements on single items, run as TransactGetItems or TransactWriteItems.

use serde::{Deserialize, Serialize};
use torc_txn::groups::AccessPlan;

use crate::command::{Command, Mode};
use crate::idempotency::token::ClientRequestToken;
use crate::items::capacity::ReturnCapacity;
use crate::items::{Failure, Read, ReturnUsage, Write, messages as item_messages, transact};
use crate::limits::{TRANSACTION_BYTES_MAX, TRANSACTION_ITEMS_MAX};
use crate::partiql::statement::{Statement, mode_of};
use crate::partiql::{grammar, item, messages};
use crate::protocol::caller::{Caller, Need};
use crate::protocol::error::{ErrorKind, Result};
use crate::protocol::json::Json;
use crate::protocol::reply::Reply;
use crate::query_scan::source::TableOrIndex;
use crate::storage::bucket::Bucket;
use crate::storage::names::HashPrefix;
use crate::storage::schema::Table;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Transaction {
    statements: Vec<Statement>,
    detail: ReturnCapacity,
    token: Option<ClientRequestToken>,
}

#[derive(Default)]
struct Operations {
    reads: Vec<Read>,
    writes: Vec<Write>,
}

pub(super) fn compile(request: &Json<'_>, caller: &Caller<'_>) -> Result<Transaction> {
    let members = request
        .list("TransactStatements")
        .unwrap_or_default()
        .iter()
        .enumerate();
    let read = |(position, member)| grammar::read(member).map_err(|error| messages::in_transaction(position, error));
    let statements = members.map(read).collect::<Result<Vec<_>>>()?;
    let detail = ReturnCapacity::of(request);
    let bytes = statements.iter().map(Statement::value_bytes).sum();
    if bytes > TRANSACTION_BYTES_MAX {
        return Err(item_messages::transaction_too_large(bytes));
    }
    let token = ClientRequestToken::of(request, caller, &(&statements, detail));
    Ok(Transaction {
        statements,
        detail,
        token,
    })
}

impl Command for Transaction {
    fn adds_to(&self, table: &str) -> bool {
        self.statements.iter().any(|statement| statement.adds_to(table))
    }

    fn needs(&self) -> Vec<Need> {
        self.statements.iter().map(Statement::need).collect()
    }

    fn mode(&self) -> Mode {
        match mode_of(&self.statements) {
            Mode::EventualRead | Mode::ConsistentRead => Mode::ConsistentRead,
            Mode::Write => Mode::Write,
        }
    }

    async fn hash_prefix(&self, bucket: &Bucket) -> HashPrefix {
        item::hash_prefix(bucket, self.statements.first()).await
    }

    async fn plan(&self, bucket: &Bucket, plan: &mut AccessPlan) -> Option<()> {
        for statement in &self.statements {
            item::plan(bucket, statement, plan).await;
        }
        plan.read(self.token?.name());
        Some(())
    }

    async fn run(&self, bucket: &Bucket) -> Result<Reply> {
        let Operations { reads, writes } = self.operations(bucket).await?;
        if writes.is_empty() {
            return transact::read(bucket, &reads, self.detail, true).await;
        }
        let wanted = ReturnUsage {
            capacity: self.detail,
            has_metrics: false,
        };
        let reply = transact::write(bucket, &writes, self.token.as_ref(), wanted).await?;
        Ok(reply.with("Responses", Vec::<Reply>::new()))
    }
}

impl Transaction {
    /// Translates the statements to reads and writes. A missing table cancels the transaction, but an invalid statement
    /// is reported first.
    async fn operations(&self, bucket: &Bucket) -> Result<Operations> {
        if self.statements.len() > TRANSACTION_ITEMS_MAX {
            return Err(item_messages::batch_too_long("ExecuteTransaction"));
        }
        let mut operations = Operations::default();
        let mut failures = Vec::new();
        let mut lacks_table = false;
        for (position, statement) in self.statements.iter().enumerate() {
            bucket.spend(statement.work_ns()).await;
            bucket.check_work()?;
            let failure = match bucket.table(&statement.table).await {
                Ok(table) => {
                    operations
                        .add(&table, statement)
                        .map_err(|error| messages::in_transaction(position, error))?;
                    match operations.writes.last() {
                        Some(write) if statement.select().is_none() => write.check(bucket, &table).await.err(),
                        _ => None,
                    }
                }
                Err(error) if error.kind == ErrorKind::ResourceNotFound => {
                    lacks_table = true;
                    Some(error)
                }
                Err(error) => return Err(error),
            };
            failures.push(failure.map(Failure::from));
        }
        let selects = self.statements.iter().filter_map(Statement::select).count();
        if (1..self.statements.len()).contains(&selects) {
            return Err(messages::mixed_transaction());
        }
        if lacks_table {
            Err(transact::cancelled(&failures))
        } else {
            Ok(operations)
        }
    }
}

impl Operations {
    fn add(&mut self, table: &Table, statement: &Statement) -> Result<()> {
        match statement.select() {
            Some(_) if statement.index.is_some() => return Err(messages::index_in_transaction()),
            Some(select) => {
                let read = item::read(TableOrIndex { table, index: None }, statement, select)?;
                self.reads
                    .push(read.ok_or_else(|| messages::no_item("ExecuteTransaction"))?);
            }
            None => self.writes.push(item::write(table, statement)?),
        }
        match statement.returning {
            Some(_) => Err(messages::returning_in_transaction()),
            None => Ok(()),
        }
    }
}
