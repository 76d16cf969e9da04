//! The event queue, ordered by time. Events that are due at the same time happen in the order in which they were
//! queued.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};

use crate::world::events::Event;

#[derive(Debug, Default)]
pub(super) struct Queue {
    /// Time, order and slot. Events are large, so they stay in their slots while the heap is sorted.
    heap: BinaryHeap<Reverse<(u64, u32, u32)>>,
    slots: Vec<Option<Event>>,
    free: Vec<u32>,
    /// Time, order, host and boot of the periodic syncs. They are most of all events. They have one period, so they
    /// need no sorting.
    syncs: VecDeque<(u64, u32, usize, u32)>,
    order: u32,
}

impl Queue {
    pub(super) fn push(&mut self, at_us: u64, event: Event) {
        let slot = self.free.pop().unwrap_or_else(|| {
            self.slots.push(None);
            self.slots.len() as u32 - 1
        });
        self.slots[slot as usize] = Some(event);
        self.order += 1;
        self.heap.push(Reverse((at_us, self.order, slot)));
    }

    pub(super) fn push_sync(&mut self, at_us: u64, host: usize, boot: u32) {
        self.order += 1;
        self.syncs.push_back((at_us, self.order, host, boot));
    }

    /// The next event with its time, if it is due by `until_us`.
    pub(super) fn pop(&mut self, until_us: u64) -> Option<(u64, Event)> {
        let Reverse((at_us, _, slot)) = *self.heap.peek().filter(|next| next.0.0 <= until_us)?;
        self.heap.pop();
        self.free.push(slot);
        Some((at_us, self.slots[slot as usize].take()?))
    }

    /// Time, host and boot of the next periodic sync, if it is due by `until_us` and before every event.
    pub(super) fn pop_sync(&mut self, until_us: u64) -> Option<(u64, usize, u32)> {
        let &(at_us, order, host, boot) = self.syncs.front()?;
        if at_us > until_us || self.heap.peek().is_some_and(|next| next.0 < (at_us, order, 0)) {
            return None;
        }
        self.syncs.pop_front();
        Some((at_us, host, boot))
    }
}
