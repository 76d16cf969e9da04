//! Query: a page of one partition, in ascending or descending order of its sort keys.

use serde::{Deserialize, Serialize};
use torc_txn::Direction;
use torc_txn::groups::AccessPlan;

use crate::command::{Command, Mode};
use crate::expression::messages::no_key_condition;
use crate::expression::{Condition, Expressions, KeyCondition, KeyTest, RequestKind};
use crate::protocol::caller::Need;
use crate::protocol::error::Result;
use crate::protocol::json::Json;
use crate::protocol::reply::Reply;
use crate::query_scan::key_condition::Selection;
use crate::query_scan::request::PageRequest;
use crate::query_scan::source::TableOrIndex;
use crate::query_scan::span::Span;
use crate::query_scan::{messages, start_key};
use crate::storage::bucket::Bucket;
use crate::value::Item;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Query {
    page: PageRequest,
    key_condition: KeyCondition,
    is_backwards: bool,
    /// True if the filter came as `QueryFilter`. An error about the filter names its parameter.
    has_legacy_filter: bool,
}

pub(super) fn compile(request: &Json<'_>) -> Result<Query> {
    Expressions::check_styles(request, RequestKind::Query)?;
    let start = start_key::of_request(request)?;
    let mut expressions = Expressions::read(request, RequestKind::Query)?;
    let key_condition = expressions.key_condition.take().ok_or_else(no_key_condition)?;
    let query = Query {
        page: PageRequest::new(request, start, expressions)?,
        key_condition,
        is_backwards: request.bool("ScanIndexForward") == Some(false),
        has_legacy_filter: request.has("QueryFilter"),
    };
    Ok(query)
}

impl Command for Query {
    fn needs(&self) -> Vec<Need> {
        self.page.needs()
    }

    fn mode(&self) -> Mode {
        self.page.mode()
    }

    async fn plan(&self, bucket: &Bucket, plan: &mut AccessPlan) -> Option<()> {
        let table = bucket.table(&self.page.table.name).await.ok()?;
        plan.touch(self.span(self.page.any_source(&table)?).ok()?.slot());
        Some(())
    }

    async fn run(&self, bucket: &Bucket) -> Result<Reply> {
        let table = bucket.table(&self.page.table.name).await?;
        let source = self.page.source(&table)?;
        let span = self.span(source)?;
        if bucket.tx.is_sampled()
            && let Ok(selection) = Selection::new(source, &self.key_condition)
        {
            bucket.sample_partition(&table, selection.partition.into_iter());
        }
        if let Some(filter) = &self.page.filter {
            self.check_filter(source, filter)?;
        }
        self.page.read(bucket, source, span, self.direction()).await
    }
}

impl Query {
    fn direction(&self) -> Direction {
        if self.is_backwards {
            Direction::Backwards
        } else {
            Direction::Forwards
        }
    }

    fn span(&self, source: TableOrIndex<'_>) -> Result<Span> {
        let selection = Selection::new(source, &self.key_condition);
        let Some(key) = &self.page.start else {
            return Ok(selection?.span(source));
        };
        let resume = |selection: &Selection<'_>| start_key::resume(key, &selection.span(source), self.direction());
        match selection.as_ref().ok().and_then(resume) {
            Some(rest) => Ok(rest),
            None => self.span_after(source, selection, key),
        }
    }

    /// The part of the query's span (range of record names) after `ExclusiveStartKey`. DynamoDB refuses a start key
    /// that no page of this query can have ended on. It checks the key's shape before the key condition, and its sort
    /// keys before its partition.
    fn span_after(&self, source: TableOrIndex<'_>, selection: Result<Selection<'_>>, key: &Item) -> Result<Span> {
        let name = start_key::name_of(source, key)?.ok_or_else(messages::invalid_start)?;
        let selection = selection?;
        let partition = start_key::values_in(key, &source.keys().partition);
        let span = selection.span_in(source, &partition);
        if !span.contains(&name) {
            return Err(messages::start_outside_range());
        }
        let rest = span.past(&name, self.direction());
        match (selection.test, rest.is_empty(), partition == selection.partition) {
            (_, false, true) => Ok(rest),
            (None, true, _) | (Some(KeyTest::Eq(_)), true, true) => Err(messages::start_is_only_item()),
            (None, false, false) | (Some(KeyTest::BeginsWith(_)), true, true) => Err(messages::start_outside_query()),
            (Some(_), false, false) | (Some(KeyTest::Eq(_)), true, false) => Err(messages::start_in_other_partition()),
            (Some(_), true, _) => Err(messages::start_outside_range()),
        }
    }

    fn check_filter(&self, source: TableOrIndex<'_>, filter: &Condition) -> Result<()> {
        let is_filtered = |name: &str| filter.paths().any(|path| path.attribute == name);
        match source.keys().all().find(|key| is_filtered(&key.name)) {
            Some(key) => Err(messages::key_in_filter(&key.name, self.has_legacy_filter)),
            None => source.check_filter(filter),
        }
    }
}
