//! The pace of snapshot transfers, the size of their pages, and what they report to have left.

use torc_core::base::id::NodeId;
use torc_core::base::limits::STEP_RECORDS_MAX;
use torc_core::cluster::ring::Wanted;
use torc_core::model::bucket::Bucket;
use torc_core::protocol::work::{PaceChange, Work};

use crate::cluster::Cluster;
use crate::consistent::{N1, STRONG, call_in, reply};

/// The bytes of a key's name and record, at least.
const RECORD_BYTES: u64 = 100;

fn set_keys(cluster: &mut Cluster, node: NodeId, keys: std::ops::Range<u64>) {
    let value = "v".repeat(RECORD_BYTES as usize);
    let pairs: String = keys.map(|key| format!(" {key} {value}")).collect();
    for group in cluster.nodes[&node].groups() {
        let set = call_in(group.bucket, &format!("MSET{pairs}"));
        reply(cluster.ask(node, set)).expect("a majority is there");
    }
}

/// Three nodes. The one that is returned has just begun to get so many keys of each bucket, at this rate.
fn transferring(buckets: usize, keys: u64, bytes_per_second: u64) -> (Cluster, NodeId) {
    let mut cluster = Cluster::new(3);
    let away = NodeId(3);
    cluster.consistent_buckets(buckets);
    set_keys(&mut cluster, N1, 0..1);
    cluster.run_for_ms(1_000);
    cluster.nodes.values_mut().for_each(|node| node.set_log_bytes_max(100));
    let ceiling = PaceChange {
        bytes_per_second: Some(bytes_per_second),
        ..PaceChange::default()
    };
    cluster.control(away, Work::Transfers, ceiling);
    cluster.cut(away);
    set_keys(&mut cluster, N1, 0..keys);
    for _ in 0..4 {
        // A log is trimmed only as far as it is applied.
        cluster.run_for_ms(100);
        set_keys(&mut cluster, N1, 0..1);
    }
    cluster.repair();
    cluster.run_until(|cluster| lacking(cluster, away) == buckets);
    (cluster, away)
}

fn lacking(cluster: &Cluster, node: NodeId) -> usize {
    let copies = cluster.nodes[&node].groups().into_iter().filter_map(|group| group.copy);
    copies.filter(|copy| !copy.is_caught_up).count()
}

/// If each group took the whole rate, no cut of the budget would relieve the clients of a node with many groups.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_groups_of_a_node_share_the_pace_of_transfers() {
    const KEYS: u64 = 3_000;
    let (mut cluster, away) = transferring(4, KEYS, KEYS * RECORD_BYTES);
    cluster.run_for_ms(3_000);
    assert!(lacking(&cluster, away) > 0, "each group needs a second of the rate");
    cluster.run_until(|cluster| lacking(cluster, away) == 0);
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_short_transfer_does_not_wait_for_the_end_of_long_ones() {
    // Each page is followed by the longest pause, of two seconds.
    let (mut cluster, away) = transferring(5, 8_000, 1);
    let mut small = Bucket::clone(cluster.ring().catalog().bucket(STRONG).expect("it is there"));
    small.name = "small".into();
    let create = cluster.ring().cluster().to_create(small, Wanted::Copies(3));
    cluster.decide(|_| create);
    cluster.run_for_ms(5_000);
    let small = cluster.ring().cluster().bucket_named("small").expect("it was made").id;
    cluster.cut(away);
    for _ in 0..5 {
        let set = call_in(small, &format!("SET k {}", "v".repeat(1_000)));
        reply(cluster.ask(N1, set)).expect("a majority is there");
        cluster.run_for_ms(100);
    }
    cluster.repair();
    cluster.run_for_ms(40_000);
    assert_eq!(lacking(&cluster, away), 5);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_snapshot_transfer_reports_what_it_has_left() {
    const KEYS: u64 = 6_000;
    let (mut cluster, away) = transferring(1, KEYS, 1_000 * RECORD_BYTES);
    let left = |cluster: &Cluster| {
        let background = cluster.nodes[&away].background();
        background.backlog(Work::Transfers, cluster.now.time).records
    };
    cluster.run_for_ms(1_000);
    let at_first = left(&cluster);
    assert!((KEYS / 4..KEYS).contains(&at_first), "{at_first}");
    cluster.run_for_ms(5_000);
    assert!(left(&cluster) < at_first);
    cluster.run_until(|cluster| lacking(cluster, away) == 0);
    cluster.run_for_ms(1_000);
    assert_eq!(left(&cluster), 0);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn pages_grow_with_what_is_written_between_them() {
    const KEYS: u64 = 8_000;
    const WRITTEN: u64 = 1_500;
    // Each page is followed by the longest pause, of two seconds.
    let (mut cluster, away) = transferring(1, KEYS, 1);
    let held = |cluster: &Cluster| {
        let records = cluster.disks[&away].records.keys();
        records.filter(|key| key.bucket() == STRONG).count() as u64
    };
    cluster.run_for_ms(3_000);
    let before = held(&cluster);
    cluster.run_for_ms(2_000);
    assert_eq!(held(&cluster) - before, u64::from(STEP_RECORDS_MAX), "nobody writes");
    let before = held(&cluster);
    set_keys(&mut cluster, N1, KEYS..KEYS + WRITTEN);
    cluster.run_for_ms(2_000);
    let copied = held(&cluster) - before - WRITTEN;
    assert!(copied > WRITTEN, "{copied} records");
}
