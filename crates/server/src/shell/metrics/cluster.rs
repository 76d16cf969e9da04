//! Metrics of the cluster group (the Raft group that decides on members and buckets) and of partitions that move
//! between nodes.

use torc_core::cluster::Phase;
use torc_core::node::Node;

use crate::shell::measures::exposition::Exposition;

pub(super) fn cluster(node: &Node, exposition: &mut Exposition) {
    let cluster = node.ring().cluster();
    let liveness = node.liveness_view();
    let waiting: u32 = cluster.waits(&liveness).values().sum();
    let is_blocked = waiting > 0 || matches!(cluster.phase(), Phase::Blocked(_));
    for (name, help, value) in [
        (
            "torc_group_leading",
            "1 if this node leads the cluster group",
            node.group().is_leading(),
        ),
        (
            "torc_group_majority",
            "1 if this node reaches a majority of the voters, and they elect a leader",
            liveness.can_decide(),
        ),
        (
            "torc_cluster_settled",
            "1 if nothing moves and nothing is left to plan",
            cluster.is_settled(),
        ),
        (
            "torc_cluster_blocked",
            "1 while a change waits for a node or for disk space",
            is_blocked,
        ),
    ] {
        exposition.gauge(name, help, f64::from(u8::from(value)));
    }
    exposition.gauge(
        "torc_group_voters",
        "Voters of the cluster group",
        liveness.voters.len() as f64,
    );
    exposition.gauge(
        "torc_ring_epoch",
        "The last decision that this node acts on",
        cluster.epoch() as f64,
    );
    let share = cluster.shares().remove(&node.id()).unwrap_or_default();
    let states = [
        ("held", share.holds),
        ("to_take", share.to_take),
        ("to_give", share.to_give),
        ("to_clear", share.to_clear),
    ];
    let copies = states.map(|(state, count)| (vec![("state", state.to_owned())], f64::from(count)));
    exposition.gauges(
        "torc_partition_copies",
        "Partition replicas that this node holds, or has yet to receive, send or clean up",
        copies.into(),
    );
    exposition.counter(
        "torc_copied_bytes",
        "Bytes received of partitions that move to this node",
        node.stats().copied_bytes,
    );
}
