//! Placement: looks up which bucket a Raft group holds, and on which nodes the ring puts the group.

use std::collections::BTreeSet;

use torc_txn::slots::slot_of;

use crate::base::id::{BucketId, GroupId, Place};
use crate::cluster::ring::Ring;
use crate::cluster::{Part, SlotGroup};
use crate::site::Site;

/// The partitions whose replicas are the voters of a consistent bucket's groups. With a `key`, only that of the group
/// which has the key. Empty for a bucket that is not consistent.
#[must_use]
pub fn places_of(ring: &Ring, bucket: BucketId, key: Option<&[u8]>) -> Vec<Place> {
    let cluster = ring.cluster();
    let has_key = |group: &SlotGroup| key.is_none_or(|key| group.is_serving && group.slots.contains(slot_of(key)));
    let groups = cluster.all_groups_of(bucket).into_iter();
    let groups = groups.filter(|id| cluster.slot_group(*id).is_none_or(has_key));
    let places = groups.filter_map(|id| Some((cluster.place_of_group(id)?.partition, bucket)));
    BTreeSet::from_iter(places).into_iter().collect()
}

/// The bucket id under which the store keeps a group's records. Every group that a node keeps has one: either the ring
/// places the group, or its log has passed [`can_read`](crate::consistent::can_read).
pub(super) fn bucket_of(group: GroupId) -> BucketId {
    group.bucket().expect("the group holds a bucket")
}

/// The ring's entry for the partition whose replicas hold the group.
pub(super) fn part_of(group: GroupId, site: &Site) -> Option<&Part> {
    let cluster = site.routing.ring().cluster();
    cluster.part(cluster.place_of_group(group)?)
}

/// True if this node can reach most of the group's replicas.
pub(super) fn has_majority(group: GroupId, site: &Site) -> bool {
    part_of(group, site).is_some_and(|part| {
        let reachable = part.replicas.iter().filter(|replica| site.is_reachable(**replica));
        2 * reachable.count() > part.replicas.len()
    })
}
