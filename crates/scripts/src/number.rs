//! Numbers as C reads and prints them, because Lua leaves both to C.

use torc_redis::number::{argument_text, strtod};
pub(crate) use torc_redis::number::{hexadecimal_digits, in_base, is_space};

use crate::limits::NUMBER_BYTES_MAX;
use crate::metering::meter;

/// The steps of printing one digit of a fraction, which takes long arithmetic.
const DIGIT_STEPS: usize = 8;

/// Strips the surrounding space from a number's text, and counts the work of reading it.
fn trimmed(text: &[u8]) -> Option<&str> {
    if text.len() > NUMBER_BYTES_MAX {
        return None;
    }
    meter::work(4 + text.len() / 2);
    let text = str::from_utf8(text).ok()?;
    Some(text.trim_matches(|letter| u8::try_from(letter).is_ok_and(is_space)))
}

/// Strips the surrounding space and the sign from a text. Returns the rest, and the sign as 1 or -1.
pub(crate) fn unsigned(text: &[u8]) -> Option<(&str, f64)> {
    let text = trimmed(text)?;
    let digits = text.strip_prefix(['-', '+']).unwrap_or(text);
    let sign = if text.starts_with('-') { -1.0 } else { 1.0 };
    (!digits.starts_with(['-', '+'])).then_some((digits, sign))
}

/// `strtod` of the whole text, which may have spaces around it.
pub(crate) fn parse(text: &[u8]) -> Option<f64> {
    strtod(trimmed(text)?.as_bytes())
}

/// A number as an argument of a command.
pub(crate) fn argument(number: f64) -> String {
    let text = argument_text(number);
    meter::work(text.len());
    text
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
