//! A JSON Schema validator, for as much of it as the OpenAPI document uses.

use std::sync::LazyLock;

use serde_json::{Map, Value, json};

use crate::http::openapi::document as openapi_document;

pub(crate) static DOCUMENT: LazyLock<Value> = LazyLock::new(openapi_document);

/// The keywords that are checked, and those that only annotate. Any other would be passed over in silence.
const KEYWORDS: &str = "$ref anyOf oneOf enum type minimum maximum items minItems maxItems required properties \
    patternProperties additionalProperties description default format contentEncoding";
/// The only pattern of field names that the document has.
const DIGITS: &str = r"^\d+$";

/// What is wrong with `value`, or nothing.
pub(crate) fn check(value: &Value, schema: &Value) -> Result<(), String> {
    check_at("$", value, schema, &DOCUMENT)
}

fn check_at(at: &str, value: &Value, schema: &Value, document: &Value) -> Result<(), String> {
    for keyword in schema.as_object().into_iter().flat_map(Map::keys) {
        assert!(
            KEYWORDS.split(' ').any(|known| known == keyword),
            "the document uses {keyword}"
        );
    }
    if let Some(reference) = schema["$ref"].as_str() {
        let target = document
            .pointer(&reference[1..])
            .ok_or(format!("{reference} leads nowhere"))?;
        return check_at(at, value, target, document);
    }
    if let Some(choices) = schema["anyOf"].as_array() {
        let fits = choices
            .iter()
            .any(|choice| check_at(at, value, choice, document).is_ok());
        return if fits {
            Ok(())
        } else {
            Err(format!("{at}: no choice fits {value}"))
        };
    }
    if let Some(choices) = schema["oneOf"].as_array() {
        let fits = choices
            .iter()
            .filter(|choice| check_at(at, value, choice, document).is_ok());
        return match fits.count() {
            1 => Ok(()),
            count => Err(format!("{at}: {count} of the choices fit {value}")),
        };
    }
    if let Some(values) = schema["enum"].as_array()
        && !values.contains(value)
    {
        return Err(format!("{at}: {value} is none of {values:?}"));
    }
    let types = match &schema["type"] {
        Value::String(name) => vec![name.as_str()],
        Value::Array(names) => names.iter().filter_map(Value::as_str).collect(),
        _ => vec![],
    };
    if !types.is_empty() && !types.iter().any(|name| is_of(value, name)) {
        return Err(format!("{at}: {value} is no {types:?}"));
    }
    let is_outside = |number: f64, least: &str, most: &str| {
        schema[least].as_f64().is_some_and(|least| number < least)
            || schema[most].as_f64().is_some_and(|most| number > most)
    };
    if value
        .as_f64()
        .is_some_and(|number| is_outside(number, "minimum", "maximum"))
    {
        return Err(format!("{at}: {value} is out of bounds"));
    }
    if let Value::Array(items) = value {
        if is_outside(items.len() as f64, "minItems", "maxItems") {
            return Err(format!("{at}: {value} has too few or too many items"));
        }
        for (index, item) in items.iter().enumerate() {
            check_at(&format!("{at}[{index}]"), item, &schema["items"], document)?;
        }
    }
    let Value::Object(fields) = value else {
        return Ok(());
    };
    for name in schema["required"].as_array().into_iter().flatten() {
        let name = name.as_str().expect("a name");
        if !fields.contains_key(name) {
            return Err(format!("{at}: '{name}' is missing"));
        }
    }
    for (name, field) in fields {
        let is_number = !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_digit());
        let by_pattern = if is_number {
            schema["patternProperties"].get(DIGITS)
        } else {
            None
        };
        match schema["properties"].get(name).or(by_pattern) {
            Some(schema) => check_at(&format!("{at}.{name}"), field, schema, document)?,
            None if schema["additionalProperties"] == Value::Bool(false) => {
                return Err(format!("{at}: '{name}' is not documented"));
            }
            None => check_at(
                &format!("{at}.{name}"),
                field,
                &schema["additionalProperties"],
                document,
            )?,
        }
    }
    Ok(())
}

fn is_of(value: &Value, name: &str) -> bool {
    match name {
        "null" => value.is_null(),
        "boolean" => value.is_boolean(),
        "integer" => value.is_i64() || value.is_u64(),
        "number" => value.is_number(),
        "string" => value.is_string(),
        "array" => value.is_array(),
        "object" => value.is_object(),
        other => panic!("the document uses the type {other}"),
    }
}

#[test]
fn a_document_that_does_not_fit_is_noticed() {
    let error = json!({ "$ref": "#/components/schemas/Error" });
    let good = json!({ "error": "busy", "message": "m", "outcome": "not_applied", "retry_after_ms": 5 });
    assert_eq!(check(&good, &error), Ok(()));
    for (name, bad) in [
        ("error", json!("bsy")),
        ("message", json!(7)),
        ("outcome", json!(null)),
        ("more", json!(1)),
        ("retry_after_ms", json!(1.5)),
    ] {
        let mut body = good.clone();
        body[name] = bad;
        assert!(check(&body, &error).is_err(), "{body}");
    }
}

#[test]
fn derived_schemas_keep_nulls_words_and_bounds_apart() {
    let user = json!({ "name": "shop", "grants": [], "keys": [] });
    let group = json!({ "ring_epoch": 1, "leader": null, "voters": [], "has_majority": true });
    for (name, good, bad) in [
        (
            "Group",
            group,
            json!({ "ring_epoch": 1, "voters": [], "has_majority": true }),
        ),
        (
            "UserChanged",
            json!({ "unaware": [], "user": user }),
            json!({ "unaware": [], "user": null }),
        ),
        ("BucketChange", json!({ "ttl": null }), json!({ "n": null })),
        ("BucketChange", json!({ "mode": "consistent" }), json!({ "mode": null })),
        ("BucketChange", json!({ "r": 2, "w": "all" }), json!({ "r": true })),
        (
            "BucketChange",
            json!({ "placement": "spread" }),
            json!({ "placement": "near" }),
        ),
        (
            "BucketChange",
            json!({ "placement": { "dc1": 2 } }),
            json!({ "placement": null }),
        ),
        ("Change", json!({ "replace": { "n1": null } }), json!({ "epoch": null })),
        ("Databases", json!({ "15": "strong" }), json!({ "first": "strong" })),
        ("Rescue", json!({ "remove": [] }), json!({ "buckets": [] })),
        ("Faults", json!({ "drop": 1 }), json!({ "drop": 1.5 })),
        (
            "Faults",
            json!({ "delay_ms": [0, 60_000] }),
            json!({ "delay_ms": [0, 60_001] }),
        ),
        ("Faults", json!({ "fsync": "lie" }), json!({ "delay_ms": [0] })),
    ] {
        let schema = json!({ "$ref": format!("#/components/schemas/{name}") });
        assert_eq!(check(&good, &schema), Ok(()), "{name}");
        assert!(check(&bad, &schema).is_err(), "{name}: {bad}");
    }
}
