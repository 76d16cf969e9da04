//! The memory budget for read replies. Short replies need no reservation. Before replicas send long ones, memory is
//! reserved for all of them, or many clients reading large values could exhaust it. Reads that find none wait, oldest
//! command first, so that the first of many batches complete instead of each getting a part.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;

use crate::base::id::OpId;
use crate::base::limits::SHORT_ANSWER_BYTES_MAX;

/// A waiting read's key in the queue: the id of its batch (or its own, if it has none), and its own id.
pub(crate) type WaitingRead = (OpId, OpId);

/// The budget, and how much of it reads have reserved.
#[derive(Debug)]
pub struct MemoryBudget {
    /// Longer answers need a reservation.
    pub short_bytes_max: usize,
    /// The server's memory limit for clients is reached, so even a lone read gets no more than `bytes_max`.
    pub is_spent: bool,
    bytes_max: usize,
    taken: Rc<Cell<usize>>,
    /// The long outcomes of the present step. Their reads are over, but the driver counts them only after the step.
    answered: usize,
    waiting: Rc<RefCell<BTreeSet<WaitingRead>>>,
    /// A reservation or a queue position was released.
    has_more: Rc<Cell<bool>>,
}

impl Default for MemoryBudget {
    fn default() -> Self {
        Self {
            short_bytes_max: SHORT_ANSWER_BYTES_MAX,
            is_spent: false,
            bytes_max: usize::MAX,
            taken: Rc::default(),
            answered: 0,
            waiting: Rc::default(),
            has_more: Rc::default(),
        }
    }
}

impl MemoryBudget {
    /// Changes the budget. Existing reservations stay.
    pub fn set_bytes_max(&mut self, bytes_max: usize) {
        self.bytes_max = bytes_max;
    }

    /// Counts an outcome of so many bytes until the step ends.
    #[inline]
    pub(crate) fn on_outcome(&mut self, bytes: usize) {
        if bytes > self.short_bytes_max {
            self.answered = self.answered.saturating_add(bytes);
        }
    }

    #[inline]
    pub(crate) fn end_step(&mut self) {
        if std::mem::take(&mut self.answered) > 0 {
            self.has_more.set(true);
        }
    }

    /// The bytes reserved.
    #[must_use]
    pub fn taken(&self) -> usize {
        self.taken.get()
    }

    /// Reserves `bytes` if they are free and no read is waiting.
    #[must_use]
    pub fn take(&self, bytes: usize) -> Option<Reservation> {
        (self.waiting.borrow().is_empty() && self.has(bytes)).then(|| self.hold(bytes))
    }

    /// Queues a read. It keeps its position until the returned `QueuePosition` is dropped.
    #[must_use]
    pub fn wait(&self, read: WaitingRead) -> QueuePosition {
        self.waiting.borrow_mut().insert(read);
        QueuePosition {
            read,
            waiting: Rc::clone(&self.waiting),
            has_more: Rc::clone(&self.has_more),
        }
    }

    /// The read that should try again, if something was released since the last call.
    #[must_use]
    pub fn next(&self) -> Option<OpId> {
        let has_more = self.has_more.replace(false);
        has_more.then(|| self.waiting.borrow().first().map(|waiting| waiting.1))?
    }

    /// Reserves `bytes` if they are free and this read is first in the queue.
    #[must_use]
    pub(crate) fn take_if_first(&self, position: &QueuePosition, bytes: usize) -> Option<Reservation> {
        let is_first = self.waiting.borrow().first() == Some(&position.read);
        (is_first && self.has(bytes)).then(|| self.hold(bytes))
    }

    /// Reserves `bytes` for data that is already in memory.
    #[must_use]
    pub fn hold(&self, bytes: usize) -> Reservation {
        self.taken.set(self.taken.get().saturating_add(bytes));
        Reservation {
            bytes,
            taken: Rc::clone(&self.taken),
            has_more: Rc::clone(&self.has_more),
        }
    }

    /// An unused budget admits any size, or a very long value could never be read. The exception is when unread answers
    /// have exhausted it: read after read would add to them.
    fn has(&self, bytes: usize) -> bool {
        let taken = self.taken.get().saturating_add(self.answered);
        (taken == 0 && !self.is_spent) || taken.saturating_add(bytes) <= self.bytes_max
    }
}

/// A read's position in the queue, released on drop.
#[derive(Debug)]
pub struct QueuePosition {
    read: WaitingRead,
    waiting: Rc<RefCell<BTreeSet<WaitingRead>>>,
    has_more: Rc<Cell<bool>>,
}

impl Drop for QueuePosition {
    fn drop(&mut self) {
        self.waiting.borrow_mut().remove(&self.read);
        self.has_more.set(true);
    }
}

/// One read's reservation, released on drop.
#[derive(Debug)]
pub struct Reservation {
    bytes: usize,
    taken: Rc<Cell<usize>>,
    has_more: Rc<Cell<bool>>,
}

impl Reservation {
    /// Absorbs another reservation from the same budget.
    pub fn join(&mut self, mut other: Self) {
        debug_assert!(
            Rc::ptr_eq(&self.taken, &other.taken),
            "both reservations are of one budget"
        );
        self.bytes += std::mem::take(&mut other.bytes);
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        debug_assert!(self.bytes <= self.taken.get(), "no more is released than was reserved");
        self.taken.set(self.taken.get() - self.bytes);
        self.has_more.set(true);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_taken_is_there_for_others_once_it_is_given_back() {
        let mut budget = MemoryBudget::default();
        budget.set_bytes_max(100);
        let mut first = budget.take(60).expect("it fits");
        assert!(budget.take(41).is_none());
        first.join(budget.take(40).expect("it fits"));
        assert_eq!(budget.taken(), 100);
        drop(first);
        assert_eq!(budget.taken(), 0);
    }

    #[test]
    fn those_that_wait_have_their_turn_in_the_order_in_which_they_began() {
        let mut budget = MemoryBudget::default();
        budget.set_bytes_max(100);
        let first = budget.hold(100);
        let second = budget.wait((OpId(2), OpId(9)));
        let third = budget.wait((OpId(3), OpId(3)));
        assert!(budget.take_if_first(&second, 50).is_none());
        drop(first);
        assert!(budget.take_if_first(&third, 50).is_none() && budget.take(1).is_none());
        let share = budget.take_if_first(&second, 50);
        drop(second);
        assert!(share.is_some() && budget.take_if_first(&third, 50).is_some());
    }

    /// Otherwise each read of a burst would use the memory that the one before it has just passed to its client.
    #[test]
    fn a_long_outcome_keeps_its_memory_until_the_step_ends() {
        let mut budget = MemoryBudget::default();
        budget.set_bytes_max(3 << 20);
        budget.on_outcome(2 << 20);
        assert!(budget.take(2 << 20).is_none());
        budget.end_step();
        assert!(budget.take(2 << 20).is_some());
    }

    #[test]
    fn one_alone_gets_what_it_needs_however_little_there_is() {
        let mut budget = MemoryBudget::default();
        budget.set_bytes_max(0);
        let first = budget.take(1_000);
        assert!(first.is_some() && budget.take(1).is_none());
    }
}
