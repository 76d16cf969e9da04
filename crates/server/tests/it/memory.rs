//! The process stays within `memory_max` and 150 MiB: with more data than that, and with a disk that is slower than its
//! clients.

use std::sync::LazyLock;
use std::time::Duration;

use torc_core::base::random::Random;

use crate::harness::{Cluster, Http, Node, Reply, Settings, eventually};

const MEMORY_MAX: usize = 32 << 20;
const PROMISED_BYTES: usize = MEMORY_MAX + (150 << 20);
const VALUE_BYTES: usize = 8_000;
const VALUES: usize = 5 * MEMORY_MAX / VALUE_BYTES;
const CLIENTS: usize = 8;

/// A piece of noise. It does not compress: what is on disk is as large as what was written.
fn value(at: usize) -> &'static [u8] {
    /// A prime, so no two values begin at the same byte.
    const STARTS: usize = 4_194_301;
    static NOISE: LazyLock<Vec<[u8; 8]>> = LazyLock::new(|| {
        let mut random = Random::new(1);
        (0..=(STARTS + VALUE_BYTES) / 8)
            .map(|_| random.next_u64().to_le_bytes())
            .collect()
    });
    &NOISE.as_flattened()[at * VALUE_BYTES % STARTS..][..VALUE_BYTES]
}

/// A figure of `/proc/PID/status`.
fn status_bytes(pid: u32, field: &str) -> usize {
    let text = std::fs::read_to_string(format!("/proc/{pid}/status")).expect("a child of ours");
    let line = text.lines().find_map(|line| line.strip_prefix(field)).expect(field);
    line.trim().trim_end_matches(" kB").parse::<usize>().expect("a number") * 1_024
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn data_five_times_the_memory_budget_is_all_there_also_after_a_restart() {
    let mut cluster = Cluster::start(&Settings {
        nodes: 1,
        top: "memory_max = \"32MiB\"",
        buckets: &[("loose", r#"{"durability":"buffered"}"#)],
        ..Settings::default()
    });
    let address = cluster[0].http_address();
    let each = |work: &(dyn Fn(&mut Http, usize) + Sync)| {
        std::thread::scope(|scope| {
            for part in 0..CLIENTS {
                let address = &address;
                scope.spawn(move || {
                    let mut http = Http::connect(address).expect("the node takes clients");
                    (part..VALUES).step_by(CLIENTS).for_each(|at| work(&mut http, at));
                });
            }
        });
    };
    each(&|http, at| {
        let answer = http.send("PUT", &format!("/v1/kv/loose/k{at}"), &[], value(at));
        answer.expect("an answer").expect(204);
    });
    let check = |http: &mut Http, at: usize| {
        let answer = http.send("GET", &format!("/v1/kv/loose/k{at}"), &[], b"");
        assert!(
            answer.expect("an answer").expect(200).body == value(at),
            "k{at} came back otherwise"
        );
    };
    each(&check);
    let resident = status_bytes(cluster[0].pid(), "RssAnon:");
    println!(
        "{} MiB written, {} MiB resident",
        (VALUES * VALUE_BYTES) >> 20,
        resident >> 20
    );
    // The budget is for records; the program, its connections and the store's own tables come on top of it.
    assert!(
        resident < 3 * MEMORY_MAX + (64 << 20),
        "{} MiB resident",
        resident >> 20
    );
    cluster.stop_all();
    cluster.start_all();
    each(&check);
}

const KEYS: usize = 20;
const LONG_BYTES: usize = 500_000;
/// Together they have more than the process may take.
const LONG_VALUES: usize = 480;

/// One node syncs in three seconds while few keys are overwritten through another. No client notices.
fn overwrite_beside_a_slow_disk(fast: &Node, slow: &Node, bucket: &str) {
    let long = |at: usize| value(at).repeat(LONG_BYTES / VALUE_BYTES);
    slow.faults(r#"{"fsync":"slow","fsync_ms":3000}"#);
    let mut http = fast.http();
    for at in 0..LONG_VALUES {
        let target = format!("/v1/kv/{bucket}/k{}?timeout_ms=60000", at % KEYS);
        let answer = http.send("PUT", &target, &[], &long(at));
        answer.expect("an answer").expect(204);
    }
    let peak = status_bytes(slow.pid(), "VmHWM:");
    assert!(peak <= PROMISED_BYTES, "the slow node took {} MiB", peak >> 20);
    slow.faults("{}");
}

fn three_small_nodes() -> Cluster {
    Cluster::of(3, "memory_max = \"32MiB\"")
}

/// It took every write that it was sent, and kept them all in memory until its disk had them.
#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn a_slow_replica_falls_behind_within_its_memory_and_catches_up() {
    let cluster = three_small_nodes();
    overwrite_beside_a_slow_disk(&cluster[0], &cluster[2], "redis");
    assert!(cluster[2].get("/metrics").metric("torc_merges_refused_total") > 0.0);
    eventually("all replicas hold the same", Duration::from_secs(90), || {
        (0..KEYS).all(|key| {
            let shown = cluster[0].json(&format!("/v1/inspect/redis/k{key}"));
            let checksum = |replica: usize| shown["homes"][replica]["record"]["checksum"].as_str();
            checksum(0).is_some() && checksum(0) == checksum(1) && checksum(1) == checksum(2)
        })
    });
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn a_slow_follower_falls_behind_within_its_memory_and_catches_up() {
    let cluster = three_small_nodes();
    let group = |node: &Node| node.json("/v1/status")["groups"][0].take();
    cluster[0]
        .ask("PUT", "/v1/kv/strong/first?timeout_ms=60000", &[], b"v")
        .expect(204);
    eventually("all members are whole", Duration::from_secs(40), || {
        let committed = |node: &Node| group(node)["copy"]["committed"].as_u64();
        cluster
            .nodes
            .iter()
            .all(|node| committed(node) > Some(0) && node.get("/readyz").status == 200)
    });
    let name = group(&cluster[0])["leader"].take();
    let leader = cluster
        .nodes
        .iter()
        .position(|node| name == node.name)
        .expect("a leader");
    let fast = &cluster[leader];
    let slow = &cluster[(leader + 1) % 3];
    overwrite_beside_a_slow_disk(fast, slow, "strong");
    let committed = group(fast)["copy"]["committed"].as_u64().expect("a number");
    eventually("the follower has stored all", Duration::from_secs(90), || {
        group(slow)["copy"]["stored"].as_u64() >= Some(committed) && slow.get("/readyz").status == 200
    });
}

/// A read that found no other under way began without a memory budget, so each client got its long answers.
#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn many_clients_that_read_no_answers_hold_no_more_than_is_promised() {
    leave_long_answers_unread("memory_max = \"32MiB\"");
}

/// Answers did not count on their way to the clients' thread, and gigabytes piled up there.
#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn nor_do_they_on_another_thread_than_the_core() {
    leave_long_answers_unread("memory_max = \"32MiB\"\nshards = 2");
}

fn leave_long_answers_unread(top: &'static str) {
    let cluster = Cluster::of(1, top);
    let node = &cluster[0];
    let long = value(0).repeat(125);
    let mut gets = Vec::new();
    for key in 0..30 {
        node.ask("PUT", &format!("/v1/kv/redis/k{key}"), &[], &long).expect(204);
        gets.extend(format!("GET k{key}\r\n").bytes());
    }
    let mut clients: Vec<_> = (0..200).map(|_| node.resp()).collect();
    for client in &mut clients {
        client.send_raw(&gets).expect("a pipeline is taken");
    }
    eventually("reads find no memory", Duration::from_secs(60), || {
        let metrics = metrics_without_a_long_wait(node);
        let mut shed = metrics.lines().filter(|line| line.starts_with("torc_shed_total"));
        shed.any(|line| line.rsplit(' ').next().and_then(|count| count.parse().ok()) > Some(1_000.0))
    });
    let peak = status_bytes(node.pid(), "VmHWM:");
    println!("{} MiB at the peak", peak >> 20);
    assert!(peak <= PROMISED_BYTES, "the node took {} MiB", peak >> 20);
}

/// Each replica reads the whole hash for each command.
#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn pipelines_that_read_long_hashes_hold_up_no_replica() {
    let cluster = three_small_nodes();
    let long = value(0).repeat(125);
    let mut writer = cluster[0].resp();
    let mut reads = Vec::new();
    for key in 0..30 {
        let key = format!("k{key}");
        let added = writer.try_call(&[b"HSET", key.as_bytes(), b"f", &long]);
        assert_eq!(added.expect("an answer"), Reply::Integer(1));
        reads.extend(format!("HGETALL {key}\r\n").bytes());
    }
    let mut clients: Vec<_> = (0..200).map(|_| cluster[0].resp()).collect();
    for client in &mut clients {
        client.send_raw(&reads).expect("a pipeline is taken");
    }
    for _ in 0..20 {
        for node in &cluster.nodes {
            metrics_without_a_long_wait(node);
            let peak = status_bytes(node.pid(), "VmHWM:");
            assert!(peak <= PROMISED_BYTES, "{} took {} MiB", node.name, peak >> 20);
        }
        std::thread::sleep(Duration::from_millis(250));
    }
}

/// Fails if the node's thread works for seconds before it answers. CPU time counts, since a busy machine stretches the
/// wall time.
fn metrics_without_a_long_wait(node: &Node) -> String {
    let before_us = node.thread_us();
    let metrics = node.get("/metrics").text();
    let waited_ms = (node.thread_us() - before_us) / 1_000;
    assert!(
        waited_ms < 2_000,
        "{} worked for {waited_ms} ms before it answered",
        node.name
    );
    metrics
}
