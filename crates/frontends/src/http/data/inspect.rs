//! Inspection, for operators and debugging: what each replica holds for a key, and what a context token contains. A
//! *context* says which versions of a key a client has seen. Its *seal* is a keyed checksum that ties it to that key.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Map, Value, json};
use torc_core::base::time::{Hlc, Wall};
use torc_core::model::bucket::Bucket;
use torc_core::model::causality::{
    ClientContext, Context, Lifetime, LwwRecord, Payload, Record, RequestRecords, SiblingsRecord, codec, parse_integer,
    token,
};
use torc_core::model::outcome::{Inspected, InspectedState};
use torc_core::model::seal::Seal;

use crate::http::encoding::json::OCTET_STREAM;
use crate::http::encoding::names::{self, NodeNames};
use crate::http::encoding::{dates, percent};
use crate::http::reply::HttpReply;

/// Longer values are shown only by their length: an inspection may show a hundred of them for each replica.
const VALUE_BYTES_SHOWN_MAX: usize = 4_096;

/// `GET /v1/inspect?context=…`: shows what a context token contains, without checking its seal.
#[must_use]
pub fn inspect_context(context: &ClientContext, nodes: &impl NodeNames) -> HttpReply {
    HttpReply::document(&match context {
        ClientContext::Dots(context) => {
            let mut parts = context_parts(context, nodes);
            parts.insert("kind".into(), "dots".into());
            Value::Object(parts)
        }
        ClientContext::Clock(hlc) => json!({ "kind": "clock", "clock": clock(*hlc) }),
    })
}

/// `GET /v1/inspect/{bucket}/{key}`.
pub(crate) fn reply(
    bucket: &Bucket,
    key: &[u8],
    sort: &[u8],
    inspected: &Inspected,
    seal: &Seal,
    nodes: &impl NodeNames,
) -> HttpReply {
    let replicas: Vec<Value> = inspected
        .replicas
        .iter()
        .map(|holding| {
            let (state, held) = match &holding.state {
                InspectedState::Record(held) => ("record", record(held, seal, nodes)),
                InspectedState::Absent => ("absent", Value::Null),
                InspectedState::Damaged => ("damaged", Value::Null),
                InspectedState::Silent => ("silent", Value::Null),
            };
            json!({ "node": names::node(holding.node, nodes), "state": state, "record": held })
        })
        .collect();
    let merged = inspected.merged.as_ref().map(|merged| record(merged, seal, nodes));
    HttpReply::document(&json!({
        "bucket": &*bucket.name,
        "key": encoded(key),
        "sort": encoded(sort),
        "homes": replicas,
        "merged": merged,
    }))
}

fn record(record: &Record, seal: &Seal, nodes: &impl NodeNames) -> Value {
    let stored = codec::encode(record);
    let mut parts = match record {
        Record::Siblings(record) => siblings(record, seal, nodes),
        Record::Lww(record) => register(record, seal, nodes),
    };
    let (body, checksum) = stored.split_at(stored.len() - 4);
    let checksum = u32::from_le_bytes(checksum.try_into().expect("the stored form ends with a CRC32C"));
    parts.insert("stored_bytes".into(), (body.len() + 4).into());
    parts.insert("checksum".into(), format!("{checksum:08x}").into());
    Value::Object(parts)
}

fn siblings(record: &SiblingsRecord, seal: &Seal, nodes: &impl NodeNames) -> Map<String, Value> {
    let versions: Vec<Value> = record
        .siblings
        .iter()
        .map(|(dot, version)| {
            let mut parts = payload(&version.payload);
            parts.insert("dot".into(), names::dot(*dot, nodes).into());
            parts.insert("written_at".into(), dates::rfc3339(version.written_at.wall()).into());
            parts.insert("expires_at".into(), date_or_null(version.expires_at));
            Value::Object(parts)
        })
        .collect();
    let mut context = context_parts(&record.seen, nodes);
    let token = token::encode(&ClientContext::Dots(record.seen.clone()), seal);
    context.insert("token".into(), token.into());
    let parts = [
        ("kind", Value::from("siblings")),
        ("context", Value::Object(context)),
        ("siblings", Value::Array(versions)),
        ("requests", requests(&record.marks, nodes)),
    ];
    parts
        .into_iter()
        .map(|(name, value)| (name.to_owned(), value))
        .collect()
}

/// Shows the record of a last-writer-wins bucket.
fn register(record: &LwwRecord, seal: &Seal, nodes: &impl NodeNames) -> Map<String, Value> {
    let shown = record.totalled(Hlc::ZERO);
    let mut parts = payload(&shown.payload);
    if record.is_counter() {
        parts.insert("holds".into(), "counter".into());
        parts.insert("counter".into(), counter(record, &shown.payload, nodes));
    }
    let token = token::encode(&ClientContext::Clock(record.highest()), seal);
    let more = [
        ("kind", Value::from("lww")),
        ("context", json!({ "token": token })),
        ("dot", names::dot(record.timestamp.dot, nodes).into()),
        ("clock", clock(record.timestamp.hlc)),
        ("written_at", dates::rfc3339(record.timestamp.hlc.wall()).into()),
        ("expires_at", date_or_null(record.expires_at())),
        ("expiry_clock", clock(record.expiry.timestamp.hlc)),
        ("cleared_at", clock(record.cleared_at)),
        ("requests", requests(&record.marks, nodes)),
    ];
    parts.extend(more.into_iter().map(|(name, value)| (name.to_owned(), value)));
    parts
}

/// Shows how a counter's total comes about. Sums are strings, because they have 128 bits.
fn counter(record: &LwwRecord, total: &Payload, nodes: &impl NodeNames) -> Value {
    let counted = record.without_hidden(Hlc::ZERO);
    let start = match &counted.payload {
        Payload::Value(value) => parse_integer(&value.data),
        Payload::Tombstone | Payload::HashHead | Payload::SetHead | Payload::Member => Some(0),
    };
    let total = match (total, start) {
        (Payload::Value(value), Some(_)) => Some(String::from_utf8_lossy(&value.data)),
        _ => None,
    };
    let shares = record.shares.as_slice().iter().map(|share| {
        json!({
            "node": (!share.is_fold()).then(|| names::node(share.began.dot.actor.node, nodes)),
            "began": clock(share.began.hlc),
            "steps": share.steps,
            "sum": share.sum.to_string(),
            "fold": share.is_fold(),
            "expired": counted.shares.as_slice().binary_search(share).is_err(),
        })
    });
    let shares = shares.chain(observed_shares(record, nodes));
    json!({ "total": total, "start": start.map(|start| start.to_string()), "shares": Value::from_iter(shares) })
}

/// The fold, and what no reset has taken of each share that follows observed removes.
fn observed_shares(record: &LwwRecord, nodes: &impl NodeNames) -> Vec<Value> {
    let fold = record.observed.as_ref().and_then(|observed| observed.fold);
    let mut shares = Vec::new();
    for (began, writes) in record.observed_shares().iter().filter(|share| !share.1.is_all_taken()) {
        let share = |node: Option<String>, steps: u64, sum: i128| {
            json!({
                "fold": node.is_none(),
                "node": node,
                "began": clock(began.hlc),
                "steps": steps,
                "sum": sum.to_string(),
                "expired": false,
                "expires_at": date_or_null(Some(writes.ends_at()).filter(|at| *at != Lifetime::NEVER)),
            })
        };
        shares.extend(
            fold.filter(|fold| fold.into == *began)
                .map(|fold| share(None, 0, fold.sum)),
        );
        shares.push(share(
            Some(names::node(began.dot.actor.node, nodes)),
            writes.written.count.saturating_sub(writes.taken.count),
            writes.written.sum.saturating_sub(writes.taken.sum),
        ));
    }
    shares
}

fn payload(payload: &Payload) -> Map<String, Value> {
    let mut parts = Map::new();
    match payload {
        Payload::Tombstone => {
            parts.insert("holds".into(), "tombstone".into());
        }
        Payload::HashHead => {
            parts.insert("holds".into(), "hash".into());
        }
        Payload::SetHead => {
            parts.insert("holds".into(), "set".into());
        }
        Payload::Member => {
            parts.insert("holds".into(), "member".into());
        }
        Payload::Value(value) => {
            let content_type = if value.content_type.is_empty() {
                OCTET_STREAM.into()
            } else {
                String::from_utf8_lossy(&value.content_type)
            };
            let shown = (value.data.len() <= VALUE_BYTES_SHOWN_MAX).then(|| STANDARD.encode(&value.data));
            parts.insert("holds".into(), "value".into());
            parts.insert("content_type".into(), content_type.into());
            parts.insert("value_bytes".into(), value.data.len().into());
            parts.insert("value".into(), shown.into());
        }
    }
    parts
}

fn context_parts(context: &Context, nodes: &impl NodeNames) -> Map<String, Value> {
    let vector: Vec<Value> = context
        .vector()
        .iter()
        .map(|&(actor, counter)| json!({ "actor": names::actor(actor, nodes), "counter": counter }))
        .collect();
    let dots: Vec<Value> = context
        .dots()
        .iter()
        .map(|&dot| names::dot(dot, nodes).into())
        .collect();
    let mut parts = Map::new();
    parts.insert("vector".into(), vector.into());
    parts.insert("dots".into(), dots.into());
    parts
}

/// Shows the request ids that a record remembers in order to recognise retries.
fn requests(marks: &RequestRecords, nodes: &impl NodeNames) -> Value {
    let marks = marks.as_slice().iter().map(|mark| {
        json!({
            "id": mark.id.as_str(),
            "dot": names::dot(mark.dot, nodes),
            "at": dates::rfc3339(mark.at()),
        })
    });
    marks.collect()
}

/// Shows a hybrid logical clock: its wall time, and the counter in its low 16 bits.
fn clock(hlc: Hlc) -> Value {
    json!({ "at": dates::rfc3339(hlc.wall()), "count": hlc.0 & 0xffff })
}

fn date_or_null(at: Option<Wall>) -> Value {
    at.map(dates::rfc3339).into()
}

fn encoded(bytes: &[u8]) -> String {
    let mut out = String::new();
    percent::encode_into(bytes, &mut out);
    out
}
