//! Numbers as Redis reads them: the one canonical spelling, no blanks, no plus sign, no leading zeros.

/// The longest text that is read as a float, as in Redis.
const FLOAT_BYTES_MAX: usize = 5 * 1024;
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

/// Parses a float. Accepts `inf`, but not `nan` or numbers beyond the range of a double.
pub(crate) fn float(text: &[u8]) -> Option<f64> {
    if text.len() > FLOAT_BYTES_MAX {
        return None;
    }
    let value: f64 = str::from_utf8(text).ok()?.parse().ok()?;
    let mut mantissa = text.iter().take_while(|byte| !byte.eq_ignore_ascii_case(&b'e'));
    let is_out_of_range = (value.is_infinite() || value == 0.0) && mantissa.any(|byte| matches!(byte, b'1'..=b'9'));
    (!value.is_nan() && !is_out_of_range).then_some(value)
}

/// A double in the form of C's `%.17g`, but with the fewest digits that read back as the same number.
pub fn double_text(value: f64) -> String {
    if value.is_nan() {
        return "nan".to_owned();
    }
    if value == 0.0 || (1e-4..1e17).contains(&value.abs()) {
        return value.to_string();
    }
    let text = format!("{value:e}");
    match text.split_once('e') {
        Some((digits, exponent)) => format!("{digits}e{:+03}", exponent.parse().unwrap_or(0)),
        None => text,
    }
}

/// The sum that INCRBYFLOAT stores; `None` if it is not finite. Sums below 10^21 are exact to 17 decimal places, so
/// 0.1 + 0.2 is 0.3, as it is with the long doubles of Redis.
pub(crate) fn float_sum(left: &[u8], right: &[u8]) -> Option<String> {
    let rough = float(left)? + float(right)?;
    let exact = || fixed_point(left)?.checked_add(fixed_point(right)?);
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
