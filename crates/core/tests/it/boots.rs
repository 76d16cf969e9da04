//! Node restarts: what its peers remember of a node decides what it may do.

use torc_core::base::id::NodeId;
use torc_core::model::command::Options;
use torc_core::model::outcome::Outcome;
use torc_core::model::quorum::QuorumSize;
use torc_core::model::storage::{BootState, LINEAGE_MAX};
use torc_core::protocol::effect::{Input, Notice};
use torc_core::protocol::work::Work;
use torc_core::recovery::rebuild::Shortfall;

use crate::ask::strict;
use crate::cluster::{Cluster, DEFAULT, PAUSE, put};

const W_ALL: Options = strict(None, Some(QuorumSize::All));

fn boot(cluster: &Cluster, node: NodeId, incarnation: u64, lineage: &[u64]) -> BootState {
    BootState {
        incarnation,
        lineage: lineage.to_vec(),
        replica_states: cluster.all_complete(node),
        ..BootState::default()
    }
}

#[test]
fn two_nodes_have_no_dealings_until_both_know_whose_disk_the_other_works_on() {
    let mut cluster = Cluster::new(3);
    let [a, _, c] = <[_; 3]>::try_from(cluster.names.clone()).expect("three");
    // A new connection that only one side has noticed, and its greeting is lost.
    cluster.down.push(c);
    cluster.step(a, Input::Peer { node: c, up: true });
    cluster.run_for_ms(20);
    cluster.down.clear();
    for node in [a, c] {
        let outcome = cluster.ask(node, put(DEFAULT, "k", "v", None, W_ALL));
        assert!(matches!(outcome, Outcome::Failed(_)), "at {node:?}: {outcome:?}");
    }
    cluster.run_for_ms(1_000);
    for node in [a, c] {
        let outcome = cluster.ask(node, put(DEFAULT, "k", "v", None, W_ALL));
        assert!(matches!(outcome, Outcome::Written(_)), "at {node:?}: {outcome:?}");
    }
}

#[test]
fn a_disk_that_was_replaced_by_an_older_copy_is_rebuilt_however_often_it_was_booted() {
    let mut cluster = Cluster::new(3);
    let [a, _, c] = <[_; 3]>::try_from(cluster.names.clone()).expect("three");
    cluster.cut(c);
    cluster.restart(c, boot(&cluster, c, 2, &[102, 7]));
    cluster.repair();
    cluster.run_for_ms(2_000);
    assert!(cluster.nodes[&c].rebuilding().is_empty(), "the disk that it was");
    let outcome = cluster.ask(a, put(DEFAULT, "k", "v", None, W_ALL));
    assert!(matches!(outcome, Outcome::Written(_)), "{outcome:?}");
    cluster.cut(c);
    cluster.disks.get_mut(&c).expect("a disk").records.clear();
    cluster.restart(c, boot(&cluster, c, 9, &[102, 21, 22, 23]));
    assert!(cluster.nodes[&c].rebuilding().is_empty(), "alone it can't know");
    cluster.repair();
    assert!(!cluster.nodes[&c].rebuilding().is_empty(), "its peers do");
    cluster.run_for_ms(5_000);
    assert!(cluster.nodes[&c].rebuilding().is_empty());
    assert_eq!(cluster.disks[&c].records, cluster.disks[&a].records);
}

/// Otherwise a replaced node would stay at 0 % without saying that another replica is down.
#[test]
fn a_rebuild_that_cannot_end_names_the_replicas_that_it_waits_for() {
    let mut cluster = Cluster::new(3);
    let [a, b, c] = <[_; 3]>::try_from(cluster.names.clone()).expect("three");
    cluster.put(a, DEFAULT, "k", "v", None);
    cluster.cut(b);
    cluster.cut(c);
    cluster.disks.get_mut(&c).expect("a disk").records.clear();
    cluster.restart(c, BootState::default());
    cluster.bring_back(c);
    cluster.run_for_ms(5_000);
    assert_eq!(cluster.nodes[&c].rebuild_waits_for(DEFAULT), [(b, Shortfall::Away)]);
    let told = cluster.nodes[&c].readiness().expect_err("a copy is missing");
    assert!(told.ends_with("it waits for 'n2', which is away"), "{told}");
    cluster.bring_back(b);
    cluster.run_for_ms(5_000);
    assert_eq!(cluster.nodes[&c].rebuild_waits_for(DEFAULT), []);
    assert_eq!(cluster.nodes[&c].readiness(), Ok(()));
}

#[test]
fn a_node_on_an_old_disk_names_those_who_have_yet_to_say_what_was_deleted() {
    let mut cluster = Cluster::new(4);
    let [_, b, c, d] = <[_; 4]>::try_from(cluster.names.clone()).expect("four");
    [b, c, d].into_iter().for_each(|node| cluster.cut(node));
    cluster.restart(d, boot(&cluster, d, 2, &[55, 56]));
    cluster.bring_back(d);
    cluster.run_for_ms(5_000);
    let told = cluster.nodes[&d].readiness().expect_err("n2 and n3 may know more");
    let is_named = |name: &str| told.contains("yet to say what that is") && told.contains(name);
    assert!(is_named("n2") && is_named("n3") && !is_named("n1"), "{told}");
    cluster.repair();
    cluster.run_for_ms(10_000);
    assert_eq!(cluster.nodes[&d].readiness(), Ok(()));
}

/// If it were ready as soon as it sees a majority, stopping one of those next would leave two nodes that don't use one
/// another.
#[test]
fn a_node_that_has_started_is_ready_once_all_that_live_use_it() {
    let mut cluster = Cluster::new(3);
    let [a, b, c] = <[_; 3]>::try_from(cluster.names.clone()).expect("three");
    cluster.cut(c);
    cluster.restart(c, boot(&cluster, c, 2, &[102, 7]));
    cluster.down.clear();
    let connect = |cluster: &mut Cluster, other| {
        cluster.step(other, Input::Peer { node: c, up: true });
        cluster.step(c, Input::Peer { node: other, up: true });
        cluster.run_for_ms(100);
    };
    connect(&mut cluster, a);
    let told = cluster.nodes[&c].readiness().expect_err("n2 lives");
    assert_eq!(told, "node 'n2' lives, and does not use this one yet");
    connect(&mut cluster, b);
    assert_eq!(cluster.nodes[&c].readiness(), Ok(()));
    assert!(cluster.nodes[&a].is_reachable(c) && cluster.nodes[&b].is_reachable(c));
    // It stays ready when another node stops within its first ten seconds, or a load balancer would have no node left.
    cluster.cut(b);
    assert_eq!(cluster.nodes[&c].readiness(), Ok(()));
}

/// Where a node has held records before, each look passes their tombstones.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_rebuild_looks_only_once_at_a_range_in_which_it_has_nothing() {
    let hashed_pages = |keys: usize| {
        let mut cluster = Cluster::with_partitions(2, 16);
        let [a, b] = <[_; 2]>::try_from(cluster.names.clone()).expect("two");
        for key in 0..keys {
            cluster.ask(a, put(DEFAULT, &key.to_string(), "v", None, W_ALL));
        }
        cluster.cut(b);
        cluster.disks.get_mut(&b).expect("a disk").records.clear();
        cluster.restart(b, BootState::default());
        [a, b]
            .into_iter()
            .for_each(|node| cluster.control(node, Work::AntiEntropy, PAUSE));
        cluster.hashed_pages = 0;
        cluster.repair();
        cluster.run_for_ms(10_000);
        assert!(cluster.nodes[&b].rebuilding().is_empty());
        assert_eq!(cluster.disks[&b].records.len(), keys);
        cluster.hashed_pages
    };
    assert_eq!(hashed_pages(10_000), hashed_pages(1));
}

/// What a rebuild fetches is merged with what is on the disk. If that can't be read, the record must not be skipped and
/// the replica called complete.
#[test]
fn a_rebuild_that_cannot_read_its_own_disk_begins_again() {
    let mut cluster = Cluster::new(3);
    let [a, _, c] = <[_; 3]>::try_from(cluster.names.clone()).expect("three");
    let outcome = cluster.ask(a, put(DEFAULT, "k", "v", None, W_ALL));
    assert!(matches!(outcome, Outcome::Written(_)), "{outcome:?}");
    cluster.cut(c);
    let disk = cluster.disks.get_mut(&c).expect("a disk");
    disk.unreadable = disk.records.keys().cloned().collect();
    disk.records.clear();
    cluster.restart(c, BootState::default());
    cluster.repair();
    cluster.run_for_ms(20_000);
    assert!(!cluster.nodes[&c].rebuilding().is_empty(), "a record is missing");
    cluster.disks.get_mut(&c).expect("a disk").unreadable.clear();
    cluster.run_for_ms(10_000);
    assert!(cluster.nodes[&c].rebuilding().is_empty());
    assert_eq!(cluster.disks[&c].records, cluster.disks[&a].records);
}

/// Boot number `incarnation` of a node's own disk, which names as many boots as a store does.
fn later_boot(cluster: &Cluster, node: NodeId, incarnation: u64) -> BootState {
    let nonces = Vec::from_iter((0..incarnation).map(|earlier| 1_000 * earlier + 99 + u64::from(node.0)));
    let lineage = &nonces[nonces.len().saturating_sub(LINEAGE_MAX)..];
    let disk = &cluster.disks[&node];
    BootState {
        peers: disk.peers.clone().into_iter().collect(),
        logs: disk.logs.values().cloned().collect(),
        ..boot(cluster, node, incarnation, lineage)
    }
}

fn regressions(cluster: &Cluster) -> usize {
    cluster
        .notices
        .iter()
        .filter(|(_, notice)| *notice == Notice::Regressed)
        .count()
}

/// Nodes that took one another's disks for restored ones would all give up their votes.
#[test]
fn nodes_that_have_all_failed_to_start_more_often_than_a_store_remembers_keep_their_disks() {
    let mut cluster = Cluster::new(3);
    for node in cluster.names.clone() {
        cluster.cut(node);
        cluster.restart(node, later_boot(&cluster, node, 3 * LINEAGE_MAX as u64));
    }
    cluster.repair();
    cluster.run_for_ms(5_000);
    assert_eq!(regressions(&cluster), 0);
    cluster.decide(|_| torc_core::cluster::Command::Drop(DEFAULT));
}

#[test]
fn a_peer_that_has_missed_more_boots_than_a_store_remembers_accepts_the_disk() {
    let mut cluster = Cluster::new(3);
    let node = NodeId(1);
    let away = NodeId(3);
    for incarnation in 2..2 * LINEAGE_MAX as u64 {
        if incarnation == 10 {
            cluster.cut(away);
        }
        cluster.cut(node);
        cluster.restart(node, later_boot(&cluster, node, incarnation));
        cluster.bring_back(node);
    }
    cluster.bring_back(away);
    cluster.run_until(|cluster| cluster.nodes[&away].is_reachable(node));
    assert_eq!(regressions(&cluster), 0);
}

#[test]
fn an_older_copy_is_caught_after_more_boots_than_a_store_remembers() {
    let mut cluster = Cluster::new(3);
    let node = NodeId(3);
    let of_copy = later_boot(&cluster, node, 3 * LINEAGE_MAX as u64);
    for (boot, expected) in [(later_boot(&cluster, node, 2), 0), (of_copy, 1)] {
        cluster.cut(node);
        cluster.restart(node, boot);
        cluster.repair();
        assert_eq!(regressions(&cluster), expected);
    }
}
