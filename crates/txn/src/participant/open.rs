//! Loads a group's state at the start of a leader's term: its own record, and its prepared transactions.

use crate::model::error::{Error, Result};
use crate::model::names;
use crate::model::slots::SlotRange;
use crate::mutants::{Mutant, active};
use crate::protocol::locks::Mode;
use crate::state::group::Group;
use crate::state::group::locks::{Lock, Locks};
use crate::state::group::prepared::{Decision, Entry, Ledger};
use crate::state::group::record::Stored;
use crate::state::scope::Scope;
use crate::tx::Tx;
use crate::tx::walk::Walk;

/// Reads the group's records, once in a term and before any job. A bucket that turns out to be whole has none.
pub(crate) async fn open(tx: &Tx) -> Result<()> {
    let stored = match tx.get(&names::GROUP).await {
        Some(record) => Stored::decode(&record),
        None if tx.moment().split.is_none() => return Ok(()),
        None => Some(Stored::default()),
    };
    let is_sound = |stored: &Stored| stored.slots.is_sound() || stored.slots == SlotRange::default();
    let mut group = Group {
        stored: stored.filter(is_sound).ok_or(Error::Damaged)?,
        ..Group::default()
    };
    // A stale read minds no lock.
    if !tx.moment().keeps_expired {
        group.ledger = Ledger::read(tx, &mut group.locks).await?;
    }
    let state = &mut *tx.state();
    state.scope = Scope::Group(Box::new(group));
    state.sweep.on_note(&names::start_of(names::NOTES));
    Ok(())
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
}
