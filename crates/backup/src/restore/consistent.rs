//! Restores a consistent bucket, which is hidden until the restore ends. Its *revisions*, the write counter that
//! clients use as ETags and fencing tokens, continue above those of all earlier buckets of its name.

use std::time::Duration;

use torc_core::base::id::GroupId;
use torc_core::cluster::Cluster;
use torc_core::model::bucket::{Bucket, Mode};
use torc_txn::feed::{BackupPoint, Call, RESTORE_STEP};

use crate::error::Result;
use crate::restore::batches::Batches;
use crate::restore::source::RestorePoint;
use crate::restore::until::cut::Cut;
use crate::task::worker::Worker;

/// How long to wait for the revision of the bucket that is replaced. It may never answer, since a lost majority is one
/// reason to replace it.
const OLD_ANSWER_TIME_MAX: Duration = Duration::from_secs(10);

pub(super) async fn load(worker: &Worker, point: RestorePoint<'_>, bucket: &Bucket, cluster: &Cluster) -> Result<()> {
    let call = async |call: Call| worker.call_feed(bucket.id, call.job()).await.map(drop);
    let mut batches = Batches::new(worker, point, Cut::find(worker, point).await?)?;
    batches.load(|stage, writes| call(Call::Load { stage, writes })).await?;
    let replaced = cluster
        .bucket_named(&bucket.name)
        .filter(|old| old.mode == Mode::Consistent);
    let revision = match replaced.and_then(|old| Some((old.id, cluster.descriptor(GroupId::of(old.id))?))) {
        None => 0,
        Some((old, descriptor)) => {
            let asked = worker.call_feed(old, Call::Mark { kept_ms: 0 }.job());
            let replies = tokio::time::timeout(OLD_ANSWER_TIME_MAX, asked).await;
            let point = replies.ok().and_then(|replies| BackupPoint::of(&replies.ok()?).ok());
            // If the old bucket does not answer, the base revision is above its last one. A plan that a release
            // before 0.5.0 stored has none, so skip as many revisions as a rescue does (the refounding of a group that
            // has lost its majority).
            let beyond = match bucket.base_revision() {
                0 => (batches.loader.mark().revision).saturating_add(descriptor.revision_min_after_rescue()),
                _ => 0,
            };
            point.map_or(beyond, |point| point.revision)
        }
    };
    // The bucket adds the step itself.
    let planned = bucket.base_revision().saturating_sub(RESTORE_STEP);
    call(batches.loader.finish(revision.max(planned))).await
}
