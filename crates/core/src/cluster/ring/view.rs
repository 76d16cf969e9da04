//! The ring as the rest of the core sees it: one version of the cluster state, with the members, the replicas of each
//! partition, and preference lists. Every lookup uses arrays that are built once for each ring. A [`Place`] is one
//! partition of one bucket. Buckets with the same replication share a *placement*, and so have the same replicas.

use std::collections::BTreeMap;
use std::sync::Arc;

use smallvec::SmallVec;

use crate::base::id::{BucketId, Epoch, NodeId, PartitionId, Place};
use crate::cluster::ring::Partitions;
use crate::cluster::{self, Cluster, Part, PlacementId, Stage};
use crate::model::bucket::{Catalog, Mode};
use crate::model::quorum::{DcId, Replica, Replicas};

/// The attributes of a node that placement depends on.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RingNode {
    pub id: NodeId,
    pub name: Arc<str>,
    /// Its data centre's name.
    pub dc: Arc<str>,
    /// Its rack's name.
    pub rack: Arc<str>,
    /// Its machine's name.
    pub machine: Arc<str>,
    /// Its share of the load, relative to the others.
    pub capacity: u32,
}

impl From<(NodeId, &cluster::Member)> for RingNode {
    fn from((id, member): (NodeId, &cluster::Member)) -> Self {
        Self {
            id,
            name: member.name.clone(),
            dc: member.dc.clone(),
            rack: member.rack.clone(),
            machine: member.machine().clone(),
            capacity: member.capacity,
        }
    }
}

/// The nodes for one key: the replicas in order, then fallbacks.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PreferenceList {
    /// The N replicas.
    pub replicas: Replicas,
    /// The fallbacks for unreachable replicas, best first: distinct other nodes, at most N.
    pub fallbacks: SmallVec<NodeId, 4>,
}

/// One state of the cluster, indexed for fast lookup. Clients and peers may name partitions or buckets that don't
/// exist: those have no replicas.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Ring {
    cluster: Arc<Cluster>,
    catalog: Arc<Catalog>,
    partitions: Partitions,
    /// The members, sorted by id, without those that were removed.
    members: Vec<RingNode>,
    dcs: BTreeMap<NodeId, DcId>,
    layouts: BTreeMap<BucketId, Arc<Layout>>,
}

/// The partitions of one placement.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Layout {
    placement: PlacementId,
    rows: Vec<Replicas>,
    has_lone_replica: bool,
}

impl Ring {
    /// The ring of a cluster.
    #[must_use]
    pub fn of(cluster: Arc<Cluster>) -> Self {
        let dcs: BTreeMap<NodeId, DcId> = cluster
            .members()
            .map(|(id, member)| (id, cluster.dc_of(member)))
            .collect();
        let row = |part: &Part| replicas_in(part, |node| dcs.get(&node).copied().unwrap_or_default());
        let mut layouts = BTreeMap::new();
        for (placement, placed) in cluster.placements() {
            let rows = Vec::from_iter(placed.parts.iter().map(row));
            let has_lone_replica = rows.iter().any(|replicas| replicas.len() == 1);
            let layout = Arc::new(Layout {
                placement,
                rows,
                has_lone_replica,
            });
            let buckets = cluster.buckets().filter(|bucket| bucket.1 == placement);
            layouts.extend(buckets.map(|(bucket, _)| (bucket.id, Arc::clone(&layout))));
            if cluster.placement_of_unused() == Some(placement) {
                layouts.extend(cluster.unused_buckets().map(|bucket| (bucket.id, Arc::clone(&layout))));
            }
        }
        let present = cluster.living();
        Self {
            catalog: Arc::new(cluster.catalog()),
            partitions: Partitions::new(u32::from(cluster.partitions())),
            members: present.map(RingNode::from).collect(),
            dcs,
            layouts,
            cluster,
        }
    }

    /// The cluster state that it was built from.
    #[must_use]
    pub fn cluster(&self) -> &Arc<Cluster> {
        &self.cluster
    }

    #[must_use]
    pub fn catalog(&self) -> &Arc<Catalog> {
        &self.catalog
    }

    /// Its version.
    #[must_use]
    pub fn epoch(&self) -> RingEpoch {
        RingEpoch {
            number: self.cluster.epoch(),
            hash: self.cluster.id(),
        }
    }

    #[must_use]
    pub fn partitions(&self) -> Partitions {
        self.partitions
    }

    /// All members, by id, without those that were removed.
    #[must_use]
    pub fn members(&self) -> &[RingNode] {
        &self.members
    }

    /// The member with this id, unless it was removed.
    #[must_use]
    pub fn member(&self, id: NodeId) -> Option<&RingNode> {
        let index = self.members.binary_search_by_key(&id, |member| member.id);
        index.ok().map(|index| &self.members[index])
    }

    /// The data centre of a node; an arbitrary one if the node was removed.
    #[must_use]
    pub fn dc_of(&self, node: NodeId) -> DcId {
        self.dcs.get(&node).copied().unwrap_or_default()
    }

    /// The available buckets.
    pub fn available(&self) -> impl Iterator<Item = BucketId> {
        let available = self.catalog.iter().filter(|bucket| bucket.mode == Mode::Available);
        available.map(|bucket| bucket.id)
    }

    /// The partitions of all available buckets.
    pub fn places(&self) -> impl Iterator<Item = Place> {
        self.available()
            .flat_map(|bucket| self.partitions.all().map(move |partition| (partition, bucket)))
    }

    /// The placement of a bucket. Buckets of one placement move together.
    #[must_use]
    pub fn placement_of(&self, bucket: BucketId) -> Option<PlacementId> {
        self.layouts.get(&bucket).map(|layout| layout.placement)
    }

    /// How many replicas each partition of a bucket has at least.
    #[must_use]
    pub fn copies(&self, bucket: BucketId) -> u8 {
        let counts = self
            .partitions
            .all()
            .map(|partition| self.replica_slice((partition, bucket)).len());
        counts.min().unwrap_or(0) as u8
    }

    /// True if some partition of the bucket has only one replica.
    #[must_use]
    pub(crate) fn has_lone_replica(&self, bucket: BucketId) -> bool {
        self.layouts.get(&bucket).is_some_and(|layout| layout.has_lone_replica)
    }

    /// The replicas of a bucket's partition, in order.
    #[must_use]
    pub fn replicas(&self, place: Place) -> Replicas {
        self.row(place).cloned().unwrap_or_default()
    }

    /// [`Ring::replicas`] without cloning.
    #[must_use]
    pub fn replica_slice(&self, place: Place) -> &[Replica] {
        self.row(place).map_or(&[], |replicas| replicas)
    }

    /// The last ring change that affected a bucket's partition.
    #[must_use]
    pub(crate) fn epoch_of(&self, place: Place) -> Option<Epoch> {
        self.row(place).map(|replicas| replicas.epoch)
    }

    /// Replicas and fallbacks.
    #[must_use]
    pub fn preference_list(&self, place: Place) -> PreferenceList {
        let fallbacks = self.part(place).map(|part| part.fallbacks.iter().copied());
        PreferenceList {
            replicas: self.replicas(place),
            fallbacks: fallbacks.into_iter().flatten().collect(),
        }
    }

    /// The cluster's state of a bucket's partition.
    #[must_use]
    pub fn part(&self, (partition, bucket): Place) -> Option<&Part> {
        let placement = self.placement_of(bucket)?;
        self.cluster.part(cluster::PartId { placement, partition })
    }

    /// True if `node` takes writes of the partition: it is a replica, or the one that comes or goes.
    #[must_use]
    pub fn is_replica(&self, node: NodeId, place: Place) -> bool {
        let replicas = self.row(place);
        replicas.is_some_and(|replicas| {
            replicas
                .iter()
                .chain(replicas.others())
                .any(|replica| replica.node == node)
        })
    }

    /// The partitions of a bucket that `node` is a replica of.
    pub(crate) fn partitions_of(&self, node: NodeId, bucket: BucketId) -> impl Iterator<Item = PartitionId> {
        self.partitions
            .all()
            .filter(move |&partition| self.is_replica(node, (partition, bucket)))
    }

    #[inline]
    pub(crate) fn row(&self, (partition, bucket): Place) -> Option<&Replicas> {
        self.layouts.get(&bucket)?.rows.get(usize::from(partition.0))
    }
}

/// The ring's version, with the cluster's id: nodes of different clusters refuse one another.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RingEpoch {
    /// The epoch of the cluster state, which rises with each change.
    pub number: u64,
    /// The cluster's id.
    pub hash: u64,
}

fn replicas_in(part: &Part, dc_of: impl Fn(NodeId) -> DcId) -> Replicas {
    let placed = |nodes: &[NodeId]| nodes.iter().map(|&node| Replica { node, dc: dc_of(node) }).collect();
    let (nodes, others) = match part.change.map(|change| change.stage) {
        None => (placed(&part.replicas), SmallVec::new()),
        Some(Stage::Joining) => (placed(&part.replicas), placed(&part.next_replicas())),
        Some(Stage::Leaving) => (placed(&part.next_replicas()), placed(&part.replicas)),
    };
    Replicas::new(Epoch(part.epoch), nodes, others)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::bucket::{Bucket, Conflict};

    const DEFAULT: BucketId = BucketId(1);
    const FIVE: BucketId = BucketId(9);

    fn ring(count: usize) -> Ring {
        let members = (1..=count).map(|number| cluster::Member::named(&format!("n{number}")));
        let mut buckets = Bucket::initial();
        buckets.push(Bucket {
            n: 5,
            ..Bucket::available(FIVE, "five", Conflict::Lww)
        });
        Ring::of(Arc::new(Cluster::found(1, 16, members.collect(), buckets)))
    }

    #[test]
    fn a_bucket_has_as_many_copies_as_it_wants_or_one_on_every_node() {
        for count in 1..=7 {
            let ring = ring(count);
            for (bucket, copies) in [(DEFAULT, count.min(3)), (FIVE, count.min(5))] {
                assert_eq!(usize::from(ring.copies(bucket)), copies);
                let held = ring
                    .members()
                    .iter()
                    .flat_map(|member| ring.partitions_of(member.id, bucket));
                assert_eq!(held.count(), copies * 16);
            }
        }
    }

    #[test]
    fn a_place_that_is_not_there_has_no_replicas() {
        let ring = ring(5);
        for place in [(PartitionId(16), DEFAULT), (PartitionId(0), BucketId(77))] {
            assert!(ring.replicas(place).is_empty());
            assert!(ring.preference_list(place).fallbacks.is_empty());
            assert!(!ring.is_replica(NodeId(1), place));
        }
    }

    /// Forwarded commands name a data centre by its number, and the receiver may have another ring.
    #[test]
    fn a_data_centre_keeps_its_number_when_another_one_comes() {
        let before = ring(1);
        let mut cluster = Cluster::clone(before.cluster());
        let member = cluster::Member {
            dc: "amsterdam".into(),
            ..cluster::Member::named("n2")
        };
        cluster
            .apply(2, cluster::Command::Join(NodeId(2), member))
            .expect("it is new");
        let after = Ring::of(Arc::new(cluster));
        assert_eq!(after.dc_of(NodeId(1)), before.dc_of(NodeId(1)));
        assert_ne!(after.dc_of(NodeId(1)), after.dc_of(NodeId(2)));
    }
}
