//! The first snapshot of the cluster group's log, derived from the old configuration. Every node comes to the same one
//! without asking another, and it says that each partition is where the old release has put it: so nothing has to move.

use std::collections::{BTreeMap, BTreeSet};

use torc_core::base::id::{BucketId, NodeId};
use torc_core::cluster::ring::Wanted;
use torc_core::cluster::{Cluster, Copies, Member, Snapshot};
use torc_core::model::bucket::{Bucket, Mode};
use torc_core::model::storage::LogChange;
use torc_core::raft::{MemberId, Position, Start};
use twox_hash::XxHash3_64;

use crate::old::{self, Identity, Layout};

/// The first voters must know one another's member ids without having met. [`Snapshot::log_of`] makes this number of
/// this seed.
const VOTER_SEED: u64 = 1;
const VOTER_MEMBER_ID: u64 = 2;
/// A cluster counts its buckets' ids up from the highest, so a bucket with an id from here on gets a lower one.
const BUCKET_ID_LIMIT: u32 = 1 << 30;

/// The cluster of the old release, as the new one knows it.
#[derive(Debug)]
pub struct Derived {
    pub snapshot: Snapshot,
    /// The node that is converted.
    pub own: NodeId,
    /// The ids of members by their old ones. Dots keep the old ones, since clients hold contexts that name them.
    pub nodes: BTreeMap<u32, NodeId>,
    /// The same of buckets.
    pub buckets: BTreeMap<u32, BucketId>,
}

impl Derived {
    /// `random` is drawn at random.
    pub fn new(layout: &Layout, identity: &Identity, random: u64) -> Self {
        let mut by_name: Vec<&old::Member> = layout.members.iter().collect();
        by_name.sort_by_key(|member| &member.name);
        let nodes: BTreeMap<u32, NodeId> = by_name
            .iter()
            .map(|member| member.id())
            .zip((1..).map(NodeId))
            .collect();
        let buckets = bucket_ids(&layout.buckets);
        let place = |_: &Cluster, wanted: &Wanted| {
            let renamed = |ids: &[u32]| ids.iter().map(|id| nodes[id]).collect();
            let lists = old::preference_lists(&layout.members, layout.partitions, wanted.copies());
            let copies = lists.iter().map(|list| Copies {
                replicas: renamed(&list.replicas),
                fallbacks: renamed(&list.fallbacks),
            });
            copies.collect()
        };
        // Single nodes mostly have the same settings, and must not take one another for one cluster.
        let id = match by_name.len() {
            1 => random,
            _ => XxHash3_64::oneshot_with_seed(identity.ring_hash, identity.cluster.as_bytes()),
        };
        let members = by_name.into_iter().map(member).collect();
        let settings = layout
            .buckets
            .iter()
            .map(|old| bucket(old, buckets[&old.id.0]))
            .collect();
        let cluster = Cluster::found_placed(id, layout.partitions, members, settings, place);
        Self {
            own: cluster.named(&identity.node).expect("a layout lists its own node"),
            snapshot: first_snapshot(cluster),
            nodes,
            buckets,
        }
    }

    /// What this node's disk is to hold of the cluster group's log. `random` is drawn at random.
    pub fn log(&self, random: u64) -> LogChange {
        let votes = self
            .snapshot
            .start
            .voters
            .iter()
            .any(|member_id| member_id.node == self.own);
        self.snapshot.log_of(self.own, if votes { VOTER_SEED } else { random })
    }

    /// The same on all nodes that have come to the same snapshot.
    pub fn digest(&self) -> u64 {
        XxHash3_64::oneshot(&self.snapshot.to_bytes())
    }
}

/// All voters have their member ids from the start, so the group needs no particular node: a majority is enough.
fn first_snapshot(cluster: Cluster) -> Snapshot {
    let term = 1;
    let index = cluster.epoch();
    let number = VOTER_MEMBER_ID;
    let voters = cluster.voters(&[], |_| false, |_| false);
    let mut voters: Vec<MemberId> = voters.into_iter().map(|node| MemberId { node, number }).collect();
    voters.sort_by_key(|member_id| member_id.node);
    let at = Position { term, index };
    let start = Start { at, voters };
    Snapshot { start, cluster }
}

fn member(old: &old::Member) -> Member {
    Member {
        address: old.address().into(),
        dc: old.dc.as_str().into(),
        rack: old.rack.as_str().into(),
        capacity: old.capacity,
        ..Member::named(&old.name)
    }
}

fn bucket(old: &Bucket, id: BucketId) -> Bucket {
    match old.mode {
        Mode::Available => Bucket { id, ..old.clone() },
        // The old release stored nothing in these, and let them have settings that only available buckets can have.
        Mode::Consistent => Bucket {
            n: old.n,
            ttl_seconds: old.ttl_seconds,
            value_bytes_max: old.value_bytes_max,
            ..Bucket::consistent(id, &old.name)
        },
    }
}

fn bucket_ids(buckets: &[Bucket]) -> BTreeMap<u32, BucketId> {
    let taken: BTreeSet<u32> = buckets.iter().map(|bucket| bucket.id.0).collect();
    let mut free = (1..).filter(|id| !taken.contains(id));
    let mut new_id = |old: u32| match old {
        ..BUCKET_ID_LIMIT => old,
        _ => free.next().expect("not all ids are taken"),
    };
    taken.iter().map(|&old| (old, BucketId(new_id(old)))).collect()
}
