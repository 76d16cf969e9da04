//! BITFIELD: numbers of any width, at any bit of a string.

use std::ops::Range;

use bytes::Bytes;
use torc_txn::StringEditor;

use crate::commands::strings::bits::{bit, offset, set_bit};
use crate::execution::flags::{FAST, GROWS, READ, WRITE};
use crate::execution::spec::{ONE, Spec, spec};
use crate::execution::tx::Tx;
use crate::protocol::error::{Error, Result};
use crate::protocol::number;
use crate::protocol::reply::Reply;
use crate::protocol::word::Word;

#[rustfmt::skip]
pub(crate) const SPECS: &[Spec] = &[
    spec!("bitfield", -2, WRITE | GROWS, ONE, "bitmap", bitfield, "Reads and changes numbers within a string"),
    spec!("bitfield_ro", -2, READ | FAST, ONE, "bitmap", bitfield, "Reads numbers within a string"),
];

/// One GET, SET or INCRBY. A GET has no change.
struct FieldOperation {
    field: Field,
    change: Option<Change>,
}

struct Field {
    /// The offset of its first byte in the string.
    at: usize,
    /// Counted from that byte.
    bits: Range<usize>,
    is_signed: bool,
}

struct Change {
    /// True for INCRBY, false for SET.
    adds: bool,
    number: i64,
    overflow: Overflow,
}

#[derive(Clone, Copy)]
enum Overflow {
    Wrap,
    Saturate,
    Fail,
}

impl Field {
    fn parse(form: &[u8], position: &[u8]) -> Result<Self> {
        let width = match (form.first(), form.get(1..).and_then(number::integer)) {
            (Some(b'i'), Some(width @ 1..=64)) | (Some(b'u'), Some(width @ 1..=63)) => width as u32,
            _ => {
                return Err(Error::fixed(
                    "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.",
                ));
            }
        };
        let start = match position {
            [b'#', index @ ..] => offset(index, width)?,
            _ => offset(position, 1)?,
        };
        Ok(Self {
            at: start / 8,
            bits: start % 8..start % 8 + width as usize,
            is_signed: form[0] == b'i',
        })
    }

    /// The range of numbers that the field can hold.
    fn numbers(&self) -> Range<i128> {
        let count = 1 << self.bits.len();
        if self.is_signed {
            -count / 2..count / 2
        } else {
            0..count
        }
    }

    fn wrapped(&self, number: i128) -> i64 {
        let Range { start, end } = self.numbers();
        (start + (number - start).rem_euclid(end - start)) as i64
    }

    fn read(&self, value: &[u8]) -> i64 {
        self.wrapped(
            self.bits
                .clone()
                .fold(0, |number, offset| number * 2 + i128::from(bit(value, offset))),
        )
    }

    fn change(&self, value: &mut [u8], change: &Change) -> Reply {
        let old = self.read(value);
        let numbers = self.numbers();
        let wanted = match (change.adds, self.is_signed) {
            (true, _) => i128::from(old) + i128::from(change.number),
            (false, true) => change.number.into(),
            (false, false) => change.number.cast_unsigned().into(),
        };
        let new = match change.overflow {
            Overflow::Fail if !numbers.contains(&wanted) => return Reply::Nil,
            Overflow::Fail | Overflow::Wrap => self.wrapped(wanted),
            Overflow::Saturate => wanted.clamp(numbers.start, numbers.end - 1) as i64,
        };
        for (shift, offset) in self.bits.clone().rev().enumerate() {
            set_bit(value, offset, (new >> shift) & 1 == 1);
        }
        Reply::Integer(if change.adds { new } else { old })
    }
}

async fn operations(tx: &Tx, mut words: &[Bytes]) -> Result<Vec<FieldOperation>> {
    let mut operations = Vec::new();
    let mut overflow = Overflow::Wrap;
    loop {
        tx.work(1).await;
        words = match words {
            [] => return Ok(operations),
            [name, form, position, rest @ ..] if name.is("get") => {
                let field = Field::parse(form, position)?;
                operations.push(FieldOperation { field, change: None });
                rest
            }
            [name, form, position, number, rest @ ..] if name.is("set") || name.is("incrby") => {
                let field = Field::parse(form, position)?;
                let number = number.integer()?;
                let adds = name.is("incrby");
                let change = Some(Change { adds, number, overflow });
                operations.push(FieldOperation { field, change });
                rest
            }
            [name, rule, rest @ ..] if name.is("overflow") => {
                let rules = [
                    ("wrap", Overflow::Wrap),
                    ("sat", Overflow::Saturate),
                    ("fail", Overflow::Fail),
                ];
                let known = rules.iter().find(|(name, _)| rule.is(name));
                overflow = known.ok_or(Error::fixed("ERR Invalid OVERFLOW type specified"))?.1;
                rest
            }
            _ => return Err(Error::SYNTAX),
        };
    }
}

async fn bitfield(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let operations = operations(tx, &words[2..]).await?;
    let changed = operations.iter().filter(|operation| operation.change.is_some());
    let length = changed
        .map(|operation| operation.field.at + operation.field.bits.end.div_ceil(8))
        .max();
    if length.is_some() && words[0].is("bitfield_ro") {
        return Err(Error::fixed("ERR BITFIELD_RO only supports the GET subcommand"));
    }
    let mut string = StringEditor::open(tx, &words[1]).await?;
    let mut is_changed = length.is_some_and(|length| length > string.length());
    if let Some(length) = length.filter(|length| *length > string.length()) {
        string.write(length, &[]).await?;
    }
    let mut replies = Vec::new();
    for FieldOperation { field, change } in &operations {
        tx.work(1).await;
        let mut old = [0; 9];
        let count = field.bits.end.div_ceil(8);
        string.read(field.at, &mut old[..count]).await?;
        let mut bytes = old;
        replies.push(match change {
            Some(change) => field.change(&mut bytes, change),
            None => Reply::Integer(field.read(&bytes)),
        });
        if bytes != old {
            string.write(field.at, &bytes[..count]).await?;
            is_changed = true;
        }
    }
    if is_changed {
        string.save()?;
    }
    Ok(Reply::Array(replies))
}
