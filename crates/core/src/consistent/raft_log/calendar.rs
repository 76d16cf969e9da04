//! The date that a member saves with the group's time. After a restart, the advance of its wall clock since that date
//! tells how long the member was down. Only differences count, so a clock that is steadily off does no harm.

use crate::base::cursor::{Cursor, Malformed};
use crate::base::packed::{Packed, structs};
use crate::base::time::Wall;

/// Readings whose dates and times have moved apart by more milliseconds than this have a step between them.
const STEP_MS: u64 = 500;
/// Dates are rounded down to milliseconds, so a difference of two may be this much too large.
const ROUNDING_MS: u64 = 1;

/// The group's time and the wall clock at one moment.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Reading {
    pub time_ms: u64,
    pub date_ms: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Calendar {
    last: Reading,
    /// The last reading before the wall clock stepped back, until the clock reaches that date again. If the step was a
    /// mistake, its correction must not count as an outage.
    before_step: Option<Reading>,
    /// A time service kept the clock.
    pub is_synchronized: bool,
}

structs! {
    Reading { time_ms date_ms }
    Calendar { last before_step is_synchronized }
}

impl Calendar {
    /// The calendar that follows `old` with a new reading.
    pub(super) fn after(old: Option<Self>, last: Reading, is_synchronized: bool) -> Self {
        let latest = old.map(|old| old.before_step.unwrap_or(old.last));
        Self {
            last,
            before_step: latest.filter(|latest| latest.date_ms > last.date_ms.saturating_add(STEP_MS)),
            is_synchronized,
        }
    }

    /// The group's time at a later date.
    pub(super) fn time_ms_at(self, wall: Wall) -> u64 {
        let reading = (self.before_step).filter(|before| before.date_ms <= wall.0);
        let reading = reading.unwrap_or(self.last);
        let passed_ms = wall.0.saturating_sub(reading.date_ms).saturating_sub(ROUNDING_MS);
        reading.time_ms.saturating_add(passed_ms)
    }

    /// True if both give about the same estimates, so that one need not replace the other on the disk.
    pub(super) fn agrees_with(self, other: Self) -> bool {
        let offset = |reading: Reading| i128::from(reading.date_ms) - i128::from(reading.time_ms);
        offset(self.last).abs_diff(offset(other.last)) <= STEP_MS.into()
            && self.is_synchronized == other.is_synchronized
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::packed::to_bytes;

    /// The calendar after these readings of time and date, in seconds.
    fn calendar_of(readings: &[(u64, u64)]) -> Calendar {
        let mut calendar = None;
        for (time, date) in readings {
            let reading = Reading {
                time_ms: time * 1_000,
                date_ms: date * 1_000,
            };
            calendar = Some(Calendar::after(calendar, reading, false));
        }
        calendar.expect("there is a reading")
    }

    #[test]
    fn the_advance_of_the_date_counts_and_an_earlier_date_does_not() {
        let calendar = calendar_of(&[(5, 100)]);
        assert_eq!(calendar.time_ms_at(Wall(120_000)), 24_999);
        assert_eq!(calendar.time_ms_at(Wall(50_000)), 5_000);
    }

    #[test]
    fn the_correction_of_a_step_back_is_no_outage() {
        let calendar = calendar_of(&[(5, 100), (6, 20), (8, 22)]);
        assert_eq!(calendar.time_ms_at(Wall(30_000)), 15_999, "the step has lasted");
        assert_eq!(calendar.time_ms_at(Wall(110_000)), 14_999, "it was corrected");
        let caught_up = calendar_of(&[(5, 100), (6, 20), (86, 100)]);
        assert_eq!(caught_up.time_ms_at(Wall(110_000)), 95_999);
    }

    #[test]
    fn a_calendar_has_these_bytes_for_ever() {
        let calendar = Calendar {
            last: Reading { time_ms: 4, date_ms: 5 },
            before_step: Some(Reading { time_ms: 6, date_ms: 7 }),
            is_synchronized: true,
        };
        assert_eq!(to_bytes(3, &calendar)[..], [3, 4, 5, 1, 6, 7, 1]);
    }
}
