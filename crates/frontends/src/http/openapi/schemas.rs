//! JSON schemas of the bodies. Those of the data path are written here, because its documents are rendered by hand for
//! speed and have no types. Tests validate every rendered document against its schema.

use serde_json::{Map, Value, json};

use crate::http::api::SAMPLES_MAX;
use crate::http::reply::problem::Code;
use crate::http::request::query::Parameter;

/// `{"$ref": …}`.
pub(crate) fn reference(name: &str) -> Value {
    json!({ "$ref": format!("#/components/schemas/{name}") })
}

/// What values a query parameter can have.
pub(crate) fn of_parameter(parameter: Parameter) -> Value {
    match parameter {
        Parameter::Sort
        | Parameter::Key
        | Parameter::Prefix
        | Parameter::StartSort
        | Parameter::StartCursor
        | Parameter::Bucket
        | Parameter::BucketOrDefault
        | Parameter::Owner
        | Parameter::Node
        | Parameter::WatchedKey
        | Parameter::WatchedPrefix
        | Parameter::Match
        | Parameter::Context => text(),
        Parameter::From => json!({ "type": "integer", "minimum": 0 }),
        Parameter::TtlMs | Parameter::Token => json!({ "type": "integer", "minimum": 1 }),
        Parameter::R | Parameter::W => json!({
            "type": "string",
            "pattern": "^([1-9]|one|quorum|all|local_one|local_quorum|each_quorum)$",
        }),
        Parameter::Strict | Parameter::Stale | Parameter::Blind => json!({ "type": "boolean" }),
        Parameter::Consistency => json!({ "type": "string", "enum": ["eventual", "quorum", "strong"] }),
        Parameter::Ttl => {
            json!({ "type": "integer", "minimum": 1, "maximum": torc_core::base::limits::TTL_SECONDS_MAX })
        }
        Parameter::TimeoutMs => {
            json!({ "type": "integer", "minimum": 1, "maximum": torc_core::base::limits::TIMEOUT_MS_MAX,
                "default": 5_000 })
        }
        Parameter::Samples => json!({ "type": "integer", "minimum": 1, "maximum": SAMPLES_MAX }),
        Parameter::Limit => {
            json!({ "type": "integer", "minimum": 1, "maximum": torc_core::base::limits::PAGE_ITEMS_MAX,
                "default": 100 })
        }
    }
}

/// `components.schemas`.
pub(crate) fn all() -> Map<String, Value> {
    let imported = object(&[("key", text()), ("record", text())], &[("sort", text())]);
    let named = [
        ("Error", error()),
        (
            "Siblings",
            object(&found_fields(), &[("revision", text()), ("bucket_revision", text())]),
        ),
        ("Lock", object(&[("token", whole())], &[])),
        ("Sibling", sibling()),
        ("SortKeysPage", page(&sort_key_item())),
        ("KeysPage", keys_page()),
        (
            "RecordsPage",
            page(&object(&[("key", text()), ("sort", text()), ("record", text())], &[])),
        ),
        ("ImportRequest", object(&[("items", list(&imported))], &[])),
        (
            "ImportResult",
            object(&[("skipped", whole()), ("failed", list(&whole()))], &[]),
        ),
        ("SnapshotPart", object(&[("part", text())], &[("next", text())])),
        ("EtcdPart", etcd_part()),
        (
            "EtcdDump",
            object(&[("part", reference("EtcdPart"))], &[("next", text())]),
        ),
        ("BatchRequest", batch_request()),
        ("BatchResults", object(&[("results", list(&batch_result()))], &[])),
        ("RedisRequest", redis_request()),
        ("RedisReply", redis_reply()),
        (
            "RedisReplies",
            object(&[("replies", list(&reference("RedisReply")))], &[]),
        ),
        ("Inspected", inspected()),
        ("Record", record()),
        ("ContextParts", context_parts()),
        ("Clock", object(&[("at", moment()), ("count", whole())], &[])),
        ("State", object(&[("status", text())], &[])),
        ("Document", json!({ "type": "object" })),
    ];
    named
        .into_iter()
        .map(|(name, schema)| (name.to_owned(), schema))
        .chain(super::derived::all())
        .map(|(name, mut schema)| {
            if MAY_WARN.contains(&name.as_str()) {
                schema["properties"]["warning"] = text();
            }
            (name, schema)
        })
        .collect()
}

/// The schemas that may have the field `warning`: the replies to queries that name keys or owners.
const MAY_WARN: [&str; 7] = [
    "Error",
    "Siblings",
    "Lock",
    "SortKeysPage",
    "KeysPage",
    "Inspected",
    "Ring",
];

fn object(required: &[(&str, Value)], optional: &[(&str, Value)]) -> Value {
    let properties: Map<String, Value> = required
        .iter()
        .chain(optional)
        .map(|(name, schema)| ((*name).to_owned(), schema.clone()))
        .collect();
    let required: Vec<&str> = required.iter().map(|field| field.0).collect();
    json!({ "type": "object", "properties": properties, "required": required, "additionalProperties": false })
}

fn list(item: &Value) -> Value {
    json!({ "type": "array", "items": item })
}

fn text() -> Value {
    json!({ "type": "string" })
}

fn text_or_null() -> Value {
    json!({ "type": ["string", "null"] })
}

fn moment() -> Value {
    json!({ "type": "string", "format": "date-time" })
}

fn moment_or_null() -> Value {
    json!({ "type": ["string", "null"], "format": "date-time" })
}

fn whole() -> Value {
    json!({ "type": "integer" })
}

fn truth() -> Value {
    json!({ "type": "boolean" })
}

fn one_of(texts: &[&str]) -> Value {
    json!({ "type": "string", "enum": texts })
}

fn error_required() -> Vec<(&'static str, Value)> {
    let codes: Vec<&str> = Code::ALL.iter().map(|code| code.text()).collect();
    vec![
        ("error", one_of(&codes)),
        ("message", text()),
        ("outcome", one_of(&["not_applied", "unknown"])),
    ]
}

fn error_optional() -> Vec<(&'static str, Value)> {
    ["needed", "answered", "limit", "actual", "retry_after_ms"]
        .into_iter()
        .map(|name| (name, whole()))
        .collect()
}

fn error() -> Value {
    let mut optional = error_optional();
    optional.push(("wait_for", list(&json!({ "type": "string" }))));
    object(&error_required(), &optional)
}

fn found_fields() -> Vec<(&'static str, Value)> {
    vec![
        ("context", text_or_null()),
        ("siblings", list(&reference("Sibling"))),
        ("tombstones", whole()),
    ]
}

fn sibling() -> Value {
    object(
        &[
            ("value", json!({ "type": "string", "contentEncoding": "base64" })),
            ("content_type", text()),
            ("dot", text_or_null()),
            ("written_at", moment_or_null()),
        ],
        &[("expires_at", moment())],
    )
}

fn sort_key_item() -> Value {
    let mut fields = vec![("key", text()), ("sort", text())];
    fields.extend(found_fields());
    object(&fields, &[])
}

fn page(item: &Value) -> Value {
    object(&[("items", list(item)), ("next", text_or_null())], &[])
}

fn keys_page() -> Value {
    let mut page = page(&object(&[("key", text()), ("sort", text())], &[]));
    page["properties"]["revision"] = text();
    page["properties"]["examined"] = whole();
    page["properties"]["share_done"] = json!({ "type": "number", "minimum": 0, "maximum": 1 });
    page
}

fn redis_request() -> Value {
    let word = json!({ "anyOf": [text(), { "type": "integer" }, object(&[("base64", text())], &[])] });
    object(&[("commands", list(&list(&word)))], &[])
}

fn redis_reply() -> Value {
    let plain = [
        text_or_null(),
        json!({ "type": "integer" }),
        list(&reference("RedisReply")),
    ];
    let tagged = ["status", "error", "base64", "integer"].map(|name| object(&[(name, text())], &[]));
    json!({ "anyOf": Vec::from_iter(plain.into_iter().chain(tagged)) })
}

fn etcd_part() -> Value {
    // etcd's gateway writes its numbers as strings, and reads both forms.
    let number = || json!({ "type": ["integer", "string"] });
    let lease = object(&[("ID", number()), ("TTL", number())], &[]);
    let numbers = ["create_revision", "mod_revision", "version"].map(|name| (name, number()));
    let kv = object(
        &[&[("key", text())][..], &numbers].concat(),
        &[("value", text()), ("lease", number())],
    );
    object(
        &[("revision", number())],
        &[("leases", list(&lease)), ("kvs", list(&kv)), ("is_last", truth())],
    )
}

fn batch_request() -> Value {
    let item = object(
        &[
            ("op", one_of(&["put", "get", "delete"])),
            ("bucket", text()),
            ("key", text()),
        ],
        &[
            ("sort", text()),
            ("value", json!({ "type": "string", "contentEncoding": "base64" })),
            ("content_type", text()),
            ("context", text_or_null()),
            ("ttl", of_parameter(Parameter::Ttl)),
            ("blind", truth()),
            ("if_match", text()),
            ("if_none_match", text()),
        ],
    );
    let size = json!({ "type": ["integer", "string"] });
    object(&[("operations", list(&item))], &[("r", size.clone()), ("w", size)])
}

fn batch_result() -> Value {
    let mut optional = found_fields();
    optional.extend(error_required());
    optional.extend(error_optional());
    optional.extend([
        ("n", whole()),
        ("sloppy", truth()),
        ("revision", text()),
        ("bucket_revision", text()),
    ]);
    object(&[("status", whole())], &optional)
}

fn inspected() -> Value {
    let record_or_null = json!({ "oneOf": [reference("Record"), { "type": "null" }] });
    let replica = object(
        &[
            ("node", text()),
            ("state", one_of(&["record", "absent", "damaged", "silent"])),
            ("record", record_or_null.clone()),
        ],
        &[],
    );
    object(
        &[
            ("bucket", text()),
            ("key", text()),
            ("sort", text()),
            ("homes", list(&replica)),
            ("merged", record_or_null),
        ],
        &[],
    )
}

fn payload_fields() -> Vec<(&'static str, Value)> {
    vec![
        ("content_type", text()),
        ("value_bytes", whole()),
        ("value", text_or_null()),
    ]
}

fn record() -> Value {
    let request = object(&[("id", text()), ("dot", text()), ("at", moment())], &[]);
    let version = object(
        &[
            ("holds", one_of(&["value", "tombstone", "hash"])),
            ("dot", text()),
            ("written_at", moment()),
            ("expires_at", moment_or_null()),
        ],
        &payload_fields(),
    );
    let seen = object(
        &[("token", text())],
        &[("vector", list(&vector_entry())), ("dots", list(&text()))],
    );
    let mut optional = payload_fields();
    optional.extend([
        ("siblings", list(&version)),
        (
            "holds",
            one_of(&["value", "tombstone", "hash", "set", "member", "counter"]),
        ),
        ("counter", counter()),
        ("dot", text()),
        ("clock", reference("Clock")),
        ("written_at", moment()),
        ("expires_at", moment_or_null()),
        ("expiry_clock", reference("Clock")),
        ("cleared_at", reference("Clock")),
    ]);
    object(
        &[
            ("kind", one_of(&["siblings", "lww"])),
            ("context", seen),
            ("requests", list(&request)),
            ("stored_bytes", whole()),
            ("checksum", text()),
        ],
        &optional,
    )
}

fn counter() -> Value {
    let share = object(
        &[
            ("node", text_or_null()),
            ("began", reference("Clock")),
            ("steps", whole()),
            ("sum", text()),
            ("fold", truth()),
            ("expired", truth()),
        ],
        &[],
    );
    object(
        &[
            ("total", text_or_null()),
            ("start", text_or_null()),
            ("shares", list(&share)),
        ],
        &[],
    )
}

fn vector_entry() -> Value {
    object(&[("actor", text()), ("counter", whole())], &[])
}

fn context_parts() -> Value {
    object(
        &[("kind", one_of(&["dots", "clock"]))],
        &[
            ("vector", list(&vector_entry())),
            ("dots", list(&text())),
            ("clock", reference("Clock")),
        ],
    )
}
