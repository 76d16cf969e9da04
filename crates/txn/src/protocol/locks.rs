//! Requests for slot locks, and the timeouts on which coordinators and groups agree.

use serde::{Deserialize, Serialize};

use crate::model::slots::SlotSet;

/// A lock that is not prepared ends when its coordinator has been silent for so long, in milliseconds.
pub(crate) const LOCK_EXPIRY_MS: u64 = 2_000;
/// A request waits for so long at first. Then its coordinator releases all that it has, so that one dead group stops no
/// other.
pub(crate) const LOCK_TIMEOUT_MS: u64 = 250;
/// It waits twice as long each time: over slow links, others hold their locks for longer.
pub(crate) const LOCK_TIMEOUT_MS_MAX: u64 = LOCK_EXPIRY_MS / 2;

/// One grant of a lock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LockHandle {
    pub txn: TxnId,
    pub ticket: u64,
}

/// One attempt of a transaction. It is drawn at random.
pub(crate) type TxnId = u64;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum LockMode {
    Exclusive,
    Shared,
    /// It waits for the writers that came before it, and holds up nobody.
    Passing,
}

/// A request for a lock.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct LockRequest {
    pub txn: TxnId,
    pub mode: LockMode,
    pub slots: SlotSet,
    /// Since its client began, or else since its coordinator first asked for locks.
    pub age_ms: u64,
    /// Rises each time that the attempt asks. It may have given an earlier grant back.
    pub round: u32,
}

/// Names a group to the driver.
pub type GroupNumber = u64;
