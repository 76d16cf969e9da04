//! What Cluster clients are told of a split bucket's leaders.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{SOON, run, start};
use crate::harness::{Cluster, Node, Reply, Resp, eventually};

/// The ranges of `CLUSTER SLOTS` at a node: each first slot with its primary's address. They must cover all slots.
fn owners(cluster: &Cluster, node: usize) -> BTreeMap<i64, String> {
    let mut owners = BTreeMap::new();
    let mut next = 0;
    let Reply::Array(ranges) = cluster[node].resp().call("CLUSTER SLOTS") else {
        return owners;
    };
    for range in ranges.iter().map(Reply::text) {
        let words = Vec::from_iter(range.split(' '));
        assert_eq!(words[0], next.to_string(), "{ranges:?}");
        owners.insert(next, format!("{}:{}", words[2], words[3]));
        next = words[1].parse::<i64>().expect("a slot") + 1;
    }
    assert_eq!(next, 16_384, "{ranges:?}");
    owners
}

/// Waits until all nodes that run name the node that leads each of so many groups, in its own view.
fn await_leaders(cluster: &Cluster, groups: usize) {
    let running = Vec::from_iter((0..4).filter(|node| cluster[*node].is_running()));
    eventually("all nodes name the leaders", SOON, || {
        let mut leaders = BTreeMap::new();
        for node in running.iter().copied() {
            for group in cluster[node].groups() {
                let first = group["slots"]
                    .as_str()
                    .and_then(|slots| slots.split('-').next()?.parse::<i64>().ok());
                if let Some(first) = first
                    && group["leader"] == format!("n{}", node + 1)
                {
                    leaders.insert(first, cluster[node].resp_address());
                }
            }
        }
        let names_them = |node: &usize| {
            let owners = owners(cluster, *node);
            let owner = |slot| owners.range(..=slot).next_back().map(|(_, address)| address);
            leaders.iter().all(|(first, leader)| owner(*first) == Some(leader))
        };
        running.iter().all(names_them) && leaders.len() == groups
    });
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn with_the_order_key_cluster_slots_follow_the_leaders_through_splits_and_a_death() {
    let mut cluster = start(4, 4, "redis_cluster = true\nredis_cluster_leaders = true");
    run(&cluster, "cluster set-database 0 strong");
    run(&cluster, "bucket set strong --pipeline-order key");
    await_leaders(&cluster, 4);
    run(&cluster, "bucket set strong --groups 6");
    await_leaders(&cluster, 6);
    cluster.await_groups(|count| count == 6);
    cluster[3].kill();
    await_leaders(&cluster, 6);
    eventually("the order is the connection's again", SOON, || {
        let body = br#"{"pipeline_order":"connection"}"#;
        cluster[0].ask("PUT", "/v1/buckets/strong", &[], body).status == 200
    });
    eventually("one node has all slots", SOON, || owners(&cluster, 1).len() == 1);
}

/// Each leader was announced as a primary, and answered for all keys.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_client_that_adds_up_the_primaries_counts_each_key_once() {
    let cluster = start(3, 4, "redis_cluster = true");
    run(&cluster, "cluster set-database 0 strong");
    run(&cluster, "bucket set strong --pipeline-order key");
    cluster[0].resp().insist(&[b"MSET", b"a", b"1", b"b", b"2"]);
    eventually("several nodes lead", SOON, || {
        let leads = |node: &&Node| {
            node.groups()
                .iter()
                .any(|it| it["slots"].is_string() && it["leader"] == node.name)
        };
        cluster.nodes.iter().filter(leads).count() > 1
    });
    // Nodes tell one another twice a second what they lead.
    std::thread::sleep(Duration::from_secs(2));
    let primaries = BTreeSet::from_iter(owners(&cluster, 0).into_values());
    let size_at = |address: &String| Resp::connect(address).expect("it serves").call("DBSIZE");
    assert_eq!(Vec::from_iter(primaries.iter().map(size_at)), [Reply::Integer(2)]);
    for node in &cluster.nodes {
        assert_eq!(size_at(&node.resp_address()), Reply::Integer(2));
    }
}
