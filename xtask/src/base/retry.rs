//! Retries of an operation that fails until a cluster has caught up.

use std::time::{Duration, Instant};

use anyhow::Context;

/// Tries again until it succeeds or the time is over.
pub fn retry_for<T>(time_max: Duration, mut attempt: impl FnMut() -> anyhow::Result<T>) -> anyhow::Result<T> {
    let began = Instant::now();
    loop {
        match attempt() {
            Err(_) if began.elapsed() < time_max => std::thread::sleep(Duration::from_millis(200)),
            result => return result.with_context(|| format!("after {} s", time_max.as_secs())),
        }
    }
}
