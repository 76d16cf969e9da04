//! Dates: RFC 3339 in UTC with milliseconds and `Z`, the one form that every JSON reader and log tool accepts.

use std::fmt::Write as _;
use std::time::{Duration, UNIX_EPOCH};

use torc_core::base::time::Wall;

/// The last millisecond of the year 9999, beyond which RFC 3339 has no form.
const LAST_MS: u64 = 253_402_300_799_999;

/// Appends `2026-11-23T16:00:00.000Z`. A moment after the year 9999 is written as its last millisecond.
pub(crate) fn push_rfc3339(at: Wall, out: &mut String) {
    let time = UNIX_EPOCH + Duration::from_millis(at.0.min(LAST_MS));
    write!(out, "{}", humantime::format_rfc3339_millis(time)).expect("a string takes all");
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
}
