//! Dates: RFC 3339 in UTC with milliseconds and `Z`, the one form that every JSON reader and log tool accepts.

use std::fmt::Write as _;

use torc_core::base::time::Wall;

/// The last millisecond of the year 9999, beyond which RFC 3339 has no form.
const LAST_MS: u64 = 253_402_300_799_999;
const DAY_MS: u64 = 86_400_000;

/// Appends `2026-11-23T16:00:00.000Z`. A moment after the year 9999 is written as its last millisecond.
pub(crate) fn push_rfc3339(at: Wall, out: &mut String) {
    let ms = at.0.min(LAST_MS);
    let (year, month, day) = date(ms / DAY_MS);
    let hour = ms / 3_600_000 % 24;
    let minute = ms / 60_000 % 60;
    let second = ms / 1_000 % 60;
    write!(
        out,
        "{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{:03}Z",
        ms % 1_000
    )
    .expect("a string takes all");
}

/// Year, month and day of the Gregorian calendar, from the days since 1970-01-01 (Howard Hinnant's `civil_from_days`).
fn date(days: u64) -> (u64, u64, u64) {
    // Counted from the first of March of the year 0, so that a leap day is the last day of its year.
    let days = days + 719_468;
    let era = days / 146_097;
    let day_of_era = days % 146_097;
    let year_of_era = (day_of_era - day_of_era / 1_460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let months_since_march = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * months_since_march + 2) / 5 + 1;
    let month = (months_since_march + 2) % 12 + 1;
    let year = 400 * era + year_of_era + u64::from(month <= 2);
    (year, month, day)
}

/// A time in RFC 3339, such as `2026-11-23T16:00:00.000Z`.
#[must_use]
pub fn rfc3339(at: Wall) -> String {
    let mut out = String::with_capacity(24);
    push_rfc3339(at, &mut out);
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_moment_has_milliseconds_and_z() {
        assert_eq!(rfc3339(Wall(0)), "1970-01-01T00:00:00.000Z");
        assert_eq!(rfc3339(Wall(951_782_400_007)), "2000-02-29T00:00:00.007Z");
        assert_eq!(rfc3339(Wall(1_796_060_507_443)), "2026-11-30T17:41:47.443Z");
        assert_eq!(rfc3339(Wall(u64::MAX)), "9999-12-31T23:59:59.999Z");
    }
    /// The calendar repeats every 400 years; this covers more than one cycle.
    #[test]
    fn every_day_follows_the_one_before() {
        let mut year = 1970;
        let mut month = 1;
        let mut day = 1;
        for days in 0..200_000 {
            assert_eq!(date(days), (year, month, day));
            let is_leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
            let last = match month {
                2 => 28 + u64::from(is_leap),
                4 | 6 | 9 | 11 => 30,
                _ => 31,
            };
            day += 1;
            if day > last {
                month += 1;
                day = 1;
            }
            if month > 12 {
                year += 1;
                month = 1;
            }
        }
    }
}
