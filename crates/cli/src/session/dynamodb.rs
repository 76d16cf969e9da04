//! DynamoDB's tables at the command line, where the table `Orders` is the bucket `ddb.Orders`. All requests are
//! DynamoDB's own operations, sent to the HTTP port.

use std::fmt::Display;

use bytes::Bytes;
use http::Method;
use serde_json::{Value, json};
use torc_core::access::TABLE_PREFIX;

use super::{Session, json_in};
use crate::failure::{Failure, Intent};

/// `Orders` of `ddb.Orders`, and `Orders/by-date` of its index; `None` for other buckets.
pub(crate) fn named_by(bucket: &str) -> Option<&str> {
    bucket.strip_prefix(TABLE_PREFIX).filter(|name| !name.is_empty())
}

/// Deletes a table, or one of its global indexes.
pub(crate) fn delete(name: &str, session: &mut Session) -> Result<(), Failure> {
    let (operation, request) = match name.split_once('/') {
        None => ("DeleteTable", json!({ "TableName": name })),
        Some((table, index)) => (
            "UpdateTable",
            json!({ "TableName": table, "GlobalSecondaryIndexUpdates": [{ "Delete": { "IndexName": index } }] }),
        ),
    };
    call_once(session, Intent::Change, operation, request.to_string().into()).map(drop)
}

pub(crate) fn refuse_index(name: &str) -> Result<(), Failure> {
    let Some((table, _)) = name.split_once('/') else {
        return Ok(());
    };
    let text = format!("an index has no export, since an import builds it anew; name its table, {TABLE_PREFIX}{table}");
    Err(Failure::local("bad_request", text))
}

/// An operation that is sent again after a temporary failure.
pub(crate) fn call(
    session: &mut Session,
    intent: Intent,
    operation: &str,
    request: impl Display,
) -> Result<Value, Failure> {
    let body = Bytes::from(request.to_string());
    session.with_retries(|session| call_once(session, intent, operation, body.clone()))
}

fn call_once(session: &mut Session, intent: Intent, operation: &str, body: Bytes) -> Result<Value, Failure> {
    let target = format!("/v1/dynamodb/{operation}");
    let answer = session.call(intent, Method::POST, &target, &[], body, &[200]);
    json_in(&answer.map_err(|failure| in_own_codes(failure, intent))?, &target)
}

/// Gives one of DynamoDB's errors the fields that those of other commands have.
fn in_own_codes(failure: Failure, intent: Intent) -> Failure {
    let (code, may_be_applied) = match exception(&failure.error) {
        "" => return failure,
        "ThrottlingException" => ("busy", false),
        "ServiceUnavailable" => ("unavailable", false),
        "InternalServerError" => ("unavailable", intent != Intent::Read),
        "ResourceNotFoundException" => ("no_such_bucket", false),
        "AccessDeniedException" => ("forbidden", false),
        _ => ("bad_request", false),
    };
    let mut error = failure.error;
    error["message"] = message(&error).into();
    error["error"] = code.into();
    error["outcome"] = if may_be_applied { "unknown" } else { "not_applied" }.into();
    Failure::told(error)
}

/// The name of one of DynamoDB's errors; empty for others.
pub(crate) fn exception(error: &Value) -> &str {
    text(&error["__type"]).rsplit('#').next().unwrap_or_default()
}

pub(crate) fn message(error: &Value) -> String {
    let message = error["message"].as_str().or(error["Message"].as_str());
    message.unwrap_or_else(|| exception(error)).to_owned()
}

pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub(crate) fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}
