//! Counting at `local_quorum` in two data centres, 80 ms apart, with three replicas in each. While the link between
//! them is cut no request may fail, and afterwards every replica must hold the exact totals.
//!
//! An update does fail, with `UNKNOWN`, if the local replica that runs it gets no processor for 300 ms.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use torc_testkit::wan::{Link, Wan};

use super::data::using;
use crate::harness::{Cluster, Node, Reply, Resp, Settings, done, eventually, quick_disk, torc};

const NODES: usize = 6;
const ROUND_TRIP: Duration = Duration::from_millis(80);
pub const BUCKET: &str = "votes";
/// The keys of each kind that all clients share: enough for each data centre to have the primary replica of some.
const KEYS: u64 = 16;
/// The time between two turns of a client, each of which has nine requests.
const PAUSE: Duration = Duration::from_millis(100);
const WAIT: Duration = Duration::from_secs(120);
const FIVE_MINUTES: Duration = Duration::from_secs(5 * 60);

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn an_increment_at_local_quorum_is_answered_while_nothing_crosses_the_link() {
    let (cluster, wan) = start();
    let keys = Vec::from_iter((0..KEYS).map(|number| format!("counter-{number}")));
    assert_primaries_on_both_sides(&cluster, BUCKET, &keys);
    let mut clients = Vec::from_iter(cluster.nodes.iter().map(connect));

    // No node knows yet that the link is gone, so one that relied on the other side would ask it in vain.
    wan.set(Link::Held);
    for key in &keys {
        for (at, client) in clients.iter_mut().enumerate() {
            let local_total = (at % (NODES / 2) + 1) as i64;
            assert_eq!(client.call(&format!("INCR {key}")), Reply::Integer(local_total));
        }
    }
    assert_cut(&cluster[0]);

    wan.set(Link::Up);
    let counters = keys.into_iter().map(|key| (key, NODES as i64)).collect();
    let written = Written {
        counters,
        ..Written::default()
    };
    written.check(&cluster);
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn other_updates_at_local_quorum_are_answered_while_nothing_crosses_the_link() {
    let (cluster, wan) = start();
    make_bucket(&cluster, "plain", "lww");
    let keys = Vec::from_iter((0..KEYS).map(|number| format!("key-{number}")));
    let mut clients = [("plain", "HSET KEY field value"), (BUCKET, "SADD KEY member")].map(|(bucket, write)| {
        assert_primaries_on_both_sides(&cluster, bucket, &keys);
        (using(&cluster[0], bucket), write)
    });
    wan.set(Link::Held);
    for key in &keys {
        for (client, write) in &mut clients {
            for line in [*write, "EXPIRE KEY 3600", "DEL KEY"].map(|line| line.replace("KEY", key)) {
                assert_eq!(client.call(&line), Reply::Integer(1), "{line}");
            }
        }
    }
    assert_cut(&cluster[0]);
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn no_request_fails_while_the_link_is_a_black_hole() {
    count_through_a_cut(Link::Held, Duration::ZERO);
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn no_request_fails_while_the_link_resets_connections() {
    count_through_a_cut(Link::Reset, Duration::ZERO);
}

#[test]
#[ignore = "takes minutes: cargo xtask ci long-cut"]
fn no_request_fails_in_five_minutes_of_a_black_hole() {
    count_through_a_cut(Link::Held, FIVE_MINUTES);
}

#[test]
#[ignore = "takes minutes: cargo xtask ci long-cut"]
fn no_request_fails_in_five_minutes_of_resets() {
    count_through_a_cut(Link::Reset, FIVE_MINUTES);
}

/// A client at each node works before, during and after a cut. A short cut ends while the nodes still take the other
/// side for alive; a long one outlasts their connections, and gossip's verdict.
fn count_through_a_cut(cut: Link, time_min: Duration) {
    let (cluster, wan) = start();
    let load = Load::default();
    let mut written = Written::default();
    std::thread::scope(|scope| {
        let clients = Vec::from_iter(cluster.nodes.iter().map(|node| scope.spawn(|| load.work(node))));
        let ending = Ending(&load);
        load.await_turns();
        wan.set(cut);
        let cut_at = Instant::now();
        assert_cut(&cluster[0]);
        while cut_at.elapsed() < time_min && !load.is_over.load(Relaxed) {
            std::thread::sleep(PAUSE);
        }
        load.await_turns();
        wan.set(Link::Up);
        await_reunion(&cluster);
        load.await_turns();
        drop(ending);
        for client in clients {
            written.add(client.join().expect("no request fails"));
        }
    });
    println!("{} turns of nine requests", load.turns.load(Relaxed));
    written.check(&cluster);
}

fn start() -> (Cluster, Wan) {
    start_with(|_| {})
}

pub fn start_with(prepare: impl FnOnce(&Cluster)) -> (Cluster, Wan) {
    let mut cluster = Cluster::configure(&Settings {
        nodes: NODES as u16,
        top: "partitions = 16",
        // A node whose syncs are slow gives its writes to another replica.
        below: quick_disk(),
        ..Settings::default()
    });
    let base_ports = cluster.nodes.iter().map(|node| node.base_port).collect();
    let wan = Wan::start(base_ports, ROUND_TRIP).expect("ports of this test");
    for (at, node) in cluster.nodes.iter().enumerate() {
        let config = std::fs::read_to_string(&node.config).expect("readable");
        let rest = Vec::from_iter(config.lines().filter(|line| !line.starts_with("join")));
        std::fs::write(&node.config, wan.settings(at) + &rest.join("\n")).expect("writable");
    }
    prepare(&cluster);
    cluster.start_all();
    make_bucket(&cluster, BUCKET, "merge");
    (cluster, wan)
}

fn make_bucket(cluster: &Cluster, name: &str, conflict: &str) {
    let placement = json!({"east": 3, "west": 3});
    let settings = json!({"conflict": conflict, "placement": placement, "r": "local_quorum", "w": "local_quorum"});
    cluster.make_bucket(name, &settings.to_string());
    done(&torc(cluster, &["cluster", "wait", "--timeout", "60"]));
}

fn connect(node: &Node) -> Resp {
    using(node, BUCKET)
}

/// A read that needs both data centres.
fn read_across(node: &Node) -> Reply {
    let mut client = connect(node);
    assert_eq!(client.call("TORC.QUORUM each_quorum each_quorum"), Reply::ok());
    client.call("GET absent")
}

fn assert_primaries_on_both_sides(cluster: &Cluster, bucket: &str, keys: &[String]) {
    let primary = |key| cluster[0].json(&format!("/v1/ring?bucket={bucket}&key={key}"))["homes"][0].take();
    let primaries = Vec::from_iter(keys.iter().map(primary));
    let is_east = |name: &Value| cluster.nodes[..NODES / 2].iter().any(|node| *name == node.name);
    assert!(primaries.iter().any(is_east) && !primaries.iter().all(is_east));
}

fn assert_cut(node: &Node) {
    let reply = read_across(node);
    assert!(matches!(reply, Reply::Error(_)), "the link is not cut: {reply:?}");
}

fn await_reunion(cluster: &Cluster) {
    eventually("each node reaches the other side", WAIT, || {
        cluster.nodes.iter().all(|node| read_across(node) == Reply::Nil)
    });
}

#[derive(Default)]
struct Load {
    turns: AtomicU64,
    is_over: AtomicBool,
}

/// Ends the load when it is dropped, also by a panic.
struct Ending<'a>(&'a Load);

impl Drop for Ending<'_> {
    fn drop(&mut self) {
        self.0.is_over.store(true, Relaxed);
    }
}

impl Load {
    /// Panics at the first request that fails.
    fn work(&self, node: &Node) -> Written {
        let _ending = Ending(self);
        let mut client = connect(node);
        let mut written = Written::default();
        let name = &node.name;
        let mut call = |line: String| match client.call(&line) {
            Reply::Error(error) => panic!("{name} answers {line} with {error}"),
            reply => reply,
        };
        for turn in (0..).take_while(|_| !self.is_over.load(Relaxed)) {
            let [counter, hash, set] = ["counter", "hash", "set"].map(|kind| format!("{kind}-{}", turn % KEYS));
            call(format!("INCR {counter}"));
            assert_ne!(call(format!("GET {counter}")), Reply::Nil);
            *written.counters.entry(counter).or_default() += 1;
            call(format!("HINCRBY {hash} field 3"));
            *written.fields.entry(hash).or_default() += 3;

            let [kept, removed] = ["kept", "removed"].map(|fate| format!("{fate}-{name}-{turn}"));
            assert_eq!(call(format!("SADD {set} {kept} {removed}")), Reply::Integer(2));
            assert_eq!(call(format!("SREM {set} {removed}")), Reply::Integer(1));
            written.members.entry(set).or_default().extend([kept, removed]);

            let window = format!("window-{name}-{}", turn % KEYS);
            for line in [format!("INCR {window}"), format!("EXPIRE {window} 3600")] {
                assert_eq!(call(line), Reply::Integer(1));
            }
            assert_eq!(call(format!("DEL {window}")), Reply::Integer(1));
            assert_eq!(call(format!("GET {window}")), Reply::Nil);
            written.deleted.insert(window);
            self.turns.fetch_add(1, Relaxed);
            std::thread::sleep(PAUSE);
        }
        written
    }

    /// Waits for as many more turns as take each client through all keys.
    fn await_turns(&self) {
        let goal = self.turns.load(Relaxed) + KEYS * NODES as u64;
        eventually("the clients are served", WAIT, || {
            assert!(!self.is_over.load(Relaxed), "a client has failed");
            self.turns.load(Relaxed) >= goal
        });
    }
}

/// What was acknowledged, by key.
#[derive(Default)]
struct Written {
    counters: BTreeMap<String, i64>,
    /// The total of each hash's one field.
    fields: BTreeMap<String, i64>,
    /// All that were ever added. The name of each says whether it was kept.
    members: BTreeMap<String, BTreeSet<String>>,
    deleted: BTreeSet<String>,
}

impl Written {
    fn add(&mut self, other: Self) {
        for (own, others) in [(&mut self.counters, other.counters), (&mut self.fields, other.fields)] {
            for (key, total) in others {
                *own.entry(key).or_default() += total;
            }
        }
        for (set, members) in other.members {
            self.members.entry(set).or_default().extend(members);
        }
        self.deleted.extend(other.deleted);
    }

    /// The replicas are compared first, by inspections, because a read would repair them.
    fn check(&self, cluster: &Cluster) {
        self.await_equal_replicas(&cluster[0]);
        for node in &cluster.nodes {
            let mut client = connect(node);
            for (key, total) in &self.counters {
                assert_eq!(client.call(&format!("GET {key}")).text(), total.to_string(), "{key}");
            }
            for (key, total) in &self.fields {
                let read = client.call(&format!("HGET {key} field"));
                assert_eq!(read.text(), total.to_string(), "{key}");
            }
            for (key, members) in &self.members {
                let read = client.call(&format!("SMEMBERS {key}")).text();
                let kept = members.iter().map(String::as_str).filter(|it| it.starts_with("kept"));
                assert_eq!(BTreeSet::from_iter(read.split(' ')), kept.collect(), "{key}");
            }
            for key in &self.deleted {
                assert_eq!(client.call(&format!("GET {key}")), Reply::Nil, "{key}");
            }
        }
    }

    fn await_equal_replicas(&self, node: &Node) {
        let keys = self.counters.keys().chain(self.fields.keys());
        let mut records = Vec::from_iter(keys.chain(self.members.keys()).chain(&self.deleted).cloned());
        // The sort key of a field or member is its name after the byte 1.
        records.extend(self.fields.keys().map(|key| format!("{key}?sort=%01field")));
        for (key, members) in &self.members {
            records.extend(members.iter().map(|member| format!("{key}?sort=%01{member}")));
        }
        // An inspection takes a round trip, so many run at once.
        std::thread::scope(|scope| {
            for part in records.chunks(records.len().div_ceil(48)) {
                scope.spawn(move || part.iter().for_each(|record| await_equal(node, record)));
            }
        });
        println!("all replicas agree on {} records", records.len());
    }
}

fn await_equal(node: &Node, record: &str) {
    // Tombstone GC may have collected what was removed.
    let may_be_absent = record.contains("removed") || record.contains("window");
    let began = Instant::now();
    loop {
        let inspected = node.json(&format!("/v1/inspect/{BUCKET}/{record}"));
        let replicas = inspected["homes"].as_array().expect("replicas");
        let is_as_first = |replica: &Value| {
            (replica["state"] == "record" || may_be_absent && replica["state"] == "absent")
                && replica["record"]["checksum"] == replicas[0]["record"]["checksum"]
        };
        if replicas.len() == NODES && replicas.iter().all(is_as_first) {
            return;
        }
        assert!(began.elapsed() < WAIT, "the replicas differ: {inspected}");
        std::thread::sleep(PAUSE);
    }
}
