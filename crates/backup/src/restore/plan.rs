//! The plan of a restore, and the steps that follow from it. The plan is stored in the cluster's replicated state, so
//! that any node can run a step. Buckets are loaded while they are *hidden* from clients, and *published* at the end.
//! DynamoDB's tables all go into one consistent bucket, the *tables' bucket*.

use serde::{Deserialize, Serialize};
use torc_core::cluster::backups::JobChange;
use torc_core::cluster::ring::Wanted;
use torc_core::cluster::{Cluster, Command};
use torc_core::model::bucket::{Bucket, Mode, TABLES_BUCKET};
use torc_dynamodb::SavedTable;

use crate::error::{Error, Result};
use crate::format::manifest::{Binary, Manifest, RANGES};
use crate::restore::source::Source;

/// What is to be restored, as decided by the node that begins the restore.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct RestorePlan {
    /// The path of the backup's manifest.
    pub manifest: String,
    /// `--unencrypted`: an unencrypted backup is accepted although the nodes have a key.
    pub takes_plain: bool,
    /// `--until`: the moment as of which consistent buckets and tables are restored.
    pub until_ms: Option<u64>,
    /// `--replace`: existing buckets and tables of the same names are dropped.
    pub replaces: bool,
    /// With `--users`: the backup's users that the cluster lacked when the restore was planned.
    pub users: Vec<String>,
    /// The whole backup is restored, so Redis's databases and keyspace notifications are also set as they were.
    pub is_all: bool,
    pub bytes_per_second: u64,
    pub(super) buckets: Vec<NewBucket>,
    pub(super) tables: Option<NewTables>,
    /// Set if DynamoDB's API has asked for the restore: what its one table is to become.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub new_table: Option<SavedTable>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct NewBucket {
    pub source: Source,
    /// The saved settings with the bucket's new name and replication, encoded by `Bucket::to_saved`.
    pub settings: Binary,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct NewTables {
    pub source: Source,
    /// The former and the new name of each table; `None` restores all tables under their own names.
    pub names: Option<Vec<(String, String)>>,
    /// The replication and the number of groups for the tables' bucket, encoded by `Bucket::to_saved`. Old plans lack
    /// them.
    #[serde(default, rename = "pool")]
    pub bucket_settings: Option<Binary>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Creates the hidden buckets.
    Hide,
    /// Loads the consistent bucket that has this index among the plan's buckets.
    Group(usize),
    /// Loads DynamoDB's tables.
    NewTables,
    /// Loads this range of key hashes of all available buckets.
    Range(usize),
    /// Makes the loaded buckets visible under their names.
    Publish,
}

impl RestorePlan {
    #[must_use]
    pub fn steps(&self) -> Vec<Step> {
        let modes = Vec::from_iter(self.settings().map(|(bucket, _)| bucket.mode));
        let groups = (0..modes.len())
            .filter(|at| modes[*at] == Mode::Consistent)
            .map(Step::Group);
        let range_count = if modes.contains(&Mode::Available) { RANGES } else { 0 };
        let ranges = (0..range_count).map(Step::Range);
        let loads = groups.chain(self.tables.iter().map(|_| Step::NewTables)).chain(ranges);
        [Step::Hide].into_iter().chain(loads).chain([Step::Publish]).collect()
    }

    #[must_use]
    pub fn has_tables(&self) -> bool {
        self.tables.is_some()
    }

    /// The settings and the replication of each bucket that the restore creates.
    pub fn settings(&self) -> impl Iterator<Item = (Bucket, Wanted)> {
        (self.buckets.iter()).filter_map(|bucket| Bucket::from_saved(&bucket.settings.0))
    }

    /// Creates the plan's buckets in a copy of the cluster's state, to see whether they can be placed. That may take
    /// seconds.
    ///
    /// # Errors
    /// The cluster would refuse one of the buckets.
    pub fn check_placement(&self, cluster: &Cluster) -> Result<()> {
        let mut trial = cluster.clone();
        let apply = |trial: &mut Cluster, command, name: &str| {
            trial.apply(trial.epoch() + 1, command).map(drop).map_err(|why| {
                let advice = "--n and --placement replace the backup's settings";
                Error::Refused(format!("bucket '{name}' can't be created: {why}; {advice}"))
            })
        };
        for (bucket, wanted) in self.settings() {
            let name = bucket.name.clone();
            let is_hidden = true;
            let command = trial.to_create(Bucket { is_hidden, ..bucket }, wanted);
            apply(&mut trial, command, &name)?;
        }
        if let Some(command) = self.to_create_tables_bucket(&trial) {
            apply(&mut trial, command, TABLES_BUCKET)?;
        }
        // Try visible buckets too, since hidden ones don't count towards the cluster's limit on buckets.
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

    /// The change that makes the hidden buckets visible, with their saved limits, and points Redis's databases at them.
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
