//! FLUSHDB against clocks that are far ahead: it hides what was acknowledged before it, and nothing that comes after.

use bytes::Bytes;
use torc_core::base::id::NodeId;
use torc_core::base::time::{Hlc, Wall};
use torc_core::model::causality::ClientContext;
use torc_core::model::command::{Clear, Command};
use torc_core::model::outcome::{Certainty, Outcome};
use torc_core::model::storage::BootState;

use crate::ask::STRICT;
use crate::cluster::{Cluster, REDIS, put};
use crate::moves::goal;

/// An hour after the clocks of these clusters.
const FAST: ClientContext = ClientContext::Clock(Hlc::at(Wall(1_700_003_600_000)));

fn clear(cluster: &mut Cluster, node: NodeId) -> Outcome {
    let bucket = REDIS;
    let options = STRICT;
    cluster.ask(node, Command::Clear(Clear { bucket, options }))
}

fn values(cluster: &mut Cluster, node: NodeId, key: &str) -> Vec<Bytes> {
    let found = cluster.get(node, REDIS, key);
    found.siblings.into_iter().map(|sibling| sibling.value.data).collect()
}

/// A clear stamped by its replica's clock alone would be outlived by whatever a faster clock has stamped.
#[test]
fn a_clear_hides_what_a_fast_clock_had_stamped() {
    let mut cluster = Cluster::new(3);
    let [fast, other, third] = <[_; 3]>::try_from(cluster.names.clone()).expect("three");
    cluster.put(fast, REDIS, "k", "old", Some(FAST));
    cluster.run_for_ms(1_000);
    assert_eq!(values(&mut cluster, third, "k"), ["old"]);
    let cleared = clear(&mut cluster, other);
    assert!(matches!(cleared, Outcome::Written(_)), "{cleared:?}");
    for node in [fast, other, third] {
        assert!(values(&mut cluster, node, "k").is_empty(), "at {node:?}");
    }
}

/// The clear is an hour ahead. A put that its replica stamped below it would be acknowledged, and invisible.
#[test]
fn a_put_after_a_clear_that_its_replica_has_missed_is_stamped_above_it() {
    let mut cluster = Cluster::new(3);
    let [fast, other, away] = <[_; 3]>::try_from(cluster.names.clone()).expect("three");
    cluster.put(fast, REDIS, "k", "old", Some(FAST));
    cluster.run_for_ms(1_000);
    cluster.cut(away);
    let cleared = clear(&mut cluster, other);
    assert!(matches!(cleared, Outcome::Written(_)), "{cleared:?}");
    cluster.repair();
    assert!(matches!(
        cluster.ask(away, put(REDIS, "k2", "new", None, STRICT)),
        Outcome::Written(_)
    ));
    cluster.run_for_ms(1_000);
    for node in [fast, other, away] {
        assert_eq!(values(&mut cluster, node, "k2"), ["new"], "at {node:?}");
    }
}

/// Its clock restarts at the wall clock: only the records themselves know that it was ahead before.
#[test]
fn a_node_that_has_forgotten_how_far_its_clock_was_clears_what_it_stamped() {
    let mut cluster = Cluster::new(1);
    let node = cluster.names[0];
    cluster.put(node, REDIS, "k", "old", Some(FAST));
    let boot = BootState {
        incarnation: 2,
        lineage: vec![100, 200],
        ..BootState::default()
    };
    cluster.restart(node, boot);
    cluster.run_for_ms(1_000);
    assert_eq!(values(&mut cluster, node, "k"), ["old"]);
    assert!(matches!(clear(&mut cluster, node), Outcome::Written(_)));
    assert!(values(&mut cluster, node, "k").is_empty());
    cluster.put(node, REDIS, "k", "new", None);
    assert_eq!(values(&mut cluster, node, "k"), ["new"]);
    // What is written after the first clear is known without another look at the disk.
    cluster.put(node, REDIS, "k", "newer", Some(FAST));
    assert!(matches!(clear(&mut cluster, node), Outcome::Written(_)));
    assert!(values(&mut cluster, node, "k").is_empty());
}

/// With too few replicas to ask, nothing is stamped.
#[test]
fn a_clear_that_cannot_ask_a_quorum_was_not_applied() {
    let mut cluster = Cluster::new(3);
    let [node, other, third] = <[_; 3]>::try_from(cluster.names.clone()).expect("three");
    cluster.put(node, REDIS, "k", "v", None);
    cluster.cut(other);
    cluster.cut(third);
    match clear(&mut cluster, node) {
        Outcome::Failed(failure) => assert_eq!(failure.certainty, Certainty::NotApplied),
        other => panic!("{other:?}"),
    }
    cluster.repair();
    assert_eq!(values(&mut cluster, node, "k"), ["v"]);
}

/// The first clear reads every partition at every replica. Doing that all at once would block everything else.
#[test]
fn a_clear_takes_a_few_partitions_at_a_time() {
    let mut cluster = Cluster::new(3);
    let node = cluster.names[0];
    let bucket = REDIS;
    let options = STRICT;
    let id = cluster.begin(node, Command::Clear(Clear { bucket, options }));
    assert_eq!(cluster.reads_on_the_wire(), 8 * 2);
    cluster.run_for_ms(1_000);
    assert!(matches!(cluster.outcome(id), Some(Outcome::Written(_))));
}

/// A new replica that got all records but the head would show what has been cleared.
#[test]
fn a_clear_moves_with_the_only_copy_although_its_head_is_damaged() {
    let mut cluster = Cluster::with_partitions(2, 1);
    let [gives, takes] = [1, 2].map(NodeId);
    cluster.loses_comparisons = true;
    cluster.decide(goal(&[gives]));
    cluster.come_to_rest();
    cluster.put(gives, REDIS, "k", "old", None);
    assert!(matches!(clear(&mut cluster, gives), Outcome::Written(_)));
    let disk = cluster.disks.get_mut(&gives).expect("a disk");
    disk.damaged = disk
        .records
        .keys()
        .filter(|key| key.is_partition_head())
        .cloned()
        .collect();
    cluster.decide(goal(&[takes]));
    cluster.come_to_rest();
    assert!(values(&mut cluster, takes, "k").is_empty());
}

/// DBSIZE and SCAN read all that a bucket holds, so they stay fast only if clears leave no growing residue.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_thousand_clears_leave_as_many_records_as_one() {
    let mut cluster = Cluster::new(1);
    let node = cluster.names[0];
    let records_after = [1, 999].map(|clears| {
        for _ in 0..clears {
            cluster.put(node, REDIS, "k", "v", None);
            assert!(matches!(clear(&mut cluster, node), Outcome::Written(_)));
        }
        cluster.disks[&node].records.len()
    });
    assert_eq!(records_after[0], records_after[1]);
}
