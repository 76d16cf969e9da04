//! A job that blocks on keys of several groups, as `BLPOP` may. It gives its locks back, and waits in each group's
//! queue like any other client. The group in whose queue it comes first locks the slots for it again at once. The next
//! attempt has the same transaction id, and so inherits that lock.
//!
//! If the job then meets a lock, it has to wait, or to give its own locks back. So from the end of one wait to the next
//! it [claims](crate::state::group::claims) its keys, which keeps clients who blocked later from taking their elements.
//! A job that meets an earlier client's claim gives up all its locks before it waits, since that client may need them.

use bytes::Bytes;

use crate::model::limits::KEY_BYTES_MAX;
use crate::model::redirect::Obstacle;
use crate::model::slots::SlotSet;
use crate::participant::commit::{self, take_lock};
use crate::protocol::blocking::{AWAIT_MS_MAX, QueuePosition, Rank};
use crate::protocol::locks::{LOCK_EXPIRY_MS, LockHandle, LockRequest};
use crate::protocol::requests::{Reads, Reply};
use crate::state::group::locks::Waiter;
use crate::state::leader::State;
use crate::tx::Tx;

/// Serves `Request::LockInQueue`.
pub(crate) async fn lock(tx: &Tx, wanted: LockRequest, reads: Reads, position: QueuePosition, queues: bool) -> Reply {
    position.keys().for_each(|key| tx.state().claim(position.rank, key));
    let is_held = tx.state().group().locks.held.contains_key(&wanted.txn);
    if !is_held && let Some(slot) = claimed_slot(tx, &wanted.slots, position.rank).await {
        let state = &mut *tx.state();
        state.write_set.is_provisional = true;
        // The earlier client must not wait behind this request.
        state.unlock(wanted.txn);
        if queues && state.context.may_wait {
            let signal = state.await_slot(slot);
            state.write_set.signals.waits.push(signal);
        }
        return Reply::NotFirstInQueue;
    }
    commit::lock(tx, wanted, reads).await
}

/// Serves `Request::Leave`.
pub(crate) fn leave(state: &mut State, rank: Rank) -> Reply {
    state.write_set.is_provisional = true;
    state.end_claims(rank);
    Reply::Done
}

/// Serves `Request::AwaitInQueue`, which runs when it arrives, at each of its signals, and when its wait ends.
pub(crate) async fn wait(tx: &Tx, held: LockHandle, position: QueuePosition) -> Reply {
    tx.state().write_set.is_provisional = true;
    let slots = {
        let state = &mut *tx.state();
        let waiter = state.group().locks.waiters.get(&held.txn);
        let Some(waiter) = waiter.filter(|waiter| waiter.ticket == held.ticket) else {
            begin(state, held, position);
            return Reply::Done;
        };
        waiter.wanted.slots.clone()
    };
    let mut waits_on = tx.context().may_wait;
    for key in position.keys() {
        // Earlier waiters may have taken all elements.
        waits_on = waits_on && !has_key(tx, key).await;
    }
    let claimed = if waits_on {
        None
    } else {
        claimed_slot(tx, &slots, position.rank).await
    };
    let ticket = tx.random();
    let state = &mut *tx.state();
    let waiter = (state.group().locks.waiters.remove(&held.txn)).expect("no other job has run");
    if !state.group().slots().covers(slots.bounds()) {
        state.unlock(held.txn);
        state.end_claims(position.rank);
    } else if waits_on {
        park(state, waiter, position);
    } else {
        position.keys().for_each(|key| state.claim(position.rank, key));
        lock_again(state, waiter, claimed, ticket);
    }
    Reply::Done
}

/// Locks the slots again when the wait is over. `claimed` is a slot that an earlier client is to have first.
fn lock_again(state: &mut State, waiter: Waiter, claimed: Option<u16>, ticket: u64) {
    let txn = waiter.wanted.txn;
    let node = state.context.asker.node;
    let now_ms = state.context.time_ms;
    if claimed.is_some() {
        state.unlock(txn);
    }
    match claimed.or_else(|| state.group().locks.request(&waiter.wanted, node, now_ms)) {
        Some(slot) if state.context.may_wait => {
            state.group().locks.waiters.insert(txn, waiter);
            // End as blocked, not as waiting. A waiting job tells the queue that its key is empty, which would stop the
            // signal from waking others.
            state.write_set.access.obstacle = Some(Obstacle::Locked(slot));
        }
        Some(_) => state.unlock(txn),
        // If this fails, the next attempt asks for the lock.
        None => drop(take_lock(state, &waiter.wanted, ticket)),
    }
}

/// Unlocks and begins to wait in one job, so no element is missed. If the time to wait is already over, the lock stays.
fn begin(state: &mut State, held: LockHandle, position: QueuePosition) {
    let now_ms = state.context.time_ms;
    let may_wait = state.context.may_wait;
    let Some(lock) = state.lock_of(held).filter(|lock| may_wait && lock.prepared.is_none()) else {
        return;
    };
    let wanted = LockRequest {
        txn: held.txn,
        mode: lock.mode,
        slots: lock.slots.clone(),
        age_ms: 0,
        round: lock.round,
    };
    let waiter = Waiter {
        ticket: held.ticket,
        wanted,
        until_ms: now_ms + AWAIT_MS_MAX + LOCK_EXPIRY_MS,
    };
    park(state, waiter, position);
}

/// Puts the transaction into the group's queue, where it needs neither lock nor claim.
fn park(state: &mut State, waiter: Waiter, position: QueuePosition) {
    state.unlock(waiter.wanted.txn);
    state.end_claims(position.rank);
    state.group().locks.waiters.insert(waiter.wanted.txn, waiter);
    state.write_set.signals.waits = position.signals;
}

/// One of these slots in which an earlier client claims a key that has elements.
async fn claimed_slot(tx: &Tx, slots: &SlotSet, rank: Rank) -> Option<u16> {
    let own = slots.within(tx.slots());
    let since_us = tx.context().asker.since_us;
    let claimed = tx.state().group().locks.claims.ahead_of(&own, since_us, rank);
    for candidate in claimed {
        if has_key(tx, &candidate.key).await {
            return Some(candidate.slot);
        }
    }
    None
}

async fn has_key(tx: &Tx, key: &[u8]) -> bool {
    if key.len() > KEY_BYTES_MAX {
        return false;
    }
    let name = Bytes::copy_from_slice(&tx.state().root.head_name(key));
    tx.get(&name).await.is_some()
}
