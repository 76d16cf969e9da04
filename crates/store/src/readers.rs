//! Reader thread pools, for reads that may wait for the disk and must block nothing else.

use std::collections::VecDeque;
use std::sync::{Condvar, Mutex, PoisonError};

use torc_core::base::id::Token;
use torc_core::model::storage::{StoreError, StoreReply};

use crate::shared::{Shared, lock};

/// This many reads may wait per awake thread before another is woken, since a wake-up costs more than a read from the
/// page cache.
const WAITING_EACH: usize = 2;

type Read = Box<dyn FnOnce(&Shared) -> Result<StoreReply, StoreError> + Send>;

#[derive(Default)]
struct State {
    waiting: VecDeque<(Token, Read)>,
    /// Those that have begun to run.
    threads: usize,
    /// Threads that sleep, and that nobody has woken yet.
    idle: usize,
    is_closed: bool,
}

/// Some threads and the reads that wait for them, bounded by the operations that the core admits.
#[derive(Default)]
pub(crate) struct Readers {
    state: Mutex<State>,
    arrived: Condvar,
}

impl Readers {
    /// Answers `token` with what is read.
    pub(crate) fn push(
        &self,
        token: Token,
        read: impl FnOnce(&Shared) -> Result<StoreReply, StoreError> + Send + 'static,
    ) {
        let mut state = lock(&self.state);
        state.waiting.push_back((token, Box::new(read)));
        let awake = state.threads.saturating_sub(state.idle);
        if state.idle > 0 && state.waiting.len() > awake * WAITING_EACH {
            state.idle -= 1;
            drop(state);
            self.arrived.notify_one();
        }
    }

    /// Nobody asks any more; what waits is still read.
    pub(crate) fn close(&self) {
        lock(&self.state).is_closed = true;
        self.arrived.notify_all();
    }

    /// What one thread does until the end.
    pub(crate) fn run(&self, shared: &Shared) {
        lock(&self.state).threads += 1;
        let mut answers = Vec::new();
        while let Some((token, read)) = self.take() {
            answers.push((token, read(shared).unwrap_or_else(StoreReply::Failed)));
            shared.completions.stored(&mut answers);
            answers.clear();
        }
    }

    /// The next read, as soon as there is one; `None`: there will be no more.
    fn take(&self) -> Option<(Token, Read)> {
        let mut state = lock(&self.state);
        while state.waiting.is_empty() && !state.is_closed {
            state.idle += 1;
            state = self.arrived.wait(state).unwrap_or_else(PoisonError::into_inner);
        }
        state.waiting.pop_front()
    }
}
