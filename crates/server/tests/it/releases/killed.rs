//! Clusters of earlier releases that were killed in the middle of their work.
//!
//! n3 was killed first, so its copy of the cluster's log ends before n5 joins and before two buckets are created. n4
//! died next, and never returns. The other nodes were killed with hints for both, an unfinished move to n5, an
//! unfinished restore, and prepared transactions in the split bucket `wide`.

#![cfg(target_os = "linux")]

use std::collections::BTreeMap;
use std::net::TcpListener;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use serde::Deserialize;
use serde_json::json;
use torc_testkit::process;

use super::fixtures::{assert_nothing_was_repaired, unpacked};
use super::read;
use crate::harness::{Node, Reply, TORC, command, done, eventually};

const SURVIVORS: [u16; 4] = [1, 2, 3, 5];
const WAIT: Duration = Duration::from_secs(150);
/// A restore goes on only under the `to` with which it began, and `to` must be an absolute path.
const SETTINGS: &str = "memory_max = \"96MiB\"\nshards = 1\n[backup]\nto = \"/proc/self/cwd/backups\"";

/// Keys and their values; `None` for a key that was deleted.
type Values = BTreeMap<String, Option<String>>;

#[derive(Deserialize)]
struct Expected {
    /// Each cluster has a block of ports that no other test takes, so that none has to wait for another.
    base_port: u16,
    /// A transaction's keys have their new values if a majority has logged its decision, and their old ones if no node
    /// has.
    buckets: BTreeMap<String, Values>,
    /// What the restore loads into the bucket `restored`.
    restored: Values,
    /// How many hints for n3 each node holds.
    hints: BTreeMap<String, u64>,
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn the_killed_cluster_of_0_3_0_finishes_its_work() {
    open_and_finish("0.3.0", "killed");
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn the_killed_cluster_of_0_4_0_finishes_its_work() {
    open_and_finish("0.4.0", "killed");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_killed_cluster_of_0_5_0_under_a_hold_finishes_its_work() {
    open_and_finish("0.5.0", "killed_under_hold");
}

fn open_and_finish(release: &str, name: &str) {
    let unpacked = unpacked(release, name);
    let dir = unpacked.path();
    let mut expected: Expected = serde_json::from_str(&read(&dir.join("expected.json"))).expect("expectations");
    let mut claim = None;
    eventually("no other run of this test has the ports", WAIT, || {
        claim = TcpListener::bind(("127.0.0.1", expected.base_port + 99)).ok();
        claim.is_some()
    });
    let folder = dir.join("cluster");
    let mut nodes = SURVIVORS.map(|at| Node::new(&format!("n{at}"), expected.base_port + 10 * at, &folder));
    for node in &nodes {
        node.write_config(SETTINGS).expect("writable");
    }

    restart_together(&mut nodes, dir);
    // The restored bucket is hidden until it is whole.
    if nodes[0].get("/v1/buckets/restored").status == 200 {
        assert_bucket(&nodes[0], "restored", &expected.restored);
    }
    assert_buckets(&nodes, &expected);
    for node in &nodes {
        eventually("the hints are delivered", WAIT, || {
            node.json("/v1/status")["hints"]["delivered"].as_u64() >= Some(expected.hints[&node.name])
        });
    }
    eventually("the upgrade waits only for the dead member", WAIT, || {
        nodes[0].json("/v1/cluster")["upgrade"]["waits_for"] == json!(["n4"])
    });

    eventually("a bucket is created although a member is dead", WAIT, || {
        torc(&nodes[0], "bucket create plain --conflict lww");
        nodes[0].get("/v1/buckets/plain").status == 200
    });

    restart_together(&mut nodes, dir);
    remove_the_dead_member(&nodes);
    await_the_restore(&nodes[0]);
    done(&torc(&nodes[0], "cluster wait --timeout 150"));
    expected.buckets.insert("restored".into(), expected.restored.clone());
    assert_buckets(&nodes, &expected);

    restart_together(&mut nodes, dir);
    assert_buckets(&nodes, &expected);
    assert!(nodes.iter().all(has_all_features));
}

/// Kills the nodes that run, and starts all with `dir` as their working directory.
fn restart_together(nodes: &mut [Node], dir: &Path) {
    nodes.iter_mut().for_each(Node::kill);
    for node in &*nodes {
        let mut serve = process::serve(Command::new(TORC), &node.config).expect("a log file");
        node.spawn(serve.current_dir(dir).stdout(Stdio::null()))
            .expect("torc starts");
    }
    nodes.iter_mut().for_each(Node::await_ready);
}

fn torc(node: &Node, line: &str) -> Output {
    let mut torc = Command::new(TORC);
    torc.args(["--addr", &node.http_address()]).args(line.split(' '));
    torc.output().expect("torc starts")
}

fn has_all_features(node: &Node) -> bool {
    let in_force = concat!("Release ", env!("CARGO_PKG_VERSION"), " is in force.");
    done(&torc(node, "cluster status")).contains(in_force)
}

/// Removes n4, which makes the upgrade final.
fn remove_the_dead_member(nodes: &[Node]) {
    // On a busy machine the order may be refused, or take effect although it has failed.
    eventually("n4 is removed", WAIT, || {
        torc(&nodes[0], "cluster remove n4 --yes").status.success() || has_all_features(&nodes[0])
    });
    for node in nodes {
        eventually("the upgrade is final, and no hold is left", WAIT, || {
            node.get("/v1/buckets/upgrade-hold-0-5").status == 404 && has_all_features(node)
        });
    }
}

fn await_the_restore(node: &Node) {
    eventually("the restore is done", WAIT, || {
        let status = node.json("/v1/backup");
        let mut jobs = status["jobs"].as_array().expect("jobs").iter();
        let restore = jobs.find(|job| job["kind"] == "restore").expect("the restore");
        assert_ne!(restore["state"], "failed", "{restore}");
        restore["state"] == "done"
    });
}

fn assert_buckets(nodes: &[Node], expected: &Expected) {
    for node in nodes {
        for (bucket, values) in &expected.buckets {
            assert_bucket(node, bucket, values);
        }
        assert_nothing_was_repaired(&mut node.http());
    }
}

/// Reads all keys in one pipeline. An error is waited out, since groups may still elect; a wrong value fails at once.
fn assert_bucket(node: &Node, bucket: &str, values: &Values) {
    let what = format!("{bucket} at {}", node.name);
    let gets = Vec::from_iter(values.keys().flat_map(|key| command(&[b"GET", key.as_bytes()])));
    eventually(&what, WAIT, || {
        let mut client = node.resp();
        if client.call(&format!("TORC.USE {bucket}")) != Reply::ok() {
            return false;
        }
        client.send_raw(&gets).expect("the node reads");
        for (key, value) in values {
            let reply = client.reply().expect("a reply");
            if let Reply::Error(error) = &reply {
                println!("{what}: {key}: {error}");
                return false;
            }
            let is_right = reply == value.as_ref().map_or(Reply::Nil, Reply::bulk);
            assert!(is_right, "{what}: {key} is {:.80}", reply.text());
        }
        true
    });
}
