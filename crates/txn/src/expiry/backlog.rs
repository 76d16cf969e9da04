//! Lets the sweep and the languages report their progress to the [backlog estimate](crate::state::background::backlog).

use crate::state::background::backlog::{Behind, TimeIndex};
use crate::tx::Tx;

impl Tx {
    /// Reports that a step of the sweep has deleted `records` from an index. The oldest record that remains has been
    /// due for `lag_ms`; `None` if none is due.
    pub fn record_swept(&self, index: TimeIndex, records: u64, lag_ms: Option<u64>) {
        let was_behind = self.state().backlog.indexes[index as usize].is_some();
        // A new leader first skips the tombstones of records that were swept long ago. That is no backlog.
        match lag_ms {
            Some(lag_ms) if records > 0 || was_behind => self.record_left_due(index, records, lag_ms),
            _ => self.state().backlog.indexes[index as usize] = None,
        }
    }

    /// Like [`Tx::record_swept`], for a step that has seen a due record and left it, such as in a locked slot.
    pub fn record_left_due(&self, index: TimeIndex, records: u64, lag_ms: u64) {
        let backlog = &mut self.state().backlog;
        let now_ms = backlog.now_ms;
        let behind = &mut backlog.indexes[index as usize];
        let due_ms = now_ms.saturating_sub(lag_ms);
        let behind = behind.get_or_insert(Behind {
            since_ms: now_ms,
            first_due_ms: due_ms,
            due_ms,
            swept: 0,
        });
        behind.due_ms = due_ms;
        behind.swept += records;
    }

    /// Reports that the sweep has deleted some of the elements that [`Tx::record_trim`] has announced.
    pub fn record_trimmed_swept(&self, elements: u64) {
        let backlog = &mut self.state().backlog;
        backlog.trimmed_elements = backlog.trimmed_elements.saturating_sub(elements);
    }
}
