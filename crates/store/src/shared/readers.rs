//! Reader thread pools, for reads that may wait for the disk and must block nothing else.

use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};

use torc_core::base::fair_queue::FairQueue;
use torc_core::base::id::{BucketId, Token};
use torc_core::model::storage::{StoreError, StoreReply};

use crate::base::lock::lock;
use crate::shared::state::Shared;

/// This many reads may wait per awake thread before another is woken, since a wake-up costs more than a read from the
/// page cache.
const WAITING_EACH: usize = 2;
/// With this many reads waiting, hints (work that only speeds up later reads) are dropped.
const WAITING_HINTS_MAX: usize = 4;

/// A queued read. It returns the answer, unless it is a hint for which nobody waits.
type Read = Box<dyn FnOnce(&Shared) -> Option<(Token, StoreReply)> + Send>;

#[derive(Default)]
struct State {
    waiting: FairQueue<Option<BucketId>, Read>,
    /// The number of threads that have started.
    threads: usize,
    /// Threads that sleep, and that nobody has woken yet.
    idle: usize,
    is_closed: bool,
}

/// A queue of reads, served by one or more threads, in which buckets take turns. It is bounded by the operations that
/// the core admits.
#[derive(Default)]
pub(crate) struct Readers {
    state: Mutex<State>,
    arrived: Condvar,
}

impl Readers {
    /// Queues a read, whose result answers `token`. Those of one bucket keep their order, as do those of none.
    pub(crate) fn push(
        &self,
        bucket: Option<BucketId>,
        token: Token,
        read: impl FnOnce(&Shared) -> Result<StoreReply, StoreError> + Send + 'static,
    ) {
        let answer = move |shared: &Shared| Some((token, read(shared).unwrap_or_else(StoreReply::Failed)));
        self.add(lock(&self.state), bucket, Box::new(answer));
    }

    /// Queues work that only speeds up later reads. It is dropped if the threads are busy.
    pub(crate) fn hint(&self, work: impl FnOnce(&Shared) + Send + 'static) {
        let state = lock(&self.state);
        if state.waiting.len() < WAITING_HINTS_MAX {
            let unanswered = move |shared: &Shared| {
                work(shared);
                None
            };
            self.add(state, None, Box::new(unanswered));
        }
    }

    fn add(&self, mut state: MutexGuard<'_, State>, bucket: Option<BucketId>, read: Read) {
        state.waiting.push(bucket, read);
        let awake = state.threads.saturating_sub(state.idle);
        if state.idle > 0 && state.waiting.len() > awake * WAITING_EACH {
            state.idle -= 1;
            drop(state);
            self.arrived.notify_one();
        }
    }

    /// Lets the threads end once they have finished the queued reads.
    pub(crate) fn close(&self) {
        lock(&self.state).is_closed = true;
        self.arrived.notify_all();
    }

    /// The main loop of a reader thread.
    pub(crate) fn run(&self, shared: &Shared) {
        lock(&self.state).threads += 1;
        let mut answers = Vec::new();
        while let Some(read) = self.take() {
            if let Some(answer) = read(shared) {
                answers.push(answer);
                shared.completions.stored(&mut answers);
                answers.clear();
            }
        }
    }

    /// Waits for the next read. `None` once the queue is closed and empty.
    fn take(&self) -> Option<Read> {
        let mut state = lock(&self.state);
        while state.waiting.is_empty() && !state.is_closed {
            state.idle += 1;
            state = self.arrived.wait(state).unwrap_or_else(PoisonError::into_inner);
        }
        state.waiting.pop()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn a_read_waits_for_no_queue_of_another_bucket() {
        let readers = Readers::default();
        let replies = [1, 1, 1, 1, 2].map(|bucket| {
            let reply = Arc::new(StoreReply::Done);
            let waiting = Arc::downgrade(&reply);
            readers.push(Some(BucketId(bucket)), Token(0), |_| Ok(Arc::unwrap_or_clone(reply)));
            waiting
        });
        drop([readers.take(), readers.take()]);
        assert_eq!(replies.map(|reply| reply.strong_count()), [0, 1, 1, 1, 0]);
    }
}
