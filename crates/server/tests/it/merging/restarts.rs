//! One counter whose three nodes restart in turn, while a client increments it at each.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use serde_json::Value;

use super::data::using;
use crate::harness::{Cluster, Node, Reply, Resp, Settings, eventually, quick_disk};

const NODES: usize = 3;
const WAIT: Duration = Duration::from_secs(120);

/// A node that has crashed begins a new share, so the record would grow without end if old shares were not folded.
#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn a_counter_stays_small_while_its_nodes_are_killed() {
    let sizes = sizes_through_restarts(60, Node::kill);
    // Without folds the record would gain about 80 bytes for every three kills, and end with 1,700.
    assert!(sizes.iter().all(|bytes| *bytes < 1_200), "{sizes:?}");
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn a_counter_gets_no_new_shares_while_its_nodes_stop_cleanly() {
    let sizes = sizes_through_restarts(12, Node::stop);
    assert!(sizes.iter().all(|bytes| *bytes < 160), "{sizes:?}");
}

#[derive(Default)]
struct Load {
    /// By node.
    acknowledged: [AtomicU64; NODES],
    sent: AtomicU64,
    is_over: AtomicBool,
}

/// Returns the size of the largest replica after each restart. In the end all replicas must agree on a possible total.
fn sizes_through_restarts(restarts: usize, end: fn(&mut Node)) -> Vec<u64> {
    let mut cluster = Cluster::start(&Settings {
        top: "partitions = 8",
        buckets: &[("votes", r#"{"conflict":"merge"}"#)],
        below: quick_disk(),
        ..Settings::default()
    });
    let load = Arc::new(Load::default());
    let clients = Vec::from_iter((0..NODES).map(|node| {
        // A client also ends when a panic drops the load.
        let load = Arc::downgrade(&load);
        let address = cluster[node].resp_address();
        std::thread::spawn(move || {
            while load.upgrade().is_some_and(|load| load.increment(node, &address)) {
                std::thread::sleep(Duration::from_millis(20));
            }
        })
    }));
    let mut sizes = Vec::new();
    for node in (0..NODES).cycle().take(restarts) {
        end(&mut cluster[node]);
        cluster[node].start();
        cluster[node].await_ready();
        let goal = load.acknowledged[node].load(Relaxed) + 10;
        eventually("the node takes increments", WAIT, || {
            load.acknowledged[node].load(Relaxed) >= goal
        });
        let stored = of_replicas(&cluster[node], "stored_bytes");
        sizes.push(stored.iter().filter_map(Value::as_u64).max().expect("a replica"));
    }
    load.is_over.store(true, Relaxed);
    clients.into_iter().for_each(|client| client.join().expect("no panic"));

    eventually("the replicas agree", WAIT, || {
        let sums = of_replicas(&cluster[0], "checksum");
        sums.len() == NODES && sums.iter().all(|sum| !sum.is_null() && *sum == sums[0])
    });
    let total = using(&cluster[0], "votes").call("GET counter").text();
    let acknowledged: u64 = load.acknowledged.iter().map(|count| count.load(Relaxed)).sum();
    let possible = acknowledged..=load.sent.load(Relaxed);
    println!("a total of {total} in {possible:?}, and sizes of {sizes:?}");
    assert!(possible.contains(&total.parse().expect("a number")));
    sizes
}

impl Load {
    /// Sends an increment, unless the node is down. False once the load is over.
    fn increment(&self, node: usize, address: &str) -> bool {
        if let Ok(mut client) = Resp::connect(address)
            && client.try_call(&[b"TORC.USE", b"votes"]).ok() == Some(Reply::ok())
        {
            self.sent.fetch_add(1, Relaxed);
            if let Ok(Reply::Integer(_)) = client.try_call(&[b"INCR", b"counter"]) {
                self.acknowledged[node].fetch_add(1, Relaxed);
            }
        }
        !self.is_over.load(Relaxed)
    }
}

/// One field of the counter's record at each replica; null where a replica is silent.
fn of_replicas(node: &Node, field: &str) -> Vec<Value> {
    let inspected = node.json("/v1/inspect/votes/counter");
    let replicas = inspected["homes"].as_array().expect("replicas");
    replicas
        .iter()
        .map(|replica| replica["record"][field].clone())
        .collect()
}
