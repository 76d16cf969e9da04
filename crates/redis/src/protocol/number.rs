//! Numbers as Redis reads and writes them. An integer has one canonical spelling: no blanks, no plus sign, no leading
//! zeros. A float is what C's `strtod` reads.

use crate::protocol::grisu::{self, Decimal};

/// The longest operand of [`float_sum`], as in Redis.
const ADDEND_BYTES_MAX: usize = 5 * 1024 - 1;
/// Whole doubles up to this size are written as the integers that they are.
const WHOLE_MAX: f64 = (1_u64 << 62) as f64;
/// The decimal places to which [`float_sum`] is exact.
const PLACES: u32 = 17;

/// A signed 64-bit number.
pub fn integer(text: &[u8]) -> Option<i64> {
    let (is_negative, digits) = match text {
        [b'-', digits @ ..] => (true, digits),
        digits => (false, digits),
    };
    match digits {
        [] => return None,
        [b'0'] => return (!is_negative).then_some(0),
        [b'0', ..] => return None,
        _ => {}
    }
    let mut value = 0_i64;
    for &byte in digits {
        if !byte.is_ascii_digit() {
            return None;
        }
        let digit = i64::from(byte - b'0');
        value = value.checked_mul(10)?;
        value = if is_negative {
            value.checked_sub(digit)?
        } else {
            value.checked_add(digit)?
        };
    }
    Some(value)
}

/// A SCAN cursor: unsigned, any number of leading zeros.
pub fn cursor(text: &[u8]) -> Option<u64> {
    if text.is_empty() || text.len() > 40 || !text.iter().all(u8::is_ascii_digit) {
        return None;
    }
    text.iter().try_fold(0_u64, |value, &byte| {
        value.checked_mul(10)?.checked_add(u64::from(byte - b'0'))
    })
}

/// C's `isspace`.
pub fn is_space(byte: u8) -> bool {
    byte == b' ' || (9..=13).contains(&byte)
}

/// C's `strtod` of a whole text without spaces: decimal, hexadecimal, `inf` or `nan`. A number beyond the range of a
/// double becomes infinity or 0.
pub fn strtod(text: &[u8]) -> Option<f64> {
    let text = str::from_utf8(text).ok()?;
    let Some(digits) = hexadecimal_digits(text) else {
        return text.parse().ok();
    };
    let (digits, exponent) = digits.split_once(['p', 'P']).unwrap_or((digits, "0"));
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let exponent = f64::from(exponent.parse::<i32>().ok()?) - 4.0 * fraction.len() as f64;
    // The power of two may be out of range although the number is not, so it is applied in halves.
    let exponent = exponent.clamp(-2_000.0, 2_000.0);
    let half = (exponent / 2.0).floor();
    let size = in_base(whole.chars().chain(fraction.chars()), 16)? * half.exp2() * (exponent - half).exp2();
    Some(if text.starts_with('-') { -size } else { size })
}

/// What follows the sign and `0x`; `None` if the number is not hexadecimal.
pub fn hexadecimal_digits(text: &str) -> Option<&str> {
    let digits = text.strip_prefix(['-', '+']).unwrap_or(text);
    digits.strip_prefix("0x").or(digits.strip_prefix("0X"))
}

/// The number that these digits spell in a base; `None` if there is no digit, or an invalid one.
pub fn in_base(mut digits: impl Iterator<Item = char>, base: u32) -> Option<f64> {
    // The first 120 bits are summed exactly, so the result is rounded only once. Further digits only scale it.
    let mut sum = u128::from(digits.next()?.to_digit(base)?);
    let mut scale = 1.0;
    for digit in digits {
        let digit = digit.to_digit(base)?;
        match sum >> 120 {
            0 => sum = sum * u128::from(base) + u128::from(digit),
            _ => scale *= f64::from(base),
        }
    }
    Some(sum as f64 * scale)
}

/// Parses a float. Accepts `inf`, but not `nan` or numbers beyond the range of a double.
pub(crate) fn float(text: &[u8]) -> Option<f64> {
    let value = strtod(text).filter(|value| !value.is_nan())?;
    let has_nonzero_digit = || {
        let is_hexadecimal = text.iter().any(|byte| byte.eq_ignore_ascii_case(&b'x'));
        let (exponent_mark, base) = if is_hexadecimal { (b'p', 16) } else { (b'e', 10) };
        let mut mantissa = text
            .iter()
            .take_while(|byte| !byte.eq_ignore_ascii_case(&exponent_mark));
        mantissa.any(|byte| char::from(*byte).to_digit(base) > Some(0))
    };
    let is_out_of_range = (value.is_infinite() || value == 0.0) && has_nonzero_digit();
    (!is_out_of_range).then_some(value)
}

/// Parses an operand of [`float_sum`].
pub(crate) fn addend(text: &[u8]) -> Option<f64> {
    if text.len() > ADDEND_BYTES_MAX {
        return None;
    }
    // A number that is too small for a double is still within the range of Redis's long doubles.
    float(text).or_else(|| strtod(text).filter(|value| *value == 0.0))
}

/// Parses a bound of a range of scores. An empty one is 0, spaces may come first, and one beyond the range of a double
/// is infinity or 0.
pub(crate) fn bound(text: &[u8]) -> Option<f64> {
    let spaces = text.iter().take_while(|byte| is_space(**byte)).count();
    match text {
        [] => Some(0.0),
        _ => strtod(&text[spaces..]).filter(|value| !value.is_nan()),
    }
}

/// A double as Redis writes it in a reply.
pub fn double_text(value: f64) -> String {
    if value.is_nan() {
        return "nan".to_owned();
    } else if value == 0.0 || value.is_infinite() {
        return value.to_string();
    } else if value.fract() == 0.0 && value.abs() <= WHOLE_MAX {
        return itoa::Buffer::new().format(value as i64).to_owned();
    }
    let Decimal { digits, exponent } = grisu::decimal(value.abs());
    let mut buffer = itoa::Buffer::new();
    let digits = buffer.format(digits);
    let whole_digits = digits.len() as i32 + exponent;
    let magnitude = whole_digits - 1;
    let sign = if value < 0.0 { "-" } else { "" };
    let zeros = |count: i32| "0".repeat(count as usize);
    let has_point = exponent < 0 && (exponent > -7 || magnitude.abs() < 4);
    if (0..=7).contains(&exponent) {
        [sign, digits, &zeros(exponent)].concat()
    } else if has_point && whole_digits > 0 {
        let (whole, fraction) = digits.split_at(whole_digits as usize);
        [sign, whole, ".", fraction].concat()
    } else if has_point {
        [sign, "0.", &zeros(-whole_digits), digits].concat()
    } else {
        let (first, rest) = digits.split_at(1);
        let point = if rest.is_empty() { "" } else { "." };
        format!("{sign}{first}{point}{rest}e{magnitude:+}")
    }
}

/// A script's number as Redis passes it to a command.
pub fn argument_text(value: f64) -> String {
    match value {
        0.0 => "0".to_owned(),
        _ if value.is_nan() && value.is_sign_negative() => "-nan".to_owned(),
        _ => double_text(value),
    }
}

/// The sum that INCRBYFLOAT stores; `None` if it is not finite. Sums below 10^21 are exact to 17 decimal places, so
/// 0.1 + 0.2 is 0.3, as it is with the long doubles of Redis.
pub(crate) fn float_sum(left: &[u8], right: &[u8]) -> Option<String> {
    let rough = addend(left)? + addend(right)?;
    // A number that is hexadecimal, or has too many digits, counts as the nearest double.
    let units = |text| fixed_point(text).or_else(|| fixed_point(format!("{:e}", addend(text)?).as_bytes()));
    let exact = || units(left)?.checked_add(units(right)?);
    let Some(sum) = exact() else {
        return rough.is_finite().then(|| rough.to_string());
    };
    let sign = if sum < 0 { "-" } else { "" };
    let size = sum.unsigned_abs();
    let one = 10_u128.pow(PLACES);
    let text = format!("{sign}{}.{:017}", size / one, size % one);
    Some(text.trim_end_matches('0').trim_end_matches('.').to_owned())
}

/// A float in units of 10^-17, rounded.
fn fixed_point(text: &[u8]) -> Option<i128> {
    let text = str::from_utf8(text).ok()?;
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let digits: i128 = [whole, fraction].concat().parse().ok()?;
    let shift = i32::from(exponent.parse::<i16>().ok()?) + PLACES as i32 - fraction.len() as i32;
    match (shift >= 0, 10_i128.checked_pow(shift.unsigned_abs())) {
        (true, scale) => digits.checked_mul(scale?),
        (false, Some(scale)) => Some(digits.checked_add(digits.signum() * scale / 2)? / scale),
        (false, None) => Some(0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_canonical_spelling_is_a_number() {
        for (text, value) in [
            ("0", 0),
            ("-1", -1),
            ("9223372036854775807", i64::MAX),
            ("-9223372036854775808", i64::MIN),
        ] {
            assert_eq!(integer(text.as_bytes()), Some(value));
        }
        for text in [
            "",
            "-",
            "+1",
            "01",
            "-0",
            " 1",
            "1 ",
            "1.0",
            "9223372036854775808",
            "-9223372036854775809",
        ] {
            assert_eq!(integer(text.as_bytes()), None, "{text}");
        }
    }

    #[test]
    fn a_cursor_is_unsigned_and_fits_64_bits() {
        assert_eq!(cursor(b"18446744073709551615"), Some(u64::MAX));
        assert_eq!(cursor(b"007"), Some(7));
        for text in ["", "-1", "x", "18446744073709551616"] {
            assert_eq!(cursor(text.as_bytes()), None, "{text}");
        }
    }
}
