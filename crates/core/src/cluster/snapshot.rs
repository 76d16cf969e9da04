//! Snapshots of the metadata log, the Raft log that decides on members, buckets and placements: the whole cluster state
//! as of one entry. A node starts its log from a snapshot when it founds or joins a cluster, and when it lacks too many
//! entries.

use bytes::Bytes;

use crate::base::cursor::{Cursor, push_bytes};
use crate::base::id::{CLUSTER_GROUP, NodeId};
use crate::base::limits::{CLUSTER_MEMBERS_MAX, PARTITIONS_MAX, PARTITIONS_MIN, REPLICAS_MAX};
use crate::cluster::{Cluster, Part};
use crate::model::storage::LogChange;
use crate::raft::{Ballot, HardState, MemberId, Position, Start};

/// The highest valid index. No real log comes this far, and sums of such indices don't overflow.
const INDEX_MAX: u64 = 1 << 49;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Snapshot {
    /// The last entry that the snapshot reflects, and the voters at that entry.
    pub start: Start,
    /// The cluster state after that entry.
    pub cluster: Cluster,
}

impl Snapshot {
    /// The first snapshot of a group. The founder is its only voter, and adds the others.
    #[must_use]
    pub fn founding(cluster: Cluster, founder: NodeId, seed: u64) -> Self {
        let term = 1;
        let index = cluster.epoch;
        let at = Position { term, index };
        let voters = vec![member_id(founder, seed | 1)];
        let start = Start { at, voters };
        Self { start, cluster }
    }

    /// What the founder's disk must hold of a founding snapshot before the node starts.
    #[must_use]
    pub fn log_of_founder(&self) -> LogChange {
        beginning(self.start.voters[0], self)
    }

    /// What any other node's disk must hold before the node starts. The node gets a new Raft member id, under which it
    /// has neither voted nor acknowledged anything; `seed` is drawn at random.
    #[must_use]
    pub fn log_of(&self, node: NodeId, seed: u64) -> LogChange {
        beginning(drawn_member_id(node, seed), self)
    }

    #[must_use]
    pub fn to_bytes(&self) -> Bytes {
        let mut out = Vec::new();
        push_bytes(&mut out, &self.start.to_bytes());
        out.extend_from_slice(&self.cluster.to_bytes());
        out.into()
    }

    /// Reads what [`Snapshot::to_bytes`] gave; `None` if it is malformed, or no cluster that a node could serve.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let mut cursor = Cursor::new(bytes);
        let length = cursor.count(1).ok()?;
        let start = Start::from_bytes(cursor.take(length).ok()?)?;
        let cluster = Cluster::from_bytes(&bytes[cursor.at()..])?;
        let is_in_log = cluster.epoch <= start.at.index && start.at.index.max(start.at.term) < INDEX_MAX;
        (is_in_log && cluster.is_valid()).then_some(Self { start, cluster })
    }
}

/// Derives a member id (a node's identity in Raft) from a random seed. Its number is even, so it is never a founder's,
/// which is odd. 0 stands for a member id that is not known.
pub(crate) fn drawn_member_id(node: NodeId, seed: u64) -> MemberId {
    member_id(node, (seed << 1).max(2))
}

fn member_id(node: NodeId, number: u64) -> MemberId {
    MemberId { node, number }
}

impl Cluster {
    /// Whether it satisfies the invariants that commands keep.
    pub(super) fn is_valid(&self) -> bool {
        let is_placed = |parts: &[Part]| {
            parts.len() == usize::from(self.partitions) && parts.iter().all(|part| self.is_valid_part(part))
        };
        let mut buckets = self.buckets.iter();
        (PARTITIONS_MIN..=PARTITIONS_MAX).contains(&u32::from(self.partitions))
            && self.members.len() <= CLUSTER_MEMBERS_MAX
            && self.are_maps_valid()
            && self.access().is_none_or(|access| access.is_valid())
            && self.last_node.max(self.last_bucket).max(self.last_placement) < u32::MAX / 2
            && self
                .members()
                .all(|(id, member)| id.0 <= self.last_node && self.dcs.contains(&member.dc))
            && self
                .placements()
                .all(|(_, placement)| placement.wanted.is_valid() && is_placed(&placement.parts))
            && buckets.all(|(id, (bucket, placement))| bucket.id == *id && self.placements.contains_key(placement))
    }

    fn is_valid_part(&self, part: &Part) -> bool {
        let are_members = |nodes: &[NodeId]| {
            let is_once = |(at, node)| self.members.contains_key(node) && !nodes[..at].contains(node);
            nodes.len() <= usize::from(REPLICAS_MAX) && nodes.iter().enumerate().all(is_once)
        };
        let sides = [&part.replicas, &part.next_replicas(), &part.wanted()];
        part.epoch <= self.epoch
            && are_members(&part.fallbacks)
            && sides
                .iter()
                .all(|replicas| !replicas.is_empty() && are_members(replicas))
    }
}

/// What the disk is to hold of a log that begins with a snapshot.
pub(crate) fn beginning(member_id: MemberId, Snapshot { start, cluster }: &Snapshot) -> LogChange {
    let index = start.at.index;
    // Terms never fall in a log.
    let term = start.at.term;
    let vote = None;
    let ballot = Ballot { term, vote };
    LogChange {
        group: CLUSTER_GROUP,
        head: HardState {
            member_id,
            ballot,
            committed: index,
            start: start.clone(),
        }
        .to_bytes(),
        snapshot: Some(stored(index, cluster)),
        to_apply: Vec::new(),
        start: index,
        after: index,
        entries: Vec::new(),
    }
}

/// Encodes the index that a snapshot reflects, and the cluster.
pub(crate) fn stored(applied: u64, cluster: &Cluster) -> Bytes {
    [&applied.to_le_bytes()[..], &cluster.to_bytes()].concat().into()
}
