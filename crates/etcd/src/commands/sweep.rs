//! The sweep, the leader's background work: it revokes leases and removes compacted history.
//!
//! A record that can't be decoded fails its operation, and one that can't be read aborts the whole piece. Such work is
//! tried again, and counts as the sweep's backlog for as long as it fails.

use std::cell::Cell;

use torc_txn::{TimeIndex, Tx};

use crate::commands::{compaction, leases, report_damage};
use crate::protocol::error::Result;
use crate::storage::history::History;

/// A revocation that has failed is tried again after this time.
pub(crate) const RETRY_MS: u64 = 10_000;
/// Without a failure for so long, every retry has succeeded.
const RECOVERED_MS: u64 = 2 * RETRY_MS;

/// What a piece of the sweep has done.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Swept {
    pub records: u64,
    /// For how long the oldest work that is left has been due; `None` if none is.
    pub lag_ms: Option<u64>,
}

/// What a leader knows of the sweep's failures, for its term.
#[derive(Default)]
struct Term {
    /// True from the start of a piece to its end, and so also after an abort.
    is_under_way: Cell<bool>,
    failing: Cell<Option<Failing>>,
}

/// The group's times of the first and the last failure since the sweep was well.
#[derive(Clone, Copy)]
struct Failing {
    first_ms: u64,
    last_ms: u64,
}

/// Runs one piece of the sweep. Returns true if more is due at once.
pub(crate) async fn run_piece(tx: &Tx) -> bool {
    let term = tx.memo::<Term>();
    if term.is_under_way.replace(true) {
        note_failure(tx);
    }
    let Swept { records, lag_ms } = sweep(tx).await;
    term.is_under_way.set(false);
    let now_ms = tx.context().time_ms;
    (term.failing).update(|failing| failing.filter(|failing| now_ms < failing.last_ms + RECOVERED_MS));
    if term.failing.get().is_none() {
        tx.note_swept(TimeIndex::OfLanguage, records, lag_ms);
    }
    lag_ms.is_some()
}

async fn sweep(tx: &Tx) -> Swept {
    // No lease can be revoked without the state, so none is tried.
    let history = attempt(tx, History::open(tx)).await;
    if history.is_none_or(|history| history.state.is_loading) {
        return Swept::default();
    }
    let of_leases = leases::sweep(tx).await;
    let of_history = attempt(tx, compaction::sweep(tx)).await.unwrap_or_default();
    Swept {
        records: of_leases.records + of_history.records,
        lag_ms: of_leases.lag_ms.max(of_history.lag_ms),
    }
}

/// Runs an operation of the sweep, and reports it if it fails.
pub(crate) async fn attempt<T>(tx: &Tx, operation: impl Future<Output = Result<T>>) -> Option<T> {
    let result = tx.operation(operation).await;
    if let Err(error) = &result {
        report_damage(tx, error);
        note_failure(tx);
    }
    result.ok()
}

fn note_failure(tx: &Tx) {
    let term = tx.memo::<Term>();
    let last_ms = tx.context().time_ms;
    let first_ms = term.failing.get().map_or(last_ms, |failing| failing.first_ms);
    term.failing.set(Some(Failing { first_ms, last_ms }));
    tx.note_left_due(TimeIndex::OfLanguage, 0, last_ms.saturating_sub(first_ms));
}
