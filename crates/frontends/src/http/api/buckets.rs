//! The documents about buckets and the ring.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use crate::http::api::words::words;

/// `GET /v1/buckets`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Buckets")]
pub struct BucketsView {
    /// By id.
    pub buckets: Vec<BucketView>,
    // `pool` and `tables` are not among `buckets`, because clients expect the other routes to serve every bucket there.
    /// The bucket that holds DynamoDB's tables, once it is used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pool: Option<BucketView>,
    /// DynamoDB's tables by name, each followed by its global indexes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tables: Option<Vec<BucketView>>,
    /// Why the tables are not listed, if the tables' bucket did not answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tables_error: Option<String>,
}

/// `GET /v1/buckets/{bucket}`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Bucket")]
pub struct BucketView {
    pub name: String,
    pub mode: BucketMode,
    /// The actual number of replicas: fewer than wanted if there are fewer nodes.
    pub n: u8,
    /// The number of replicas wanted.
    pub n_wanted: u8,
    /// Answers a read waits for: a number or a name, as text.
    pub r: String,
    /// Answers a write waits for.
    pub w: String,
    /// Whether requests are strict by default. It is left out for false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub strict: Option<bool>,
    pub conflict: ConflictRule,
    pub durability: DurabilityLevel,
    pub storage: StorageKind,
    /// Seconds that a write without a ttl lives; null for ever.
    pub ttl: Option<u64>,
    /// Which writes get that ttl. It is left out for `values`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl_for: Option<TtlScope>,
    /// Seconds for which an etcd bucket keeps its history. It is left out for the default, a day.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub history: Option<u64>,
    /// Seconds for which a script may run in a consistent bucket. It is left out for the default, 4.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub script_seconds_max: Option<u32>,
    /// Longest value.
    pub value_bytes_max: u32,
    /// Most siblings that a put may leave.
    pub siblings_max: u32,
    /// Which protocols reach the bucket. It is left out for `keys`, the default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub api: Option<BucketApi>,
    /// The size limit, in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes_max: Option<u64>,
    /// The most requests in a second, at all nodes together.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub requests_max: Option<u32>,
    /// Which keys it evicts at that size, in the words of Redis's `maxmemory-policy`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub eviction: Option<String>,
    /// The bucket was set to have so many groups at least, and more as it grows. With 0 it never splits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub groups: Option<u16>,
    /// Whether the bucket has been split. It is left out if it has a number of `groups` above 0, or can't be split.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub split: Option<bool>,
    /// Which commands of a Redis pipeline keep their order. It is left out for `connection`, the default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pipeline_order: Option<OrderScope>,
    /// True if the bucket refuses writes. It is left out otherwise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read_only: Option<bool>,
    /// Where the replicas are placed.
    pub placement: PlacementView,
    /// How many items a table or an index has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub items: Option<u64>,
    /// Their size, as DynamoDB counts it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes: Option<u64>,
}

impl BucketView {
    /// True if the bucket is divided among Raft groups by slots.
    #[must_use]
    pub fn is_split(&self) -> bool {
        self.split.unwrap_or(self.groups > Some(0))
    }

    /// True if the bucket is split, or may be at any time.
    #[must_use]
    pub fn has_slots(&self) -> bool {
        self.split.is_some() || self.groups.is_some()
    }
}

words! {
    /// Whether a bucket takes writes whenever a node can, or only those that a majority agrees on; or that it is
    /// one of DynamoDB's tables or global indexes.
    BucketMode {
        Available = "available",
        Consistent = "consistent",
        Table = "table",
        Index = "index",
    }
}

words! {
    /// Whether concurrent writes are all kept, or the last one wins; with `merge` it does too, but Redis's counters and
    /// sets merge.
    ConflictRule {
        Siblings = "siblings",
        Lww = "lww",
        Merge = "merge",
    }
}

words! {
    /// Whether a write counts once it is synced, or once it is applied.
    DurabilityLevel {
        Synced = "synced",
        Buffered = "buffered",
    }
}

words! {
    /// Where records live.
    StorageKind {
        Disk = "disk",
        Memory = "memory",
    }
}

words! {
    /// Which protocols write to a bucket: HTTP, Redis's and memcached's, or etcd's.
    BucketApi {
        Keys = "keys",
        Etcd = "etcd",
    }
}

words! {
    /// Whether all commands of a connection take effect in order, or those of one slot.
    OrderScope {
        Connection = "connection",
        Key = "key",
    }
}

words! {
    /// Whether an available bucket's ttl is for whole values and new counters, or also for all other new keys.
    TtlScope {
        Values = "values",
        All = "all",
    }
}

/// Where a bucket's replicas are placed.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
#[serde(
    untagged,
    expecting = "'placement' is \"spread\", or copies by data centre such as {\"dc1\":2,\"dc2\":1}"
)]
pub enum PlacementView {
    /// `spread`: over the racks and machines of the data centres that hold the bucket.
    #[schemars(extend("enum" = ["spread"]))]
    Named(String),
    /// This many in each of these data centres.
    ByDc(BTreeMap<String, u8>),
}

/// `PUT /v1/buckets/{bucket}`. It has the fields of a bucket, so that what GET shows can be sent back.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "BucketChange")]
#[serde(deny_unknown_fields, default)]
pub struct BucketSettings {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("enum" = ["available", "consistent", null]))]
    pub mode: Option<BucketMode>,
    /// With `etcd`, a new consistent bucket serves etcd's API, and only that changes its keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub api: Option<BucketApi>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub n: Option<u8>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub n_wanted: Option<u8>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("type" = ["integer", "string"]))]
    pub r: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("type" = ["integer", "string"]))]
    pub w: Option<Value>,
    /// Makes the requests to an available bucket strict by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub strict: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub conflict: Option<ConflictRule>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub durability: Option<DurabilityLevel>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub storage: Option<StorageKind>,
    /// Null takes the time to live away.
    #[serde(deserialize_with = "given", skip_serializing_if = "Option::is_none")]
    pub ttl: Option<Ttl>,
    /// With `all`, as in a new bucket, the hashes and sets of an available bucket get the time to live too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ttl_for: Option<TtlScope>,
    /// Seconds for which an etcd bucket keeps its history. Null is the default, a day.
    #[serde(deserialize_with = "given", skip_serializing_if = "Option::is_none")]
    pub history: Option<Ttl>,
    /// Seconds for which a script may run in a consistent bucket.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub script_seconds_max: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value_bytes_max: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub siblings_max: Option<u32>,
    /// 0 takes the limit away.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes_max: Option<u64>,
    /// In each second, at all nodes together. 0 takes the limit away.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub requests_max: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub eviction: Option<String>,
    /// Splits a consistent bucket into so many groups at least, and further as it grows, whatever its clients use. 0
    /// forbids splits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub groups: Option<u16>,
    /// Ignored, so that what GET shows can be sent back.
    #[serde(skip_serializing)]
    pub split: Option<bool>,
    /// With `key`, the groups of a split bucket work on a Redis pipeline side by side.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pipeline_order: Option<OrderScope>,
    /// Makes the bucket refuse writes, or take them again. With true, the answer comes once all writes have ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub read_only: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub placement: Option<PlacementView>,
}

/// Seconds that a write without a ttl lives; null for ever.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Ttl(pub Option<u64>);

/// Tells a null from a field that is left out.
fn given<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Ttl>, D::Error> {
    Ttl::deserialize(deserializer).map(Some)
}

/// The bucket of each Redis database.
pub type Databases = BTreeMap<u8, String>;

/// `GET /v1/ring`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Ring")]
pub struct RingView {
    /// The key's partition.
    pub partition: u16,
    /// The version of the ring.
    pub ring_epoch: u64,
    /// Names of its replicas, in order.
    #[serde(rename = "homes")]
    pub replicas: Vec<String>,
    /// Names of its fallbacks, in order.
    pub fallbacks: Vec<String>,
    /// What moves in the partition.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub moves: Vec<MoveView>,
}

/// `GET /v1/partitions`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Partitions")]
pub struct PartitionsView {
    pub bucket: String,
    /// The version of the ring.
    pub ring_epoch: u64,
    /// All of the ring's, or the one of a consistent bucket.
    pub partitions: Vec<PartitionRow>,
}

/// One partition of a bucket.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct PartitionRow {
    pub partition: u16,
    /// Names of its replicas, in order.
    #[serde(rename = "homes")]
    pub replicas: Vec<String>,
    /// What moves in it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub moves: Vec<MoveView>,
}

/// One replica of a partition that changes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct MoveView {
    pub stage: MoveStage,
    #[serde(rename = "gives")]
    pub source: Option<String>,
    #[serde(rename = "takes")]
    pub target: Option<String>,
}

words! {
    /// How far a move has come.
    MoveStage {
        Copying = "copying",
        Joining = "joining",
        Leaving = "leaving",
        Clearing = "clearing",
    }
}
