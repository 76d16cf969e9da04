//! DynamoDB's numbers: up to 38 decimal digits, zero or from 1E-130 to below 1E126 in magnitude. They are never
//! rounded.

use std::cmp::Ordering;
use std::fmt;

use crate::protocol::error::Result;
use crate::value::messages;

const DIGITS_MAX: u32 = 38;
/// The powers of ten that the first digit may have.
const MAGNITUDES: std::ops::RangeInclusive<i64> = -130..=125;

/// `digits * 10^exponent`. The last digit is not 0, and zero has neither sign nor exponent, so equal numbers have equal
/// fields.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Number {
    pub(super) is_negative: bool,
    pub(super) digits: u128,
    pub(super) exponent: i16,
}

impl Number {
    pub(super) fn new(is_negative: bool, mut digits: u128, mut exponent: i64) -> Result<Self> {
        if digits == 0 {
            return Ok(Self::default());
        }
        while digits.is_multiple_of(10) {
            digits /= 10;
            exponent += 1;
        }
        check(digits.ilog10() as usize + 1, exponent)?;
        let exponent = exponent as i16;
        Ok(Self {
            is_negative,
            digits,
            exponent,
        })
    }

    /// Parses an optional sign, digits with or without a point, and an optional exponent.
    pub(crate) fn parse(text: &str) -> Result<Self> {
        if let Ok(whole) = text.parse::<u64>() {
            return Self::new(false, whole.into(), 0);
        }
        let (is_negative, unsigned) = split_sign(text);
        let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let all = || whole.bytes().chain(fraction.bytes());
        let is_decimal = all().next().is_some() && all().all(|byte| byte.is_ascii_digit());
        let exponent = if is_decimal { exponent.parse::<i64>().ok() } else { None };
        let exponent = exponent.ok_or_else(|| messages::not_a_number(text))?;
        // Clamping changes no result: no text has enough digits to bring such an exponent back into the range.
        let exponent = exponent.clamp(i32::MIN.into(), i32::MAX.into());
        let Some(first) = all().position(|digit| digit != b'0') else {
            // AWS checks the range of zero too, by the exponent that is written.
            return check(1, exponent).map(|()| Self::default());
        };
        let zeros = all().rev().take_while(|digit| *digit == b'0').count();
        let count = whole.len() + fraction.len() - first - zeros;
        let exponent = exponent + zeros as i64 - fraction.len() as i64;
        check(count, exponent)?;
        let digits = all().skip(first).take(count);
        let digits = digits.fold(0, |number, digit| number * 10 + u128::from(digit - b'0'));
        Self::new(is_negative, digits, exponent)
    }

    pub(crate) fn negated(self) -> Self {
        let is_negative = !self.is_negative && self.digits != 0;
        Self { is_negative, ..self }
    }

    /// The exact sum. A sum that overflows a `u128` is rightly refused: its last digit is not 0, so it has more than 38
    /// significant digits.
    pub(crate) fn plus(self, other: Self) -> Result<Self> {
        if self.digits == 0 || other.digits == 0 {
            return Ok(if self.digits == 0 { other } else { self });
        }
        let exponent = self.exponent.min(other.exponent);
        let scaled = |number: Self| {
            let scale = 10_u128.checked_pow((number.exponent - exponent) as u32);
            let digits = scale.and_then(|scale| scale.checked_mul(number.digits));
            digits.ok_or_else(messages::too_many_digits)
        };
        let ours = scaled(self)?;
        let theirs = scaled(other)?;
        let digits = if self.is_negative == other.is_negative {
            ours.checked_add(theirs).ok_or_else(messages::too_many_digits)?
        } else {
            ours.abs_diff(theirs)
        };
        let larger = if ours >= theirs { self } else { other };
        Self::new(larger.is_negative, digits, exponent.into())
    }

    /// The integer part; `None` if it does not fit an `i64`.
    pub(crate) fn whole(self) -> Option<i64> {
        let scale = 10_u128.checked_pow(self.exponent.unsigned_abs().into());
        let whole = match self.exponent {
            0.. => self.digits.checked_mul(scale?)?,
            _ => scale.map_or(0, |scale| self.digits / scale),
        };
        let whole = i64::try_from(whole).ok()?;
        Some(if self.is_negative { -whole } else { whole })
    }

    /// The size as DynamoDB counts it: one byte, plus one for each pair of digits counted from the point, plus one for
    /// a minus sign.
    pub(crate) fn size(&self) -> usize {
        if self.digits == 0 {
            return 1;
        }
        let pairs = self.magnitude().div_euclid(2) - self.exponent.div_euclid(2) + 1;
        1 + pairs as usize + usize::from(self.is_negative)
    }

    /// Appends plain digits, without an exponent or needless zeros.
    pub(super) fn push_as_text(&self, out: &mut Vec<u8>) {
        if self.is_negative {
            out.push(b'-');
        }
        let places = usize::from(self.exponent.unsigned_abs());
        let count = self.count() as usize;
        let is_below_one = self.exponent < 0 && count <= places;
        if is_below_one {
            out.resize(out.len() + 1 + places - count, b'0');
        }
        let written = match u64::try_from(self.digits) {
            Ok(digits) => serde_json::to_writer(&mut *out, &digits),
            Err(_) => serde_json::to_writer(&mut *out, &self.digits),
        };
        written.expect("a vector takes all bytes");
        if self.exponent < 0 {
            out.insert(out.len() - places, b'.');
        } else {
            out.resize(out.len() + places, b'0');
        }
    }

    /// ```text
    /// 1, 2 or 3 for below, at or above zero | magnitude + 130 | each pair of digits + 1 | 00
    /// ```
    /// A negative number has all but the first byte inverted.
    pub(super) fn push_as_key(&self, out: &mut Vec<u8>) {
        out.push((2 + self.sign()) as u8);
        if self.digits == 0 {
            return;
        }
        let text = self.digits.to_string();
        let pair = |pair: &[u8]| 1 + (pair[0] - b'0') * 10 + pair.get(1).map_or(0, |digit| digit - b'0');
        let magnitude = (i64::from(self.magnitude()) - MAGNITUDES.start()) as u8;
        let bytes = [magnitude]
            .into_iter()
            .chain(text.as_bytes().chunks(2).map(pair))
            .chain([0]);
        out.extend(bytes.map(|byte| if self.is_negative { !byte } else { byte }));
    }

    fn sign(&self) -> i8 {
        if self.is_negative {
            -1
        } else {
            (self.digits != 0).into()
        }
    }

    fn count(&self) -> u32 {
        self.digits.checked_ilog10().map_or(1, |log| log + 1)
    }

    /// The power of ten of the first digit.
    fn magnitude(&self) -> i16 {
        self.exponent + self.count() as i16 - 1
    }
}

fn split_sign(text: &str) -> (bool, &str) {
    (text.starts_with('-'), text.strip_prefix(['-', '+']).unwrap_or(text))
}

fn check(digits: usize, exponent: i64) -> Result<()> {
    let magnitude = exponent + digits as i64 - 1;
    if magnitude > *MAGNITUDES.end() {
        Err(messages::number_overflow())
    } else if magnitude < *MAGNITUDES.start() {
        Err(messages::number_underflow())
    } else if digits > DIGITS_MAX as usize {
        Err(messages::too_many_digits())
    } else {
        Ok(())
    }
}

impl From<usize> for Number {
    fn from(count: usize) -> Self {
        Self::new(false, count as u128, 0).expect("it has 20 digits at most")
    }
}

impl Ord for Number {
    fn cmp(&self, other: &Self) -> Ordering {
        let absolute = |number: &Self| {
            (
                number.magnitude(),
                number.digits * 10_u128.pow(DIGITS_MAX - number.count()),
            )
        };
        let order = absolute(self).cmp(&absolute(other));
        let order = if self.is_negative { order.reverse() } else { order };
        self.sign().cmp(&other.sign()).then(order)
    }
}

impl PartialOrd for Number {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Display for Number {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut text = Vec::new();
        self.push_as_text(&mut text);
        out.write_str(&String::from_utf8_lossy(&text))
    }
}
