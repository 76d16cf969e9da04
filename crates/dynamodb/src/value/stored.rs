//! The binary encoding of items in records, jobs and replies. Counts and lengths are LEB128.
//!
//! ```text
//! item:    its size as DynamoDB counts | members
//! members: count | name, value | …                       in the order of names
//! value:   the letter of its type | a string, binary or number; members; or a count and elements
//! number:  (exponent + 256) * 2, + 1 if negative | low 64 bits of the digits | high 64 bits
//! ```

use std::fmt;

use bytes::Bytes;
use serde::de::{Error, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use torc_txn::codec::{Reader, put_bytes, put_number};

use crate::limits::NESTING_MAX;
use crate::protocol::error::Result;
use crate::protocol::job_errors::damaged;
use crate::value::{Item, Number, Set, Value};

pub(super) const S: u8 = b'S';
pub(super) const N: u8 = b'N';
pub(super) const B: u8 = b'B';
pub(super) const TRUE: u8 = b'T';
pub(super) const FALSE: u8 = b'F';
pub(super) const NULL: u8 = b'0';
pub(super) const L: u8 = b'L';
pub(super) const M: u8 = b'M';
pub(super) const SS: u8 = b's';
pub(super) const NS: u8 = b'n';
pub(super) const BS: u8 = b'b';
pub(super) const EXPONENT_BIAS: i64 = 256;
/// The most elements to reserve room for in advance, since a damaged count may be huge.
const RESERVED_MAX: u64 = 256;

/// An encoded item. Most reads pass it on without decoding it. One that came in a job may be malformed, which only
/// a pass over it reveals.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StoredItem(pub Bytes);

impl StoredItem {
    pub(crate) fn new(item: &Item) -> Self {
        Self::of_members(item.iter().map(|(name, value)| (name.as_str(), value)))
    }

    /// Encodes only the attributes for which `is_wanted` is true.
    pub(crate) fn part_of(item: &Item, is_wanted: impl Fn(&str) -> bool) -> Self {
        let members = Vec::from_iter(item.iter().filter(|(name, _)| is_wanted(name)));
        Self::of_members(members.iter().map(|&(name, value)| (name.as_str(), value)))
    }

    /// Encodes attributes that are sorted by name, each name once.
    pub(super) fn of_members<'a>(members: impl ExactSizeIterator<Item = (&'a str, &'a Value)> + Clone) -> Self {
        let size: usize = members.clone().map(|(name, value)| name.len() + value.size()).sum();
        let mut out = Vec::with_capacity(size + 8 * members.len() + 8);
        put_number(&mut out, size as u64);
        put_all(&mut out, members, put_member);
        Self(out.into())
    }

    pub(crate) fn size(&self) -> usize {
        Reader::new(&self.0).number().map_or(0, |size| size as u32 as usize)
    }

    /// Decodes the item. Jobs call [`Bucket::decode`](crate::storage::bucket::Bucket::decode) instead, which counts the
    /// work.
    pub(crate) fn decode(&self) -> Result<Item> {
        self.read(|from| members(from, 1))
    }

    /// Decodes only the wanted attributes. The others are skipped, and not checked in full.
    pub(crate) fn decode_only(&self, is_wanted: impl Fn(&str) -> bool) -> Result<Item> {
        self.read(|from| {
            // Most callers want a partition key and a sort key.
            let mut members = Vec::with_capacity(2);
            for _ in 0..from.number()? {
                match text(from)? {
                    name if is_wanted(name) => members.push((name.into(), value(from, 1)?)),
                    _ => pass(from, 1)?,
                }
            }
            Some(members.into())
        })
    }

    fn read(&self, members: impl FnOnce(&mut Reader<'_>) -> Option<Item>) -> Result<Item> {
        let mut from = Reader::new(&self.0);
        let item = from.number().and_then(|_| members(&mut from));
        match item {
            Some(item) if from.is_empty() => Ok(item),
            _ => Err(damaged()),
        }
    }
}

fn put_member(out: &mut Vec<u8>, (name, value): (impl AsRef<[u8]>, &Value)) {
    put_bytes(out, name.as_ref());
    put_value(out, value);
}

fn put_value(out: &mut Vec<u8>, value: &Value) {
    out.push(match value {
        Value::S(_) => S,
        Value::N(_) => N,
        Value::B(_) => B,
        Value::Bool(true) => TRUE,
        Value::Bool(false) => FALSE,
        Value::Null => NULL,
        Value::L(_) => L,
        Value::M(_) => M,
        Value::Ss(_) => SS,
        Value::Ns(_) => NS,
        Value::Bs(_) => BS,
    });
    match value {
        Value::S(text) => put_bytes(out, text.as_bytes()),
        Value::N(number) => put_decimal(out, number),
        Value::B(bytes) => put_bytes(out, bytes),
        Value::Bool(_) | Value::Null => {}
        Value::L(elements) => put_all(out, elements.iter(), put_value),
        Value::M(members) => put_all(out, members.iter(), put_member),
        Value::Ss(set) => put_all(out, set.iter().map(String::as_bytes), put_bytes),
        Value::Ns(set) => put_all(out, set.iter(), put_decimal),
        Value::Bs(set) => put_all(out, set.iter().map(Vec::as_slice), put_bytes),
    }
}

fn put_all<T>(out: &mut Vec<u8>, elements: impl ExactSizeIterator<Item = T>, put: impl Fn(&mut Vec<u8>, T)) {
    put_number(out, elements.len() as u64);
    elements.for_each(|element| put(out, element));
}

fn put_decimal(out: &mut Vec<u8>, number: &Number) {
    let exponent = (i64::from(number.exponent) + EXPONENT_BIAS) as u64;
    put_number(out, exponent * 2 + u64::from(number.is_negative));
    put_number(out, number.digits as u64);
    put_number(out, (number.digits >> 64) as u64);
}

fn members(from: &mut Reader<'_>, level: usize) -> Option<Item> {
    all(from, |from| Some((text(from)?.into(), value(from, level)?))).map(Item::from)
}

fn value(from: &mut Reader<'_>, level: usize) -> Option<Value> {
    if level > NESTING_MAX {
        return None;
    }
    Some(match from.byte()? {
        S => Value::S(text(from)?.into()),
        N => Value::N(decimal(from)?),
        B => Value::B(from.slice()?.into()),
        TRUE => Value::Bool(true),
        FALSE => Value::Bool(false),
        NULL => Value::Null,
        L => Value::L(all(from, |from| value(from, level + 1))?),
        M => Value::M(members(from, level + 1)?),
        SS => Value::Ss(set(from, |from| text(from).map(String::from))?),
        NS => Value::Ns(set(from, decimal)?),
        BS => Value::Bs(set(from, |from| from.slice().map(Vec::from))?),
        _ => return None,
    })
}

fn pass(from: &mut Reader<'_>, level: usize) -> Option<()> {
    if level > NESTING_MAX {
        return None;
    }
    match from.byte()? {
        S | B => from.slice().map(drop),
        N => decimal(from).map(drop),
        TRUE | FALSE | NULL => Some(()),
        L => (0..from.number()?).try_for_each(|_| pass(from, level + 1)),
        M => (0..from.number()?).try_for_each(|_| from.slice().and_then(|_| pass(from, level + 1))),
        SS | BS => (0..from.number()?).try_for_each(|_| from.slice().map(drop)),
        NS => (0..from.number()?).try_for_each(|_| decimal(from).map(drop)),
        _ => None,
    }
}

/// Reads a count, and then that many elements.
fn all<T>(from: &mut Reader<'_>, read: impl Fn(&mut Reader<'_>) -> Option<T>) -> Option<Vec<T>> {
    let count = from.number()?;
    let mut elements = Vec::with_capacity(count.min(RESERVED_MAX) as usize);
    for _ in 0..count {
        elements.push(read(from)?);
    }
    elements.shrink_to_fit();
    Some(elements)
}

fn set<T: Ord>(from: &mut Reader<'_>, read: fn(&mut Reader<'_>) -> Option<T>) -> Option<Set<T>> {
    all(from, read).filter(|members| !members.is_empty()).map(Set::from)
}

pub(super) fn text<'a>(from: &mut Reader<'a>) -> Option<&'a str> {
    str::from_utf8(from.slice()?).ok()
}

pub(super) fn decimal(from: &mut Reader<'_>) -> Option<Number> {
    let front = u16::try_from(from.number()?).ok()?;
    let digits = u128::from(from.number()?) | u128::from(from.number()?) << 64;
    Number::new(front % 2 == 1, digits, i64::from(front / 2) - EXPONENT_BIAS).ok()
}

impl Serialize for StoredItem {
    fn serialize<To: Serializer>(&self, to: To) -> std::result::Result<To::Ok, To::Error> {
        to.serialize_bytes(&self.0)
    }
}

impl<'a> Deserialize<'a> for StoredItem {
    fn deserialize<From: Deserializer<'a>>(from: From) -> std::result::Result<Self, From::Error> {
        <&[u8]>::deserialize(from).map(|bytes| Self(Bytes::copy_from_slice(bytes)))
    }
}

/// Values in jobs use the stored encoding too, because its decoder bounds the depth of nesting.
impl Serialize for Value {
    fn serialize<To: Serializer>(&self, to: To) -> std::result::Result<To::Ok, To::Error> {
        let mut out = Vec::with_capacity(64);
        put_value(&mut out, self);
        to.serialize_bytes(&out)
    }
}

impl<'a> Deserialize<'a> for Value {
    fn deserialize<From: Deserializer<'a>>(from: From) -> std::result::Result<Self, From::Error> {
        from.deserialize_bytes(ValueBytes)
    }
}

struct ValueBytes;

impl Visitor<'_> for ValueBytes {
    type Value = Value;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an attribute value")
    }

    fn visit_bytes<E: Error>(self, bytes: &[u8]) -> std::result::Result<Value, E> {
        let bytes = Bytes::copy_from_slice(bytes);
        let mut from = Reader::new(&bytes);
        let value = value(&mut from, 1);
        let value = if from.is_empty() { value } else { None };
        value.ok_or_else(|| E::custom("a malformed attribute value"))
    }
}
