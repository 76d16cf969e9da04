//! HTTP responses for consistent buckets: renders the result that the bucket's leader has returned.
//!
//! A *revision* is a counter that rises with each write to the bucket, and serves as ETag. A *seal* is the keyed
//! checksum that is appended to a cursor, so that clients can't forge one.

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use bytes::Bytes;
use http::StatusCode;
use http::header::{ETAG, HeaderValue};
use serde::Serialize;
use serde_json::json;
use torc_core::base::time::Wall;
use torc_core::model::outcome::{Answered, Cause, Certainty, Failure, Outcome};
use torc_core::model::seal::Seal;
use torc_redis::operations::{self, Output, Refusal};
use torc_txn::Replies;
use torc_txn::kv::{Found, Listing, Written};

use crate::http::data::batch;
use crate::http::data::consistent::{Conditions, etcd};
use crate::http::data::search::Search;
use crate::http::encoding::{dates, json, percent};
use crate::http::reply::problem::{Code, Problem, result_too_large};
use crate::http::reply::{HttpReply, names};

/// The kind of result that the request expects.
#[derive(Debug)]
pub(crate) enum Awaited {
    Value {
        wants_json: bool,
        conditions: Conditions,
    },
    Write,
    /// The fencing token of an acquired lock.
    Token,
    /// Whether the token given to renew or release a lock still held it.
    Holder,
    /// A page of keys, with the seal of its cursor.
    Keys(Seal, Option<Search>),
    /// A page of an export, with the seal of its cursor.
    Records(Seal),
    Import,
    Etcd(etcd::Awaited),
}

impl Awaited {
    pub(crate) fn reply(&self, outcome: Outcome) -> HttpReply {
        let (replies, answered) = match outcome {
            Outcome::Replies(replies, answered) => (replies, answered),
            Outcome::Failed(failure) => return failed(failure).reply(),
            outcome => panic!("{outcome:?} is no outcome of a call"),
        };
        let mut reply = self.read(&replies).unwrap_or_else(|| {
            let cause = Cause::Unavailable(
                "the bucket's leader gave an answer of an unknown form; check that all nodes run the same version"
                    .into(),
            );
            failed(Failure {
                cause,
                certainty: Certainty::Unknown,
            })
            .reply()
        });
        reply.push_answered(answered);
        reply
    }

    fn read(&self, replies: &Replies) -> Option<HttpReply> {
        let refusal = |code, text: &str| Problem::new(code, text).reply();
        match self {
            Self::Etcd(awaited) => Some(awaited.reply(replies)),
            Self::Value { wants_json, conditions } => render_read(replies, |found, revision| {
                value(found, revision, *wants_json, conditions)
            }),
            Self::Write => render(replies, |Written { is_done, revision }| {
                if is_done {
                    tagged(HttpReply::empty(StatusCode::NO_CONTENT), revision)
                } else {
                    unmet(revision)
                }
            }),
            Self::Token => render(replies, |token: Option<u64>| match token {
                Some(token) => HttpReply::document(&json!({ "token": token })),
                None => refusal(Code::LockHeld, "another owner holds the lock; ask again later"),
            }),
            Self::Holder => render(replies, |was_held: bool| {
                if was_held {
                    return HttpReply::empty(StatusCode::NO_CONTENT);
                }
                let text = "this token does not hold the lock: it has expired, was released, or was replaced; \
                            acquire the lock again";
                refusal(Code::PreconditionFailed, text)
            }),
            Self::Import => render(replies, |is_taken: bool| {
                let mut reply = HttpReply::empty(StatusCode::NO_CONTENT);
                if !is_taken {
                    reply
                        .headers
                        .push((names::TORC_SKIPPED.clone(), HeaderValue::from_static("true")));
                }
                reply
            }),
            Self::Keys(seal, search) => render_read(replies, |keys, revision| {
                keys_page(keys, revision, seal, search.as_ref()).unwrap_or_else(|problem| problem.reply())
            }),
            Self::Records(seal) => render(replies, |records| {
                HttpReply::document(&page(records, seal, record_item))
            }),
        }
    }
}

/// Renders a result with `show`, or a refusal as an error. `None` if the replies have an unknown form.
fn render<T: Output>(replies: &Replies, show: impl FnOnce(T) -> HttpReply) -> Option<HttpReply> {
    Some(operations::result(replies)?.map_or_else(|refusal| refused(refusal).reply(), show))
}

/// As [`render`], for a read. The reply also names the bucket's revision, from which a watch can continue.
fn render_read<T: Output>(replies: &Replies, show: impl FnOnce(T, u64) -> HttpReply) -> Option<HttpReply> {
    let (result, revision) = operations::result_at_revision(replies)?;
    let mut reply = match result {
        Ok(found) => show(found, revision?),
        Err(refusal) => refused(refusal).reply(),
    };
    (reply.headers).extend(revision.map(|revision| (names::TORC_REVISION.clone(), revision.into())));
    Some(reply)
}

/// Appends the result of an operation in a batch: the status and the fields that it would have by itself.
pub(crate) fn push_result(awaited: &Awaited, outcome: Outcome, bytes_max: usize, out: &mut String) -> Option<Answered> {
    if let Outcome::Failed(failure) = outcome {
        return batch::push_problem(&failed(failure), out);
    }
    let Outcome::Replies(_, answered) = outcome else {
        panic!("{outcome:?} is no outcome of a call")
    };
    let reply = awaited.reply(outcome);
    if reply.status == StatusCode::OK && out.len() + reply.body.len() > bytes_max {
        return batch::push_problem(&result_too_large(bytes_max as u64), out);
    }
    batch::push_status(reply.status, out);
    if let [b'{', fields @ .., b'}'] = &reply.body[..] {
        out.extend([",", &String::from_utf8_lossy(fields)]);
    }
    if let Some(etag) = reply.header("etag")
        && reply.status != StatusCode::OK
    {
        out.extend([",\"revision\":", &String::from_utf8_lossy(etag.as_bytes())]);
    }
    batch::push_answered(answered, out);
    Some(answered)
}

pub(super) fn value(
    found: Option<Found>,
    bucket_revision: u64,
    wants_json: bool,
    conditions: &Conditions,
) -> HttpReply {
    let Some(found) = found else {
        return Problem::new(Code::NotFound, "the key does not exist").reply();
    };
    let revision = found.revision;
    let if_match = conditions.if_match();
    let if_none_match = conditions.if_none_match();
    if !if_match.is_empty() && !if_match.contains(revision) {
        return unmet(revision);
    }
    let expires = found.expires_ms.map(|ms| dates::rfc3339(Wall(ms)));
    let mut reply = if if_none_match.contains(revision) {
        HttpReply::empty(StatusCode::NOT_MODIFIED)
    } else if wants_json {
        let mut body = format!(r#"{{"context":null,"revision":"{revision}","siblings":[{{"value":""#);
        STANDARD.encode_string(&found.data, &mut body);
        body.push_str(r#"","content_type":"#);
        json::push_content_type(&found.content_type, &mut body);
        body.push_str(r#","dot":null,"written_at":null"#);
        body.extend(expires.iter().map(|at| format!(r#","expires_at":"{at}""#)));
        body.push_str(r#"}],"tombstones":0,"bucket_revision":""#);
        json::push_number(bucket_revision, &mut body);
        HttpReply::json(StatusCode::OK, body + r#""}"#)
    } else {
        HttpReply::stored(&found.content_type, found.data)
    };
    reply.push_vary();
    if let Some(at) = expires {
        reply.headers.push((
            names::TORC_EXPIRES.clone(),
            at.try_into().expect("a date is a valid header"),
        ));
    }
    tagged(reply, revision)
}

fn tagged(mut reply: HttpReply, revision: u64) -> HttpReply {
    let etag = HeaderValue::try_from(format!("\"{revision}\"")).expect("digits in quotes");
    reply.headers.push((ETAG, etag));
    reply
}

/// 412 for a failed condition. `revision` is the key's, or 0 if it does not exist.
fn unmet(revision: u64) -> HttpReply {
    let refusal =
        |why: &str| Problem::new(Code::PreconditionFailed, format!("the condition does not hold: {why}")).reply();
    match revision {
        0 => refusal("the key does not exist"),
        _ => tagged(
            refusal(&format!("the key has revision {revision}; read it and decide again")),
            revision,
        ),
    }
}

pub(super) fn keys_page(
    mut keys: Listing<Bytes>,
    revision: u64,
    seal: &Seal,
    search: Option<&Search>,
) -> Result<HttpReply, Problem> {
    let examined = search.map(|search| search.filter(&mut keys.items, |key| &key[..]));
    Ok(HttpReply::document(&Page {
        revision: Some(revision.to_string()),
        examined: examined.transpose()?,
        ..page(keys, seal, |key| key_item(&key))
    }))
}

#[derive(Serialize)]
struct Page {
    items: Vec<Item>,
    next: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    revision: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    examined: Option<usize>,
}

#[derive(Serialize)]
struct Item {
    key: String,
    sort: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    record: Option<String>,
}

fn page<T>(listing: Listing<T>, seal: &Seal, item: impl Fn(T) -> Item) -> Page {
    Page {
        items: listing.items.into_iter().map(item).collect(),
        next: listing.next.map(|cursor| sealed(&cursor, seal)),
        revision: None,
        examined: None,
    }
}

/// A cursor as clients get it.
pub(crate) fn sealed(cursor: &[u8], seal: &Seal) -> String {
    URL_SAFE_NO_PAD.encode([cursor, &seal.of(cursor)[..]].concat())
}

fn key_item(key: &[u8]) -> Item {
    let mut text = String::new();
    percent::encode_into(key, &mut text);
    Item {
        key: text,
        sort: "",
        record: None,
    }
}

fn record_item((key, record): (Bytes, Bytes)) -> Item {
    Item {
        record: Some(STANDARD.encode(record)),
        ..key_item(&key)
    }
}

fn refused(refusal: Refusal) -> Problem {
    match refusal {
        Refusal::WrongKind => Problem::new(
            Code::WrongMode,
            "the key holds another Redis type than a string; TYPE at the Redis port says which",
        ),
        Refusal::RequestIdReused => Problem::new(
            Code::RequestIdReused,
            "this Torc-Request-Id was used for another write of the key; use a new one",
        ),
        Refusal::DiskFull(text) => Problem::new(Code::DiskFull, text),
        Refusal::Invalid(text) => Problem::bad_request(text),
        Refusal::Unavailable(text) => Problem::new(Code::Unavailable, text),
    }
}

/// The error for a failure in a consistent bucket. It replaces the usual advice to ask for fewer answers, which does
/// not help here.
pub(crate) fn failed(failure: Failure) -> Problem {
    let mut problem = Problem::from(failure);
    if let Some((needed, Answered { n, .. })) = problem.quorum {
        let advice = match problem.certainty {
            Certainty::NotApplied => "nothing was changed; ask another node, or see `torc cluster status`",
            Certainty::Unknown => {
                "the write may still appear: read the key, or repeat the write with the same Torc-Request-Id or lock \
                 owner"
            }
        };
        problem.message = format!(
            "a consistent bucket needs a leader and {needed} of its {n} copies, and they did not answer; {advice}"
        );
    }
    problem
}
