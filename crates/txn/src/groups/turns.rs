//! A job that blocks on keys of several groups. It gives its locks back, and waits in each group's queue like any other
//! client. The group in which its turn comes locks the slots for it again at once, so that no later waiter takes the
//! element while the coordinator is on its way. The next attempt has the same id, and so finds that lock its own.

use bytes::Bytes;

use crate::groups::granted::Granted;
use crate::groups::locks::{LAPSE_MS, TxnId, Wanted};
use crate::groups::map::GroupNumber;
use crate::groups::participant::take_lock;
use crate::groups::requests::{Held, Reply, Request};
use crate::groups::routine::{Link, TIMEOUT_MS};
use crate::groups::scope::Obstacle;
use crate::limits::KEY_BYTES_MAX;
use crate::tx::{State, Tx};

/// A job that waits for elements in several groups looks again after so long, in milliseconds.
const AWAIT_MS_MAX: u64 = 1_000;

/// At a coordinator: the locks that groups may have granted again, or may still.
pub(super) struct Turn {
    pub txn: TxnId,
    /// Where the next attempt's rounds begin, so that it gets new tickets.
    pub round: u32,
    pub groups: Vec<GroupNumber>,
}

/// At a group: a transaction that waits for its turn.
pub(super) struct Waiter {
    /// Of the lock that it has given back.
    ticket: u64,
    wanted: Wanted,
    /// By then its call has ended.
    pub until_ms: u64,
}

impl Turn {
    /// No attempt will use it.
    pub(super) fn give_up(self, link: &Link) {
        let (txn, is_committed) = (self.txn, false);
        link.tell_all(self.groups, &Request::End { txn, is_committed });
    }
}

/// The job has found no element. It unlocks, and goes on when some group may have one. Answers the groups that keep
/// its turn; `None` for a reader, which takes no element from anybody.
pub(super) async fn await_elements(
    link: &Link,
    granted: &Granted,
    signals: Vec<Bytes>,
    until_ms: u64,
) -> Option<Vec<GroupNumber>> {
    let mut by_grant = vec![Vec::new(); granted.grants.len()];
    for (place, signal) in granted.by_grant(signals) {
        by_grant[place].push(signal);
    }
    let takes_turns = granted.is_exclusive() && link.shared().moment.has_split_recovery;
    let request = if takes_turns {
        Request::AwaitTurn
    } else {
        Request::Await
    };
    let wait_ms = until_ms.saturating_sub(link.now_ms()).clamp(1, AWAIT_MS_MAX);
    let (mut numbers, mut groups) = (Vec::new(), Vec::new());
    for (place, signals) in by_grant.into_iter().enumerate() {
        let (group, held) = granted.held(place);
        if signals.is_empty() {
            link.tell(group, &Request::Confirm(held));
        } else {
            numbers.push(link.send(group, &request(held, signals), wait_ms, TIMEOUT_MS));
            groups.push(group);
        }
    }
    if numbers.is_empty() {
        link.sleep(wait_ms).await;
    } else {
        link.any(&numbers).await;
    }
    takes_turns.then_some(groups)
}

/// Serves [`Request::AwaitTurn`], which runs when it arrives, at each of its signals, and when its wait ends.
pub(super) async fn wait(tx: &Tx, held: Held, signals: Vec<Bytes>) -> Reply {
    tx.state().draft.is_provisional = true;
    let is_waiting = (tx.state().group().locks.waiters.get(&held.txn)).is_some_and(|it| it.ticket == held.ticket);
    if !is_waiting {
        begin(&mut tx.state(), held, signals);
        return Reply::Done;
    }
    let (has_elements, ticket) = (has_any_key(tx, &signals).await, tx.random());
    let state = &mut *tx.state();
    let (now_ms, may_wait, group) = (state.moment.time_ms, state.moment.may_wait, state.group());
    let waiter = group.locks.waiters.remove(&held.txn).expect("no other job has run");
    if !group.slots().covers(waiter.wanted.slots.bounds()) {
        state.unlock(held.txn);
    } else if may_wait && !has_elements {
        park(state, waiter, signals);
    } else if let Some(slot) = group.locks.request(&waiter.wanted, now_ms) {
        if may_wait {
            group.locks.waiters.insert(held.txn, waiter);
            // A job that waits tells the queue that its key is empty. One that is blocked lets the signal go on.
            state.draft.obstacle = Some(Obstacle::Locked(slot));
        } else {
            state.unlock(held.txn);
        }
    } else {
        // Without the lock it only loses its turn.
        drop(take_lock(state, &waiter.wanted, ticket));
    }
    Reply::Done
}

/// Nothing comes between the unlocking and the wait, so no element is missed. If the wait is over, the lock stays.
fn begin(state: &mut State, held: Held, signals: Vec<Bytes>) {
    let (now_ms, may_wait) = (state.moment.time_ms, state.moment.may_wait);
    let Some(lock) = state.lock_of(held).filter(|lock| may_wait && lock.prepared.is_none()) else {
        return;
    };
    let wanted = Wanted {
        txn: held.txn,
        mode: lock.mode,
        slots: lock.slots.clone(),
        age_ms: 0,
        round: lock.round,
    };
    let waiter = Waiter {
        ticket: held.ticket,
        wanted,
        until_ms: now_ms + AWAIT_MS_MAX + LAPSE_MS,
    };
    park(state, waiter, signals);
}

fn park(state: &mut State, waiter: Waiter, signals: Vec<Bytes>) {
    state.unlock(waiter.wanted.txn);
    state.group().locks.waiters.insert(waiter.wanted.txn, waiter);
    state.draft.waits = signals;
}

/// False if earlier waiters have taken all elements.
async fn has_any_key(tx: &Tx, signals: &[Bytes]) -> bool {
    let keys = signals.iter().map(|signal| &signal[1..]);
    for key in keys.filter(|key| key.len() <= KEY_BYTES_MAX) {
        let name = Bytes::copy_from_slice(&tx.state().root.head_name(key));
        if tx.get(&name).await.is_some() {
            return true;
        }
    }
    false
}
