//! Leader election and leadership transfer: after a leader is lost, with a slow disk, and across many groups.

use torc_core::base::id::{BucketId, NodeId};
use torc_core::cluster::{self, ring::Wanted};
use torc_core::model::bucket::Bucket;
use torc_core::protocol::effect::Input;
use torc_redis::Reply;

use super::{call, call_in};
use crate::cluster::Cluster;

impl Cluster {
    /// How many groups each node leads.
    fn leading(&self) -> Vec<usize> {
        let count = |node: &NodeId| {
            let copies = self.nodes[node].groups().into_iter().filter_map(|group| group.copy);
            copies.filter(|copy| copy.is_leading).count()
        };
        self.names.iter().map(count).collect()
    }

    /// The terms of all groups together: it rises with each election.
    fn terms(&self, node: NodeId) -> u64 {
        let copies = self.nodes[&node].groups().into_iter().filter_map(|group| group.copy);
        copies.map(|copy| copy.term).sum()
    }
}

/// Guards against a leader that keeps sending heartbeats for three seconds, so that the others' election timeouts start
/// only then.
#[test]
fn a_leader_that_hears_nothing_is_replaced_in_less_than_three_seconds() {
    let (mut cluster, [leader, other, _]) = Cluster::counting();
    let request = cluster.begin(other, call("INCR a"));
    cluster.endure(2_500, 1_000, |_, to| to != leader);
    assert!(cluster.is_answered(request));
    assert_eq!(cluster.reply_to(request), Ok(Reply::Integer(2)));
}

#[test]
fn so_is_a_leader_that_hears_but_is_not_heard() {
    let (mut cluster, [leader, other, _]) = Cluster::counting();
    let request = cluster.begin(other, call("INCR a"));
    cluster.endure(3_100, 1_000, |from, _| from != leader);
    assert!(cluster.is_answered(request));
    assert_eq!(cluster.reply_to(request), Ok(Reply::Integer(2)));
}

#[test]
fn so_is_a_leader_of_the_cluster_group_that_hears_nothing() {
    let mut cluster = Cluster::new(3);
    let is_led = |cluster: &Cluster, node: &NodeId| cluster.nodes[node].group().is_leading();
    cluster.run_until(|cluster| cluster.nodes.values().all(|node| node.group().voters().count() == 3));
    cluster.run_for_ms(1_000);
    let leader = *cluster
        .names
        .iter()
        .find(|node| is_led(&cluster, node))
        .expect("a leader");
    cluster.endure(2_500, 1_000, |_, to| to != leader);
    assert!(
        cluster
            .names
            .iter()
            .any(|node| *node != leader && is_led(&cluster, node))
    );
}

/// Guards against split votes, in which both survivors vote for themselves and then wait for up to three seconds.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn each_of_many_groups_elects_its_next_leader_in_one_term() {
    let (mut cluster, _) = Cluster::counting::<3>();
    cluster.consistent_buckets(60);
    let leading = cluster.leading();
    let names = cluster.names.clone();
    let lost = (0..3).max_by_key(|at| leading[*at]).expect("three nodes");
    let survivor = names[(lost + 1) % 3];
    let terms = cluster.terms(names[lost]);
    cluster.cut(names[lost]);
    // Busy nodes take long turns.
    cluster.run_in_steps(100, 700);
    assert_eq!(cluster.leading().iter().sum::<usize>() - leading[lost], 60);
    assert_eq!(cluster.terms(survivor), terms + leading[lost] as u64);
}

/// Without balancing, the node that was restarted last would never lead.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn leaders_spread_evenly_again_after_a_node_was_away_and_no_command_fails() {
    for nodes in [3, 5] {
        let mut cluster = Cluster::new(nodes);
        let buckets = cluster.consistent_buckets(30);
        let names = cluster.names.clone();
        for node in &names {
            cluster.cut(*node);
            cluster.run_for_ms(1_000);
            cluster.bring_back(*node);
            cluster.run_for_ms(1_000);
        }
        assert_eq!(cluster.leading()[nodes - 1], 0);
        for count in 1..=100 {
            let incr = |bucket: &_| cluster.begin(names[count % nodes], call_in(*bucket, "INCR n"));
            let requests: Vec<_> = buckets.iter().map(incr).collect();
            cluster.run_for_ms(200);
            for request in requests {
                assert!(cluster.is_answered(request), "a command waits in round {count}");
                assert_eq!(cluster.reply_to(request), Ok(Reply::Integer(count as i64)));
            }
        }
        let leading = cluster.leading();
        let terms = cluster.terms(names[0]);
        assert!(
            leading.iter().all(|count| count.abs_diff(30 / nodes) <= 1),
            "{leading:?}"
        );
        cluster.run_in_steps(50, 30_000);
        assert_eq!((cluster.leading(), cluster.terms(names[0])), (leading, terms));
    }
}

/// With only the sum balanced, a few nodes would lead all groups of the one bucket that has the load.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn each_split_bucket_spreads_its_own_leaders() {
    let mut cluster = Cluster::new(3);
    let names = ["first", "second", "third", "fourth"];
    for name in names {
        let bucket = Bucket {
            groups: 6,
            ..Bucket::consistent(BucketId(0), name)
        };
        cluster.decide(|expected| cluster::Command::Create {
            expected,
            wanted: Wanted::Copies(3),
            bucket,
            replicas: Vec::new(),
        });
    }
    cluster.run_in_steps(50, 30_000);
    for name in names {
        let id = cluster.ring().cluster().bucket_named(name).expect("it is there").id;
        let leading = cluster.names.iter().map(|node| {
            let groups = cluster.nodes[node]
                .groups()
                .into_iter()
                .filter(|group| group.bucket == id);
            groups
                .filter_map(|group| group.copy)
                .filter(|copy| copy.is_leading)
                .count()
        });
        assert_eq!(Vec::from_iter(leading), [2, 2, 2], "{name}");
    }
}

/// The store calls itself slow only beyond half a second.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_leader_with_slow_syncs_hands_over_and_gets_nothing_back_until_they_are_fast() {
    let mut cluster = Cluster::new(3);
    let slow = cluster.names[0];
    cluster.consistent_buckets(9);
    cluster.run_in_steps(50, 15_000);
    assert_eq!(cluster.leading(), [3, 3, 3]);
    cluster.stalled.push(slow);
    cluster.run_with_syncs_of(400, 25_000);
    assert_eq!(cluster.leading()[0], 0);
    cluster.run_with_syncs_of(400, 12_000);
    let terms = cluster.terms(slow);
    cluster.run_with_syncs_of(400, 40_000);
    assert_eq!((cluster.leading()[0], cluster.terms(slow)), (0, terms));
    cluster.stalled.clear();
    cluster.sync(slow);
    cluster.run_in_steps(50, 15_000);
    assert_eq!(cluster.leading(), [3, 3, 3]);
}

#[test]
fn nobody_hands_over_if_all_disks_are_slow_or_for_one_slow_sync() {
    let (mut cluster, [leader, _, _]) = Cluster::counting();
    let terms = cluster.terms(leader);
    for (stalled, syncs) in [(cluster.names.clone(), 20), (vec![leader], 1), (Vec::new(), 10)] {
        cluster.stalled = stalled;
        for _ in 0..syncs {
            cluster.begin(leader, call("INCR a"));
            cluster.run_with_syncs_of(400, 400);
        }
        cluster.names.clone().into_iter().for_each(|node| cluster.sync(node));
    }
    assert_eq!(cluster.terms(leader), terms);
}

/// The clients of the third node would get errors.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn no_group_is_handed_to_a_node_that_another_one_cannot_reach() {
    let mut cluster = Cluster::new(3);
    let [a, b, c] = cluster.names[..] else { unreachable!() };
    cluster.consistent_buckets(9);
    for node in [b, c] {
        cluster.cut(node);
        cluster.run_for_ms(1_000);
        cluster.bring_back(node);
        cluster.run_for_ms(1_000);
    }
    for (node, peer) in [(b, c), (c, b)] {
        cluster.step(node, Input::Peer { node: peer, up: false });
    }
    let before = cluster.leading();
    cluster.endure(25_000, 1_000, |from, to| from == a || to == a);
    let after = cluster.leading();
    assert!(before[0] > 3 && after[0] >= before[0], "{before:?}, then {after:?}");
}
