//! Sweeps trims. A language that cuts a large part off a key leaves those records under the key's id, and writes a
//! *cleanup task*, a stored reminder for the expiry sweep. The sweep [calls the language
//! back](crate::Language::sweep_trim) until it has deleted them.
//!
//! These cleanup tasks are stored among those of deleted keys, so splits, backups and eviction treat both alike. A trim
//! that is not finished in one *step* (a bounded run of the sweep) goes to the end of the queue, and so holds up no
//! other.

use bytes::Bytes;

use crate::model::cleanups::Trim;
use crate::model::names::Name;
use crate::mutants::{Mutant, active};
use crate::tx::Tx;

/// A read that fails aborts the whole step. After this many aborts the trim's cleanup task is dropped, or no later one
/// would run. The key's next trim tries again.
const ABORTS_MAX: u8 = 3;

impl Trim {
    /// Deletes trimmed records until the job's work has reached `work_max`. If some are left, writes a new cleanup task
    /// and returns its name.
    pub(crate) async fn clean_up(self, tx: &Tx, work_max: usize) -> Option<Name> {
        let aborts = tx.state().trims.aborts.remove(&self.id).unwrap_or(0);
        if aborts >= ABORTS_MAX {
            tx.state().write_set.deleted.unswept_trims += 1;
            return None;
        }
        tx.state().trims.aborts.insert(self.id, aborts + 1);
        tx.state().trims.was_aborted = true;
        let work_before = tx.work_done();
        let mut is_more = false;
        for language in &tx.trim_sweepers {
            is_more |= language.clone().sweep_trim(tx.shared(), self, work_max).await;
        }
        let mut state = tx.state();
        state.trims.aborts.remove(&self.id);
        state.trims.was_aborted = false;
        state.write_set.work.on_trims += state.write_set.work.done - work_before;
        (is_more && !active(Mutant::TrimSweptOnce)).then(|| state.record_trim(self))
    }
}

impl Tx {
    /// Leaves a cleanup task for the sweep, of a trim that has cut off `elements` elements.
    pub fn record_trim(&self, trim: Trim, elements: u64) {
        let mut state = self.state();
        state.backlog.trimmed_elements += elements;
        state.record_trim(trim);
    }

    /// Reads a record that a trim has cut off, and deletes it. `None` if it is missing, corrupt, or refused by
    /// `decode`: then the operator is told that the records which it points to stay behind.
    pub async fn take_trimmed<T>(&self, name: Name, decode: impl FnOnce(&Bytes) -> Option<T>) -> Option<T> {
        let is_corrupt = self.state().trims.corrupt.contains(&name);
        let record = if is_corrupt { None } else { self.get(&name).await };
        self.delete(name);
        let decoded = record.as_ref().and_then(decode);
        let deleted = &mut self.state().write_set.deleted;
        deleted.unswept_trims += u32::from(decoded.is_none());
        deleted.malformed += u32::from(decoded.is_none() && !is_corrupt);
        decoded
    }

    /// Tells the operator that the sweep gives a trim up, because a record of its key is missing or can't be decoded.
    pub fn record_malformed_trim(&self) {
        self.state().write_set.deleted.unswept_trims += 1;
        self.record_malformed();
    }

    /// Tells the operator that a record is missing or can't be decoded. Call it outside the operation that fails.
    pub fn record_malformed(&self) {
        self.state().write_set.deleted.malformed += 1;
    }
}
