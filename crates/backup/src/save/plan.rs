//! The plan of a backup, and the tasks that follow from it.

use serde::{Deserialize, Serialize};
use torc_core::cluster::Cluster;
use torc_core::cluster::backups::Task;
use torc_core::model::bucket::Mode;
use torc_dynamodb::BackupName;

use crate::format::manifest::RANGES;

/// What is to be saved and how, as decided by the node that begins the backup.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct BackupPlan {
    pub cluster_name: String,
    /// A full backup was asked for, so this one builds on no earlier backup.
    pub is_full: bool,
    /// The id of the key that encrypts all files of the backup.
    pub key: Option<String>,
    /// A full backup is made once the last full one is this old.
    pub full_every_ms: u64,
    /// How long old backups are kept; 0 keeps them for ever.
    pub keep_ms: u64,
    /// How long consistent buckets are to keep their change feed, the log of writes that the next backup saves.
    pub feed_ms: u64,
    pub bytes_per_second: u64,
    /// Set if DynamoDB's CreateBackup has asked for the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<BackupName>,
    /// The ids of the consistent buckets; `available` has those of the others.
    pub consistent: Vec<u32>,
    pub available: Vec<u32>,
}

/// What a task does. The tasks of one stage may run in parallel, and the stages run in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Chooses the earlier backup to build on.
    Choose,
    /// Copies the consistent bucket with this id.
    Group(u32),
    /// Copies this range of key hashes of all available buckets.
    Range(usize),
    /// Writes the manifest, which lists all files.
    Manifest,
    Verify,
}

impl BackupPlan {
    /// Adds the cluster's buckets to the plan, and returns the job's tasks.
    pub fn tasks(&mut self, cluster: &Cluster) -> Vec<Task> {
        for (bucket, _) in cluster.buckets() {
            if cluster.is_upgrade_marker(bucket) || !bucket.has_its_name() {
                continue;
            }
            match bucket.mode {
                Mode::Consistent => self.consistent.push(bucket.id.0),
                Mode::Available => self.available.push(bucket.id.0),
            }
        }
        let task = |step| Task {
            stage: match step {
                Step::Choose => 0,
                Step::Group(_) | Step::Range(_) => 1,
                Step::Manifest => 2,
                Step::Verify => 3,
            },
            is_check: step == Step::Verify,
            ..Task::default()
        };
        self.steps().into_iter().map(task).collect()
    }

    pub(super) fn steps(&self) -> Vec<Step> {
        let groups = self.consistent.iter().copied().map(Step::Group);
        let range_count = if self.available.is_empty() { 0 } else { RANGES };
        let ranges = (0..range_count).map(Step::Range);
        let copies = [Step::Choose].into_iter().chain(groups).chain(ranges);
        copies.chain([Step::Manifest, Step::Verify]).collect()
    }
}
