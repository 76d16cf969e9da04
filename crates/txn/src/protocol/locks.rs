//! Requests for slot locks, and the timeouts on which coordinators and groups agree.

use serde::{Deserialize, Serialize};

use crate::model::slots::SlotSet;

/// A lock that is not prepared expires when its coordinator has been silent for this many milliseconds.
pub(crate) const LOCK_EXPIRY_MS: u64 = 2_000;
/// How long a lock request waits at first, in milliseconds. Then its coordinator releases all its locks, so that one
/// dead group stops no other.
pub(crate) const LOCK_TIMEOUT_MS: u64 = 250;
/// The timeout doubles with each refusal, up to this: over slow links, other transactions hold their locks for longer.
pub(crate) const LOCK_TIMEOUT_MS_MAX: u64 = LOCK_EXPIRY_MS / 2;

/// Identifies one grant of a lock. Every request that relies on the lock shows it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LockHandle {
    pub txn: TxnId,
    pub ticket: u64,
}

/// Identifies one attempt of a transaction. It is drawn at random.
pub(crate) type TxnId = u64;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum LockMode {
    Exclusive,
    Shared,
    /// A reader that waits for the writers that came before it, and then blocks nobody. It sees no consistent snapshot.
    Passing,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct LockRequest {
    pub txn: TxnId,
    pub mode: LockMode,
    pub slots: SlotSet,
    /// The time since the client's request began, or else since the coordinator first asked for locks.
    pub age_ms: u64,
    /// Rises each time that the attempt asks for locks. It tells a new request from a late copy of one whose grant was
    /// given back.
    pub round: u32,
}

/// The driver's number for a group.
pub type GroupNumber = u64;
