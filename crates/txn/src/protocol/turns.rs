//! How a client that blocks on keys of several groups, as in `BLPOP`, tells those groups its position in their queues.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// A job that waits for elements in several groups looks again after so long, in milliseconds.
pub(crate) const AWAIT_MS_MAX: u64 = 1_000;

/// Names a blocked client. Two clients may seem to have arrived in opposite orders in two groups, or in two of their
/// calls. Their ranks have one order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Rank {
    /// When it began, by the calendar of its coordinator, or else of its group's leader.
    pub since_wall_ms: u64,
    pub id: u64,
}

/// A client's place among the waiters.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct QueuePosition {
    pub rank: Rank,
    /// Of the keys that it has waited for.
    pub signals: Vec<Bytes>,
}

impl QueuePosition {
    pub(crate) fn is_valid(&self) -> bool {
        self.signals.iter().all(|signal| !signal.is_empty())
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &[u8]> {
        self.signals.iter().map(|signal| &signal[1..])
    }
}
