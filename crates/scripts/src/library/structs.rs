//! The library `struct`: numbers and strings in the layouts of a little-endian machine of 64 bits, or as a format says.

use crate::library::buffer::Buffer;
use crate::library::native::{Functions, one};
use crate::library::string::search::locate;
use crate::number;
use crate::vm::Result;
use crate::vm::call::{Call, Results};
use crate::vm::value::{Text, Value};

pub(crate) const FUNCTIONS: Functions = &[("pack", pack), ("unpack", unpack), ("size", size)];

const INTEGER_BYTES_MAX: usize = 32;

struct Format<'a> {
    call: &'a Call<'a>,
    text: Text,
    at: usize,
    is_big_endian: bool,
    alignment: usize,
}

struct Field {
    letter: u8,
    /// The size in bytes; 0 if it depends on the value.
    size: usize,
    /// The bytes of padding before the field.
    gap: usize,
}

impl<'a> Format<'a> {
    fn new(call: &'a Call<'a>) -> Result<Format<'a>> {
        Ok(Format {
            call,
            text: call.text(1)?,
            at: 0,
            is_big_endian: false,
            alignment: 1,
        })
    }

    /// The next field, which follows `offset` bytes.
    fn next(&mut self, offset: usize) -> Result<Option<Field>> {
        while let Some(&letter) = self.text.get(self.at) {
            self.call.vm.tick()?;
            self.at += 1;
            let size = match letter {
                b's' => 0,
                b'b' | b'B' | b'x' => 1,
                b'h' | b'H' => 2,
                b'f' => 4,
                b'l' | b'L' | b'T' | b'd' => 8,
                b'c' => self.number_or(1)?,
                b'i' | b'I' => self.number_or(4)?,
                _ => {
                    self.option(letter)?;
                    continue;
                }
            };
            if letter != b'c' && size > INTEGER_BYTES_MAX {
                return Err(self.call.error(format!(
                    "integral size {size} is larger than limit of {INTEGER_BYTES_MAX}"
                )));
            }
            let mask = if letter == b'c' {
                0
            } else {
                size.clamp(1, self.alignment) - 1
            };
            return Ok(Some(Field {
                letter,
                size,
                gap: (mask + 1 - (offset & mask)) & mask,
            }));
        }
        Ok(None)
    }

    fn option(&mut self, letter: u8) -> Result<()> {
        match letter {
            b' ' => {}
            b'<' | b'>' => self.is_big_endian = letter == b'>',
            b'!' => match self.number_or(8)? {
                alignment if alignment.is_power_of_two() => self.alignment = alignment,
                other => return Err(self.call.error(format!("alignment {other} is not a power of 2"))),
            },
            _ => {
                return Err(self
                    .call
                    .bad(1, format!("invalid format option '{}'", char::from(letter))));
            }
        }
        Ok(())
    }

    fn number_or(&mut self, default: usize) -> Result<usize> {
        let mut number = None;
        while let Some(digit @ b'0'..=b'9') = self.text.get(self.at) {
            self.call.vm.tick()?;
            self.at += 1;
            number = Some(number.unwrap_or(0) * 10 + usize::from(digit - b'0'));
            if number > Some(i32::MAX as usize) {
                return Err(self.call.error("integral size overflow"));
            }
        }
        Ok(number.unwrap_or(default))
    }

    fn write_number(&self, field: &Field, number: f64, out: &mut Buffer) -> Result<()> {
        let bits = match field.letter {
            b'f' => (number as f32).to_bits().into(),
            b'd' => number.to_bits(),
            _ if number < 0.0 => number::truncated(number) as u64,
            _ => number as u64,
        };
        let mut bytes = [0; INTEGER_BYTES_MAX];
        bytes[..8].copy_from_slice(&bits.to_le_bytes());
        if self.is_big_endian {
            bytes[..field.size].reverse();
        }
        out.push(&bytes[..field.size])
    }

    fn read_number(&self, letter: u8, bytes: &[u8]) -> f64 {
        let append = |bits: u64, byte: &u8| bits << 8 | u64::from(*byte);
        let bits = if self.is_big_endian {
            bytes.iter().fold(0, append)
        } else {
            bytes.iter().rfold(0, append)
        };
        let unused = 64 - 8 * bytes.len().clamp(1, 8);
        match letter {
            b'f' => f32::from_bits(bits as u32).into(),
            b'd' => f64::from_bits(bits),
            b'a'..=b'z' => ((bits << unused) as i64 >> unused) as f64,
            _ => bits as f64,
        }
    }
}

fn pack(call: &Call) -> Results {
    let mut format = Format::new(call)?;
    let mut out = Buffer::new(call.vm);
    let mut index = 1;
    while let Some(field) = format.next(out.bytes().len())? {
        out.repeat(&[0], field.gap)?;
        index += usize::from(field.letter != b'x');
        match field.letter {
            b'x' => out.push([0])?,
            b'c' | b's' => {
                let text = call.text(index)?;
                call.check(text.len() >= field.size, index + 1, "string too short")?;
                out.push(if field.size == 0 { &text } else { &text[..field.size] })?;
                out.repeat(&[0], usize::from(field.letter == b's'))?;
            }
            _ => format.write_number(&field, call.number(index)?, &mut out)?,
        }
    }
    one(out)
}

fn unpack(call: &Call) -> Results {
    let mut format = Format::new(call)?;
    let data = call.text(2)?;
    let mut values = Vec::<Value>::new();
    let mut at = usize::try_from(call.integer_or(3, 1)? - 1).map_err(|_| call.bad(3, "offset must be 1 or greater"))?;
    let too_short = || call.bad(2, "data string too short");
    while let Some(Field { letter, size, gap }) = format.next(at)? {
        call.check_results(values.len() + 2, "stack overflow (too many results)")?;
        let rest = data.get(at + gap..).ok_or_else(too_short)?;
        let size = match (letter, size) {
            (b's', _) => locate(call.vm, rest, &[0], 0)?.ok_or_else(|| call.error("unfinished string in data"))?,
            (b'c', 0) => {
                let size = values.pop().and_then(|size| size.to_number());
                number::truncated(size.ok_or_else(|| call.error("format 'c0' needs a previous size"))?) as usize
            }
            _ => size,
        };
        let bytes = rest.get(..size).ok_or_else(too_short)?;
        at += gap + size + usize::from(letter == b's');
        match letter {
            b'x' => {}
            b'c' | b's' => values.push(bytes.into()),
            _ => values.push(format.read_number(letter, bytes).into()),
        }
    }
    values.push((at + 1).into());
    Ok(values)
}

fn size(call: &Call) -> Results {
    let mut format = Format::new(call)?;
    let mut size = 0;
    while let Some(field) = format.next(size)? {
        call.check(field.letter != b's', 1, "option 's' has no fixed size")?;
        call.check(
            field.letter != b'c' || field.size > 0,
            1,
            "option 'c0' has no fixed size",
        )?;
        size += field.gap + field.size;
    }
    one(size)
}
