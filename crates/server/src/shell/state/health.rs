//! The results of the background health checks. They are kept until somebody asks for the node's findings: the problems
//! that are shown to operators.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use serde::{Deserialize, Serialize};
use tokio::sync::{Notify, watch};
use torc_core::base::id::BucketId;
use torc_frontends::http::api::Finding;
use torc_host::config::flags::ServeArgs;

use crate::shell::measures::trends;

/// What findings need beyond the node's present state.
#[derive(Debug, Default)]
pub struct Health {
    /// The findings that follow from how the node's counters rise.
    pub counters: trends::Trends,
    pub target: BackupTargetHealth,
    /// Why this node could not begin the backup that is due.
    pub why_no_backup: Option<String>,
    /// Why ports that the settings ask for are not open.
    pub closed_ports: Vec<String>,
    pub checkup: Option<RunningCheckup>,
    /// The node's command line, with which its configuration can be read again.
    pub args: Option<ServeArgs>,
    /// The node's latest restarts, the oldest first. The last one began this run.
    pub restarts: Vec<Restart>,
    /// What was lost before this run, until an operator accepts it.
    pub earlier_losses: Losses,
    /// The etcd buckets whose unfinished load stands still.
    pub half_loaded: BTreeSet<BucketId>,
    /// The buckets that are not open, and whose first group this node leads.
    pub not_open: BTreeMap<BucketId, NotOpen>,
    pub next_start: NextStartHealth,
}

/// A standby, a copy, or a retired bucket.
#[derive(Clone, Debug)]
pub struct NotOpen {
    pub status: torc_txn::follow::Status,
    /// Since when this node has seen a switch under way.
    pub switching_since: Option<Instant>,
}

/// What the last check of the node's next start has found.
#[derive(Debug, Default)]
pub struct NextStartHealth {
    /// Each has its remedy.
    pub obstacles: Vec<String>,
    /// When that check began.
    pub checked_at: Option<Instant>,
    /// Asks for a check out of turn.
    pub request: Arc<Notify>,
}

/// How much has no good copy at any replica.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Losses {
    pub records: usize,
    /// Ranges of records whose keys are unknown.
    pub ranges: usize,
}

impl Losses {
    /// Forgets all ranges, and so many records.
    pub fn accept(&mut self, records: usize) {
        self.records = self.records.saturating_sub(records);
        self.ranges = 0;
    }
}

/// A start of the node other than its first.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Restart {
    /// In milliseconds since 1970.
    pub at_ms: u64,
    /// The run before it did not stop cleanly.
    pub follows_crash: bool,
}

/// What the last checks of the backup target, the folder or S3 bucket that holds the backups, have found.
#[derive(Clone, Debug, Default)]
pub struct BackupTargetHealth {
    /// Why the backup settings, key or credentials can't be used, or that the check got no answer.
    pub why_unusable: Option<String>,
    /// Why the last request to the target has failed.
    pub why_unreadable: Option<String>,
    /// Why old files of backups can't be deleted from the target.
    pub why_undeleted: Option<String>,
    /// The ID of the last good backup, and why this node could not restore it.
    pub lost: Option<(Arc<str>, String)>,
    /// The ID of the last good backup, and the buckets that it has of one data centre alone.
    pub partial: Option<(Arc<str>, Vec<String>)>,
}

/// The result of a running `GET /v1/checkup`: `None` until the checks end. Only one run goes on at a time.
pub type RunningCheckup = watch::Receiver<Option<CheckupResult>>;

#[derive(Clone, Debug)]
pub struct CheckupResult {
    pub at: Instant,
    pub findings: Vec<Finding>,
    /// Identifies the key in `backup.key_file`, for comparison between nodes; `None` if that can't be read.
    pub key_id: Option<String>,
}
