//! `string.format`: the part of C's `printf` that Lua offers.

use crate::library::buffer::Buffer;
use crate::library::native::one;
use crate::number;
use crate::vm::Result;
use crate::vm::call::{Call, Results};

/// One conversion of a format: the flags, width, precision and letter after a `%`.
struct Directive<'a> {
    flags: &'a [u8],
    width: usize,
    precision: Option<usize>,
    letter: u8,
}

pub(crate) fn format(call: &Call) -> Results {
    let template = call.text(1)?;
    let mut out = Buffer::new(call.vm);
    let mut index = 1;
    let mut rest = &template[..];
    while let Some(at) = memchr::memchr(b'%', rest) {
        let is_doubled = rest.get(at + 1) == Some(&b'%');
        out.push(&rest[..at + usize::from(is_doubled)])?;
        rest = &rest[at + 1 + usize::from(is_doubled)..];
        if !is_doubled {
            index += 1;
            call.check(index <= call.count(), index, "no value")?;
            Directive::read(call, &mut rest)?.write(call, index, &mut out)?;
        }
    }
    out.push(rest)?;
    one(out)
}

impl<'a> Directive<'a> {
    fn read(call: &Call, rest: &mut &'a [u8]) -> Result<Directive<'a>> {
        const DIGITS: &[u8] = b"0123456789";
        let mut take = |most: usize, of: &[u8]| {
            let count = rest.iter().take(most).take_while(|byte| of.contains(byte)).count();
            rest.split_off(..count).unwrap_or_default()
        };
        let number = |digits: &[u8]| digits.iter().fold(0, |sum, digit| sum * 10 + usize::from(digit - b'0'));
        let flags = take(6, b"-+ #0");
        let width = number(take(2, DIGITS));
        let precision = (take(1, b".") == b".").then(|| number(take(2, DIGITS)));
        match rest.split_off_first().copied().unwrap_or(0) {
            _ if flags.len() == 6 => Err(call.error("invalid format (repeated flags)")),
            b'0'..=b'9' => Err(call.error("invalid format (width or precision too long)")),
            letter => Ok(Directive {
                flags,
                width,
                precision,
                letter,
            }),
        }
    }

    fn write(&self, call: &Call, index: usize, out: &mut Buffer) -> Result<()> {
        match self.letter {
            b'c' => self.pad(out, &[call.integer(index)? as u8]),
            b'd' | b'i' | b'o' | b'u' | b'x' | b'X' => self.whole(out, call.number(index)?),
            b'e' | b'E' | b'f' | b'g' | b'G' => self.real(out, call.number(index)?),
            b'q' => quote(out, &call.text(index)?),
            b's' => {
                let text = call.text(index)?;
                self.pad(out, &text[..text.len().min(self.precision.unwrap_or(usize::MAX))])
            }
            0 => Err(call.error("invalid option '%' to 'format'")),
            other => Err(call.error(format!("invalid option '%{}' to 'format'", char::from(other)))),
        }
    }

    fn whole(&self, out: &mut Buffer, number: f64) -> Result<()> {
        let signed = number::truncated(number);
        let unsigned = if number < 0.0 { signed as u64 } else { number as u64 };
        let is_marked = self.has(b'#') && unsigned != 0;
        let (prefix, digits) = match self.letter {
            b'd' | b'i' => (self.sign(signed < 0), signed.unsigned_abs().to_string()),
            b'u' => ("", unsigned.to_string()),
            b'o' => ("", format!("{}{unsigned:o}", if is_marked { "0" } else { "" })),
            _ => (if is_marked { "0x" } else { "" }, format!("{unsigned:x}")),
        };
        let digits = format!(
            "{:0>1$}",
            if digits == "0" && !(self.letter == b'o' && self.has(b'#')) {
                ""
            } else {
                &digits
            },
            self.precision.unwrap_or(1)
        );
        self.pad_number(out, prefix, &digits, self.precision.is_none())
    }

    fn real(&self, out: &mut Buffer, number: f64) -> Result<()> {
        let print = match self.letter {
            b'e' | b'E' => number::scientific,
            b'f' => number::fixed,
            _ if self.has(b'#') => number::general_with_zeros,
            _ => number::general,
        };
        let mut digits = print(number.abs(), self.precision.unwrap_or(6));
        if self.has(b'#') && number.is_finite() && !digits.contains('.') {
            digits.insert(digits.find('e').unwrap_or(digits.len()), '.');
        }
        self.pad_number(out, self.sign(number.is_sign_negative()), &digits, number.is_finite())
    }

    fn sign(&self, is_negative: bool) -> &'static str {
        match is_negative {
            true => "-",
            false if self.has(b'+') => "+",
            false if self.has(b' ') => " ",
            false => "",
        }
    }

    fn pad_number(&self, out: &mut Buffer, prefix: &str, digits: &str, takes_zeros: bool) -> Result<()> {
        let width = if takes_zeros && self.has(b'0') && !self.has(b'-') {
            self.width
        } else {
            0
        };
        let mut text = format!("{prefix}{digits:0>0$}", width.saturating_sub(prefix.len()));
        if self.letter.is_ascii_uppercase() {
            text.make_ascii_uppercase();
        }
        self.pad(out, text.as_bytes())
    }

    fn pad(&self, out: &mut Buffer, text: &[u8]) -> Result<()> {
        let spaces = &[b' '; 99][..self.width.saturating_sub(text.len())];
        let (left, right) = if self.has(b'-') { (text, spaces) } else { (spaces, text) };
        out.push(left)?;
        out.push(right)
    }

    fn has(&self, flag: u8) -> bool {
        self.flags.contains(&flag)
    }
}

fn quote(out: &mut Buffer, text: &[u8]) -> Result<()> {
    out.push("\"")?;
    for &byte in text {
        match byte {
            b'"' | b'\\' | b'\n' => out.push([b'\\', byte])?,
            b'\r' => out.push("\\r")?,
            0 => out.push("\\000")?,
            _ => out.push([byte])?,
        }
    }
    out.push("\"")
}
