//! The size of a bucket that has a limit or slots, and of a split bucket's group: the bytes of the names and records of
//! its keys, before compression.
//!
//! The root, the record with the bucket's counters, holds the sum. Each job adds what it writes, less what it has found
//! under the same names. When a bucket gets a limit, the expiry sweep counts what is there. A new leader begins an
//! unfinished count anew.

use crate::model::error::{Error, Result};
use crate::model::limits::PAGE_RECORDS_MAX;
use crate::model::names::{self, Name};
use crate::model::page::Range;
use crate::model::slots::slot_of;
use crate::model::sweep::{SweepProgress, SweepResult};
use crate::state::background::counts::SizeCount;
use crate::state::scope::Scope;
use crate::tx::Tx;

impl Tx {
    /// The size of the bucket, or of the job's group, with the job's writes; `None` if the bucket has no limit, or is
    /// still being counted. A transaction over several groups sees the sum as of its locks, if it has them all.
    pub fn size_bytes(&self) -> Option<u64> {
        let state = self.state();
        if let Some(locks) = state.scope.held_locks() {
            return locks.size_bytes();
        }
        let bytes = state.root.bytes?;
        if !state.has_size() {
            return None;
        }
        let all = bytes.saturating_add_signed(state.growth(|_| true));
        Some(all.saturating_sub(state.foreign_bytes()?))
    }

    /// In a split bucket with a size limit: refuses a record of this key that is larger than its group's share. It
    /// would be evicted at once, although the bucket as a whole may have room for it.
    #[inline]
    pub fn check_share(&self, key: &[u8], record_bytes: usize) -> Result<()> {
        let state = self.state();
        if !state.has_size() {
            return Ok(());
        }
        let share = match &state.scope {
            Scope::Unsplit => None,
            Scope::Group(group) => group.slots().contains(slot_of(key)).then(|| state.bytes_max()),
            Scope::Transaction(locks) => locks.share_at(slot_of(key)),
        };
        let bytes = state.root.head_name(key).len() + record_bytes;
        match share {
            Some(bytes_max) if bytes as u64 > bytes_max => Err(Error::AboveShare { bytes, bytes_max }),
            _ => Ok(()),
        }
    }

    /// Reports the approximate size of the unsplit bucket of DynamoDB's tables.
    pub fn estimate_size(&self, bytes: u64) {
        self.state().estimated_bytes = Some(bytes);
    }

    /// Deletes a record that the job may not have read. `length` is that of its value, for the bucket's size.
    pub fn delete_unread(&self, name: Name, length: usize) {
        let mut state = self.state();
        if state.write_set.writes.get(&name).is_none() {
            state.remember_length(&name, length);
        }
        state.write_set.write(name, None);
    }

    /// True if operations that add data are refused: the bucket is above its size, and may evict nothing.
    #[inline]
    pub fn is_out_of_room(&self) -> bool {
        let was_so = self.state().write_set.room.is_exhausted;
        was_so && (self.is_coordinated() || self.size_bytes() > Some(self.state().bytes_max()))
    }
}

/// Counts one more page, if the size is needed and unknown. The job must not have written yet.
pub(crate) async fn count(tx: &Tx) -> SweepResult {
    let (from, end, before) = {
        let state = tx.state();
        if !state.counts_bytes() || state.root.bytes.is_some() {
            return Ok(SweepProgress::Done);
        }
        let counted = state.counted();
        match &state.count {
            Some(count) => (count.from.clone(), counted.end, count.bytes),
            None => (counted.start, counted.end, 0),
        }
    };
    let page = tx.scan(Range::forwards(from, end.clone(), PAGE_RECORDS_MAX)).await;
    let generation = tx.state().root.generation();
    let bytes: usize = page
        .records
        .iter()
        .filter(|(name, _)| names::has_weight(name, generation))
        .map(|(name, record)| name.len() + record.len())
        .sum();
    tx.state().count = Some(SizeCount {
        from: page.next.map_or(end.clone(), |next| next.min(end)),
        bytes: before + bytes as u64,
    });
    Ok(SweepProgress::More)
}
