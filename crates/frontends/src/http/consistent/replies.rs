//! From the leader's reply to the client's answer. The reply may come from another node, so its shape is checked.

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use bytes::Bytes;
use http::StatusCode;
use http::header::{ETAG, HeaderValue};
use serde_json::{Value, json};
use torc_core::base::time::Wall;
use torc_core::model::outcome::{Answered, Cause, Certainty, Failure, Outcome};
use torc_core::model::seal::Seal;
use torc_redis::{Reply, names_revision};

use crate::http::consistent::Conditions;
use crate::http::problem::{Code, Problem, result_too_large};
use crate::http::reply::{HttpReply, names};
use crate::http::{batch, dates, json, percent};

/// What was asked.
#[derive(Debug)]
pub(crate) enum Awaited {
    Value {
        wants_json: bool,
        conditions: Conditions,
    },
    Write,
    /// A lock.
    Token,
    /// Whether a token held its lock.
    Holder,
    /// Keys or records, with the seal of their cursors.
    Page(Seal),
    Import,
}

impl Awaited {
    pub(crate) fn reply(&self, outcome: Outcome) -> HttpReply {
        let (replies, answered) = match outcome {
            Outcome::Replies(replies, answered) => (replies.decode().unwrap_or_default(), answered),
            Outcome::Failed(failure) => return failed(failure).reply(),
            outcome => panic!("{outcome:?} is no outcome of a call"),
        };
        let reply = replies.first().and_then(|reply| self.read(reply));
        let mut reply = reply.unwrap_or_else(|| {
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

    fn read(&self, reply: &Reply) -> Option<HttpReply> {
        let refusal = |code, text: &str| Problem::new(code, text).reply();
        Some(match (self, reply) {
            (_, Reply::Error(text)) => refused(&String::from_utf8_lossy(text)).reply(),
            (Self::Value { .. }, Reply::Nil) => refusal(Code::NotFound, "the key does not exist"),
            (Self::Value { wants_json, conditions }, Reply::Array(parts)) => value(parts, *wants_json, conditions)?,
            (Self::Write, Reply::Array(parts)) => match parts[..] {
                [Reply::Integer(1), Reply::Integer(revision)] => {
                    tagged(HttpReply::empty(StatusCode::NO_CONTENT), revision)
                }
                [Reply::Integer(0), Reply::Integer(revision)] => unmet(revision),
                _ => return None,
            },
            (Self::Token, Reply::Integer(token)) => HttpReply::document(&json!({ "token": token })),
            (Self::Token, Reply::Nil) => refusal(Code::LockHeld, "another owner holds the lock; ask again later"),
            (Self::Holder, Reply::Integer(0)) => refusal(
                Code::PreconditionFailed,
                "this token does not hold the lock: it has expired, was released, or was replaced; acquire the lock again",
            ),
            (Self::Import, Reply::Integer(0)) => {
                let mut reply = HttpReply::empty(StatusCode::NO_CONTENT);
                reply
                    .headers
                    .push((names::TORC_SKIPPED.clone(), HeaderValue::from_static("true")));
                reply
            }
            (Self::Holder | Self::Import, Reply::Integer(_)) => HttpReply::empty(StatusCode::NO_CONTENT),
            (Self::Page(seal), Reply::Array(parts)) => page(parts, seal)?,
            _ => return None,
        })
    }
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
    if let Some(etag) = reply.header("etag").filter(|_| reply.status != StatusCode::OK) {
        out.extend([",\"revision\":", &String::from_utf8_lossy(etag.as_bytes())]);
    }
    batch::push_answered(answered, out);
    Some(answered)
}

fn value(parts: &[Reply], wants_json: bool, conditions: &Conditions) -> Option<HttpReply> {
    let [
        Reply::Integer(revision),
        Reply::Integer(expires_ms),
        Reply::Bulk(kind),
        Reply::Bulk(data),
    ] = parts
    else {
        return None;
    };
    let is_named = |condition| names_revision(condition, *revision as u64);
    if !conditions.if_match.is_empty() && !is_named(&conditions.if_match) {
        return Some(unmet(*revision));
    }
    let expires = (*expires_ms > 0).then(|| dates::rfc3339(Wall(*expires_ms as u64)));
    let mut reply = if is_named(&conditions.if_none_match) {
        HttpReply::empty(StatusCode::NOT_MODIFIED)
    } else if wants_json {
        let mut body = format!(r#"{{"context":null,"revision":"{revision}","siblings":[{{"value":""#);
        STANDARD.encode_string(data, &mut body);
        body.push_str(r#"","content_type":"#);
        json::push_content_type(kind, &mut body);
        body.push_str(r#","dot":null,"written_at":null"#);
        body.extend(expires.iter().map(|at| format!(r#","expires_at":"{at}""#)));
        HttpReply::json(StatusCode::OK, body + r#"}],"tombstones":0}"#)
    } else {
        HttpReply::stored(kind, data.clone())
    };
    reply.push_vary();
    if let Some(at) = expires {
        reply.headers.push((names::TORC_EXPIRES.clone(), at.try_into().ok()?));
    }
    Some(tagged(reply, *revision))
}

fn tagged(mut reply: HttpReply, revision: i64) -> HttpReply {
    let etag = HeaderValue::try_from(format!("\"{revision}\"")).expect("digits in quotes");
    reply.headers.push((ETAG, etag));
    reply
}

fn unmet(revision: i64) -> HttpReply {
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

fn page(parts: &[Reply], seal: &Seal) -> Option<HttpReply> {
    let sealed = |cursor: &Bytes| URL_SAFE_NO_PAD.encode([cursor, &seal.of(cursor)[..]].concat());
    let (next, items) = match parts {
        [Reply::Bulk(cursor), Reply::Array(items)] => (Some(sealed(cursor)), items),
        [Reply::Nil, Reply::Array(items)] => (None, items),
        _ => return None,
    };
    let items: Vec<Value> = items.iter().map(item).collect::<Option<_>>()?;
    Some(HttpReply::document(&json!({ "items": items, "next": next })))
}

/// A key, or a key and its record.
fn item(reply: &Reply) -> Option<Value> {
    let named = |key| {
        let mut text = String::new();
        percent::encode_into(key, &mut text);
        json!({ "key": text, "sort": "" })
    };
    match reply {
        Reply::Bulk(key) => Some(named(key)),
        Reply::Array(pair) => {
            let [Reply::Bulk(key), Reply::Bulk(record)] = &pair[..] else {
                return None;
            };
            let mut item = named(key);
            item["record"] = STANDARD.encode(record).into();
            Some(item)
        }
        _ => None,
    }
}

/// A command that answers an error has written nothing.
fn refused(error: &str) -> Problem {
    match error.split_once(' ').unwrap_or(("", error)) {
        ("WRONGTYPE", _) => Problem::new(
            Code::WrongMode,
            "the key holds another Redis type than a string; TYPE at the Redis port says which",
        ),
        ("REUSED", _) => Problem::new(
            Code::RequestIdReused,
            "this Torc-Request-Id was used for another write of the key; use a new one",
        ),
        ("DISKFULL", text) => Problem::new(Code::DiskFull, text),
        // A slow leader is no mistake of the client, who may ask again.
        ("ERR", text) if !text.starts_with("the command was stopped") => Problem::bad_request(text),
        (_, text) => Problem::new(Code::Unavailable, text),
    }
}

/// The advice for available buckets, to ask for fewer answers, does not help here.
fn failed(failure: Failure) -> Problem {
    let mut problem = Problem::from(failure);
    if let Some((needed, Answered { n, .. })) = problem.quorum {
        let advice = match problem.certainty {
            Certainty::NotApplied => "nothing was changed; ask another node, or see `torc cluster status`",
            Certainty::Unknown => {
                "the write may still appear: read the key, or repeat the write with the same Torc-Request-Id or lock owner"
            }
        };
        problem.message = format!(
            "a consistent bucket needs a leader and {needed} of its {n} copies, and they did not answer; {advice}"
        );
    }
    problem
}
