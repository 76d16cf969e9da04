//! The documents that control one node: the pace of its background work, and injected faults.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The longest injected delay or sync, in milliseconds.
pub(crate) const FAULT_MS_MAX: u32 = 60_000;

/// A change of the pace of background work. What it does not name stays.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PaceChange")]
#[serde(deny_unknown_fields, default)]
pub struct PaceBody {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub paused: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes_per_second: Option<u64>,
    /// Starts a run at once, even while paused.
    pub run_now: bool,
}

/// The settings in force, and whether a run is going.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Pace")]
pub struct PaceView {
    /// Nothing new is started.
    pub paused: bool,
    /// The ceiling. By default it is 1 GiB, the most that any work is allowed.
    pub bytes_per_second: u64,
    /// A run that an operator asked for is not over.
    pub run_going: bool,
    #[serde(flatten)]
    pub backlog: super::BacklogView,
}

/// The fault injected into syncs: none, they fail, they report success without syncing, or they take long.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
#[serde(rename_all = "lowercase")]
pub enum FsyncFault {
    #[default]
    Ok,
    Fail,
    Lie,
    Slow,
}

/// The faults in force.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Faults")]
#[serde(deny_unknown_fields, default)]
pub struct FaultSet {
    /// Names of the peers whose messages are dropped while the connection stays up.
    pub cut: Vec<String>,
    /// Only what this node sends is dropped.
    pub one_way: bool,
    /// The share of messages between nodes that is lost, 0 to 1.
    #[schemars(range(min = 0, max = 1))]
    pub drop: f64,
    /// Every message between nodes is delayed by a time between these, in milliseconds.
    #[schemars(inner(range(max = FAULT_MS_MAX)))]
    pub delay_ms: [u32; 2],
    pub fsync: FsyncFault,
    /// How long a slow sync takes, in milliseconds; with `fsync: slow` only.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fsync_ms: Option<u32>,
    /// The free space to report.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub free_bytes: Option<u64>,
    /// Overrides the configured number of concurrent client requests, to shrink the node's capacity.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub running_max: Option<u32>,
    /// The tombstone GC grace period: how long all replicas must have held a dead record before it is collected, in
    /// milliseconds. Less than usual is unsafe: an old message still in flight may bring deleted data back.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(rename = "reap_age_ms")]
    pub gc_grace_ms: Option<u32>,
    /// Overrides the day within which a pass of the scrub ends and the next begins, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1_000))]
    pub scrub_period_ms: Option<u32>,
    /// Findings are judged as if so many more seconds had passed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub age_seconds: Option<u32>,
}
