//! What the Redis connections of a node share, on all its threads.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::requests::RequestCounts;
use crate::resp::mailbox::Mailboxes;
use crate::resp::pubsub::channels::Channels;
use crate::resp::statistics::Statistics;
use crate::resp::tracking::Tracker;

#[derive(Debug)]
pub struct Shared {
    pub channels: Arc<Channels>,
    pub mailboxes: Mailboxes,
    pub statistics: Statistics,
    /// The other protocols count here too.
    pub requests: RequestCounts,
    pub tracker: Tracker,
}

impl Shared {
    #[must_use]
    pub fn new(channels: Arc<Channels>) -> Self {
        Self {
            channels,
            mailboxes: Mailboxes::default(),
            statistics: Statistics::default(),
            requests: RequestCounts::default(),
            tracker: Tracker::default(),
        }
    }
}

/// A panic ends the process, so no lock is poisoned for long.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
