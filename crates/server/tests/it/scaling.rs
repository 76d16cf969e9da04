//! The autoscaler on real processes.

use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use crate::harness::{Dev, Ending, Http, PortBlock, TORC, eventually, shares_of_writes, usual_disk};

const TIMEOUT: Duration = Duration::from_secs(90);
/// The disk's share depends on the machine.
const SETTINGS: &str = "redis = 'available'\npartitions = 16\nlog = 'file'\n[scaling]\ngrow_after_seconds = 2\n\
                        rest_seconds = 2\nshrink_after_seconds = 3\nbusy_percent_max = 40\ndisk_percent_max = 100\n";

/// Three nodes that may grow to four.
fn start(parent: &Path, port_block: &PortBlock) -> Dev {
    let dir = parent.join("cluster");
    for name in ["n1", "n2", "n3"] {
        std::fs::create_dir_all(dir.join(name)).expect("made");
        std::fs::write(dir.join(name).join("torc.toml"), SETTINGS).expect("written");
    }
    Dev::start(&dir, port_block.base_port(), &["--scale", "3..4"])
}

/// Reads in pipelines for two seconds. These keep the nodes busy even if the disk is slow and the generator gets little
/// CPU.
fn read(dev: &Dev) {
    let mut bench = Command::new(TORC);
    bench.args("bench --duration 2 --warm-up 0 --keys 100 --connections 48 --mix get -P 32".split(' '));
    bench.args((0..3).flat_map(|node| ["--resp", dev.text(node, "resp")]));
    bench.stdin(Stdio::null()).output().expect("torc starts");
}

fn has_settled_with(dev: &Dev, count: usize) -> bool {
    let view = dev
        .http(0)
        .send("GET", "/v1/cluster", &[], b"")
        .expect("an answer")
        .json();
    view["state"] == "settled" && view["nodes"].as_array().map(Vec::len) == Some(count)
}

#[test]
#[ignore = "needs Linux, and an optimised build: cargo xtask ci optimised-tests"]
fn a_cluster_grows_under_load_and_shrinks_without_it() {
    let port_block = PortBlock::take();
    let parent = tempfile::tempdir_in(usual_disk()).expect("a directory");
    let dev = start(parent.path(), &port_block);
    let ask =
        |node, method, target: &str, body: &[u8]| dev.http(node).send(method, target, &[], body).expect("an answer");
    let keys = (0..50).map(|number| format!("/v1/kv/default/kept-{number}?strict=true"));
    for key in keys.clone() {
        ask(0, "PUT", &key, key.as_bytes()).expect(204);
    }
    eventually("it has grown", TIMEOUT, || {
        read(&dev);
        has_settled_with(&dev, 4)
    });
    eventually("it has shrunk", TIMEOUT, || has_settled_with(&dev, 3));
    eventually("the leader has nothing more to do", TIMEOUT, || {
        let mut all = (0..3).map(|node| ask(node, "GET", "/v1/status", b"").json()["scaling"].take());
        all.any(|scaling| {
            scaling["state"] == "watching" && scaling["nodes_wanted"] == 3 && scaling["failure"].is_null()
        })
    });
    for key in keys {
        assert_eq!(ask(1, "GET", &key, b"").expect(200).text(), key);
    }
}

#[test]
#[ignore = "needs Linux, and an optimised build: cargo xtask ci optimised-tests"]
fn an_added_node_gets_its_share_of_a_split_bucket() {
    let port_block = PortBlock::take();
    let parent = tempfile::tempdir_in(usual_disk()).expect("a directory");
    let dev = start(parent.path(), &port_block);
    let mut http = dev.http(0);
    let bucket = br#"{"mode": "consistent", "groups": 8}"#;
    (http.send("PUT", "/v1/buckets/wide", &[], bucket).expect("an answer")).expect(201);
    let mut write = |number| {
        let answer = http.send("PUT", &format!("/v1/kv/wide/key{number}"), &[], b"value");
        answer.expect("an answer").expect(204);
    };
    let is_over = &AtomicBool::new(false);
    std::thread::scope(|scope| {
        let _ending = Ending(is_over);
        // Without load the cluster would shrink again.
        scope.spawn(|| {
            while !is_over.load(Relaxed) {
                read(&dev);
            }
        });
        eventually("it has grown", TIMEOUT, || has_settled_with(&dev, 4));
        eventually("each node leads about a quarter of the writes", TIMEOUT, || {
            let address = |node: u16| format!("127.0.0.1:{}", port_block.base_port() + 10 * node + 2);
            let nodes = (1..=4).map(|node| Http::connect(&address(node)).expect("the node takes clients"));
            let shares = shares_of_writes(nodes.collect(), "wide", &mut write);
            shares.iter().all(|share| (10..=42).contains(share))
        });
    });
}
