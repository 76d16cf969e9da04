//! Tombstone GC keeps up with steady deaths, and reads nothing where it expects none.

use bytes::Bytes;
use torc_core::base::id::BucketId;
use torc_core::model::causality::{Record, Value};
use torc_core::model::command::{Command, Import, Options, Put, PutAction, PutContext, Ttl, UpdateKey};
use torc_core::model::keyspace::Update;
use torc_core::model::outcome::Outcome;
use torc_core::protocol::work::Work;

use crate::cluster::{Cluster, DEFAULT, PAUSE, REDIS, RESUME, RUN, delete, target};

/// With it a record is old enough after 12 s.
const GRACE_MS: u64 = 8_000;

/// Nodes with one partition, after their first walk.
fn walked(nodes: usize) -> Cluster {
    let mut cluster = Cluster::with_partitions(nodes, 1);
    for node in cluster.nodes.values_mut() {
        node.set_gc_grace_ms(GRACE_MS);
    }
    cluster.run_for_ms(61_000);
    cluster
}

fn write(cluster: &mut Cluster, bucket: BucketId, key: &str, ttl: Ttl) {
    let put = Command::Put(Put {
        target: target(bucket, key),
        action: PutAction::Value(Value::plain("v".into()), ttl),
        context: PutContext::Blind,
        request: None,
        options: Options::default(),
    });
    assert!(matches!(cluster.ask(cluster.names[0], put), Outcome::Written(_)));
}

fn write_hash(cluster: &mut Cluster, key: &str) {
    let fields = ["f", "g"].map(|field| (Bytes::from(field), Bytes::from("v")));
    let update = Command::Update(UpdateKey {
        target: target(REDIS, key),
        update: Update::HashSet(fields.into()),
        options: Options::default(),
    });
    assert!(matches!(cluster.ask(cluster.names[0], update), Outcome::Updated(..)));
}

fn remove(cluster: &mut Cluster, key: &str) {
    cluster.ask(cluster.names[0], delete(REDIS, key, PutContext::Blind));
}

/// The records of the node that has the most.
fn held(cluster: &Cluster) -> usize {
    cluster.disks.values().map(|disk| disk.records.len()).max().unwrap_or(0)
}

/// That of the first node.
fn backlog(cluster: &Cluster) -> u64 {
    let background = cluster.nodes[&cluster.names[0]].background();
    background.backlog(Work::TombstoneGc, cluster.now.time).records
}

fn walks(cluster: &Cluster) -> u64 {
    cluster.nodes.values().map(|node| node.tombstone_gc().walks).sum()
}

/// Lets so many keys a second live and die for so many seconds. Returns the most records that a node held.
fn most_held(cluster: &mut Cluster, rate: usize, seconds: usize, live: impl Fn(&mut Cluster, &str)) -> usize {
    let mut most = 0;
    for second in 0..seconds {
        (0..rate).for_each(|number| live(cluster, &format!("{second}.{number}")));
        cluster.run_for_ms(1_000);
        most = most.max(held(cluster));
        let listed: usize = cluster.nodes.values().map(|node| node.tombstone_gc().records).sum();
        assert!(listed < 8 * rate, "{listed} records wait in memory");
    }
    most
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn keys_that_keep_expiring_level_off() {
    for bucket in [REDIS, DEFAULT] {
        let mut cluster = walked(3);
        let most = most_held(&mut cluster, 100, 50, |cluster, key| {
            write(cluster, bucket, key, Ttl::AfterMs(1_000))
        });
        assert!(most < 20 * 100, "{most} records");
        cluster.run_for_ms(20_000);
        assert_eq!(held(&cluster), 0);
    }
}

/// Fields are collected all the time, and a head must wait until none was collected near it.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn hashes_that_keep_being_deleted_level_off() {
    let mut cluster = walked(3);
    let most = most_held(&mut cluster, 10, 150, |cluster, key| {
        write_hash(cluster, key);
        remove(cluster, key);
    });
    assert!(most < 30 * 20 + 45 * 10, "{most} records");
    cluster.run_for_ms(50_000);
    assert_eq!(held(&cluster), 0);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn more_records_than_fit_into_a_batch_go_within_a_second_or_two() {
    let mut cluster = walked(1);
    (0..10_000).for_each(|number| remove(&mut cluster, &format!("k{number}")));
    assert_eq!(held(&cluster), 10_000);
    cluster.run_until(|cluster| held(cluster) < 10_000);
    cluster.run_for_ms(3_000);
    assert_eq!(held(&cluster), 0);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn live_keys_are_not_scanned_until_some_are_expected_to_have_died() {
    let mut cluster = walked(1);
    for number in 0..50 {
        write(&mut cluster, DEFAULT, &format!("k{number}"), Ttl::Never);
        write(&mut cluster, DEFAULT, &format!("brief{number}"), Ttl::AfterMs(600_000));
        write_hash(&mut cluster, &format!("h{number}"));
    }
    let before = walks(&cluster);
    cluster.run_for_ms(600_000);
    assert_eq!((walks(&cluster), held(&cluster)), (before, 250));
    cluster.run_for_ms(600_000);
    assert_eq!((walks(&cluster), held(&cluster)), (before + 1, 200));
}

#[test]
fn the_first_walk_keeps_to_its_floor_beside_clients_until_it_meets_garbage() {
    let seconds_of_walk = |has_clients: bool, ttl: Ttl| {
        let mut cluster = Cluster::with_partitions(1, 16);
        let node = cluster.names[0];
        cluster
            .nodes
            .values_mut()
            .for_each(|node| node.set_gc_grace_ms(GRACE_MS));
        cluster.control(node, Work::TombstoneGc, PAUSE);
        let value = Value::plain(vec![7; 256 << 10].into());
        for number in 0..64 {
            let put = Command::Put(Put {
                target: target(REDIS, &format!("k{number}")),
                action: PutAction::Value(value.clone(), ttl),
                context: PutContext::Blind,
                request: None,
                options: Options::default(),
            });
            cluster.ask(node, put);
        }
        cluster.run_for_ms(61_000);
        cluster.control(node, Work::TombstoneGc, RESUME);
        let began = cluster.now.time;
        while walks(&cluster) == 0 {
            if has_clients {
                cluster.get(node, DEFAULT, "other");
            }
            cluster.run_for_ms(50);
        }
        began.ms_until(cluster.now.time) / 1_000
    };
    assert!(seconds_of_walk(true, Ttl::Never) >= 3, "16 MiB take 4 s at the floor");
    assert!(seconds_of_walk(false, Ttl::Never) < 2);
    assert!(seconds_of_walk(true, Ttl::AfterMs(1_000)) < 2);
}

#[test]
fn the_fields_of_a_hash_that_a_string_has_replaced_are_collected() {
    let mut cluster = walked(3);
    write_hash(&mut cluster, "k");
    cluster.run_for_ms(30_000);
    write(&mut cluster, REDIS, "k", Ttl::Never);
    cluster.run_for_ms(20_000);
    assert_eq!(held(&cluster), 1);
}

/// Nothing proves the tombstone's age while older records arrive, so it waits in a list.
#[test]
fn a_tombstone_is_collected_beside_an_endless_import_of_older_records() {
    let mut cluster = walked(3);
    let node = cluster.names[0];
    write(&mut cluster, REDIS, "k", Ttl::Never);
    let name = cluster.name(REDIS, "k");
    let old = Record::clone(&cluster.disks[&node].records[&name]);
    remove(&mut cluster, "k");
    for second in 0..45 {
        assert!(second > 20 || cluster.disks[&node].records.contains_key(&name));
        let import = Command::Import(Import {
            records: vec![(target(REDIS, &format!("imported{second}")), old.clone())],
            options: Options::default(),
        });
        cluster.ask(node, import);
        cluster.run_for_ms(1_000);
    }
    assert_eq!(held(&cluster), 45);
}

#[test]
fn what_has_expired_only_by_a_clock_that_jumped_within_the_wait_stays() {
    let mut cluster = walked(1);
    let node = cluster.names[0];
    write(&mut cluster, REDIS, "k", Ttl::AfterMs(600_000));
    cluster.run_for_ms(30_000);
    cluster.clocks_off.insert(node, 3_600_000);
    cluster.control(node, Work::TombstoneGc, RUN);
    cluster.run_for_ms(GRACE_MS - 1_000);
    cluster.clocks_off.clear();
    for _ in 0..30 {
        cluster.control(node, Work::TombstoneGc, RUN);
        cluster.run_for_ms(1_000);
    }
    assert_eq!(held(&cluster), 1);
}

#[test]
fn a_run_of_paused_tombstone_gc_waits_for_a_hash_that_was_just_deleted() {
    let mut cluster = walked(3);
    write_hash(&mut cluster, "k");
    remove(&mut cluster, "k");
    for node in cluster.names.clone() {
        cluster.control(node, Work::TombstoneGc, PAUSE);
        cluster.control(node, Work::TombstoneGc, RUN);
    }
    cluster.run_until(|cluster| !cluster.nodes.values().any(|node| node.is_run_going(Work::TombstoneGc)));
    assert_eq!(held(&cluster), 0);
}

#[test]
fn the_backlog_tells_of_garbage_that_is_not_collected() {
    let mut cluster = walked(1);
    let node = cluster.names[0];
    cluster.control(node, Work::TombstoneGc, PAUSE);
    for number in 0..100 {
        write(&mut cluster, REDIS, &format!("k{number}"), Ttl::AfterMs(60_000));
    }
    cluster.run_for_ms(60_000);
    assert_eq!(backlog(&cluster), 0, "they live");
    cluster.run_for_ms(200_000);
    assert_eq!(backlog(&cluster), 100);
    cluster.control(node, Work::TombstoneGc, RESUME);
    cluster.run_for_ms(10_000);
    assert_eq!((backlog(&cluster), held(&cluster)), (0, 0));
}

#[test]
fn a_run_ends_although_keys_keep_being_deleted() {
    let mut cluster = Cluster::with_partitions(1, 1);
    let node = cluster.names[0];
    cluster.nodes.get_mut(&node).expect("one").set_gc_grace_ms(GRACE_MS);
    for second in 0..100 {
        remove(&mut cluster, &format!("k{second}"));
        if second == 70 {
            cluster.control(node, Work::TombstoneGc, RUN);
        }
        cluster.run_for_ms(1_000);
    }
    assert!(!cluster.nodes[&node].is_run_going(Work::TombstoneGc));
}

#[test]
fn a_deleted_hash_counts_with_its_fields() {
    let mut cluster = walked(1);
    let node = cluster.names[0];
    (0..20).for_each(|number| write_hash(&mut cluster, &format!("h{number}")));
    cluster.control(node, Work::TombstoneGc, RUN);
    cluster.run_for_ms(1_000);
    cluster.control(node, Work::TombstoneGc, PAUSE);
    (0..20).for_each(|number| remove(&mut cluster, &format!("h{number}")));
    cluster.run_for_ms(60_000);
    assert_eq!(backlog(&cluster), 60);
}
