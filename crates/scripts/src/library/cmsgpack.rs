//! The library `cmsgpack`: MessagePack without its binary and extension types.

use crate::library::buffer::Buffer;
use crate::library::native::{Functions, one};
use crate::number;
use crate::vm::call::{Call, Results};
use crate::vm::table::Table;
use crate::vm::value::Value;
use crate::vm::{Result, Vm};

pub(crate) const FUNCTIONS: Functions = &[
    ("pack", pack),
    ("unpack", |call| unpack(call, 0, 0)),
    ("unpack_one", |call| unpack(call, 1, call.integer_or(2, 0)?)),
    ("unpack_limit", |call| {
        unpack(call, call.integer(2)?, call.integer_or(3, 0)?)
    }),
];

/// A deeper table is packed as nil, which also ends cycles.
const DEPTH_MAX: usize = 16;

fn pack(call: &Call) -> Results {
    if call.count() == 0 {
        return Err(call.error("bad argument #0 to 'pack' (MessagePack pack needs input.)"));
    }
    let mut writer = Writer {
        vm: call.vm,
        out: Buffer::new(call.vm),
    };
    call.arguments.iter().try_for_each(|value| writer.value(value, 0))?;
    one(writer.out)
}

struct Writer<'a> {
    vm: &'a Vm<'a>,
    out: Buffer<'a>,
}

impl Writer<'_> {
    fn value(&mut self, value: &Value, depth: usize) -> Result<()> {
        self.vm.descend()?;
        match value {
            Value::Bool(flag) => self.out.push([0xc2 + u8::from(*flag)]),
            Value::Number(number) => self.number(*number),
            Value::Text(text) => {
                match text.len() {
                    length @ 0..32 => self.out.push([0xa0 + length as u8])?,
                    length => self.sized(0xd9, length as u64, length.ilog2() + 1)?,
                }
                self.out.push(&**text)
            }
            Value::Table(table) if depth < DEPTH_MAX => self.table(table, depth + 1),
            _ => self.out.push([0xc0]),
        }
    }

    fn number(&mut self, number: f64) -> Result<()> {
        match Some(number::truncated(number)).filter(|whole| *whole as f64 == number) {
            Some(whole @ -32..128) => self.out.push([whole as u8]),
            Some(whole @ 0..) => self.sized(0xcc, whole as u64, whole.ilog2() + 1),
            Some(whole) => self.sized(0xd0, whole as u64, 65 - whole.leading_ones()),
            None if f64::from(number as f32) == number => self.sized(0xc8, (number as f32).to_bits().into(), 32),
            None => self.sized(0xc8, number.to_bits(), 64),
        }
    }

    fn table(&mut self, table: &Table, depth: usize) -> Result<()> {
        let mut count = 0;
        let mut highest = 0;
        for (key, _) in table.pairs() {
            self.vm.tick()?;
            count += 1;
            highest = key.to_position().unwrap_or(usize::MAX).max(highest);
        }
        let (short, long) = if highest == count { (0x90, 0xdb) } else { (0x80, 0xdd) };
        match count {
            0..16 => self.out.push([short + count as u8])?,
            _ => self.sized(long, count as u64, (count.ilog2() + 1).max(16))?,
        }
        if highest == count {
            return (1..=count).try_for_each(|position| self.value(&table.at(position), depth));
        }
        table
            .pairs()
            .flat_map(<[Value; 2]>::from)
            .try_for_each(|part| self.value(&part, depth))
    }

    /// Writes a number of `bits` bits in 1, 2, 4 or 8 bytes, after the tag for that size: `tag` or one of the next
    /// three. Not every type has all four sizes.
    fn sized(&mut self, tag: u8, number: u64, bits: u32) -> Result<()> {
        let bytes = bits.div_ceil(8).next_power_of_two();
        self.out.push([tag + bytes.ilog2() as u8])?;
        self.out.push(&number.to_be_bytes()[8 - bytes as usize..])
    }
}

/// With a limit or an offset, the first result is the next offset, or -1 at the end.
fn unpack(call: &Call, limit: i64, offset: i64) -> Results {
    let data = call.text(1)?;
    let is_whole = limit == 0 && offset == 0;
    let mut values = Vec::new();
    if limit < 0 || offset < 0 {
        return Err(call.error(format!(
            "Invalid request to unpack with offset of {offset} and limit of {limit}."
        )));
    }
    let beyond = || {
        call.error(format!(
            "Start offset {offset} greater than input length {}.",
            data.len()
        ))
    };
    let mut reader = Reader {
        call,
        rest: data.get(offset as usize..).ok_or_else(beyond)?,
    };
    while !reader.rest.is_empty() && (is_whole || values.len() < limit as usize) {
        values.push(reader.value()?);
        call.check_results(
            values.len(),
            "stack overflow (too many return values at once; use unpack_one or unpack_limit instead.)",
        )?;
    }
    if !is_whole {
        values.insert(
            0,
            if reader.rest.is_empty() {
                (-1).into()
            } else {
                (data.len() - reader.rest.len()).into()
            },
        );
    }
    Ok(values)
}

struct Reader<'a> {
    call: &'a Call<'a>,
    rest: &'a [u8],
}

impl Reader<'_> {
    fn value(&mut self) -> Result<Value> {
        self.call.vm.descend()?;
        let tag = self.number(1)?;
        let number = match tag {
            0x80..=0x9f => tag % 16,
            0xa0..=0xbf => tag % 32,
            0xca..=0xd3 => self.number(1 << (tag % 4))?,
            0xd9..=0xdb => self.number(1 << (tag - 0xd9))?,
            0xdc..=0xdf => self.number(2 << (tag % 2))?,
            _ => 0,
        };
        Ok(match tag {
            ..=0x7f | 0xe0.. => i32::from(tag as i8).into(),
            0x80..=0x8f | 0xde | 0xdf => self.table(number, |reader, _| reader.value())?,
            0x90..=0x9f | 0xdc | 0xdd => self.table(number, |_, position| Ok(position.into()))?,
            0xa0..=0xbf | 0xd9..=0xdb => self.take(number as usize)?.into(),
            0xc0 => Value::Nil,
            0xc2 | 0xc3 => (tag == 0xc3).into(),
            0xca => f64::from(f32::from_bits(number as u32)).into(),
            0xcb => f64::from_bits(number).into(),
            0xcc..=0xcf | 0xd3 => (number as i64).into(),
            0xd0 => i32::from(number as i8).into(),
            0xd1 => i32::from(number as i16).into(),
            0xd2 => (number as i32).into(),
            _ => return Err(self.call.error("Bad data format in input.")),
        })
    }

    fn table(&mut self, count: u64, key: fn(&mut Self, usize) -> Result<Value>) -> Result<Value> {
        let table = Table::new();
        for position in 1..=count as usize {
            self.call.vm.raw_set(&table, key(self, position)?, self.value()?)?;
        }
        Ok(table.into())
    }

    fn number(&mut self, bytes: usize) -> Result<u64> {
        Ok(self
            .take(bytes)?
            .iter()
            .fold(0, |number, byte| number << 8 | u64::from(*byte)))
    }

    fn take(&mut self, bytes: usize) -> Result<&[u8]> {
        self.rest
            .split_off(..bytes)
            .ok_or_else(|| self.call.error("Missing bytes in input."))
    }
}
