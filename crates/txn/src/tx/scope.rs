//! What a job can ask about its [`Scope`]: which slots it may use, and how it gets more. With these a job avoids
//! locking all slots.

use crate::model::error::{Error, Result};
use crate::model::head::Head;
use crate::model::job::Job;
use crate::model::names::{self, Name, Owner};
use crate::model::redirect::{Need, Obstacle};
use crate::model::root::Guarantee;
use crate::model::slots::{SLOTS, SlotRange, slot_of};
use crate::mutants::{Mutant, active};
use crate::protocol::locks::LockMode;
use crate::state::group::Group;
use crate::state::scope::Scope;
use crate::tx::Tx;

/// A listing that has found too few keys in its locked slots asks for at least this many times as many slots.
const WIDENING_MIN: u64 = 16;

impl Tx {
    /// True if the job runs in a group that [is alone](Group::is_alone).
    pub(crate) fn is_alone(&self) -> bool {
        self.state().scope.group().is_some_and(Group::is_alone)
    }

    /// Makes sure that the job runs at a coordinator. At a group's leader the error ends the job, and it runs again as
    /// a transaction that locks the slot of `key`.
    pub(crate) fn need_coordinator(&self, key: Option<&[u8]>) -> Result<()> {
        if self.is_coordinated() {
            return Ok(());
        }
        let own = self.slots();
        // Jobs without keys take a random slot, so that they don't all queue for the same lock.
        let first = key.map_or_else(|| own.first + self.random() as u16 % own.len().max(1), slot_of);
        let need = Need::Range(SlotRange { first, end: first + 1 });
        self.state()
            .write_set
            .access
            .obstacle
            .get_or_insert(Obstacle::Needs(need));
        Err(Error::OutOfReach)
    }

    /// True if a key has expired, but the job has only [passing locks](Self::is_passing) and can't delete it. A listing
    /// leaves the key out.
    pub fn hides(&self, head: &Head) -> bool {
        let time_ms = self.context().time_ms;
        self.is_passing() && head.is_expired(time_ms) && time_ms >= self.state().root.expiry_held_until_ms
    }

    /// True in a bucket that may have several groups.
    #[inline]
    pub fn is_split(&self) -> bool {
        self.state().root.is_split
    }

    /// True if the names of a key's records begin with its slot: in a split bucket, and in one that can be split later.
    #[inline]
    pub fn has_slots(&self) -> bool {
        self.state().root.has_slots()
    }

    /// Records that a client relies on this guarantee, so that the bucket does not split unasked.
    pub fn rely_on(&self, guarantee: Guarantee) {
        let state = &mut *self.state();
        // A full disk may not take the log entry, and reads would wait behind that.
        let is_recorded = !state.context.is_full && !active(Mutant::GuaranteeUnrecorded);
        if is_recorded && state.context.keeps_guarantees() && state.scope.has_all_slots() {
            state.root.guarantees |= guarantee as u8;
        }
    }

    /// True if the job runs at a coordinator, and not at a group's leader.
    pub fn is_coordinated(&self) -> bool {
        self.state().scope.held_locks().is_some()
    }

    pub(crate) fn need_bucket(&self) -> Result<()> {
        self.state().check_bucket(Need::Bucket)
    }

    /// Call this before an operation that reads all keys, but needs no consistent snapshot. In a split bucket an error
    /// ends the job, and it runs again with access to all groups.
    pub fn need_all_groups(&self) -> Result<()> {
        let need = if self.is_nested() {
            Need::Bucket
        } else {
            Need::AllGroups
        };
        self.state().check_bucket(need)
    }

    /// Like [`Self::need_all_groups`], for an operation that sees one moment in a bucket of one group. It still does
    /// after splits that nobody has asked for.
    pub fn need_all_keys(&self) -> Result<()> {
        if self.context().keeps_guarantees() {
            self.need_bucket()
        } else {
            self.need_all_groups()
        }
    }

    /// Call this when a listing has reached the end of `done`, having `seen` fewer keys than it `wanted`. Returns
    /// whether it continues in the next slot. An error ends the job, and it runs again with more slots.
    pub fn may_list_on(&self, done: SlotRange, seen: u32, wanted: u32) -> Result<bool> {
        let is_nested = self.is_nested();
        let mut state = self.state();
        let need = match &state.scope {
            Scope::Unsplit => return Ok(false),
            // If a lock has stopped the listing, or the group has many pages of keys, another call is cheaper than a
            // transaction.
            Scope::Group(group) if done.end < group.slots().end || state.own_keys() >= wanted.into() => {
                return Ok(false);
            }
            Scope::Group(_) if is_nested => Need::Slot(done.end),
            Scope::Group(_) => Need::AllGroups,
            Scope::Transaction(locks) if locks.grant_of(done.end).is_some() => return Ok(true),
            Scope::Transaction(_) => {
                let factor = WIDENING_MIN.max(2 * u64::from(wanted) / (u64::from(seen) + 1));
                let end = (u64::from(done.first) + factor * u64::from(done.len())).min(SLOTS.into()) as u16;
                Need::Range(SlotRange { end, ..done })
            }
        };
        let may_continue = state.record_obstacle(Some(Obstacle::Needs(need)));
        may_continue.then_some(true).ok_or(Error::OutOfReach)
    }

    /// True if the job has only passing locks: it reads groups without blocking their writers. It can't delete the
    /// expired keys that it meets.
    pub fn is_passing(&self) -> bool {
        (self.state().scope.held_locks()).is_some_and(|locks| locks.mode == LockMode::Passing)
    }

    /// Makes sure that all later changes of any key have revisions above [`Tx::last_revision`].
    pub(crate) fn align_revisions(&self) -> Result<()> {
        self.state().check_bucket(Need::Alignment)
    }

    /// False if the expiry sweep must leave this record and its key alone for now: its slot is locked, or has moved
    /// away.
    pub fn may_clean(&self, name: &[u8]) -> bool {
        let state = self.state();
        let Some(group) = state.scope.group() else { return true };
        let (slot, mode) = match names::owner_of(name) {
            Owner::Slot(slot) => (slot, LockMode::Exclusive),
            // A transaction that writes a shared record has locked the last slot, and so has a split that copies it.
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
            Scope::Unsplit => SlotRange::ALL,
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

    /// The [`Tx::revision_min`] of the group that has this slot.
    pub fn revision_min_at(&self, slot: u16) -> u64 {
        let state = self.state();
        let grant = state.scope.held_locks().and_then(|locks| locks.grant_of(slot));
        grant.map_or(state.revision_min(), |grant| grant.revision_min)
    }

    /// Lets the sweep ask its node to run a job that may need other groups; see [`Done::jobs`](crate::Done::jobs).
    pub fn run_apart(&self, job: Job) {
        self.state().write_set.jobs.push(job);
    }

    /// Records whether the group's sweep fails to keep up with its writers.
    pub fn set_behind(&self, is_behind: bool) {
        if let Some(group) = self.state().scope.group_mut() {
            group.is_behind = is_behind;
        }
    }

    /// True if the sweep of one of the job's groups [is behind](Self::set_behind).
    pub fn is_behind(&self) -> bool {
        match &self.state().scope {
            Scope::Unsplit => false,
            Scope::Group(group) => group.is_behind,
            Scope::Transaction(locks) => locks.grants.iter().any(|granted| granted.grant.is_behind),
        }
    }

    /// What to add to a ttl that moves to another slot, so that it can't end early: the groups have reported their
    /// times at different instants.
    pub fn time_slack_ms(&self) -> u64 {
        self.state().scope.held_locks().map_or(0, |locks| locks.slack_ms)
    }

    /// The lowest name in [`names::TIMED_KEYS`] that a transaction or a split has brought since the last call.
    pub fn take_lowest_timed_key(&self) -> Option<Name> {
        self.state().scope.group_mut()?.lowest_timed_key.take()
    }

    /// True for a record whose slot belongs to another group. A parent may retain such records for long, so a sweep
    /// must skip them.
    pub fn has_left(&self, name: &[u8]) -> bool {
        let own = self.state().scope.group().map(Group::slots);
        own.is_some_and(|own| matches!(names::owner_of(name), Owner::Slot(slot) if !own.contains(slot)))
    }
}
