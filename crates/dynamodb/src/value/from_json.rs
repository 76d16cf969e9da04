//! Reading attribute values from a request, with the checks that need no table.

use std::collections::BTreeSet;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;

use crate::error::{Error, Result};
use crate::json::Json;
use crate::limits::NESTING_MAX;
use crate::messages::values as messages;
use crate::value::{Item, Number, Value};

const TYPES: [&str; 10] = ["S", "N", "B", "BOOL", "NULL", "L", "M", "SS", "NS", "BS"];

/// An item, a key, or any other map of attribute values.
pub(crate) fn item_from_json(json: &Json<'_>) -> Result<Item> {
    members(json, 1)
}

impl Value {
    pub(crate) fn from_json(json: &Json<'_>) -> Result<Self> {
        value(json, 1)
    }
}

fn members(json: &Json<'_>, level: usize) -> Result<Item> {
    let members = json.as_object().unwrap_or_default().iter();
    members
        .map(|(name, json)| Ok((name.to_string(), value(json, level)?)))
        .collect()
}

fn value(json: &Json<'_>, level: usize) -> Result<Value> {
    if level > NESTING_MAX {
        return Err(messages::nested_too_deeply());
    }
    let all = json.as_object().unwrap_or_default().iter();
    let mut typed = all.filter(|(name, content)| *content != Json::Null && TYPES.contains(&&**name));
    let (name, content) = typed.next().ok_or_else(messages::no_type)?;
    if typed.any(|(other, _)| other != name) {
        return Err(messages::several_types());
    }
    let (text, elements) = (
        content.as_text().unwrap_or_default(),
        json.list(name).unwrap_or_default(),
    );
    Ok(match &**name {
        "S" => Value::S(text.into()),
        "N" => Value::N(Number::parse(text)?),
        "B" => Value::B(binary(text)?),
        "BOOL" => Value::Bool(content.as_bool() == Some(true)),
        "NULL" if content.as_bool() == Some(true) => Value::Null,
        "NULL" => return Err(messages::false_null()),
        "L" => Value::L(
            elements
                .iter()
                .map(|json| value(json, level + 1))
                .collect::<Result<_>>()?,
        ),
        "M" => Value::M(members(content, level + 1)?),
        "SS" if elements.is_empty() => return Err(messages::empty_set("string")),
        "SS" => Value::Ss(set(elements, |text| Ok(text.into()), messages::duplicate_strings)?),
        "NS" if elements.is_empty() => return Err(messages::empty_set("number")),
        "NS" => Value::Ns(set(elements, Number::parse, |_| messages::duplicate_numbers())?),
        _ if elements.is_empty() => return Err(messages::empty_binary_set()),
        _ => Value::Bs(set(elements, binary, messages::duplicate_binaries)?),
    })
}

fn binary(text: &str) -> Result<Vec<u8>> {
    BASE64_STANDARD.decode(text).map_err(|_| messages::not_base64())
}

fn set<T: Ord>(
    elements: &[Json<'_>],
    read: fn(&str) -> Result<T>,
    duplicate: fn(&str) -> Error,
) -> Result<BTreeSet<T>> {
    let texts = || elements.iter().map(|element| element.as_text().unwrap_or_default());
    let set: BTreeSet<T> = texts().map(read).collect::<Result<_>>()?;
    if set.len() < elements.len() {
        return Err(duplicate(&texts().collect::<Vec<_>>().join(", ")));
    }
    Ok(set)
}
