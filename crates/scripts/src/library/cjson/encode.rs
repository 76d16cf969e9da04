//! `cjson.encode`.

use crate::library::buffer::{Buffer, PIECE_BYTES};
use crate::library::cjson::Setting;
use crate::library::native::one;
use crate::metering::meter;
use crate::number;
use crate::vm::call::{Call, Results};
use crate::vm::table::Table;
use crate::vm::value::Value;
use crate::vm::{Fault, Result};

pub(crate) fn encode(call: &Call) -> Results {
    call.check(call.count() == 1, 1, "expected 1 argument")?;
    let mut writer = Writer {
        call,
        out: Buffer::new(call.vm),
    };
    writer.value(call.value(1), 1)?;
    one(writer.out)
}

struct Writer<'a> {
    call: &'a Call<'a>,
    out: Buffer<'a>,
}

impl Writer<'_> {
    fn value(&mut self, value: &Value, depth: usize) -> Result<()> {
        self.call.vm.descend()?;
        match value {
            Value::Nil | Value::Null => self.out.push("null"),
            Value::Bool(flag) => self.out.push(if *flag { "true" } else { "false" }),
            Value::Number(number) => self.out.push(self.digits(*number)?),
            Value::Text(text) => self.text(text),
            Value::Table(_) if depth > Setting::EncodeDepth.number(self.call) => Err(self
                .call
                .error(format!("Cannot serialise, excessive nesting ({depth})"))),
            Value::Table(table) => match self.array_length(table)? {
                0 => self.object(table, depth + 1),
                length => self.array(table, length, depth + 1),
            },
            Value::Function(_) | Value::Thread(_) => Err(self.cannot(value.kind(), "type not supported")),
        }
    }

    fn digits(&self, number: f64) -> Result<String> {
        match (!number.is_finite()).then(|| Setting::EncodeInvalid.value(self.call)) {
            Some(Value::Bool(false)) => Err(self.cannot("number", "must not be NaN or Inf")),
            Some(Value::Text(_)) => Ok("null".into()),
            _ if number.is_nan() => Ok("nan".into()),
            _ => Ok(number::general(number, Setting::Precision.number(self.call))),
        }
    }

    fn text(&mut self, text: &[u8]) -> Result<()> {
        self.out.push("\"")?;
        for mut rest in text.chunks(PIECE_BYTES) {
            meter::work_on(rest.len());
            while let Some(at) = rest
                .iter()
                .position(|byte| matches!(byte, ..0x20 | 0x7f | b'"' | b'\\' | b'/'))
            {
                self.out.push(&rest[..at])?;
                match rest[at] {
                    byte @ (b'"' | b'\\' | b'/') => self.out.push([b'\\', byte])?,
                    byte @ (8..=10 | 12 | 13) => self.out.push([b'\\', b"btn fr"[usize::from(byte) - 8]])?,
                    byte => self.out.push(format!("\\u{byte:04x}"))?,
                }
                rest = &rest[at + 1..];
            }
            self.out.push(rest)?;
        }
        self.out.push("\"")
    }

    /// The length of the JSON array that the table becomes, or 0 if it becomes an object.
    fn array_length(&self, table: &Table) -> Result<usize> {
        let mut count = 0;
        let mut length = 0;
        for (key, _) in table.pairs() {
            self.call.vm.tick()?;
            let Some(position) = key.to_position().filter(|position| i32::try_from(*position).is_ok()) else {
                return Ok(0);
            };
            count += 1;
            length = position.max(length);
        }
        let ratio = Setting::SparseRatio.number(self.call);
        match ratio > 0 && length > count * ratio && length > Setting::SparseSafe.number(self.call) {
            false => Ok(length),
            true if Setting::SparseAsObject.value(self.call).is_true() => Ok(0),
            true => Err(self.cannot("table", "excessively sparse array")),
        }
    }

    fn array(&mut self, table: &Table, length: usize, depth: usize) -> Result<()> {
        for position in 1..=length {
            self.out.push(if position == 1 { "[" } else { "," })?;
            self.value(&table.at(position), depth)?;
        }
        self.out.push("]")
    }

    fn object(&mut self, table: &Table, depth: usize) -> Result<()> {
        self.out.push("{")?;
        for (index, (key, value)) in table.pairs().enumerate() {
            self.out.push(if index == 0 { "" } else { "," })?;
            match key {
                Value::Text(text) => self.text(&text)?,
                Value::Number(number) => self.text(self.digits(number)?.as_bytes())?,
                _ => return Err(self.cannot(key.kind(), "table key must be a number or string")),
            }
            self.out.push(":")?;
            self.value(&value, depth)?;
        }
        self.out.push("}")
    }

    fn cannot(&self, kind: &str, why: &str) -> Fault {
        self.call.error(format!("Cannot serialise {kind}: {why}"))
    }
}
