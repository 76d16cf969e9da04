//! The documents about changes of the members, and about rescues.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// `POST /v1/cluster/plan` and `POST /v1/cluster/changes`.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Change")]
#[serde(deny_unknown_fields, default)]
pub struct ChangeBody {
    /// Running nodes that hand over their data and go.
    pub leave: Vec<String>,
    /// Lost nodes that are removed for good.
    pub remove: Vec<String>,
    /// Nodes that go, each with its successor; null for a node that joins.
    pub replace: BTreeMap<String, Option<String>>,
    /// New capacities, by node.
    pub capacity: BTreeMap<String, u32>,
    /// Nothing moves until the cluster has this many nodes, for five minutes at most.
    pub expect_nodes: u32,
    /// Buckets without a placement spread over all data centres. No other change can come with this one.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub spread: bool,
    /// That of the plan which the client has seen. The change is refused if something was decided since.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub epoch: Option<u64>,
    /// Those of that plan. The change is refused if it would remove others.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub removes: Option<Vec<String>>,
}

/// What a change moves, together with the moves that are under way.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Plan")]
pub struct PlanView {
    pub epoch: u64,
    /// The members that are removed for good.
    pub removes: Vec<String>,
    /// Replicas of partitions that are copied.
    pub copies: u32,
    pub bytes: u64,
    /// How long that takes if each node copies `bytes_per_second`.
    pub seconds: u64,
    pub bytes_per_second: u64,
    pub nodes: Vec<PlanRow>,
    pub warnings: Vec<String>,
}

/// A node's part in a plan, in partition replicas.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct PlanRow {
    pub name: String,
    pub holds: u32,
    pub to_take: u32,
    pub to_give: u32,
}

/// What a client agrees to in a rescue.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Rescue", extend("required" = ["remove"]))]
#[serde(deny_unknown_fields, default)]
pub struct RescueRequest {
    /// The members that go.
    pub remove: Vec<String>,
    /// The consistent buckets that may lose writes.
    pub buckets: Vec<String>,
}

/// Which members a rescue removes, and which consistent buckets it founds anew.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "RescuePlan")]
pub struct RescueView {
    pub remove: Vec<String>,
    /// The buckets, by name.
    pub buckets: Vec<String>,
    /// What can be lost, and what is left to do.
    pub warnings: Vec<String>,
}
