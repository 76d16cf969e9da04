//! Reading attribute values from a request, with the checks that need no table.

use std::collections::BTreeMap;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;

use crate::limits::{ATTRIBUTE_NAME_BYTES_MAX, NESTING_MAX};
use crate::protocol::error::{Error, Result};
use crate::protocol::json::Json;
use crate::value::messages::{self, Wording, not_base64};
use crate::value::sorted::sorted;
use crate::value::{Item, Number, Set, StoredItem, Value};

const TYPES: [&str; 10] = ["S", "N", "B", "BOOL", "NULL", "L", "M", "SS", "NS", "BS"];

/// Reads an item, a key, or any other map of attribute values.
pub(crate) fn item_from_json(json: &Json<'_>) -> Result<Item> {
    item_from_json_in(json, Wording::Newer)
}

pub(crate) fn item_from_json_in(json: &Json<'_>, wording: Wording) -> Result<Item> {
    attributes(json, wording, String::from).map(Item::from)
}

/// Reads an item that is only needed in its stored form, and so copies no name.
pub(crate) fn stored_from_json(json: &Json<'_>) -> Result<StoredItem> {
    let members = sorted(attributes(json, Wording::Newer, |name| name)?, |(name, _)| name);
    Ok(StoredItem::of_members(
        members.iter().map(|(name, value)| (*name, value)),
    ))
}

/// The attributes of an item, in the order of the request.
fn attributes<'a, Name>(
    json: &'a Json<'_>,
    wording: Wording,
    keep: impl Fn(&'a str) -> Name,
) -> Result<Vec<(Name, Value)>> {
    let entries = json.as_object().unwrap_or_default();
    entries.iter().try_for_each(|(name, _)| check_name(name))?;
    let mut reader = Reader {
        wording,
        bad_name: None,
    };
    let members = each(entries, |(name, json)| Ok((keep(name), reader.value(json, 1)?)))?;
    reader.bad_name.map_or(Ok(members), Err)
}

impl Value {
    pub(crate) fn from_json(json: &Json<'_>) -> Result<Self> {
        Self::from_json_in(json, Wording::Newer)
    }

    pub(crate) fn from_json_in(json: &Json<'_>, wording: Wording) -> Result<Self> {
        let mut reader = Reader {
            wording,
            bad_name: None,
        };
        let value = reader.value(json, 1)?;
        reader.bad_name.map_or(Ok(value), Err)
    }
}

fn check_name(name: &str) -> Result<()> {
    match name.len() {
        0 => Err(messages::empty_name()),
        1..=ATTRIBUTE_NAME_BYTES_MAX => Ok(()),
        _ => Err(messages::long_name()),
    }
}

struct Reader {
    wording: Wording,
    /// The error for the first invalid name in a nested map. AWS reports it only if nothing else is wrong.
    bad_name: Option<Error>,
}

impl Reader {
    fn members(&mut self, json: &Json<'_>, level: usize) -> Result<Item> {
        let members = each(json.as_object().unwrap_or_default(), |(name, json)| {
            if self.bad_name.is_none() {
                self.bad_name = check_name(name).err();
            }
            Ok((name.to_string(), self.value(json, level)?))
        });
        members.map(Item::from)
    }

    fn value(&mut self, json: &Json<'_>, level: usize) -> Result<Value> {
        if level > NESTING_MAX {
            return Err(messages::nested_too_deeply());
        }
        // If a member is repeated, its last occurrence counts.
        let all = json.as_object().unwrap_or_default().iter().rev();
        let mut typed = all.filter(|(name, content)| !matches!(content, Json::Null) && TYPES.contains(&&**name));
        let (name, content) = typed.next().ok_or_else(messages::no_type)?;
        if typed.any(|(other, _)| other != name) {
            return Err(messages::several_types());
        }
        let text = content.as_text().unwrap_or_default();
        let elements = content.as_list().unwrap_or_default();
        Ok(match &**name {
            "S" => Value::S(text.into()),
            "N" => Value::N(self.number(text)?),
            "B" => Value::B(binary(text)?),
            "BOOL" => Value::Bool(content.as_bool() == Some(true)),
            "NULL" if content.as_bool() == Some(true) => Value::Null,
            "NULL" => return Err(messages::false_null()),
            "L" => Value::L(each(elements, |json| self.value(json, level + 1))?),
            "M" => Value::M(self.members(content, level + 1)?),
            "SS" if elements.is_empty() => return Err(messages::empty_set("string")),
            "SS" => Value::Ss(self.set(name, elements, |text| Ok(text.into()))?),
            "NS" if elements.is_empty() => return Err(messages::empty_set("number")),
            "NS" => Value::Ns(self.set(name, elements, |text| self.number(text))?),
            _ if elements.is_empty() => return Err(messages::empty_binary_set()),
            _ => Value::Bs(self.set(name, elements, binary)?),
        })
    }

    fn number(&self, text: &str) -> Result<Number> {
        if text.is_empty() && self.wording == Wording::Older {
            return Err(messages::empty_number());
        }
        Number::parse(text)
    }

    fn set<T: Ord + Clone>(
        &self,
        set_type: &str,
        all: &[Json<'_>],
        read: impl Fn(&str) -> Result<T>,
    ) -> Result<Set<T>> {
        let set = Set::from(each(all, |json| {
            read(json.as_text().ok_or_else(messages::null_in_set)?)
        })?);
        if set.len() == all.len() {
            return Ok(set);
        }
        let mut texts: Vec<&str> = all.iter().filter_map(Json::as_text).collect();
        if self.wording == Wording::Newer {
            // AWS's message lists the members before the first duplicate in sorted order.
            let mut sorted = BTreeMap::new();
            for text in &texts {
                if sorted.insert(read(text)?, *text).is_some() {
                    break;
                }
            }
            texts.splice(..sorted.len(), sorted.into_values());
        }
        Err(messages::duplicates(set_type, &texts, self.wording))
    }
}

/// Maps a slice to a vector. Unlike `collect`, it allocates no spare capacity.
fn each<'a, Given, T>(all: &'a [Given], mut read: impl FnMut(&'a Given) -> Result<T>) -> Result<Vec<T>> {
    let mut results = Vec::with_capacity(all.len());
    for given in all {
        results.push(read(given)?);
    }
    Ok(results)
}

fn binary(text: &str) -> Result<Vec<u8>> {
    BASE64_STANDARD.decode(text).map_err(|_| not_base64())
}
