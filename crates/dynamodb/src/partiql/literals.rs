//! Converts literals and parameters to attribute values. An error gives its position within the value as a path from
//! `root`.

use std::collections::{BTreeMap, BTreeSet};

use crate::limits::{ATTRIBUTE_NAME_BYTES_MAX, NESTING_MAX};
use crate::partiql::messages;
use crate::partiql::parser::{Kind, Node};
use crate::protocol::error::Result;
use crate::value::messages::{self as value_messages, Wording};
use crate::value::{Item, Number, Value};

const ROOT: &str = "root";

/// False for a node that must be evaluated on an item.
pub(super) fn is_literal(node: &Node) -> bool {
    !matches!(
        node.kind,
        Kind::Path(_) | Kind::Call(..) | Kind::Operation(..) | Kind::Is(..)
    )
}

pub(super) fn value(node: &Node) -> Result<Value> {
    value_at(node, ROOT, 1)
}

/// The item of an INSERT.
pub(super) fn item(node: &Node) -> Result<Item> {
    match &node.kind {
        Kind::Tuple(nodes) => members(nodes, |_| ROOT.into(), 1),
        Kind::Value(Value::M(item)) => Ok(item.clone()),
        _ => Err(messages::not_an_item(node.at)),
    }
}

fn value_at(node: &Node, place: &str, level: usize) -> Result<Value> {
    let levels = if let Kind::Value(value) = &node.kind {
        value.levels()
    } else {
        1
    };
    if level + levels - 1 > NESTING_MAX {
        return Err(messages::under(&value_messages::nested_too_deeply(), place));
    }
    Ok(match &node.kind {
        Kind::Value(value) => value.clone(),
        Kind::Number { digits, is_negative } => {
            let number = Number::parse(digits).map_err(|error| messages::under(&error, place))?;
            Value::N(if *is_negative { number.negated() } else { number })
        }
        Kind::List(nodes) => {
            let element = |(index, node)| value_at(node, &format!("{place}[{index}]"), level + 1);
            Value::L(nodes.iter().enumerate().map(element).collect::<Result<_>>()?)
        }
        Kind::Tuple(nodes) => Value::M(members(nodes, |name| format!("{place}.{name}"), level + 1)?),
        Kind::Bag(nodes) => set(nodes
            .iter()
            .map(|node| value_at(node, place, level))
            .collect::<Result<_>>()?)?,
        Kind::Call(name, _) => return Err(messages::unsupported_type(name, place, node.at)),
        Kind::Operation(operator, _) => return Err(messages::unsupported_type(operator, place, node.at)),
        Kind::Is(..) => return Err(messages::unsupported_type("is", place, node.at)),
        Kind::Missing => return Err(messages::unsupported_type("MISSING", place, node.at)),
        Kind::Path(_) => return Err(messages::unsupported_type("VariableReference", place, node.at)),
    })
}

fn members(nodes: &[Node], place_of: impl Fn(&str) -> String, level: usize) -> Result<Item> {
    let mut members = BTreeMap::new();
    for [name, node] in nodes.as_chunks().0 {
        let Kind::Value(Value::S(text)) = &name.kind else {
            return Err(messages::name_is_no_string(name.at));
        };
        if text.is_empty() {
            return Err(value_messages::empty_name());
        }
        if text.len() > ATTRIBUTE_NAME_BYTES_MAX {
            return Err(value_messages::long_name());
        }
        if members
            .insert(text.clone(), value_at(node, &place_of(text), level)?)
            .is_some()
        {
            return Err(messages::duplicate_name(text, name.at));
        }
    }
    Ok(members.into_iter().collect())
}

fn set(members: Vec<Value>) -> Result<Value> {
    let mut strings = BTreeSet::new();
    let mut numbers = BTreeSet::new();
    let mut texts = Vec::new();
    for member in members {
        match member {
            Value::S(text) if numbers.is_empty() => {
                texts.push(text.clone());
                strings.insert(text);
            }
            Value::N(number) if strings.is_empty() => {
                texts.push(number.to_string());
                numbers.insert(number);
            }
            _ => return Err(messages::type_in_bag()),
        }
    }
    match (strings.len(), numbers.len()) {
        (0, 0) => Err(messages::empty_bag()),
        (count, 0) if count == texts.len() => Ok(Value::Ss(strings.into_iter().collect())),
        (0, count) if count == texts.len() => Ok(Value::Ns(numbers.into_iter().collect())),
        (count, _) => {
            let texts: Vec<&str> = texts.iter().map(String::as_str).collect();
            Err(value_messages::duplicates(
                if count > 0 { "SS" } else { "NS" },
                &texts,
                Wording::Older,
            ))
        }
    }
}
