//! The documents about what a node's clients have asked of it lately.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Ten minutes.
pub const SAMPLES_MAX: usize = 600;
pub const SLOW_REQUESTS_MAX: usize = 128;

/// `GET /v1/stats`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Stats")]
pub struct StatsView {
    /// This node's name.
    pub name: String,
    /// Its release.
    pub version: String,
    pub uptime_seconds: u64,
    /// The upper bounds of the counts in a sample's `latency`, in microseconds. One more count has no bound.
    pub latency_bounds_us: Vec<u64>,
    /// The oldest first. A second in which the node did not run has none.
    pub samples: Vec<Sample>,
    /// A bucket that is restored, or created under a used name, begins above this revision.
    pub revision_clock: Option<u64>,
}

/// The requests that were answered in one second.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Sample {
    /// When it ended, in seconds since 1970.
    pub at: u64,
    /// All of them, whatever their outcome.
    pub requests: u64,
    /// Those that were themselves at fault.
    pub refused: u64,
    /// Those that the cluster could not serve. Nothing was applied.
    pub failed: u64,
    /// Writes that may or may not have been applied.
    pub unknown: u64,
    /// How many took how long, without zeros at the end. Unlike percentiles, these add up over nodes and seconds.
    pub latency: Vec<u64>,
}

/// `GET /v1/slow`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Slow")]
pub struct SlowView {
    /// This node's name.
    pub name: String,
    /// The setting: what takes this long is slow. With 0 nothing is.
    pub slow_ms: u64,
    /// The newest first.
    pub requests: Vec<SlowRequest>,
}

/// A request that took long.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct SlowRequest {
    /// When it was answered.
    #[schemars(extend("format" = "date-time"))]
    pub at: String,
    pub took_ms: u64,
    /// As in the metrics, or the name of a Redis command that ran in parts.
    pub operation: String,
    /// The names of its Redis commands, or its DynamoDB operation; null if `operation` is all that is known.
    #[serde(default)]
    pub command: Option<String>,
    /// As in the metrics; null for a command that ran in parts.
    pub outcome: Option<String>,
    pub bucket: Option<String>,
    /// Its first key, percent-encoded; null if it has none, or the user may not read the bucket.
    pub key: Option<String>,
    /// The client's address.
    pub client: String,
}
