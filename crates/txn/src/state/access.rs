//! Which records a job may touch. A job within one group takes no lock: it ends before an operation whose slot is
//! locked or foreign. A transaction ends the same way at a slot that it has not locked.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::model::error::{Error, Result};
use crate::model::job::Job;
use crate::model::names::{self, Home, Name};
use crate::model::page::Range;
use crate::model::slots::{SLOTS, SlotRange};
use crate::mutants::{Mutant, active};
use crate::participant::shared_records::is_shared;
use crate::protocol::requests::{decode, encode};
use crate::state::group::Group;
use crate::state::group::locks::Mode;
use crate::state::held_locks::Granted;
use crate::state::leader::State;
use crate::tx::Tx;

/// A listing that has found too few keys in the slots that it has locked asks for at least so many times as many.
const WIDENING_MIN: u64 = 16;

/// Where a database runs its jobs.
#[derive(Default)]
pub(crate) enum Scope {
    /// In a whole bucket.
    #[default]
    Whole,
    Group(Box<Group>),
    /// At a coordinator, for one attempt of one job.
    Transaction(Box<Granted>),
}

/// What a job lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Need {
    Slot(u16),
    /// A look at all groups, which need not show one moment.
    Survey,
    /// Locks on all slots.
    Bucket,
    /// The same, and all groups at one revision.
    Alignment,
    /// Locks on a range. A group says this only with `Moment::has_split_recovery`.
    Range(SlotRange),
}

/// A group's answer to a job that it can't run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Redirect {
    pub need: Need,
    /// The group has no slot from this one on.
    pub end: u16,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Obstacle {
    /// [`SLOTS`] while the group serves none.
    Locked(u16),
    Needs(Need),
}

impl Redirect {
    pub fn to_bytes(self) -> Bytes {
        encode(&self)
    }

    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        decode(bytes).filter(|redirect: &Self| match redirect.need {
            Need::Slot(slot) => slot < SLOTS,
            Need::Range(range) => range.is_sound(),
            Need::Survey | Need::Bucket | Need::Alignment => true,
        })
    }
}

impl Scope {
    #[inline]
    pub(crate) fn granted(&self) -> Option<&Granted> {
        let Self::Transaction(granted) = self else { return None };
        Some(granted)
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

    fn obstacle_at(&self, slot: u16, mode: Mode) -> Option<Obstacle> {
        let passes = active(match mode {
            Mode::Exclusive => Mutant::WritePassesLock,
            _ => Mutant::ReadPassesLock,
        });
        match self {
            Self::Group(group) if group.slots().contains(slot) => {
                (group.locks.bars(slot, mode) && !passes).then_some(Obstacle::Locked(slot))
            }
            Self::Transaction(granted) if granted.grant_of(slot).is_some() => None,
            Self::Group(_) | Self::Transaction(_) => Some(Obstacle::Needs(Need::Slot(slot))),
            Self::Whole => None,
        }
    }

    fn has_bucket(&self, need: Need) -> bool {
        match self {
            Self::Whole => true,
            Self::Group(group) => group.is_alone(),
            Self::Transaction(granted) => granted.meets(need),
        }
    }
}

impl State {
    fn note_obstacle(&mut self, obstacle: Option<Obstacle>) -> bool {
        let obstacle = obstacle.filter(|_| !self.draft.is_unchecked);
        self.draft.obstacle = self.draft.obstacle.or(obstacle);
        self.draft.obstacle.is_none()
    }

    fn check_bucket(&mut self, need: Need) -> Result<()> {
        let obstacle = (!self.scope.has_bucket(need)).then_some(Obstacle::Needs(need));
        self.note_obstacle(obstacle).then_some(()).ok_or(Error::OutOfReach)
    }

    /// A new group runs no client's job before it has its slots, nor a rescued one before it has heard the others.
    pub(crate) fn check_serving(&mut self) -> Result<()> {
        let obstacle = (self.awaits_slots() || self.awaits_reconciling()).then_some(Obstacle::Locked(SLOTS));
        let obstacle = obstacle.or(self.is_unaligned().then_some(Obstacle::Needs(Need::Alignment)));
        self.note_obstacle(obstacle).then_some(()).ok_or(Error::OutOfReach)
    }

    /// False if the job must end.
    pub(crate) fn check_read(&mut self, name: &[u8]) -> bool {
        self.note_obstacle(match (names::home_of(name), &self.scope) {
            (Home::Slot(slot), scope) => scope.obstacle_at(slot, Mode::Shared),
            // A transaction that changes it in all groups has locked all slots. A cached script may arrive at any time.
            (Home::Everywhere, Scope::Group(group)) => {
                group.is_all_locked().then_some(Obstacle::Locked(group.slots().first))
            }
            (Home::Everywhere | Home::Group, _) => None,
        })
    }

    pub(crate) fn check_write(&mut self, name: &[u8]) {
        match names::home_of(name) {
            Home::Slot(slot) => {
                let obstacle = self.scope.obstacle_at(slot, Mode::Exclusive);
                self.note_obstacle(obstacle.or_else(|| self.claim_against(slot, name)));
            }
            Home::Everywhere => {
                let is_allowed = self.check_bucket(Need::Bucket).is_ok();
                // What the sweep writes there is the group's own progress.
                if is_allowed && !self.draft.is_unchecked && is_shared(name) {
                    self.stamp();
                }
            }
            Home::Group => {}
        }
    }

    /// Ends a range that spans several slots where the job's slots end. Answers that name, if the range went further.
    pub(crate) fn cut_to_reach(&mut self, range: &mut Range) -> Option<Name> {
        if !self.root.is_split || self.draft.is_unchecked {
            return None;
        }
        let Home::Slot(first) = names::home_of(&range.start) else {
            self.check_read(&range.start);
            return None;
        };
        let (is_of_heads, is_of_keys) = (names::is_head(&range.start), names::generation_of(&range.start) > 0);
        let is_by_place = is_of_heads || !(is_of_keys || range.start.starts_with(b"\0\0L"));
        let goes_beyond = |slot: u16| slot < SLOTS && names::at_slot(&range.start, slot) < range.end;
        let is_wide = is_by_place && goes_beyond(first + 1);
        // A long walk would always meet some lock, unless it queues for them all.
        let is_walk = is_of_heads && std::mem::replace(&mut self.draft.has_scanned_heads, true);
        let obstacle = self.scope.obstacle_at(first, Mode::Shared).map(|other| match other {
            _ if is_walk => Obstacle::Needs(Need::Bucket),
            _ if is_wide && !is_of_heads => Obstacle::Needs(Need::Survey),
            other => other,
        });
        if !self.note_obstacle(obstacle) || !is_wide {
            return None;
        }
        let end = self.scope.readable_end(first)?;
        range.end = goes_beyond(end).then(|| names::at_slot(&range.start, end))?;
        Some(range.end.clone())
    }
}

impl Tx {
    /// True in a bucket that may have several groups.
    #[inline]
    pub fn is_split(&self) -> bool {
        self.state().root.is_split
    }

    /// True if the job runs at a coordinator, and not at a group's leader.
    pub fn is_coordinated(&self) -> bool {
        self.state().scope.granted().is_some()
    }

    pub(crate) fn need_bucket(&self) -> Result<()> {
        self.state().check_bucket(Need::Bucket)
    }

    /// For an operation that looks at all keys. In a split bucket an error ends the job, and it runs again.
    pub fn need_survey(&self) -> Result<()> {
        let need = if self.is_nested() { Need::Bucket } else { Need::Survey };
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
            Scope::Group(_) if !state.moment.has_split_recovery => return Ok(false),
            Scope::Group(_) if is_nested => Need::Slot(done.end),
            Scope::Group(_) => Need::Survey,
            Scope::Transaction(granted) if granted.grant_of(done.end).is_some() => return Ok(true),
            Scope::Transaction(_) => {
                let factor = WIDENING_MIN.max(2 * u64::from(wanted) / (u64::from(seen) + 1));
                let end = (u64::from(done.first) + factor * u64::from(done.len())).min(SLOTS.into()) as u16;
                Need::Range(SlotRange { end, ..done })
            }
        };
        let may_go_on = state.note_obstacle(Some(Obstacle::Needs(need)));
        may_go_on.then_some(true).ok_or(Error::OutOfReach)
    }

    /// True if the job looks at all groups without holding up any. It can't delete the expired keys that it meets.
    pub fn is_passing(&self) -> bool {
        (self.state().scope.granted()).is_some_and(|granted| granted.mode == Mode::Passing)
    }

    /// Makes sure that all later changes of any key have revisions above [`Tx::last_revision`].
    pub(crate) fn align_revisions(&self) -> Result<()> {
        self.state().check_bucket(Need::Alignment)
    }

    /// False if the expiry sweep must leave this record and its key alone for now: its slot is locked, or has left.
    pub fn may_clean(&self, name: &[u8]) -> bool {
        let state = self.state();
        let Some(group) = state.scope.group() else { return true };
        let (slot, mode) = match names::home_of(name) {
            Home::Slot(slot) => (slot, Mode::Exclusive),
            // A transaction that writes it has locked the last slot, and so has a split that copies it.
            Home::Everywhere => (group.slots().end - 1, Mode::Shared),
            Home::Group => return true,
        };
        group.slots().contains(slot) && (!group.locks.bars(slot, mode) || active(Mutant::SweepPassesLock))
    }

    /// True if the job can read and write records in this slot without ending.
    pub fn can_reach(&self, slot: u16) -> bool {
        self.state().scope.obstacle_at(slot, Mode::Exclusive).is_none()
    }

    /// The group's slots, or the first range that the transaction has locked.
    pub fn slots(&self) -> SlotRange {
        match &self.state().scope {
            Scope::Whole => SlotRange::ALL,
            Scope::Group(group) => group.slots(),
            Scope::Transaction(granted) => granted.grants[0].1.slots.ranges()[0],
        }
    }

    /// The time of the group that has this slot. A transaction runs in the latest of its groups' times.
    pub fn time_ms_at(&self, slot: u16) -> u64 {
        let state = self.state();
        let grant = state.scope.granted().and_then(|granted| granted.grant_of(slot));
        grant.map_or(state.moment.time_ms, |grant| grant.time_ms)
    }

    /// For the sweep: see [`Done::jobs`](crate::model::step::Done::jobs).
    pub fn run_apart(&self, job: Job) {
        self.state().draft.jobs.push(job);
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
            Scope::Transaction(granted) => granted.grants.iter().any(|(_, grant)| grant.is_behind),
        }
    }

    /// What to add to a ttl that goes to another slot, so that it can't end early: groups tell their times at different
    /// moments.
    pub fn time_slack_ms(&self) -> u64 {
        self.state().scope.granted().map_or(0, |granted| granted.slack_ms)
    }

    /// The lowest name in [`names::TIMED_KEYS`] that a transaction or a split has brought since the last call.
    pub fn take_lowest_timed_key(&self) -> Option<Name> {
        self.state().scope.group_mut()?.lowest_timed_key.take()
    }
}
