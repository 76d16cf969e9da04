//! The document about one node's inner state.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::http::api::words::words;
use crate::http::api::{BucketGroupView, Finding, GroupView, MovesView};

/// `GET /v1/status`.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Status")]
pub struct StatusView {
    /// This node's name.
    pub name: String,
    /// Hinted handoff: writes kept for other nodes.
    pub hints: HintsView,
    /// Partitions known to differ from another replica's, one for each such replica and each group of buckets that
    /// share trees.
    pub dirty_ranges: u64,
    /// The other data centres.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub data_centres: Vec<DataCentreView>,
    /// The buckets that follow another one, and whose first group this node leads.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub standbys: Vec<StandbyView>,
    /// The continuous background comparison with other replicas.
    pub anti_entropy: AntiEntropyView,
    /// The verification of everything on disk.
    pub scrub: ScrubView,
    /// The collection of deleted and expired records.
    #[serde(rename = "reaping")]
    pub tombstone_gc: TombstoneGcView,
    /// The pace and the backlog of each kind of background work.
    #[serde(default)]
    pub background: Vec<WorkView>,
    /// The cluster group.
    pub group: GroupView,
    /// The groups of consistent buckets.
    pub groups: Vec<BucketGroupView>,
    /// Partitions that move to or from this node.
    pub moves: MovesView,
    /// Replicas that are being rebuilt.
    pub transfers: Vec<TransferView>,
    pub queues: QueuesView,
    pub store: StoreView,
    /// Who stamps this node's writes.
    pub actor: ActorView,
    pub clock: ClockView,
    /// The autoscaler; null if it is off.
    pub scaling: Option<ScalingView>,
    /// The keys asked for most; empty where that is not measured.
    pub hot_keys: Vec<HotKey>,
    /// The findings, in sentences.
    pub warnings: Vec<String>,
    /// What needs an operator's attention, the most severe first.
    pub findings: Vec<Finding>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct DataCentreView {
    pub dc: String,
    /// The age of this node's oldest write that the data centre may lack; 0 if it has all.
    pub behind_ms: u64,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct StandbyView {
    pub bucket: String,
    /// It has all that its source had acknowledged so long ago; null until its first copy is complete.
    pub behind_ms: Option<u64>,
    /// How long ago its follower last wrote to it.
    pub silent_ms: u64,
}

/// One kind of background work.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct WorkView {
    /// Its name in `/v1/admin/`, or `sweep`: the expiry sweep of the groups that this node leads.
    pub work: String,
    /// How fast it may go now; null for the sweep, which takes turns with clients.
    pub bytes_per_second: Option<u64>,
    #[serde(flatten)]
    pub backlog: BacklogView,
}

/// What one kind of background work has left.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
#[serde(default)]
pub struct BacklogView {
    /// About how many records it has left.
    #[serde(rename = "backlog")]
    pub records: u64,
    /// By how many records that has changed in a second, over the last two minutes.
    pub trend_per_second: i64,
    /// When the backlog will be gone at that trend; null unless it shrinks, and while the work is paused.
    pub eta_seconds: Option<u64>,
    /// Of the sweep: for how long the oldest expiry has been due; otherwise 0.
    pub lag_seconds: u64,
}

/// The autoscaler.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct ScalingView {
    pub state: ScalingState,
    /// The state in words.
    pub message: String,
    /// How many nodes there should be; null if another node leads.
    pub nodes_wanted: Option<usize>,
    /// Why the executor's last order failed, if it did.
    pub failure: Option<String>,
}

words! {
    /// What the autoscaler is doing.
    ScalingState {
        Following = "following",
        Waiting = "waiting",
        Changing = "changing",
        Watching = "watching",
        Hot = "hot",
        Proposing = "proposing",
    }
}

/// Hinted handoff.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct HintsView {
    /// A run that an operator asked for is not over.
    pub run_going: bool,
    /// Waiting for their replica.
    pub pending: u64,
    /// Their bytes.
    pub bytes: u64,
    /// The limit, beyond which the node refuses to act as a fallback.
    pub bytes_max: u64,
    /// Delivered since the start.
    pub delivered: u64,
    /// What waits, by replica; empty if nothing waits.
    #[serde(rename = "homes")]
    pub replicas: Vec<HintsForView>,
}

/// What is kept for one node.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct HintsForView {
    #[serde(rename = "home")]
    pub replica: String,
    pub records: u64,
    /// When the oldest was taken.
    #[schemars(extend("format" = "date-time"))]
    pub oldest_at: String,
}

/// Anti-entropy.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct AntiEntropyView {
    /// A comparison is under way.
    pub running: bool,
    /// A run that an operator asked for is not over.
    pub run_going: bool,
    /// Comparisons since the start, whole or broken off.
    pub exchanges: u64,
    /// Records found to differ and merged, here or at the other replica, since the start.
    pub keys_repaired: u64,
    /// Bytes sent and read by comparisons that this node began.
    pub bytes: u64,
    /// Trees of this node.
    pub trees: u64,
    /// Those that are known; the others are being counted, and not compared meanwhile.
    pub trees_counted: u64,
}

/// The scrub: its pass, or the last one.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct ScrubView {
    /// A pass is under way.
    pub running: bool,
    /// A run that an operator asked for is not over.
    pub run_going: bool,
    /// How far it has come, 0 to 1.
    pub share_done: f64,
    /// When it began; null if none ever did.
    #[schemars(extend("format" = "date-time"))]
    pub began_at: Option<String>,
    /// When the last whole pass ended; null if none ever did.
    #[schemars(extend("format" = "date-time"))]
    pub ended_at: Option<String>,
    /// Records that it has verified.
    pub records: u64,
    /// Bytes that it has read.
    pub bytes: u64,
    /// Damaged records and files that it has found.
    pub damaged: u64,
    /// Damaged records that are known now and not repaired.
    pub damaged_now: u64,
    /// Damaged records repaired since the start.
    #[serde(rename = "mended")]
    pub repaired: u64,
}

/// Tombstone GC.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct TombstoneGcView {
    /// A run that an operator asked for is not over.
    pub run_going: bool,
    /// Dead records that are found and await collection, in partitions that this node leads.
    pub waiting: u64,
    /// Records collected here since the start.
    #[serde(rename = "reaped")]
    pub collected: u64,
    /// Records removed since the start because this node's disk was older than what the other replicas had collected.
    pub quarantined: u64,
    /// Whole walks over the partitions that this node leads, since the start.
    pub walks: u64,
    /// The nodes that block collection; empty if none does.
    pub blocked_by: Vec<BlockView>,
}

/// A node that blocks tombstone GC.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct BlockView {
    pub node: String,
    /// `away`: it can't be asked; `hints`: it keeps hints, has lately delivered some, or was started lately.
    pub reason: BlockReason,
    /// Since when.
    #[schemars(extend("format" = "date-time"))]
    pub since: String,
}

words! {
    /// Why a node blocks tombstone GC.
    BlockReason {
        Away = "away",
        Hints = "hints",
    }
}

/// One replica's transfer.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct TransferView {
    pub kind: TransferKind,
    /// The bucket's name.
    pub bucket: String,
    /// 0 to 1.
    pub share_done: f64,
    /// When all transfers of this node will end, as in `background`; null while that is not known.
    pub eta_seconds: Option<u64>,
    /// The nodes without which it can't end; empty if nothing is in its way.
    pub waits_for: Vec<WaitView>,
}

words! {
    /// Why a replica is transferred.
    TransferKind {
        Rebuild = "rebuild",
    }
}

/// A node that a transfer waits for.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct WaitView {
    pub node: String,
    /// `away`: it can't be asked; `incomplete`: its own replica is being rebuilt.
    pub reason: WaitReason,
}

words! {
    /// Why a transfer waits for a node.
    WaitReason {
        Away = "away",
        Incomplete = "incomplete",
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct QueuesView {
    /// Client operations that this node coordinates now.
    pub operations: u64,
    /// The limit of `operations`.
    pub operations_max: u64,
    /// Client requests that run now.
    pub running: u64,
    /// The limit of `running`: the setting `limits.running_max`.
    pub running_max: u64,
    /// Client requests that wait their turn.
    pub waiting: u64,
    /// How long the first of them has waited, in milliseconds.
    pub waiting_ms: u64,
    /// Requests turned away since the start.
    pub shed: u64,
    /// Commits handed to the store and not yet durable.
    pub commits: u64,
    /// Client connections.
    pub connections: u64,
    /// What waits for each peer.
    pub peers: Vec<PeerQueue>,
}

/// What waits for one peer.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct PeerQueue {
    pub node: String,
    /// A connection is up.
    pub up: bool,
    /// Bytes waiting to be sent.
    pub bytes: u64,
    /// The circuit breaker. `closed`: reads ask the peer; `open`: it answers none, and they avoid it while others are
    /// enough.
    pub circuit: CircuitState,
    /// Reads that may be in flight to it.
    pub reads_max: u64,
    /// A running estimate of the 95th percentile of its read latency. 0 before its first answer.
    pub read_p95_us: u64,
    /// It reports that its syncs are slow.
    pub says_slow: bool,
    /// It answers this node, which therefore asks it.
    pub reachable: bool,
    /// It last reported that it is ready.
    pub says_ready: bool,
}

words! {
    /// The state of a circuit breaker.
    CircuitState {
        Closed = "closed",
        Open = "open",
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct StoreView {
    /// Bytes on disk.
    pub bytes: u64,
    /// Bytes free on its file system; null where that can't be told.
    pub free_bytes: Option<u64>,
    /// With less free space than this clients' values are refused.
    pub free_bytes_min: u64,
    /// Free space is under `free_bytes_min`.
    pub full: bool,
    /// Syncs are slow: writes are forwarded where they can be.
    pub slow: bool,
    /// It has failed, and writes nothing until the node is restarted.
    pub out_of_service: bool,
    /// Group commits since the start.
    pub commits: u64,
    /// Syncs since the start.
    pub syncs: u64,
    /// The record cache.
    pub cache: CacheView,
}

/// The record cache.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct CacheView {
    /// Its bytes.
    pub bytes: u64,
    /// The limit of `bytes`.
    pub bytes_max: u64,
    /// Reads answered by it.
    pub hits: u64,
    /// Reads that went on to the tables.
    pub misses: u64,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct ActorView {
    /// The node's actor epoch, 16 hex digits.
    #[serde(rename = "life")]
    pub actor_epoch: String,
    /// This boot's number.
    pub incarnation: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct ClockView {
    /// Milliseconds off the median of the nodes; positive is ahead.
    pub skew_ms: i64,
    /// Within its bound: this node stamps writes and lets keys expire.
    pub sound: bool,
}

/// A key that is asked for often.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct HotKey {
    /// The bucket's name.
    pub bucket: String,
    /// Percent-encoded.
    pub key: String,
    /// Requests counted.
    pub requests: u64,
}
