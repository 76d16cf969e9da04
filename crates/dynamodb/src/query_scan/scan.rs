//! Scan: a page of a whole table or index, or of one segment, in the order of the hashes of partition keys.

use serde::{Deserialize, Serialize};
use torc_txn::Direction;
use torc_txn::groups::AccessPlan;

use crate::command::{Command, Mode};
use crate::expression::{Expressions, RequestKind};
use crate::items::messages as item_messages;
use crate::protocol::caller::Need;
use crate::protocol::error::{Error, Result};
use crate::protocol::json::Json;
use crate::protocol::reply::Reply;
use crate::query_scan::request::PageRequest;
use crate::query_scan::source::TableOrIndex;
use crate::query_scan::span::Span;
use crate::query_scan::{messages, start_key};
use crate::storage::bucket::Bucket;
use crate::storage::schema::KeyAttribute;
use crate::value::Item;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Scan {
    page: PageRequest,
    segment: u32,
    total_segments: u32,
}

pub(super) fn compile(request: &Json<'_>) -> Result<Scan> {
    Expressions::check_styles(request, RequestKind::Scan)?;
    let start = start_key::of_request(request)?;
    let (segment, total_segments) = match (request.integer("Segment"), request.integer("TotalSegments")) {
        (None, None) => (0, 1),
        (Some(_), None) => return Err(messages::no_total_segments()),
        (None, Some(_)) => return Err(messages::no_segment()),
        (Some(segment), Some(total)) if segment >= total => return Err(messages::segment_too_high()),
        (Some(segment), Some(total)) => (segment as u32, total as u32),
    };
    let page = PageRequest::new(request, start, Expressions::read(request, RequestKind::Scan)?)?;
    let scan = Scan {
        page,
        segment,
        total_segments,
    };
    Ok(scan)
}

impl Command for Scan {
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
        self.page
            .read(bucket, source, self.span(source)?, Direction::Forwards)
            .await
    }
}

impl Scan {
    fn span(&self, source: TableOrIndex<'_>) -> Result<Span> {
        let span = Span::segment(source, self.segment, self.total_segments);
        let Some(key) = &self.page.start else { return Ok(span) };
        if let Some(rest) = start_key::resume(key, &span, Direction::Forwards) {
            return Ok(rest);
        }
        let name = start_key::name_of(source, key).map_err(|error| messages::invalid_start_because(&error))?;
        let name = name.ok_or_else(|| misfit(source, key))?;
        if !span.contains(&name) {
            return Err(messages::start_outside_segment(self.segment, self.total_segments));
        }
        Ok(span.past(&name, Direction::Forwards))
    }
}

/// The error for a start key that does not fit the schema.
fn misfit(source: TableOrIndex<'_>, key: &Item) -> Error {
    let own = || source.index.iter().flat_map(|index| index.keys.all());
    let has_other_count = source.index.is_some() && key.len() != source.all_keys().count();
    let is_mistyped = |own: &KeyAttribute| {
        key.get(&own.name)
            .is_some_and(|value| value.scalar() != Some(own.scalar))
    };
    if has_other_count || own().any(|own| key.get(&own.name).is_none()) {
        messages::invalid_start()
    } else if own().any(is_mistyped) {
        item_messages::key_mismatch()
    } else {
        messages::invalid_start_because(&item_messages::key_mismatch())
    }
}
