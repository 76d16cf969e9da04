//! Measures what each kind of heavy neighbour does to a light client of every protocol, on three nodes:
//! `cargo test --release -p torc --test it -- --ignored --nocapture heavy_neighbours`.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::{create_table, run};
use crate::dynamodb::{call, of_item};
use crate::etcd::{self, ETCD, Gateway, all_at, putting};
use crate::harness::{Cluster, Node, Reply, Resp, command, resident_kib};
use crate::memcached::talk;

const RUN_TIME: Duration = Duration::from_secs(8);
const PAUSE: Duration = Duration::from_millis(5);

/// One round of a neighbour's work. It takes the number of its connection, and returns how many requests were served.
type Round = fn(&Node, usize) -> usize;

/// Each neighbour, with its number of connections.
const NEIGHBOURS: [(&str, usize, Round); 7] = [
    ("none", 0, |_, _| 0),
    ("pipelines of `SET`, available", 8, |node, _| {
        pipeline(node, "heavy", 2_000, 100)
    }),
    ("pipelines of `SET`, consistent", 8, |node, _| {
        pipeline(node, "strict", 2_000, 100)
    }),
    ("`SET`s of 500 KB", 8, |node, _| pipeline(node, "heavy", 10, 500_000)),
    ("`MULTI` of 300,000 `SET`s", 1, transaction),
    ("`Scan` in 16 segments", 16, scan),
    ("20 etcd watchers that don't read", 1, stall_watchers),
];

fn pipeline(node: &Node, bucket: &str, count: usize, value_bytes: usize) -> usize {
    let mut client = node.resp();
    client.call(&format!("TORC.USE {bucket}"));
    set_all(&mut client, 0..count, value_bytes)
}

fn transaction(node: &Node, _: usize) -> usize {
    let mut client = node.resp();
    client.call("TORC.USE strict");
    client.call("MULTI");
    for first in (0..300_000).step_by(2_000) {
        set_all(&mut client, first..first + 2_000, 50);
    }
    matches!(client.call("EXEC"), Reply::Array(_)).into()
}

fn set_all(client: &mut Resp, keys: Range<usize>, value_bytes: usize) -> usize {
    let value = vec![b'x'; value_bytes];
    let sets = Vec::from_iter(keys.map(|key| command(&[b"SET", key.to_string().as_bytes(), &value])));
    client.send_raw(&sets.concat()).expect("sent");
    sets.iter()
        .filter(|_set| client.reply().is_ok_and(|reply| reply == Reply::ok()))
        .count()
}

fn scan(node: &Node, segment: usize) -> usize {
    let mut request = json!({"TableName": "Events", "TotalSegments": 16, "Segment": segment});
    request["FilterExpression"] = "attribute_exists(flagged)".into();
    (call(node, "Scan", &request).status == 200).into()
}

fn stall_watchers(node: &Node, _: usize) -> usize {
    let _watchers = Vec::from_iter((0..20).map(|_| Gateway::at(node, "copy").watch(0)));
    let mut writer = Gateway::at(node, "copy");
    let put = putting("k", &"x".repeat(100_000));
    (0..300).filter(|_round| writer.post("kv/put", &put).0 == 200).count()
}

fn terms(cluster: &Cluster) -> Vec<Value> {
    cluster[0]
        .groups()
        .iter()
        .map(|group| group["copy"]["term"].clone())
        .collect()
}

/// Asks by each protocol in turn. Returns the sorted waits, in microseconds of the busiest thread, and the errors.
fn light_client(cluster: &Cluster) -> (Vec<u64>, usize) {
    let node = &cluster[0];
    let mut redis = node.database(1);
    let mut http = node.http();
    let mut gateway = Gateway::at(node, "k8s");
    let mut requests: [&mut dyn FnMut() -> bool; 5] = [
        &mut || matches!(redis.call("INCR n"), Reply::Integer(_)),
        &mut || {
            http.send("PUT", "/v1/kv/redis/k", &[], b"v")
                .is_ok_and(|answer| answer.status < 300)
        },
        &mut || talk(node, "get k|").is_ok_and(|answer| answer.ends_with("END|")),
        &mut || call(node, "GetItem", &of_item(json!({}))).status == 200,
        &mut || gateway.post("kv/range", &all_at(0)).0 == 200,
    ];
    let mut waits = Vec::new();
    let mut errors = 0;
    let began = Instant::now();
    while began.elapsed() < RUN_TIME {
        for request in &mut requests {
            let before = Vec::from_iter(cluster.nodes.iter().map(Node::thread_us));
            errors += usize::from(!request());
            waits.extend(
                cluster
                    .nodes
                    .iter()
                    .zip(before)
                    .map(|(node, before)| node.thread_us() - before)
                    .max(),
            );
        }
        std::thread::sleep(PAUSE);
    }
    waits.sort_unstable();
    (waits, errors)
}

fn prepared() -> Cluster {
    let mut cluster = etcd::of_nodes(3);
    cluster.make_bucket("copy", ETCD);
    run(&cluster, "bucket create heavy --conflict lww");
    run(&cluster, "bucket create strict --mode consistent");
    run(&cluster, "bucket create cache --mode consistent");
    cluster.stop_all();
    cluster
        .nodes
        .iter()
        .for_each(|node| node.set("memcached.bucket", "\"cache\""));
    cluster.nodes.iter().for_each(|node| node.set("memory_max", "\"1GiB\""));
    cluster.start_all();
    ["Orders", "Events"]
        .into_iter()
        .for_each(|name| create_table(&cluster[0], name));
    for ids in Vec::from_iter(0..50_000).chunks(100) {
        let item = |id: &u32| json!({"id": {"S": id.to_string()}, "text": {"S": "x".repeat(200)}});
        let put = |id| json!({"Put": {"TableName": "Events", "Item": item(id)}});
        let request = json!({"TransactItems": Vec::from_iter(ids.iter().map(put))});
        call(&cluster[0], "TransactWriteItems", &request).expect(200);
    }
    // The groups are founded by their first requests, and then balance their leaders.
    NEIGHBOURS[2].2(&cluster[0], 0);
    Gateway::at(&cluster[0], "copy").put("k", "v");
    light_client(&cluster);
    light_client(&cluster);
    cluster
}

#[test]
#[ignore = "no test: a measurement"]
fn heavy_neighbours() {
    let cluster = prepared();
    println!("| neighbour | its requests | light requests | errors | p99, ms | longest, ms | elections | MiB |");
    println!("|---|--:|--:|--:|--:|--:|--:|--:|");
    for (name, connections, round) in NEIGHBOURS {
        let before = terms(&cluster);
        let is_over = AtomicBool::new(false);
        let served = &AtomicUsize::new(0);
        let (waits, errors, kib) = std::thread::scope(|scope| {
            let is_over = &is_over;
            let node = &cluster[0];
            for number in 0..connections {
                scope.spawn(move || {
                    while !is_over.load(Ordering::Relaxed) {
                        served.fetch_add(round(node, number), Ordering::Relaxed);
                    }
                });
            }
            let (waits, errors) = light_client(&cluster);
            let kib = cluster.nodes.iter().map(|node| resident_kib(node.pid())).max();
            is_over.store(true, Ordering::Relaxed);
            (waits, errors, kib)
        });
        let elections = terms(&cluster)
            .iter()
            .zip(&before)
            .filter(|(now, before)| now != before)
            .count();
        let [p99, longest] = [waits.len() * 99 / 100, waits.len() - 1].map(|at| waits[at] / 1_000);
        let mib = kib.unwrap_or(0) >> 10;
        println!(
            "| {name} | {served:?} | {} | {errors} | {p99} | {longest} | {elections} | {mib} |",
            waits.len()
        );
    }
}
