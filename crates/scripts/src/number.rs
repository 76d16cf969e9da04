//! Numbers as C reads and prints them, because Lua leaves both to C.

use crate::limits::NUMBER_BYTES_MAX;
use crate::metering::meter;

/// The steps of printing one digit of a fraction, which takes long arithmetic.
const DIGIT_STEPS: usize = 8;

/// C's `isspace`.
pub(crate) fn is_space(byte: u8) -> bool {
    byte == b' ' || (9..=13).contains(&byte)
}

/// Strips the surrounding space and the sign from a text. Returns the rest, and the sign as 1 or -1.
pub(crate) fn unsigned(text: &[u8]) -> Option<(&str, f64)> {
    if text.len() > NUMBER_BYTES_MAX {
        return None;
    }
    meter::work(4 + text.len() / 2);
    let text = str::from_utf8(text)
        .ok()?
        .trim_matches(|letter| u8::try_from(letter).is_ok_and(is_space));
    let digits = text.strip_prefix(['-', '+']).unwrap_or(text);
    let sign = if text.starts_with('-') { -1.0 } else { 1.0 };
    (!digits.starts_with(['-', '+'])).then_some((digits, sign))
}

pub(crate) fn without_0x(digits: &str) -> Option<&str> {
    digits.strip_prefix("0x").or(digits.strip_prefix("0X"))
}

/// `strtod` of the whole text.
pub(crate) fn parse(text: &[u8]) -> Option<f64> {
    let (digits, sign) = unsigned(text)?;
    let Some(digits) = without_0x(digits) else {
        return Some(digits.parse::<f64>().ok()?.copysign(sign));
    };
    let (digits, exponent) = digits.split_once(['p', 'P']).unwrap_or((digits, "0"));
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let exponent = f64::from(exponent.parse::<i32>().ok()?) - 4.0 * fraction.len() as f64;
    Some(sign * in_base(whole.chars().chain(fraction.chars()), 16)? * exponent.exp2())
}

/// The number that these digits spell in a base; `None` if there is no digit, or an invalid one.
pub(crate) fn in_base(mut digits: impl Iterator<Item = char>, base: u32) -> Option<f64> {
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

/// C's cast to `long long` as x86 does it: what does not fit becomes the lowest number.
pub(crate) fn truncated(number: f64) -> i64 {
    if number < i64::MAX as f64 {
        number as i64
    } else {
        i64::MIN
    }
}

/// `%.{precision}g`
pub(crate) fn general(number: f64, precision: usize) -> String {
    let whole = number as i64;
    if (whole as f64).to_bits() == number.to_bits() && whole.unsigned_abs() < 10u64.pow(precision.min(17) as u32) {
        return whole.to_string();
    }
    let text = general_with_zeros(number, precision);
    let (digits, exponent) = text.split_at(text.find('e').unwrap_or(text.len()));
    if !digits.contains('.') {
        return text;
    }
    [digits.trim_end_matches('0').trim_end_matches('.'), exponent].concat()
}

/// `%#.{precision}g`: like [`general`], but it keeps trailing zeros.
pub(crate) fn general_with_zeros(number: f64, precision: usize) -> String {
    let decimals = precision.saturating_sub(1);
    let text = scientific(number, decimals);
    match split_exponent(&text) {
        Some((_, exponent)) if (-4..=decimals as i32).contains(&exponent) => {
            fixed(number, (decimals as i32 - exponent) as usize)
        }
        _ => text,
    }
}

/// `%.{decimals}e`
pub(crate) fn scientific(number: f64, decimals: usize) -> String {
    meter::work((4 + decimals) * DIGIT_STEPS);
    match split_exponent(&format!("{number:.decimals$e}")) {
        Some((digits, exponent)) => format!("{digits}e{exponent:+03}"),
        None => fixed(number, 0),
    }
}

/// `%.{decimals}f`
pub(crate) fn fixed(number: f64, decimals: usize) -> String {
    if number.is_nan() {
        return if number.is_sign_negative() { "-nan" } else { "nan" }.to_owned();
    }
    let text = format!("{number:.decimals$}");
    meter::work(text.len() * DIGIT_STEPS);
    text
}

fn split_exponent(text: &str) -> Option<(&str, i32)> {
    let (digits, exponent) = text.split_once('e')?;
    Some((digits, exponent.parse().ok()?))
}
