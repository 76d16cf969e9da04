//! What a job does at the edge of its [scope](super::scope), so that it needs no locks on all slots.

use crate::model::error::{Error, Result};
use crate::model::head::Head;
use crate::model::job::Job;
use crate::model::names::{self, Name, Owner};
use crate::model::redirect::{Need, Obstacle};
use crate::model::slots::{SLOTS, SlotRange, slot_of};
use crate::mutants::{Mutant, active};
use crate::protocol::locks::LockMode;
use crate::state::group::Group;
use crate::state::scope::Scope;
use crate::tx::Tx;

/// A listing that has found too few keys in the slots that it has locked asks for at least so many times as many.
const WIDENING_MIN: u64 = 16;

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
        self.state().write_set.obstacle.get_or_insert(Obstacle::Needs(need));
        Err(Error::OutOfReach)
    }

    /// True if a key has expired, but [the job](Self::is_passing) can't delete it. A listing leaves it out.
    pub fn hides(&self, head: &Head) -> bool {
        let time_ms = self.context().time_ms;
        self.is_passing() && head.is_expired(time_ms) && time_ms >= self.state().root.expiry_held_until_ms
    }

    /// True in a bucket that may have several groups.
    #[inline]
    pub fn is_split(&self) -> bool {
        self.state().root.is_split
    }

    /// True if the job runs at a coordinator, and not at a group's leader.
    pub fn is_coordinated(&self) -> bool {
        self.state().scope.held_locks().is_some()
    }

    pub(crate) fn need_bucket(&self) -> Result<()> {
        self.state().check_bucket(Need::Bucket)
    }

    /// For an operation that looks at all keys. In a split bucket an error ends the job, and it runs again.
    pub fn need_all_groups(&self) -> Result<()> {
        let need = if self.is_nested() {
            Need::Bucket
        } else {
            Need::AllGroups
        };
        self.state().check_bucket(need)
    }

    /// A listing has come to the end of `done`, with fewer keys than it wants. Answers whether it goes on in the next
    /// slot. An error ends the job, and it runs again with more slots.
    pub fn may_list_on(&self, done: SlotRange, seen: u32, wanted: u32) -> Result<bool> {
        let is_nested = self.is_nested();
        let mut state = self.state();
        let need = match &state.scope {
            Scope::Whole => return Ok(false),
            // At a lock, or once in a group of many pages, another call is cheaper than a transaction.
            Scope::Group(group) if done.end < group.slots().end || state.own_keys() >= wanted.into() => {
                return Ok(false);
            }
            // A coordinator of release 0.3.0 would list a single slot.
            Scope::Group(_) if !state.context.has_split_recovery => return Ok(false),
            Scope::Group(_) if is_nested => Need::Slot(done.end),
            Scope::Group(_) => Need::AllGroups,
            Scope::Transaction(locks) if locks.grant_of(done.end).is_some() => return Ok(true),
            Scope::Transaction(_) => {
                let factor = WIDENING_MIN.max(2 * u64::from(wanted) / (u64::from(seen) + 1));
                let end = (u64::from(done.first) + factor * u64::from(done.len())).min(SLOTS.into()) as u16;
                Need::Range(SlotRange { end, ..done })
            }
        };
        let may_continue = state.note_obstacle(Some(Obstacle::Needs(need)));
        may_continue.then_some(true).ok_or(Error::OutOfReach)
    }

    /// True if the job looks at all groups without holding up any. It can't delete the expired keys that it meets.
    pub fn is_passing(&self) -> bool {
        (self.state().scope.held_locks()).is_some_and(|locks| locks.mode == LockMode::Passing)
    }

    /// Makes sure that all later changes of any key have revisions above [`Tx::last_revision`].
    pub(crate) fn align_revisions(&self) -> Result<()> {
        self.state().check_bucket(Need::Alignment)
    }

    /// False if the expiry sweep must leave this record and its key alone for now: its slot is locked, or has left.
    pub fn may_clean(&self, name: &[u8]) -> bool {
        let state = self.state();
        let Some(group) = state.scope.group() else { return true };
        let (slot, mode) = match names::owner_of(name) {
            Owner::Slot(slot) => (slot, LockMode::Exclusive),
            // A transaction that writes it has locked the last slot, and so has a split that copies it.
            Owner::Everywhere => (group.slots().end - 1, LockMode::Shared),
            Owner::Group => return true,
        };
        group.slots().contains(slot) && (!group.locks.bars(slot, mode) || active(Mutant::SweepPassesLock))
    }

    /// True if the job can read and write records in this slot without ending.
    pub fn can_reach(&self, slot: u16) -> bool {
        self.state().scope.obstacle_at(slot, LockMode::Exclusive).is_none()
    }

    /// The group's slots, or the first range that the transaction has locked.
    pub fn slots(&self) -> SlotRange {
        match &self.state().scope {
            Scope::Whole => SlotRange::ALL,
            Scope::Group(group) => group.slots(),
            Scope::Transaction(locks) => locks.grants[0].grant.slots.ranges()[0],
        }
    }

    /// The time of the group that has this slot. A transaction runs in the latest of its groups' times.
    pub fn time_ms_at(&self, slot: u16) -> u64 {
        let state = self.state();
        let grant = state.scope.held_locks().and_then(|locks| locks.grant_of(slot));
        grant.map_or(state.context.time_ms, |grant| grant.time_ms)
    }

    /// For the sweep: see [`Done::jobs`](crate::model::step::Done::jobs).
    pub fn run_apart(&self, job: Job) {
        self.state().write_set.jobs.push(job);
    }

    /// The group's sweep does not keep up with its writers.
    pub fn set_behind(&self, is_behind: bool) {
        if let Some(group) = self.state().scope.group_mut() {
            group.is_behind = is_behind;
        }
    }

    /// True if the sweep of one of the job's groups has said so.
    pub fn is_behind(&self) -> bool {
        match &self.state().scope {
            Scope::Whole => false,
            Scope::Group(group) => group.is_behind,
            Scope::Transaction(locks) => locks.grants.iter().any(|granted| granted.grant.is_behind),
        }
    }

    /// What to add to a ttl that goes to another slot, so that it can't end early: groups tell their times at different
    /// moments.
    pub fn time_slack_ms(&self) -> u64 {
        self.state().scope.held_locks().map_or(0, |locks| locks.slack_ms)
    }

    /// The lowest name in [`names::TIMED_KEYS`] that a transaction or a split has brought since the last call.
    pub fn take_lowest_timed_key(&self) -> Option<Name> {
        self.state().scope.group_mut()?.lowest_timed_key.take()
    }

    /// True for a record of a slot that is another group's. A group may keep those for long, so a sweep must pass them.
    pub fn has_left(&self, name: &[u8]) -> bool {
        let own = self.state().scope.group().map(Group::slots);
        own.is_some_and(|own| matches!(names::owner_of(name), Owner::Slot(slot) if !own.contains(slot)))
    }
}
