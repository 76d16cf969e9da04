//! JSON schemas of the bodies about buckets and members.

use serde_json::{Value, json};

use crate::http::openapi::schemas::{
    list, nullable, object, one_of, reference, text, text_or_null, truth, whole, whole_or_null,
};

type Fields = Vec<(&'static str, Value)>;

/// The schemas by name.
pub(super) fn all() -> Fields {
    let texts = || list(&text());
    vec![
        ("Bucket", object(&bucket(text()), &[])),
        (
            "BucketChange",
            object(&[], &bucket(json!({ "type": ["integer", "string"] }))),
        ),
        ("Cluster", cluster()),
        ("Databases", by_name(&text())),
        ("Change", change()),
        ("Plan", plan()),
        ("BucketGroup", bucket_group()),
        ("Rescue", object(&[("remove", texts())], &[("buckets", texts())])),
        (
            "RescuePlan",
            object(&[("remove", texts()), ("buckets", texts()), ("warnings", texts())], &[]),
        ),
        ("Moves", object(&moves(), &[])),
        (
            "Group",
            object(
                &[
                    ("ring_epoch", whole()),
                    ("leader", text_or_null()),
                    ("voters", texts()),
                    ("has_majority", truth()),
                ],
                &[],
            ),
        ),
    ]
}

fn by_name(value: &Value) -> Value {
    json!({ "type": "object", "additionalProperties": value })
}

fn wholes(names: &[&'static str]) -> Fields {
    names.iter().map(|name| (*name, whole())).collect()
}

fn bucket(quorum: Value) -> Fields {
    vec![
        ("name", text()),
        ("mode", one_of(&["available", "consistent"])),
        ("n", whole()),
        ("n_wanted", whole()),
        ("r", quorum.clone()),
        ("w", quorum),
        ("conflict", one_of(&["siblings", "lww"])),
        ("durability", one_of(&["synced", "buffered"])),
        ("storage", one_of(&["disk", "memory"])),
        ("ttl", whole_or_null()),
        ("value_bytes_max", whole()),
        ("siblings_max", whole()),
        (
            "placement",
            json!({ "oneOf": [one_of(&["spread"]), by_name(&whole())] }),
        ),
    ]
}

fn bucket_group() -> Value {
    let mut copy = wholes(&["term", "last", "committed", "stored", "log_bytes"]);
    copy.extend([("whole", truth()), ("voter", truth())]);
    let mut fields = wholes(&["calls", "waiters"]);
    fields.extend(["voters", "homes", "missing"].map(|name| (name, list(&text()))));
    fields.extend([
        ("bucket", text()),
        (
            "state",
            one_of(&["unused", "serving", "changing", "degraded", "stopped"]),
        ),
        ("message", text()),
        ("leader", text_or_null()),
        ("copy", nullable(object(&copy, &[]))),
    ]);
    object(&fields, &[])
}

fn moves() -> Fields {
    let mut fields = wholes(&["holds", "to_take", "to_give", "to_clear", "bytes_per_second"]);
    fields.push(("eta_seconds", whole_or_null()));
    fields
}

fn cluster() -> Value {
    let mut node = Vec::from(["id", "name", "host", "dc", "rack"].map(|name| (name, text())));
    node.extend(wholes(&["base_port", "capacity", "virtual_nodes"]));
    node.extend(["bytes", "busy_percent", "disk_percent"].map(|name| (name, whole_or_null())));
    node.extend([
        ("liveness", one_of(&["alive", "suspect", "dead", "left"])),
        ("state", one_of(&["serving", "joining", "leaving", "removed"])),
        ("voter", truth()),
    ]);
    node.extend(moves());
    let mut fields = wholes(&["ring_epoch", "partitions", "nodes_awaited"]);
    fields.extend([
        ("cluster", text()),
        (
            "state",
            one_of(&["settled", "planning", "moving", "blocked", "aborted"]),
        ),
        ("at_rest", truth()),
        ("groups", list(&reference("BucketGroup"))),
        ("databases", by_name(&text())),
        ("leader", text_or_null()),
        (
            "blocked",
            list(&object(&[("message", text()), ("advice", text())], &[])),
        ),
        ("nodes", list(&object(&node, &[]))),
    ]);
    object(&fields, &[])
}

fn change() -> Value {
    let mut fields = wholes(&["expect_nodes", "epoch"]);
    fields.extend([
        ("removes", list(&text())),
        ("leave", list(&text())),
        ("remove", list(&text())),
        ("replace", by_name(&text_or_null())),
        ("capacity", by_name(&whole())),
    ]);
    object(&[], &fields)
}

fn plan() -> Value {
    let mut node = wholes(&["holds", "to_take", "to_give"]);
    node.push(("name", text()));
    let mut fields = wholes(&["epoch", "copies", "bytes", "seconds", "bytes_per_second"]);
    fields.extend([
        ("nodes", list(&object(&node, &[]))),
        ("removes", list(&text())),
        ("warnings", list(&text())),
    ]);
    object(&fields, &[])
}
