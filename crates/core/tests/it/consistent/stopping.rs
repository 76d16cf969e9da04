//! What a node waits for before it stops.

use torc_core::base::id::BucketId;
use torc_core::cluster::ring::Wanted;
use torc_core::model::bucket::Bucket;
use torc_core::protocol::effect::Input;

use super::{N1, call_in};
use crate::cluster::Cluster;

#[test]
fn the_calls_of_a_client_that_was_blocked_on_several_groups_hold_up_no_stop() {
    let mut cluster = Cluster::new(3);
    let split = Bucket {
        groups: 2,
        ..Bucket::consistent(BucketId(0), "split")
    };
    let creation = cluster.ring().cluster().to_create(split, Wanted::Copies(3));
    cluster.decide(|_| creation);
    cluster.run_for_ms(10_000);
    let state = cluster.nodes[&N1].ring().cluster();
    let bucket = state.bucket_named("split").expect("it was created").id;
    let blocked = cluster.begin(N1, call_in(bucket, "BLPOP a b 0"));
    let waiters = |cluster: &Cluster| {
        let groups = cluster.nodes.values().flat_map(|node| node.groups());
        groups.map(|group| group.waiters).sum::<usize>()
    };
    cluster.run_until(|cluster| waiters(cluster) == 2);
    assert!(cluster.nodes[&N1].holds_up_stop());

    cluster.step(N1, Input::Abandon(blocked));
    cluster.run_until(|cluster| cluster.is_answered(blocked));
    let node = &cluster.nodes[&N1];
    assert!(node.in_flight() > 0 && !node.holds_up_stop());
}
