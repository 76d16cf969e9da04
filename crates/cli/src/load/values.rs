//! Loading rows that have one value each, in batches over HTTP. A row replaces what its key holds, so a batch may be
//! retried.

use std::fmt::Write;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::Method;
use serde::Deserialize;
use serde_json::{Value as Json, json};

use super::rows::{Row, Value};
use super::{BATCH_BYTES, Bucket, at_row};
use crate::client::paths::record_path;
use crate::client::percent;
use crate::failure::{Failure, Intent};
use crate::keys::put::header;
use crate::session::{Session, json_in};

const BATCH: &str = "/v1/batch";
/// Marks a batch as bulk work, to which the node gives only the capacity that its other clients leave.
const AS_BULK: &[(&str, &str)] = &[("priority", "u=7")];

#[derive(Deserialize)]
struct Results {
    results: Vec<Outcome>,
}

#[derive(Deserialize)]
struct Outcome {
    status: u16,
    context: Option<String>,
}

/// Writes the rows, and leaves in `rows` those that are not known to be written.
pub(crate) fn write(rows: &mut Vec<Row>, bucket: &Bucket, session: &mut Session) -> Result<(), Failure> {
    // In base64 the largest values would not fit into a batch.
    while let Some(at) = rows.iter().position(|row| content(row).0.len() > BATCH_BYTES) {
        write_one(&rows[at], bucket, session)?;
        rows.remove(at);
    }
    // Where concurrent writes are kept as siblings, a put replaces only the versions that its context names. So the
    // keys are read first.
    let mut contexts = vec![None; rows.len()];
    if bucket.has_siblings && !rows.is_empty() {
        let mut body = String::new();
        for row in rows.iter() {
            begin_operation(&mut body, "get", row, bucket);
            body.push('}');
        }
        let (outcomes, failure) = send(Intent::Read, body, None, rows, session)?;
        for (at, outcome) in outcomes.into_iter().enumerate() {
            contexts[at] = match outcome.status {
                // The values that are there now are too large for one answer.
                413 => context_of(&rows[at], bucket, session)?,
                200 | 300 | 404 => outcome.context,
                _ => return Err(failure(at)),
            };
        }
    }
    if rows.is_empty() {
        return Ok(());
    }
    let mut body = String::new();
    for (row, context) in rows.iter().zip(contexts) {
        let (text, content_type) = content(row);
        begin_operation(&mut body, "put", row, bucket);
        let _ = write!(body, ",\"content_type\":\"{content_type}\",\"value\":\"");
        STANDARD.encode_string(text, &mut body);
        body.push('"');
        if let Some(ttl) = row.ttl {
            let _ = write!(body, ",\"ttl\":{ttl}");
        }
        if let Some(context) = context {
            let _ = write!(body, ",\"context\":{}", json!(context));
        }
        body.push('}');
    }
    let (outcomes, failure) = send(Intent::Write, body, bucket.w.as_deref(), rows, session)?;
    let failure = outcomes.iter().position(|outcome| outcome.status != 204).map(failure);
    let mut outcomes = outcomes.iter();
    rows.retain(|_| outcomes.next().is_none_or(|outcome| outcome.status != 204));
    failure.map_or(Ok(()), Err)
}

/// Fails if the node would refuse every row, for the user's grants or for `--w`. It tries a put whose condition no key
/// meets. An available bucket refuses any condition before it looks at the quorum, so a read tries that.
pub(super) fn try_without_writing(bucket: &Bucket, is_for_hashes: bool, session: &mut Session) -> Result<(), Failure> {
    let get = json!({"op": "get", "bucket": bucket.name, "key": "%FFtorc-import:check"});
    let mut put = get.clone();
    put["op"] = "put".into();
    put["value"] = "".into();
    put["if_match"] = format!("\"{}\"", i64::MAX).into();
    let batch = match bucket.is_consistent {
        // The Redis port, which takes the hashes, has no use for a quorum in a consistent bucket.
        true if is_for_hashes => json!({"operations": [put], "w": null}),
        true => json!({"operations": [put], "w": bucket.w}),
        false => json!({"operations": [put, get], "r": bucket.w.as_ref().unwrap_or(&bucket.default_w)}),
    };
    let answer = session.with_retries(|session| session.send(Intent::Read, Method::POST, BATCH, &[], &batch))?;
    let is_expected = |result: &&Json| match result["error"].as_str() {
        None | Some("not_found" | "precondition_failed") => true,
        Some(error) => error == "wrong_mode" && !bucket.is_consistent,
    };
    let mut results = answer["results"].as_array().into_iter().flatten();
    match results.find(|result| !is_expected(result)) {
        Some(refusal) => Err(
            Failure::told(refusal.clone()).reworded(|why| match why.strip_prefix("r=") {
                Some(rest) => format!("w={rest}"),
                None => why.to_owned(),
            }),
        ),
        None => Ok(()),
    }
}

fn content(row: &Row) -> (&str, &'static str) {
    match &row.value {
        Value::Text(text) => (text, "text/plain; charset=utf-8"),
        Value::Json(text) => (text, "application/json"),
        Value::Hash(_) => unreachable!("a load writes only hashes, or none"),
    }
}

fn begin_operation(body: &mut String, operation: &str, row: &Row, bucket: &Bucket) {
    body.push_str(if body.is_empty() { "{\"operations\":[" } else { "," });
    let _ = write!(
        body,
        "{{\"op\":\"{operation}\",\"bucket\":\"{}\",\"key\":\"",
        bucket.name
    );
    torc_frontends::http::percent_encode_into(row.key.as_bytes(), body);
    body.push('"');
}

/// Sends a batch. Returns an outcome for each row, and a function that makes the failure for the row at an index. The
/// answer's errors are parsed only if that is called.
fn send<'a>(
    intent: Intent,
    mut body: String,
    w: Option<&str>,
    rows: &'a [Row],
    session: &mut Session,
) -> Result<(Vec<Outcome>, impl FnOnce(usize) -> Failure + use<'a>), Failure> {
    let _ = write!(body, "],\"w\":{}}}", json!(w));
    let answer = session.call(intent, Method::POST, BATCH, AS_BULK, body.into(), &[200])?;
    let results = serde_json::from_slice(&answer.body)
        .ok()
        .map(|Results { results }| results);
    let results = results.filter(|results| results.len() == rows.len());
    let results = results.ok_or_else(|| Failure::local("bad_answer", "the answer has no result for each operation"))?;
    let failure = move |at: usize| {
        let mut whole = json_in(&answer, BATCH).unwrap_or_default();
        let error = whole.pointer_mut(&format!("/results/{at}")).map(Json::take);
        at_row(
            Failure::told(error.filter(Json::is_object).unwrap_or_else(|| json!({}))),
            &rows[at],
        )
    };
    Ok((results, failure))
}

fn write_one(row: &Row, bucket: &Bucket, session: &mut Session) -> Result<(), Failure> {
    let (text, content_type) = content(row);
    let context = if bucket.has_siblings {
        context_of(row, bucket, session)?
    } else {
        None
    };
    let mut headers = vec![("content-type", content_type)];
    headers.extend(context.as_deref().map(|context| ("torc-context", context)));
    let query = percent::query(&[("w", bucket.w.clone()), ("ttl", row.ttl.map(|ttl| ttl.to_string()))]);
    let target = record_path(&bucket.name, &row.key) + &query;
    let body = Bytes::copy_from_slice(text.as_bytes());
    let answer = session.call(Intent::Write, Method::PUT, &target, &headers, body, &[204]);
    answer.map(drop).map_err(|failure| at_row(failure, row))
}

fn context_of(row: &Row, bucket: &Bucket, session: &mut Session) -> Result<Option<String>, Failure> {
    let target = record_path(&bucket.name, &row.key);
    let answer = session.call(Intent::Read, Method::GET, &target, &[], Bytes::new(), &[200, 300, 404]);
    Ok(header(&answer.map_err(|failure| at_row(failure, row))?, "torc-context"))
}
