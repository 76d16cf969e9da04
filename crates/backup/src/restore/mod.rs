//! The tasks of a restore: create hidden buckets; load each consistent bucket, the tables, and each range of all
//! available ones; publish. The first and the last are decisions of the cluster group, which the server proposes.

mod available;
mod batches;
mod choice;
mod consistent;
mod feed;
mod plan;
mod settings;
mod tables;
mod until;
mod users;

use serde::{Deserialize, Serialize};
use torc_core::base::id::BucketId;
use torc_core::base::limits::{CLOCK_AHEAD_MS_MAX, SIBLINGS_MAX_MAX, VALUE_BYTES_MAX_MAX};
use torc_core::base::time::Wall;
use torc_core::cluster::backups::JobChange;
use torc_core::cluster::ring::Wanted;
use torc_core::cluster::{Cluster, Command};
use torc_core::model::bucket::{Bucket, Mode, POOL};

pub(crate) use available::decode;
pub use choice::Backups;
pub use plan::{Planned, Request, plan};
pub use tables::{discard_tables, install_tables};
pub(crate) use users::saved as saved_users;

use crate::error::{Error, Result};
use crate::manifest::{Binary, Manifest, RANGES, SavedGroup};
use crate::save::unknown_job;
use crate::worker::Worker;

/// What the node that begins a restore decides.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Plan {
    /// The path of the backup's manifest.
    pub manifest: String,
    pub takes_plain: bool,
    pub until_ms: Option<u64>,
    pub replaces: bool,
    /// The backup's users that the cluster lacked, if they are to be added.
    pub users: Vec<String>,
    /// Redis's databases and keyspace notifications are set as they were.
    pub is_all: bool,
    pub bytes_per_second: u64,
    buckets: Vec<NewBucket>,
    tables: Option<Tables>,
}

/// A bucket of a backup.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Source {
    /// With `until`, that of a later backup may have more of its feed.
    manifest: String,
    id: u32,
    /// The cluster still has it, so its feed goes on beyond the backup.
    is_live: bool,
    /// Its feed comes from several groups.
    #[serde(default)]
    is_split: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct NewBucket {
    source: Source,
    /// With its new name and replication.
    settings: Binary,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Tables {
    source: Source,
    /// Former and new names; `None` for all under their own.
    names: Option<Vec<(String, String)>>,
    /// The replication and the groups that the pool gets, as in `Bucket::to_saved`. Release 0.3.0 ignores them.
    #[serde(default)]
    pool: Option<Binary>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    Hide,
    /// By its place in the plan.
    Group(usize),
    Tables,
    Range(usize),
    Publish,
}

impl Plan {
    #[must_use]
    pub fn steps(&self) -> Vec<Step> {
        let modes = Vec::from_iter(self.settings().map(|(bucket, _)| bucket.mode));
        let groups = (0..modes.len())
            .filter(|at| modes[*at] == Mode::Consistent)
            .map(Step::Group);
        let ranges = (0..RANGES)
            .filter(|_| modes.contains(&Mode::Available))
            .map(Step::Range);
        let loads = groups.chain(self.tables.iter().map(|_| Step::Tables)).chain(ranges);
        [Step::Hide].into_iter().chain(loads).chain([Step::Publish]).collect()
    }

    #[must_use]
    pub fn has_tables(&self) -> bool {
        self.tables.is_some()
    }

    /// The buckets that it creates.
    pub fn settings(&self) -> impl Iterator<Item = (Bucket, Wanted)> {
        (self.buckets.iter()).filter_map(|bucket| Bucket::from_saved(&bucket.settings.0))
    }

    /// While it is loaded a bucket has the widest limits, which nodes of release 0.3.0 apply to its records.
    #[must_use]
    pub fn to_hide(cluster: &Cluster, (bucket, wanted): (Bucket, Wanted)) -> JobChange {
        let bucket = match bucket.mode {
            Mode::Consistent => bucket,
            Mode::Available => Bucket {
                value_bytes_max: VALUE_BYTES_MAX_MAX,
                siblings_max: SIBLINGS_MAX_MAX,
                ..bucket
            },
        };
        cluster.to_hide(bucket, wanted)
    }

    /// Tries to place its buckets, which may take seconds.
    ///
    /// # Errors
    /// Why the cluster would refuse one.
    pub fn check_placement(&self, cluster: &Cluster) -> Result<()> {
        let mut trial = cluster.clone();
        let apply = |trial: &mut Cluster, command, name: &str| {
            trial.apply(trial.epoch() + 1, command).map(drop).map_err(|why| {
                let advice = "--n and --placement replace the backup's settings";
                Error::Refused(format!("bucket '{name}' can't be created: {why}; {advice}"))
            })
        };
        for (bucket, wanted) in self.settings() {
            let (name, is_hidden) = (bucket.name.clone(), true);
            let command = trial.to_create(Bucket { is_hidden, ..bucket }, wanted);
            apply(&mut trial, command, &name)?;
        }
        if let Some(command) = self.to_create_pool(&trial) {
            apply(&mut trial, command, POOL)?;
        }
        // A hidden bucket does not count towards the most that a cluster can have.
        for (bucket, wanted) in self.settings() {
            let name = bucket.name.clone();
            if let Some(old) = trial.bucket_named(&name).map(|old| old.id) {
                apply(&mut trial, Command::Drop(old), &name)?;
            }
            let command = trial.to_create(bucket, wanted);
            apply(&mut trial, command, &name)?;
        }
        Ok(())
    }

    #[must_use]
    pub fn to_publish(&self, cluster: &Cluster, manifest: &Manifest) -> JobChange {
        let (databases, _) = self.databases(cluster, manifest);
        JobChange::Publish {
            databases,
            replaces: self.replaces,
            limits: self.settings().map(|(bucket, _)| bucket).collect(),
        }
    }

    /// Runs a step between the first and the last, of the job with this number.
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
                let (new, bucket) = (&self.buckets[at], hidden(&self.buckets[at])?);
                let batches = (&manifest(&new.source).await?, &new.source, self.until_ms);
                consistent::load(worker, batches, bucket, cluster).await
            }
            (Step::Tables, Some(tables)) => {
                tables::load(worker, &manifest(&tables.source).await?, tables, self, number).await
            }
            (Step::Range(range), _) => {
                let manifest = worker.archive.manifest(&self.manifest, self.takes_plain).await?;
                // A record that is later than its backup, or than the present, was stamped by a wrong clock.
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
            (Step::Hide | Step::Publish | Step::Tables, _) => Err(unknown_job()),
        }
    }
}

impl Source {
    fn saved<'a>(&self, manifest: &'a Manifest) -> Result<&'a SavedGroup> {
        (manifest.bucket(self.id).and_then(|content| content.group())).ok_or_else(unknown_job)
    }

    fn live(&self) -> Option<BucketId> {
        self.is_live.then_some(BucketId(self.id))
    }
}
