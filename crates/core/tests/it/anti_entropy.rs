//! Anti-entropy under adverse conditions.

use torc_core::base::id::BucketId;
use torc_core::model::bucket::{Bucket, Conflict, StorageClass};
use torc_core::model::command::{Command, Options};
use torc_core::model::storage::BootState;

use crate::catching_up::without_hints;
use crate::cluster::{Cluster, DEFAULT, put};

const KEYS: usize = 2_000;

/// A replica whose store takes nothing must not be sent all that it lacks again in every round.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_replica_that_takes_nothing_is_not_sent_everything_that_it_lacks() {
    let mut cluster = Cluster::new(3);
    let [a, b, c] = <[_; 3]>::try_from(cluster.names.clone()).expect("three");
    cluster.cut(c);
    for number in 0..KEYS {
        cluster.put(a, DEFAULT, &format!("k{number}"), "v", None);
    }
    cluster.failing.push(c);
    cluster.repair();
    cluster.run_for_ms(30_000);
    let sent = [a, b].map(|node| cluster.nodes[&node].stats().entropy_keys_repaired);
    assert!(sent.iter().sum::<u64>() > 0, "they did compare");
    assert!(sent.iter().sum::<u64>() < KEYS as u64 / 4, "{sent:?}");
    cluster.failing.clear();
    let boot = BootState {
        incarnation: 2,
        lineage: vec![102, 103],
        replica_states: cluster.all_complete(c),
        ..Default::default()
    };
    cluster.cut(c);
    cluster.restart(c, boot);
    cluster.repair();
    cluster.run_for_ms(60_000);
    assert_eq!(
        cluster.disks[&c].records.len(),
        KEYS,
        "once it takes them they are sent"
    );
}

/// Listing one leaf at a time, where leaves are almost empty, would cost a round trip for each key.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn far_fewer_questions_are_asked_than_keys_differ() {
    let mut cluster = Cluster::new(3);
    let [a, _, c] = <[_; 3]>::try_from(cluster.names.clone()).expect("three");
    for number in 0..KEYS {
        cluster.put(a, DEFAULT, &format!("both-{number}"), "v", None);
    }
    without_hints(&mut cluster, &[a]);
    cluster.cut(c);
    for number in 0..KEYS / 4 {
        cluster.put(a, DEFAULT, &format!("one-{number}"), "v", None);
    }
    cluster.repair();
    cluster.run_until(|cluster| cluster.disks[&c].records.len() == KEYS + KEYS / 4);
    let listings = cluster.listings;
    assert!(listings < KEYS / 8, "{listings} listings for {} keys", KEYS / 4);
}

/// Equal leaves between two that differ are listed with them, which must not list a whole hash with many fields.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_large_hash_between_keys_that_differ_is_not_named() {
    let mut cluster = Cluster::new(3);
    let [a, _, c] = <[_; 3]>::try_from(cluster.names.clone()).expect("three");
    for number in 0..KEYS {
        let Command::Put(mut field) = put(DEFAULT, "hash", "v", None, Options::default()) else {
            unreachable!()
        };
        field.target.sort = format!("field-{number}").into();
        cluster.ask(a, Command::Put(field));
    }
    without_hints(&mut cluster, &[a]);
    cluster.cut(c);
    for number in 0..KEYS / 4 {
        cluster.put(a, DEFAULT, &format!("one-{number}"), "v", None);
    }
    cluster.repair();
    cluster.run_until(|cluster| cluster.disks[&c].records.len() == KEYS + KEYS / 4);
    let named = cluster.named;
    assert!(named < KEYS, "{named} records named for {} that differ", KEYS / 4);
}

/// A partition that is equal in a memory bucket may still differ on disk.
#[test]
fn what_differs_on_disk_is_known_whatever_is_in_memory() {
    let mut buckets = Bucket::initial();
    buckets.push(Bucket {
        storage: StorageClass::Memory,
        ..Bucket::available(BucketId(4), "cache", Conflict::Lww)
    });
    let mut cluster = Cluster::with_buckets(3, 16, buckets);
    let [a, _, c] = <[_; 3]>::try_from(cluster.names.clone()).expect("three");
    cluster.cut(c);
    cluster.put(a, DEFAULT, "k", "v", None);
    cluster.failing.push(c);
    cluster.repair();
    for second in 0..30 {
        cluster.run_for_ms(1_000);
        assert!(cluster.nodes[&a].anti_entropy().dirty_ranges > 0, "after {second} s");
    }
}
