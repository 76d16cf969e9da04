//! Arithmetic on the two times of a logged write, for a restore with `--until`. Its *date* is by the leader's wall
//! clock, and its *time* by the Raft group's own clock, which never jumps. The *offset* is the date minus the time.

/// Offsets that differ by no more than this are taken to come from one clock.
pub(super) const JITTER_MS: u64 = 1_000;
/// The date that is given to a record after the wanted moment, so that it is not loaded.
pub(super) const LATE: u64 = u64::MAX;

/// Where the wanted moment lies, if it is not in the part of the log that can be dated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outside {
    /// The moment lies before the first logged write.
    Before,
    /// The moment lies after the last logged write.
    After,
    /// The moment may lie among more jumps of the clocks than are tracked.
    Untracked,
}

pub(super) fn offset(date_ms: u64, time_ms: u64) -> i128 {
    i128::from(date_ms) - i128::from(time_ms)
}

pub(super) fn date(time_ms: u64, offset: i128) -> u64 {
    (i128::from(time_ms) + offset).clamp(0, LATE.into()) as u64
}
