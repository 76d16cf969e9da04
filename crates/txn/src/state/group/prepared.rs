//! The ledger: a group's records of the transactions that are under way. A group keeps what it has prepared until it
//! learns the outcome, and a home keeps a decision until all groups have applied it. Names are used again, so that a
//! new leader has few tombstones to pass.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::coordinator::recovery::Errand;
use crate::coordinator::routing::map::GroupNumber;
use crate::model::error::{Error, Result};
use crate::model::names;
use crate::model::slots::Slots;
use crate::mutants::{Mutant, active};
use crate::participant::effects::Effects;
use crate::protocol::requests::{Held, decode, encode};
use crate::state::group::locks::{Lock, Locks, Mode, TxnId};
use crate::tx::Tx;
use crate::tx::walk::Walk;

/// A group looks after a transaction that has been in its ledger for so long, in milliseconds, and again as often.
pub(crate) const ASK_MS: u64 = 500;

#[derive(Serialize, Deserialize)]
pub(crate) enum Entry {
    Prepared {
        held: Held,
        home: GroupNumber,
        slots: Slots,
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
pub(crate) struct Ledger {
    pub decisions: BTreeMap<TxnId, Decision>,
    /// No entry has one of these indexes, nor any from `end` on.
    free: BTreeSet<u32>,
    end: u32,
    /// The indexes of prepared shares that are [large](Effects::is_large).
    large: BTreeSet<u32>,
}

impl Entry {
    pub(crate) fn encode(&self) -> Bytes {
        encode(self)
    }

    pub(crate) fn decode(record: &[u8]) -> Option<Self> {
        decode(record).filter(|entry| match entry {
            Self::Prepared { slots, effects, .. } => slots.is_sound() && effects.is_sound(),
            Self::Decided { .. } => true,
        })
    }
}

impl Ledger {
    /// Locks the slots of all that is prepared.
    pub(crate) async fn read(tx: &Tx, locks: &mut Locks) -> Result<Self> {
        let (mut ledger, mut entries) = (Self::default(), Walk::under(names::LEDGER, 16));
        while let Some((name, record)) = entries.next(tx).await {
            let index = name.last_chunk().map(|index| u32::from_be_bytes(*index));
            let (index, entry) =
                (index.filter(|index| *index < 1 << 24).zip(Entry::decode(&record))).ok_or(Error::Damaged)?;
            ledger.free.extend(ledger.end..index);
            ledger.end = index + 1;
            if let Entry::Prepared { effects, .. } = &entry {
                ledger.note_size(index, effects);
            }
            match entry {
                Entry::Prepared { .. } if active(Mutant::PreparedNotRelocked) => {}
                Entry::Prepared {
                    held,
                    home,
                    slots,
                    floor,
                    ..
                } => locks.grant(
                    held.txn,
                    Lock {
                        ticket: held.ticket,
                        mode: Mode::Exclusive,
                        slots,
                        floor,
                        heard_ms: 0,
                        prepared: Some((home, index)),
                        arrival: 0,
                        round: 0,
                        node: 0,
                    },
                ),
                Entry::Decided { txn, others } => {
                    let told_ms = 0;
                    ledger.decisions.insert(txn, Decision { index, others, told_ms });
                }
            }
        }
        Ok(ledger)
    }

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
    pub(crate) fn untold(&mut self, now_ms: u64) -> impl Iterator<Item = Errand> {
        let old = (self.decisions.iter_mut()).filter(move |(_, decision)| decision.told_ms + ASK_MS <= now_ms);
        old.map(move |(&txn, decision)| {
            decision.told_ms = now_ms;
            let others = decision.others.clone();
            Errand::Tell { txn, others }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::database::memory::Memory;
    use crate::fuzzing::group;
    use crate::model::limits::JobLimits;
    use crate::model::slots::SlotRange;
    use crate::participant::checkpoints::Alignment;
    use crate::protocol::requests::{Reply, Request};
    use crate::tests::groups::{ask, lock};

    /// Locks slot 0, lets something happen, and prepares more than half of what a job may write.
    fn prepare_large(group: &mut Memory, meanwhile: impl FnOnce(&mut Memory)) -> Reply {
        let held = lock(group, SlotRange { first: 0, end: 1 });
        meanwhile(group);
        let (name, record) = (
            names::at_slot(b"\0\x01E", 0),
            vec![0; JobLimits::LARGE.writes_bytes / 2],
        );
        let effects = Effects {
            writes: vec![(name, Some(record.into()))],
            ..Effects::default()
        };
        ask(group, Request::Prepare { held, home: 2, effects })
    }

    fn turn_feed_on(group: &mut Memory) -> bool {
        let alignment = Alignment {
            kept_ms: 1_000,
            revision_min: 0,
            checkpoint: None,
        };
        matches!(ask(group, Request::Align(alignment)), Reply::Standing(_))
    }

    #[test]
    fn a_share_that_no_entry_could_hold_twice_never_meets_the_feed() {
        let mut one = group(SlotRange::ALL);
        assert_eq!(prepare_large(&mut one, |_| {}), Reply::Done);
        assert!(!turn_feed_on(&mut one));
        one.change_leader();
        assert!(!turn_feed_on(&mut one));
        let (txn, is_committed) = (1, true);
        ask(&mut one, Request::End { txn, is_committed });
        assert_eq!(prepare_large(&mut one, |one| assert!(turn_feed_on(one))), Reply::Lost);
    }
}
