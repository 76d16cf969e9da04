//! Room in this node's memory for what replicas answer to reads. Short answers need none. Before the replicas send long ones there must
//! be room for all of them: many clients that ask for large values at once would take any memory otherwise. Reads that find none wait,
//! and the oldest command goes first. So the first of many batches are done whole, and not a part of each.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;

use crate::base::id::OpId;
use crate::base::limits::SHORT_ANSWER_BYTES_MAX;

/// The batch that a read belongs to, or else the read itself, and the read.
pub type WaitingRead = (OpId, OpId);

/// What there is, and what reads have taken of it.
#[derive(Debug)]
pub struct MemoryBudget {
    /// Longer answers need room.
    pub short_bytes_max: usize,
    /// Clients hold all that there is.
    pub is_spent: bool,
    bytes_max: usize,
    taken: Rc<Cell<usize>>,
    waiting: Rc<RefCell<BTreeSet<WaitingRead>>>,
    /// Room was given back, or a turn.
    has_more: Rc<Cell<bool>>,
}

impl Default for MemoryBudget {
    fn default() -> Self {
        Self {
            short_bytes_max: SHORT_ANSWER_BYTES_MAX,
            is_spent: false,
            bytes_max: usize::MAX,
            taken: Rc::default(),
            waiting: Rc::default(),
            has_more: Rc::default(),
        }
    }
}

impl MemoryBudget {
    /// Reads may take so much together from now on. What they have taken they keep.
    pub fn set_bytes_max(&mut self, bytes_max: usize) {
        self.bytes_max = bytes_max;
    }

    /// What they have taken.
    #[must_use]
    pub fn taken(&self) -> usize {
        self.taken.get()
    }

    /// Takes so much, if it is there and nobody waits for it.
    #[must_use]
    pub fn take(&self, bytes: usize) -> Option<Share> {
        (self.waiting.borrow().is_empty() && self.has(bytes)).then(|| self.hold(bytes))
    }

    /// A read waits for its turn.
    #[must_use]
    pub fn wait(&self, read: WaitingRead) -> Turn {
        self.waiting.borrow_mut().insert(read);
        Turn {
            read,
            waiting: Rc::clone(&self.waiting),
            has_more: Rc::clone(&self.has_more),
        }
    }

    /// The read that should look whether there is room now: something was given back since this was last asked.
    #[must_use]
    pub fn next(&self) -> Option<OpId> {
        let has_more = self.has_more.replace(false);
        has_more.then(|| self.waiting.borrow().first().map(|waiting| waiting.1))?
    }

    /// Takes so much, if it is there and the read's turn has come.
    #[must_use]
    pub fn take_in_turn(&self, turn: &Turn, bytes: usize) -> Option<Share> {
        let is_first = self.waiting.borrow().first() == Some(&turn.read);
        (is_first && self.has(bytes)).then(|| self.hold(bytes))
    }

    /// Takes so much for what is here already.
    #[must_use]
    pub fn hold(&self, bytes: usize) -> Share {
        self.taken.set(self.taken.get().saturating_add(bytes));
        Share {
            bytes,
            taken: Rc::clone(&self.taken),
            has_more: Rc::clone(&self.has_more),
        }
    }

    /// Where nobody has taken any there is enough, or a very long value could never be read. But not if unread answers have left
    /// none at all: read after read would add to them.
    fn has(&self, bytes: usize) -> bool {
        let taken = self.taken.get();
        (taken == 0 && !self.is_spent) || taken.saturating_add(bytes) <= self.bytes_max
    }
}

/// A read's place among those that wait. It is free for the next once this is dropped.
#[derive(Debug)]
pub struct Turn {
    read: WaitingRead,
    waiting: Rc<RefCell<BTreeSet<WaitingRead>>>,
    has_more: Rc<Cell<bool>>,
}

impl Drop for Turn {
    fn drop(&mut self) {
        self.waiting.borrow_mut().remove(&self.read);
        self.has_more.set(true);
    }
}

/// What one read has taken. It is given back with this.
#[derive(Debug)]
pub struct Share {
    bytes: usize,
    taken: Rc<Cell<usize>>,
    has_more: Rc<Cell<bool>>,
}

impl Share {
    /// Adds what another has taken of the same room.
    pub fn join(&mut self, mut other: Self) {
        self.bytes += std::mem::take(&mut other.bytes);
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.taken.set(self.taken.get() - self.bytes);
        self.has_more.set(true);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_taken_is_there_for_others_once_it_is_given_back() {
        let mut room = MemoryBudget::default();
        room.set_bytes_max(100);
        let mut first = room.take(60).expect("there is room");
        assert!(room.take(41).is_none());
        first.join(room.take(40).expect("there is room"));
        assert_eq!(room.taken(), 100);
        drop(first);
        assert_eq!(room.taken(), 0);
    }

    #[test]
    fn those_that_wait_have_their_turn_in_the_order_in_which_they_began() {
        let mut room = MemoryBudget::default();
        room.set_bytes_max(100);
        let first = room.hold(100);
        let (second, third) = (room.wait((OpId(2), OpId(9))), room.wait((OpId(3), OpId(3))));
        assert!(room.take_in_turn(&second, 50).is_none());
        drop(first);
        assert!(room.take_in_turn(&third, 50).is_none() && room.take(1).is_none());
        let share = room.take_in_turn(&second, 50);
        drop(second);
        assert!(share.is_some() && room.take_in_turn(&third, 50).is_some());
    }

    #[test]
    fn one_alone_gets_what_it_needs_however_little_there_is() {
        let mut room = MemoryBudget::default();
        room.set_bytes_max(0);
        let first = room.take(1_000);
        assert!(first.is_some() && room.take(1).is_none());
    }
}
