//! Restored disks: a node comes back on an older copy of its disk, and removes what the others may have collected
//! since.

use torc_core::base::id::{Epoch, NodeId};
use torc_core::model::command::Options;
use torc_core::model::outcome::Outcome;
use torc_core::model::quorum::QuorumSize;
use torc_core::model::storage::{BootState, Generation};
use torc_core::protocol::effect::Notice;

use crate::cluster::{Cluster, DEFAULT, put};

const RECORDS: usize = 500;

/// A boot under this actor epoch with a complete replica, which knows of a tombstone GC run or does not.
fn boot(cluster: &Cluster, node: NodeId, actor_epoch: u64, pinned: u64, collected: u64) -> BootState {
    let replica_states = cluster.all_complete(node);
    let generation = Generation {
        pinned,
        collected,
        epoch: Epoch::default(),
    };
    let generations = replica_states.iter().map(|(place, _)| (place.0, place.1, generation));
    BootState {
        incarnation: 2,
        lineage: vec![actor_epoch, 7],
        generations: generations.collect(),
        replica_states,
        ..BootState::default()
    }
}

/// One replica knows that the disk is old; another one, which holds what the first has missed, does not. What that one
/// sends must not be removed with the old records, with the replica then counting as complete.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn what_comes_while_an_old_disk_is_replaced_stays() {
    let mut cluster = Cluster::new(3);
    let [a, b, c] = <[NodeId; 3]>::try_from(cluster.names.clone()).expect("three");
    let to_all = Options {
        write: Some(QuorumSize::All),
        ..Options::default()
    };
    for number in 0..RECORDS {
        let outcome = cluster.ask(a, put(DEFAULT, &format!("k{number}"), "v", None, to_all));
        assert!(matches!(outcome, Outcome::Written(_)), "{outcome:?}");
    }
    cluster.loses_comparisons = true;
    cluster.names.clone().into_iter().for_each(|node| cluster.cut(node));
    cluster.disks.get_mut(&a).expect("a disk").records.clear();
    let boots = [
        (a, boot(&cluster, a, 100, 8, 8)),
        (b, boot(&cluster, b, 101, 8, 0)),
        (c, boot(&cluster, c, 102, 0, 0)),
    ];
    for (node, boot) in boots {
        cluster.restart(node, boot);
    }
    cluster.repair();
    cluster.run_for_ms(20);
    assert!(!cluster.nodes[&c].rebuilding().is_empty());
    cluster.run_for_ms(60_000);
    assert!(!cluster.nodes[&c].is_settling() && cluster.nodes[&c].rebuilding().is_empty());
    assert_eq!(cluster.disks[&c].records.len(), RECORDS);
}

/// The old disk deleted its records first, so they were gone for good if the others were lost before its rebuild.
#[test]
fn an_old_disk_keeps_its_records_while_no_replica_can_replace_them() {
    let mut cluster = Cluster::with_partitions(3, 1);
    let [a, b, c] = <[NodeId; 3]>::try_from(cluster.names.clone()).expect("three");
    for key in ["kept", "deleted"] {
        cluster.put(a, DEFAULT, key, "v", None);
    }
    cluster.run_for_ms(100);
    cluster.names.clone().into_iter().for_each(|node| cluster.cut(node));
    let [kept, deleted] = ["kept", "deleted"].map(|key| cluster.name(DEFAULT, key));
    for node in [a, b] {
        let disk = cluster.disks.get_mut(&node).expect("a disk");
        disk.records.remove(&deleted);
        disk.unreadable.insert(kept.clone());
    }
    for (node, actor_epoch, generation) in [(a, 100, 8), (b, 101, 8), (c, 102, 0)] {
        let state = boot(&cluster, node, actor_epoch, generation, generation);
        cluster.restart(node, state);
    }
    cluster.repair();
    cluster.run_for_ms(10_000);
    assert!(!cluster.nodes[&c].is_settling());
    assert_eq!(cluster.disks[&c].records.len(), 2);
    cluster.disks.values_mut().for_each(|disk| disk.unreadable.clear());
    cluster.run_until(|cluster| cluster.nodes[&c].rebuilding().is_empty());
    for disk in cluster.disks.values() {
        assert_eq!(Vec::from_iter(disk.records.keys()), [&kept]);
    }
}

/// A record that the newest disk lacks may have been deleted and collected, or may never have reached that disk.
#[test]
fn replicas_that_are_all_restored_keep_what_the_newest_has_and_say_that_writes_may_be_missing() {
    let mut cluster = Cluster::with_partitions(3, 1);
    let [a, b, c] = <[NodeId; 3]>::try_from(cluster.names.clone()).expect("three");
    for key in ["kept", "missed"] {
        cluster.put(a, DEFAULT, key, "v", None);
    }
    cluster.run_for_ms(100);
    cluster.loses_comparisons = true;
    cluster.names.clone().into_iter().for_each(|node| cluster.cut(node));
    let [kept, missed] = ["kept", "missed"].map(|key| cluster.name(DEFAULT, key));
    cluster.disks.get_mut(&a).expect("a disk").records.remove(&missed);
    for (node, actor_epoch, generation) in [(a, 100, 8), (b, 101, 0), (c, 102, 0)] {
        let state = boot(&cluster, node, actor_epoch, generation, generation);
        cluster.restart(node, state);
    }
    cluster.repair();
    cluster.run_for_ms(20);
    for node in [b, c] {
        cluster
            .run_until(|cluster| !cluster.nodes[&node].is_settling() && cluster.nodes[&node].rebuilding().is_empty());
        assert_eq!(Vec::from_iter(cluster.disks[&node].records.keys()), [&kept]);
    }
    let doubt = Notice::SourcesIncomplete { bucket: DEFAULT };
    assert!(cluster.notices.iter().any(|(_, notice)| *notice == doubt));
}
