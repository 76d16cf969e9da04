//! Durations as people write them: `90s`, `1h30m`, `7 days`, or a bare number in the unit of its flag or field.

use std::time::Duration;

/// The longest text accepted. No duration needs more, and `humantime` panics on a longer text that adds up to 2⁶⁴
/// seconds.
const TEXT_BYTES_MAX: usize = 26;

/// What a bare number counts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Unit {
    Milliseconds,
    Seconds,
    Hours,
    Days,
}

impl Unit {
    /// The unit that a field's name has as one of its words, as in `limits.idle_seconds_max`.
    pub(crate) fn in_name(field: &str) -> Option<Self> {
        field.split(['.', '_']).find_map(|word| match word {
            "ms" => Some(Self::Milliseconds),
            "seconds" => Some(Self::Seconds),
            "hours" => Some(Self::Hours),
            "days" => Some(Self::Days),
            _ => None,
        })
    }

    fn name_and_length(self) -> (&'static str, Duration) {
        match self {
            Self::Milliseconds => ("milliseconds", Duration::from_millis(1)),
            Self::Seconds => ("seconds", Duration::from_secs(1)),
            Self::Hours => ("hours", Duration::from_secs(3_600)),
            Self::Days => ("days", Duration::from_secs(86_400)),
        }
    }

    /// Reads a duration.
    ///
    /// # Errors
    /// A message that says what is accepted.
    pub fn parse(self, text: &str) -> Result<Duration, String> {
        let (name, length) = self.name_and_length();
        let text = text.trim();
        let duration = if let Ok(count) = text.parse::<f64>() {
            // The largest integer, which scripts give for "never", rounds up as a float, and so is clamped.
            let seconds = (count * length.as_secs_f64()).min(i64::MAX as f64);
            if count.is_finite() {
                Duration::try_from_secs_f64(seconds).ok()
            } else {
                None
            }
        } else if text
            .split(|character: char| !character.is_alphabetic())
            .any(|unit| unit == "M")
        {
            return Err("M may mean minutes or months; write m for minutes, or count days, as in 30d".into());
        } else if text.len() <= TEXT_BYTES_MAX {
            humantime::parse_duration(&text.to_ascii_lowercase()).ok()
        } else {
            None
        };
        duration.ok_or_else(|| format!("write a number of {name}, or a time such as 500ms, 90s, 15m, 1h30m or 7d"))
    }

    /// Reads a duration as a number of this unit. Nothing is rounded.
    ///
    /// # Errors
    /// A message that says what is accepted.
    pub fn count(self, text: &str) -> Result<u64, String> {
        if let Ok(count) = text.parse() {
            return Ok(count);
        }
        let (name, length) = self.name_and_length();
        let nanos = self.parse(text)?.as_nanos();
        let each = length.as_nanos();
        let count = if nanos % each == 0 {
            u64::try_from(nanos / each).ok()
        } else {
            None
        };
        count.ok_or_else(|| format!("it must be a whole number of {name}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bare_number_has_the_unit_of_its_place_and_any_other_its_own() {
        for (unit, text, count) in [
            (Unit::Seconds, "90", 90),
            (Unit::Seconds, "1h", 3_600),
            (Unit::Seconds, "1H", 3_600),
            (Unit::Seconds, "1h30m", 5_400),
            (Unit::Seconds, " 1.5 hours ", 5_400),
            (Unit::Seconds, "7d", 604_800),
            (Unit::Milliseconds, "90", 90),
            (Unit::Milliseconds, "2s", 2_000),
            (Unit::Hours, "1d", 24),
            (Unit::Days, "2w", 14),
        ] {
            assert_eq!(unit.count(text), Ok(count), "{text}");
        }
        assert_eq!(Unit::Seconds.parse("0.25"), Ok(Duration::from_millis(250)));
        assert!(Unit::Seconds.parse(&u64::MAX.to_string()).is_ok());
    }

    #[test]
    fn what_is_unclear_or_would_be_rounded_is_refused() {
        let overflowing = "18446744073709551615s1000ms";
        for text in [
            "",
            "h",
            "-1",
            "-1h",
            "1h30",
            "5M",
            "1,5h",
            "500ms",
            "1.5",
            "inf",
            "NaN",
            overflowing,
        ] {
            assert!(Unit::Seconds.count(text).is_err(), "{text}");
        }
    }
}
