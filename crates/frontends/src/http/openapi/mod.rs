//! The OpenAPI 3.1 document, generated once from the route table and cached.

mod derived;
mod schemas;

use std::sync::OnceLock;

use bytes::Bytes;
use http::StatusCode;
use http::header::HeaderValue;
use serde_json::{Map, Value, json};

use crate::http::reply::HttpReply;
use crate::http::reply::problem::Code;
use crate::http::request::query::Parameter;
use crate::http::table::{Answer, Content, Endpoint, Operation, RESOURCES, ReplyHeader, RequestHeader, Resource, Tail};

/// The errors with which a secured node may answer any request.
const ACCESS_ERRORS: &[Code] = &[Code::Unauthenticated, Code::Forbidden, Code::TlsRequired];

static TEXT: OnceLock<Bytes> = OnceLock::new();

/// `GET /openapi.json`.
pub(crate) fn reply() -> HttpReply {
    let text = TEXT.get_or_init(|| Bytes::from(document().to_string()));
    HttpReply::of(
        StatusCode::OK,
        HeaderValue::from_static("application/json"),
        text.clone(),
    )
}

#[must_use]
pub(crate) fn document() -> Value {
    let mut paths = Map::new();
    for resource in RESOURCES {
        let mut methods = Map::new();
        for operation in resource.operations {
            let name = operation.method.as_str().to_ascii_lowercase();
            methods.insert(name, of_operation(resource, operation));
        }
        paths.insert(resource.template(), Value::Object(methods));
    }
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Torc",
            "version": env!("CARGO_PKG_VERSION"),
            "summary": "A distributed key-value store.",
            "description": "Keys in paths and queries are percent-encoded bytes, decoded once; '+' is literal, and a \
                key may hold slashes. HEAD is answered wherever GET is.",
            "license": { "name": "Apache-2.0", "identifier": "Apache-2.0" },
        },
        "servers": [{ "url": "/" }],
        "paths": paths,
        // The empty alternative is for an unsecured node, which needs no credentials.
        "security": [{ "bearer": [] }, { "basic": [] }, {}],
        "components": {
            "schemas": schemas::all(),
            "securitySchemes": {
                "bearer": { "type": "http", "scheme": "bearer" },
                "basic": { "type": "http", "scheme": "basic" },
            },
        },
    })
}

fn of_operation(resource: &Resource, operation: &Operation) -> Value {
    let mut parameters: Vec<Value> = Vec::new();
    let in_path = |name: &str, about: &str| {
        json!({ "name": name, "in": "path", "required": true, "description": about,
        "schema": { "type": "string" } })
    };
    match resource.tail {
        Tail::Nothing => {}
        Tail::Bucket => parameters.push(in_path("bucket", "The bucket's name.")),
        Tail::BucketAndKey => {
            parameters.push(in_path("bucket", "The bucket's name."));
            parameters.push(in_path("key", "The key, percent-encoded; 1 to 2,048 bytes."));
        }
        Tail::User(_) => parameters.push(in_path("user", "The user's name.")),
        Tail::Operation => parameters.push(in_path("operation", "Such as GetItem.")),
        Tail::UserAndKey => {
            parameters.push(in_path("user", "The user's name."));
            parameters.push(in_path("id", "The key's id."));
        }
    }
    for &parameter in operation.parameters {
        parameters.push(json!({
            "name": parameter.name(),
            "in": "query",
            "required": parameter.is_required(),
            "description": about(parameter),
            "schema": schemas::of_parameter(parameter),
        }));
    }
    for &header in operation.headers {
        let (name, about) = request_header(header);
        parameters.push(json!({
            "name": name,
            "in": "header",
            "required": false,
            "description": about,
            "schema": { "type": "string" },
        }));
    }
    let mut described = json!({
        "operationId": operation.endpoint.id(),
        "summary": operation.summary,
        "parameters": parameters,
        "responses": responses(operation),
    });
    if operation.body != Content::Nothing {
        described["requestBody"] = json!({ "required": true, "content": content(operation.body) });
    }
    described
}

fn responses(operation: &Operation) -> Value {
    let mut responses = Map::new();
    for answer in operation.answers {
        responses.insert(answer.status.to_string(), of_answer(answer));
    }
    for &code in operation.errors.iter().chain(ACCESS_ERRORS) {
        let status = code.status().as_u16().to_string();
        let named = format!("`{}`", code.text());
        let known = responses
            .get_mut(&status)
            .and_then(|response| response.get_mut("description"));
        if let Some(Value::String(description)) = known {
            description.push_str(", ");
            description.push_str(&named);
            continue;
        }
        let response = json!({
            "description": named,
            "headers": error_headers(operation, code),
            "content": { "application/json": { "schema": schemas::reference("Error") } },
        });
        responses.insert(status, response);
    }
    Value::Object(responses)
}

fn of_answer(answer: &Answer) -> Value {
    let mut response = json!({ "description": answer.about });
    let headers = answer.headers.iter().chain(usual_headers(answer.content));
    response["headers"] = Value::Object(headers.map(|&header| reply_header(header)).collect());
    if answer.content != Content::Nothing {
        response["content"] = content(answer.content);
    }
    response
}

/// The headers that every response with such a body may carry.
fn usual_headers(content: Content) -> &'static [ReplyHeader] {
    match content {
        Content::Nothing => &[ReplyHeader::Warning],
        Content::Json(_) | Content::Text | Content::Events | Content::Raw | Content::RawOr(_) => {
            &[ReplyHeader::Warning, ReplyHeader::NoSniff, ReplyHeader::Sandbox]
        }
    }
}

fn error_headers(operation: &Operation, code: Code) -> Map<String, Value> {
    let usual = usual_headers(Content::Json("Error"));
    let mut headers: Map<String, Value> = usual.iter().map(|&header| reply_header(header)).collect();
    let is_about_data = operation.errors.contains(&Code::Deadline);
    headers.extend(is_about_data.then(|| reply_header(ReplyHeader::Answered)));
    headers.extend((operation.endpoint == Endpoint::GetValue).then(|| reply_header(ReplyHeader::Revision)));
    match code {
        Code::NotFound if is_about_data => headers.extend([reply_header(ReplyHeader::Context)]),
        Code::PreconditionFailed if is_about_data => headers.extend([reply_header(ReplyHeader::ETag)]),
        Code::Busy => {
            let about = "Seconds after which to try again.";
            headers.insert(
                "Retry-After".into(),
                json!({ "description": about, "schema": { "type": "integer" } }),
            );
        }
        Code::Unauthenticated => {
            let challenge = json!({ "description": "`Bearer`.", "schema": { "type": "string" } });
            headers.insert("WWW-Authenticate".into(), challenge);
        }
        _ => {}
    }
    headers
}

fn content(content: Content) -> Value {
    let text = json!({ "schema": { "type": "string" } });
    let json_of = |name: &str| json!({ "schema": schemas::reference(name) });
    match content {
        Content::Nothing => json!({}),
        Content::Raw => json!({ "*/*": {} }),
        Content::RawOr(name) => json!({
            "*/*": {},
            "application/json": { "schema": {
                "description": "The JSON form if it was asked for; else the value itself, which was written as \
                    application/json.",
                "anyOf": [schemas::reference(name), {}],
            } },
        }),
        Content::Json(name) => json!({ "application/json": json_of(name) }),
        Content::Text => json!({ "text/*": text }),
        Content::Events => json!({ "text/event-stream": text }),
    }
}

fn about(parameter: Parameter) -> String {
    let meaning = match parameter {
        Parameter::Sort => "The sort key; empty if absent.",
        Parameter::R => "Answers to await.",
        Parameter::W => "Replicas that must hold the write.",
        Parameter::Stale => {
            "In a consistent bucket a follower may answer alone, from records that may lag by about 3 s."
        }
        Parameter::Strict => "Only replicas count; a strict read writes back before it answers.",
        Parameter::Consistency => {
            "eventual: r is one; quorum: r is a quorum; strong: a strict quorum. Not together with r."
        }
        Parameter::Ttl => "How long the value lives.",
        Parameter::TimeoutMs => "The deadline; 5,000 if absent.",
        Parameter::Blind => "Delete without a context: a tombstone beside what is there.",
        Parameter::Key => "The partition key.",
        Parameter::Match => "Only keys that match. `limit` then counts the keys that are read, and is 1,000 if absent.",
        Parameter::Prefix => "Only sort keys that start so.",
        Parameter::StartSort => "From this sort key on, included.",
        Parameter::StartCursor => "After the page before.",
        Parameter::Limit => "Most items; 100 if absent. A page has at most 1 MiB.",
        Parameter::Bucket => "The bucket.",
        Parameter::BucketOrDefault => "The bucket; `default` if absent.",
        Parameter::Samples => "Only so many of the newest samples.",
        Parameter::Context => "The token.",
        Parameter::TtlMs => "How long from now the lock holds.",
        Parameter::Owner => "Who takes the lock. The same owner gets it again, with a new token.",
        Parameter::Token => "The lock's token.",
        Parameter::WatchedKey => "Only this key.",
        Parameter::WatchedPrefix => "Only keys that start so.",
        Parameter::From => "A watch, or a new etcd bucket, begins after this revision. A watch without it begins now.",
        Parameter::Node => "The node that is to answer instead of this one, which relays the request.",
    };
    format!("{meaning} Form: {}.", parameter.shape())
}

fn request_header(header: RequestHeader) -> (&'static str, &'static str) {
    match header {
        RequestHeader::Context => (
            "Torc-Context",
            "What the client has seen of the key, from an earlier answer.",
        ),
        RequestHeader::RequestId => (
            "Torc-Request-Id",
            "1 to 64 of A-Z a-z 0-9 _ -; a repeat within ten minutes answers the first result. Answered back.",
        ),
        RequestHeader::ContentType => ("Content-Type", "Kept and returned; at most 256 bytes."),
        RequestHeader::Accept => (
            "Accept",
            "application/json alone for the JSON form; a charset may follow.",
        ),
        RequestHeader::LastEventId => (
            "Last-Event-ID",
            "The id of the last event received. It replaces `from`.",
        ),
        RequestHeader::Priority => (
            "Priority",
            "`u=7`: the batch is bulk work, and yields to other clients.",
        ),
        RequestHeader::IfExists => ("If-Match", "`*`: change the bucket, and never create it."),
        RequestHeader::IfNew => ("If-None-Match", "`*`: create the bucket, and never change it."),
        RequestHeader::IfMatch => (
            "If-Match",
            "Consistent buckets: only if the key has one of these ETags; `*`: only if it exists.",
        ),
        RequestHeader::IfNoneMatch => (
            "If-None-Match",
            "Consistent buckets: only if the key has none of these ETags; `*`: only if it does not exist.",
        ),
    }
}

fn reply_header(header: ReplyHeader) -> (String, Value) {
    let (name, about) = match header {
        ReplyHeader::Context => ("Torc-Context", "To be sent with the next write of the key."),
        ReplyHeader::Answered => (
            "Torc-Answered",
            "Distinct nodes whose answer counted, over n: for example 2/3.",
        ),
        ReplyHeader::ETag => ("ETag", "Consistent buckets: the key's revision, in quotes."),
        ReplyHeader::Revision => (
            "Torc-Revision",
            "Consistent buckets: the bucket's revision, for a watch.",
        ),
        ReplyHeader::Sloppy => ("Torc-Sloppy", "`true` where fallbacks counted."),
        ReplyHeader::Skipped => (
            "Torc-Skipped",
            "Only for imports into a consistent bucket: the key exists, or has expired.",
        ),
        ReplyHeader::Expires => ("Torc-Expires", "When the value expires, RFC 3339."),
        ReplyHeader::RequestId => ("Torc-Request-Id", "The request's own."),
        ReplyHeader::Vary => ("Vary", "`Accept`: it chooses between the raw and the JSON form."),
        ReplyHeader::CacheControl => ("Cache-Control", "`no-cache`, with status 300 and for a watch."),
        ReplyHeader::Sandbox => ("Content-Security-Policy", "A sandbox: browsers run no stored value."),
        ReplyHeader::NoSniff => ("X-Content-Type-Options", "`nosniff`."),
        ReplyHeader::Warning => ("Torc-Warning", "The query has a raw `+`."),
    };
    (
        name.to_owned(),
        json!({ "description": about, "schema": { "type": "string" } }),
    )
}
