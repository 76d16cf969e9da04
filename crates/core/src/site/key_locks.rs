//! Per-key locks: read-modify-writes of one key are serialized at their replica, or each would miss the other's write.
//! The holder may *coalesce* waiting updates: run them with its own, in one commit. A lock is named by `group`, the
//! prefix that all records of one key share.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::base::id::OpId;
use crate::base::map::FastMap;
use crate::base::time::Time;
use crate::model::command::UpdateKey;

/// An update that waits for its key.
#[derive(Clone, Debug)]
pub struct WaitingUpdate {
    pub op: OpId,
    pub command: UpdateKey,
    /// When it gives up.
    pub deadline: Time,
}

#[derive(Debug)]
struct Queued {
    waiting: WaitingUpdate,
    /// The holder has coalesced this update with its own, and will deliver its outcome.
    is_coalesced: bool,
}

#[derive(Debug)]
struct Queue {
    holder: OpId,
    waiters: VecDeque<Queued>,
}

impl Queue {
    fn waiter_of(&mut self, op: OpId) -> Option<&mut Queued> {
        self.waiters.iter_mut().find(|waiter| waiter.waiting.op == op)
    }
}

/// The holder and the waiters of each key. An operation keeps its position until it ends, even while coalesced, so the
/// lock never passes to one that is gone.
#[derive(Debug, Default)]
pub struct KeyLocks {
    queues: FastMap<Bytes, Queue>,
}

impl KeyLocks {
    #[must_use]
    pub(crate) fn holder(&self, group: &[u8]) -> Option<OpId> {
        self.queues.get(group).map(|queue| queue.holder)
    }

    /// Queues for a key; true if the lock is held at once.
    pub fn acquire(&mut self, group: &Bytes, op: OpId, waiting: impl FnOnce() -> WaitingUpdate) -> bool {
        if let Some(queue) = self.queues.get_mut(group) {
            debug_assert_ne!(queue.holder, op, "an operation does not wait for its own lock");
            queue.waiters.push_back(Queued {
                waiting: waiting(),
                is_coalesced: false,
            });
            return false;
        }
        let waiters = VecDeque::new();
        self.queues.insert(group.clone(), Queue { holder: op, waiters });
        true
    }

    /// The waiters that are not coalesced, in arrival order.
    pub fn waiting(&self, group: &Bytes) -> impl Iterator<Item = &WaitingUpdate> {
        let waiters = self.queues.get(group).into_iter().flat_map(|queue| &queue.waiters);
        waiters
            .filter(|waiter| !waiter.is_coalesced)
            .map(|waiter| &waiter.waiting)
    }

    /// Coalesces a waiter with the holder; false if it no longer waits.
    pub(crate) fn coalesce(&mut self, group: &Bytes, op: OpId) -> bool {
        let waiter = self.queues.get_mut(group).and_then(|queue| queue.waiter_of(op));
        waiter.is_some_and(|waiter| !std::mem::replace(&mut waiter.is_coalesced, true))
    }

    /// Undoes the coalescing, which had no effect: each update waits again in its old position.
    pub(crate) fn requeue(&mut self, group: &Bytes) {
        let queue = self.queues.get_mut(group);
        let waiters = queue.into_iter().flat_map(|queue| &mut queue.waiters);
        waiters.for_each(|waiter| waiter.is_coalesced = false);
    }

    /// True if nothing was done yet for an operation that is in the queue: it waits, or has just been given the lock.
    #[must_use]
    pub fn is_untouched(&self, group: &Bytes, op: OpId) -> bool {
        let is_holder = self.queues.get(group).is_some_and(|queue| queue.holder == op);
        is_holder || self.waiting(group).any(|waiting| waiting.op == op)
    }

    /// Ends an operation. If it held the lock, the updates coalesced with it end too, and the new holder is returned.
    pub fn release(&mut self, group: &Bytes, op: OpId) -> Option<OpId> {
        let queue = self.queues.get_mut(group)?;
        if queue.holder != op {
            queue.waiters.retain(|waiter| waiter.waiting.op != op);
            return None;
        }
        queue.waiters.retain(|waiter| !waiter.is_coalesced);
        let next = queue.waiters.pop_front().map(|waiter| waiter.waiting.op);
        match next {
            Some(next) => queue.holder = next,
            None => drop(self.queues.remove(group)),
        }
        next
    }

    /// How many keys are locked.
    #[must_use]
    pub fn len(&self) -> usize {
        self.queues.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.queues.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::id::BucketId;
    use crate::model::command::{Options, Target};
    use crate::model::keyspace::Update;

    fn waiting(op: u64) -> WaitingUpdate {
        let target = Target {
            bucket: BucketId(1),
            key: Bytes::from_static(b"k"),
            sort: Bytes::new(),
        };
        let update = Update::Del;
        let options = Options::default();
        WaitingUpdate {
            op: OpId(op),
            command: UpdateKey {
                target,
                update,
                options,
            },
            deadline: Time::default(),
        }
    }

    fn queue(ops: std::ops::RangeInclusive<u64>) -> (KeyLocks, Bytes) {
        let mut locks = KeyLocks::default();
        let key = Bytes::from_static(b"k");
        assert!(locks.acquire(&key, OpId(1), || unreachable!("it need not wait")));
        for op in ops {
            assert!(!locks.acquire(&key, OpId(op), || waiting(op)));
        }
        (locks, key)
    }

    #[test]
    fn a_lock_passes_on_in_order_and_neither_to_one_that_has_left_nor_to_one_that_was_taken_along() {
        let (mut locks, key) = queue(2..=5);
        assert!(locks.waiting(&key).map(|waiting| waiting.op.0).eq(2..=5));
        assert_eq!(locks.release(&key, OpId(2)), None);
        assert!(
            locks.coalesce(&key, OpId(4)) && !locks.coalesce(&key, OpId(4)),
            "it goes along once"
        );
        assert!(!locks.coalesce(&key, OpId(1)) && !locks.coalesce(&key, OpId(2)));
        assert!(!locks.is_untouched(&key, OpId(4)) && locks.is_untouched(&key, OpId(1)));
        assert_eq!(locks.release(&key, OpId(1)), Some(OpId(3)));
        assert_eq!(locks.release(&key, OpId(4)), None, "it has been told");
        assert_eq!(locks.release(&key, OpId(3)), Some(OpId(5)));
        assert_eq!(locks.release(&key, OpId(5)), None);
        assert!(locks.is_empty());
    }

    #[test]
    fn those_that_are_set_down_wait_in_their_places_unless_they_have_gone() {
        let (mut locks, key) = queue(2..=4);
        assert!(locks.coalesce(&key, OpId(2)) && locks.coalesce(&key, OpId(3)));
        assert_eq!(locks.release(&key, OpId(2)), None, "its time was up");
        locks.requeue(&key);
        assert!(locks.waiting(&key).map(|waiting| waiting.op.0).eq(3..=4));
        assert_eq!(locks.release(&key, OpId(1)), Some(OpId(3)));
    }
}
