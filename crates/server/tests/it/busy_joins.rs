//! A join beside clients that ask for more than the cluster admits.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde_json::Value;
use torc_core::site::background::TRANSFERS_FLOOR;

use crate::harness::{Cluster, Node, Settings, command, eventually};

const WAIT: Duration = Duration::from_secs(120);
const KEYS: usize = 1_500;
const CLIENTS_PER_NODE: usize = 4;

/// Clients that write without a pause until this is dropped. Each node admits one request at a time, so they queue.
struct Writers(Arc<AtomicBool>);

impl Writers {
    fn start(nodes: &[Node]) -> Self {
        let is_over = Arc::new(AtomicBool::new(false));
        for node in nodes {
            node.faults(r#"{"running_max":1,"fsync":"slow","fsync_ms":10}"#);
            for client in 0..CLIENTS_PER_NODE {
                let (mut resp, is_over) = (node.resp(), Arc::clone(&is_over));
                let set = command(&[b"SET", format!("{}-{client}", node.name).as_bytes(), b"v"]);
                std::thread::spawn(move || {
                    while !is_over.load(Ordering::Relaxed) && resp.send_raw(&set).is_ok() && resp.reply().is_ok() {}
                });
            }
        }
        Self(is_over)
    }
}

impl Drop for Writers {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

fn transfers(node: &Node) -> Value {
    let status = node.json("/v1/status");
    let mut works = status["background"].as_array().expect("kinds of work").iter();
    works
        .find(|work| work["work"] == "transfers")
        .expect("transfers")
        .clone()
}

#[test]
fn under_a_saturating_load_a_join_ends_and_the_status_says_when() {
    let mut cluster = Cluster::start(&Settings {
        top: "partitions = 4\ncapacity = 1000",
        ..Settings::default()
    });
    let (mut resp, value) = (cluster[0].resp(), [b'v'; 1_000]);
    let keys = Vec::from_iter((0..KEYS).map(|key| key.to_string()));
    for keys in keys.chunks(50) {
        let pairs = keys.iter().flat_map(|key| [key.as_bytes(), &value]);
        resp.insist(&Vec::from_iter([&b"MSET"[..]].into_iter().chain(pairs)));
    }
    // With so little capacity the node gets no partition yet, so it can be slowed down until the status was read.
    cluster.add().variables.push(("TORC_CAPACITY", "1".into()));
    cluster[3].start();
    cluster[3].await_ready();
    cluster[3].admin("transfers", r#"{"bytes_per_second":60000}"#);
    let _writers = Writers::start(&cluster.nodes[..3]);
    let are_saturated = || (0..3).all(|at| transfers(&cluster[at])["bytes_per_second"] == TRANSFERS_FLOOR);
    eventually("the clients leave only the floor", WAIT, are_saturated);

    eventually("the node gets its capacity", WAIT, || {
        let change = br#"{"capacity":{"n4":1000}}"#;
        cluster[0].ask("POST", "/v1/cluster/changes", &[], change).status == 200
    });
    eventually("the status gives a time left", WAIT, || {
        transfers(&cluster[3])["eta_seconds"].is_u64()
    });
    cluster[3].admin("transfers", r#"{"bytes_per_second":1000000000}"#);
    eventually("the join ends", WAIT, || {
        let has_moves = |field| cluster[3].members(field).iter().any(|count| *count != 0);
        !has_moves("to_take") && !has_moves("to_clear")
    });
    eventually("the clients still leave only the floor", WAIT, are_saturated);
}
