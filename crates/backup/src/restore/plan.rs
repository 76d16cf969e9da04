//! The plan of a restore, which the cluster group stores with the job, and the steps that follow from it.

use serde::{Deserialize, Serialize};
use torc_core::base::limits::{SIBLINGS_MAX_MAX, VALUE_BYTES_MAX_MAX};
use torc_core::cluster::backups::JobChange;
use torc_core::cluster::ring::Wanted;
use torc_core::cluster::{Cluster, Command};
use torc_core::model::bucket::{Bucket, Mode, POOL};

use crate::error::{Error, Result};
use crate::format::manifest::{Binary, Manifest, RANGES};
use crate::restore::source::Source;

/// What the node that begins a restore decides.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct RestorePlan {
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
    pub(super) buckets: Vec<NewBucket>,
    pub(super) tables: Option<NewTables>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct NewBucket {
    pub source: Source,
    /// With its new name and replication.
    pub settings: Binary,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct NewTables {
    pub source: Source,
    /// Former and new names; `None` for all under their own.
    pub names: Option<Vec<(String, String)>>,
    /// The replication and the groups that the pool gets, as in `Bucket::to_saved`. Release 0.3.0 ignores them.
    #[serde(default, rename = "pool")]
    pub bucket_settings: Option<Binary>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    Hide,
    /// By its place in the plan.
    Group(usize),
    NewTables,
    Range(usize),
    Publish,
}

impl RestorePlan {
    #[must_use]
    pub fn steps(&self) -> Vec<Step> {
        let modes = Vec::from_iter(self.settings().map(|(bucket, _)| bucket.mode));
        let groups = (0..modes.len())
            .filter(|at| modes[*at] == Mode::Consistent)
            .map(Step::Group);
        let ranges = (0..RANGES)
            .filter(|_| modes.contains(&Mode::Available))
            .map(Step::Range);
        let loads = groups.chain(self.tables.iter().map(|_| Step::NewTables)).chain(ranges);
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
        let databases = self.databases(cluster, manifest).restorable;
        JobChange::Publish {
            databases,
            replaces: self.replaces,
            limits: self.settings().map(|(bucket, _)| bucket).collect(),
        }
    }
}
