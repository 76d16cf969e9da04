//! What the leader of a split bucket's group knows beside the root: its slots, locks and ledger. The group's own record
//! says which slots it has. The cluster's map follows that, and overrules it only after a rescue has lost entries.

pub(crate) mod claims;
pub(crate) mod locks;
pub(crate) mod prepared;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::coordinator::recovery::Errand;
use crate::model::error::{Error, Result};
use crate::model::limits::PAGE_RECORDS_MAX;
use crate::model::names::{self, Home, Name};
use crate::model::page::Range;
use crate::model::slots::SlotRange;
use crate::mutants::{Mutant, active};
use crate::participant::backups::Rebuild;
use crate::participant::retained_copies::Kept;
use crate::participant::split::{Copy, Handover};
use crate::protocol::requests::{decode, encode};
use crate::state::access::Scope;
use crate::state::group::claims::Claim;
use crate::state::group::locks::{LAPSE_MS, Locks};
use crate::state::group::prepared::{ASK_MS, Ledger};
use crate::state::leader::State;
use crate::tx::Tx;

const VERSION: u8 = 1;
/// A record of this version goes on with a [`Recovery`].
const VERSION_WITH_RECOVERY: u8 = 2;
/// In [`Stored::aligned_min`]: the group is unaligned, whether it was rescued itself or not.
pub(crate) const UNALIGNED: u64 = u64::MAX;

#[derive(Default)]
pub(crate) struct Group {
    pub stored: Stored,
    pub locks: Locks,
    pub ledger: Ledger,
    pub errands: Vec<Errand>,
    /// See [`Tx::set_behind`].
    pub is_behind: bool,
    /// See [`Database::set_replicated`](crate::database::Database::set_replicated).
    pub is_replicated: bool,
    /// The slots that it copies to a new group.
    pub copy: Option<Copy>,
    pub rebuild: Rebuild,
    pub lowest_timed_key: Option<Name>,
    /// No leftover lies below this name.
    leftovers_from: Name,
    /// While it has leftovers: their size, if this leader knows it.
    pub leftovers: Option<Leftovers>,
}

/// The size of the records that are yet to be deleted, of slots that have left.
#[derive(Clone, Copy)]
pub(crate) struct Leftovers {
    pub bytes: u64,
    /// How many flushes the group has had. After the next one the records count no longer.
    pub flushes: u64,
}

/// The record [`names::GROUP`], after its version.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Stored {
    /// Empty in a new group.
    pub slots: SlotRange,
    /// In a new group: the attempt at its split whose records it has.
    pub attempt: u64,
    /// Its last split, for a new group that has yet to hear of it.
    pub handover: Option<Handover>,
    /// It has records to delete, of slots that have left.
    pub has_leftovers: bool,
    /// How many of the root's keys are such, and after how many flushes that was so.
    pub left_keys: (u64, u64),
    /// The lowest revision of its last rescue, once the groups have been reconciled after that.
    pub aligned_min: u64,
    #[serde(skip)]
    pub recovery: Recovery,
}

/// What lets a split outlast a rescue. It stays empty until all members can read it.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Recovery {
    /// Their slots don't overlap.
    pub kept: Vec<Kept>,
    /// In a new group: the lowest revision of its last rescue when `attempt` began.
    pub cleared_min: u64,
}

impl Stored {
    /// It is written in the oldest version that holds it.
    fn encode(&self) -> Bytes {
        if self.recovery == Recovery::default() {
            encode(&(VERSION, self))
        } else {
            encode(&(VERSION_WITH_RECOVERY, self, &self.recovery))
        }
    }

    fn decode(record: &[u8]) -> Option<Self> {
        match record.split_first()? {
            (&VERSION, rest) => decode(rest),
            (&VERSION_WITH_RECOVERY, rest) => {
                decode(rest).map(|(stored, recovery): (Self, _)| Self { recovery, ..stored })
            }
            _ => None,
        }
    }
}

/// The slots that a replica has, if this is its group's record.
pub fn slots_in(name: &[u8], record: &[u8]) -> Option<SlotRange> {
    (name == names::GROUP).then(|| Some(Stored::decode(record)?.slots))?
}

impl Group {
    #[inline]
    pub(crate) fn slots(&self) -> SlotRange {
        self.stored.slots
    }

    /// Gives up the slots from `end` on, and keeps no copy of them.
    pub(crate) fn narrow(&mut self, end: u16) {
        (self.stored.slots.end, self.copy) = (end, None);
        self.begin_deleting(None);
    }

    /// The sweep is to go through all records, and delete those of slots that the group neither has nor keeps.
    pub(crate) fn begin_deleting(&mut self, leftovers: Option<Leftovers>) {
        self.leftovers = leftovers;
        (self.stored.has_leftovers, self.leftovers_from) = (true, Name::new());
    }
}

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

impl State {
    /// For requests, which run only in groups.
    pub(crate) fn group(&mut self) -> &mut Group {
        self.scope.group_mut().expect("the job runs in a group")
    }

    pub(crate) fn save_group(&mut self) {
        let record = self.group().stored.encode();
        self.draft.write(names::GROUP, Some(record));
    }

    #[inline]
    pub(crate) fn is_newly_split(&self) -> bool {
        self.moment.split.is_some() && matches!(self.scope, Scope::Whole)
    }

    /// Takes over what the cluster knows, before each job.
    #[inline]
    pub(crate) fn follow_map(&mut self) {
        self.root.is_split = !matches!(self.scope, Scope::Whole);
        let Some(split) = self.moment.split else { return };
        self.root.salt = split.salt;
        // A rescued group may have the only records of slots that have left. It keeps them until their groups serve.
        let keeps_slots = self.is_unaligned() && !active(Mutant::RescueDropsSlots);
        let is_rescued_leader = self.moment.revision_min > 0 && !self.moment.keeps_expired;
        let Some(group) = self.scope.group_mut().filter(|_| !split.slots.is_empty()) else {
            return;
        };
        // It has lost a split, and may have been reconciled before the map showed the child.
        let is_late_child = is_rescued_leader && group.slots().end > split.slots.end;
        if is_late_child && !keeps_slots && self.moment.has_split_recovery {
            group.stored.aligned_min = UNALIGNED;
        }
        if group.slots().is_empty() && split.slots.first == 0 {
            group.stored.slots = SlotRange::ALL;
        }
        if group.slots().end > split.slots.end && !keeps_slots {
            group.narrow(split.slots.end);
        }
    }

    /// The slots that the cluster's map gives it; none while it is being split off.
    pub(crate) fn mapped_slots(&self) -> SlotRange {
        self.moment.split.map(|split| split.slots).unwrap_or_default()
    }

    /// True if a rescue has lost a split of this group, or the one that made it.
    pub(crate) fn has_lost_split(&self) -> bool {
        let (mapped, own) = (self.mapped_slots(), self.scope.group().map(Group::slots));
        !mapped.is_empty() && own.is_some_and(|own| own.is_empty() || own.end > mapped.end)
    }

    pub(crate) fn take_errands(&mut self) -> Vec<Errand> {
        let mending = self.has_lost_split().then(|| match self.group().slots() {
            own if own.is_empty() => Errand::Claim(self.mapped_slots().first),
            own => Errand::Narrow(self.mapped_slots().end, own.end),
        });
        let mapped = self.mapped_slots();
        let is_ready = !mapped.is_empty() && !self.root.restored.is_loading();
        let mending = mending.or((is_ready && self.awaits_reconciling()).then_some(Errand::Reconcile));
        let Some(group) = self.scope.group_mut() else {
            return Vec::new();
        };
        let mut errands = std::mem::take(&mut group.errands);
        errands.extend(mending);
        for Kept { slots, .. } in &group.stored.recovery.kept {
            // Until the map shows the split, no other group can be asked.
            if !mapped.is_empty() && mapped.end <= slots.first {
                errands.push(Errand::Release(slots.first, slots.end));
            }
        }
        errands
    }

    #[inline]
    pub(crate) fn awaits_slots(&self) -> bool {
        self.scope.group().is_some_and(|group| group.slots().is_empty())
    }

    /// True if a rescue may have lost a flush, or a change of the shared records. The group must learn of that before
    /// it takes writes, which a flush would delete.
    #[inline]
    pub(crate) fn is_unaligned(&self) -> bool {
        let aligned_min = self.scope.group().map(|group| group.stored.aligned_min);
        aligned_min.is_some_and(|aligned_min| aligned_min < self.moment.revision_min || aligned_min == UNALIGNED)
    }

    /// While a member runs release 0.3.0, a client's transaction over all slots aligns the group instead.
    #[inline]
    pub(crate) fn awaits_reconciling(&self) -> bool {
        self.is_unaligned() && self.moment.has_split_recovery
    }

    pub(crate) fn is_serving(&self) -> bool {
        !self.awaits_slots() && !self.is_unaligned()
    }

    /// The signal for a job that has met a lock.
    pub(crate) fn await_slot(&mut self, slot: u16) -> Bytes {
        self.group().locks.signal_of(slot)
    }

    /// The keys of the root, without those that have left.
    pub(crate) fn own_keys(&self) -> u64 {
        let left = self.scope.group().map(|group| group.stored.left_keys);
        let left = left.filter(|(_, flushes)| *flushes == self.root.flushes);
        let kept: u64 = self.unflushed_copies().map(|kept| kept.keys).sum();
        self.root.keys.saturating_sub(left.map_or(0, |(keys, _)| keys) + kept)
    }

    /// Ends the locks of silent or lost coordinators, and lists the transactions that have been in doubt for a while.
    pub(crate) fn look_at_locks(&mut self) {
        let now_ms = self.moment.time_ms;
        let Some(group) = self.scope.group_mut() else { return };
        group.locks.waiters.retain(|_, waiter| now_ms <= waiter.until_ms);
        let mut lapsed = Vec::from_iter(group.locks.abandoned(now_ms));
        let lost_nodes = std::mem::take(&mut group.locks.lost_nodes);
        let is_over = |claim: &Claim| claim.until_ms <= now_ms || lost_nodes.contains(&claim.asker.node);
        group.locks.end_claims(is_over, &mut self.draft.plain_signals);
        for (&txn, lock) in &mut group.locks.held {
            let silent_ms = now_ms.saturating_sub(lock.heard_ms);
            match lock.prepared {
                Some(_) if active(Mutant::PreparedLapses) && silent_ms >= ASK_MS => lapsed.push(txn),
                Some((home, _)) if silent_ms >= ASK_MS && !active(Mutant::NeverAsks) => {
                    lock.heard_ms = now_ms;
                    group.errands.push(Errand::Ask { txn, home });
                }
                None if silent_ms >= LAPSE_MS || lost_nodes.contains(&lock.node) => lapsed.push(txn),
                Some(_) | None => {}
            }
        }
        for txn in lapsed {
            group.locks.release(txn, &mut self.draft.plain_signals);
        }
        group.errands.extend(group.ledger.untold(now_ms));
    }
}

/// Deletes a page of the records whose slots have left, unless they are kept; true if more is due. It must be the last
/// part of its job.
pub(crate) async fn delete_leftovers(tx: &Tx) -> bool {
    let (slots, from) = match tx.state().scope.group() {
        Some(group) if group.stored.has_leftovers => (group.slots(), group.leftovers_from.clone()),
        _ => return false,
    };
    let (mut range, after) = slotted_from(from);
    range.records_max = tx.moment().background_page(range.records_max);
    let page = tx.scan(range).await;
    let state = &mut *tx.state();
    // They have not changed: another group has them.
    state.settle();
    state.draft.fed.is_on = false;
    let (mut keys, mut bytes) = (0, 0);
    for (name, record) in page.records {
        if matches!(names::home_of(&name), Home::Slot(slot) if !slots.contains(slot) && !state.group().keeps(slot)) {
            keys += u64::from(names::is_head(&name) && names::generation_of(&name) == state.root.generation());
            if names::has_weight(&name, state.root.generation()) {
                bytes += (name.len() + record.len()) as u64;
            }
            state.draft.write(name, None);
        }
    }
    state.root.keys = state.root.keys.saturating_sub(keys);
    let (group, next) = (state.group(), page.next.or(after));
    group.stored.left_keys.0 = group.stored.left_keys.0.saturating_sub(keys);
    if let Some(leftovers) = &mut group.leftovers {
        leftovers.bytes = leftovers.bytes.saturating_sub(bytes);
    }
    (group.stored.has_leftovers, group.leftovers_from) = (next.is_some(), next.unwrap_or_default());
    if keys > 0 || !group.stored.has_leftovers {
        state.save_group();
    }
    true
}

/// The next range of names that may have a slot or lie everywhere, and where the one after it begins.
pub(crate) fn slotted_from(from: Name) -> (Range, Option<Name>) {
    // The results of writes with request ids lie among the answers.
    let (start, end) = (names::start_of(names::ANSWERS), names::end_of(names::ANSWERS));
    if from < end {
        (
            Range::forwards(from.max(start), end.clone(), PAGE_RECORDS_MAX),
            Some(end),
        )
    } else {
        names::data_from(from, PAGE_RECORDS_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::fork::Fork;

    #[test]
    fn the_record_of_a_group_has_these_bytes_for_ever() {
        let mut stored = Stored {
            slots: SlotRange { first: 1, end: 2 },
            attempt: 3,
            left_keys: (4, 5),
            aligned_min: 6,
            ..Stored::default()
        };
        assert_eq!(stored.encode(), [1, 1, 2, 3, 0, 0, 4, 5, 6][..]);
        let kept = Kept {
            slots: SlotRange { first: 2, end: 7 },
            fork: decode::<Fork>(&[1, 2, 8, 9]).unwrap(),
            flushes: 10,
            keys: 11,
            bytes: 12,
        };
        (stored.recovery.kept, stored.recovery.cleared_min) = (vec![kept], 13);
        let bytes = [2, 1, 2, 3, 0, 0, 4, 5, 6, 1, 2, 7, 1, 2, 8, 9, 10, 11, 12, 13];
        assert_eq!(stored.encode(), bytes[..]);
        assert_eq!(Stored::decode(&bytes).unwrap().encode(), bytes[..]);
    }
}
