//! What the two tasks of etcd's sweep, the expiry of leases and compaction, report to the estimate of its backlog.

use std::cell::Cell;

use torc_txn::{SweepProgress, TimeIndex, Tx};

/// What one run of a task has done.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Swept {
    pub records: u64,
    /// For how long the oldest work that is left has been due; `None` if none is.
    pub lag_ms: Option<u64>,
}

#[derive(Clone, Copy)]
pub(crate) enum Task {
    Leases,
    Compaction,
}

/// The last lag of each [`Task`]. A language has one estimate, which follows the longer lag.
#[derive(Default)]
struct Lags([Cell<Option<u64>>; 2]);

impl Swept {
    pub(crate) fn report(self, tx: &Tx, task: Task) -> SweepProgress {
        let lags = tx.memo::<Lags>();
        lags.0[task as usize].set(self.lag_ms);
        let longest_ms = lags.0.iter().filter_map(Cell::get).max();
        tx.record_swept(TimeIndex::OfLanguage, self.records, longest_ms);
        SweepProgress::more_if(self.lag_ms.is_some())
    }
}
