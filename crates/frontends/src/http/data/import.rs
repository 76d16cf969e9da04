//! Imports of many records, `POST /v1/records/{bucket}`. In an available bucket they are one command, so that the
//! records of a partition share their reads and writes. In a consistent one they are one pipeline.

use std::borrow::Cow;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde::Deserialize;
use serde_json::json;
use torc_core::base::limits::BATCH_ITEMS_MAX;
use torc_core::model::bucket::{Bucket, Mode};
use torc_core::model::command::{Command, Import, Options, Target};
use torc_core::model::outcome::Outcome;
use torc_redis::operations;

use crate::http::data::available::imported_record;
use crate::http::data::consistent::{self, no_sort_keys};
use crate::http::data::rendering::{Kind, Planned, Rendering};
use crate::http::encoding::percent;
use crate::http::reply::HttpReply;
use crate::http::reply::problem::Problem;
use crate::http::request::object::{self, Capped, Object};
use crate::http::request::query::Query;
use crate::http::request::{Request, target};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Body<'a> {
    #[serde(borrow)]
    items: Capped<Object<Item<'a>>, BATCH_ITEMS_MAX>,
}

/// One record, in the form in which a page of an export has it.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Item<'a> {
    #[serde(borrow)]
    key: Cow<'a, str>,
    #[serde(borrow, default)]
    sort: Cow<'a, str>,
    #[serde(borrow)]
    record: Cow<'a, str>,
}

/// Reads the body. One malformed item refuses all of it.
pub(crate) fn plan(bucket: &str, query: &Query, request: &Request<'_>) -> Result<Planned, Problem> {
    let bucket = request.bucket(bucket)?;
    let options = Options {
        is_bulk: true,
        ..query.options()?
    };
    let Body { items } = object::parse(&request.body).map_err(|error| {
        let form = r#"{"items":[{"key":…,"sort":…,"record":…}]}"#;
        Problem::bad_request(format!("the body is no list of records: {error}; it is {form}"))
    })?;
    if items.count > BATCH_ITEMS_MAX {
        let text = format!("an import can have {BATCH_ITEMS_MAX} records; send them in several");
        return Err(Problem::bad_request(text).with_size(BATCH_ITEMS_MAX as u64, Some(items.count as u64)));
    }
    let decoded = items.items.iter().map(|Object(item)| decode(item, &bucket));
    let brought: Vec<(Target, Bytes)> = decoded.collect::<Result<_, _>>()?;
    let command = match bucket.mode {
        Mode::Available => merge(brought, &bucket, options)?,
        Mode::Consistent => call(&brought, &bucket, options)?,
    };
    Ok(Planned {
        command,
        rendering: Rendering::new(Kind::Imported(items.count), None, request.is_head),
    })
}

fn decode(item: &Item<'_>, bucket: &Bucket) -> Result<(Target, Bytes), Problem> {
    let sort = percent::decode(&item.sort).map_err(|error| Problem::bad_request(format!("'sort': {error}")))?;
    let stored = STANDARD
        .decode(&*item.record)
        .map_err(|error| Problem::bad_request(format!("'record' is not standard base64 with padding: {error}")))?;
    Ok((target(bucket, &item.key, sort)?, stored.into()))
}

fn merge(brought: Vec<(Target, Bytes)>, bucket: &Bucket, options: Options) -> Result<Command, Problem> {
    let mut records = Vec::with_capacity(brought.len());
    for (target, stored) in brought {
        records.push((target, imported_record(&stored, bucket)?));
    }
    Ok(Command::Import(Import { records, options }))
}

/// The call that imports into a consistent bucket. The groups of a split bucket run it in parallel.
fn call(brought: &[(Target, Bytes)], bucket: &Bucket, options: Options) -> Result<Command, Problem> {
    if brought.iter().any(|(target, _)| !target.sort.is_empty()) {
        return Err(no_sort_keys(bucket));
    }
    let job = operations::import_job(brought.iter().map(|(target, stored)| (&target.key[..], &stored[..])));
    let by_key = true;
    consistent::call(bucket, job, Options { by_key, ..options })
}

/// The reply to an import of `count` records that has not failed as a whole. It counts the records that were skipped
/// because their key exists or has expired, and lists the indexes of those that failed.
pub(crate) fn reply(outcome: Outcome, count: usize) -> HttpReply {
    let mut is_answered = vec![matches!(outcome, Outcome::Written(_)); count];
    let parts = match outcome {
        Outcome::Parts(parts) => parts,
        whole => vec![((0..count).collect(), whole)],
    };
    let mut skipped = 0;
    for (indexes, outcome) in parts {
        let Outcome::Replies(replies, _) = outcome else {
            continue;
        };
        for (index, result) in indexes.into_iter().zip(operations::results::<bool>(&replies)) {
            if let Some(Ok(is_taken)) = result {
                is_answered[index] = true;
                skipped += u64::from(!is_taken);
            }
        }
    }
    let failed = Vec::from_iter((0..count).filter(|index| !is_answered[*index]));
    HttpReply::document(&json!({ "skipped": skipped, "failed": failed }))
}
