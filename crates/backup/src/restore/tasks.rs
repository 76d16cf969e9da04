//! Runs the steps of a restore that load records into the new buckets, which are hidden from clients until the end.

use torc_core::base::limits::CLOCK_AHEAD_MS_MAX;
use torc_core::base::time::Wall;
use torc_core::cluster::Cluster;
use torc_core::model::bucket::Bucket;

use crate::error::{Error, Result, unknown_job};
use crate::restore::plan::{NewBucket, RestorePlan, Step};
use crate::restore::source::{RestorePoint, Source};
use crate::restore::{available, consistent, tables};
use crate::task::worker::Worker;

impl RestorePlan {
    /// Runs a loading step of the restore with this job number: any step but `Hide` and `Publish`.
    ///
    /// # Errors
    /// Why the restore has failed.
    pub async fn load(&self, worker: &Worker, cluster: &Cluster, number: u64, step: Step) -> Result<()> {
        let hidden = |new: &NewBucket| {
            let (bucket, _) = Bucket::from_saved(&new.settings.0).ok_or_else(unknown_job)?;
            cluster.hidden(&bucket.name).ok_or(Error::Dropped)
        };
        let manifest = async |source: &Source| worker.archive.manifest(&source.manifest, self.takes_plain).await;
        match (step, &self.tables) {
            (Step::Group(at), _) => {
                let new = &self.buckets[at];
                let bucket = hidden(&self.buckets[at])?;
                let manifest = manifest(&new.source).await?;
                let point = RestorePoint {
                    manifest: &manifest,
                    source: &new.source,
                    until_ms: self.until_ms,
                };
                consistent::load(worker, point, bucket, cluster).await
            }
            (Step::NewTables, Some(tables)) => {
                tables::load(worker, &manifest(&tables.source).await?, tables, self, number).await
            }
            (Step::Range(range), _) => {
                let manifest = worker.archive.manifest(&self.manifest, self.takes_plain).await?;
                // A record that is later than its backup, or than the present, got its timestamp from a wrong clock.
                let began_ms = cluster.backups().job.as_ref().map_or(u64::MAX, |job| job.began_ms);
                let saved_ms = manifest.ended_ms.saturating_add(CLOCK_AHEAD_MS_MAX);
                let latest = Wall(saved_ms.min(began_ms).min(worker.clock.now_ms()));
                for new in &self.buckets {
                    if let Some(saved) = manifest.bucket(new.source.id).and_then(|content| content.range(range)) {
                        available::load(worker, manifest.folder(), saved, hidden(new)?, latest).await?;
                    }
                }
                Ok(())
            }
            (Step::Hide | Step::Publish | Step::NewTables, _) => Err(unknown_job()),
        }
    }
}
