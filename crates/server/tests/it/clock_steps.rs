//! The wall clocks of all nodes step back, as when a time service corrects them.

use std::fs::File;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use crate::harness::{Cluster, Http, Reply, Settings, eventually};

/// Sets the wall clock ahead by as many seconds as a file has bytes.
const SHIM: &str = r#"
#define _GNU_SOURCE
#include <dlfcn.h>
#include <sys/stat.h>
#include <time.h>
int clock_gettime(clockid_t id, struct timespec *time) {
    static int (*real)(clockid_t, struct timespec *);
    struct stat lead;
    if (!real) real = dlsym(RTLD_NEXT, "clock_gettime");
    int result = real(id, time);
    if (!result && id == CLOCK_REALTIME && !stat(LEAD, &lead)) time->tv_sec += lead.st_size;
    return result;
}
"#;
/// Nodes keep samples of their peers' clocks for at least this long, so they must notice the step itself.
const SOON: Duration = Duration::from_secs(19);
/// A `DEL` reads only the first fields of a hash that is this large.
const FIELDS: usize = 3_000;

/// Three nodes whose clocks are an hour ahead, and the file that says so.
fn an_hour_ahead() -> (Cluster, PathBuf) {
    let mut cluster = Cluster::configure(&Settings {
        top: "partitions = 16",
        ..Settings::default()
    });
    let [source, library, lead] = ["shim.c", "shim.so", "lead"].map(|name| cluster.dir.path().join(name));
    std::fs::write(&source, SHIM).expect("written");
    File::create(&lead).and_then(|file| file.set_len(3_600)).expect("made");
    let mut compiler = Command::new("cc");
    compiler.args(["-shared", "-fPIC", &format!("-DLEAD={lead:?}"), "-o"]);
    let status = compiler.args([&library, &source]).arg("-ldl").status();
    assert!(status.expect("cc starts").success());
    for node in &mut cluster.nodes {
        node.variables = vec![("LD_PRELOAD", library.clone().into())];
    }
    cluster.start_all();
    (cluster, lead)
}

/// Makes a large hash whose last field is its newest record.
fn make_hash(cluster: &Cluster, key: &str) {
    let mut redis = cluster[0].resp();
    for first in (0..FIELDS).step_by(500) {
        let pairs = String::from_iter((first..first + 500).map(|field| format!(" f{field} v")));
        let command = format!("HSET {key}{pairs}");
        redis.insist(&Vec::from_iter(command.split(' ').map(str::as_bytes)));
    }
    redis.insist(&[b"HSET", key.as_bytes(), b"last", b"v"]);
    assert_eq!(redis.call(&format!("HLEN {key}")), Reply::Integer(FIELDS as i64 + 1));
}

fn replace_and_delete(cluster: &Cluster, node: usize, key: &str) {
    let mut redis = cluster[node].resp();
    assert_eq!(redis.call(&format!("SET {key} later")), Reply::ok());
    assert_eq!(redis.call(&format!("GET {key}")), Reply::bulk("later"));
    assert_eq!(redis.call(&format!("DEL {key}")), Reply::Integer(1));
    assert_eq!(redis.call(&format!("HLEN {key}")), Reply::Integer(0), "{key}");
}

/// Each node took the others for ahead, by what it remembered of their clocks, and refused writes for up to 40 s.
#[test]
#[ignore = "needs Linux, and an optimised build: cargo xtask ci optimised-tests"]
fn writes_go_on_and_later_ones_win_also_after_restarts() {
    let (mut cluster, lead) = an_hour_ahead();
    let mut strong = cluster[0].database(1);
    strong.insist(&[b"SET", b"lock", b"mine", b"EX", b"600"]);
    ["a", "b", "c"].iter().for_each(|key| make_hash(&cluster, key));

    std::fs::remove_file(lead).expect("removed");
    eventually("every node takes writes", SOON, || {
        let mut nodes = cluster.nodes.iter();
        nodes.all(|node| node.resp().call("SET k v") == Reply::ok() && node.get("/readyz").status == 200)
    });
    replace_and_delete(&cluster, 1, "a");
    let left: u32 = strong.call("TTL lock").text().parse().expect("seconds");
    assert!((400..=600).contains(&left), "the lock lasts for {left} s");

    for node in &mut cluster.nodes {
        node.kill();
        node.start();
        node.await_ready();
    }
    replace_and_delete(&cluster, 2, "b");

    cluster.stop_all();
    // A node that runs alone hears no majority, and must still remember how far its clock had come.
    for node in &mut cluster.nodes {
        node.start();
        eventually("the node answers", SOON, || {
            Http::connect(&node.http_address()).is_ok_and(|mut http| http.send("GET", "/healthz", &[], b"").is_ok())
        });
        node.stop();
    }
    cluster.start_all();
    replace_and_delete(&cluster, 0, "c");
}

/// No node stops cleanly and no peer remembers anything, so only the disks know how far the clocks had come.
#[test]
#[ignore = "needs Linux: cargo xtask ci tests"]
fn a_deleted_hash_stays_deleted_after_all_nodes_crash_and_start_with_earlier_clocks() {
    let (mut cluster, lead) = an_hour_ahead();
    make_hash(&cluster, "a");
    cluster.kill_all();
    std::fs::remove_file(lead).expect("removed");
    cluster.start_all();
    replace_and_delete(&cluster, 1, "a");
}
