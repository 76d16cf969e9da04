//! The lock table of one group, in its leader's memory. A request gets all its slots or none. The oldest transaction
//! goes first, even if it has had to begin again, so none starves.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::model::slots::{SLOTS, SlotRange, SlotSet};
use crate::mutants::{Mutant, active};
use crate::protocol::locks::{GroupNumber, LOCK_TIMEOUT_MS, LOCK_TIMEOUT_MS_MAX, LockMode, LockRequest, TxnId};
use crate::state::group::claims::{Claim, Claims};

/// The value in `LockTable::holders` for a slot that is locked exclusively.
const WRITER: u16 = u16::MAX;
/// The most locks and waiting requests in a group; more are refused. Each request is compared with all that wait.
const LOCKS_MAX: usize = 4_096;

pub(crate) struct Lock {
    /// Identifies this grant. It is random and not derived from the term, because a leader that repairs damage loses
    /// its memory within a term.
    pub ticket: u64,
    /// The `LockRequest::round` of the request that got the ticket. Only a request of a later round gets a new one.
    pub round: u32,
    pub mode: LockMode,
    pub slots: SlotSet,
    /// The group's revision at the grant. The transaction's revision will be higher.
    pub floor: u64,
    /// When the coordinator was last heard from, or the primary participant was last asked for the outcome.
    pub heard_ms: u64,
    /// Set once the transaction is prepared. The lock does not expire then.
    pub prepared: Option<Prepared>,
    pub arrival: u64,
    /// The coordinator's node. It does not matter once the transaction is prepared.
    pub node: u32,
}

/// What a group needs to finish a transaction that it has prepared.
#[derive(Clone, Copy)]
pub(crate) struct Prepared {
    /// The group that decides the outcome.
    pub primary: GroupNumber,
    /// The index of the transaction's stored record.
    pub index: u32,
}

struct Waiting {
    txn: TxnId,
    mode: LockMode,
    slots: SlotSet,
    began_ms: i128,
    arrival: u64,
    until_ms: u64,
    node: u32,
}

#[derive(Default)]
pub(crate) struct LockTable {
    pub held: BTreeMap<TxnId, Lock>,
    waiting: Vec<Waiting>,
    /// The transactions that are blocked on empty keys, as in `BLPOP`, and are to get their locks back when an element
    /// comes.
    pub waiters: BTreeMap<TxnId, Waiter>,
    pub claims: Claims,
    /// The nodes whose connections have broken since the last sweep.
    pub lost_nodes: BTreeSet<u32>,
    arrivals: u64,
    /// For each slot: how many readers share its lock, or `WRITER`. Empty until the first lock.
    holders: Vec<u16>,
    /// The slots for whose signals some job waits.
    awaited: BTreeSet<u16>,
    /// The leader is about to transfer its leadership, so it grants no [wide](is_wide) lock.
    pub is_draining: bool,
}

/// A transaction that has given its lock back, and waits for an element in this group.
pub(crate) struct Waiter {
    /// The ticket of the lock that it has given back.
    pub ticket: u64,
    pub wanted: LockRequest,
    /// The waiter is dropped after this time, by which its call has ended.
    pub until_ms: u64,
}

/// True for a lock on a range of slots. Locks end with their leader's term. A transaction with a wide lock then has to
/// queue again for many slots, mostly in all groups, and would never get through while one leader after another steps
/// down.
fn is_wide(mode: LockMode, slots: &SlotSet) -> bool {
    mode != LockMode::Passing && slots.ranges().iter().any(|range| range.len() > 1)
}

impl LockTable {
    pub(crate) fn len(&self) -> usize {
        self.held.len() + self.waiting.len()
    }

    /// True if a wide lock is held. A prepared lock does not count: the next leader takes it over.
    pub(crate) fn holds_wide(&self) -> bool {
        (self.held.values()).any(|lock| lock.prepared.is_none() && is_wide(lock.mode, &lock.slots))
    }

    /// True if a held lock conflicts with using the slot in this mode.
    #[inline]
    pub(crate) fn bars(&self, slot: u16, mode: LockMode) -> bool {
        let holders = self.holders.get(usize::from(slot)).copied().unwrap_or(0);
        holders == WRITER || (holders > 0 && mode == LockMode::Exclusive)
    }

    /// The first slot from `first` on that can't be read, or `end`.
    pub(crate) fn first_barred(&self, first: u16, end: u16) -> u16 {
        let mut slots = if self.held.is_empty() { 0..0 } else { first..end };
        slots.find(|slot| self.bars(*slot, LockMode::Shared)).unwrap_or(end)
    }

    /// Returns a slot that the request must wait for, or `None` if it can be granted. A request that waits keeps its
    /// position in the queue until it is granted or withdrawn.
    pub(crate) fn request(&mut self, wanted: &LockRequest, node: u32, now_ms: u64) -> Option<u16> {
        let txn = wanted.txn;
        let mode = wanted.mode;
        let slots = &wanted.slots;
        let index = self.waiting.iter().position(|waiting| waiting.txn == txn);
        let began_ms = i128::from(now_ms) - i128::from(wanted.age_ms);
        let began_ms = index.map_or(began_ms, |index| self.waiting[index].began_ms);
        let arrival = index.map_or(self.arrivals + 1, |index| self.waiting[index].arrival);
        let obstacle = if self.is_draining && is_wide(mode, slots) {
            Some(slots.bounds().first)
        } else if mode == LockMode::Passing {
            let writers = self.held.values().filter(|lock| lock.mode == LockMode::Exclusive);
            let mut earlier = writers.filter(|lock| lock.arrival < arrival);
            earlier.find_map(|lock| lock.slots.first_shared(slots))
        } else {
            let is_ahead = |other: &&Waiting| {
                (other.began_ms, other.arrival) < (began_ms, arrival) && other.mode != LockMode::Passing
            };
            let ahead = self.waiting.iter().filter(is_ahead);
            let mut against = ahead.filter(|other| mode == LockMode::Exclusive || other.mode == LockMode::Exclusive);
            // A writer that takes no lock is in no queue, so overlapping readers could keep it waiting for ever.
            let is_awaited = |slot: u16| {
                self.bars(slot, LockMode::Exclusive)
                    && self.awaited.contains(&slot)
                    && !active(Mutant::ReadersStarveWriter)
            };
            let barred = slots.iter().find(|slot| self.bars(*slot, mode) || is_awaited(*slot));
            barred.or_else(|| against.find_map(|other| slots.first_shared(&other.slots)))
        };
        if index.is_none() && self.len() >= LOCKS_MAX {
            return Some(slots.bounds().first);
        } else if index.is_none() && obstacle.is_some() {
            self.arrivals = arrival;
            self.waiting.push(Waiting {
                txn,
                mode,
                slots: slots.clone(),
                began_ms,
                arrival,
                until_ms: now_ms + LOCK_TIMEOUT_MS_MAX + LOCK_TIMEOUT_MS,
                node,
            });
        }
        debug_assert!(self.waiting.len() <= LOCKS_MAX, "the queue for locks is bounded");
        obstacle
    }

    pub(crate) fn grant(&mut self, txn: TxnId, mut lock: Lock) {
        self.waiting.retain(|waiting| waiting.txn != txn);
        self.arrivals += 1;
        lock.arrival = self.arrivals;
        self.holders.resize(SLOTS.into(), 0);
        self.count(&lock, |holders| {
            if lock.mode == LockMode::Exclusive {
                WRITER
            } else {
                holders + 1
            }
        });
        self.held.insert(txn, lock);
    }

    /// Ends a transaction's lock or request, and adds the signals that wake the jobs which waited for it.
    pub(crate) fn release(&mut self, txn: TxnId, signals: &mut Vec<Bytes>) {
        self.waiters.remove(&txn);
        if let Some(lock) = self.held.remove(&txn) {
            self.count(&lock, |holders| {
                if holders == WRITER {
                    0
                } else {
                    holders.saturating_sub(1)
                }
            });
            let holders = &self.holders;
            let is_free = |slot: &u16| lock.slots.around(*slot).is_some() && holders[usize::from(*slot)] == 0;
            signals.extend(self.awaited.extract_if(.., is_free).map(signal));
        } else if let Some(index) = self.waiting.iter().position(|waiting| waiting.txn == txn) {
            let slots = self.waiting.remove(index).slots;
            self.wake(&slots, signals);
        }
    }

    /// Ends the claims for which `is_over` holds, and adds the signals that wake the jobs which waited for them.
    pub(crate) fn end_claims(&mut self, is_over: impl Fn(&Claim) -> bool, signals: &mut Vec<Bytes>) {
        let slots = self.claims.remove(is_over);
        if !slots.is_empty() {
            self.wake(&slots.into_iter().collect(), signals);
        }
    }

    /// The waiting requests whose coordinators have long given up, or are disconnected.
    pub(crate) fn abandoned(&self, now_ms: u64) -> impl Iterator<Item = TxnId> {
        let is_over = move |waiting: &&Waiting| waiting.until_ms < now_ms || self.lost_nodes.contains(&waiting.node);
        self.waiting.iter().filter(is_over).map(|waiting| waiting.txn)
    }

    /// Returns the signal that is sent when this slot may have become free. Its first byte is the number of no
    /// [`Kind`](crate::Kind).
    pub(crate) fn signal_of(&mut self, slot: u16) -> Bytes {
        self.awaited.insert(slot);
        signal(slot)
    }

    /// Every transaction that holds an exclusive lock will have a revision above the returned one.
    pub(crate) fn floor(&self) -> u64 {
        let writers = self.held.values().filter(|lock| lock.mode == LockMode::Exclusive);
        writers.map(|lock| lock.floor).min().unwrap_or(u64::MAX)
    }

    /// True if a writer has held all of `slots` since before this revision.
    pub(crate) fn has_writer_below(&self, slots: SlotRange, revision: u64) -> bool {
        let mut writers = self.held.values().filter(|lock| lock.mode == LockMode::Exclusive);
        writers.any(|lock| lock.floor < revision && lock.slots.ranges() == [slots])
    }

    fn count(&mut self, lock: &Lock, change: impl Fn(u16) -> u16) {
        if lock.mode != LockMode::Passing {
            for range in lock.slots.ranges().iter() {
                let holders = &mut self.holders[range.indexes()];
                holders.iter_mut().for_each(|holders| *holders = change(*holders));
            }
        }
    }

    fn wake(&mut self, slots: &SlotSet, signals: &mut Vec<Bytes>) {
        let freed = self.awaited.extract_if(.., |slot| slots.around(*slot).is_some());
        signals.extend(freed.map(signal));
    }
}

fn signal(slot: u16) -> Bytes {
    Bytes::copy_from_slice(&[0xfd, (slot >> 8) as u8, slot as u8])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wanted(txn: TxnId, age_ms: u64) -> LockRequest {
        LockRequest {
            txn,
            mode: LockMode::Exclusive,
            slots: [7].into_iter().collect(),
            age_ms,
            round: 0,
        }
    }

    #[test]
    fn a_leader_that_drains_grants_single_slots_but_no_range() {
        let mut locks = LockTable {
            is_draining: true,
            ..LockTable::default()
        };
        let wide = LockRequest {
            slots: (3..6).collect(),
            ..wanted(2, 0)
        };
        assert_eq!(locks.request(&wide, 1, 0), Some(3));
        assert_eq!(locks.request(&wanted(1, 0), 1, 0), None);
        locks.is_draining = false;
        assert_eq!(locks.request(&wide, 1, 0), None);
    }

    #[test]
    fn a_transaction_that_begins_again_goes_before_younger_ones() {
        let mut locks = LockTable::default();
        let lock = Lock {
            ticket: 0,
            round: 0,
            mode: LockMode::Exclusive,
            slots: wanted(1, 0).slots,
            floor: 0,
            heard_ms: 0,
            prepared: None,
            arrival: 0,
            node: 1,
        };
        locks.grant(1, lock);
        let young = wanted(2, 0);
        let old = wanted(3, 600);
        assert_eq!(locks.request(&young, 1, 1_000), Some(7));
        assert_eq!(locks.request(&old, 1, 1_100), Some(7));
        locks.release(1, &mut Vec::new());
        assert_eq!(locks.request(&young, 1, 1_200), Some(7));
        assert_eq!(locks.request(&old, 1, 1_200), None);
    }
}
