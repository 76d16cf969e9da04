//! The coordinator's side of a job that blocks on keys of several groups, as `BLPOP` may. Blocked clients are served in
//! order. While a client is out of a group's queue, it *claims* its keys so that later ones can't overtake it.
//! [`crate::participant::blocking`] describes the protocol.

use bytes::Bytes;

use crate::coordinator::task::{Link, TIMEOUT_MS};
use crate::model::slots::{SlotSet, slot_of};
use crate::protocol::blocking::{AWAIT_MS_MAX, QueuePosition, Rank};
use crate::protocol::locks::{GroupNumber, LOCK_EXPIRY_MS, LOCK_TIMEOUT_MS_MAX, LockRequest, TxnId};
use crate::protocol::requests::{Reads, Request};
use crate::state::held_locks::{GrantSignal, HeldLocks};

/// The locks that groups may have granted again to a waiting transaction, or may still grant.
pub(crate) struct InheritedLocks {
    pub txn: TxnId,
    /// The first `LockRequest::round` of the next attempt. It is above all earlier ones, so the groups give the locks
    /// new tickets (ids of grants), and a delayed release of an old grant can't end them.
    pub round: u32,
    pub groups: Vec<GroupNumber>,
    /// True directly after a wait for elements: the next attempt then claims its keys. Later attempts don't, so that
    /// claims expire while a group is down.
    pub follows_wait: bool,
}

impl QueuePosition {
    /// The position of a job whose client began at `since_ms`, by the link's clock.
    pub(crate) fn new(link: &Link, since_ms: Option<u64>) -> Self {
        let age_ms = since_ms.map_or(0, |since_ms| link.now_ms().saturating_sub(since_ms));
        let since_wall_ms = link.state().context.wall_ms.saturating_sub(age_ms);
        let id = link.random();
        Self {
            rank: Rank { since_wall_ms, id },
            signals: Vec::new(),
        }
    }

    /// Builds the lock request of an attempt. Directly after a wait, it claims the keys in its slots.
    pub(crate) fn request(&self, wanted: LockRequest, reads: Reads, inherited: Option<&InheritedLocks>) -> Request {
        let follows_wait = inherited.is_some_and(|inherited| inherited.follows_wait);
        let is_claimed = |signal: &&Bytes| follows_wait && wanted.slots.around(slot_of(&signal[1..])).is_some();
        let position = Self {
            rank: self.rank,
            signals: self.signals.iter().filter(is_claimed).cloned().collect(),
        };
        Request::LockInQueue {
            wanted,
            reads,
            position,
            queues: false,
        }
    }

    /// Waits in a group until the earlier clients there have been served. The job must hold no lock.
    pub(crate) async fn queue(&self, link: &Link, group: GroupNumber, wanted: LockRequest) -> InheritedLocks {
        let txn = wanted.txn;
        let rank = self.rank;
        let signals = Vec::new();
        let request = Request::LockInQueue {
            wanted,
            reads: Reads::default(),
            position: Self { rank, signals },
            queues: true,
        };
        link.answer(link.send(group, &request, LOCK_TIMEOUT_MS_MAX, LOCK_EXPIRY_MS / 2))
            .await;
        InheritedLocks {
            txn,
            round: 1,
            groups: vec![group],
            follows_wait: false,
        }
    }

    /// Ends the client's claims.
    pub(crate) fn leave(self, link: &Link) {
        let slots = SlotSet::from_iter(self.keys().map(slot_of));
        let groups = link.map().share_out(&slots).into_iter().map(|(group, _)| group);
        link.tell_all(groups, &Request::Leave(self.rank));
    }
}

impl InheritedLocks {
    /// Releases the locks, because no attempt will inherit them.
    pub(crate) fn give_up(self, link: &Link) {
        let txn = self.txn;
        let is_committed = false;
        link.tell_all(self.groups, &Request::End { txn, is_committed });
    }
}

/// For a job that has found no element: unlocks, and waits until some group may have one. Returns the groups that keep
/// the job's queue position; `None` for a job without a position, such as a reader, which takes no element from
/// anybody.
pub(crate) async fn await_elements(
    link: &Link,
    locks: &HeldLocks,
    signals: Vec<Bytes>,
    mut position: Option<&mut QueuePosition>,
    until_ms: u64,
) -> Option<Vec<GroupNumber>> {
    let mut by_grant = vec![Vec::new(); locks.grants.len()];
    for GrantSignal { grant_index, signal } in locks.by_grant(signals) {
        by_grant[grant_index].push(signal);
    }
    if let Some(position) = &mut position {
        position.signals = by_grant.concat();
    }
    let rank = position.map(|position| position.rank);
    let wait_ms = until_ms.saturating_sub(link.now_ms()).clamp(1, AWAIT_MS_MAX);
    let mut numbers = Vec::new();
    let mut groups = Vec::new();
    for (at, signals) in by_grant.into_iter().enumerate() {
        let group = locks.group(at);
        let held = locks.handle(at);
        if signals.is_empty() {
            link.tell(group, &Request::Confirm(held));
            continue;
        }
        let request = match rank {
            Some(rank) => Request::AwaitInQueue(held, QueuePosition { rank, signals }),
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
