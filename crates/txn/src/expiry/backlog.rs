//! Lets the sweep and the languages report their progress to the [backlog estimate](crate::state::background::backlog).

use crate::state::background::backlog::{Behind, TimeIndex};
use crate::tx::Tx;

impl Tx {
    /// A piece has deleted so many records of an index. The oldest that it has left has been due for `lag_ms`; `None`
    /// if none is due.
    pub fn note_swept(&self, index: TimeIndex, records: u64, lag_ms: Option<u64>) {
        let was_behind = self.state().backlog.indexes[index as usize].is_some();
        // Until a new leader meets a record, it only passes the tombstones of old ones.
        match lag_ms.filter(|_| records > 0 || was_behind) {
            Some(lag_ms) => self.note_left_due(index, records, lag_ms),
            None => self.state().backlog.indexes[index as usize] = None,
        }
    }

    /// The same for a piece that has met the record that it leaves, as one does that stops at a lock.
    pub fn note_left_due(&self, index: TimeIndex, records: u64, lag_ms: u64) {
        let backlog = &mut self.state().backlog;
        let (now_ms, behind) = (backlog.now_ms, &mut backlog.indexes[index as usize]);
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

    /// The sweep has deleted so many of the elements that [`Tx::note_trim`] was told of.
    pub fn note_trimmed_swept(&self, elements: u64) {
        let backlog = &mut self.state().backlog;
        backlog.trimmed_elements = backlog.trimmed_elements.saturating_sub(elements);
    }
}
