//! Clients that block on keys of several groups are served in turn with all others.

use torc_core::base::id::BucketId;
use torc_core::cluster::ring::Wanted;
use torc_core::model::bucket::Bucket;
use torc_redis::Reply;

use super::{N1, call_in, reply};
use crate::cluster::Cluster;

/// `b` is in its first group, and `a` in its second.
fn split_bucket() -> (Cluster, BucketId) {
    let mut cluster = Cluster::new(3);
    let bucket = Bucket {
        groups: 2,
        ..Bucket::consistent(BucketId(0), "split")
    };
    let creation = cluster.ring().cluster().to_create(bucket, Wanted::Copies(3));
    cluster.decide(|_| creation);
    cluster.run_for_ms(20_000);
    let state = cluster.ring().cluster().clone();
    assert_eq!(state.slot_groups().filter(|(_, group)| group.is_serving).count(), 2);
    (cluster, state.bucket_named("split").expect("created").id)
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn elements_go_to_the_clients_that_have_waited_longest() {
    let lines = ["BLPOP b a 0", "BLPOP a 0", "BLPOP a b 0", "BLPOP b a 0", "BLPOP a 0"];
    for pushes in [&["0", "1", "2", "3", "4"][..], &["0 1 2 3 4"], &["0 1", "2 3 4"]] {
        let (mut cluster, bucket) = split_bucket();
        let mut requests = Vec::new();
        for (line, node) in lines.into_iter().zip(cluster.names.clone().into_iter().cycle()) {
            requests.push(cluster.begin(node, call_in(bucket, line)));
            // The earlier ones renew their waits meanwhile.
            cluster.run_for_ms(730);
        }
        for elements in pushes {
            reply(cluster.ask(N1, call_in(bucket, &format!("RPUSH a {elements}")))).expect("all are there");
            // Each transaction takes several steps.
            cluster.run_in_steps(1, 100);
        }
        for (place, request) in requests.into_iter().enumerate() {
            let expected = Reply::Array(vec![Reply::bulk("a"), Reply::bulk(place.to_string())]);
            assert_eq!(cluster.outcome(request).map(reply), Some(Ok(expected)), "{pushes:?}");
        }
    }
}
