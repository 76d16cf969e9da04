//! What a leader remembers about sweeping trimmed elements: how much work is due, and which attempts have failed. A
//! *trim* cuts elements off a collection, and leaves a *cleanup task* so that the expiry sweep deletes them later, in
//! bounded runs called *steps*.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::model::names::Name;

/// The work that a step spends on trims while few clients write. Clients wait meanwhile.
pub(crate) const STEP_WORK_MIN: usize = 2_000;
/// The most work that a step spends on trims under any load. What it writes stays well within the limit of a job.
const STEP_WORK_MAX: usize = 20_000;
/// The most corrupt records that a leader remembers. One that it forgets costs another abort.
const CORRUPT_MAX: usize = 1_024;
/// The most cleanup tasks of deleted keys that eviction can run ahead of earlier ones.
const LATEST_CLEANUPS_MAX: usize = 32;

/// What a leader remembers of trims. An abort does not roll it back.
#[derive(Default)]
pub(crate) struct Trims {
    /// The work of the jobs that have written since the last step.
    pub writers_work: usize,
    /// For each id: how many attempts in a row were aborted.
    pub aborts: BTreeMap<u64, u8>,
    /// The last attempt was aborted, or is still running.
    pub was_aborted: bool,
    /// The corrupt records that have aborted an attempt, and would abort every other.
    pub corrupt: BTreeSet<Name>,
    /// The names of the latest cleanup tasks of deleted keys, which may wait behind those of trims. Some may be gone.
    pub latest_cleanups: VecDeque<Name>,
}

impl Trims {
    pub(crate) fn on_cleanup_of_key(&mut self, name: &Name) {
        if self.latest_cleanups.len() == LATEST_CLEANUPS_MAX {
            self.latest_cleanups.pop_front();
        }
        self.latest_cleanups.push_back(name.clone());
    }

    /// Reports that the running job is aborted at a corrupt record. The next attempt can skip that record, so this
    /// abort does not count towards the limit.
    pub(crate) fn on_corrupt(&mut self, name: Name) {
        if self.corrupt.len() == CORRUPT_MAX {
            self.corrupt.clear();
        }
        if self.was_aborted && self.corrupt.insert(name) {
            self.aborts.clear();
        }
    }

    /// How much work the next step may do. It grows with that of the writers, to keep up with them.
    pub(crate) fn take_work(&mut self) -> usize {
        let writers_work = std::mem::take(&mut self.writers_work);
        // On a slow disk, the last step may have run into the deadline of a job, so try a much smaller one.
        if std::mem::take(&mut self.was_aborted) {
            return STEP_WORK_MIN / 10;
        }
        writers_work.saturating_mul(2).clamp(STEP_WORK_MIN, STEP_WORK_MAX)
    }
}
