//! Request routing, as far as this node knows: a record's partition, its replicas and its fallbacks. Whatever is
//! planned from a lookup carries the partition's epoch, so that a replica can tell whether the ring has changed since.
//!
//! The *ring* is the cluster state, indexed for lookups. A *place* is one partition of one bucket, and its *epoch*
//! rises whenever its replicas change. A *fallback* keeps writes (hints) for an unreachable replica.

use std::sync::Arc;

use smallvec::SmallVec;

use crate::base::id::{Epoch, NodeId, Place};
use crate::base::mutants::{Mutant, active};
use crate::cluster::ring::{Partitions, Ring, RingEpoch, RingNode};
use crate::cluster::role::{Role, role_of};
use crate::cluster::{Cluster, Part};
use crate::model::key::RecordKey;
use crate::model::quorum::{DcId, Replica, Replicas};
use crate::model::read::ReadWant;
use crate::model::storage::Range;

#[derive(Debug)]
pub struct Routing {
    own: NodeId,
    ring: Arc<Ring>,
    /// A newer ring on which this node does not act yet. Partitions that it changes are not served meanwhile.
    coming: Option<Arc<Ring>>,
}

impl Routing {
    /// The routing of the node `own`.
    #[must_use]
    pub fn new(own: NodeId, ring: Arc<Ring>) -> Self {
        Self {
            own,
            ring,
            coming: None,
        }
    }

    #[must_use]
    pub fn ring(&self) -> &Arc<Ring> {
        &self.ring
    }

    /// Records a newer cluster state. Until this node acts on it, it serves none of the partitions that change. False
    /// if nothing has changed.
    pub(crate) fn hear(&mut self, cluster: &Cluster) -> bool {
        let is_newer = cluster.epoch() > self.coming.as_ref().unwrap_or(&self.ring).epoch().number;
        if is_newer {
            self.coming = Some(Arc::new(Ring::of(Arc::new(cluster.clone()))));
        }
        is_newer
    }

    /// True while this node has heard of a ring on which it does not act yet.
    #[must_use]
    pub fn is_changing(&self) -> bool {
        self.coming.is_some()
    }

    /// Switches to the newest ring that `hear` has noted, and returns the previous one.
    pub fn take(&mut self) -> Option<Arc<Ring>> {
        let ring = self.coming.take()?;
        Some(std::mem::replace(&mut self.ring, ring))
    }

    /// True if what was planned under this epoch of a partition may be done now. A plan from before a change may count
    /// on replicas that have left, or on a former primary replica. A plan from a later epoch is refused too, since this
    /// node does not know that change yet.
    #[must_use]
    pub fn is_in_time(&self, planned: Epoch, place: Place) -> bool {
        self.is_of_now(planned, |ring| ring.epoch_of(place))
    }

    /// Like `is_in_time`, for the partitions that a read asks for.
    #[must_use]
    pub(crate) fn is_question_in_time(&self, planned: Epoch, want: &ReadWant) -> bool {
        self.is_of_now(planned, |ring| self.epoch_of_in(ring, want))
    }

    /// True if `planned` is the epoch in the current ring, and the coming ring, if there is one, does not change it.
    fn is_of_now(&self, planned: Epoch, epoch: impl Fn(&Ring) -> Option<Epoch>) -> bool {
        let Some(now) = epoch(&self.ring) else { return false };
        let is_served =
            self.coming.as_ref().is_none_or(|coming| epoch(coming) == Some(now)) || active(Mutant::ServesWhileChanging);
        is_served && (planned == now || (planned < now && active(Mutant::StalePlanTaken)))
    }

    /// The ring version that every message carries.
    #[must_use]
    pub fn ring_epoch(&self) -> RingEpoch {
        self.ring.epoch()
    }

    /// All members, by id.
    #[must_use]
    pub fn members(&self) -> &[RingNode] {
        self.ring.members()
    }

    /// The data centre of a member.
    #[must_use]
    pub fn dc_of(&self, node: NodeId) -> DcId {
        self.ring.dc_of(node)
    }

    /// Tells whether two different nodes run on one machine.
    pub(crate) fn share_machine(&self) -> impl Fn(NodeId, NodeId) -> bool {
        |one, other| self.ring.cluster().share_machine(one, other)
    }

    /// The data centre of this node.
    #[must_use]
    pub(crate) fn own_dc(&self) -> DcId {
        self.ring.dc_of(self.own)
    }

    #[must_use]
    pub fn partitions(&self) -> Partitions {
        self.ring.partitions()
    }

    /// The partition and the bucket of a record.
    #[must_use]
    pub fn place_of(&self, key: &RecordKey) -> Place {
        self.partitions().place_of(key)
    }

    /// The partitions of all available buckets that this node is a replica of.
    #[must_use]
    pub fn own_places(&self) -> Vec<Place> {
        self.ring
            .places()
            .filter(|place| self.is_replica(self.own, *place))
            .collect()
    }

    /// The cluster's state of a bucket's partition.
    #[must_use]
    pub fn part(&self, place: Place) -> Option<&Part> {
        self.ring.part(place)
    }

    /// True if nothing moves in a partition, and nobody has to clean up there: only then may tombstones be collected.
    #[must_use]
    pub fn is_at_rest(&self, place: Place) -> bool {
        let rests = |part: &Part| {
            part.change.is_none()
                && (part.goal.is_none() || active(Mutant::GcUnderGoal))
                && (part.former.is_empty() || active(Mutant::GcBesideFormer))
        };
        self.part(place).is_some_and(rests) && self.is_in_time(self.epoch_at(place), place)
    }

    /// The replicas of a partition, in order; none if it does not exist, since clients and peers may name any.
    #[must_use]
    pub fn replicas(&self, place: Place) -> Replicas {
        self.ring.replicas(place)
    }

    /// How many of these replicas can ever answer: the others were removed.
    #[must_use]
    pub fn living(&self, replicas: &[Replica]) -> usize {
        replicas
            .iter()
            .filter(|replica| self.ring.member(replica.node).is_some())
            .count()
    }

    /// The replicas of a record, in order.
    #[must_use]
    pub(crate) fn replicas_of(&self, key: &RecordKey) -> Replicas {
        self.replicas(self.place_of(key))
    }

    /// The replicas of a partition, without cloning. `None` unless what is planned with them may be done now.
    #[must_use]
    #[inline]
    pub(crate) fn serving(&self, place: Place) -> Option<&Replicas> {
        let replicas = self.ring.row(place)?;
        (self.coming.is_none() || self.is_in_time(replicas.epoch, place)).then_some(replicas)
    }

    /// The replicas of what a read asks for. One read never spans different replica sets.
    #[must_use]
    pub(crate) fn replicas_of_want(&self, want: &ReadWant) -> Replicas {
        let first = match want {
            ReadWant::Records { keys, .. } => keys.first().map(|key| self.place_of(key)),
            ReadWant::Range { range, .. } => {
                let touched = self.partitions().touched(range);
                touched.map(|(first, _)| (first, range.bucket))
            }
        };
        first.map_or_else(Replicas::default, |place| self.replicas(place))
    }

    /// The last ring change that affected the partition.
    #[must_use]
    pub(crate) fn epoch_at(&self, place: Place) -> Epoch {
        self.ring.epoch_of(place).unwrap_or_default()
    }

    /// The epoch of the partitions that a read asks for. For a range it is the sum, which grows with each change of any
    /// of its partitions.
    #[must_use]
    pub(crate) fn epoch_of(&self, want: &ReadWant) -> Epoch {
        self.epoch_of_in(&self.ring, want).unwrap_or_default()
    }

    fn epoch_of_in(&self, ring: &Ring, want: &ReadWant) -> Option<Epoch> {
        match want {
            ReadWant::Records { keys, .. } => keys
                .first()
                .map_or(Some(Epoch::default()), |key| ring.epoch_of(self.place_of(key))),
            ReadWant::Range { range, .. } => {
                let epochs = self
                    .partitions()
                    .places(range)
                    .map(|place| Some(ring.epoch_of(place)?.0));
                epochs.sum::<Option<u64>>().map(Epoch)
            }
        }
    }

    /// True if this node is to hold the partition: it is a replica, or copies it to become one.
    #[must_use]
    pub(crate) fn is_to_hold(&self, place: Place) -> bool {
        let role = self.part(place).map(|part| role_of(self.own, part));
        !matches!(role, None | Some(Role::Former | Role::Nobody))
    }

    /// True if `node` takes writes of the partition: it is a replica, or the one that comes or goes.
    #[must_use]
    pub fn is_replica(&self, node: NodeId, place: Place) -> bool {
        self.ring.is_replica(node, place)
    }

    /// True if this node is a replica of all partitions that a range touches.
    #[must_use]
    pub(crate) fn is_own_range(&self, range: &Range) -> bool {
        self.partitions()
            .places(range)
            .all(|place| self.is_replica(self.own, place))
    }

    /// True if this node is a replica of the record.
    #[must_use]
    pub fn is_own(&self, key: &RecordKey) -> bool {
        self.is_replica(self.own, self.place_of(key))
    }

    /// The nodes that keep hints for a partition's unreachable replicas, best first.
    #[must_use]
    pub fn fallbacks(&self, place: Place) -> SmallVec<NodeId, 4> {
        let part = self.part(place);
        part.map_or_else(SmallVec::new, |part| part.fallbacks.as_slice().into())
    }

    /// True if this node is one of the partition's fallbacks.
    #[must_use]
    pub(crate) fn is_fallback(&self, place: Place) -> bool {
        self.fallbacks(place).contains(&self.own)
    }
}
