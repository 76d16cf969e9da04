//! `TTL`, `TYPE` and `EXISTS` read no long value from the disk, and leave nothing in a cache that a `GET` would take
//! for one.

use std::time::Duration;

use torc_core::base::random::Random;

use crate::harness::{Cluster, Reply, Resp, command, eventually};

const KEYS: usize = 100;
/// The read-ahead of pipelines takes values of this length too.
const VALUE_BYTES: usize = 12_000;
const BUCKETS: [&str; 3] = ["redis", "strong", "default"];

fn key(number: usize) -> Vec<u8> {
    format!("k{number}").into_bytes()
}

fn value(number: usize) -> Vec<u8> {
    let mut random = Random::new(number as u64);
    Vec::from_iter((0..VALUE_BYTES / 8).flat_map(|_| random.next_u64().to_le_bytes()))
}

/// Four nodes with the values in value files, and in no cache.
fn restarted() -> Cluster {
    let mut cluster = Cluster::of(4, "memory_max = \"32MiB\"");
    for bucket in BUCKETS {
        let mut client = cluster[0].resp_in(bucket);
        (0..KEYS).for_each(|number| client.insist(&[b"SET", &key(number), &value(number)]));
    }
    let flushes = |node: usize| cluster[node].get("/metrics").metric("torc_store_flushes_total");
    // The first segment of the log has all values, and is flushed once it is full.
    let mut filler = cluster[0].resp_in("redis");
    eventually("the values are flushed", Duration::from_secs(120), || {
        for number in 0..8 {
            filler.insist(&[b"SET", &key(KEYS + number), &[0; 500_000]]);
        }
        (0..4).all(|node| flushes(node) >= 1.0)
    });
    cluster.stop_all();
    cluster.start_all();
    for work in ["anti_entropy", "scrub", "reaping"] {
        cluster[0].admin(work, r#"{"paused":true}"#);
    }
    cluster[0].resp_in("strong").insist(&[b"GET", b"none"]);
    eventually("the upkeep after the start is over", Duration::from_secs(60), || {
        let before = read_bytes(&cluster);
        std::thread::sleep(Duration::from_secs(2));
        read_bytes(&cluster) - before < 4 * VALUE_BYTES
    });
    cluster
}

/// What all nodes have read from files.
fn read_bytes(cluster: &Cluster) -> usize {
    let of_node = |node: usize| {
        let counts = std::fs::read_to_string(format!("/proc/{}/io", cluster[node].pid())).expect("it runs");
        let bytes = counts.lines().find_map(|line| line.strip_prefix("rchar: "));
        bytes.expect("Linux counts reads").parse::<usize>().expect("a number")
    };
    (0..4).map(of_node).sum()
}

/// Sends a command for each key in one pipeline.
fn replies(client: &mut Resp, name: &str) -> Vec<Reply> {
    let pipeline = Vec::from_iter((0..KEYS).flat_map(|number| command(&[name.as_bytes(), &key(number)])));
    client.send_raw(&pipeline).expect("a pipeline is taken");
    Vec::from_iter((0..KEYS).map(|_| client.reply().expect("a reply")))
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn type_and_expiry_are_told_without_reading_the_value() {
    let cluster = restarted();
    let bytes_for_each_key = BUCKETS.map(|bucket| {
        let mut client = cluster[0].resp_in(bucket);
        let before = read_bytes(&cluster);
        assert_eq!(replies(&mut client, "EXISTS"), vec![Reply::Integer(1); KEYS]);
        assert!(
            replies(&mut client, "TYPE")
                .iter()
                .all(|reply| reply.text() == "string")
        );
        // A bucket with siblings has no `TTL`.
        if bucket != "default" {
            assert_eq!(replies(&mut client, "TTL"), vec![Reply::Integer(-1); KEYS]);
        }
        assert_eq!(client.call("EXISTS k1 k2 none"), Reply::Integer(2));
        let bytes = read_bytes(&cluster) - before;
        assert!(replies(&mut client, "GET") == Vec::from_iter((0..KEYS).map(value).map(Reply::Bulk)));
        bytes / KEYS
    });
    assert!(
        bytes_for_each_key.iter().all(|bytes| *bytes < VALUE_BYTES / 3),
        "{BUCKETS:?}: {bytes_for_each_key:?}"
    );
}
