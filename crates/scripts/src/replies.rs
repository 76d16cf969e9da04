//! Turns replies into values and values into replies, by the rules of RESP2 or, after `redis.setresp(3)`, RESP3.

use bytes::Bytes;
use torc_redis::Reply;
use torc_redis::limits::REPLY_DEPTH_MAX;
use torc_redis::number::double_text;

use crate::limits::ERROR_BYTES_MAX;
use crate::metering::meter::{self, Held};
use crate::number;
use crate::vm::table::Table;
use crate::vm::value::{Text, Value};
use crate::vm::{Result, Vm};

pub(crate) fn to_value(vm: &Vm, reply: Reply) -> Result<Value> {
    vm.descend()?;
    let is_resp3 = vm.context.is_resp3.get();
    let tagged = |tag, value: Value| Value::from(Table::of(tag, value));
    let nested = |pairs: Vec<_>| list(vm, pairs.into_iter().map(|(a, b)| Reply::Array(vec![a, b])));
    Ok(match reply {
        Reply::Status(text) => tagged("ok", text[..].into()),
        Reply::Error(text) => tagged("err", text[..].into()),
        Reply::Integer(number) => number.into(),
        Reply::Nil | Reply::NilArray if is_resp3 => Value::Nil,
        Reply::Nil | Reply::NilArray => false.into(),
        Reply::Bool(flag) if is_resp3 => flag.into(),
        Reply::Bool(flag) => i32::from(flag).into(),
        Reply::Double(number) if is_resp3 => tagged("double", number.into()),
        Reply::Double(number) => double_text(number).into(),
        Reply::BigNumber(digits) if is_resp3 => tagged("big_number", digits[..].into()),
        Reply::Bulk(bytes) | Reply::BigNumber(bytes) => bytes[..].into(),
        Reply::Verbatim(text) if is_resp3 => {
            let parts = Table::of("format", text.get(..3).unwrap_or_default());
            parts.set("string", text.get(4..).unwrap_or_default());
            tagged("verbatim_string", parts.into())
        }
        Reply::Verbatim(text) => text.get(4..).unwrap_or_default().into(),
        Reply::Set(items) if is_resp3 => {
            tagged("set", map(vm, items.into_iter().map(|item| (item, Reply::Bool(true))))?)
        }
        Reply::Array(items) | Reply::Set(items) => list(vm, items.into_iter())?,
        Reply::Map(pairs) | Reply::Keyed(pairs) if is_resp3 => tagged("map", map(vm, pairs.into_iter())?),
        Reply::Pairs(pairs) if is_resp3 => nested(pairs)?,
        Reply::Keyed(pairs) => nested(pairs)?,
        Reply::Map(pairs) | Reply::Pairs(pairs) => list(vm, pairs.into_iter().flat_map(<[Reply; 2]>::from))?,
    })
}

fn list(vm: &Vm, items: impl Iterator<Item = Reply>) -> Result<Value> {
    Ok(Table::list(items.map(|item| to_value(vm, item)).collect::<Result<_>>()?).into())
}

fn map(vm: &Vm, pairs: impl Iterator<Item = (Reply, Reply)>) -> Result<Value> {
    let table = Table::new();
    for (key, value) in pairs {
        vm.raw_set(&table, to_value(vm, key)?, to_value(vm, value)?)?;
    }
    Ok(table.into())
}

/// Converts a script's result to a reply, without running metamethods. The reply counts as the script's memory, because
/// a table that is referenced many times is copied into it as many times.
pub(crate) fn from_value(vm: &Vm, value: &Value) -> Result<Reply> {
    // The depth starts at 2, because a transaction puts one more array around the reply.
    ReplyBuilder {
        vm,
        held: Held::default(),
    }
    .value(value, 2)
}

struct ReplyBuilder<'a> {
    vm: &'a Vm<'a>,
    held: Held,
}

impl ReplyBuilder<'_> {
    fn value(&mut self, value: &Value, depth: usize) -> Result<Reply> {
        self.held.add(size_of::<Reply>());
        self.vm.descend()?;
        Ok(match value {
            Value::Text(text) => Reply::Bulk(self.copy(&[text])?),
            Value::Number(number) => Reply::Integer(number::truncated(*number)),
            Value::Bool(flag) if self.vm.context.is_resp3.get() => Reply::Bool(*flag),
            Value::Bool(true) => Reply::Integer(1),
            Value::Table(_) if depth >= REPLY_DEPTH_MAX => return Err(self.vm.raise("reached lua stack limit")),
            Value::Table(table) => self.table(table, depth + 1)?,
            Value::Nil | Value::Bool(false) | Value::Function(_) | Value::Thread(_) | Value::Null => Reply::Nil,
        })
    }

    fn table(&mut self, table: &Table, depth: usize) -> Result<Reply> {
        Ok(if let Value::Text(text) = table.field("err") {
            Reply::Error(self.line(&text))
        } else if let Value::Text(text) = table.field("ok") {
            Reply::Status(self.line(&text))
        } else if let Value::Number(number) = table.field("double") {
            Reply::Double(number)
        } else if let Value::Text(digits) = table.field("big_number") {
            Reply::BigNumber(self.line(&digits))
        } else if let Value::Table(parts) = table.field("verbatim_string")
            && let (Value::Text(format), Value::Text(text)) = (parts.field("format"), parts.field("string"))
        {
            let format = [0, 1, 2].map(|index| format.get(index).copied().unwrap_or(b' '));
            Reply::Verbatim(self.copy(&[&format, b":", &text])?)
        } else if let Value::Table(map) = table.field("map") {
            Reply::Map(exact(map.pairs().map(|(key, value)| {
                Ok((self.value(&key, depth)?, self.value(&value, depth)?))
            }))?)
        } else if let Value::Table(set) = table.field("set") {
            Reply::Set(exact(set.pairs().map(|(key, _)| self.value(&key, depth)))?)
        } else {
            let items = (1..)
                .map(|position: usize| table.at(position))
                .take_while(|item| !item.is_nil());
            Reply::Array(exact(items.map(|item| self.value(&item, depth)))?)
        })
    }

    fn copy(&mut self, parts: &[&[u8]]) -> Result<Bytes> {
        self.held.add(parts.iter().map(|part| part.len()).sum());
        self.vm.tick().map(|()| parts.concat().into())
    }

    /// The text for a one-line reply, with spaces for line breaks. A line break would end the reply early, and the rest
    /// would pass for another reply.
    fn line(&mut self, text: &Text) -> Bytes {
        let text = &text[..text.len().min(ERROR_BYTES_MAX)];
        self.held.add(text.len());
        text.iter()
            .map(|byte| if b"\r\n".contains(byte) { b' ' } else { *byte })
            .collect()
    }
}

/// Collects into a vector without spare capacity, so that it takes no more memory than was counted for it.
fn exact<T>(items: impl Iterator<Item = Result<T>>) -> Result<Vec<T>> {
    meter::work(8);
    items.collect::<Result<Box<[T]>>>().map(Vec::from)
}
