//! Remembers the counters whose old shares this node has failed to fold, so that operators hear of them before they
//! reach `SHARES_MAX` and refuse increments. No protocol acts on this.

use std::collections::BTreeMap;
use std::fmt;

use crate::base::id::BucketId;
use crate::base::time::Time;
use crate::model::key::RecordKey;

/// The most counters that are remembered. They are examples: what keeps one from being folded keeps many.
const COUNTERS_MAX: usize = 64;
/// A counter is forgotten this long after its last failure, since only an increment tries again.
const REMEMBERED_MS: u64 = 600_000;

/// A counter whose last folds have all failed, or could not begin.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct FailedFold {
    pub bucket: BucketId,
    /// The most shares that the counter was seen with.
    pub shares: usize,
    pub first_at: Time,
    pub last_at: Time,
}

/// Why a fold has failed. The counter is unchanged.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum FoldError {
    Moving,
    Unreachable,
    Incomplete,
    NothingClosed,
    TimedOut,
}

impl fmt::Display for FoldError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Moving => "its partition was moving",
            Self::Unreachable => "a replica or fallback was unreachable",
            Self::Incomplete => "a replica was rebuilding, or could not read all of the counter",
            Self::NothingClosed => "a replica was behind the others",
            Self::TimedOut => "a replica or fallback did not answer in time",
        })
    }
}

#[derive(Debug, Default)]
pub(crate) struct FailedFolds(BTreeMap<RecordKey, (FailedFold, FoldError)>);

impl FailedFold {
    fn is_recent(&self, now: Time) -> bool {
        now < self.last_at.plus_ms(REMEMBERED_MS)
    }
}

impl FailedFolds {
    /// Takes the result of a fold.
    pub(crate) fn report(&mut self, key: &RecordKey, result: Result<(), FoldError>, shares: usize, now: Time) {
        let Err(error) = result else { return self.forget(key) };
        self.0.retain(|_, (failed, _)| failed.is_recent(now));
        if let Some((failed, last_error)) = self.0.get_mut(key) {
            *last_error = error;
            failed.shares = failed.shares.max(shares);
            failed.last_at = now;
        } else if self.0.len() < COUNTERS_MAX {
            let failed = FailedFold {
                bucket: key.bucket(),
                shares,
                first_at: now,
                last_at: now,
            };
            self.0.insert(key.clone(), (failed, error));
        }
    }

    /// Forgets a counter that was folded or reset. Every increment calls this, so the usual case costs one comparison.
    #[inline]
    pub(crate) fn forget(&mut self, key: &RecordKey) {
        if !self.0.is_empty() {
            self.0.remove(key);
        }
    }

    pub(crate) fn recent(&self, now: Time) -> impl Iterator<Item = (FailedFold, FoldError)> {
        self.0
            .values()
            .copied()
            .filter(move |(failed, _)| failed.is_recent(now))
    }
}
