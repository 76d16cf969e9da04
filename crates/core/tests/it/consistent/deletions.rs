//! A group deletes entries and records only if others replace them, also while its members' disks fail.

use bytes::Bytes;
use torc_core::base::id::{GroupId, NodeId};
use torc_core::cluster::ring::Wanted;
use torc_core::cluster::{Command, Copies};
use torc_core::consistent::can_read;
use torc_core::model::bucket::Bucket;
use torc_redis::Reply;
use torc_txn::slots::SLOTS;

use super::{N1, STRONG};
use crate::cluster::Cluster;

const KEYS: usize = 40;

fn fill(cluster: &mut Cluster, node: NodeId) {
    for key in 0..KEYS {
        cluster
            .call(node, &format!("SET key{key} v"))
            .expect("a majority is there");
        cluster.run_for_ms(60);
    }
}

fn assert_filled(cluster: &mut Cluster, node: NodeId) {
    for key in 0..KEYS {
        assert_eq!(
            cluster.call(node, &format!("GET key{key}")),
            Ok(Reply::bulk("v")),
            "{key}"
        );
    }
}

/// Damages one key at each node, and never the same. The keys are those of the highest slots.
fn damage_one_key_each(cluster: &mut Cluster, nodes: &[NodeId]) {
    for (at, node) in nodes.iter().enumerate() {
        let disk = cluster.disks.get_mut(node).expect("a disk");
        let mut keys = disk.records.keys().filter(|key| key.sort_key().starts_with(b"key"));
        disk.damaged.insert(keys.nth_back(at).expect("it is filled").clone());
    }
}

/// The last node is cut off, and has missed more than the others' logs keep.
fn with_one_behind() -> (Cluster, [NodeId; 3]) {
    let (mut cluster, nodes @ [leader, _, behind]) = Cluster::counting();
    cluster.nodes.values_mut().for_each(|node| node.set_log_bytes_max(100));
    cluster.cut(behind);
    fill(&mut cluster, leader);
    (cluster, nodes)
}

#[test]
fn a_snapshot_is_whole_although_each_source_has_a_damaged_record() {
    let (mut cluster, [leader, other, behind]) = with_one_behind();
    damage_one_key_each(&mut cluster, &[leader, other]);
    cluster.repair();
    cluster.until_equal(behind, leader);
    assert_filled(&mut cluster, behind);
}

#[test]
fn a_member_keeps_its_records_while_no_source_can_read_a_snapshot() {
    let (mut cluster, [leader, other, behind]) = with_one_behind();
    for source in [leader, other] {
        let disk = cluster.disks.get_mut(&source).expect("a disk");
        disk.unreadable = disk.records.keys().cloned().collect();
    }
    let before = cluster.disks[&behind].records.clone();
    cluster.repair();
    cluster.run_for_ms(30_000);
    assert!(!cluster.copy(behind).is_caught_up);
    assert!(
        before
            .keys()
            .all(|key| cluster.disks[&behind].records.contains_key(key))
    );
    cluster.disks.values_mut().for_each(|disk| disk.unreadable.clear());
    cluster.until_equal(behind, leader);
}

#[test]
fn no_replica_leaves_while_the_one_that_stays_lacks_records() {
    let (mut cluster, [leader, other, stays]) = with_one_behind();
    let disk = cluster.disks.get_mut(&stays).expect("a disk");
    disk.unreadable = disk.records.keys().cloned().collect();
    cluster.repair();
    let bucket = Bucket::clone(cluster.ring().catalog().bucket(STRONG).expect("it is there"));
    let adjust = cluster.ring().cluster().to_adjust(bucket, Wanted::Copies(1));
    cluster.decide(|_| adjust);
    let part = cluster.ring().cluster().place_of_group(GroupId::of(STRONG));
    let copies = Copies {
        replicas: [stays][..].into(),
        ..Copies::default()
    };
    let goals = vec![(part.expect("it is placed"), copies)];
    cluster.decide(|expected| Command::Plan { expected, goals });
    cluster.run_for_ms(30_000);
    assert!(
        [leader, other]
            .iter()
            .all(|node| cluster.disks[node].records.len() > KEYS)
    );
    cluster.disks.get_mut(&stays).expect("a disk").unreadable.clear();
    cluster.come_to_rest();
    assert!(cluster.disks[&leader].records.is_empty());
    assert_filled(&mut cluster, stays);
}

/// Only the member that is stuck in a snapshot transfer has the last writes, and only in the log on its disk.
#[test]
fn entries_that_cannot_be_read_back_are_not_skipped() {
    let (mut cluster, [leader, copying, down]) = super::memory::writing_during_a_snapshot_transfer();
    cluster.run_for_ms(500);
    for node in [leader, copying] {
        let logs = &mut cluster.disks.get_mut(&node).expect("a disk").logs;
        logs.get_mut(&GroupId::of(STRONG))
            .expect("a log")
            .entries
            .fill(Bytes::new());
    }
    cluster.cut(leader);
    cluster.bring_back(down);
    cluster.run_for_ms(10_000);
    assert!(cluster.call(down, "GET a").is_err());
    cluster.bring_back(leader);
    cluster.disks.get_mut(&copying).expect("a disk").unreadable.clear();
    cluster.until_equal(down, leader);
    assert_eq!(cluster.call(down, "INCR a"), Ok(Reply::Integer(3)));
}

/// A node that started on such a log would take it for a removed replica's, and delete all records of the group.
#[test]
fn a_log_that_ends_before_its_applied_entries_keeps_the_node_from_starting() {
    let (mut cluster, [leader, _, away]) = Cluster::counting();
    cluster.cut(away);
    fill(&mut cluster, leader);
    let mut logs = [cluster.disks[&leader].logs[&GroupId::of(STRONG)].clone()];
    assert!(can_read(&logs));
    logs[0].entries.clear();
    assert!(!can_read(&logs));
}

fn splitting_with_damage(nodes: usize) -> Cluster {
    let bucket = Bucket {
        groups: 1,
        ..Bucket::consistent(STRONG, "strong")
    };
    let mut cluster = Cluster::with_buckets(nodes, 4, vec![bucket]);
    fill(&mut cluster, N1);
    let nodes = cluster.names.clone();
    damage_one_key_each(&mut cluster, &nodes);
    let group = GroupId::of(STRONG);
    let first = SLOTS / 2;
    cluster.decide(|_| Command::Split { group, first });
    cluster
}

fn is_split(cluster: &Cluster) -> bool {
    cluster.ring().cluster().splits().next().is_none()
}

#[test]
fn a_split_carries_every_key_although_each_member_has_a_damaged_one() {
    let mut cluster = splitting_with_damage(3);
    cluster.run_until(is_split);
    cluster.run_for_ms(10_000);
    assert_filled(&mut cluster, N1);
}

/// The child would answer that the key was never written.
#[test]
fn a_split_does_not_leave_out_a_key_whose_only_copy_is_damaged() {
    let mut cluster = splitting_with_damage(1);
    cluster.run_for_ms(20_000);
    assert!(!is_split(&cluster));
    cluster.disks.get_mut(&N1).expect("a disk").damaged.clear();
    cluster.run_until(is_split);
    assert_filled(&mut cluster, N1);
}
