//! Batches, `POST /v1/batch`: JSON in, and one result per operation out, in order. An error in one operation is that
//! operation's result; an error in the body as a whole refuses all of it.

use std::borrow::Cow;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::StatusCode;
use http::header::HeaderValue;
use serde::Deserialize;
use torc_core::access::{Need, Permit, allows};
use torc_core::base::limits::{BATCH_BYTES_MAX, BATCH_ITEMS_MAX, TTL_SECONDS_MAX};
use torc_core::base::mutants::{Mutant, active};
use torc_core::model::bucket::{Bucket, Mode};
use torc_core::model::causality::Value;
use torc_core::model::command::{Command, CommandBatch, Get, Options, Put, PutAction, PutContext, Target, Ttl};
use torc_core::model::outcome::{Answered, Found, Outcome};
use torc_core::model::quorum::QuorumSize;
use torc_core::model::seal::Seal;

use crate::http::data::available::{context_of, delete_context, ttl_at};
use crate::http::data::consistent::{self, Access, Awaited, Conditions};
use crate::http::data::rendering::{Kind, Planned, Rendering, nothing_there};
use crate::http::encoding::names::NodeNames;
use crate::http::encoding::{json, percent};
use crate::http::reply::HttpReply;
use crate::http::reply::problem::{Code, Problem, needs_agreement, result_too_large};
use crate::http::request::Request;
use crate::http::request::headers::content_type_of;
use crate::http::request::object::{self, Capped, NumberOrName, Object};

/// One operation of a batch, after planning.
#[derive(Debug)]
pub(crate) enum BatchEntry {
    /// Submitted to an available bucket. The seal signs the result's causal context, so that it fits only this key.
    Asked(Seal),
    /// Submitted to a consistent bucket, with the kind of result to expect.
    Called(Awaited),
    /// Refused without reaching the core.
    Refused(Problem),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Body<'a> {
    #[serde(borrow)]
    operations: Capped<Object<Item<'a>>, BATCH_ITEMS_MAX>,
    r: Option<NumberOrName>,
    w: Option<NumberOrName>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Item<'a> {
    op: Op,
    #[serde(borrow)]
    bucket: Cow<'a, str>,
    #[serde(borrow)]
    key: Cow<'a, str>,
    #[serde(borrow)]
    sort: Option<Cow<'a, str>>,
    #[serde(borrow)]
    value: Option<Cow<'a, str>>,
    #[serde(borrow)]
    content_type: Option<Cow<'a, str>>,
    #[serde(borrow)]
    context: Option<Cow<'a, str>>,
    ttl: Option<u64>,
    blind: Option<bool>,
    if_match: Option<String>,
    if_none_match: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Op {
    Put,
    Get,
    Delete,
}

impl Item<'_> {
    fn need(&self) -> Need<'_> {
        match self.op {
            Op::Get => Need::Read(&self.bucket),
            Op::Put | Op::Delete => Need::Write(&self.bucket),
        }
    }
}

/// Reads the body.
pub(crate) fn plan(request: &Request<'_>) -> Result<Planned, Problem> {
    if request.body.len() > BATCH_BYTES_MAX {
        let text = format!("a batch can have {BATCH_BYTES_MAX} bytes; send it in several");
        let actual = request.body.len() as u64;
        return Err(Problem::new(Code::BodyTooLarge, text).with_size(BATCH_BYTES_MAX as u64, Some(actual)));
    }
    let body: Body<'_> = object::parse(&request.body).map_err(|error| {
        Problem::bad_request(format!(
            "the body is no batch: {error}; it is \
             {{\"operations\":[{{\"op\":\"put\",\"bucket\":…,\"key\":…,\"value\":…}}]}}"
        ))
    })?;
    if body.operations.count > BATCH_ITEMS_MAX {
        let text = format!("a batch can have {BATCH_ITEMS_MAX} operations; send them in several");
        let actual = body.operations.count as u64;
        return Err(Problem::bad_request(text).with_size(BATCH_ITEMS_MAX as u64, Some(actual)));
    }
    let options = Options {
        read: size("r", body.r.as_ref())?,
        write: size("w", body.w.as_ref())?,
        is_bulk: has_lowest_urgency(request),
        ..Options::default()
    };
    let mut entries = Vec::with_capacity(body.operations.count);
    let mut commands = Vec::with_capacity(body.operations.count);
    for Object(item) in &body.operations.items {
        // A planted bug, which tests switch on to prove that they catch it: only the first operation is checked.
        let checked = if active(Mutant::BatchCheckedOnce) {
            &body.operations.items[0].0
        } else {
            item
        };
        let permit = allows(request.rights, checked.need()).map_err(Problem::from);
        entries.push(
            match permit.and_then(|permit| command(item, options, request, permit)) {
                Ok((command, entry)) => {
                    commands.push(command);
                    entry
                }
                Err(problem) => BatchEntry::Refused(problem),
            },
        );
    }
    Ok(Planned {
        command: Command::Batch(CommandBatch { commands }),
        rendering: Rendering::new(Kind::Batch(entries), None, request.is_head),
    })
}

/// True with `Priority: u=7`, which RFC 9218 reserves for background tasks.
fn has_lowest_urgency(request: &Request<'_>) -> bool {
    let values = request.headers.get_all("priority").iter();
    let mut members = values.flat_map(|value| value.as_bytes().split(|byte| *byte == b','));
    members.any(|member| member.trim_ascii() == b"u=7")
}

/// Renders one result per operation. Values beyond `bytes_max` of reply are left out, and their results say so.
pub(crate) fn reply(
    entries: Vec<BatchEntry>,
    outcomes: Vec<Outcome>,
    bytes_max: usize,
    nodes: &impl NodeNames,
) -> HttpReply {
    let mut outcomes = outcomes.into_iter();
    let mut next = || outcomes.next().expect("every operation that was asked has an outcome");
    // The reply's `Torc-Answered` is that of the operation which the fewest replicas answered.
    let mut weakest: Option<Answered> = None;
    let mut body = String::with_capacity(64 + entries.len() * 128);
    body.push_str("{\"results\":[");
    for (index, entry) in entries.into_iter().enumerate() {
        if index > 0 {
            body.push(',');
        }
        let answered = match entry {
            BatchEntry::Refused(problem) => push_problem(&problem, &mut body),
            BatchEntry::Asked(seal) => push_outcome(next(), &seal, bytes_max, nodes, &mut body),
            BatchEntry::Called(awaited) => consistent::push_result(&awaited, next(), bytes_max, &mut body),
        };
        if let Some(answered) = answered
            && weakest.is_none_or(|known| answered.answered < known.answered)
        {
            weakest = Some(answered);
        }
    }
    body.push_str("]}");
    let mut reply = HttpReply::json(StatusCode::OK, body);
    if let Some(answered) = weakest {
        reply.push_answered(answered);
    }
    reply
}

fn push_outcome(
    outcome: Outcome,
    seal: &Seal,
    bytes_max: usize,
    nodes: &impl NodeNames,
    out: &mut String,
) -> Option<Answered> {
    match outcome {
        Outcome::Written(written) => {
            push_status(StatusCode::NO_CONTENT, out);
            out.push_str(",\"context\":");
            json::push_context(Some(&written.context), seal, out);
            push_answered(written.answered, out);
            Some(written.answered)
        }
        Outcome::Found(found) => {
            push_found(&found, seal, bytes_max, nodes, out);
            Some(found.answered)
        }
        Outcome::Failed(failure) => push_problem(&Problem::from(failure), out),
        outcome => panic!("{outcome:?} is no outcome of a put, get or delete"),
    }
}

fn push_found(found: &Found, seal: &Seal, bytes_max: usize, nodes: &impl NodeNames, out: &mut String) {
    let bytes: usize = found.siblings.iter().map(|sibling| sibling.value.data.len()).sum();
    if out.len() + bytes / 3 * 4 > bytes_max {
        push_problem(&result_too_large(bytes_max as u64), out);
        return;
    }
    match found.siblings.len() {
        0 => {
            let problem = nothing_there(found);
            push_status(problem.code.status(), out);
            out.push(',');
            problem.push_fields(out);
            out.push_str(",\"context\":");
            json::push_context(found.context.as_ref(), seal, out);
        }
        count => {
            push_status(
                if count == 1 {
                    StatusCode::OK
                } else {
                    StatusCode::MULTIPLE_CHOICES
                },
                out,
            );
            out.push(',');
            json::push_found(found, seal, nodes, out);
        }
    }
    push_answered(found.answered, out);
}

pub(crate) fn push_problem(problem: &Problem, out: &mut String) -> Option<Answered> {
    push_status(problem.code.status(), out);
    out.push(',');
    problem.push_fields(out);
    out.push('}');
    problem.quorum.map(|quorum| quorum.1)
}

pub(crate) fn push_status(status: StatusCode, out: &mut String) {
    out.push_str("{\"status\":");
    json::push_number(u64::from(status.as_u16()), out);
}

/// Appends how many replicas answered, and closes the result's JSON object.
pub(crate) fn push_answered(answered: Answered, out: &mut String) {
    out.push_str(",\"answered\":");
    json::push_number(u64::from(answered.answered), out);
    out.push_str(",\"n\":");
    json::push_number(u64::from(answered.n), out);
    out.push_str(if answered.sloppy { ",\"sloppy\":true}" } else { "}" });
}

fn command(
    item: &Item<'_>,
    options: Options,
    request: &Request<'_>,
    _: Permit,
) -> Result<(Command, BatchEntry), Problem> {
    refuse_fields(item)?;
    let bucket = request
        .catalog
        .named(&item.bucket)
        .ok_or_else(|| Problem::no_such_bucket(&item.bucket))?;
    let target = Target {
        bucket: bucket.id,
        key: bytes("key", &item.key)?,
        sort: bytes("sort", item.sort.as_deref().unwrap_or_default())?,
    };
    if bucket.mode == Mode::Consistent {
        return call(item, bucket, target, options);
    }
    if item.if_match.is_some() || item.if_none_match.is_some() {
        return Err(needs_agreement("a condition", bucket));
    }
    let seal = request.seal(bucket, &target);
    let context = item.context.as_ref();
    let context = context
        .map(|text| context_of(text.as_bytes(), &seal, request))
        .transpose()?;
    let (action, context) = match item.op {
        Op::Get => return Ok((Command::Get(Get { target, options }), BatchEntry::Asked(seal))),
        Op::Put => {
            let ttl = item
                .ttl
                .map_or(Ttl::BucketDefault, |seconds| ttl_at(request.now, seconds));
            (
                PutAction::Value(value(item)?, ttl),
                context.unwrap_or(PutContext::Blind),
            )
        }
        Op::Delete => {
            let context = delete_context(bucket, context, item.blind == Some(true))?;
            (PutAction::Delete, context)
        }
    };
    let put = Put {
        target,
        action,
        context,
        request: None,
        options,
    };
    Ok((Command::Put(put), BatchEntry::Asked(seal)))
}

fn call(item: &Item<'_>, bucket: &Bucket, target: Target, options: Options) -> Result<(Command, BatchEntry), Problem> {
    let mut access = Access::new(bucket, target.key, &target.sort, item.context.is_some())?;
    access.conditions = Conditions::of_fields(item.if_match.as_deref(), item.if_none_match.as_deref())?;
    let (job, awaited) = match item.op {
        Op::Get => access.get(true),
        Op::Put => access.put(&value(item)?, item.ttl)?,
        Op::Delete => access.delete(),
    };
    Ok((consistent::call(bucket, job, options)?, BatchEntry::Called(awaited)))
}

/// The value of a put whose fields are all legal.
fn value(item: &Item<'_>) -> Result<Value, Problem> {
    let text = item
        .value
        .as_deref()
        .ok_or_else(|| Problem::bad_request("a put needs 'value', in standard base64 with padding"))?;
    let data = STANDARD
        .decode(text)
        .map_err(|error| Problem::bad_request(format!("'value' is not standard base64 with padding: {error}")))?;
    let content_type = item.content_type.as_deref().unwrap_or_default();
    if HeaderValue::from_bytes(content_type.as_bytes()).is_err() {
        return Err(Problem::bad_request("'content_type' is not a legal header value"));
    }
    if let Some(seconds) = item.ttl.filter(|seconds| !(1..=TTL_SECONDS_MAX).contains(seconds)) {
        let text = format!("'ttl' is {seconds}; it can be whole seconds, 1 to {TTL_SECONDS_MAX}");
        return Err(Problem::bad_request(text));
    }
    Ok(Value {
        data: Bytes::from(data),
        content_type: content_type_of(content_type.as_bytes()),
    })
}

/// Refuses fields that the operation would ignore, since they are probably mistakes.
fn refuse_fields(item: &Item<'_>) -> Result<(), Problem> {
    let is_put = item.op == Op::Put;
    let surplus = [
        ("value", item.value.is_some() && !is_put),
        ("content_type", item.content_type.is_some() && !is_put),
        ("ttl", item.ttl.is_some() && !is_put),
        ("context", item.context.is_some() && item.op == Op::Get),
        ("blind", item.blind.is_some() && item.op != Op::Delete),
    ];
    match surplus.iter().find(|field| field.1) {
        Some((name, _)) => {
            let op = match item.op {
                Op::Put => "put",
                Op::Get => "get",
                Op::Delete => "delete",
            };
            Err(Problem::bad_request(format!("a {op} takes no '{name}'")))
        }
        None => Ok(()),
    }
}

fn bytes(name: &str, text: &str) -> Result<Bytes, Problem> {
    percent::decode(text).map_err(|error| Problem::bad_request(format!("'{name}': {error}")))
}

fn size(name: &str, size: Option<&NumberOrName>) -> Result<Option<QuorumSize>, Problem> {
    let Some(NumberOrName(text)) = size else {
        return Ok(None);
    };
    QuorumSize::parse(text).map(Some).ok_or_else(|| {
        let text: String = text.chars().take(64).collect();
        Problem::bad_request(format!(
            "'{name}' is '{text}'; it can be 1 to 9, or one, quorum, all, local_one, local_quorum, each_quorum"
        ))
    })
}
