//! Estimates the backlog of the expiry sweep. The estimate uses only what the sweep and the writers read anyway, so it
//! costs no read at any size. A new leader learns it anew.
//!
//! The sweep runs one *step*, a bounded run, in each round of the leader, and a round may create more garbage than a
//! step deletes. So while there is a backlog, writers earn *credit* for the sweep, which buys further steps.

use crate::model::limits::PIPELINE_WORK;
use crate::model::root::Root;

/// A delay of less than this many milliseconds does not count as a backlog.
pub(crate) const BEHIND_MS_MIN: u64 = 1_000;
/// The estimate for an index is at most this many times the records that the sweep has deleted from it. Records that
/// all came due at the same time say nothing about how many follow.
const EXTRAPOLATION_MAX: u64 = 16;
/// The credit that a writer earns for each unit of its work. Deleting a key is less than twice the work of writing it.
const CREDIT_PER_WORK: usize = 2;
/// An extra step runs only once there is this much credit.
pub(crate) const CREDIT_MIN: usize = 1_000;
/// A step costs at least this much credit, even if it deletes nothing.
const STEP_WORK_MIN: usize = 100;
/// Clients wait while credit is spent, so credit is capped at what the longest pipeline earns.
const CREDIT_MAX: usize = CREDIT_PER_WORK * PIPELINE_WORK;

/// How far the expiry sweep of one group is behind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SweepBacklog {
    /// A rough number of expired, flushed and deleted keys, trimmed elements and old changes.
    pub records: u64,
    /// For how long the oldest expiry has been due.
    pub lag_ms: u64,
}

/// Records that the sweep deletes in the order of the times at which they come due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimeIndex {
    Keys,
    /// The old records of the feed.
    Changes,
    /// What expires by the rules of the group's language.
    OfLanguage,
}

/// The period since the sweep last caught up with an index. All times are the group's.
#[derive(Clone, Copy)]
pub(crate) struct Behind {
    pub since_ms: u64,
    /// When the oldest unswept record came due: as of `since_ms`, and as of now (`due_ms`).
    pub first_due_ms: u64,
    pub due_ms: u64,
    pub swept: u64,
}

impl Behind {
    /// Extrapolates: the remaining records are assumed to be as dense in time as those that were swept.
    pub(crate) fn backlog(self, now_ms: u64) -> SweepBacklog {
        let lag_ms = now_ms.saturating_sub(self.due_ms);
        if lag_ms.min(now_ms.saturating_sub(self.since_ms)) < BEHIND_MS_MIN {
            return SweepBacklog::default();
        }
        let passed_ms = self.due_ms.saturating_sub(self.first_due_ms);
        let records = self.swept.saturating_mul(lag_ms) / passed_ms.max(lag_ms / EXTRAPOLATION_MAX);
        SweepBacklog {
            records: records.max(1),
            lag_ms,
        }
    }
}

/// The counts from which the backlog is estimated. An abort does not roll them back. Each count starts over when the
/// sweep has caught up.
#[derive(Default)]
pub(crate) struct SweepCounts {
    /// When the last step began.
    pub now_ms: u64,
    /// How many cleanup tasks (stored reminders to delete unused records) wait in a split bucket. Its cleanup tasks are
    /// not numbered, so the counters in the root record can't tell.
    pub cleanups: u64,
    pub trimmed_elements: u64,
    pub flushed_keys: u64,
    /// Since when every step has ended with cleanup tasks or a flushed generation still to sweep.
    orphans_since_ms: Option<u64>,
    /// Indexed by [`TimeIndex`]; `None` where the sweep has caught up.
    pub indexes: [Option<Behind>; 3],
    /// The work that the sweep may do in addition to its one step in each round.
    pub credit: usize,
}

impl SweepCounts {
    /// Records whether cleanup tasks or flushed generations are left after a step of the sweep.
    pub(crate) fn on_orphans(&mut self, has_cleanups: bool, has_flushes: bool) {
        if !has_cleanups {
            self.cleanups = 0;
            self.trimmed_elements = 0;
        }
        if !has_flushes {
            self.flushed_keys = 0;
        }
        let since_ms = self.orphans_since_ms.unwrap_or(self.now_ms);
        self.orphans_since_ms = (has_cleanups || has_flushes).then_some(since_ms);
    }

    /// Adds the credit that a job which may write has earned with its work.
    pub(crate) fn on_writer(&mut self, work: usize) {
        self.credit = CREDIT_MAX.min(self.credit + work.saturating_mul(CREDIT_PER_WORK).min(CREDIT_MAX));
    }

    /// Charges the work of a step to the credit. Without a backlog, no credit is saved up.
    pub(crate) fn on_step(&mut self, work: usize, root: &Root) {
        let left = self.credit.saturating_sub(work.max(STEP_WORK_MIN));
        self.credit = if self.estimate(root).records > 0 { left } else { 0 };
    }

    pub(crate) fn estimate(&self, root: &Root) -> SweepBacklog {
        let of_index = |behind: Option<Behind>| behind.map(|behind| behind.backlog(self.now_ms));
        let [keys, changes, of_language] = self.indexes.map(of_index).map(Option::unwrap_or_default);
        let is_old = |since_ms: u64| self.now_ms.saturating_sub(since_ms) >= BEHIND_MS_MIN;
        let orphans = if self.orphans_since_ms.is_some_and(is_old) {
            let cleanups = self.cleanups.max(root.cleanups.saturating_sub(root.cleanups_swept));
            (cleanups + self.trimmed_elements + self.flushed_keys).max(1)
        } else {
            0
        };
        let parts = [
            keys.records.min(root.keys),
            changes.records,
            of_language.records,
            orphans,
        ];
        SweepBacklog {
            records: parts.into_iter().fold(0, u64::saturating_add),
            lag_ms: keys.lag_ms.max(changes.lag_ms).max(of_language.lag_ms),
        }
    }
}
