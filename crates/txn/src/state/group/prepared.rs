//! A group's records of the two-phase commits that are under way. A participant keeps what it has prepared until it
//! learns the outcome, and a primary participant keeps its decision until all groups have applied it. The records'
//! names are reused, so that a new leader has few tombstones to skip.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::model::codec::{decode, encode};
use crate::model::slots::SlotSet;
use crate::protocol::effects::Effects;
use crate::protocol::locks::{GroupNumber, LockHandle, TxnId};
use crate::state::group::recovery_action::RecoveryAction;

/// A group starts a recovery action for a prepared or decided transaction after this many milliseconds without news,
/// and repeats it as often.
pub(crate) const RECOVERY_DELAY_MS: u64 = 500;

/// The stored record of a transaction in one group.
#[derive(Serialize, Deserialize)]
pub(crate) enum TxnRecord {
    Prepared {
        held: LockHandle,
        primary: GroupNumber,
        slots: SlotSet,
        floor: u64,
        effects: Effects,
    },
    Decided {
        txn: TxnId,
        others: Vec<GroupNumber>,
    },
}

/// A commit that this group has decided, and that the others may not have applied yet.
pub(crate) struct Decision {
    pub index: u32,
    pub others: Vec<GroupNumber>,
    /// When the decision was made, or last resent.
    pub told_ms: u64,
}

/// The leader's index of the stored [`TxnRecord`]s. Those that are prepared also hold a lock in the lock table.
#[derive(Default)]
pub(crate) struct PreparedTransactions {
    pub decisions: BTreeMap<TxnId, Decision>,
    /// Free list: the unused indexes below `end`. All indexes from `end` on are unused too.
    pub free: BTreeSet<u32>,
    pub end: u32,
    /// The indexes of prepared transactions whose effects are [large](Effects::is_large).
    large: BTreeSet<u32>,
}

impl TxnRecord {
    pub(crate) fn encode(&self) -> Bytes {
        encode(self)
    }

    pub(crate) fn decode(record: &[u8]) -> Option<Self> {
        decode(record).filter(|entry| match entry {
            Self::Prepared { slots, effects, .. } => slots.is_valid() && effects.is_valid(),
            Self::Decided { .. } => true,
        })
    }
}

impl PreparedTransactions {
    pub(crate) fn take_index(&mut self) -> u32 {
        self.free.pop_first().unwrap_or_else(|| {
            self.end += 1;
            self.end - 1
        })
    }

    pub(crate) fn free_index(&mut self, index: u32) {
        self.free.insert(index);
        self.large.remove(&index);
    }

    /// Tracks whether the prepared transaction at this index is large.
    pub(crate) fn remember_size(&mut self, index: u32, effects: &Effects) {
        self.large.extend(effects.is_large().then_some(index));
    }

    /// True if the change feed, which logs each write a second time, must stay off, because a prepared transaction is
    /// too large to be logged twice.
    pub(crate) fn bars_feed(&self) -> bool {
        !self.large.is_empty()
    }

    /// Recovery actions for the decisions that their coordinators should have delivered by now.
    pub(crate) fn overdue_decisions(&mut self, now_ms: u64) -> impl Iterator<Item = RecoveryAction> {
        let old =
            (self.decisions.iter_mut()).filter(move |(_, decision)| decision.told_ms + RECOVERY_DELAY_MS <= now_ms);
        old.map(move |(&txn, decision)| {
            decision.told_ms = now_ms;
            let others = decision.others.clone();
            RecoveryAction::ResendCommit { txn, others }
        })
    }
}
