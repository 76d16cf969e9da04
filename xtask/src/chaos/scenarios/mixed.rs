//! Work that two releases do in different ways, while both serve: counting, an import, tombstone GC and large trims.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{anyhow, ensure};
use serde_json::{Value, json};

use crate::base::retry::retry_for;
use crate::chaos::nodes::cluster::Cluster;
use crate::chaos::nodes::connection::{BUCKET, Connection};
use crate::chaos::nodes::node::Node;
use crate::children;

const WRITTEN: &str = "mixed-written";
const IMPORTED: &str = "mixed-imported";
const KEYS: u64 = 1_000;
/// This many of the keys are deleted: enough for every node to be the primary replica of some.
const DELETED: u64 = 100;
/// No message is that late, since nothing is injected meanwhile.
const GRACE_MS: u64 = 5_000;
const MEMBERS: u64 = 3_000;
const MEMBERS_KEPT: u64 = 1_000;
const WAIT_MAX: Duration = Duration::from_secs(120);

/// Writes and deletes keys. Every node must count the rest, also after they have gone through an export at the `old`
/// node and an import at the `new` one, and after their tombstones are collected.
pub fn check_upkeep(cluster: &Cluster, old: &Node, new: &Node) -> anyhow::Result<()> {
    for bucket in [WRITTEN, IMPORTED] {
        let settings = json!({"conflict": "lww"});
        cluster.order("PUT", &format!("/v1/buckets/{bucket}"), Some(&settings))?;
    }
    cluster.await_rest()?;
    let keys = Vec::from_iter((0..KEYS).map(|key| key.to_string()));
    let deleted = &keys[..DELETED as usize];
    let pairs = keys.iter().flat_map(|key| [key.as_str(), "value"]);
    insist(new, WRITTEN, &Vec::from_iter(["MSET"].into_iter().chain(pairs)))?;
    let words = ["DEL"].into_iter().chain(deleted.iter().map(String::as_str));
    insist(old, WRITTEN, &Vec::from_iter(words))?;

    torc(old, &["export", WRITTEN, "--output", "../mixed.jsonl"])?;
    torc(new, &["import", IMPORTED, "../mixed.jsonl"])?;
    expect_at_all(cluster, IMPORTED, &["DBSIZE"], KEYS - DELETED)?;
    expect_at_all(cluster, WRITTEN, &["DBSIZE"], KEYS - DELETED)?;
    collect(cluster, deleted)?;
    expect_at_all(cluster, WRITTEN, &["DBSIZE"], KEYS - DELETED)
}

/// Trims one more sorted set, and reads those that were trimmed under earlier leaders.
pub fn check_trims(cluster: &Cluster, earlier: u64) -> anyhow::Result<()> {
    let key = format!("trimmed-{earlier}");
    let numbers = (1..=MEMBERS).map(|at| at.to_string());
    let numbers = Vec::from_iter(numbers);
    let last = (MEMBERS - MEMBERS_KEPT).to_string();
    let pairs = numbers.iter().flat_map(|number| [number.as_str(); 2]);
    let add = Vec::from_iter(["ZADD", &key].into_iter().chain(pairs));
    insist(cluster.contact(), BUCKET, &add)?;
    insist(cluster.contact(), BUCKET, &["ZREMRANGEBYSCORE", &key, "-inf", &last])?;
    expect_trimmed(cluster, earlier + 1)
}

/// Checks that `copy`, which has restored a backup of `original`, has what [`check_upkeep`] and so many calls of
/// [`check_trims`] have written. Then checks the same after an export and an import.
pub fn check_copy(original: &Cluster, copy: &Cluster, trims: u64) -> anyhow::Result<()> {
    let check = || {
        expect_at_all(copy, WRITTEN, &["DBSIZE"], KEYS - DELETED)?;
        expect_trimmed(copy, trims)
    };
    check()?;
    for bucket in [WRITTEN, BUCKET] {
        let file = original.contact().dir.with_file_name(format!("{bucket}.jsonl"));
        let file = file.to_string_lossy();
        torc(original.contact(), &["export", bucket, "--output", &file])?;
        let path = format!("/v1/buckets/{bucket}");
        let settings = copy.contact().ask(&path)?;
        copy.order("DELETE", &path, None)?;
        copy.order("PUT", &path, Some(&settings))?;
        torc(copy.contact(), &["import", bucket, &file])?;
    }
    check()
}

fn expect_trimmed(cluster: &Cluster, count: u64) -> anyhow::Result<()> {
    let last = (MEMBERS - MEMBERS_KEPT).to_string();
    for key in (0..count).map(|number| format!("trimmed-{number}")) {
        expect_at_all(cluster, BUCKET, &["ZCOUNT", &key, "-inf", "inf"], MEMBERS_KEPT)?;
        expect_at_all(cluster, BUCKET, &["ZSCORE", &key, &last], Value::Null)?;
    }
    Ok(())
}

/// Shortens the wait of tombstone GC, until no replica holds anything of these keys.
fn collect(cluster: &Cluster, keys: &[String]) -> anyhow::Result<()> {
    let members = cluster.members();
    let client = cluster.client();
    let mut left = keys.to_vec();
    (members.iter()).try_for_each(|node| node.faults(|| json!({"reap_age_ms": GRACE_MS})))?;
    let is_gone = |key: &String| {
        let shown = cluster.contact().ask(&format!("/v1/inspect/{WRITTEN}/{key}"));
        let replicas = shown.ok().and_then(|shown| shown["homes"].as_array().cloned());
        replicas.is_some_and(|all| !all.is_empty() && all.iter().all(|replica| replica["state"] == "absent"))
    };
    retry_for(WAIT_MAX, || {
        for node in &members {
            client.json("POST", &node.url("/v1/admin/reaping"), Some(&json!({"run_now": true})))?;
        }
        std::thread::sleep(Duration::from_millis(GRACE_MS));
        left.retain(|key| !is_gone(key));
        ensure!(left.is_empty(), "{} tombstones are not collected", left.len());
        Ok(())
    })?;
    members.iter().try_for_each(|node| node.faults(|| json!({})))
}

fn expect_at_all(cluster: &Cluster, bucket: &str, words: &[&str], expected: impl Into<Value>) -> anyhow::Result<()> {
    let expected = expected.into();
    for node in cluster.members() {
        let reply = insist(node, bucket, words)?;
        let name = &node.name;
        ensure!(
            reply == expected,
            "{name} answers {words:?} in {bucket} with {reply}, not {expected}"
        );
    }
    Ok(())
}

/// Runs a node's own program against it, in its directory.
pub fn torc(node: &Node, words: &[&str]) -> anyhow::Result<String> {
    run_against(&node.program(), node, words)
}

/// Runs any release's program against a node, in the node's directory.
pub fn run_against(program: &Path, node: &Node, words: &[&str]) -> anyhow::Result<String> {
    let mut command = Command::new(program);
    command.current_dir(&node.dir).env_remove("TORC_PROFILE");
    children::said(command.args(["--addr", &node.url("")]).args(words))
}

/// Sends a command that is safe to run twice, until it succeeds.
fn insist(node: &Node, bucket: &str, words: &[&str]) -> anyhow::Result<Value> {
    retry_for(WAIT_MAX, || {
        let reply = Connection::open_in(node, bucket)?.ask(words)?;
        reply.map_err(|error| anyhow!("{} answers {} with {error}", node.name, words[0]))
    })
}
