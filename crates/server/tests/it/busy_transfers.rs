//! Transfers beside clients that ask for more than the cluster admits.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde_json::Value;
use torc_core::site::background::TRANSFERS_FLOOR;

use crate::harness::{Cluster, Http, Node, command, done, eventually, torc};

const WAIT: Duration = Duration::from_secs(120);
const KEYS: usize = 1_500;
/// A ceiling that holds a transfer up until the status was read.
const SLOW: &str = r#"{"bytes_per_second":60000}"#;
const FAST: &str = r#"{"bytes_per_second":1000000000}"#;
/// The Redis databases of an available bucket, and of a consistent one.
const AVAILABLE: u8 = 0;
const CONSISTENT: u8 = 1;

/// Clients that write without a pause until this is dropped. Each node admits one request to an available
/// bucket at a time, so those queue.
struct Writers(Arc<AtomicBool>);

impl Writers {
    /// One client of each node writes to this database.
    fn start(nodes: &[Node], database: u8) -> Self {
        let is_over = Arc::new(AtomicBool::new(false));
        for node in nodes {
            node.faults(r#"{"running_max":1,"fsync":"slow","fsync_ms":10}"#);
            for (client, database) in [AVAILABLE, AVAILABLE, AVAILABLE, database].into_iter().enumerate() {
                let mut resp = node.database(database);
                let is_over = Arc::clone(&is_over);
                let set = command(&[b"SET", format!("{}-{client}", node.name).as_bytes(), b"v"]);
                std::thread::spawn(move || {
                    while !is_over.load(Ordering::Relaxed) && resp.send_raw(&set).is_ok() && resp.reply().is_ok() {}
                });
            }
        }
        let writers = Self(is_over);
        await_saturation(nodes);
        writers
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

fn await_saturation(nodes: &[Node]) {
    eventually("the clients leave only the floor", WAIT, || {
        (nodes.iter()).all(|node| transfers(node)["bytes_per_second"].as_u64() <= Some(TRANSFERS_FLOOR))
    });
}

fn await_time_left(nodes: &[Node]) {
    eventually("the status gives a time left", WAIT, || {
        nodes.iter().any(|node| transfers(node)["eta_seconds"].is_u64())
    });
}

/// Its keys expire in a day.
fn fill(node: &Node, database: u8, value_bytes: usize) {
    let mut resp = node.database(database);
    let value = vec![b'v'; value_bytes];
    let keys = Vec::from_iter((0..KEYS).map(|key| key.to_string()));
    for keys in keys.chunks(50) {
        let set = |key: &String| command(&[b"SET", key.as_bytes(), &value, b"EX", b"86400"]);
        eventually("the keys are written", WAIT, || {
            resp.send_raw(&Vec::from_iter(keys.iter().flat_map(set))).expect("sent");
            let replies = Vec::from_iter(keys.iter().map(|_| resp.reply().expect("a reply").text()));
            replies.iter().all(|reply| reply == "OK")
        });
    }
}

fn with_few_partitions(nodes: u16) -> Cluster {
    Cluster::of(nodes, "partitions = 4\ncapacity = 1000")
}

/// The last of three nodes comes back with an empty disk and a ceiling, while clients saturate the others.
fn wipe_a_node(database: u8) -> (Cluster, Writers) {
    let mut cluster = with_few_partitions(3);
    fill(&cluster[0], database, 1_000);
    done(&torc(&cluster, &["cluster", "wait", "--timeout", "60"]));
    cluster[2].stop();
    std::fs::remove_dir_all(&cluster[2].dir).expect("its directory");
    (0..2).for_each(|node| cluster[node].faults(r#"{"cut":["n3"]}"#));
    cluster[2].start();
    eventually("the node takes its ceiling", WAIT, || {
        let send = |mut http: Http| http.send("POST", "/v1/admin/transfers", &[], SLOW.as_bytes());
        let answer = Http::connect(&cluster[2].http_address()).and_then(send);
        answer.is_ok_and(|answer| answer.status == 200)
    });
    let writers = Writers::start(&cluster.nodes[..2], database);
    (cluster, writers)
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn under_a_saturating_load_a_join_ends_and_the_status_says_when() {
    let mut cluster = with_few_partitions(3);
    fill(&cluster[0], AVAILABLE, 1_000);
    // With so little capacity the node gets no partition yet, so it can be slowed down first.
    cluster.add().variables.push(("TORC_CAPACITY", "1".into()));
    cluster[3].start();
    cluster[3].await_ready();
    cluster[3].admin("transfers", SLOW);
    let _writers = Writers::start(&cluster.nodes[..3], AVAILABLE);
    eventually("the node gets its capacity", WAIT, || {
        let change = br#"{"capacity":{"n4":1000}}"#;
        cluster[0].ask("POST", "/v1/cluster/changes", &[], change).status == 200
    });
    await_time_left(&cluster.nodes[3..]);
    cluster[3].admin("transfers", FAST);
    eventually("the join ends", WAIT, || {
        let has_moves = |field| cluster[3].members(field).iter().any(|count| *count != 0);
        !has_moves("to_take") && !has_moves("to_clear")
    });
    await_saturation(&cluster.nodes[..3]);
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn under_a_saturating_load_a_leave_ends_and_the_status_says_when() {
    let cluster = with_few_partitions(4);
    fill(&cluster[0], AVAILABLE, 1_000);
    let staying = &cluster.nodes[..3];
    let _writers = Writers::start(staying, AVAILABLE);
    staying.iter().for_each(|node| node.admin("transfers", SLOW));
    eventually("the leave is ordered", WAIT, || {
        let answer = cluster[0].ask("POST", "/v1/cluster/changes", &[], br#"{"leave":["n4"]}"#);
        answer.status == 200
    });
    await_time_left(staying);
    staying.iter().for_each(|node| node.admin("transfers", FAST));
    eventually("the node has left", WAIT, || cluster[0].members("name").len() == 3);
    await_saturation(staying);
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn under_a_saturating_load_a_rebuild_ends_and_the_status_says_when() {
    let (cluster, _writers) = wipe_a_node(AVAILABLE);
    eventually("the rebuild has a time left", WAIT, || {
        let status = cluster[2].json("/v1/status");
        let mut shown = status["transfers"].as_array().expect("transfers").iter();
        shown.any(|transfer| transfer["kind"] == "rebuild" && transfer["eta_seconds"].is_u64())
    });
    cluster[2].admin("transfers", FAST);
    eventually("the rebuild ends", WAIT, || cluster[2].get("/readyz").status == 200);
    await_saturation(&cluster.nodes[..2]);
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn under_a_saturating_load_a_snapshot_transfer_ends_and_the_status_says_when() {
    let (cluster, _writers) = wipe_a_node(CONSISTENT);
    eventually("the backlog has the keys and their expiries", WAIT, || {
        transfers(&cluster[2])["backlog"].as_u64() > Some(KEYS as u64 * 5 / 4)
    });
    await_time_left(&cluster.nodes[2..]);
    cluster[2].admin("transfers", FAST);
    eventually("the member is a whole voter", WAIT, || {
        let copy = cluster[2].groups()[0]["copy"].take();
        copy["whole"] == true && copy["voter"] == true
    });
    await_saturation(&cluster.nodes[..2]);
}

/// No ceiling holds a split up. Half of the keys take seven seconds at the floor.
#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn under_a_saturating_load_a_split_ends_and_the_status_says_when() {
    let cluster = with_few_partitions(3);
    cluster.split_strong(1);
    fill(&cluster[0], CONSISTENT, 40_000);
    let _writers = Writers::start(&cluster.nodes, CONSISTENT);
    eventually("the split is ordered", WAIT, || {
        let ordered = torc(&cluster, &["bucket", "set", "strong", "--groups", "2"]);
        ordered.status.success()
    });
    eventually("the status gives a time left", WAIT, || {
        let has_time = |group: &Value| {
            group["message"]
                .as_str()
                .is_some_and(|text| text.ends_with(" min left"))
        };
        (cluster.nodes.iter()).any(|node| node.groups().iter().any(has_time))
    });
    cluster.await_groups(|count| count == 2);
    await_saturation(&cluster.nodes);
}
