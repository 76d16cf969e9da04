//! The event queue, ordered by time. Events that are due at the same time happen in the order in which they were
//! queued.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};

use crate::world::events::Event;

#[derive(Debug, Default)]
pub(super) struct Queue {
    /// Events are large, so they stay in their slots while the heap is sorted.
    heap: BinaryHeap<Reverse<Due>>,
    slots: Vec<Option<Event>>,
    free: Vec<u32>,
    /// The disks' periodic syncs, which are most of all events. They all have one period, so they need no sorting.
    syncs: VecDeque<PeriodicSync>,
    order: u32,
}

/// When the event in a slot happens. The fields are in the order by which events are sorted.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Due {
    at_us: u64,
    order: u32,
    slot: u32,
}

/// The moment at which a disk makes its buffered commits durable.
#[derive(Debug)]
pub(super) struct PeriodicSync {
    pub at_us: u64,
    order: u32,
    pub host: usize,
    pub boot: u32,
}

impl Queue {
    pub(super) fn push(&mut self, at_us: u64, event: Event) {
        let slot = self.free.pop().unwrap_or_else(|| {
            self.slots.push(None);
            self.slots.len() as u32 - 1
        });
        self.slots[slot as usize] = Some(event);
        self.order += 1;
        let order = self.order;
        self.heap.push(Reverse(Due { at_us, order, slot }));
    }

    pub(super) fn push_sync(&mut self, at_us: u64, host: usize, boot: u32) {
        self.order += 1;
        let order = self.order;
        self.syncs.push_back(PeriodicSync {
            at_us,
            order,
            host,
            boot,
        });
    }

    /// The next event with its time, if it is due by `until_us`.
    pub(super) fn pop(&mut self, until_us: u64) -> Option<(u64, Event)> {
        let Reverse(Due { at_us, slot, .. }) = *self.heap.peek().filter(|Reverse(next)| next.at_us <= until_us)?;
        self.heap.pop();
        self.free.push(slot);
        Some((at_us, self.slots[slot as usize].take()?))
    }

    /// The next periodic sync, if it is due by `until_us` and before every event.
    pub(super) fn pop_sync(&mut self, until_us: u64) -> Option<PeriodicSync> {
        let sync = self.syncs.front()?;
        let is_earlier = |Reverse(event): &Reverse<Due>| (event.at_us, event.order) < (sync.at_us, sync.order);
        if sync.at_us > until_us || self.heap.peek().is_some_and(is_earlier) {
            return None;
        }
        self.syncs.pop_front()
    }
}
