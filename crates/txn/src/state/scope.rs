//! Where a job runs: in an unsplit bucket, at the leader of one group, or at a transaction's coordinator.

use crate::model::redirect::{Need, Obstacle};
use crate::model::slots::{SLOTS, SlotRange};
use crate::mutants::{Mutant, active};
use crate::protocol::locks::LockMode;
use crate::state::group::Group;
use crate::state::held_locks::HeldLocks;

/// Where a database runs its jobs.
#[derive(Default)]
pub(crate) enum Scope {
    /// In an unsplit bucket.
    #[default]
    Unsplit,
    /// At the leader of one group of a split bucket.
    Group(Box<Group>),
    /// At a coordinator, for one attempt of one job.
    Transaction(Box<HeldLocks>),
}

impl Scope {
    #[inline]
    pub(crate) fn held_locks(&self) -> Option<&HeldLocks> {
        let Self::Transaction(locks) = self else { return None };
        Some(locks)
    }

    #[inline]
    pub(crate) fn group(&self) -> Option<&Group> {
        let Self::Group(group) = self else { return None };
        Some(group)
    }

    #[inline]
    pub(crate) fn group_mut(&mut self) -> Option<&mut Group> {
        let Self::Group(group) = self else { return None };
        Some(group)
    }

    /// True at the leader of a bucket's only group.
    pub(crate) fn has_all_slots(&self) -> bool {
        match self {
            Self::Unsplit => true,
            Self::Group(group) => group.slots() == SlotRange::ALL,
            Self::Transaction(_) => false,
        }
    }

    pub(crate) fn obstacle_at(&self, slot: u16, mode: LockMode) -> Option<Obstacle> {
        let passes = active(match mode {
            LockMode::Exclusive => Mutant::WritePassesLock,
            _ => Mutant::ReadPassesLock,
        });
        match self {
            Self::Group(group) if group.slots().contains(slot) => {
                (group.locks.bars(slot, mode) && !passes).then_some(Obstacle::Locked(slot))
            }
            Self::Transaction(locks) if locks.grant_of(slot).is_some() => None,
            Self::Group(_) | Self::Transaction(_) => Some(Obstacle::Needs(Need::Slot(slot))),
            Self::Unsplit => None,
        }
    }

    pub(crate) fn has_bucket(&self, need: Need) -> bool {
        match self {
            Self::Unsplit => true,
            Self::Group(group) => group.is_alone(),
            Self::Transaction(locks) => locks.meets(need),
        }
    }

    /// The first slot from `first` on that a scan can't read. `None` if a transaction has not locked `first`.
    pub(crate) fn readable_end(&self, first: u16) -> Option<u16> {
        Some(match self {
            Self::Group(group) if active(Mutant::ScanPassesGroup) => group.locks.first_barred(first, SLOTS),
            Self::Group(group) => group.locks.first_barred(first, group.slots().end),
            Self::Transaction(locks) => locks.grant_of(first)?.slots.around(first)?.end,
            Self::Unsplit => SLOTS,
        })
    }
}
