//! Attribute values and items. Two values are equal if DynamoDB takes them for equal: 1.0 is 1, and sets have no order.

mod canonical;
mod from_json;
pub(crate) mod messages;
mod number;
mod sorted;
mod stored;
#[cfg(test)]
mod tests;
mod to_json;

use std::cmp::Ordering;

use serde::{Deserialize, Serialize};

pub(crate) use from_json::{item_from_json, item_from_json_in, stored_from_json};
pub(crate) use number::Number;
pub(crate) use sorted::{Item, Set};
pub(crate) use stored::StoredItem;
pub(crate) use to_json::write_item;

/// An attribute value. The variants are named after the API's data type descriptors. A set is never empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Value {
    S(String),
    N(Number),
    B(Vec<u8>),
    Bool(bool),
    Null,
    L(Vec<Value>),
    M(Item),
    Ss(Set<String>),
    Ns(Set<Number>),
    Bs(Set<Vec<u8>>),
}

/// The types that a key can have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Scalar {
    S,
    N,
    B,
}

impl Scalar {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::S => "S",
            Self::N => "N",
            Self::B => "B",
        }
    }
}

impl Value {
    pub(crate) fn type_name(&self) -> &'static str {
        match self {
            Self::S(_) => "S",
            Self::N(_) => "N",
            Self::B(_) => "B",
            Self::Bool(_) => "BOOL",
            Self::Null => "NULL",
            Self::L(_) => "L",
            Self::M(_) => "M",
            Self::Ss(_) => "SS",
            Self::Ns(_) => "NS",
            Self::Bs(_) => "BS",
        }
    }

    pub(crate) fn scalar(&self) -> Option<Scalar> {
        match self {
            Self::S(_) => Some(Scalar::S),
            Self::N(_) => Some(Scalar::N),
            Self::B(_) => Some(Scalar::B),
            _ => None,
        }
    }

    /// The order of two scalars of one type. Strings compare as their bytes.
    pub(crate) fn compare(&self, other: &Self) -> Option<Ordering> {
        match (self, other) {
            (Self::S(one), Self::S(other)) => Some(one.cmp(other)),
            (Self::N(one), Self::N(other)) => Some(one.cmp(other)),
            (Self::B(one), Self::B(other)) => Some(one.cmp(other)),
            _ => None,
        }
    }

    /// The value's size in bytes, as DynamoDB counts it for limits and capacity.
    pub(crate) fn size(&self) -> usize {
        match self {
            Self::S(text) => text.len(),
            Self::N(number) => number.size(),
            Self::B(bytes) => bytes.len(),
            Self::Bool(_) | Self::Null => 1,
            Self::L(elements) => 3 + elements.len() + elements.iter().map(Self::size).sum::<usize>(),
            Self::M(members) => 3 + members.len() + item_size(members),
            Self::Ss(members) => members.iter().map(String::len).sum(),
            Self::Ns(members) => members.iter().map(Number::size).sum(),
            Self::Bs(members) => members.iter().map(Vec::len).sum(),
        }
    }

    /// Estimates the cost of handling the value: about its bytes, plus `each` for itself and for every value or member
    /// within it.
    pub(crate) fn weight(&self, each: usize) -> usize {
        each + match self {
            Self::S(text) => text.len(),
            Self::B(bytes) => bytes.len(),
            Self::N(_) | Self::Bool(_) | Self::Null => 0,
            Self::L(elements) => elements.iter().map(|element| element.weight(each)).sum(),
            Self::M(members) => item_weight(members, each),
            Self::Ss(members) => members.iter().map(|member| each + member.len()).sum(),
            Self::Ns(members) => each * members.len(),
            Self::Bs(members) => members.iter().map(|member| each + member.len()).sum(),
        }
    }

    /// The depth of nesting, which is 1 for a value that holds no other.
    pub(crate) fn levels(&self) -> usize {
        1 + match self {
            Self::L(elements) => elements.iter().map(Self::levels).max().unwrap_or(0),
            Self::M(members) => members.values().map(Self::levels).max().unwrap_or(0),
            _ => 0,
        }
    }

    /// Appends a scalar in an encoding whose bytes compare as the values do, and in which no value is a prefix of
    /// another. In a string or a binary, 00 becomes 00 FF, and 00 01 ends it.
    pub(crate) fn push_as_key(&self, out: &mut Vec<u8>) {
        match self {
            Self::N(number) => number.push_as_key(out),
            _ => {
                self.push_as_key_prefix(out);
                out.extend([0, 1]);
            }
        }
    }

    /// Appends a string or binary without its terminator. The result is a prefix of every encoded key that begins with
    /// this value.
    pub(crate) fn push_as_key_prefix(&self, out: &mut Vec<u8>) {
        let bytes = match self {
            Self::S(text) => text.as_bytes(),
            Self::B(bytes) => bytes,
            _ => &[],
        };
        let mut rest = bytes;
        while let Some(zero) = memchr::memchr(0, rest) {
            out.extend_from_slice(&rest[..=zero]);
            out.push(0xff);
            rest = &rest[zero + 1..];
        }
        out.extend_from_slice(rest);
    }
}

pub(crate) fn item_size(item: &Item) -> usize {
    item.iter().map(|(name, value)| name.len() + value.size()).sum()
}

pub(crate) fn item_weight(item: &Item, each: usize) -> usize {
    item.iter().map(|(name, value)| name.len() + value.weight(each)).sum()
}
