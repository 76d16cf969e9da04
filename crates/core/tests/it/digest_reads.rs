//! Counts and listings by digests: they give what a merge gives, and send no records where the replicas agree.

use std::sync::Arc;

use bytes::Bytes;
use torc_core::base::id::{BucketId, NodeId};
use torc_core::base::limits::{STEP_RECORDS_MAX, SUMMARY_RECORDS_MAX};
use torc_core::base::random::Random;
use torc_core::base::time::{Hlc, Wall};
use torc_core::model::causality::{
    Context, Dot, LwwRecord, Payload, Record, SiblingsRecord, Timestamp, Value, Version,
};
use torc_core::model::command::{Clear, Command, Keys, KeysStart, KeysWant, Options};
use torc_core::model::outcome::{KeyItem, Outcome};
use torc_core::model::quorum::QuorumSize;
use torc_core::model::storage::StoreHealth;
use torc_core::protocol::effect::Input;
use torc_core::protocol::message::Message;
use torc_core::protocol::work::Work;

use crate::cluster::{Cluster, DEFAULT, PAUSE, REDIS};

const COUNT: KeysWant = KeysWant::Count { end: None };
/// Before the cluster's time.
const PAST_MS: u64 = 1_600_000_000_000;

#[derive(Default, Debug)]
struct Scanned {
    items: Vec<KeyItem>,
    counted: u64,
    /// What has crossed a link: records, and the bytes of their values.
    records_sent: usize,
    value_bytes_sent: usize,
    answers: usize,
}

fn quiet_cluster(nodes: usize, partitions: u32) -> Cluster {
    let mut cluster = Cluster::with_partitions(nodes, partitions);
    for node in cluster.names.clone() {
        cluster.control(node, Work::AntiEntropy, PAUSE);
    }
    cluster
}

fn scan(cluster: &mut Cluster, bucket: BucketId, want: KeysWant, options: Options) -> Scanned {
    scan_from(cluster, KeysStart::Beginning, bucket, want, options)
}

fn scan_from(cluster: &mut Cluster, start: KeysStart, bucket: BucketId, want: KeysWant, options: Options) -> Scanned {
    let mut scanned = Scanned::default();
    let mut next = Some(start);
    while let Some(start) = next {
        let keys = Keys {
            bucket,
            start,
            want,
            options,
        };
        let id = cluster.begin(cluster.names[0], Command::Keys(keys));
        while let Some((from, to, envelope)) = cluster.wire.pop_front() {
            if let Message::ReadReply(reply) = &envelope.message {
                let values = reply.answer.records.iter().filter_map(|(_, record)| record.as_lww());
                scanned.value_bytes_sent += values.map(|record| record.payload.bytes()).sum::<usize>();
                scanned.records_sent += reply.answer.records.len();
                scanned.answers += 1;
            }
            cluster.step(to, Input::Message { from, envelope });
        }
        let Some(Outcome::Keys(page)) = cluster.outcome(id) else {
            panic!("no page of {want:?}")
        };
        scanned.items.extend(page.items);
        scanned.counted += page.counted;
        next = page.next.map(KeysStart::At);
    }
    scanned
}

fn at_all(strict: bool) -> Options {
    Options {
        read: Some(QuorumSize::All),
        strict,
        ..Options::default()
    }
}

fn stamp(ms: u64) -> Timestamp {
    let hlc = Hlc::at(Wall(ms));
    Timestamp { hlc, ..Timestamp::ZERO }
}

fn value() -> Payload {
    Payload::Value(Value::plain(Bytes::from_static(b"value")))
}

fn plant(cluster: &mut Cluster, nodes: &[NodeId], bucket: BucketId, (key, sort): (&str, &[u8]), record: Record) {
    let name = cluster.name(bucket, key).with_sort_key(sort);
    let record = Arc::new(record);
    for node in nodes {
        let disk = cluster.disks.get_mut(node).expect("a disk");
        disk.records.insert(name.clone(), Arc::clone(&record));
    }
}

fn plant_strings(cluster: &mut Cluster, count: usize) {
    let record = LwwRecord {
        timestamp: stamp(PAST_MS),
        payload: value(),
        ..LwwRecord::default()
    };
    for key in (0..count).map(|at| format!("k{at}")) {
        let (replicas, _) = cluster.preference_list(REDIS, &key);
        plant(cluster, &replicas, REDIS, (&key, b""), Record::Lww(record.clone()));
    }
}

/// Any record, with clocks and expiries on both sides of the cluster's time, and so of a clear.
fn any_record(bucket: BucketId, sort: &str, random: &mut Random, now: Wall) -> Record {
    let mut draw = |bound: u64| random.next_u64() % bound;
    let times = [PAST_MS, PAST_MS + 1, now.0 + 4_000, now.0 + 4_001, now.0 + 4_002];
    let [written, expiry_set, cleared] = [(); 3].map(|()| times[draw(5) as usize]);
    let expires_at = [None, None, Some(Wall(PAST_MS)), Some(Wall(now.0 + 3_600_000))][draw(4) as usize];
    let payload = [value(), value(), Payload::Tombstone, Payload::HashHead][draw(4) as usize].clone();
    if bucket == REDIS {
        let mut expiry = LwwRecord::default().expiry;
        expiry.timestamp = stamp(expiry_set);
        expiry.at = expires_at;
        return Record::Lww(LwwRecord {
            timestamp: stamp(written),
            payload,
            // In a field, this would mark a write that its head must know of.
            cleared_at: if draw(3) == 0 && sort.is_empty() {
                stamp(cleared).hlc
            } else {
                Hlc::ZERO
            },
            expiry,
            ..LwwRecord::default()
        });
    }
    let mut dot = Dot {
        counter: 1,
        ..Timestamp::ZERO.dot
    };
    dot.actor.node = NodeId(1 + draw(1 << 30) as u32);
    let version = Version {
        payload: if payload == Payload::HashHead { value() } else { payload },
        written_at: stamp(written).hlc,
        expires_at,
    };
    let mut record = SiblingsRecord::default();
    record.put(&Context::new(), dot, version);
    Record::Siblings(record)
}

/// Strings, hashes and sort keys. One key has more records than a range, and a few differ between their replicas.
fn mixed_cluster(seed: u64, bucket: BucketId) -> Cluster {
    let mut cluster = quiet_cluster([3, 4][seed as usize % 2], [1, 4][seed as usize / 2 % 2]);
    let mut random = Random::new(seed);
    let now = cluster.now.wall;
    if bucket == REDIS && seed.is_multiple_of(3) {
        let options = Options::default();
        let cleared = cluster.ask(cluster.names[0], Command::Clear(Clear { bucket, options }));
        assert!(matches!(cleared, Outcome::Written(_)), "{cleared:?}");
        // A replica that has scanned a partition skips it while nothing is written there.
        for at in 0..40 {
            cluster.put(cluster.names[0], REDIS, &format!("new{at}"), "v", None);
        }
    }
    for at in 0..1_200 {
        let key = format!("k{at}");
        let (replicas, _) = cluster.preference_list(bucket, &key);
        let fields = if at == 0 { 1_500 } else { random.next_u64() % 4 };
        let sorts = (0..fields).map(|field| format!("\x01{field}"));
        for sort in sorts.chain((at % 7 != 1).then(String::new)) {
            let record = any_record(bucket, &sort, &mut random, now);
            plant(&mut cluster, &replicas, bucket, (&key, sort.as_bytes()), record);
            if random.next_u64().is_multiple_of(1_500) {
                let other = any_record(bucket, &sort, &mut random, now);
                let node = [replicas[at % 3]];
                plant(&mut cluster, &node, bucket, (&key, sort.as_bytes()), other);
            }
        }
    }
    cluster
}

/// A strict scan merges every record. Each scan may repair, so each goes first in some cluster.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn digests_give_what_a_merge_of_all_records_gives() {
    for (seed, bucket) in (0..6).flat_map(|seed| [(seed, REDIS), (seed, DEFAULT)]) {
        let mut cluster = mixed_cluster(seed, bucket);
        let mut wants = [COUNT, KeysWant::Keys(700), KeysWant::Records(900)];
        wants.rotate_left(seed as usize / 2);
        let by_digests = wants.map(|want| (want, scan(&mut cluster, bucket, want, at_all(false))));
        let keys = scan(&mut cluster, bucket, KeysWant::Keys(1_000), at_all(true)).items;
        let records = scan(&mut cluster, bucket, KeysWant::Records(1_000), at_all(true)).items;
        assert!((100..1_200).contains(&keys.len()), "{} keys", keys.len());
        let names = |items: &[KeyItem]| Vec::from_iter(items.iter().map(|it| (it.key.clone(), it.sort.clone())));
        for (want, scanned) in by_digests {
            match want {
                KeysWant::Count { .. } => assert_eq!(scanned.counted, keys.len() as u64, "seed {seed}"),
                KeysWant::Keys(_) => assert!(scanned.items == keys, "seed {seed}"),
                _ => assert!(names(&scanned.items) == names(&records), "seed {seed}"),
            }
        }
        assert_eq!(
            scan(&mut cluster, bucket, COUNT, at_all(true)).counted,
            keys.len() as u64
        );
    }
}

#[test]
fn replicas_that_agree_send_no_values_and_a_count_sends_next_to_no_records() {
    const KEYS: usize = 5_000;
    for nodes in [3, 6] {
        let mut cluster = quiet_cluster(nodes, 4);
        plant_strings(&mut cluster, KEYS);
        let count = scan(&mut cluster, REDIS, COUNT, Options::default());
        assert_eq!((count.counted, count.value_bytes_sent), (KEYS as u64, 0));
        assert!(count.records_sent <= 20 && count.answers <= 30, "{count:?}");
        let listing = scan(&mut cluster, REDIS, KeysWant::Keys(1_000), Options::default());
        assert_eq!((listing.items.len(), listing.value_bytes_sent), (KEYS, 0));
        let sent_max = if nodes == 3 { 0 } else { KEYS * 3 / 2 };
        assert!(listing.records_sent <= sent_max, "{} records", listing.records_sent);
    }
}

#[test]
fn only_the_range_whose_digests_differ_is_merged_and_repaired() {
    let mut cluster = quiet_cluster(3, 4);
    plant_strings(&mut cluster, 8_000);
    let own = cluster.names[0];
    let name = cluster.name(REDIS, "k7");
    cluster.disks.get_mut(&own).expect("a disk").records.remove(&name);
    let count = scan(&mut cluster, REDIS, COUNT, Options::default());
    assert_eq!(count.counted, 8_000);
    let merged = 2 * STEP_RECORDS_MAX as usize..=2 * SUMMARY_RECORDS_MAX as usize;
    assert!(merged.contains(&count.records_sent), "{count:?}");
    assert!(cluster.disks[&own].records.contains_key(&name));
}

#[test]
fn a_damaged_record_is_not_counted_as_absent() {
    for damaged_at in 0..3 {
        let mut cluster = quiet_cluster(3, 4);
        plant_strings(&mut cluster, 50);
        let node = cluster.names[damaged_at];
        let name = cluster.name(REDIS, "k7");
        // The next replica has missed the key, so its digest is that of the damaged replica's intact records.
        let next = cluster.names[(damaged_at + 1) % 3];
        cluster.disks.get_mut(&next).expect("a disk").records.remove(&name);
        cluster.disks.get_mut(&node).expect("a disk").damaged.insert(name);
        assert_eq!(scan(&mut cluster, REDIS, COUNT, Options::default()).counted, 50);
    }
}

#[test]
fn slices_of_the_ring_count_each_key_once() {
    let mut cluster = quiet_cluster(4, 4);
    plant_strings(&mut cluster, 300);
    let of_key = cluster.name(REDIS, "k7").hash64();
    for border in [1, 1 << 62, of_key, of_key + 1, u64::MAX] {
        let lower = KeysWant::Count { end: Some(border) };
        let options = Options::default();
        let below = scan(&mut cluster, REDIS, lower, options).counted;
        let above = scan_from(&mut cluster, KeysStart::AboveHash(border - 1), REDIS, COUNT, options).counted;
        assert_eq!(below + above, 300, "at {border}");
    }
}

#[test]
fn a_silent_replica_holds_up_no_count() {
    let mut cluster = quiet_cluster(4, 1);
    plant_strings(&mut cluster, 50);
    let (replicas, _) = cluster.preference_list(REDIS, "k0");
    let asked = *cluster.names.iter().find(|node| !replicas.contains(node)).expect("one");
    for silent in replicas {
        cluster.silent = vec![silent];
        let id = cluster.begin(asked, crate::cluster::keys(REDIS, KeysStart::Beginning, COUNT));
        cluster.run_for_ms(100);
        let outcome = cluster.outcome(id);
        assert!(
            matches!(&outcome, Some(Outcome::Keys(page)) if page.counted == 50),
            "{outcome:?}"
        );
    }
}

#[test]
fn a_range_is_read_by_a_quorum_alone_unless_one_of_those_disagrees() {
    let mut cluster = quiet_cluster(3, 1);
    plant_strings(&mut cluster, 50);
    assert_eq!(scan(&mut cluster, REDIS, COUNT, Options::default()).answers, 1);
    let name = cluster.name(REDIS, "k7");
    let mut answers = Vec::new();
    for stale in [cluster.names[1], cluster.names[2]] {
        plant_strings(&mut cluster, 50);
        cluster.disks.get_mut(&stale).expect("a disk").records.remove(&name);
        let count = scan(&mut cluster, REDIS, COUNT, Options::default());
        assert_eq!((count.counted, count.records_sent), (50, 0));
        answers.push(count.answers);
    }
    answers.sort_unstable();
    assert_eq!(answers, [1, 2]);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_silent_replica_delays_only_the_first_of_many_ranges() {
    for silent in 1..3 {
        let mut cluster = quiet_cluster(3, 1);
        plant_strings(&mut cluster, 8_000);
        cluster.silent = vec![cluster.names[silent]];
        let id = cluster.begin(
            cluster.names[0],
            crate::cluster::keys(REDIS, KeysStart::Beginning, COUNT),
        );
        cluster.run_for_ms(40);
        let outcome = cluster.outcome(id);
        assert!(
            matches!(&outcome, Some(Outcome::Keys(page)) if page.counted == 8_000),
            "{outcome:?}"
        );
    }
}

/// The third replica is silent, so the count needs the busy one. That sends records, although it makes no summary.
#[test]
fn a_replica_that_is_too_busy_for_a_summary_is_asked_for_its_records() {
    let mut cluster = quiet_cluster(3, 1);
    plant_strings(&mut cluster, 50);
    let (replicas, _) = cluster.preference_list(REDIS, "k0");
    let [asked, busy, silent] = [0, 1, 2].map(|at| replicas[at]);
    cluster.nodes.get_mut(&busy).expect("a node").set_backlog_bytes_max(1);
    cluster.slow_to_load = vec![busy];
    cluster.get(asked, REDIS, "k0");
    cluster.silent = vec![silent];
    let id = cluster.begin(asked, crate::cluster::keys(REDIS, KeysStart::Beginning, COUNT));
    cluster.deliver();
    let outcome = cluster.outcome(id);
    assert!(outcome.is_none(), "a summary was made: {outcome:?}");
    // If the silent replica is asked first, the busy one counts as slow by the time that it is needed.
    cluster.run_for_ms(400);
    let outcome = cluster.outcome(id);
    assert!(
        matches!(&outcome, Some(Outcome::Keys(page)) if page.counted == 50),
        "{outcome:?}"
    );
}

#[test]
fn a_node_with_a_slow_disk_leaves_the_count_to_its_peers() {
    let mut cluster = quiet_cluster(3, 1);
    plant_strings(&mut cluster, 50);
    let asked = cluster.names[0];
    let health = StoreHealth {
        slow: true,
        ..StoreHealth::default()
    };
    cluster.step(asked, Input::StoreHealth(health));
    let count = scan(&mut cluster, REDIS, COUNT, Options::default());
    assert_eq!((count.counted, count.answers), (50, 2));
}
