//! Large clusters: a request costs no more than in small ones, and a plan moves no more than it must.

use torc_sim::fault_free::FaultFreeCluster;
use torc_sim::measure::groups::{Client, steps_for_a_write};
use torc_sim::measure::placements::{ChangeRequest, PlannedCluster};
use torc_sim::measure::rate::one_by_one;

const REQUESTS: u64 = 10_000;

/// Among three nodes each is a replica. Among more, the node that is asked may be none, which costs two steps. A
/// thousand nodes need 1.7 GB: `torc-sim cost` measures those.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_request_among_a_hundred_nodes_takes_at_most_two_steps_more_than_among_three() {
    let [few, many] = [3, 100].map(|nodes| {
        let mut cluster = FaultFreeCluster::of_size(nodes, 1_024, 1);
        // The first requests share their time with what nodes do after a start.
        one_by_one(&mut cluster, REQUESTS, 10_000);
        one_by_one(&mut cluster, REQUESTS, 10_000) as f64 / REQUESTS as f64
    });
    assert!(many < few + 2.1, "{few} steps among three, {many} among a hundred");
}

/// Most of nine nodes have no replica of a group, and must name its leader all the same.
#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn a_cluster_client_saves_the_hop_so_three_times_the_nodes_relieve_the_busiest_by_2_7() {
    let [few, many] = [3, 9].map(|nodes| steps_for_a_write(nodes, 36, Client::Cluster, 3_000));
    assert!(
        many.at_all_nodes < few.at_all_nodes + 0.05,
        "steps at all nodes: {few:?} and {many:?}"
    );
    assert!(
        few.at_busiest_node / many.at_busiest_node >= 2.7,
        "steps at the busiest: {few:?} and {many:?}"
    );
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn a_node_that_joins_a_thousand_takes_its_share_and_nothing_else_moves() {
    // It has a capacity of 2 among 2,001. Its share of 3 x 4,096 replicas is 12.3.
    let moves = PlannedCluster::new(1_000, 4_096).with(ChangeRequest::OneJoins).moves();
    assert!((12..=13).contains(&moves), "{moves}");
}
