//! The positions at which the scans of the expiry sweep resume.

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::model::limits::PAGE_RECORDS_MAX;
use crate::model::names::Name;

/// How many expired keys a *step*, one bounded run of the sweep, deletes. Each costs a read, and clients wait
/// meanwhile.
pub(crate) const EXPIRIES_PER_STEP: u32 = 128;

/// Where the expiry sweep stands. A new leader begins at the start.
#[derive(Default)]
pub(crate) struct SweepCursors {
    /// The expiry index has no entry below this, except those in `skipped_expiries`.
    pub expiries_from: ExpiryCursor,
    /// The due entries of the expiry index whose keys could not be read.
    pub skipped_expiries: BTreeSet<Name>,
    /// How many ttls were set since the last step. The next step grows by as much, to keep up with the writers.
    pub expiries_added: u32,
    pub answers_due_ms: u64,
    pub answers_from: Bytes,
    /// In a bucket with slots: no cleanup task (a stored reminder to delete unused records) lies below this name, and
    /// none at all if it is `None`.
    pub cleanups_from: Option<Name>,
    /// The cleanup tasks whose records could not be read. The sweep has continued behind them.
    pub skipped_cleanups: BTreeSet<Name>,
    /// In a bucket without slots: the cleanup tasks below this number are done or skipped.
    pub cleanups_passed: u64,
    /// In a bucket with slots: the oldest flushed generation (the keys that one flush has deleted) has nothing below
    /// this name.
    pub flushed_from: Name,
}

/// A position in the expiry index.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct ExpiryCursor {
    pub at_ms: u64,
    pub key: Bytes,
}

/// Where the sweep stands in deleting the feed's old records.
#[derive(Clone, Copy, Default)]
pub(crate) struct FeedTrimCursor {
    /// The next topic is the first from this number on.
    pub topic: u64,
    /// When the sweep began to pause; 0 if it does not pause.
    pub rested_from_ms: u64,
}

impl ExpiryCursor {
    /// The position before all keys that expire at this time.
    pub(crate) fn at(at_ms: u64) -> Self {
        Self {
            at_ms,
            key: Bytes::new(),
        }
    }
}

impl SweepCursors {
    pub(crate) fn on_cleanup(&mut self, name: &Name) {
        self.cleanups_from = Some(self.cleanups_from.as_ref().map_or(name, |from| from.min(name)).clone());
    }

    /// The number of the next cleanup task of a bucket without slots. The stored count `swept` stops at a skipped
    /// one.
    pub(crate) fn next_cleanup(&self, swept: u64) -> u64 {
        if self.skipped_cleanups.is_empty() {
            swept
        } else {
            swept.max(self.cleanups_passed)
        }
    }

    /// Moves the sweep back to a skipped cleanup task.
    pub(crate) fn resume_cleanup(&mut self, name: &Name) {
        self.skipped_cleanups.remove(name);
        self.cleanups_passed = 0;
        self.on_cleanup(name);
    }

    pub(crate) fn on_expiry(&mut self, at_ms: u64) {
        self.expiries_added = (self.expiries_added + 1).min(PAGE_RECORDS_MAX - EXPIRIES_PER_STEP);
        if at_ms <= self.expiries_from.at_ms {
            self.expiries_from = ExpiryCursor::at(at_ms);
        }
    }
}
