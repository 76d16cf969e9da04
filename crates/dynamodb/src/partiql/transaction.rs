//! ExecuteTransaction: statements on single items, run as TransactGetItems or TransactWriteItems.

use serde::{Deserialize, Serialize};
use torc_txn::groups::Plan;

use crate::command::{Mode, Task};
use crate::idempotency::token::Token;
use crate::items::capacity::Detail;
use crate::items::{Failure, Read, Wanted, Write, messages as item_messages, transact};
use crate::limits::{TRANSACTION_BYTES_MAX, TRANSACTION_ITEMS_MAX};
use crate::partiql::statement::{Statement, mode_of};
use crate::partiql::{grammar, item, messages};
use crate::protocol::caller::{Caller, Need};
use crate::protocol::error::{ErrorKind, Result};
use crate::protocol::json::Json;
use crate::protocol::reply::Reply;
use crate::query_scan::source::Source;
use crate::storage::bucket::Pool;
use crate::storage::names::Place;
use crate::storage::schema::Table;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Transaction {
    statements: Vec<Statement>,
    detail: Detail,
    token: Option<Token>,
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
    let (statements, detail) = (members.map(read).collect::<Result<Vec<_>>>()?, Detail::of(request));
    let bytes = statements.iter().map(Statement::value_bytes).sum();
    if bytes > TRANSACTION_BYTES_MAX {
        return Err(item_messages::transaction_too_large(bytes));
    }
    let token = Token::of(request, caller, &(&statements, detail));
    Ok(Transaction {
        statements,
        detail,
        token,
    })
}

impl Task for Transaction {
    fn needs(&self) -> Vec<Need> {
        self.statements.iter().map(Statement::need).collect()
    }

    fn mode(&self) -> Mode {
        match mode_of(&self.statements) {
            Mode::EventualRead | Mode::ConsistentRead => Mode::ConsistentRead,
            Mode::Write => Mode::Write,
        }
    }

    async fn place(&self, pool: &Pool) -> Place {
        item::place(pool, self.statements.first()).await
    }

    async fn plan(&self, pool: &Pool, plan: &mut Plan) -> Option<()> {
        for statement in &self.statements {
            item::plan(pool, statement, plan).await;
        }
        plan.read(self.token?.name());
        Some(())
    }

    async fn run(&self, pool: &Pool) -> Result<Reply> {
        let Operations { reads, writes } = self.operations(pool).await?;
        if writes.is_empty() {
            return transact::read(pool, &reads, self.detail, true).await;
        }
        let wanted = Wanted {
            capacity: self.detail,
            has_metrics: false,
        };
        let reply = transact::write(pool, &writes, self.token.as_ref(), wanted).await?;
        Ok(reply.with("Responses", Vec::<Reply>::new()))
    }
}

impl Transaction {
    /// A missing table cancels the transaction, but only if no statement is invalid.
    async fn operations(&self, pool: &Pool) -> Result<Operations> {
        if self.statements.len() > TRANSACTION_ITEMS_MAX {
            return Err(item_messages::batch_too_long("ExecuteTransaction"));
        }
        let (mut operations, mut failures, mut lacks_table) = (Operations::default(), Vec::new(), false);
        for (position, statement) in self.statements.iter().enumerate() {
            pool.spend(statement.work_ns()).await;
            pool.check_work()?;
            let failure = match pool.table(&statement.table).await {
                Ok(table) => {
                    operations
                        .add(&table, statement)
                        .map_err(|error| messages::in_transaction(position, error))?;
                    match operations.writes.last().filter(|_| statement.select().is_none()) {
                        Some(write) => write.check(pool, &table).await.err(),
                        None => None,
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
                let read = item::read(Source { table, index: None }, statement, select)?;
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
