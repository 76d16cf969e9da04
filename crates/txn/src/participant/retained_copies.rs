//! The copies that the parent group of a split retains of the slots that it has given to the new group, its child.
//! Until every replica of the child has their records, a *rescue* may refound the child, after the loss of its
//! majority, from a replica that lacks some. The child then gets them again from here.
//!
//! A retained copy is read without a lock: no client writes to it, and only flushes and dropped DynamoDB tables delete
//! from it.

use crate::feed::language::RESTORE_STEP;
use crate::model::error::Result;
use crate::model::names::{self, Name, Owner};
use crate::model::slots::SlotRange;
use crate::model::transfer::{is_copied, skip_to, slotted_from};
use crate::mutants::{Mutant, active};
use crate::participant::split::inherit;
use crate::protocol::requests::Reply;
use crate::protocol::split::{Offer, Piece};
use crate::state::group::OrphanedRange;
use crate::state::group::record::{OrphanedKeys, UNALIGNED};
use crate::state::leader::State;
use crate::tx::Tx;

impl State {
    /// Turns the retained copy that begins at this slot into an orphaned range, which the sweep deletes. The caller
    /// saves the group's record.
    fn release_copy(&mut self, first: u16) {
        let foreign_bytes = self.foreign_bytes();
        let own_keys = self.own_keys();
        let retained = &mut self.group().stored.recovery.retained;
        retained.retain(|retained| retained.slots.first != first);
        let retained_keys: u64 = self.unflushed_copies().map(|retained| retained.keys).sum();
        let orphaned_keys = OrphanedKeys {
            count: self.root.keys.saturating_sub(own_keys + retained_keys),
            flushes: self.root.flushes,
        };
        let orphaned_range = foreign_bytes.map(|bytes| OrphanedRange {
            bytes: bytes - self.retained_bytes(),
            flushes: self.root.flushes,
        });
        let group = self.group();
        group.stored.orphaned_keys = orphaned_keys;
        group.begin_deleting(orphaned_range);
    }
}

pub(crate) fn replicated(state: &mut State, slots: SlotRange) -> Reply {
    let group = state.group();
    if group.slots().covers(slots) && (group.is_replicated || active(Mutant::CopyDroppedEarly)) {
        Reply::Done
    } else {
        Reply::Busy
    }
}

pub(crate) fn release(state: &mut State, first: u16) -> Reply {
    if state.group().retains(first) {
        state.release_copy(first);
        state.save_group();
    }
    Reply::Done
}

/// Serves `Request::Offer`. Each offer counts as a new split attempt, so that the child takes pieces from one task
/// only.
pub(crate) async fn offer(tx: &Tx, slots: SlotRange) -> Result<Reply> {
    let feed_floor = tx.feed_floor().await?;
    let state = &mut *tx.state();
    if state.awaits_slots() {
        return Ok(Reply::Busy);
    }
    state.root.revision += 1;
    let inheritance = state.inheritance_for(slots, state.root.revision, feed_floor);
    let stored = &state.group().stored;
    let retained = &stored.recovery.retained;
    let last = stored.handover.as_ref().map(|last| last.fork);
    let mut forks = retained.iter().map(|retained| retained.fork).chain(last);
    Ok(Reply::Offer(Box::new(Offer {
        inheritance,
        fork: forks.find(|fork| fork.child == slots.first),
        has_copy: retained
            .iter()
            .any(|retained| retained.slots.first < slots.end && slots.first < retained.slots.end),
    })))
}

/// Serves `Request::Reread`: a page of the retained records of these slots. The child gets the shared records later,
/// when the groups are reconciled.
pub(crate) async fn reread(tx: &Tx, slots: SlotRange, from: Name) -> Reply {
    let (range, after) = slotted_from(skip_to(from, slots));
    let page = tx.scan(range).await;
    let state = &mut *tx.state();
    let flushes = state.root.flushes;
    let generation = state.root.generation();
    let group = state.group();
    // A copy that was released is partly deleted.
    let is_kept = |name: &Name| matches!(names::owner_of(name), Owner::Slot(slot) if group.retains(slot));
    let records = page.records.into_iter();
    let records = records.filter(|(name, _)| is_copied(name, slots, generation) && is_kept(name));
    let writes = Vec::from_iter(records.map(|(name, record)| (name, Some(record))));
    let piece = Piece {
        flushes,
        new: writes.len() as u32,
        writes,
        backlog: None,
    };
    Reply::Reread(piece, page.next.or(after))
}

/// Serves `Request::Resume`: the child takes its slots. If `is_copied`, it has the offered records, and otherwise what
/// the rescue has left it. Either way its records are older than the shared ones, so it is *unaligned*: it serves no
/// client until it has been reconciled with the other groups.
pub(crate) async fn resume(tx: &Tx, offer: Offer, is_copied: bool) -> Result<Reply> {
    let Offer {
        mut inheritance, fork, ..
    } = offer;
    let before = {
        let state = &mut *tx.state();
        if !state.awaits_slots() {
            return Ok(Reply::Done);
        }
        let has_remains = state.group().stored.attempt > 0 && state.was_rescued_since_clearing();
        let has_records = if is_copied {
            state.has_all_of(inheritance.attempt)
        } else {
            has_remains
        };
        if !has_records {
            return Ok(Reply::Lost);
        }
        state.root
    };
    // A child that was not rescued itself replaces a group that the cluster has forgotten. Nobody knows which fencing
    // tokens that group has handed out, so revisions jump far ahead.
    let step = if tx.context().revision_min == 0 {
        RESTORE_STEP
    } else {
        0
    };
    // Changes were lost, so the feed's floor (the revision up to which changes may be missing) rises, and no watch can
    // continue.
    let revision = inheritance.root().revision + step;
    inheritance.feed_floor = inheritance.feed_floor.map(|_| revision);
    inherit(tx, &inheritance, fork).await?;
    let state = &mut *tx.state();
    state.root.revision = revision;
    state.deletions.any = revision;
    if !active(Mutant::ResumedServesAtOnce) {
        state.group().stored.aligned_min = UNALIGNED;
        state.save_group();
    }
    // The child may have only some of the shared records, so it must not be a source for reconciling.
    state.write_set.write(names::STAMP, None);
    if before.keys > 0 {
        // The child's keys belong to the generation that it had before, which may have been flushed since.
        let flushes = state.root.flushes;
        state.root.flushes = before.flushes;
        state.root.flushes_swept = before.flushes;
        if flushes > before.flushes {
            state.flush_to(flushes, revision);
        }
    }
    Ok(Reply::Done)
}
