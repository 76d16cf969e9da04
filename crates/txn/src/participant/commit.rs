//! A group's part in a two-phase commit. A transaction's first group is its *primary participant*, which does not
//! prepare, but decides the outcome.
//!
//! Grants and reads are answered at once, from records that may never be committed. That is safe, because every
//! transaction later shows its *tickets*, the random ids of its grants, in a request that is answered only once all
//! earlier writes are committed, and a majority has confirmed the leader. A primary that has lost the lock never grants
//! its ticket again, so "aborted" is final.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::eviction::make_room;
use crate::model::error::{Error, Result};
use crate::model::limits::{KEY_BYTES_MAX, PIPELINE_BYTES};
use crate::model::names::{self, Name};
use crate::model::page::Range;
use crate::model::slots::SLOTS;
use crate::model::statistics::Statistics;
use crate::mutants::{Mutant, active};
use crate::protocol::effects::Effects;
use crate::protocol::grant::{Appendix, Grant, GroupSize};
use crate::protocol::locks::{GroupNumber, LockHandle, LockMode, LockRequest, TxnId};
use crate::protocol::requests::{Reads, Reply};
use crate::scripts;
use crate::state::group::locks::{Lock, Prepared};
use crate::state::group::prepared::{Decision, TxnRecord};
use crate::state::leader::State;
use crate::tx::Tx;

/// Serves `Request::Lock`: takes the lock, and prefetches what the job will read.
pub(crate) async fn lock(tx: &Tx, wanted: LockRequest, reads: Reads) -> Reply {
    // Nothing can be evicted from slots that are locked, so a writer's room is made first.
    if wanted.mode == LockMode::Exclusive && tx.state().has_size() {
        Box::pin(make_room(tx)).await;
        tx.settle();
    }
    let drawn = tx.random();
    let ticket = match take_lock(&mut tx.state(), &wanted, drawn) {
        Ok(ticket) => ticket,
        Err(refusal) => return refusal,
    };
    let mut heads = Vec::new();
    let mut bytes = 0;
    let keys = reads.keys.iter().filter(|key| key.len() <= KEY_BYTES_MAX);
    let of_keys = keys.map(|key| Bytes::copy_from_slice(&tx.state().root.head_name(key)));
    for name in of_keys.chain(reads.names) {
        if bytes >= PIPELINE_BYTES {
            break;
        }
        let record = tx.get(&name).await;
        if record.is_some() && names::is_head(&name) {
            tx.record_use(&name[8..]);
        }
        bytes += name.len() + record.as_ref().map_or(0, Bytes::len);
        heads.push((name, record));
    }
    let LockRequest { mode, slots, .. } = wanted;
    let has_group = slots.ranges() == [tx.state().group().slots()];
    let statistics = if has_group && mode != LockMode::Exclusive {
        tx.own_statistics().await
    } else {
        let keys = tx.state().own_keys();
        Statistics {
            keys,
            ..Statistics::default()
        }
    };
    let size_bytes = tx.size_bytes();
    let is_out_of_room = tx.is_out_of_room();
    let state = tx.state();
    let bytes_max = state.bytes_max();
    Reply::Granted(Box::new(Grant {
        ticket,
        revision: state.root.revision,
        revision_min: state.revision_min(),
        deleted: state.deletions.any,
        time_ms: state.context.time_ms,
        outage_ms: state.root.outages.total_ms(),
        flushes: state.root.flushes,
        flushes_swept: state.root.flushes_swept,
        expiry_held_until_ms: state.root.expiry_held_until_ms,
        wall_ms: state.root.feed.wall_ms,
        is_full: state.context.is_full,
        fence: state.fence(),
        role: state.root.role,
        is_behind: state.scope.group().is_some_and(|group| group.is_behind),
        is_unaligned: state.is_unaligned(),
        statistics,
        slots,
        heads,
        appendix: Appendix {
            deletions: deletions_of(&state, &reads.keys),
            size: size_bytes.map(|bytes| GroupSize { bytes, bytes_max }),
            is_out_of_room,
            has_feed: state.root.feed.is_on(),
            calendar_shift_ms: state.root.calendar_shift_ms,
        },
    }))
}

/// The [`Appendix::deletions`] for these keys: those that are later than [`Grant::deleted`].
fn deletions_of(state: &State, keys: &[Bytes]) -> BTreeMap<u16, u64> {
    let classes = keys.iter().map(|key| state.root.class(key));
    let lasts = classes.map(|class| (class, state.deletions.last(class)));
    lasts.filter(|(_, last)| *last > state.deletions.any).collect()
}

/// Grants a lock or queues the request. Returns the lock's ticket, or else the reply that refuses it.
pub(crate) fn take_lock(state: &mut State, wanted: &LockRequest, ticket: u64) -> std::result::Result<u64, Reply> {
    let txn = wanted.txn;
    let mode = wanted.mode;
    let slots = &wanted.slots;
    state.write_set.is_provisional = true;
    let now_ms = state.context.time_ms;
    let node = state.context.asker.node;
    let floor = state.root.revision;
    let mapped_end = state.has_lost_split().then(|| state.mapped_slots().end);
    let group = state.scope.group_mut().expect("the job runs in a group");
    group.locks.waiters.remove(&txn);
    if let Some(lock) = group.locks.held.get_mut(&txn) {
        // The release of the earlier grant may still be on its way. With a new ticket, it can't end this one.
        if wanted.round > lock.round && lock.prepared.is_none() {
            lock.ticket = ticket;
            lock.round = wanted.round;
        }
        return (lock.slots == *slots && lock.mode == mode)
            .then_some(lock.ticket)
            .ok_or(Reply::Lost);
    }
    let mut own = group.slots();
    // After a rescue (a refounding after the loss of its majority) the group may have old records of other groups'
    // slots. Only the split that copies them may lock them.
    if group.copy.as_ref().is_none_or(|copy| slots.ranges() != [copy.slots]) {
        own.end = own.end.min(mapped_end.unwrap_or(SLOTS));
    }
    let obstacle = if own.is_empty() {
        // A new group has no slots until its split ends, so the request waits for that.
        Some(SLOTS)
    } else if own.covers(slots.bounds()) {
        group.locks.request(wanted, node, now_ms)
    } else {
        group.locks.release(txn, &mut state.write_set.signals.plain);
        // The coordinator changes its map on this reply, so the handover must be committed first.
        state.write_set.is_provisional = active(Mutant::MovedBeforeCommit);
        return Err(Reply::Moved(own.end));
    };
    match obstacle {
        Some(slot) if state.context.may_wait => state.write_set.signals.waits.push(group.locks.signal_of(slot)),
        Some(_) => group.locks.release(txn, &mut state.write_set.signals.plain),
        None => {
            let lock = Lock {
                ticket,
                round: wanted.round,
                mode,
                slots: slots.clone(),
                floor,
                heard_ms: now_ms,
                prepared: None,
                arrival: 0,
                node,
            };
            // `grant` can't assert this: it also restores prepared locks, which may overlap after a rescue.
            debug_assert!(
                mode == LockMode::Passing || !slots.iter().any(|slot| group.locks.bars(slot, mode)),
                "a new lock conflicts with no lock that is held"
            );
            group.locks.grant(txn, lock);
            return Ok(ticket);
        }
    }
    Err(Reply::Busy)
}

pub(crate) async fn get(tx: &Tx, held: LockHandle, name: &Name) -> Reply {
    if !tx.state().may_read(held) {
        return Reply::Lost;
    }
    Reply::Record(tx.get(name).await)
}

pub(crate) async fn peek(tx: &Tx, name: &Name) -> Reply {
    tx.state().write_set.is_provisional = true;
    Reply::Record(tx.get(name).await)
}

pub(crate) async fn scan(tx: &Tx, held: LockHandle, range: Range) -> Reply {
    if !tx.state().may_read(held) {
        return Reply::Lost;
    }
    let page = tx.scan(range).await;
    Reply::Page(page, tx.state().group().slots().end)
}

pub(crate) fn renew(state: &mut State, txn: TxnId) -> Reply {
    state.write_set.is_provisional = true;
    // The look-up renews the lock even though the ticket is wrong.
    state.lock_of(LockHandle { txn, ticket: 0 });
    Reply::Done
}

/// Serves `Request::Confirm`: unlocks a reader, and says whether it has held its lock all along.
pub(crate) fn confirm(state: &mut State, held: LockHandle) -> Reply {
    // Only the outcome of its transaction may end a prepared lock.
    if state.lock_of(held).is_none_or(|lock| lock.prepared.is_some()) {
        return Reply::Lost;
    }
    state.write_set.is_provisional |= active(Mutant::ConfirmsAlone);
    state.unlock(held.txn);
    Reply::Done
}

/// Serves `Request::Await`. It unlocks and begins to wait in one job, so no element is missed. When the job is woken
/// and runs again, the lock is gone, so it just answers.
pub(crate) fn wait(state: &mut State, held: LockHandle, signals: Vec<Bytes>) -> Reply {
    state.write_set.is_provisional = true;
    if confirm(state, held) == Reply::Done {
        state.write_set.signals.waits = signals;
    }
    Reply::Done
}

/// Serves `Request::Prepare`: stores the effects, so that any later leader can apply them.
pub(crate) fn prepare(state: &mut State, held: LockHandle, primary: GroupNumber, effects: Effects) -> Reply {
    state.write_set.is_provisional = active(Mutant::YesBeforeCommit);
    if active(Mutant::PrepareWithoutLock) && !state.group().locks.held.contains_key(&held.txn) {
        let wanted = LockRequest {
            txn: held.txn,
            mode: LockMode::Exclusive,
            slots: state.group().slots().into(),
            age_ms: 0,
            round: 0,
        };
        drop(take_lock(state, &wanted, held.ticket));
        state.write_set.is_provisional = false;
    }
    let fits = effects.fit(state);
    let Some(lock) = state.lock_of(held).filter(|lock| lock.mode == LockMode::Exclusive) else {
        return Reply::Lost;
    };
    // A repeated request finds the lock prepared, and gets the same answer.
    if lock.prepared.is_none() {
        if !fits {
            return Reply::Lost;
        }
        let slots = lock.slots.clone();
        let floor = lock.floor;
        let index = state.group().prepared_txns.take_index();
        state.group().prepared_txns.remember_size(index, &effects);
        let entry = TxnRecord::Prepared {
            held,
            primary,
            slots,
            floor,
            effects,
        };
        state.write_set.write(names::txn_record(index), Some(entry.encode()));
        state.lock_of(held).expect("it is still there").prepared = Some(Prepared { primary, index });
    }
    Reply::Done
}

/// Serves `Request::Decide` at the primary participant: applies its effects, and stores the decision for the others.
pub(crate) async fn decide(tx: &Tx, held: LockHandle, others: Vec<GroupNumber>, effects: Effects) -> Result<Reply> {
    let first_slot = match tx.state().lock_of(held) {
        Some(lock) if lock.mode == LockMode::Exclusive && lock.prepared.is_none() => lock.slots.bounds().first,
        None if active(Mutant::DecideWithoutLock) => 0,
        _ => return Ok(Reply::Lost),
    };
    if !effects.fit(&tx.state()) {
        return Ok(Reply::Lost);
    }
    apply(tx, effects, first_slot).await?;
    let state = &mut *tx.state();
    let txn = held.txn;
    // Only prepared groups ever ask for the outcome, so a transaction of one group stores no decision.
    if !others.is_empty() {
        let told_ms = state.context.time_ms;
        let prepared_txns = &mut state.group().prepared_txns;
        let index = prepared_txns.take_index();
        let entry = TxnRecord::Decided {
            txn,
            others: others.clone(),
        };
        prepared_txns.decisions.insert(txn, Decision { index, others, told_ms });
        state.write_set.write(names::txn_record(index), Some(entry.encode()));
    }
    state.unlock(txn);
    state.write_set.is_provisional = active(Mutant::ToldBeforeCommit);
    Ok(Reply::Done)
}

/// Serves `Request::End`: applies or drops what is prepared, and unlocks.
pub(crate) async fn end(tx: &Tx, txn: TxnId, is_committed: bool) -> Result<Reply> {
    let prepared = tx.state().group().locks.held.get(&txn).and_then(|lock| lock.prepared);
    if let Some(Prepared { index, .. }) = prepared {
        let name = names::txn_record(index);
        if is_committed {
            let entry = tx.get(&name).await.and_then(|record| TxnRecord::decode(&record));
            let Some(TxnRecord::Prepared { slots, effects, .. }) = entry else {
                // The lock stays, or clients would see the transaction in the other groups and not in this one.
                return Err(Error::Damaged);
            };
            apply(tx, effects, slots.bounds().first).await?;
        }
        tx.delete(name);
        tx.state().group().prepared_txns.free_index(index);
    }
    let state = &mut *tx.state();
    state.unlock(txn);
    // Nobody waits for an abort.
    state.write_set.is_provisional = !is_committed || active(Mutant::AppliedBeforeCommit);
    Ok(Reply::Done)
}

async fn apply(tx: &Tx, mut effects: Effects, first_slot: u16) -> Result<()> {
    scripts::take_writes(tx, &mut effects.writes).await;
    effects.apply(tx, first_slot).await
}

/// Serves `Request::Outcome`. A transaction with neither a decision nor a lock is aborted.
pub(crate) fn outcome(state: &mut State, txn: TxnId) -> Reply {
    let group = state.group();
    if group.prepared_txns.decisions.contains_key(&txn) {
        Reply::Done
    } else if group.locks.held.contains_key(&txn) && !active(Mutant::RunningIsAborted) {
        // The coordinator may still ask this group to commit.
        Reply::Busy
    } else {
        state.write_set.is_provisional = active(Mutant::AbortUnconfirmed);
        Reply::Lost
    }
}

pub(crate) fn forget(state: &mut State, txn: TxnId) -> Reply {
    state.write_set.is_provisional = true;
    let prepared_txns = &mut state.group().prepared_txns;
    if let Some(Decision { index, .. }) = prepared_txns.decisions.remove(&txn) {
        prepared_txns.free_index(index);
        state.write_set.write(names::txn_record(index), None);
    }
    Reply::Done
}
