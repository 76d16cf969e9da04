//! The sweep, the leader's background work: it revokes leases and removes compacted history. Work that fails, as on a
//! record that can't be decoded, is tried again, and counts as the sweep's backlog for as long as it fails.

use std::cell::Cell;

use torc_txn::{TimeIndex, Tx};

use crate::commands::{compaction, leases};
use crate::storage::history::History;

/// A revocation that has failed is tried again after this time.
pub(crate) const RETRY_MS: u64 = 2_000;

/// What a piece of the sweep has done.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Swept {
    pub records: u64,
    /// For how long the oldest work that is left has been due; `None` if none is.
    pub lag_ms: Option<u64>,
    pub has_failed: bool,
}

/// The group's times of the first and the last failure of a series.
#[derive(Default)]
struct Failures(Cell<Option<(u64, u64)>>);

impl Failures {
    /// Returns for how long work has been failing. A series ends once a retry would have failed by now.
    fn on_piece(&self, has_failed: bool, now_ms: u64) -> Option<u64> {
        let series = match self.0.get() {
            series if has_failed => Some((series.map_or(now_ms, |(first_ms, _)| first_ms), now_ms)),
            series => series.filter(|(_, last_ms)| now_ms < last_ms + 3 * RETRY_MS),
        };
        self.0.set(series);
        series.map(|(first_ms, _)| now_ms.saturating_sub(first_ms))
    }
}

/// Runs one piece of the sweep. Returns true if more is due at once.
pub(crate) async fn run_piece(tx: &Tx) -> bool {
    if History::open(tx).await.is_ok_and(|history| history.state.is_loading) {
        return false;
    }
    let of_leases = leases::sweep(tx).await;
    let of_history = tx.operation(compaction::sweep(tx)).await.unwrap_or(Swept {
        has_failed: true,
        ..Swept::default()
    });
    let (records, lag_ms) = (
        of_leases.records + of_history.records,
        of_leases.lag_ms.max(of_history.lag_ms),
    );
    let has_failed = of_leases.has_failed || of_history.has_failed;
    match tx.memo::<Failures>().on_piece(has_failed, tx.context().time_ms) {
        Some(failing_ms) => tx.note_left_due(TimeIndex::OfLanguage, records, failing_ms.max(lag_ms.unwrap_or(0))),
        None => tx.note_swept(TimeIndex::OfLanguage, records, lag_ms),
    }
    lag_ms.is_some()
}
