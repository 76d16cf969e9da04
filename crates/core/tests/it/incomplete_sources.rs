//! Rebuilds and moves whose sources are damaged, unreadable or being rebuilt themselves.

use torc_core::base::id::NodeId;
use torc_core::model::bucket::{Bucket, Conflict, Durability};
use torc_core::model::quorum::QuorumSize;
use torc_core::model::storage::{BootState, ReplicaState};
use torc_core::protocol::effect::Notice;
use torc_core::protocol::work::Work;
use torc_core::recovery::rebuild::Shortfall;

use crate::cluster::{Cluster, DEFAULT, PAUSE, RESUME};
use crate::disk::Disk;
use crate::moves::goal;

const TARGET: NodeId = NodeId(2);
const KEYS: usize = 10;

/// The last `N` of five nodes have the only partition, with the keys 0, 1 and so on. Anti-entropy repairs nothing.
pub fn filled<const N: usize>(w: u8, keys: usize) -> (Cluster, [NodeId; N]) {
    let bucket = Bucket {
        n: N as u8,
        r: QuorumSize::All,
        w: QuorumSize::Count(w),
        ..Bucket::available(DEFAULT, "default", Conflict::Siblings)
    };
    let mut cluster = Cluster::with_buckets(5, 1, vec![bucket]);
    let replicas = std::array::from_fn(|at| NodeId(5 - at as u32));
    cluster.decide(goal(&replicas));
    cluster.come_to_rest();
    cluster.loses_comparisons = true;
    for key in 0..keys {
        cluster.put(replicas[0], DEFAULT, &key.to_string(), "v", None);
    }
    (cluster, replicas)
}

pub fn disk(cluster: &mut Cluster, node: NodeId) -> &mut Disk {
    cluster.disks.get_mut(&node).expect("a disk")
}

pub fn damage(cluster: &mut Cluster, node: NodeId, key: &str) {
    let name = cluster.name(DEFAULT, key);
    disk(cluster, node).damaged.insert(name);
}

fn make_unreadable(cluster: &mut Cluster, node: NodeId) {
    let disk = disk(cluster, node);
    disk.unreadable = disk.records.keys().cloned().collect();
}

fn wipe(cluster: &mut Cluster, nodes: &[NodeId]) {
    for &node in nodes {
        cluster.cut(node);
        disk(cluster, node).records.clear();
        cluster.restart(node, BootState::default());
    }
    cluster.repair();
    cluster.run_for_ms(10_000);
}

fn held(cluster: &Cluster, node: NodeId) -> usize {
    cluster.disks[&node].records.len()
}

/// The nodes that have said that writes may be missing.
pub fn doubters(cluster: &Cluster) -> Vec<NodeId> {
    let doubt = Notice::SourcesIncomplete { bucket: DEFAULT };
    let doubts = cluster.notices.iter().filter(|(_, notice)| *notice == doubt);
    doubts.map(|(node, _)| *node).collect()
}

#[test]
fn a_new_cluster_and_one_wiped_disk_raise_no_doubt() {
    let (mut cluster, [wiped, _, _]) = filled(2, KEYS);
    wipe(&mut cluster, &[wiped]);
    assert_eq!((held(&cluster, wiped), doubters(&cluster)), (KEYS, vec![]));
}

#[test]
fn two_wiped_replicas_take_what_is_left_and_say_that_writes_may_be_missing() {
    let (mut cluster, [a, b, _]) = filled(2, KEYS);
    wipe(&mut cluster, &[a, b]);
    assert_eq!([a, b].map(|node| held(&cluster, node)), [KEYS; 2]);
    assert_eq!(cluster.get(a, DEFAULT, "0").siblings.len(), 1);
    assert_ne!(doubters(&cluster), []);
}

#[test]
fn the_only_replica_says_that_it_was_wiped() {
    let (mut cluster, [only]) = filled(1, KEYS);
    wipe(&mut cluster, &[only]);
    assert_eq!(doubters(&cluster), [only]);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn replicas_that_all_resume_a_rebuild_of_several_pages_get_every_record_that_one_of_them_has() {
    let keys = 900;
    let (mut cluster, replicas) = filled::<3>(2, keys);
    for (third, node) in replicas.into_iter().enumerate() {
        cluster.cut(node);
        let records = &mut disk(&mut cluster, node).records;
        *records = std::mem::take(records).into_iter().skip(third).step_by(3).collect();
        let places = cluster.all_complete(node).into_iter();
        let boot = BootState {
            incarnation: 2,
            lineage: vec![99 + u64::from(node.0), 7],
            replica_states: places.map(|(place, _)| (place, ReplicaState::Rebuilding)).collect(),
            ..BootState::default()
        };
        cluster.restart(node, boot);
    }
    cluster.repair();
    cluster.run_until(|cluster| cluster.nodes.values().all(|node| node.rebuilding().is_empty()));
    assert_eq!(replicas.map(|node| held(&cluster, node)), [keys; 3]);
    assert_ne!(doubters(&cluster), []);
}

/// A crash makes every replica of a buffered bucket rebuild, which must not hide a loss from before the crash.
#[test]
fn a_crash_of_all_replicas_of_a_buffered_bucket_raises_doubt_only_if_it_interrupts_their_rebuild() {
    for (state, is_doubted) in [(ReplicaState::Complete, false), (ReplicaState::Rebuilding, true)] {
        let bucket = Bucket {
            durability: Durability::Buffered,
            ..Bucket::available(DEFAULT, "default", Conflict::Siblings)
        };
        let mut cluster = Cluster::with_buckets(3, 1, vec![bucket]);
        for node in cluster.names.clone() {
            cluster.cut(node);
            let places = cluster.all_complete(node).into_iter();
            let boot = BootState {
                incarnation: 2,
                lineage: vec![99 + u64::from(node.0), 7],
                replica_states: places.map(|(place, _)| (place, state)).collect(),
                ..BootState::default()
            };
            cluster.restart(node, boot);
        }
        cluster.repair();
        cluster.run_until(|cluster| cluster.nodes.values().all(|node| node.rebuilding().is_empty()));
        assert_eq!(!doubters(&cluster).is_empty(), is_doubted, "{state:?}");
    }
}

#[test]
fn a_rebuild_gets_every_record_although_each_source_has_a_damaged_one() {
    let (mut cluster, [wiped, a, b]) = filled(3, KEYS);
    damage(&mut cluster, a, "0");
    damage(&mut cluster, b, "1");
    wipe(&mut cluster, &[wiped]);
    assert_eq!(held(&cluster, wiped), KEYS);
}

#[test]
fn a_rebuild_says_so_if_a_record_is_damaged_at_every_source() {
    let (mut cluster, [wiped, a, b]) = filled(2, KEYS);
    damage(&mut cluster, a, "0");
    damage(&mut cluster, b, "0");
    wipe(&mut cluster, &[wiped]);
    assert_eq!((held(&cluster, wiped), doubters(&cluster)), (KEYS - 1, vec![wiped]));
}

#[test]
fn a_rebuild_never_gives_up_on_unreadable_sources_and_names_them() {
    let (mut cluster, [wiped, b, a]) = filled(2, KEYS);
    make_unreadable(&mut cluster, a);
    make_unreadable(&mut cluster, b);
    wipe(&mut cluster, &[wiped]);
    cluster.run_for_ms(90_000);
    let awaited = cluster.nodes[&wiped].rebuild_waits_for(DEFAULT);
    assert_eq!(awaited, [a, b].map(|node| (node, Shortfall::Incomplete)));
    cluster.disks.values_mut().for_each(|disk| disk.unreadable.clear());
    cluster.run_until(|cluster| cluster.nodes[&wiped].rebuilding().is_empty());
    assert_eq!((held(&cluster, wiped), doubters(&cluster)), (KEYS, vec![]));
}

#[test]
fn a_move_carries_every_record_although_each_replica_has_a_damaged_one() {
    let (mut cluster, [source, a, b]) = filled(2, KEYS);
    for (node, key) in [(source, "0"), (a, "1"), (b, "2")] {
        damage(&mut cluster, node, key);
    }
    cluster.decide(goal(&[TARGET, a, b]));
    cluster.come_to_rest();
    assert_eq!((held(&cluster, TARGET), doubters(&cluster)), (KEYS, vec![]));
}

#[test]
fn a_move_of_the_only_replica_carries_what_is_readable_and_says_that_more_is_missing() {
    let (mut cluster, [source]) = filled(1, KEYS);
    damage(&mut cluster, source, "0");
    cluster.decide(goal(&[TARGET]));
    cluster.come_to_rest();
    assert_eq!((held(&cluster, TARGET), doubters(&cluster)), (KEYS - 1, vec![TARGET]));
}

/// If the source were passed over, it would delete the only copy of a write as soon as its disk can be read again.
#[test]
fn a_move_waits_for_an_unreadable_source_that_may_have_the_only_copy_of_a_write() {
    let (mut cluster, [source, a, b]) = filled(1, KEYS);
    disk(&mut cluster, a).records.pop_first();
    disk(&mut cluster, b).records.pop_first();
    make_unreadable(&mut cluster, source);
    cluster.decide(goal(&[TARGET, a, b]));
    cluster.run_for_ms(150_000);
    disk(&mut cluster, source).unreadable.clear();
    cluster.come_to_rest();
    assert_eq!((held(&cluster, TARGET), doubters(&cluster)), (KEYS, vec![]));
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_move_whose_sources_all_fail_their_pages_waits_and_deletes_nothing() {
    for has_first_copy in [false, true] {
        let (mut cluster, [source, a, b]) = filled(2, KEYS);
        cluster.control(TARGET, Work::Transfers, PAUSE);
        cluster.decide(goal(&[TARGET, a, b]));
        cluster.control(TARGET, Work::Transfers, RESUME);
        if has_first_copy {
            cluster.run_until(|cluster| held(cluster, TARGET) == KEYS);
        }
        for node in [source, a, b] {
            make_unreadable(&mut cluster, node);
        }
        cluster.run_for_ms(150_000);
        assert!(!cluster.ring().cluster().is_at_rest());
        assert_eq!([source, a, b].map(|node| held(&cluster, node)), [KEYS; 3]);
        assert_eq!(held(&cluster, TARGET) > 0, has_first_copy);
        cluster.disks.values_mut().for_each(|disk| disk.unreadable.clear());
        cluster.come_to_rest();
        assert_eq!([source, TARGET].map(|node| held(&cluster, node)), [0, KEYS]);
        assert_eq!(doubters(&cluster), []);
    }
}

#[test]
fn a_source_deletes_nothing_until_its_target_has_synced() {
    let (mut cluster, [source]) = filled(1, KEYS);
    cluster.control(TARGET, Work::Transfers, PAUSE);
    cluster.decide(goal(&[TARGET]));
    cluster.run_for_ms(1_000);
    cluster.stalled.push(TARGET);
    cluster.control(TARGET, Work::Transfers, RESUME);
    cluster.run_for_ms(90_000);
    assert_eq!([source, TARGET].map(|node| held(&cluster, node)), [KEYS, 0]);
    cluster.stalled.clear();
    cluster.sync(TARGET);
    cluster.come_to_rest();
    assert_eq!([source, TARGET].map(|node| held(&cluster, node)), [0, KEYS]);
}
