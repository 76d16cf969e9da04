//! One page of a SELECT.

use std::collections::BTreeMap;

use crate::expression::Path;
use crate::items::capacity::{ReturnCapacity, read_units};
use crate::partiql::grammar::column_name;
use crate::partiql::messages;
use crate::partiql::next_token::NextToken;
use crate::partiql::select_plan::SelectPlan;
use crate::partiql::statement::{Select, Statement};
use crate::protocol::error::Result;
use crate::protocol::reply::Reply;
use crate::query_scan::reader::{Output, Page, Reader, Stop};
use crate::query_scan::source::TableOrIndex;
use crate::query_scan::span::Span;
use crate::storage::bucket::Bucket;
use crate::storage::schema::Table;
use crate::value::Item;

/// The parameters of ExecuteStatement besides the statement itself.
pub(super) struct Paging<'a> {
    pub limit: Option<u32>,
    pub token: Option<&'a NextToken>,
    pub detail: ReturnCapacity,
}

pub(super) fn source<'a>(table: &'a Table, statement: &Statement) -> Result<TableOrIndex<'a>> {
    let source = TableOrIndex::find(table, statement.index.as_deref()).ok_or_else(messages::no_index)?;
    if statement.is_consistent && source.is_global() {
        return Err(messages::consistent_global_read());
    }
    source.check_ready()?;
    Ok(source)
}

pub(super) async fn run(bucket: &Bucket, statement: &Statement, select: &Select, paging: Paging<'_>) -> Result<Reply> {
    let table = bucket.table(&statement.table).await?;
    let source = source(&table, statement)?;
    let fetches = source.must_fetch(select.columns.iter().flatten())?;
    let SelectPlan { mut spans, direction } = SelectPlan::new(source, statement.condition.as_ref(), &select.order)?;
    let first = paging.token.map_or(0, |token| token.span.into());
    if let Some(token) = paging.token {
        let span = spans.get_mut(first).ok_or_else(messages::invalid_token)?;
        *span = span
            .resumed(token.front.clone().into(), direction)
            .ok_or_else(messages::invalid_token)?;
    }
    let columns: BTreeMap<_, _> = select
        .columns
        .iter()
        .flatten()
        .map(|path| (column_name(path), path))
        .collect();
    let part = |item: &Item| row(&columns, item);
    let reader = Reader {
        source,
        direction,
        limit: paging.limit,
        is_consistent: statement.is_consistent,
        filter: statement.condition.as_ref(),
        fetches,
        output: if select.columns.is_some() {
            Output::Part(&part, columns.len())
        } else {
            Output::Whole
        },
    };
    let mut page = Page::default();
    if spans.is_empty() {
        page.consumed.add(source.index, read_units(0, statement.is_consistent));
    }
    let mut token = None;
    let mut last = None;
    if let Some((span, stop)) = read(bucket, &reader, spans, first, &mut page).await? {
        let span = span as u8;
        let front = stop.front.into();
        token = Some(NextToken { span, front }.write(statement));
        if let Some(record) = stop.last {
            last = Some(source.key_of(bucket, &record).await?);
        }
    }
    Ok(Reply::new()
        .with_some("ConsumedCapacity", page.consumed.reply(&table.name, paging.detail))
        .with("Items", page.items)
        .with_some("LastEvaluatedKey", last)
        .with_some("NextToken", token))
}

/// Fills the page from the spans (ranges of record names), beginning with the one at index `first`. If it ends early,
/// returns the number of its last span and where it stopped in that.
async fn read(
    bucket: &Bucket,
    reader: &Reader<'_>,
    spans: Vec<Span>,
    first: usize,
    page: &mut Page,
) -> Result<Option<(usize, Stop)>> {
    for (number, span) in spans.into_iter().enumerate().skip(first) {
        let stop = if reader.is_full(page) {
            let front = span.front(reader.direction).clone();
            Some(Stop { front, last: None })
        } else {
            reader.read(bucket, span, page).await?
        };
        if let Some(stop) = stop {
            return Ok(Some((number, stop)));
        }
    }
    Ok(None)
}

fn row(columns: &BTreeMap<String, &Path>, item: &Item) -> Item {
    let value = |(name, path): (&String, &&Path)| Some((name.clone(), path.get(item)?.clone()));
    columns.iter().filter_map(value).collect()
}
