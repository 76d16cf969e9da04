//! The JSON documents about buckets and the ring.

use serde::Serialize;
use torc_core::base::id::{NodeId, Place};
use torc_core::cluster::ring::{Ring, placement_hash};
use torc_core::cluster::{self, Stage};
use torc_core::consistent::place_of;
use torc_core::model::bucket::{Bucket, Catalog, Conflict, Durability, Mode, StorageClass};

use crate::http::cluster::PlacementView;
use crate::http::names;
use crate::http::problem::Problem;
use crate::http::reply::HttpReply;

/// `GET /v1/buckets`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct BucketsView {
    /// By id.
    pub buckets: Vec<BucketView>,
}

impl BucketsView {
    /// All buckets of a catalog.
    #[must_use]
    pub fn of(catalog: &Catalog, ring: &Ring) -> Self {
        let buckets = catalog.iter().map(|bucket| BucketView::of(bucket, ring)).collect();
        Self { buckets }
    }
}

/// `GET /v1/buckets/{bucket}`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct BucketView {
    pub name: String,
    /// `available` or `consistent`.
    pub mode: &'static str,
    /// The actual number of replicas: fewer than wanted if there are fewer nodes.
    pub n: u8,
    /// The number of replicas wanted.
    pub n_wanted: u8,
    /// Answers a read waits for: a number or a name, as text.
    pub r: String,
    /// Answers a write waits for.
    pub w: String,
    /// `siblings` or `lww`.
    pub conflict: &'static str,
    /// `synced` or `buffered`.
    pub durability: &'static str,
    /// `disk` or `memory`.
    pub storage: &'static str,
    /// Seconds that a write without a ttl lives; null for ever.
    pub ttl: Option<u64>,
    /// Longest value.
    pub value_bytes_max: u32,
    /// Most siblings that a put may leave.
    pub siblings_max: u32,
    /// Where the replicas are placed.
    pub placement: PlacementView,
}

impl BucketView {
    /// One bucket on this ring.
    #[must_use]
    pub fn of(bucket: &Bucket, ring: &Ring) -> Self {
        Self {
            name: bucket.name.to_string(),
            mode: match bucket.mode {
                Mode::Available => "available",
                Mode::Consistent => "consistent",
            },
            n: ring.copies(bucket.id),
            n_wanted: bucket.n,
            r: bucket.r.as_text(),
            w: bucket.w.as_text(),
            conflict: match bucket.conflict {
                Conflict::Siblings => "siblings",
                Conflict::Lww => "lww",
            },
            durability: match bucket.durability {
                Durability::Synced => "synced",
                Durability::Buffered => "buffered",
            },
            storage: match bucket.storage {
                StorageClass::Disk => "disk",
                StorageClass::Memory => "memory",
            },
            ttl: bucket.ttl_seconds,
            value_bytes_max: bucket.value_bytes_max,
            siblings_max: bucket.siblings_max,
            placement: PlacementView::of(ring.cluster().wanted_by(bucket.id)),
        }
    }
}

/// `GET /v1/ring`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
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
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub moves: Vec<MoveView>,
}

/// One replica of a partition that changes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct MoveView {
    stage: &'static str,
    #[serde(rename = "gives")]
    source: Option<String>,
    #[serde(rename = "takes")]
    target: Option<String>,
}

impl MoveView {
    fn all((partition, bucket): Place, ring: &Ring) -> Option<Vec<Self>> {
        let (part, placement) = (ring.part((partition, bucket))?, ring.placement_of(bucket)?);
        let name = |node: Option<NodeId>| node.map(|node| names::node(node, ring));
        let view = |stage, source, target| Self {
            stage,
            source: name(source),
            target: name(target),
        };
        let changing = part.change.map(|change| match change.stage {
            Stage::Joining => view("joining", change.source, change.target),
            Stage::Leaving => view("leaving", change.source, change.target),
        });
        let planned = ring.cluster().moves(cluster::PartId { placement, partition });
        let planned = planned.iter().map(|next| view("copying", next.source, next.target));
        let former = part.former.iter().map(|node| view("clearing", Some(*node), None));
        Some(changing.into_iter().chain(planned).chain(former).collect())
    }
}

impl RingView {
    /// A key's preference list. All keys of a consistent bucket are on its group's nodes, and have no fallbacks.
    #[must_use]
    pub fn of(bucket: &Bucket, key: &[u8], ring: &Ring) -> Self {
        let of_key = ring.partitions().of_hash(placement_hash(&bucket.name, key));
        let partition = place_of(ring, bucket.id).map_or(of_key, |place| place.0);
        let preference = ring.preference_list((partition, bucket.id));
        Self {
            partition: partition.0,
            moves: MoveView::all((partition, bucket.id), ring).unwrap_or_default(),
            ring_epoch: ring.epoch().number,
            replicas: preference
                .replicas
                .iter()
                .map(|replica| names::node(replica.node, ring))
                .collect(),
            fallbacks: preference
                .fallbacks
                .iter()
                .filter(|_| bucket.mode == Mode::Available)
                .map(|&node| names::node(node, ring))
                .collect(),
        }
    }
}

impl From<Problem> for HttpReply {
    fn from(problem: Problem) -> Self {
        problem.reply()
    }
}
