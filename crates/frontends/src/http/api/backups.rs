//! The documents about backups and restores.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::http::api::PlacementView;
use crate::http::api::words::words;

/// `GET /v1/backup`.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct BackupStatus {
    /// This node's `backup.to`; null if it has none.
    pub target: Option<String>,
    pub encrypted: bool,
    /// 0: only on request.
    pub every_hours: u64,
    /// 0: nothing is deleted.
    pub keep_days: u64,
    /// The ID of the last backup that was whole and verified.
    pub last_good: Option<String>,
    /// When that began.
    #[schemars(extend("format" = "date-time"))]
    pub last_good_at: Option<String>,
    /// The one that runs, and the last ended one of each kind; the newest first.
    pub jobs: Vec<BackupJob>,
}

/// A backup, a verification or a restore. One runs at a time.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct BackupJob {
    /// Rises with each job.
    pub number: u64,
    pub kind: BackupJobKind,
    /// The ID of the backup that it writes or reads.
    pub backup: String,
    pub state: BackupJobState,
    /// Why it has failed.
    pub error: Option<String>,
    #[schemars(extend("format" = "date-time"))]
    pub began_at: String,
    /// How long it has run.
    pub seconds: f64,
    /// Copied or verified so far.
    pub records: u64,
    /// Written to the target, or read from it.
    pub bytes: u64,
    /// In the current state. This and the next two are null while nothing tells, and once it has ended.
    pub records_per_second: Option<u64>,
    /// From 0 to 1.
    pub share_done: Option<f64>,
    pub seconds_left: Option<u64>,
    /// The nodes that work on it now.
    pub nodes: Vec<String>,
}

words! {
    BackupJobKind { Backup = "backup", Verification = "verification", Restore = "restore", }
}

words! {
    BackupJobState {
        Preparing = "preparing",
        Copying = "copying",
        Verifying = "verifying",
        Finishing = "finishing",
        Done = "done",
        Failed = "failed",
    }
}

/// The body of `POST /v1/backup`.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct NewBackup {
    /// It builds on no earlier one.
    pub full: bool,
    /// At each node, instead of `backup.bytes_per_second`; 0 for no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes_per_second: Option<u64>,
}

/// The body of `POST /v1/backup/verify`.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Verification {
    /// An ID; `latest` if absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup: Option<String>,
    /// Take one that is not encrypted, though the nodes have a key.
    pub unencrypted: bool,
    /// Instead of `backup.bytes_per_second`; 0 for no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes_per_second: Option<u64>,
}

/// `GET /v1/backup/list`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Backups")]
pub struct BackupsView {
    pub backups: Vec<BackupView>,
}

/// A backup at the target.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Backup")]
pub struct BackupView {
    pub id: String,
    /// The cluster that has made it.
    pub cluster_id: String,
    /// That is this one.
    pub own: bool,
    /// It is whole, was read back when it was made, and has not failed the cluster's last verification. If its manifest
    /// was read, all files that it needs are still there.
    pub verified: bool,
    /// Null if its manifest was not read.
    pub content: Option<BackupContent>,
    /// Why its manifest was not read, which file it has lost, or why that verification has failed.
    pub error: Option<String>,
}

/// What a manifest says.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct BackupContent {
    /// The cluster's name.
    pub cluster: String,
    #[schemars(extend("format" = "date-time"))]
    pub began_at: String,
    #[schemars(extend("format" = "date-time"))]
    pub ended_at: String,
    /// The ID of the full backup that it builds on; null for a full one.
    pub base: Option<String>,
    /// What it has added to the target.
    pub bytes: u64,
    pub encrypted: bool,
    /// With the tables, as `ddb.NAME`.
    pub buckets: Vec<String>,
    /// The buckets that it lacks, each with the reason. One that is in `buckets` too lacks only its lost keys.
    pub missing: BTreeMap<String, String>,
    /// The buckets that were read in one data centre alone, and may lack the writes of the others.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub partial: Vec<String>,
}

/// The body of `POST /v1/restore` and of its plan.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Restore {
    /// An ID, or `latest`. If clusters share an ID, write `CLUSTER_ID/ID`.
    pub backup: String,
    /// A bucket, `ddb.NAME` for a table, or `ddb.` for all tables. Give this, `all`, or `users` alone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bucket: Option<String>,
    /// All buckets and tables, and the settings of Redis's databases.
    pub all: bool,
    /// A new name for `bucket`.
    #[serde(rename = "as", skip_serializing_if = "Option::is_none")]
    pub new_name: Option<String>,
    /// Drop the buckets and tables that have the names, once all is loaded.
    pub replace: bool,
    /// Add the backup's users that the cluster lacks.
    pub users: bool,
    /// Take a backup that is not encrypted, though the nodes have a key.
    pub unencrypted: bool,
    /// Consistent buckets and tables come back as of this moment, in RFC 3339.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until: Option<String>,
    /// Instead of the backup's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub n: Option<u8>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub placement: Option<PlacementView>,
    /// At each node; no limit if absent or 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes_per_second: Option<u64>,
}

/// What a restore would do.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct RestorePlan {
    /// The backup's ID.
    pub backup: String,
    pub content: BackupContent,
    /// The new names of buckets and tables, by those in the backup.
    pub names: BTreeMap<String, String>,
    /// The buckets that will be dropped. With `replace`, so are the tables that have a new name.
    pub replaced: Vec<String>,
    /// Those that will be added.
    pub users: Vec<String>,
    /// What all copies take before compression.
    pub bytes: u64,
    /// On all nodes' disks.
    pub free_bytes: u64,
    /// Sentences for the operator: what is left out or will differ from the backup, and other clusters' backups.
    #[serde(default)]
    pub notes: Vec<String>,
}
