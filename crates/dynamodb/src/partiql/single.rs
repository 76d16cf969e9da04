//! ExecuteStatement.

use serde::{Deserialize, Serialize};
use torc_txn::groups::AccessPlan;

use crate::command::{Command, Mode};
use crate::items::capacity::{ConsumedCapacity, ReturnCapacity};
use crate::partiql::next_token::NextToken;
use crate::partiql::select::{self, Paging};
use crate::partiql::statement::{Statement, Verb, mode_of};
use crate::partiql::{grammar, item, messages};
use crate::protocol::caller::Need;
use crate::protocol::error::Result;
use crate::protocol::json::Json;
use crate::protocol::reply::Reply;
use crate::query_scan::limit_of;
use crate::storage::bucket::Bucket;
use crate::storage::names::HashPrefix;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Single {
    statement: Statement,
    limit: Option<u32>,
    token: Option<NextToken>,
    detail: ReturnCapacity,
}

pub(super) fn compile(request: &Json<'_>) -> Result<Single> {
    let statement = grammar::read(request)?;
    if statement.verb == Verb::Exists {
        return Err(messages::exists_outside_transaction());
    }
    let token = request
        .text("NextToken")
        .map(|text| NextToken::read(text, &statement))
        .transpose()?;
    let limit = limit_of(request);
    let detail = ReturnCapacity::of(request);
    Ok(Single {
        statement,
        limit,
        token,
        detail,
    })
}

impl Command for Single {
    fn adds_to(&self, table: &str) -> bool {
        self.statement.adds_to(table)
    }

    fn needs(&self) -> Vec<Need> {
        vec![self.statement.need()]
    }

    fn mode(&self) -> Mode {
        mode_of([&self.statement])
    }

    async fn hash_prefix(&self, bucket: &Bucket) -> HashPrefix {
        item::hash_prefix(bucket, Some(&self.statement)).await
    }

    async fn plan(&self, bucket: &Bucket, plan: &mut AccessPlan) -> Option<()> {
        item::plan(bucket, &self.statement, plan).await
    }

    async fn run(&self, bucket: &Bucket) -> Result<Reply> {
        let statement = &self.statement;
        let limit = self.limit;
        let token = self.token.as_ref();
        let detail = self.detail;
        bucket.spend(statement.work_ns()).await;
        if let Some(select) = statement.select() {
            return select::run(bucket, statement, select, Paging { limit, token, detail }).await;
        }
        let table = bucket.table(&statement.table).await?;
        let mut consumed = ConsumedCapacity::default();
        let write = item::write(&table, statement)?;
        item::check_key(bucket, &table, &write).await?;
        let written = write.perform(bucket, &mut consumed).await?;
        Ok(Reply::new()
            .with_some("ConsumedCapacity", consumed.reply(&table.name, detail))
            .with("Items", Vec::from_iter(item::returned(statement, written))))
    }
}
