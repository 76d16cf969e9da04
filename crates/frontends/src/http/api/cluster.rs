//! The documents about the members of a cluster and its Raft groups, as one node sees them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::http::api::Databases;
use crate::http::api::words::words;

/// `GET /v1/cluster`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Cluster")]
pub struct ClusterView {
    /// Its name.
    pub cluster: String,
    pub ring_epoch: u64,
    pub partitions: u16,
    pub state: ClusterState,
    /// No partition is moving or awaiting cleanup; another plan may still follow.
    pub at_rest: bool,
    /// How many more nodes the next plan waits for.
    pub nodes_awaited: u32,
    /// The leader of the cluster group; null if there is none, or if this node is no voter.
    pub leader: Option<String>,
    /// The bucket of each Redis database.
    pub databases: Databases,
    /// The groups of consistent buckets.
    pub groups: Vec<BucketGroupView>,
    pub blocked: Vec<Blocked>,
    pub nodes: Vec<NodeRow>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upgrade: Option<UpgradeView>,
}

/// How far the upgrade to the answering node's release has come.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Upgrade")]
pub struct UpgradeView {
    pub state: UpgradeState,
    /// The release whose features and formats the cluster uses. Nodes can go back as far as this release.
    pub release_in_force: String,
    /// When the hold was set; null if the cluster has recorded none.
    pub held_since: Option<String>,
    /// The members that a pending upgrade waits for: they are down, or run an older release.
    pub waits_for: Vec<String>,
}

words! {
    /// Whether the upgrade waits for members, is held by an operator, or can't be undone any more.
    UpgradeState {
        Pending = "pending",
        Held = "held",
        Final = "final",
    }
}

words! {
    /// How far a change of the members has come.
    ClusterState {
        Settled = "settled",
        Planning = "planning",
        Moving = "moving",
        Blocked = "blocked",
        Aborted = "aborted",
    }
}

/// Something that blocks progress.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Blocked {
    pub message: String,
    pub advice: String,
}

/// A member.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct NodeRow {
    pub id: String,
    pub name: String,
    pub host: String,
    pub base_port: u16,
    pub dc: String,
    pub rack: String,
    /// Its own name, unless it names a machine.
    pub machine: String,
    pub capacity: u32,
    pub liveness: NodeLiveness,
    pub state: NodeState,
    /// It votes in the cluster group.
    pub voter: bool,
    /// Its partitions of the bucket with the most replicas.
    pub virtual_nodes: usize,
    /// Its data on disk and in memory buckets; null until first reported.
    pub bytes: Option<u64>,
    /// The share of time that it is busy; null until first reported.
    pub busy_percent: Option<u8>,
    /// The share of its disk in use; null until first reported.
    pub disk_percent: Option<u8>,
    #[serde(flatten)]
    pub moves: MovesView,
}

words! {
    /// What gossip says of a member.
    NodeLiveness {
        Alive = "alive",
        Suspect = "suspect",
        Dead = "dead",
        Left = "left",
    }
}

words! {
    /// A member's place in the ring. A removed one is listed until its replicas are replaced.
    NodeState {
        Serving = "serving",
        Joining = "joining",
        Leaving = "leaving",
        Removed = "removed",
    }
}

/// A node's part in the moves, in partition replicas.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Moves")]
pub struct MovesView {
    pub holds: u32,
    pub to_take: u32,
    pub to_give: u32,
    pub to_clear: u32,
    /// Its recent transfer rate; 0 when idle.
    pub bytes_per_second: u64,
    /// When its transfers will end, as in `background` of its status; null while it takes nothing, or can't tell.
    pub eta_seconds: Option<u64>,
}

/// The cluster group, as one node sees it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Group")]
pub struct GroupView {
    pub ring_epoch: u64,
    pub leader: Option<String>,
    pub voters: Vec<String>,
    /// This node reaches a majority of the voters that elects a leader.
    pub has_majority: bool,
}

/// A Raft group of a consistent bucket.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "BucketGroup")]
pub struct BucketGroupView {
    pub bucket: String,
    /// In a split bucket: its first and its last slot, such as `0-8191`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slots: Option<String>,
    /// At the leader of a split bucket's group: the size of its keys, before compression.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes: Option<u64>,
    pub state: GroupState,
    /// The state in words, with advice.
    pub message: String,
    pub leader: Option<String>,
    pub voters: Vec<String>,
    /// The intended voters.
    #[serde(rename = "homes")]
    pub replicas: Vec<String>,
    /// The voters that this node can't reach.
    pub missing: Vec<String>,
    /// This node's replica; null if it has none.
    pub copy: Option<CopyRow>,
    /// Pending requests of this node's clients.
    pub calls: usize,
    /// Blocking commands that wait at this leader.
    pub waiters: usize,
}

words! {
    /// How a bucket's group is doing.
    GroupState {
        Unused = "unused",
        Serving = "serving",
        Changing = "changing",
        Degraded = "degraded",
        Stopped = "stopped",
    }
}

/// One replica of a group.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct CopyRow {
    /// It is caught up.
    pub whole: bool,
    pub voter: bool,
    pub term: u64,
    /// The last index of its log.
    pub last: u64,
    /// The last index that is committed.
    pub committed: u64,
    /// The last index that is stored.
    pub stored: u64,
    pub log_bytes: u64,
}
