//! What a group has and serves, by its own record and the cluster's map. The record decides which slots the group has.
//! The map follows it, and overrules it only after a *rescue*, the refounding of a group that has lost its majority,
//! has lost log entries. A rescued group is *unaligned* until it is *reconciled*: until it agrees with the bucket's
//! other groups again on flushes and shared records. The *root* is the record with the group's counters.

use bytes::Bytes;

use crate::model::names;
use crate::model::slots::SlotRange;
use crate::model::write_fence::WriteFence;
use crate::mutants::{Mutant, active};
use crate::state::group::record::{RetainedCopy, UNALIGNED};
use crate::state::group::{Group, OrphanedRange};
use crate::state::leader::State;
use crate::state::scope::Scope;

impl State {
    /// Starts the steady calendar (a date that is set from the wall clock once, then follows the group's time), unless
    /// it has been started. In a group of an earlier release, whose oldest ttls may be dates, a disputed date puts that
    /// off.
    pub(crate) fn start_steady_calendar(&mut self) {
        let context = self.context;
        let serves = self.root.has_slots() && self.scope.held_locks().is_none() && !self.awaits_slots();
        if serves && (self.root.has_slot_names || !context.is_wall_clock_skewed) {
            (self.root.calendar_shift_ms).get_or_insert(context.wall_ms.wrapping_sub(context.time_ms));
        }
    }

    #[inline]
    pub(crate) fn fence(&self) -> WriteFence {
        self.root.fence.max(self.context.fence)
    }

    /// Stores a fence in the root, where later leaders find it whatever their nodes have heard.
    pub(crate) fn store_fence(&mut self, fence: WriteFence) {
        if !active(Mutant::FenceUnstored) {
            self.root.fence = self.root.fence.max(fence);
        }
    }

    /// The group's state. Panics unless the job runs at a group's leader, as the requests of coordinators do.
    pub(crate) fn group(&mut self) -> &mut Group {
        self.scope.group_mut().expect("the job runs in a group")
    }

    pub(crate) fn save_group(&mut self) {
        let record = self.group().stored.encode();
        self.write_set.write(names::GROUP, Some(record));
    }

    #[inline]
    pub(crate) fn is_newly_split(&self) -> bool {
        self.context.split.is_some() && matches!(self.scope, Scope::Unsplit)
    }

    /// Updates the group from the cluster's map, before each job.
    #[inline]
    pub(crate) fn follow_map(&mut self) {
        self.root.is_split = !matches!(self.scope, Scope::Unsplit);
        let Some(split) = self.context.split else { return };
        self.root.salt = split.salt;
        // A rescued group may have the only records of slots that have moved away. It keeps them until their new groups
        // serve.
        let keeps_slots = self.is_unaligned() && !active(Mutant::RescueDropsSlots);
        let is_rescued_leader = self.context.revision_min > 0 && !self.context.is_unlogged;
        let Some(group) = self.scope.group_mut() else {
            return;
        };
        if split.slots.is_empty() {
            return;
        }
        // The rescue has lost a split, and the group may have been reconciled before the map showed the child.
        let is_late_child = is_rescued_leader && group.slots().end > split.slots.end;
        if is_late_child && !keeps_slots {
            group.stored.aligned_min = UNALIGNED;
        }
        if group.slots().is_empty() && split.slots.first == 0 {
            group.stored.slots = SlotRange::ALL;
        }
        if group.slots().end > split.slots.end && !keeps_slots {
            group.narrow(split.slots.end);
        }
    }

    /// The slots that the cluster's map gives the group; none while the group is being split off.
    pub(crate) fn mapped_slots(&self) -> SlotRange {
        self.context.split.map(|split| split.slots).unwrap_or_default()
    }

    /// True if a rescue has lost a split of this group, or the one that made it.
    pub(crate) fn has_lost_split(&self) -> bool {
        let mapped = self.mapped_slots();
        let own = self.scope.group().map(Group::slots);
        !mapped.is_empty() && own.is_some_and(|own| own.is_empty() || own.end > mapped.end)
    }

    /// True for a new group that has no slots yet.
    #[inline]
    pub(crate) fn awaits_slots(&self) -> bool {
        self.scope.group().is_some_and(|group| group.slots().is_empty())
    }

    /// True if a rescue may have lost a flush, or a change of the shared records. The group must catch up with the
    /// others before it takes writes, which a late flush would delete.
    #[inline]
    pub(crate) fn is_unaligned(&self) -> bool {
        let aligned_min = self.scope.group().map(|group| group.stored.aligned_min);
        aligned_min.is_some_and(|aligned_min| aligned_min < self.context.revision_min || aligned_min == UNALIGNED)
    }

    pub(crate) fn is_serving(&self) -> bool {
        !self.awaits_slots() && !self.is_unaligned()
    }

    /// Returns the signal that will wake a job which has met a lock on this slot.
    pub(crate) fn await_slot(&mut self, slot: u16) -> Bytes {
        self.group().locks.signal_of(slot)
    }

    /// The root's key count, without the keys whose slots have moved to other groups.
    pub(crate) fn own_keys(&self) -> u64 {
        let orphaned = self.scope.group().map(|group| group.stored.orphaned_keys);
        let orphaned = orphaned.filter(|keys| keys.flushes == self.root.flushes);
        let retained: u64 = self.unflushed_copies().map(|retained| retained.keys).sum();
        self.root
            .keys
            .saturating_sub(orphaned.map_or(0, |keys| keys.count) + retained)
    }

    /// The copies that the group retains of slots that it has given to new groups, except those that a flush has
    /// emptied.
    pub(crate) fn unflushed_copies(&self) -> impl Iterator<Item = &RetainedCopy> {
        let all = self
            .scope
            .group()
            .into_iter()
            .flat_map(|group| &group.stored.recovery.retained);
        all.filter(|retained| retained.flushes == self.root.flushes)
    }

    /// How much of the root's size belongs to slots that have moved away. `None` while the leader deletes an orphaned
    /// range whose size it does not know, because it has not released that range itself.
    pub(crate) fn foreign_bytes(&self) -> Option<u64> {
        let orphaned_bytes = match self.scope.group().filter(|group| group.stored.has_orphaned_range) {
            Some(group) => {
                let OrphanedRange { bytes, flushes } = group.orphaned_range?;
                if flushes == self.root.flushes { bytes } else { 0 }
            }
            None => 0,
        };
        Some(orphaned_bytes + self.retained_bytes())
    }

    pub(crate) fn retained_bytes(&self) -> u64 {
        self.unflushed_copies().map(|retained| retained.bytes).sum()
    }

    /// The last revision that the group has *closed*: no further change will get this revision or a lower one.
    pub(crate) fn closed(&mut self) -> u64 {
        let locked = self.group().locks.floor();
        if active(Mutant::ClosedIgnoresLocks) {
            return self.root.revision;
        }
        self.root.revision.min(locked)
    }
}
