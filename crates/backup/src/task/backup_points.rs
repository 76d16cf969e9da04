//! Takes a *backup point* of a consistent bucket: its current revision and time, up to which a backup or a restore
//! reads the bucket's log of writes. The backup point's date is checked against this node's clock.

use torc_core::base::id::BucketId;
use torc_txn::feed::BackupPoint;
use torc_txn::{Job, Replies};

use crate::error::Result;
use crate::format::manifest::SavedMark;
use crate::task::clock::SKEW_MS_MAX;
use crate::task::worker::{Worker, refused};

/// A backup point counts as taken when its call began, but no earlier than this long before the answer: the call may
/// have waited for a leader.
const CALL_MS_MAX: u64 = 1_000;

/// Sends `job`, a request for a backup point, to the bucket's leader. If the backup point's date is far ahead of this
/// node's clock, this node's date is saved with it. That happens in a bucket that may be split into several Raft
/// groups: its dates never go back, so they stay in the future after a clock was ahead.
pub(crate) async fn take(worker: &Worker, bucket: BucketId, job: Job) -> Result<(SavedMark, Replies)> {
    let asked_ms = worker.clock.now_ms();
    let replies = worker.call_feed(bucket, job).await?;
    let clock_ms = asked_ms.max(worker.clock.now_ms().saturating_sub(CALL_MS_MAX));
    let point = BackupPoint::of(&replies).map_err(refused)?;
    let saved = SavedMark {
        clock_ms: (point.wall_ms > clock_ms + SKEW_MS_MAX).then_some(clock_ms),
        group_times: BackupPoint::group_times_of(&replies).map_err(refused)?,
        ..point.into()
    };
    Ok((saved, replies))
}
