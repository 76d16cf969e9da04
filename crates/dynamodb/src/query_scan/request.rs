//! What Query and Scan have in common: their parameters, the checks of those, and their reply.

use serde::{Deserialize, Serialize};
use torc_txn::Direction;

use crate::command::Mode;
use crate::expression::{Condition, Expressions, Path, Projection};
use crate::items::capacity::ReturnCapacity;
use crate::items::{TableName, messages as item_messages};
use crate::protocol::caller::{Access, Need};
use crate::protocol::error::Result;
use crate::protocol::json::Json;
use crate::protocol::reply::Reply;
use crate::query_scan::reader::{Output, Page, Reader};
use crate::query_scan::source::TableOrIndex;
use crate::query_scan::span::Span;
use crate::query_scan::{messages, start_key};
use crate::storage::bucket::Bucket;
use crate::storage::schema::{Projected, Table};
use crate::value::Item;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct PageRequest {
    pub table: TableName,
    index: Option<String>,
    is_consistent: bool,
    limit: Option<u32>,
    pub start: Option<Item>,
    pub filter: Option<Condition>,
    select: Select,
    detail: ReturnCapacity,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Select {
    /// All attributes that the table or index which is read holds.
    Projected,
    /// All attributes of the table's item, even if an index is read.
    All,
    Specific(Projection),
    Count,
}

impl Select {
    fn of(request: &Json<'_>, projection: Option<Projection>) -> Result<Self> {
        match (request.text("Select"), projection) {
            (None | Some("SPECIFIC_ATTRIBUTES"), Some(projection)) => Ok(Self::Specific(projection)),
            (Some("SPECIFIC_ATTRIBUTES"), None) => Err(messages::select_needs_projection()),
            (Some(select), Some(_)) => Err(messages::select_with_projection(select, request.has("AttributesToGet"))),
            (Some("ALL_PROJECTED_ATTRIBUTES"), None) if !request.has("IndexName") => {
                Err(messages::select_needs_index())
            }
            (Some("ALL_ATTRIBUTES"), None) => Ok(Self::All),
            (Some("COUNT"), None) => Ok(Self::Count),
            (_, None) => Ok(Self::Projected),
        }
    }
}

pub(crate) fn limit_of(request: &Json<'_>) -> Option<u32> {
    request
        .integer("Limit")
        .map(|limit| limit.try_into().unwrap_or(u32::MAX))
}

impl PageRequest {
    pub(super) fn new(request: &Json<'_>, start: Option<Item>, expressions: Expressions) -> Result<Self> {
        Ok(Self {
            table: TableName::new(request.text("TableName").unwrap_or_default())?,
            index: request.text("IndexName").map(String::from),
            is_consistent: request.bool("ConsistentRead") == Some(true),
            limit: limit_of(request),
            start,
            filter: expressions.condition,
            select: Select::of(request, expressions.projection)?,
            detail: ReturnCapacity::of(request),
        })
    }

    pub(super) fn needs(&self) -> Vec<Need> {
        let access = Access::Read;
        let table = self.table.name.clone();
        vec![Need { access, table }]
    }

    pub(super) fn mode(&self) -> Mode {
        Mode::of_read(self.is_consistent)
    }

    /// The table or index to read, without the checks of [`Self::source`]. This is for routing, where the schema may be
    /// out of date.
    pub(super) fn any_source<'a>(&self, table: &'a Table) -> Option<TableOrIndex<'a>> {
        TableOrIndex::find(table, self.index.as_deref())
    }

    pub(super) fn source<'a>(&self, table: &'a Table) -> Result<TableOrIndex<'a>> {
        let index = self.index.as_deref();
        let source = TableOrIndex::find(table, index).ok_or_else(|| messages::no_index(index.unwrap_or_default()))?;
        if self.is_consistent && source.is_global() {
            return Err(messages::consistent_global_read());
        }
        source.check_ready()?;
        Ok(source)
    }

    pub(super) async fn read(
        &self,
        bucket: &Bucket,
        source: TableOrIndex<'_>,
        span: Span,
        direction: Direction,
    ) -> Result<Reply> {
        let projection = match &self.select {
            Select::Specific(projection) => Some(projection),
            Select::Projected | Select::All | Select::Count => None,
        };
        let filtered = self.filter.iter().flat_map(|filter| filter.paths());
        check_scalars(
            source.table,
            projection.iter().flat_map(|all| all.paths()).chain(filtered),
        )?;
        let part = projection.map(|projection| (|item: &Item| projection.of(item), projection.paths().count()));
        let output = match &part {
            Some((part, paths)) => Output::Part(part, *paths),
            None if self.select == Select::Count => Output::Nothing,
            None => Output::Whole,
        };
        let reader = Reader {
            source,
            direction,
            limit: self.limit,
            is_consistent: self.is_consistent,
            filter: self.filter.as_ref(),
            fetches: self.fetches(source)?,
            output,
        };
        let mut page = Page::default();
        let stop = reader.read(bucket, span, &mut page).await?;
        let last = match stop {
            Some(stop) => Some(start_key::last_evaluated_key(bucket, source, stop).await?),
            None => None,
        };
        Ok(Reply::new()
            .with_some(
                "ConsumedCapacity",
                page.consumed.reply(self.table.as_given(), self.detail),
            )
            .with("Count", page.count)
            .with_some("Items", (self.select != Select::Count).then_some(page.items))
            .with_some("LastEvaluatedKey", last)
            .with("ScannedCount", page.scanned_count))
    }

    fn fetches(&self, source: TableOrIndex<'_>) -> Result<bool> {
        let partial = source.index.filter(|index| index.projected != Projected::All);
        match (&self.select, partial) {
            (Select::All, Some(index)) if source.is_global() => Err(messages::select_all_of_part(&index.name)),
            (Select::All, Some(_)) => Ok(true),
            (Select::Specific(projection), _) => source.must_fetch(projection.paths()),
            _ => Ok(false),
        }
    }
}

/// No path may lead into a key, of the table or of any index.
fn check_scalars<'a>(table: &Table, paths: impl Iterator<Item = &'a Path>) -> Result<()> {
    for name in paths.filter(|path| !path.steps.is_empty()).map(|path| &path.attribute) {
        if table.keys.has(name) {
            return Err(messages::path_into_key(name));
        }
        if table.indexes.iter().any(|index| index.keys.has(name)) {
            return Err(item_messages::path_into_index_key(name));
        }
    }
    Ok(())
}
