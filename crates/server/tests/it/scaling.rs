//! The autoscaler on real processes.

use std::process::{Command, Stdio};
use std::time::Duration;

use crate::harness::{Dev, PortBlock, TORC, eventually, usual_disk};

const TIMEOUT: Duration = Duration::from_secs(90);
/// The disk's share depends on the machine.
const SETTINGS: &str = "redis = 'available'\npartitions = 16\nlog = 'file'\n[scaling]\ngrow_after_seconds = 2\n\
                        rest_seconds = 2\nshrink_after_seconds = 3\nbusy_percent_max = 40\ndisk_percent_max = 100\n";

#[test]
#[ignore = "needs Linux, and an optimised build: cargo xtask ci optimised-tests"]
fn a_cluster_grows_under_load_and_shrinks_without_it() {
    let port_block = PortBlock::take();
    let parent = tempfile::tempdir_in(usual_disk()).expect("a directory");
    let dir = parent.path().join("cluster");
    for name in ["n1", "n2", "n3"] {
        std::fs::create_dir_all(dir.join(name)).expect("made");
        std::fs::write(dir.join(name).join("torc.toml"), SETTINGS).expect("written");
    }
    let dev = Dev::start(&dir, port_block.base_port(), &["--scale", "3..4"]);
    let ask =
        |node, method, target: &str, body: &[u8]| dev.http(node).send(method, target, &[], body).expect("an answer");
    let keys = (0..50).map(|number| format!("/v1/kv/default/kept-{number}?strict=true"));
    for key in keys.clone() {
        ask(0, "PUT", &key, key.as_bytes()).expect(204);
    }
    let has_settled_with = |count| {
        let view = ask(0, "GET", "/v1/cluster", b"").json();
        view["state"] == "settled" && view["nodes"].as_array().map(Vec::len) == Some(count)
    };

    eventually("it has grown", TIMEOUT, || {
        let mut bench = Command::new(TORC);
        bench.args([
            "bench",
            "--duration",
            "2",
            "--warm-up",
            "0",
            "--keys",
            "100",
            "--connections",
            "48",
        ]);
        // Reads in pipelines keep the nodes busy even if the disk is slow and the generator gets little CPU.
        bench.args(["--mix", "get", "-P", "32"]);
        bench.args((0..3).flat_map(|node| ["--resp", dev.text(node, "resp")]));
        bench.stdin(Stdio::null()).output().expect("torc starts");
        has_settled_with(4)
    });
    eventually("it has shrunk", TIMEOUT, || has_settled_with(3));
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
