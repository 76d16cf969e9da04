//! Locking the state that the connections of a node share.

use std::sync::{Mutex, MutexGuard, PoisonError};

/// A panic ends the process, so no lock is poisoned for long.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
