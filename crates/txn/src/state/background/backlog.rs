//! The backlog of the expiry sweep. It is reckoned from what the sweep and the writers meet anyway, so it costs no read
//! at any size. A new leader learns it anew.
//!
//! The sweep has one piece in each round of the leader, and a round may bring more garbage than a piece deletes. So
//! while there is a backlog, writers earn the sweep further pieces.

use crate::model::limits::PIPELINE_WORK;
use crate::model::root::Root;

/// What the sweep works off within so many milliseconds is no backlog.
const BEHIND_MS_MIN: u64 = 1_000;
/// An index is taken to have at most so many times the records left that the sweep has met in it. Records that all
/// came due at one moment say nothing of how many follow.
const EXTRAPOLATION_MAX: u64 = 16;
/// Deleting a key is less than twice the work of writing it.
const CREDIT_PER_WORK: usize = 2;
/// Less credit buys no piece.
pub(crate) const CREDIT_MIN: usize = 1_000;
/// A piece costs at least so much credit, also if it gets nowhere.
const PIECE_WORK_MIN: usize = 100;
/// Clients wait while credit is spent, so it stays at what the longest pipeline earns.
const CREDIT_MAX: usize = CREDIT_PER_WORK * PIPELINE_WORK;

/// What the expiry sweep of one group is behind with.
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

/// The time since the sweep was last through with an index. All times are the group's.
#[derive(Clone, Copy)]
pub(crate) struct Behind {
    pub since_ms: u64,
    /// When the oldest record that it had left then came due, and when the oldest one now did.
    pub first_due_ms: u64,
    pub due_ms: u64,
    pub swept: u64,
}

impl Behind {
    /// The records that are left are taken to lie as densely in time as those that were swept.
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

/// No abort takes a change of it back. Each count starts over when the sweep is through.
#[derive(Default)]
pub(crate) struct Backlog {
    /// When the last piece began.
    pub now_ms: u64,
    /// In a split bucket, whose notes have no numbers: how many wait.
    pub notes: u64,
    pub trimmed_elements: u64,
    pub flushed_keys: u64,
    /// Since when each piece has left notes or a flushed generation.
    orphans_since_ms: Option<u64>,
    /// By [`TimeIndex`].
    pub indexes: [Option<Behind>; 3],
    /// The work that the sweep may do beyond its turns.
    pub credit: usize,
}

impl Backlog {
    /// A piece has followed the notes.
    pub(crate) fn on_orphans(&mut self, has_notes: bool, has_flushes: bool) {
        if !has_notes {
            (self.notes, self.trimmed_elements) = (0, 0);
        }
        if !has_flushes {
            self.flushed_keys = 0;
        }
        let since_ms = self.orphans_since_ms.unwrap_or(self.now_ms);
        self.orphans_since_ms = (has_notes || has_flushes).then_some(since_ms);
    }

    /// A job that may write has done so much work.
    pub(crate) fn on_writer(&mut self, work: usize) {
        self.credit = CREDIT_MAX.min(self.credit + work.saturating_mul(CREDIT_PER_WORK).min(CREDIT_MAX));
    }

    /// A piece has done so much work.
    pub(crate) fn on_piece(&mut self, work: usize, root: &Root) {
        let left = self.credit.saturating_sub(work.max(PIECE_WORK_MIN));
        self.credit = if self.estimate(root).records > 0 { left } else { 0 };
    }

    pub(crate) fn estimate(&self, root: &Root) -> SweepBacklog {
        let of_index = |behind: Option<Behind>| behind.map(|behind| behind.backlog(self.now_ms));
        let [keys, changes, of_language] = self.indexes.map(of_index).map(Option::unwrap_or_default);
        let is_old = |since_ms: u64| self.now_ms.saturating_sub(since_ms) >= BEHIND_MS_MIN;
        let orphans = if self.orphans_since_ms.is_some_and(is_old) {
            let notes = self.notes.max(root.notes.saturating_sub(root.notes_swept));
            (notes + self.trimmed_elements + self.flushed_keys).max(1)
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
