//! How a client that blocks on keys of several groups, as in `BLPOP`, tells those groups its position in their queues.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// A job that waits for elements in several groups checks again after this many milliseconds.
pub(crate) const AWAIT_MS_MAX: u64 = 1_000;

/// Identifies a blocked client, and orders all of them. Arrival times alone can't: two clients may arrive in opposite
/// orders in two groups, or in two of their calls.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Rank {
    /// When the client began to wait, by the wall clock of its coordinator, or else of its group's leader.
    pub since_wall_ms: u64,
    pub id: u64,
}

/// A blocked client's position among the waiters.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct QueuePosition {
    pub rank: Rank,
    /// The signals of the keys that the client has waited for.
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
