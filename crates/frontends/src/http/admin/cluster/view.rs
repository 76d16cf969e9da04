//! The cluster's status, `GET /v1/cluster`: the members as one node sees them, the progress of *moves* (transfers of
//! partitions' replicas between nodes), and what blocks them.

use std::collections::BTreeMap;

use torc_core::base::id::NodeId;
use torc_core::cluster::handshake::split_address;
use torc_core::cluster::ring::Ring;
use torc_core::cluster::{Cluster, CopyCounts, LivenessView, Member, Phase};
use torc_core::node::Node;

use crate::http::admin::cluster::refusals::{group_words, obstacle_words, vote_words, wait_words};
use crate::http::admin::cluster::{name_of, names_of};
use crate::http::api::{
    Blocked, BucketGroupView, ClusterState, ClusterView, GroupView, MovesView, NodeLiveness, NodeRow, NodeState,
    UpgradeView,
};

impl ClusterView {
    /// The cluster of this name, as this node sees it.
    #[must_use]
    pub fn of(name: &str, node: &Node) -> Self {
        let cluster = node.ring().cluster();
        let liveness = node.liveness_view();
        let shares = cluster.shares();
        let partition_bytes = liveness.partition_bytes(cluster);
        let counts = virtual_nodes(node.ring());
        let rows = cluster.members().map(|(id, member)| {
            let moves = MovesView::new(id, shares[&id], partition_bytes, &liveness);
            NodeRow::of(
                id,
                member,
                moves,
                counts.get(&id).copied().unwrap_or(0),
                node,
                &liveness,
            )
        });
        let blocked = blocked(cluster, &liveness);
        let databases = node.ring().catalog().databases().iter();
        let can_move = cluster.is_moving(&liveness) && liveness.can_decide();
        Self {
            cluster: name.into(),
            ring_epoch: cluster.epoch(),
            partitions: cluster.partitions(),
            state: match cluster.phase() {
                Phase::Settled => ClusterState::Settled,
                Phase::Aborted => ClusterState::Aborted,
                _ if can_move => ClusterState::Moving,
                _ if blocked.is_empty() => ClusterState::Planning,
                _ => ClusterState::Blocked,
            },
            at_rest: cluster.is_at_rest(),
            nodes_awaited: cluster.nodes_awaited(),
            leader: node.group().leader().map(|leader| name_of(cluster, leader)),
            databases: databases.map(|(number, name)| (*number, name.to_string())).collect(),
            groups: BucketGroupView::all(node),
            blocked,
            nodes: rows.collect(),
            upgrade: Some(UpgradeView::of(cluster, false)),
        }
    }
}

impl Blocked {
    /// What holds a change of the members up; nothing if none is under way.
    #[must_use]
    pub fn of_change(node: &Node) -> Vec<Self> {
        let cluster = node.ring().cluster();
        let liveness = node.liveness_view();
        let is_blocked = !cluster.waits(&liveness).is_empty() || matches!(cluster.phase(), Phase::Blocked(_));
        if is_blocked {
            blocked(cluster, &liveness)
        } else {
            Vec::new()
        }
    }
}

/// How many partitions each node has of the bucket with the most replicas.
fn virtual_nodes(ring: &Ring) -> BTreeMap<NodeId, usize> {
    let mut counts = BTreeMap::new();
    if let Some(widest) = ring.catalog().iter().max_by_key(|bucket| bucket.n) {
        for replica in ring
            .partitions()
            .all()
            .flat_map(|partition| ring.replica_slice((partition, widest.id)))
        {
            *counts.entry(replica.node).or_default() += 1;
        }
    }
    counts
}

fn blocked(cluster: &Cluster, liveness: &LivenessView) -> Vec<Blocked> {
    let mut all = Vec::from_iter(group_words(cluster, liveness));
    if let Phase::Blocked(obstacle) = cluster.phase() {
        all.push(obstacle_words(cluster, obstacle));
    }
    for ((node, duty), partitions) in cluster.waits(liveness) {
        all.push(wait_words(&name_of(cluster, node), duty, partitions));
    }
    // A leaving node keeps its vote in the cluster group until the voters that are to succeed it are reachable.
    let is_held = |voter: &NodeId| cluster.member(*voter).is_some_and(Member::is_leaving);
    if all.is_empty() && cluster.is_at_rest() && liveness.voters.iter().any(is_held) {
        let heirs = cluster
            .voters(&liveness.voters, |_| false, |node| liveness.away.contains(&node))
            .into_iter();
        all.extend(
            heirs
                .filter(|heir| liveness.away.contains(heir))
                .map(|heir| vote_words(&name_of(cluster, heir))),
        );
    }
    all
}

impl NodeRow {
    fn of(
        id: NodeId,
        member: &Member,
        moves: MovesView,
        virtual_nodes: usize,
        node: &Node,
        liveness: &LivenessView,
    ) -> Self {
        let ring = node.ring();
        let usage = liveness.usage.get(&id);
        let (host, base_port) = split_address(&member.address).unwrap_or_default();
        let state = if member.is_gone {
            NodeState::Removed
        } else if member.is_leaving() {
            NodeState::Leaving
        } else if ring.cluster().is_joining(id) {
            NodeState::Joining
        } else {
            NodeState::Serving
        };
        Self {
            id: id.to_string(),
            name: member.name.to_string(),
            host: host.into(),
            base_port,
            dc: member.dc.to_string(),
            rack: member.rack.to_string(),
            machine: member.machine().to_string(),
            capacity: member.capacity,
            liveness: if member.is_gone {
                NodeLiveness::Left
            } else {
                node.liveness(id).name().into()
            },
            state,
            voter: liveness.voters.contains(&id),
            virtual_nodes,
            bytes: usage.map(|usage| usage.data_bytes),
            busy_percent: usage.map(|usage| usage.busy_percent),
            disk_percent: usage.map(|usage| usage.disk_percent),
            moves,
        }
    }
}

impl MovesView {
    #[must_use]
    pub fn of(node: &Node) -> Self {
        let cluster = node.ring().cluster();
        let liveness = node.liveness_view();
        let share = cluster.shares().remove(&node.id()).unwrap_or_default();
        Self::new(node.id(), share, liveness.partition_bytes(cluster), &liveness)
    }

    fn new(id: NodeId, share: CopyCounts, partition_bytes: u64, liveness: &LivenessView) -> Self {
        let is_copying = share.to_take > 0 && !liveness.away.contains(&id);
        let usage = if is_copying { liveness.usage.get(&id) } else { None };
        let bytes_per_second = usage.map_or(0, |usage| usage.copied_bytes_per_second);
        // A fallback estimate: a node reports no time while it learns its backlog.
        let by_bytes = (partition_bytes.saturating_mul(share.to_take.into())).checked_div(bytes_per_second);
        Self {
            holds: share.holds,
            to_take: share.to_take,
            to_give: share.to_give,
            to_clear: share.to_clear,
            bytes_per_second,
            eta_seconds: usage.and_then(|usage| usage.transfers_seconds_left).or(by_bytes),
        }
    }
}

impl GroupView {
    #[must_use]
    pub fn of(node: &Node) -> Self {
        let cluster = node.ring().cluster();
        let liveness = node.liveness_view();
        Self {
            ring_epoch: cluster.epoch(),
            leader: node.group().leader().map(|leader| name_of(cluster, leader)),
            voters: names_of(cluster, &liveness.voters),
            has_majority: liveness.can_decide(),
        }
    }
}
