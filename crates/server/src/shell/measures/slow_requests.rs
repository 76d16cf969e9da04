//! The most recent slow requests, kept for `GET /v1/slow`.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

use torc_frontends::http::api::{SLOW_REQUESTS_MAX, SlowRequest};

/// The most recent slow requests, the newest first.
#[derive(Debug, Default)]
pub struct SlowRequests(Mutex<VecDeque<SlowRequest>>);

impl SlowRequests {
    pub fn add(&self, request: SlowRequest) {
        let mut kept = self.kept();
        kept.truncate(SLOW_REQUESTS_MAX - 1);
        kept.push_front(request);
    }

    pub fn kept(&self) -> MutexGuard<'_, VecDeque<SlowRequest>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
