//! A parent's progress in copying slots to its child during a split. The records go in batches, called *pieces*, while
//! clients still write to the slots.

use std::collections::BTreeSet;

use crate::model::context::JobContext;
use crate::model::copy_progress::CopyProgress;
use crate::model::names::Name;
use crate::model::script_records;
use crate::model::slots::SlotRange;
use crate::model::transfer::length_of;
use crate::protocol::split::Piece;

/// The most records of one page of a piece. Clients wait while it is read, and while the child's members store it.
pub(crate) const PAGE_RECORDS: u32 = 500;
/// Records that are longer than this make a page shorter; see [`JobContext::background_records_max`].
const RECORD_BYTES: usize = 1 << 10;
/// The most records of a piece that are copied for the first time.
const NEW_MAX: usize = 8_000;

pub(crate) struct OutgoingCopy {
    pub attempt: u64,
    pub slots: SlotRange,
    pub flushes: u64,
    /// The records from this name on are yet to be read.
    pub next: Option<Name>,
    /// The records below `next` that were written after they had been copied.
    pub written: BTreeSet<Name>,
    /// How often the copied slots were written since the last piece, ahead of `next` or behind it.
    pub recent_writes: usize,
    /// The size of the records below `next`.
    pub bytes: u64,
    pub progress: CopyProgress,
    /// The number of the last piece, and that piece, for a call that is repeated.
    pub last_number: u64,
    pub last_piece: Piece,
}

impl OutgoingCopy {
    /// How many records the next piece reads: one page that is short enough for waiting clients, and one more for each
    /// half page of writes since the last piece. Each call queues behind those of the clients, so enough writers would
    /// outrun pieces of a fixed size.
    pub(crate) fn take_records_wanted(&mut self, context: &JobContext) -> usize {
        let last = &self.last_piece.writes;
        let record_bytes = last.iter().map(length_of).sum::<usize>() / last.len().max(1);
        let bearable = context.background_records_max.map_or(usize::MAX, |records| {
            records as usize * RECORD_BYTES / record_bytes.max(RECORD_BYTES)
        });
        let page = bearable.clamp(1, PAGE_RECORDS as usize);
        let pages = 1 + 2 * std::mem::take(&mut self.recent_writes) / page;
        NEW_MAX.min(pages * page)
    }

    /// True if the child has all records. Cached scripts are exempt, because they arrive in spite of the split's lock:
    /// the child has the cache as of the last piece, and fetches the rest on demand.
    pub(crate) fn is_complete(&self) -> bool {
        let is_spared = |name: &Name| self.last_piece.backlog == Some(0) && script_records::is_cached(name);
        self.next.is_none() && self.written.iter().all(is_spared)
    }
}
