//! A job that blocks on keys of several groups. It gives its locks back, and waits in each group's queue like any other
//! client. The group in which its turn comes locks the slots for it again at once. The next attempt has the same id,
//! and so finds that lock its own.
//!
//! If it meets a lock, it has to wait or to give its own back. So from the end of one wait to the next it
//! [claims](super::claims) its keys. A job that meets an earlier client's claim gives up all its locks before it waits,
//! since that client may need them.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::coordinator::routing::map::GroupNumber;
use crate::coordinator::task::{Link, TIMEOUT_MS};
use crate::model::limits::KEY_BYTES_MAX;
use crate::model::slots::{Slots, slot_of};
use crate::participant::commit::{self, take_lock};
use crate::protocol::requests::{Held, Reads, Reply, Request};
use crate::state::access::Obstacle;
use crate::state::group::claims::Rank;
use crate::state::group::locks::{LAPSE_MS, PATIENCE_MS_MAX, TxnId, Wanted};
use crate::state::held_locks::Granted;
use crate::state::leader::State;
use crate::tx::Tx;

/// A job that waits for elements in several groups looks again after so long, in milliseconds.
const AWAIT_MS_MAX: u64 = 1_000;

/// A client's place among the waiters.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Place {
    pub rank: Rank,
    /// Of the keys that it has waited for.
    pub signals: Vec<Bytes>,
}

/// At a coordinator: the locks that groups may have granted again, or may still.
pub(crate) struct Turn {
    pub txn: TxnId,
    /// Where the next attempt's rounds begin, so that it gets new tickets.
    pub round: u32,
    pub groups: Vec<GroupNumber>,
    /// The next attempt claims its keys. Later ones don't, so that claims lapse while a group is down.
    pub follows_wait: bool,
}

/// At a group: a transaction that waits for its turn.
pub(crate) struct Waiter {
    /// Of the lock that it has given back.
    ticket: u64,
    wanted: Wanted,
    /// By then its call has ended.
    pub until_ms: u64,
}

impl Place {
    /// For a job that began at this time of the link.
    pub(crate) fn new(link: &Link, since_ms: Option<u64>) -> Self {
        let age_ms = since_ms.map_or(0, |since_ms| link.now_ms().saturating_sub(since_ms));
        let since_wall_ms = link.shared().moment.wall_ms.saturating_sub(age_ms);
        let id = link.random();
        Self {
            rank: Rank { since_wall_ms, id },
            signals: Vec::new(),
        }
    }

    pub(crate) fn is_sound(&self) -> bool {
        self.signals.iter().all(|signal| !signal.is_empty())
    }

    fn keys(&self) -> impl Iterator<Item = &[u8]> {
        self.signals.iter().map(|signal| &signal[1..])
    }

    /// The request for a lock, in the attempt that has this turn.
    pub(crate) fn request(&self, wanted: Wanted, reads: Reads, turn: Option<&Turn>) -> Request {
        let follows_wait = turn.is_some_and(|turn| turn.follows_wait);
        let is_claimed = |signal: &&Bytes| follows_wait && wanted.slots.around(slot_of(&signal[1..])).is_some();
        let place = Self {
            rank: self.rank,
            signals: self.signals.iter().filter(is_claimed).cloned().collect(),
        };
        Request::LockInTurn {
            wanted,
            reads,
            place,
            queues: false,
        }
    }

    /// The job holds no lock. It waits in a group until the earlier clients there have been served.
    pub(crate) async fn queue(&self, link: &Link, group: GroupNumber, wanted: Wanted) -> Turn {
        let (txn, rank, signals) = (wanted.txn, self.rank, Vec::new());
        let request = Request::LockInTurn {
            wanted,
            reads: Reads::default(),
            place: Self { rank, signals },
            queues: true,
        };
        link.answer(link.send(group, &request, PATIENCE_MS_MAX, LAPSE_MS / 2))
            .await;
        Turn {
            txn,
            round: 1,
            groups: vec![group],
            follows_wait: false,
        }
    }

    /// Ends its claims.
    pub(crate) fn leave(self, link: &Link) {
        let slots = Slots::from_iter(self.keys().map(slot_of));
        let groups = link.map().share_out(&slots).into_iter().map(|(group, _)| group);
        link.tell_all(groups, &Request::Leave(self.rank));
    }
}

impl Turn {
    /// No attempt will use it.
    pub(crate) fn give_up(self, link: &Link) {
        let (txn, is_committed) = (self.txn, false);
        link.tell_all(self.groups, &Request::End { txn, is_committed });
    }
}

/// The job has found no element. It unlocks, and goes on when some group may have one. Answers the groups that keep
/// its turn; `None` for a job without a place, such as a reader, which takes no element from anybody.
pub(crate) async fn await_elements(
    link: &Link,
    granted: &Granted,
    signals: Vec<Bytes>,
    mut place: Option<&mut Place>,
    until_ms: u64,
) -> Option<Vec<GroupNumber>> {
    let mut by_grant = vec![Vec::new(); granted.grants.len()];
    for (at, signal) in granted.by_grant(signals) {
        by_grant[at].push(signal);
    }
    if let Some(place) = &mut place {
        place.signals = by_grant.concat();
    }
    let rank = place.map(|place| place.rank);
    let wait_ms = until_ms.saturating_sub(link.now_ms()).clamp(1, AWAIT_MS_MAX);
    let (mut numbers, mut groups) = (Vec::new(), Vec::new());
    for (at, signals) in by_grant.into_iter().enumerate() {
        let (group, held) = granted.held(at);
        if signals.is_empty() {
            link.tell(group, &Request::Confirm(held));
            continue;
        }
        let request = match rank {
            Some(rank) => Request::AwaitTurn(held, Place { rank, signals }),
            None => Request::Await(held, signals),
        };
        numbers.push(link.send(group, &request, wait_ms, TIMEOUT_MS));
        groups.push(group);
    }
    if numbers.is_empty() {
        link.sleep(wait_ms).await;
    } else {
        link.any(&numbers).await;
    }
    rank.map(|_| groups)
}

/// Serves [`Request::LockInTurn`].
pub(crate) async fn lock(tx: &Tx, wanted: Wanted, reads: Reads, place: Place, queues: bool) -> Reply {
    place.keys().for_each(|key| tx.state().claim(place.rank, key));
    let is_held = tx.state().group().locks.held.contains_key(&wanted.txn);
    if !is_held && let Some(slot) = claimed_slot(tx, &wanted.slots, place.rank).await {
        let state = &mut *tx.state();
        state.draft.is_provisional = true;
        // The earlier client must not wait behind this request.
        state.unlock(wanted.txn);
        if queues && state.moment.may_wait {
            let signal = state.await_slot(slot);
            state.draft.waits.push(signal);
        }
        return Reply::OutOfTurn;
    }
    commit::lock(tx, wanted, reads).await
}

/// Serves [`Request::Leave`].
pub(crate) fn leave(state: &mut State, rank: Rank) -> Reply {
    state.draft.is_provisional = true;
    state.end_claims(rank);
    Reply::Done
}

/// Serves [`Request::AwaitTurn`], which runs when it arrives, at each of its signals, and when its wait ends.
pub(crate) async fn wait(tx: &Tx, held: Held, place: Place) -> Reply {
    tx.state().draft.is_provisional = true;
    let slots = {
        let state = &mut *tx.state();
        let waiter = state.group().locks.waiters.get(&held.txn);
        let Some(waiter) = waiter.filter(|waiter| waiter.ticket == held.ticket) else {
            begin(state, held, place);
            return Reply::Done;
        };
        waiter.wanted.slots.clone()
    };
    let mut waits_on = tx.moment().may_wait;
    for key in place.keys() {
        // Earlier waiters may have taken all elements.
        waits_on = waits_on && !has_key(tx, key).await;
    }
    let claimed = if waits_on {
        None
    } else {
        claimed_slot(tx, &slots, place.rank).await
    };
    let ticket = tx.random();
    let state = &mut *tx.state();
    let waiter = (state.group().locks.waiters.remove(&held.txn)).expect("no other job has run");
    if !state.group().slots().covers(slots.bounds()) {
        state.unlock(held.txn);
        state.end_claims(place.rank);
    } else if waits_on {
        park(state, waiter, place);
    } else {
        place.keys().for_each(|key| state.claim(place.rank, key));
        lock_again(state, waiter, claimed, ticket);
    }
    Reply::Done
}

/// The wait is over. `claimed` is a slot that an earlier client is to have first.
fn lock_again(state: &mut State, waiter: Waiter, claimed: Option<u16>, ticket: u64) {
    let (txn, node, now_ms) = (waiter.wanted.txn, state.moment.asker.node, state.moment.time_ms);
    if claimed.is_some() {
        state.unlock(txn);
    }
    match claimed.or_else(|| state.group().locks.request(&waiter.wanted, node, now_ms)) {
        Some(slot) if state.moment.may_wait => {
            state.group().locks.waiters.insert(txn, waiter);
            // A job that waits tells the queue that its key is empty. One that is blocked lets the signal go on.
            state.draft.obstacle = Some(Obstacle::Locked(slot));
        }
        Some(_) => state.unlock(txn),
        // If this fails, the next attempt asks for the lock.
        None => drop(take_lock(state, &waiter.wanted, ticket)),
    }
}

/// Nothing comes between the unlocking and the wait, so no element is missed. If the wait is over, the lock stays.
fn begin(state: &mut State, held: Held, place: Place) {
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
    park(state, waiter, place);
}

/// In the queue it needs no claim.
fn park(state: &mut State, waiter: Waiter, place: Place) {
    state.unlock(waiter.wanted.txn);
    state.end_claims(place.rank);
    state.group().locks.waiters.insert(waiter.wanted.txn, waiter);
    state.draft.waits = place.signals;
}

/// One of these slots in which an earlier client claims a key that has elements.
async fn claimed_slot(tx: &Tx, slots: &Slots, rank: Rank) -> Option<u16> {
    let (own, since_us) = (slots.within(tx.slots()), tx.moment().asker.since_us);
    let claimed = tx.state().group().locks.claims.ahead_of(&own, since_us, rank);
    for (slot, key) in claimed {
        if has_key(tx, &key).await {
            return Some(slot);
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
