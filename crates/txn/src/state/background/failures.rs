//! Which tasks of the sweep fail, and when each may try again. An abort does not roll this back.
//!
//! A failure belongs to a whole task, or to one *item* of a task, such as a key or a lease. All times are the group's.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::model::backoff::Backoff;
use crate::model::sweep::{SweepError, SweepFailure};
use crate::mutants::{Mutant, active};

/// The pauses after the first retry, which is immediate.
const BACKOFF: Backoff = Backoff::of_ms(250, 8_000);
/// Tasks retry their items within a minute. Work that has not failed again for this long no longer exists.
const REMEMBERED_MS: u64 = 120_000;
/// The most failed items that are remembered for one task. Beyond that, an abort counts against the whole task.
const ITEMS_MAX: usize = 256;

#[derive(Default)]
pub(crate) struct SweepFailures {
    /// The task and the item that an abort would interrupt now.
    pub running_task: Option<&'static str>,
    pub running_item: Option<Bytes>,
    tasks: BTreeMap<&'static str, TaskFailures>,
    /// The tasks that were aborted since a step of the sweep last ran to its end. They are skipped until one does, so
    /// that the tasks behind them run however long each abort takes.
    aborted: BTreeSet<&'static str>,
}

/// The failures of one task by item, and under `None` those of the task as a whole.
type TaskFailures = BTreeMap<Option<Bytes>, Streak>;

/// Failures in a row.
struct Streak {
    error: SweepError,
    first_ms: u64,
    last_ms: u64,
    retry_ms: u64,
    next_backoff_ms: u64,
}

impl Streak {
    fn back_off(&mut self) {
        self.retry_ms = self.last_ms.saturating_add(self.next_backoff_ms);
        self.next_backoff_ms = BACKOFF.after_ms(self.next_backoff_ms);
    }
}

impl SweepFailures {
    pub(crate) fn was_aborted(&self, task: &str) -> bool {
        self.aborted.contains(task) && !active(Mutant::AbortedTaskHoldsUpOthers)
    }

    /// The last error of the running task or item, if it may not try again yet.
    pub(crate) fn backing_off(&self, now_ms: u64) -> Option<SweepError> {
        let streak = self.tasks.get(self.running_task?)?.get(&self.running_item)?;
        (now_ms < streak.retry_ms).then(|| streak.error.clone())
    }

    /// The running task or item has succeeded.
    pub(crate) fn on_success(&mut self) {
        if let Some(failures) = self.running_task.and_then(|task| self.tasks.get_mut(task)) {
            failures.remove(&self.running_item);
        }
    }

    /// The running task or item has returned an error.
    pub(crate) fn on_error(&mut self, error: SweepError, now_ms: u64) {
        let Some(task) = self.running_task else { return };
        if self.running_item.is_none() {
            self.record(task, error, now_ms).back_off();
        } else if self.has_room(task, ITEMS_MAX / 2) {
            // An item's error interrupts no other work, so its task decides when to retry. Half of the room is kept for
            // the items that abort, which can be skipped only while they are remembered.
            self.record(task, error, now_ms);
        }
    }

    /// The step was aborted within the running task or item.
    pub(crate) fn on_abort(&mut self, error: SweepError, now_ms: u64) {
        let Some(task) = self.running_task.take() else { return };
        if !self.has_room(task, ITEMS_MAX) {
            self.running_item = None;
        }
        self.record(task, error, now_ms).back_off();
        self.running_item = None;
        self.aborted.insert(task);
    }

    /// A step has run to its end. True if it has skipped an aborted task, which may have more to do.
    pub(crate) fn on_step_end(&mut self, now_ms: u64) -> bool {
        self.tasks.retain(|_, failures| {
            failures.retain(|_, streak| now_ms.saturating_sub(streak.last_ms) < REMEMBERED_MS);
            !failures.is_empty()
        });
        !std::mem::take(&mut self.aborted).is_empty()
    }

    /// The longest failure of each task.
    pub(crate) fn longest(&self) -> impl Iterator<Item = SweepFailure> {
        let failing_ms = |streak: &Streak| streak.last_ms.saturating_sub(streak.first_ms);
        self.tasks.iter().filter_map(move |(&task, failures)| {
            let streak = failures.values().max_by_key(|streak| failing_ms(streak))?;
            Some(SweepFailure {
                task,
                error: streak.error.clone(),
                failing_ms: failing_ms(streak),
            })
        })
    }

    fn has_room(&self, task: &str, items_max: usize) -> bool {
        let failures = self.tasks.get(task);
        failures.is_none_or(|failures| failures.len() < items_max || failures.contains_key(&self.running_item))
    }

    fn record(&mut self, task: &'static str, error: SweepError, now_ms: u64) -> &mut Streak {
        // The item is copied, because it may be a slice that would keep a whole page in memory.
        let item = self.running_item.as_deref().map(Bytes::copy_from_slice);
        let failures = self.tasks.entry(task).or_default();
        let streak = failures.entry(item).or_insert_with(|| Streak {
            error: error.clone(),
            first_ms: now_ms,
            last_ms: now_ms,
            retry_ms: 0,
            next_backoff_ms: 0,
        });
        streak.error = error;
        streak.last_ms = now_ms;
        streak
    }
}
