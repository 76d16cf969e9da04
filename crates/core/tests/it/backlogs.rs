//! The time that transfers have left, as a node and its peers tell it.

use torc_core::base::id::NodeId;
use torc_core::gossip::member::Usage;
use torc_core::protocol::work::{PaceChange, Work};

use crate::cluster::{Cluster, DEFAULT, PAUSE, RESUME};
use crate::moves::goal;

const TARGET: NodeId = NodeId(2);
const PEER: NodeId = NodeId(1);

/// Halfway through a move that takes about a minute.
fn moving(mut cluster: Cluster) -> Cluster {
    let [gives, a, b] = [3, 4, 5].map(NodeId);
    cluster.decide(goal(&[gives, a, b]));
    cluster.come_to_rest();
    cluster.loses_comparisons = true;
    let value = "v".repeat(20_000);
    for number in 0..600 {
        cluster.put(a, DEFAULT, &format!("k{number}"), &value, None);
    }
    let slow = PaceChange {
        bytes_per_second: Some(200_000),
        ..PaceChange::default()
    };
    cluster.control(TARGET, Work::Transfers, slow);
    let target = cluster.nodes.get_mut(&TARGET).expect("a node");
    target.set_usage(Usage::default());
    cluster.decide(goal(&[TARGET, a, b]));
    cluster.run_for_ms(28_000);
    cluster
}

/// As the target has it, and as its peer does.
fn seconds_left(cluster: &Cluster) -> [Option<u64>; 2] {
    let heard = cluster.nodes[&PEER].liveness_view().usage[&TARGET];
    let own = cluster.nodes[&TARGET].backlog(Work::Transfers);
    [own.seconds_left, heard.transfers_seconds_left]
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn peers_hear_the_time_left_and_a_pause_has_none_and_does_not_count() {
    let mut cluster = moving(Cluster::with_partitions(5, 1));
    let is_near = |left: &Option<u64>| left.is_some_and(|left| (5..80).contains(&left));
    assert!(
        seconds_left(&cluster).iter().all(is_near),
        "{:?}",
        seconds_left(&cluster)
    );
    cluster.control(TARGET, Work::Transfers, PAUSE);
    assert_eq!(seconds_left(&cluster)[0], None);
    cluster.run_for_ms(100_000);
    assert_eq!(seconds_left(&cluster), [None; 2]);
    cluster.control(TARGET, Work::Transfers, RESUME);
    cluster.run_for_ms(13_000);
    assert!(
        seconds_left(&cluster).iter().all(is_near),
        "{:?}",
        seconds_left(&cluster)
    );
}
