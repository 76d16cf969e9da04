//! Rendering: turns the core's outcome of a command into the HTTP reply, with status, headers, and raw bytes or JSON.
//!
//! The causal contexts and cursors in a reply get a *seal*: a checksum, keyed with the cluster's secret, that ties them
//! to their key or bucket.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use bytes::Bytes;
use http::header::{CACHE_CONTROL, HeaderValue};
use http::{Method, StatusCode};
use torc_core::base::limits::GATHER_BYTES_MAX;
use torc_core::model::bucket::Bucket;
use torc_core::model::causality::codec;
use torc_core::model::command::Command;
use torc_core::model::outcome::{
    Answered, Cause, Certainty, Failure, Found, Inspected, InspectedState, KeysPage, Listed, Outcome, Written,
};
use torc_core::model::seal::Seal;

use crate::http::data::batch::{self, BatchEntry};
use crate::http::data::consistent::Awaited;
use crate::http::data::search::{Search, share_before};
use crate::http::data::{import, inspect, snapshot};
use crate::http::encoding::names::NodeNames;
use crate::http::encoding::{dates, json};
use crate::http::reply::problem::{Code, Problem};
use crate::http::reply::{HttpReply, names};

/// A command, and how its outcome is rendered.
#[derive(Debug)]
pub struct Planned {
    pub command: Command,
    pub rendering: Rendering,
}

/// All that is needed to turn a command's outcome into its HTTP reply.
#[derive(Debug)]
pub struct Rendering {
    kind: Kind,
    request_id: Option<HeaderValue>,
    is_head: bool,
}

/// What the request has asked for.
#[derive(Debug)]
pub(crate) enum Kind {
    Value {
        wants_json: bool,
        seal: Seal,
    },
    Written(Seal),
    /// A page of sort keys, with the seal of the partition key.
    SortKeys(Seal),
    /// A page of keys, with the seal of the bucket.
    Keys(Seal, Option<Search>),
    Batch(Vec<BatchEntry>),
    /// Anything in a consistent bucket.
    Call(Awaited),
    Export,
    Snapshot(Box<snapshot::Reading>),
    RaisedRevision,
    /// An import of this many records.
    Imported(usize),
    Inspect {
        bucket: Arc<Bucket>,
        key: Bytes,
        sort: Bytes,
        seal: Seal,
    },
}

impl Rendering {
    pub(crate) fn new(kind: Kind, request_id: Option<HeaderValue>, is_head: bool) -> Self {
        Self {
            kind,
            request_id,
            is_head,
        }
    }

    /// The first operation of a batch that the client's grants forbid.
    #[must_use]
    pub fn forbidden(&self) -> Option<&Problem> {
        let Kind::Batch(entries) = &self.kind else { return None };
        entries.iter().find_map(|entry| match entry {
            BatchEntry::Refused(problem) if problem.code == Code::Forbidden => Some(problem),
            BatchEntry::Refused(_) | BatchEntry::Asked(_) | BatchEntry::Called(_) => None,
        })
    }

    /// # Panics
    /// If `outcome` is not one of the command that this was planned with: that is the caller's bug.
    #[must_use]
    pub fn reply(self, outcome: Outcome, nodes: &impl NodeNames) -> HttpReply {
        let mut reply = match (self.kind, outcome) {
            (Kind::Batch(entries), Outcome::Batch(outcomes)) => {
                batch::reply(entries, outcomes, GATHER_BYTES_MAX, nodes)
            }
            (Kind::Call(awaited), outcome) => awaited.reply(outcome),
            (Kind::Snapshot(reading), outcome) => reading.reply(outcome).unwrap_or_else(HttpReply::from),
            (Kind::RaisedRevision, outcome) => snapshot::raised(outcome).unwrap_or_else(HttpReply::from),
            (kind, Outcome::Failed(failure)) => failed(&kind, failure).reply(),
            (Kind::Value { wants_json, seal }, Outcome::Found(found)) => value(*found, wants_json, &seal, nodes),
            (Kind::Written(seal), Outcome::Written(written)) => acknowledged(&written, &seal),
            (Kind::SortKeys(seal), Outcome::Listed(listed)) => sort_keys(&listed, &seal, nodes),
            (Kind::Keys(seal, search), Outcome::Keys(mut page)) => keys(&mut page, &seal, search.as_ref()),
            (Kind::Imported(count), outcome) => import::reply(outcome, count),
            (Kind::Export, Outcome::Inspected(inspected)) => exported(&inspected),
            (
                Kind::Inspect {
                    bucket,
                    key,
                    sort,
                    seal,
                },
                Outcome::Inspected(inspected),
            ) => inspect::reply(&bucket, &key, &sort, &inspected, &seal, nodes),
            (kind, outcome) => panic!("{outcome:?} is no outcome of what was asked ({kind:?})"),
        };
        if let Some(id) = self.request_id {
            reply.headers.push((names::TORC_REQUEST_ID.clone(), id));
        }
        if self.is_head {
            return reply.for_method(&Method::HEAD);
        }
        reply
    }
}

/// The error for a failure. A read's result is never reported as unknown, because a read changes nothing.
fn failed(kind: &Kind, failure: Failure) -> Problem {
    let certainty = match kind {
        Kind::Written(_) | Kind::Batch(_) | Kind::Call(_) | Kind::Imported(_) => failure.certainty,
        Kind::Snapshot(_) | Kind::RaisedRevision => failure.certainty,
        Kind::Value { .. } | Kind::SortKeys(_) | Kind::Keys(..) | Kind::Export | Kind::Inspect { .. } => {
            Certainty::NotApplied
        }
    };
    Problem::from(Failure {
        cause: failure.cause,
        certainty,
    })
}

/// 404 for a key that holds nothing to show.
pub(crate) fn nothing_there(found: &Found) -> Problem {
    let message = if found.is_hash {
        "the key is a Redis hash or set: HGETALL or SMEMBERS shows it, and GET /v1/kv/{bucket}?key=… lists it"
    } else if found.tombstones > 0 {
        "the key was deleted or has expired"
    } else {
        "the key was never written"
    };
    Problem::new(Code::NotFound, message)
}

fn value(found: Found, wants_json: bool, seal: &Seal, nodes: &impl NodeNames) -> HttpReply {
    let mut reply = match &found.siblings[..] {
        [] => nothing_there(&found).reply(),
        [only] if !wants_json => HttpReply::stored(&only.value.content_type, only.value.data.clone()),
        siblings => {
            let status = if wants_json || siblings.len() == 1 {
                StatusCode::OK
            } else {
                StatusCode::MULTIPLE_CHOICES
            };
            let mut body = String::with_capacity(256);
            body.push('{');
            json::push_found(&found, seal, nodes, &mut body);
            body.push('}');
            HttpReply::json(status, body)
        }
    };
    if !found.siblings.is_empty() {
        reply.push_vary();
    }
    // Browsers keep a 300 for ever unless they are told otherwise.
    if reply.status == StatusCode::MULTIPLE_CHOICES {
        reply
            .headers
            .push((CACHE_CONTROL, HeaderValue::from_static("no-cache")));
    }
    if let Some(context) = &found.context {
        reply.push_context(context, seal);
    }
    reply.push_answered(found.answered);
    if let [only] = &found.siblings[..]
        && let Some(at) = only.expires_at
    {
        let text = HeaderValue::try_from(dates::rfc3339(at)).expect("a date is a legal header value");
        reply.headers.push((names::TORC_EXPIRES.clone(), text));
    }
    reply
}

/// The record that all replicas hold together, in its stored form. More than half of them must have answered: an export
/// of less could be an old state of the key.
fn exported(inspected: &Inspected) -> HttpReply {
    let spoke = |state: &InspectedState| matches!(state, InspectedState::Record(_) | InspectedState::Absent);
    let n = inspected.replicas.len() as u8;
    let answered = inspected
        .replicas
        .iter()
        .filter(|replica| spoke(&replica.state))
        .count() as u8;
    let needed = n / 2 + 1;
    if answered < needed {
        return Problem::from(Failure::refused(Cause::NotEnoughReplicas { needed, answered, n })).reply();
    }
    let mut reply = match &inspected.merged {
        Some(record) => HttpReply::stored(&Bytes::new(), codec::encode(record).into()),
        None => Problem::new(Code::NotFound, "the key was never written").reply(),
    };
    reply.push_answered(Answered {
        answered,
        n,
        sloppy: false,
    });
    reply
}

fn acknowledged(written: &Written, seal: &Seal) -> HttpReply {
    let mut reply = HttpReply::empty(StatusCode::NO_CONTENT);
    reply.push_context(&written.context, seal);
    reply.push_answered(written.answered);
    reply
}

fn sort_keys(listed: &Listed, seal: &Seal, nodes: &impl NodeNames) -> HttpReply {
    let mut body = String::with_capacity(64 + listed.items.len() * 256);
    body.push_str("{\"items\":[");
    for (index, item) in listed.items.iter().enumerate() {
        if index > 0 {
            body.push(',');
        }
        body.push_str("{\"key\":");
        json::push_key(&item.key, &mut body);
        body.push_str(",\"sort\":");
        json::push_key(&item.sort, &mut body);
        body.push(',');
        json::push_found(&item.found, &seal.over(&item.sort), nodes, &mut body);
        body.push('}');
    }
    body.push_str("],\"next\":");
    match &listed.next {
        Some(sort) => json::push_key(sort, &mut body),
        None => body.push_str("null"),
    }
    body.push('}');
    let mut reply = HttpReply::json(StatusCode::OK, body);
    reply.push_answered(listed.answered);
    reply
}

fn keys(page: &mut KeysPage, seal: &Seal, search: Option<&Search>) -> HttpReply {
    let examined = search.map(|search| search.filter(&mut page.items, |item| &item.key[..]));
    let examined = match examined.transpose() {
        Ok(examined) => examined,
        Err(problem) => return problem.reply(),
    };
    let mut body = String::with_capacity(64 + page.items.len() * 48);
    body.push_str("{\"items\":[");
    for (index, item) in page.items.iter().enumerate() {
        if index > 0 {
            body.push(',');
        }
        body.push_str("{\"key\":");
        json::push_key(&item.key, &mut body);
        body.push_str(",\"sort\":");
        json::push_key(&item.sort, &mut body);
        if let Some(record) = &item.record {
            body.push_str(",\"record\":\"");
            STANDARD.encode_string(codec::encode(record), &mut body);
            body.push('"');
        }
        body.push('}');
    }
    body.push_str("],\"next\":");
    match &page.next {
        Some(name) => {
            body.push('"');
            URL_SAFE_NO_PAD.encode_string([name, &seal.of(name)[..]].concat(), &mut body);
            body.push('"');
        }
        None => body.push_str("null"),
    }
    if let Some(examined) = examined {
        let share = page.next.as_deref().map_or(1.0, share_before);
        body.push_str(&format!(r#","examined":{examined},"share_done":{share}"#));
    }
    body.push('}');
    let mut reply = HttpReply::json(StatusCode::OK, body);
    reply.push_answered(page.answered);
    reply
}
