//! The group commit queue. The node's thread encodes each commit into the open batch, and the writer takes the batch as
//! a whole. The lock is held only to encode and cache one commit, or for a swap.

use std::collections::VecDeque;
use std::sync::{Condvar, Mutex, PoisonError};
use std::time::Duration;

use torc_core::base::id::Token;
use torc_core::model::storage::StoreReply;

use crate::base::lock::lock;
use crate::wal::format::{Position, WalBatch};
use crate::wal::segment::SEGMENT_BYTES;

/// A batch is closed once it has this size, so that one huge import does not hold up everybody's sync.
const BATCH_BYTES_MAX: usize = 4 << 20;

#[derive(Debug, Default)]
struct State {
    /// The batches that were closed at `BATCH_BYTES_MAX`, the oldest first.
    full: VecDeque<WalBatch>,
    open: WalBatch,
    is_closed: bool,
    /// The writer has been asked to take the waiting commits.
    is_due: bool,
}

impl State {
    /// Closes the open batch and puts `next` in its place.
    fn close_batch(&mut self, next: WalBatch) -> WalBatch {
        let mut batch = std::mem::take(&mut self.open);
        batch.ends_segment |= batch.end().offset() >= SEGMENT_BYTES;
        let next_segment = Position::first_of(batch.at.segment() + 1);
        self.open = next.begin(if batch.ends_segment { next_segment } else { batch.end() });
        batch
    }

    fn waiting(&self) -> usize {
        let full: usize = self.full.iter().map(|batch| batch.answers.len()).sum();
        full + self.open.answers.len()
    }
}

/// The commits that wait for the writer. Their number is bounded by the operations that the core admits
/// (`OPERATIONS_MAX`).
#[derive(Debug, Default)]
pub(crate) struct Queue {
    state: Mutex<State>,
    arrived: Condvar,
}

impl Queue {
    /// Sets the position of the first batch.
    pub(crate) fn begin(&self, at: Position) {
        lock(&self.state).open = WalBatch::default().begin(at);
    }

    /// Adds a commit, which `encode` writes into the batch. Does not wake the writer.
    pub(crate) fn push<T>(&self, token: Token, must_sync: bool, encode: impl FnOnce(&mut WalBatch) -> T) -> T {
        let mut state = lock(&self.state);
        let encoded = encode(&mut state.open);
        state.open.answers.push((token, StoreReply::Done));
        state.open.must_sync |= must_sync;
        if state.open.len() >= BATCH_BYTES_MAX {
            let batch = state.close_batch(WalBatch::default());
            state.full.push_back(batch);
        }
        encoded
    }

    /// Wakes the writer, which takes the waiting commits as soon as it is free.
    pub(crate) fn write_out(&self) {
        let mut state = lock(&self.state);
        if !state.is_due && state.waiting() > 0 {
            state.is_due = true;
            drop(state);
            self.arrived.notify_one();
        }
    }

    /// Makes the open batch the last one of the segment `number`, unless that has ended already. The writer takes the
    /// batch even if it is empty.
    pub(crate) fn end_segment(&self, number: u32) {
        let mut state = lock(&self.state);
        state.open.ends_segment |= state.open.at.segment() == number;
        state.is_due |= state.open.ends_segment;
        self.arrived.notify_one();
    }

    /// Lets the writer end once it has written the waiting commits.
    pub(crate) fn close(&self) {
        lock(&self.state).is_closed = true;
        self.arrived.notify_one();
    }

    pub(crate) fn is_closed(&self) -> bool {
        lock(&self.state).is_closed
    }

    /// The number of waiting commits.
    pub(crate) fn len(&self) -> usize {
        lock(&self.state).waiting()
    }

    /// Sleeps until commits are due, but no longer than `timeout`. Then swaps the next batch into `batch`, whose
    /// buffers are used again. False if the queue is closed and empty.
    pub(crate) fn take(&self, batch: &mut WalBatch, timeout: Duration) -> bool {
        let is_idle = |state: &mut State| !state.is_due && !state.is_closed;
        let waited = self.arrived.wait_timeout_while(lock(&self.state), timeout, is_idle);
        let (mut state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        if state.is_closed && state.waiting() == 0 {
            return false;
        }
        let full = state.full.pop_front();
        *batch = full.unwrap_or_else(|| state.close_batch(std::mem::take(batch)));
        state.is_due = state.waiting() > 0;
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commits_gather_until_they_are_written_out_or_the_queue_is_closed() {
        let queue = Queue::default();
        let mut batch = WalBatch::default();
        let push = |token| queue.push(Token(token), true, |batch| batch.remove(b"name"));
        let mut take = || queue.take(&mut batch, Duration::MAX).then_some(batch.answers.len());
        std::thread::scope(|scope| {
            let taken = scope.spawn(&mut take);
            for token in 1..=3 {
                push(token);
                std::thread::sleep(Duration::from_millis(5));
            }
            queue.write_out();
            assert_eq!(taken.join().expect("no panic"), Some(3));
        });
        push(4);
        queue.close();
        assert_eq!([take(), take()], [Some(1), None]);
    }
}
