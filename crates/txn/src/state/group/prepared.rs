//! The ledger: a group's records of the transactions that are under way. A group keeps what it has prepared until it
//! learns the outcome, and a home keeps a decision until all groups have applied it. Names are used again, so that a
//! new leader has few tombstones to pass.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::model::codec::{decode, encode};
use crate::model::slots::SlotSet;
use crate::protocol::effects::Effects;
use crate::protocol::locks::{GroupNumber, LockHandle, TxnId};
use crate::state::group::recovery_action::RecoveryAction;

/// A group looks after a transaction that has been in its ledger for so long, in milliseconds, and again as often.
pub(crate) const RECOVERY_DELAY_MS: u64 = 500;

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

pub(crate) struct Decision {
    pub index: u32,
    pub others: Vec<GroupNumber>,
    /// When it was made, or last told.
    pub told_ms: u64,
}

#[derive(Default)]
pub(crate) struct PreparedTransactions {
    pub decisions: BTreeMap<TxnId, Decision>,
    /// No entry has one of these indexes, nor any from `end` on.
    pub free: BTreeSet<u32>,
    pub end: u32,
    /// The indexes of prepared shares that are [large](Effects::is_large).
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

    /// The entry at this index has these effects.
    pub(crate) fn note_size(&mut self, index: u32, effects: &Effects) {
        self.large.extend(effects.is_large().then_some(index));
    }

    /// True if the feed must stay off until some prepared share has ended.
    pub(crate) fn bars_feed(&self) -> bool {
        !self.large.is_empty()
    }

    /// The decisions that their coordinators should have seen through by now.
    pub(crate) fn overdue_decisions(&mut self, now_ms: u64) -> impl Iterator<Item = RecoveryAction> {
        let old =
            (self.decisions.iter_mut()).filter(move |(_, decision)| decision.told_ms + RECOVERY_DELAY_MS <= now_ms);
        old.map(move |(&txn, decision)| {
            decision.told_ms = now_ms;
            let others = decision.others.clone();
            RecoveryAction::Tell { txn, others }
        })
    }
}
