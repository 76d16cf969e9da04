//! Loads a group's state at the start of a leader's term: its own record, and its prepared transactions.

use crate::model::error::{Error, Result};
use crate::model::names;
use crate::model::slots::SlotRange;
use crate::mutants::{Mutant, active};
use crate::protocol::locks::LockMode;
use crate::state::group::Group;
use crate::state::group::locks::{Lock, LockTable, Prepared};
use crate::state::group::prepared::{Decision, PreparedTransactions, TxnRecord};
use crate::state::group::record::GroupRecord;
use crate::state::scope::Scope;
use crate::tx::Tx;
use crate::tx::walk::Walk;

/// Reads the group's records, once in a term and before any job. A bucket that turns out to be unsplit has none.
pub(crate) async fn open(tx: &Tx) -> Result<()> {
    let stored = match tx.get(&names::GROUP).await {
        Some(record) => GroupRecord::decode(&record),
        None if tx.context().split.is_none() => return Ok(()),
        None => Some(GroupRecord::default()),
    };
    let is_valid = |stored: &GroupRecord| stored.slots.is_valid() || stored.slots == SlotRange::default();
    let mut group = Group {
        stored: stored.filter(is_valid).ok_or(Error::Damaged)?,
        ..Group::default()
    };
    // Stale reads ignore slot locks, so the locks of prepared transactions need not be restored for them.
    if !tx.context().is_unlogged {
        group.prepared_txns = PreparedTransactions::read(tx, &mut group.locks).await?;
    }
    tx.state().scope = Scope::Group(Box::new(group));
    Ok(())
}

impl PreparedTransactions {
    /// Reads the stored transactions, and locks the slots of the prepared ones again.
    pub(crate) async fn read(tx: &Tx, locks: &mut LockTable) -> Result<Self> {
        let mut prepared_txns = Self::default();
        let mut entries = Walk::under(names::TXN_RECORDS, 16);
        while let Some((name, record)) = entries.next(tx).await {
            let index = name.last_chunk().map(|index| u32::from_be_bytes(*index));
            let (index, entry) =
                (index.filter(|index| *index < 1 << 24).zip(TxnRecord::decode(&record))).ok_or(Error::Damaged)?;
            prepared_txns.free.extend(prepared_txns.end..index);
            prepared_txns.end = index + 1;
            if let TxnRecord::Prepared { effects, .. } = &entry {
                prepared_txns.remember_size(index, effects);
            }
            match entry {
                TxnRecord::Prepared { .. } if active(Mutant::PreparedNotRelocked) => {}
                TxnRecord::Prepared {
                    held,
                    primary,
                    slots,
                    floor,
                    ..
                } => locks.grant(
                    held.txn,
                    Lock {
                        ticket: held.ticket,
                        mode: LockMode::Exclusive,
                        slots,
                        floor,
                        heard_ms: 0,
                        prepared: Some(Prepared { primary, index }),
                        arrival: 0,
                        round: 0,
                        node: 0,
                    },
                ),
                TxnRecord::Decided { txn, others } => {
                    let told_ms = 0;
                    prepared_txns.decisions.insert(txn, Decision { index, others, told_ms });
                }
            }
        }
        Ok(prepared_txns)
    }
}
