//! The parent's and the child's part in a split. The parent sends the records of its upper slots in *pieces* while it
//! still serves them, and tracks which it has written since. The last pieces are read under a lock. Then one log entry
//! narrows the parent, and another lets the child serve.
//!
//! The copy's progress lives in the leader's memory, so a new leader begins another *attempt*. Attempts are numbered by
//! revisions of the parent. The child keeps only the records of the highest, and only the highest can be handed over. A
//! *rescue*, the refounding of a group that has lost its majority, may lose any step of a split.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::model::codec::encode;
use crate::model::copy_progress::{CopyProgress, scale};
use crate::model::error::Result;
use crate::model::feed::calls::Refusal;
use crate::model::feed::records::{PAGE_BYTES, Topic};
use crate::model::limits::PAGE_RECORDS_MAX;
use crate::model::names::{self, Name, Owner};
use crate::model::page::Write;
use crate::model::role::Role;
use crate::model::root::{Feed, Outages, Restored, Root};
use crate::model::slots::SlotRange;
use crate::model::transfer::{is_copied, length_of, skip_to, slotted_from};
use crate::mutants::{Mutant, active};
use crate::protocol::fork::Fork;
use crate::protocol::locks::{LockHandle, LockMode};
use crate::protocol::requests::Reply;
use crate::protocol::split::{Inheritance, Piece, SplitHandover};
use crate::state::group::outgoing_copy::{OutgoingCopy, PAGE_RECORDS};
use crate::state::group::record::{RetainedCopy, UNALIGNED};
use crate::state::leader::State;
use crate::tx::Tx;

/// An attempt is abandoned if this many records were written after they had been copied.
const WRITTEN_MAX: usize = 1 << 20;
/// The most records of a piece that are copied again, because they were written since.
const REWRITTEN_MAX: usize = 16_000;

impl State {
    /// Tracks the writes of a finished job, if their slots are being copied.
    #[inline]
    pub(crate) fn record_for_copy(&mut self, writes: &[Write]) {
        let Some(group) = self.scope.group_mut() else { return };
        let Some(copy) = &mut group.copy else { return };
        if !active(Mutant::SplitMissesWrites) {
            for (name, _) in writes.iter() {
                if !is_copied(name, copy.slots, self.root.generation()) {
                    continue;
                }
                copy.recent_writes += 1;
                if copy.next.as_ref().is_none_or(|next| name < next) {
                    // The name may share the memory of a whole job.
                    copy.written.insert(Bytes::copy_from_slice(name));
                }
            }
        }
        let is_flushed = copy.flushes != self.root.flushes && !active(Mutant::CopyOutlastsFlush);
        if is_flushed || copy.written.len() > WRITTEN_MAX {
            group.copy = None;
        }
    }

    fn copy_of(&mut self, attempt: u64) -> Option<&mut OutgoingCopy> {
        self.group().copy.as_mut().filter(|copy| copy.attempt == attempt)
    }

    pub(crate) fn inheritance_for(&self, slots: SlotRange, attempt: u64, feed_floor: Option<u64>) -> Inheritance {
        Inheritance {
            slots,
            attempt,
            time_ms: self.context.time_ms,
            feed_floor,
            root: self.root.encode(),
        }
    }

    /// In a new group: true if it was rescued during this attempt, and so may have lost pieces that it has
    /// acknowledged.
    pub(crate) fn was_rescued_since_clearing(&mut self) -> bool {
        self.group().stored.recovery.cleared_min != self.context.revision_min
    }

    /// In a new group: true if it has every piece of this attempt that it has acknowledged.
    pub(crate) fn has_all_of(&mut self, attempt: u64) -> bool {
        self.group().stored.attempt == attempt && !self.was_rescued_since_clearing()
    }

    /// The split by which this group gives up the slots from `child` on, at its present revision.
    pub(crate) fn fork_at(&mut self, child: u16) -> Fork {
        Fork {
            parent: self.group().slots().first,
            child,
            revision: self.root.revision,
            wall_ms: self.context.wall_ms,
            is_dated: true,
        }
    }

    /// Stores the record of a split. `own` is the first slot of this group.
    pub(crate) fn record_fork(&mut self, own: u16, fork: Fork) {
        self.write_set
            .write(names::split(own, fork.revision), Some(encode(&fork)));
    }
}

/// Serves `Request::Measure`: sums up one page of records by slot.
pub(crate) async fn measure(tx: &Tx, from: Name) -> Reply {
    let (range, after) = names::data_from(from, tx.context().background_page(PAGE_RECORDS_MAX));
    let page = tx.scan(range).await;
    let mut sizes = BTreeMap::<u16, u64>::new();
    let state = &mut *tx.state();
    state.write_set.is_provisional = true;
    let slots = state.group().slots();
    let generation = state.root.generation();
    for (name, record) in page
        .records
        .iter()
        .filter(|(name, _)| is_copied(name, slots, generation))
    {
        if let Owner::Slot(slot) = names::owner_of(name) {
            *sizes.entry(slot).or_default() += (name.len() + record.len()) as u64;
        }
    }
    Reply::Sizes(sizes.into_iter().collect(), page.next.or(after))
}

/// Serves `Request::Begin`: starts an attempt to copy the slots from `first` on.
pub(crate) fn begin(state: &mut State, first: u16) -> Reply {
    let own = state.group().slots();
    // The splits that a rescue has lost go before new ones.
    if state.has_lost_split() && (own.is_empty() || first < state.mapped_slots().end) {
        return Reply::Busy;
    } else if first <= own.first || own.end <= first {
        let handover = state.group().stored.handover.clone();
        return handover
            .filter(|last| last.inheritance.slots.first == first)
            .map_or(Reply::Lost, |handover| handed(state, handover));
    }
    state.strays.are_unwanted = !active(Mutant::SplitLeavesStrays);
    if state.root.has_strays && state.strays.are_unwanted && !state.has_lost_split() {
        return Reply::Busy;
    }
    // While the bucket was unsplit, it wrote its schemas or libraries without a *stamp*: the revision of the last
    // change of the records that all groups share. Reconciling after a rescue needs one.
    if (state.context.may_split || state.root.has_slot_names) && own == SlotRange::ALL && !state.is_unaligned() {
        state.stamp();
    }
    // The child would otherwise have to agree on the date before its fields expire.
    if state.root.has_slot_names {
        state.start_steady_calendar();
    }
    state.root.revision += 1;
    let attempt = state.root.revision;
    let slots = SlotRange { first, ..own };
    let share = |all| scale(all, slots.len().into(), own.len().into());
    let bytes = (state.root.bytes.zip(state.foreign_bytes())).map(|(all, foreign)| share(all.saturating_sub(foreign)));
    let progress = CopyProgress::of_slots(state.root.generation(), share(state.own_keys()), bytes);
    state.group().copy = Some(OutgoingCopy {
        attempt,
        slots,
        flushes: state.root.flushes,
        next: Some(Name::new()),
        written: BTreeSet::new(),
        recent_writes: 0,
        bytes: 0,
        progress,
        last_number: 0,
        last_piece: Piece::default(),
    });
    Reply::Begun { attempt, slots }
}

/// Serves `Request::Piece`: some pages of records that have not been copied yet, and then some records that were
/// written after their copy.
pub(crate) async fn piece(tx: &Tx, attempt: u64, number: u64) -> Reply {
    tx.state().write_set.is_provisional = true;
    let context = tx.context();
    let (slots, flushes, mut next, written, wanted) = match tx.state().copy_of(attempt) {
        Some(copy) if number == copy.last_number => return Reply::Piece(copy.last_piece.clone()),
        Some(copy) if number == copy.last_number + 1 => {
            let written = Vec::from_iter(copy.written.iter().take(REWRITTEN_MAX).cloned());
            let wanted = copy.take_records_wanted(&context);
            (copy.slots, copy.flushes, copy.next.clone(), written, wanted)
        }
        _ => return Reply::Lost,
    };
    let generation = tx.state().root.generation();
    let mut writes = Vec::new();
    let mut bytes = 0;
    for read in (0..wanted).step_by(PAGE_RECORDS as usize) {
        if bytes >= PAGE_BYTES {
            break;
        }
        let Some(from) = next.take() else { break };
        let (mut range, after) = slotted_from(skip_to(from, slots));
        range.records_max = PAGE_RECORDS.min((wanted - read) as u32);
        let page = tx.scan(range).await;
        next = page.next.or(after);
        let copied = page
            .records
            .into_iter()
            .filter(|(name, _)| is_copied(name, slots, generation));
        let copied = copied.map(|(name, record)| (name, Some(record)));
        writes.extend(copied.inspect(|write| bytes += length_of(write)));
    }
    // Rewritten records get a budget of their own, or the writers would get ever further ahead.
    let new = writes.len();
    let bytes_max = bytes.max(PAGE_BYTES) + PAGE_BYTES;
    for name in written {
        if bytes >= bytes_max {
            break;
        }
        let write = (name.clone(), tx.get(&name).await);
        bytes += length_of(&write);
        writes.push(write);
    }
    let mut state = tx.state();
    let copy = state.copy_of(attempt).expect("no other job has run");
    writes[new..].iter().for_each(|(name, _)| _ = copy.written.remove(name));
    for (name, record) in &writes[..new] {
        record.iter().for_each(|record| copy.progress.pass(name, record));
    }
    let counted = writes[..new]
        .iter()
        .filter(|(name, _)| names::has_weight(name, generation));
    copy.bytes += counted.map(length_of).sum::<usize>() as u64;
    let piece = Piece {
        flushes,
        new: new as u32,
        writes,
        backlog: next.is_none().then_some(copy.written.len() as u64),
    };
    copy.next = next;
    copy.last_number = number;
    copy.last_piece = piece.clone();
    Reply::Piece(piece)
}

/// Serves `Request::Hand`: the parent gives up the copied slots, if the copy is complete and they are locked.
pub(crate) async fn hand(tx: &Tx, held: LockHandle, attempt: u64, pieces: u64, keys: u64) -> Result<Reply> {
    let feed_floor = tx.feed_floor().await?;
    let state = &mut *tx.state();
    let is_complete = |copy: &&mut OutgoingCopy| copy.last_number == pieces && copy.is_complete();
    let Some((slots, bytes)) = state
        .copy_of(attempt)
        .filter(is_complete)
        .map(|copy| (copy.slots, copy.bytes))
    else {
        return Ok(Reply::Lost);
    };
    let lock = state.lock_of(held);
    let is_locked = lock.is_some_and(|lock| lock.mode == LockMode::Exclusive && lock.slots.ranges() == [slots]);
    if !is_locked && !active(Mutant::SplitIgnoresLocks) {
        return Ok(Reply::Lost);
    }
    state.root.revision += 1;
    let fork = state.fork_at(slots.first);
    state.record_fork(fork.parent, fork);
    let inheritance = state.inheritance_for(slots, attempt, feed_floor);
    let handover = SplitHandover { inheritance, fork };
    let flushes = state.root.flushes;
    let group = state.group();
    group.stored.slots.end = slots.first;
    group.copy = None;
    group.stored.handover = Some(handover.clone());
    group.stored.recovery.retained.push(RetainedCopy {
        slots,
        fork,
        flushes,
        keys,
        bytes,
    });
    state.end_passing_locks();
    state.unlock(held.txn);
    state.save_group();
    state.write_set.signals.wakes_all = !active(Mutant::WaiterStays);
    state.write_set.is_provisional |= active(Mutant::HandedBeforeCommit);
    Ok(handed(state, handover))
}

/// The reply after a handover. A child of an *unaligned* parent (rescued, and not yet reconciled with the other groups)
/// is unaligned too: it lacks the flushes and shared records that the parent has lost. Nobody can lock all slots until
/// the child has its own, so the parent is not reconciled meanwhile.
fn handed(state: &State, mut handover: SplitHandover) -> Reply {
    handover.inheritance.count(state.root.outages);
    if state.is_unaligned() {
        Reply::HandedUnaligned(handover)
    } else {
        Reply::Handed(handover)
    }
}

/// Serves `Request::Clear`: the child deletes one page of what earlier attempts have left.
pub(crate) async fn clear(tx: &Tx, attempt: u64, from: Name) -> Reply {
    if !tx.state().awaits_slots() {
        return Reply::Moved(0);
    }
    // After a rescue any attempt may begin, since another group may now give the slots, but no earlier one may
    // continue.
    let was_rescued = tx.state().was_rescued_since_clearing();
    let is_outdated = if was_rescued {
        !from.is_empty()
    } else {
        attempt < tx.state().group().stored.attempt
    };
    if is_outdated {
        return Reply::Lost;
    }
    let (range, after) = slotted_from(from);
    let (page, _) = tx.scan_past_lost(range).await;
    let state = &mut *tx.state();
    if !active(Mutant::OldCopyKept) {
        for (name, _) in page.records {
            if names::owner_of(&name) != Owner::Group {
                // After a rescue the child may serve whatever this page leaves, so the count must be right for that.
                state.root.keys = state.root.keys.saturating_sub(names::is_head(&name).into());
                state.write_set.write(name, None);
            }
        }
    }
    state.root.bytes = None;
    state.group().stored.attempt = attempt;
    if was_rescued {
        state.group().stored.recovery.cleared_min = state.context.revision_min;
    }
    state.save_group();
    match page.next.or(after) {
        Some(next) => Reply::More(next),
        None => {
            state.root.keys = 0;
            state.root.bytes = Some(0);
            Reply::Done
        }
    }
}

/// Serves `Request::Take`: the child stores a piece.
pub(crate) async fn take(tx: &Tx, attempt: u64, piece: Piece) -> Reply {
    let is_current = tx.state().has_all_of(attempt) || active(Mutant::LatePieceTaken);
    if !is_current || !tx.state().awaits_slots() {
        return Reply::Lost;
    } else if tx.context().is_full {
        return Reply::Refused(Refusal::DiskFull);
    }
    tx.state().root.flushes = piece.flushes;
    for (index, (name, record)) in (0..).zip(piece.writes) {
        let old = if index < piece.new {
            None
        } else {
            tx.get_to_replace(&name).await
        };
        tx.state().adopt(name, old, record, 0);
        tx.work(1).await;
    }
    Reply::Keys(tx.state().root.keys)
}

/// Serves `Request::Activate`: the child takes its slots.
pub(crate) async fn activate(tx: &Tx, handover: SplitHandover, is_aligned: bool) -> Result<Reply> {
    if !tx.state().awaits_slots() {
        return Ok(Reply::Done);
    }
    let SplitHandover { inheritance, fork } = handover;
    if !tx.state().has_all_of(inheritance.attempt) {
        return Ok(Reply::Lost);
    }
    inherit(tx, &inheritance, Some(fork)).await?;
    if !is_aligned {
        let state = &mut *tx.state();
        state.group().stored.aligned_min = UNALIGNED;
        state.save_group();
    }
    Ok(Reply::Done)
}

/// Gives the new group its slots and its parent's counters. No `await` may follow the call, because an abort would not
/// roll back the leader's memory.
pub(crate) async fn inherit(tx: &Tx, inheritance: &Inheritance, fork: Option<Fork>) -> Result<()> {
    let parent = inheritance.root();
    if let Some(floor) = inheritance.feed_floor {
        tx.open_topic(Topic::BUCKET, floor).await?;
    }
    let state = &mut *tx.state();
    let time_shift_ms = inheritance.time_ms.wrapping_sub(state.context.time_ms);
    state.root = Root {
        revision: if active(Mutant::ChildCountsAnew) {
            0
        } else {
            parent.revision
        },
        flushes: parent.flushes,
        flushes_swept: parent.flushes,
        expiry_held_until_ms: parent.expiry_held_until_ms,
        calendar_shift_ms: parent.calendar_shift_ms,
        fence: if active(Mutant::ChildForgetsFence) {
            state.root.fence
        } else {
            parent.fence
        },
        role: if active(Mutant::ChildForgetsRole) {
            Role::Open
        } else {
            parent.role
        },
        outages: Outages {
            shift_ms: parent.outages.total_ms().wrapping_sub(state.root.outages.own_ms),
            ..state.root.outages
        },
        feed: Feed {
            topics: state.root.feed.topics,
            ..parent.feed
        },
        restored: Restored {
            time_shift_ms: if active(Mutant::ChildKeepsOwnTime) {
                0
            } else {
                time_shift_ms
            },
            ..parent.restored
        },
        ..state.root
    };
    state.deletions.any = parent.revision;
    state.group().stored.slots = inheritance.slots;
    if let Some(fork) = fork {
        state.record_fork(inheritance.slots.first, fork);
    }
    state.save_group();
    state.write_set.signals.wakes_all = true;
    Ok(())
}

pub(crate) fn take_mapped_slots(state: &mut State) -> Reply {
    if state.has_lost_split() {
        let mapped = state.mapped_slots();
        let group = state.group();
        if group.slots().is_empty() {
            group.stored.slots = mapped;
        }
        // The group may have received records of slots that a later split has moved on.
        group.narrow(mapped.end);
        state.save_group();
        state.write_set.signals.wakes_all = true;
    }
    Reply::Done
}
