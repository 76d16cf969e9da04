//! A request's `#names` and `:values`. Each must be defined, and used by one of its expressions.

use std::collections::BTreeMap;

use crate::expression::messages;
use crate::expression::parameters::RequestKind;
use crate::expression::tokens::word_length;
use crate::limits::{PLACEHOLDER_BYTES_MAX, REPEATED_NAME_BYTES_MAX, SUBSTITUTION_BYTES_MAX};
use crate::protocol::error::Result;
use crate::protocol::json::Json;
use crate::value::Value;
use crate::value::messages::{Wording, empty_name};

pub(super) const NAMES: &str = "ExpressionAttributeNames";
pub(super) const VALUES: &str = "ExpressionAttributeValues";

struct Entry<T> {
    content: T,
    is_used: bool,
}

type Entries<'a, T> = BTreeMap<&'a str, Entry<T>>;

pub(super) struct Placeholders<'a> {
    pub wording: Wording,
    names: Entries<'a, &'a str>,
    values: Entries<'a, Value>,
    /// The bytes of names from their second use on. They are limited, because every path holds its own copy of its
    /// names.
    repeated_name_bytes: usize,
}

impl<'a> Placeholders<'a> {
    pub(super) fn read(request: &'a Json<'_>, kind: RequestKind) -> Result<Self> {
        let wording = if kind == RequestKind::Scan {
            Wording::Older
        } else {
            Wording::Newer
        };
        let names = entries(request, NAMES, wording, |key, json| {
            let name = json.as_text().filter(|name| !name.is_empty());
            name.ok_or_else(|| messages::invalid_placeholder(NAMES, key, empty_name()))
        })?;
        let values = match kind {
            RequestKind::Get => Entries::new(),
            _ => entries(request, VALUES, wording, |key, json| {
                Value::from_json_in(json, wording).map_err(|error| match wording {
                    Wording::Older => messages::invalid_placeholder(VALUES, key, error),
                    Wording::Newer => error,
                })
            })?,
        };
        let all = Self {
            wording,
            names,
            values,
            repeated_name_bytes: 0,
        };
        let names = all.names.iter().map(|(key, name)| key.len() + name.content.len());
        let values = all.values.iter().map(|(key, value)| key.len() + value.content.size());
        match (names.sum::<usize>(), values.sum::<usize>()) {
            (names, _) if names > SUBSTITUTION_BYTES_MAX => Err(messages::placeholders_too_large(&[NAMES])),
            (_, values) if values > SUBSTITUTION_BYTES_MAX => Err(messages::placeholders_too_large(&[VALUES])),
            (names, values) if names + values > SUBSTITUTION_BYTES_MAX => {
                Err(messages::placeholders_too_large(&[NAMES, VALUES]))
            }
            _ => Ok(all),
        }
    }

    pub(super) fn name(&mut self, placeholder: &str) -> Result<&'a str> {
        let entry = (self.names.get_mut(placeholder)).ok_or_else(|| messages::undefined_name(placeholder))?;
        if std::mem::replace(&mut entry.is_used, true) {
            self.repeated_name_bytes += entry.content.len();
        }
        if self.repeated_name_bytes > REPEATED_NAME_BYTES_MAX {
            return Err(messages::names_repeated_too_often());
        }
        Ok(entry.content)
    }

    pub(super) fn value(&mut self, placeholder: &str) -> Result<&Value> {
        let entry = (self.values.get_mut(placeholder)).ok_or_else(|| messages::undefined_value(placeholder))?;
        entry.is_used = true;
        Ok(&entry.content)
    }

    pub(super) fn check_all_are_used(&self) -> Result<()> {
        check_used(NAMES, &self.names)?;
        check_used(VALUES, &self.values)
    }
}

/// Reads one map of placeholders. All its keys are checked before any of its values.
fn entries<'a, 'body, T>(
    request: &'a Json<'body>,
    member: &str,
    wording: Wording,
    read: impl Fn(&str, &'a Json<'body>) -> Result<T>,
) -> Result<Entries<'a, T>> {
    let Some(members) = request.map(member) else {
        return Ok(Entries::new());
    };
    if members.is_empty() {
        return Err(messages::no_placeholders(member));
    }
    for (key, _) in members {
        check_key(member, key, wording)?;
    }
    let entries = members.iter().map(|(key, json)| {
        let content = read(key, json)?;
        Ok((
            &**key,
            Entry {
                content,
                is_used: false,
            },
        ))
    });
    entries.collect()
}

fn check_key(member: &str, key: &str, wording: Wording) -> Result<()> {
    let word = key.strip_prefix(if member == NAMES { '#' } else { ':' });
    let is_well_formed = word.is_some_and(|word| !word.is_empty() && word_length(word) == word.len());
    if key.len() > PLACEHOLDER_BYTES_MAX && (is_well_formed || wording == Wording::Older) {
        let size = if member == NAMES || wording == Wording::Newer {
            Some(key.len())
        } else {
            None
        };
        Err(messages::placeholder_too_long(member, size))
    } else if is_well_formed {
        Ok(())
    } else {
        Err(messages::malformed_placeholder(member, key))
    }
}

fn check_used<T>(member: &str, entries: &Entries<'_, T>) -> Result<()> {
    let unused = entries.iter().filter(|(_, entry)| !entry.is_used);
    let keys: Vec<&str> = unused.map(|(key, _)| *key).collect();
    if keys.is_empty() {
        Ok(())
    } else {
        Err(messages::unused_placeholders(member, &keys))
    }
}
