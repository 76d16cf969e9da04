//! Far more requests than can be served, and one replica whose syncs stall: each is done, or refused with nothing
//! applied; memory stays bounded, and afterwards nobody is refused. How much is done meanwhile is judged where time is
//! simulated (`core/tests/it/overload.rs`): here it would depend on what else the machine does.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use crate::harness::{Cluster, Http, eventually};

/// Requests that a node runs at a time.
const RUNNING_MAX: u32 = 3;
const SYNC_MS: u32 = 50;
const STALL_MS: u32 = 500;
/// Connections to each node that it can serve.
const FEW: usize = 2;
/// Connections to each node for an overload: each waits its turn while the others ask.
const MANY: usize = 96;
/// A node may grow by this much under overload.
const GROWTH_BYTES_MAX: u64 = 64 << 20;

/// What became of requests.
#[derive(Debug, Default)]
struct Endings {
    done: AtomicU64,
    busy: AtomicU64,
}

fn resident_bytes(cluster: &Cluster) -> Vec<u64> {
    let of = |pid: u32| {
        let status = std::fs::read_to_string(format!("/proc/{pid}/status")).expect("a process of ours");
        let line = status
            .lines()
            .find_map(|line| line.strip_prefix("VmHWM:"))
            .expect("VmHWM");
        line.trim().trim_end_matches(" kB").parse::<u64>().expect("kilobytes") << 10
    };
    cluster.nodes.iter().map(|node| of(node.pid())).collect()
}

/// One connection asks as fast as it is answered: seven puts to three gets.
fn ask(address: &str, number: usize, requests: usize, tally: &Endings) {
    let mut http = Http::connect(address).expect("the node takes clients");
    for at in 0..requests {
        // Whoever begins is served, however busy this machine is.
        let key = format!("/v1/kv/redis/{number}-{}?timeout_ms=60000", at / 10);
        let answer = if at % 10 < 7 {
            // The slow node forwards its writes. With an id the next replica takes one whose primary replica is
            // starved.
            let id = at.to_string();
            http.send("PUT", &key, &[("torc-request-id", &id)], &[b'v'; 200])
        } else {
            http.send("GET", &key, &[], b"")
        };
        let answer = answer.expect("an answer");
        match answer.status {
            200 | 204 | 404 => {
                tally.done.fetch_add(1, Relaxed);
            }
            429 => {
                assert!(answer.header("retry-after").is_some(), "{answer:?}");
                assert_eq!(answer.json()["outcome"], "not_applied");
                tally.busy.fetch_add(1, Relaxed);
            }
            _ => panic!("neither done nor refused: {}", answer.text()),
        }
    }
}

/// Asks every node from so many connections at once, so many times each; how many were done, and how many refused.
fn load(cluster: &Cluster, connections: usize, requests: usize) -> (u64, u64) {
    let tally = Endings::default();
    std::thread::scope(|scope| {
        for (at, node) in cluster.nodes.iter().enumerate() {
            for connection in 0..connections {
                let address = node.http_address();
                let tally = &tally;
                scope.spawn(move || ask(&address, at * 1_000 + connection, requests, tally));
            }
        }
    });
    (tally.done.into_inner(), tally.busy.into_inner())
}

fn faults(sync_ms: u32) -> String {
    format!(r#"{{"running_max":{RUNNING_MAX},"fsync":"slow","fsync_ms":{sync_ms}}}"#)
}

fn shed(cluster: &Cluster) -> u64 {
    let of = |node: &crate::harness::Node| node.json("/v1/status")["queues"]["shed"].as_u64().expect("a number");
    cluster.nodes.iter().map(of).sum()
}

#[test]
#[ignore = "needs Linux, and an optimised build: cargo xtask ci optimised-tests"]
fn under_overload_each_request_is_done_or_refused_and_afterwards_all_are_done() {
    let cluster = Cluster::of_three();
    cluster.nodes.iter().for_each(|node| node.faults(&faults(SYNC_MS)));
    cluster[2].faults(&faults(STALL_MS));
    let before = resident_bytes(&cluster);
    let (done, busy) = load(&cluster, MANY, 10);
    println!("{done} done, {busy} refused");
    assert!(done > 0 && busy > 0, "{done} done, {busy} refused");
    assert!(shed(&cluster) >= busy, "a refusal that is not counted");
    let after = resident_bytes(&cluster);
    let grown: Vec<u64> = after
        .iter()
        .zip(&before)
        .map(|(after, before)| after - before)
        .collect();
    assert!(grown.iter().all(|grown| *grown < GROWTH_BYTES_MAX), "{grown:?}");

    cluster.nodes.iter().for_each(|node| node.faults(&faults(SYNC_MS)));
    eventually("nobody is refused any more", Duration::from_secs(60), || {
        load(&cluster, FEW, 10).1 == 0
    });
}
