//! Batching queues between a node's threads. Items are handed over once per *turn*, that is, after all tasks that were
//! ready together have run. That takes one lock and at most one wake-up, however many items there are.

use std::cell::RefCell;
use std::sync::{Mutex, PoisonError};

use tokio::sync::Notify;

/// A queue that any thread fills and one task empties, all at once.
#[derive(Debug)]
pub struct BatchQueue<T> {
    waiting: Mutex<Vec<T>>,
    wake: Notify,
}

impl<T> Default for BatchQueue<T> {
    fn default() -> Self {
        Self {
            waiting: Mutex::default(),
            wake: Notify::new(),
        }
    }
}

impl<T> BatchQueue<T> {
    /// Appends a batch to the queue, and leaves `batch` empty.
    pub fn put(&self, batch: &mut Vec<T>) {
        let mut waiting = self.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        let was_empty = waiting.is_empty();
        if was_empty {
            std::mem::swap(&mut *waiting, batch);
        } else {
            waiting.append(batch);
        }
        drop(waiting);
        // If the queue was not empty, the receiver has been woken already, and will take these items too.
        if was_empty {
            self.wake();
        }
    }

    /// Makes [`Self::take`] return, even if the queue is empty.
    pub fn wake(&self) {
        self.wake.notify_one();
    }

    /// Waits for items and takes them all. `batch` must be empty; its capacity is reused.
    pub async fn take(&self, batch: &mut Vec<T>) {
        self.wake.notified().await;
        let mut waiting = self.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        std::mem::swap(&mut *waiting, batch);
    }
}

/// What the tasks of one thread gather for another thread in a turn.
#[derive(Debug)]
pub struct TurnBatch<T> {
    gathered: RefCell<Vec<T>>,
    begun: Notify,
}

impl<T> Default for TurnBatch<T> {
    fn default() -> Self {
        Self {
            gathered: RefCell::default(),
            begun: Notify::new(),
        }
    }
}

impl<T> TurnBatch<T> {
    /// Adds an item to this turn's batch.
    pub fn push(&self, item: T) {
        let mut gathered = self.gathered.borrow_mut();
        if gathered.is_empty() {
            self.begun.notify_one();
        }
        gathered.push(item);
    }

    /// Moves each turn's batch into the queue, for ever. The first item of a turn wakes this task, which runs after all
    /// tasks that were ready by then.
    pub async fn hand_over(&self, to: &BatchQueue<T>) {
        loop {
            self.begun.notified().await;
            to.put(&mut self.gathered.borrow_mut());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn everything_arrives_once_and_in_order() {
        const ITEMS: u32 = 100_000;
        let queue = Arc::new(BatchQueue::default());
        let filler = {
            let queue = Arc::clone(&queue);
            std::thread::spawn(move || {
                let mut batch = Vec::new();
                for item in 0..ITEMS {
                    batch.push(item);
                    if item % 7 == 0 {
                        queue.put(&mut batch);
                        assert!(batch.is_empty());
                    }
                }
                queue.put(&mut batch);
            })
        };
        let runtime = tokio::runtime::LocalRuntime::new().expect("a runtime");
        let taken = runtime.block_on(async {
            let mut taken = Vec::new();
            let mut batch = Vec::new();
            while taken.len() < ITEMS as usize {
                queue.take(&mut batch).await;
                taken.append(&mut batch);
            }
            taken
        });
        filler.join().expect("the filler ends");
        assert!(taken.into_iter().eq(0..ITEMS));
    }

    #[test]
    fn tasks_that_are_ready_together_make_one_turn() {
        let runtime = tokio::runtime::LocalRuntime::new().expect("a runtime");
        let turns = runtime.block_on(async {
            let turn = std::rc::Rc::new(TurnBatch::default());
            let queue = Arc::new(BatchQueue::default());
            {
                let turn = std::rc::Rc::clone(&turn);
                let queue = Arc::clone(&queue);
                tokio::task::spawn_local(async move { turn.hand_over(&queue).await });
            }
            // The task that hands over waits from here on.
            tokio::task::yield_now().await;
            for item in 0..50 {
                let turn = std::rc::Rc::clone(&turn);
                tokio::task::spawn_local(async move { turn.push(item) });
            }
            let mut first = Vec::new();
            queue.take(&mut first).await;
            first.len()
        });
        assert_eq!(turns, 50);
    }
}
