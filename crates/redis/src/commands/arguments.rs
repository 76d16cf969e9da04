//! Arguments that the commands of several types share.

use std::ops::Range;

use crate::protocol::error::{Error, Result};
use crate::protocol::number;

pub(crate) const NOT_POSITIVE: Error = Error::fixed("ERR value is out of range, must be positive");
pub(crate) const NO_KEYS: Error = Error::fixed("ERR numkeys should be greater than 0");

/// An end of a list or sorted set: left or right, the lowest or the highest score.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum End {
    Low,
    High,
}

impl End {
    /// Up to `count` of the ranks (positions in a collection), after skipping `skipped` of them from this end.
    pub(crate) fn part(self, ranks: Range<u64>, skipped: u64, count: u64) -> Range<u64> {
        let length = ranks.end - ranks.start;
        let near = skipped.min(length);
        let far = skipped.saturating_add(count).min(length);
        match self {
            End::Low => ranks.start + near..ranks.start + far,
            End::High => ranks.end - far..ranks.end - near,
        }
    }

    /// The ranks, beginning at this end.
    pub(crate) fn walk(self, mut ranks: Range<u64>) -> impl Iterator<Item = u64> {
        std::iter::from_fn(move || match self {
            End::Low => ranks.next(),
            End::High => ranks.next_back(),
        })
    }

    /// The rank that an element gets when it is pushed at this end.
    pub(crate) fn of(self, length: u64) -> u64 {
        if self == End::Low { 0 } else { length }
    }

    /// A negative count begins at the high end.
    pub(crate) fn by_sign(count: i64) -> End {
        if count < 0 { End::High } else { End::Low }
    }
}

/// The ranks from index `first` to index `last`. A negative index counts from the end.
pub(crate) fn ranks_of(first: i64, last: i64, length: u64) -> Range<u64> {
    let length = length as i64;
    let absolute = |index: i64| if index < 0 { index + length } else { index };
    let start = absolute(first).clamp(0, length);
    start as u64..absolute(last).saturating_add(1).clamp(start, length) as u64
}

pub(crate) fn at_least(least: i64, word: &[u8], error: Error) -> Result<u64> {
    number::integer(word)
        .filter(|number| *number >= least)
        .map(i64::unsigned_abs)
        .ok_or(error)
}

/// For limits where 0 means that there is none.
pub(crate) fn unless_zero(limit: u64) -> u64 {
    if limit == 0 { u64::MAX } else { limit }
}

/// For limits where a negative number means that there is none.
pub(crate) fn unless_negative(limit: i64) -> u64 {
    u64::try_from(limit).unwrap_or(u64::MAX)
}

/// How many milliseconds a blocking command with this timeout waits. A timeout of 0 gives `u64::MAX`, for ever.
pub(crate) fn wait_ms(timeout_ms: i64) -> Result<u64> {
    /// Redis refuses a timeout whose end overflows 64 bits. This limit leaves room for the dates of five centuries.
    const TIMEOUT_MS_MAX: i64 = i64::MAX - (1 << 44);
    match timeout_ms {
        ..0 => Err(Error::fixed("ERR timeout is negative")),
        0..TIMEOUT_MS_MAX => Ok(unless_zero(timeout_ms as u64)),
        TIMEOUT_MS_MAX.. => Err(Error::fixed("ERR timeout is out of range")),
    }
}
