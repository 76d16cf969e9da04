//! The calendar of the node that runs a task, and the marks that it dates.

use std::time::{Instant, SystemTime};

use torc_core::base::id::BucketId;
use torc_txn::feed::Mark;
use torc_txn::{Job, Replies};

use crate::error::Result;
use crate::manifest::SavedMark;
use crate::worker::{Worker, refused};

/// Two sound clocks differ by no more: each may be 10 s from the median.
pub(crate) const SKEW_MS_MAX: u64 = 20_000;
/// A mark is taken as its call begins, unless the call had to wait for a leader.
const CALL_MS_MAX: u64 = 1_000;

/// It runs on from one reading, so a step of the machine's clock does not move it.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    read_at: Instant,
    read_ms: u64,
}

impl Clock {
    /// `now_ms` is in milliseconds since 1970.
    #[must_use]
    pub fn new(now_ms: u64) -> Self {
        Self {
            read_at: Instant::now(),
            read_ms: now_ms,
        }
    }

    pub(crate) fn now_ms(self) -> u64 {
        self.read_ms + self.read_at.elapsed().as_millis() as u64
    }
}

impl Default for Clock {
    fn default() -> Self {
        Self::new(SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64)
    }
}

/// Runs a job that asks for a mark. In a bucket that may be split, dates never go back, so a clock that was ahead holds
/// them in the future. The mark then gets this node's date too.
pub(crate) async fn mark(worker: &Worker, bucket: BucketId, job: Job) -> Result<(SavedMark, Replies)> {
    let asked_ms = worker.clock.now_ms();
    let replies = worker.call_feed(bucket, job).await?;
    let clock_ms = asked_ms.max(worker.clock.now_ms().saturating_sub(CALL_MS_MAX));
    let mark = Mark::of(&replies).map_err(refused)?;
    let saved = SavedMark {
        clock_ms: (mark.wall_ms > clock_ms + SKEW_MS_MAX).then_some(clock_ms),
        group_times: Mark::group_times_of(&replies).map_err(refused)?,
        ..mark.into()
    };
    Ok((saved, replies))
}
