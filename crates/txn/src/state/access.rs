//! Checks which records a job may touch in a split bucket. A job within one group takes no lock: it ends before an
//! operation whose slot is locked or belongs to another group. A transaction ends the same way at a slot that it has
//! not locked.

use bytes::Bytes;

use crate::model::error::{Error, Result};
use crate::model::names::{self, Name, Owner};
use crate::model::page::Range;
use crate::model::redirect::{Need, Obstacle};
use crate::model::slots::SLOTS;
use crate::model::transfer::is_shared;
use crate::protocol::locks::LockMode;
use crate::state::leader::State;
use crate::state::scope::Scope;

impl State {
    pub(crate) fn record_obstacle(&mut self, obstacle: Option<Obstacle>) -> bool {
        let obstacle = if self.write_set.access.is_unchecked {
            None
        } else {
            obstacle
        };
        self.write_set.access.obstacle = self.write_set.access.obstacle.or(obstacle);
        self.write_set.access.obstacle.is_none()
    }

    pub(crate) fn check_bucket(&mut self, need: Need) -> Result<()> {
        let obstacle = (!self.scope.has_bucket(need)).then_some(Obstacle::Needs(need));
        let may_continue = self.record_obstacle(obstacle);
        if may_continue { Ok(()) } else { Err(Error::OutOfReach) }
    }

    /// Fails unless the group serves clients. A new group does not before it has its slots, nor a rescued one
    /// (refounded after losing its majority) before it is reconciled with the others.
    pub(crate) fn check_serving(&mut self) -> Result<()> {
        let obstacle = (!self.is_serving()).then_some(Obstacle::Locked(SLOTS));
        let may_continue = self.record_obstacle(obstacle);
        if may_continue { Ok(()) } else { Err(Error::OutOfReach) }
    }

    /// Checks that the job may read this record. False if the job must end.
    pub(crate) fn check_read(&mut self, name: &[u8]) -> bool {
        self.record_obstacle(match (names::owner_of(name), &self.scope) {
            (Owner::Slot(slot), scope) => scope.obstacle_at(slot, LockMode::Shared),
            // A transaction that changes a shared record has locked all slots. A cached script may arrive at any time.
            (Owner::Everywhere, Scope::Group(group)) => {
                group.is_all_locked().then_some(Obstacle::Locked(group.slots().first))
            }
            (Owner::Everywhere | Owner::Group, _) => None,
        })
    }

    pub(crate) fn check_write(&mut self, name: &[u8]) {
        match names::owner_of(name) {
            Owner::Slot(slot) => {
                let obstacle = self.scope.obstacle_at(slot, LockMode::Exclusive);
                self.record_obstacle(obstacle.or_else(|| self.claim_against(slot, name)));
            }
            Owner::Everywhere => {
                let is_allowed = self.check_bucket(Need::Bucket).is_ok();
                // What the sweep writes in the shared spaces is the group's own progress, which does not count as a
                // change of the shared records.
                if is_allowed && !self.write_set.access.is_unchecked && is_shared(name) {
                    self.stamp();
                }
            }
            Owner::Group => {}
        }
    }

    /// Cuts a range that spans several slots at the first slot that the job can't read. Returns the new end, if it has
    /// cut the range.
    pub(crate) fn cut_to_reach(&mut self, range: &mut Range) -> Option<Name> {
        if !self.root.is_split || self.write_set.access.is_unchecked {
            return None;
        }
        let Owner::Slot(first) = names::owner_of(&range.start) else {
            self.check_read(&range.start);
            return None;
        };
        let is_of_heads = names::is_head(&range.start);
        let is_of_keys = names::generation_of(&range.start) > 0;
        let is_by_place = is_of_heads || !(is_of_keys || range.start.starts_with(b"\0\0L"));
        let goes_beyond = |slot: u16| slot < SLOTS && names::at_slot(&range.start, slot) < range.end;
        let is_wide = is_by_place && goes_beyond(first + 1);
        // A long scan of keys would always meet some lock, so after its first page it queues for all slots.
        let is_walk = is_of_heads && std::mem::replace(&mut self.write_set.access.has_scanned_heads, true);
        let obstacle = self
            .scope
            .obstacle_at(first, LockMode::Shared)
            .map(|other| match other {
                _ if is_walk => Obstacle::Needs(Need::Bucket),
                _ if is_wide && !is_of_heads => Obstacle::Needs(Need::AllGroups),
                other => other,
            });
        if !self.record_obstacle(obstacle) || !is_wide {
            return None;
        }
        let end = self.scope.readable_end(first)?;
        range.end = goes_beyond(end).then(|| names::at_slot(&range.start, end))?;
        Some(range.end.clone())
    }

    /// Updates the *stamp*, the revision of the last change of a record that all groups share, because the job changes
    /// such a record. After a rescue the stamps tell which groups have the newest ones.
    pub(crate) fn stamp(&mut self) {
        let stamp = Bytes::copy_from_slice(&self.revision().to_be_bytes());
        self.write_set.write(names::STAMP, Some(stamp));
    }
}
