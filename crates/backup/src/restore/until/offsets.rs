//! Conversions between dates, group times and offsets, for both kinds of bucket.

/// Offsets that differ by no more than this are taken to come from one clock.
pub(super) const JITTER_MS: u64 = 1_000;
/// The date that is given to a record after the cut, so that it is not loaded.
pub(super) const LATE: u64 = u64::MAX;

/// On which side of the feed a moment lies, if the feed does not cover it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outside {
    Before,
    After,
}

pub(super) fn offset(date_ms: u64, time_ms: u64) -> i128 {
    i128::from(date_ms) - i128::from(time_ms)
}

pub(super) fn date(time_ms: u64, offset: i128) -> u64 {
    (i128::from(time_ms) + offset).clamp(0, LATE.into()) as u64
}
