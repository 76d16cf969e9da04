//! What a job does at the edge of its [scope](super::scope), so that it needs no locks on all slots.

use crate::model::error::{Error, Result};
use crate::model::head::Head;
use crate::model::slots::{SLOTS, SlotRange, slot_of};
use crate::mutants::{Mutant, active};
use crate::state::access::{Need, Obstacle, Scope};
use crate::state::group::Group;
use crate::state::group::locks::Mode;
use crate::tx::Tx;

impl Group {
    /// True if it is its bucket's only group, and no transaction or split has a lock there.
    pub(crate) fn is_alone(&self) -> bool {
        self.slots() == SlotRange::ALL && self.locks.len() == 0
    }

    /// True if a writer may have locked all its slots.
    pub(crate) fn is_all_locked(&self) -> bool {
        let ends = [self.slots().first, self.slots().end.saturating_sub(1)];
        ends.iter().all(|slot| self.locks.bars(*slot, Mode::Shared))
    }
}

impl Scope {
    /// The first slot from `first` on that a walk can't go on in. `None` if a transaction lacks `first`.
    pub(crate) fn readable_end(&self, first: u16) -> Option<u16> {
        Some(match self {
            Self::Group(group) if active(Mutant::ScanPassesGroup) => group.locks.first_barred(first, SLOTS),
            Self::Group(group) => group.locks.first_barred(first, group.slots().end),
            Self::Transaction(granted) => granted.grant_of(first)?.slots.around(first)?.end,
            Self::Whole => SLOTS,
        })
    }
}

impl Tx {
    /// True if the job runs in a group that [is alone](Group::is_alone).
    pub(crate) fn is_alone(&self) -> bool {
        self.state().scope.group().is_some_and(Group::is_alone)
    }

    /// In a group an error ends the job. It runs again as a transaction, with a lock on the slot of a key that it uses.
    pub(crate) fn need_coordinator(&self, key: Option<&[u8]>) -> Result<()> {
        if self.is_coordinated() {
            return Ok(());
        }
        let own = self.slots();
        // Jobs without keys should not queue for one slot.
        let first = key.map_or_else(|| own.first + self.random() as u16 % own.len().max(1), slot_of);
        let need = Need::Range(SlotRange { first, end: first + 1 });
        self.state().draft.obstacle.get_or_insert(Obstacle::Needs(need));
        Err(Error::OutOfReach)
    }

    /// True if a key has expired, but [the job](Self::is_passing) can't delete it. A listing leaves it out.
    pub fn hides(&self, head: &Head) -> bool {
        let time_ms = self.moment().time_ms;
        self.is_passing() && head.is_expired(time_ms) && time_ms >= self.state().root.expiry_held_until_ms
    }
}
