//! Files that are deleted from the data directory of a running node.

use std::process::Command;

use torc_frontends::findings::table;

use super::{WAIT, come, finding_of, small};
use crate::harness::{Cluster, Node, eventually};

const KEYS: [&str; 2] = ["/v1/kv/default/k", "/v1/kv/strong/k"];
const MAY_STOP: &str = "/v1/cluster/may_stop";

fn shell(node: &Node, script: &str) {
    let status = Command::new("sh").args(["-ec", script]).current_dir(&node.dir).status();
    assert!(status.expect("it starts").success(), "{script}");
}

fn write(node: &Node, suffix: &str) {
    for key in KEYS {
        eventually("it is written", WAIT, || {
            node.ask("PUT", &format!("{key}{suffix}"), &[], b"v").status == 204
        });
    }
}

fn read(node: &Node, suffix: &str) {
    for key in KEYS {
        eventually("it is read", WAIT, || node.get(&format!("{key}{suffix}")).body == b"v");
    }
}

/// The nodes went on writing into their deleted logs, and never started again.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn files_that_all_nodes_lose_at_once_are_found_and_saved() {
    let mut cluster = Cluster::start(&small(3));
    write(&cluster[0], "1");
    for (node, harm) in cluster
        .nodes
        .iter()
        .zip(["rm store/log/*.log", "mv store old", "rm -rf ./* || true"])
    {
        shell(node, harm);
    }
    for node in &cluster.nodes {
        come(node, &[&table::STORE_FILES_MISSING]).go_in_time(node);
        eventually("it may stop", WAIT, || node.get(MAY_STOP).status == 200);
        for file in ["log/00000001.log", "tables/facts/current", "tables/records/current"] {
            assert!(node.dir.join("store").join(file).exists(), "{file}");
        }
    }
    write(&cluster[0], "2");
    cluster.kill_all();
    cluster.start_all();
    read(&cluster[1], "1");
    read(&cluster[1], "2");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_node_that_may_stop_right_after_a_deletion_survives_a_kill() {
    let mut cluster = Cluster::start(&small(3));
    write(&cluster[0], "1");
    for (at, question) in [(1, MAY_STOP), (2, "/v1/cluster/machine_may_stop")] {
        cluster.await_settled();
        let node = &mut cluster[at];
        shell(node, "rm store/log/*.log");
        eventually("it may stop", WAIT, || node.get(question).status == 200);
        node.kill();
        node.start();
        node.await_ready();
        read(node, "1");
    }
}

#[test]
#[ignore = "needs Linux: cargo xtask ci tests"]
fn a_node_whose_log_is_truncated_lets_nobody_stop_until_it_is_rebuilt() {
    let mut cluster = Cluster::start(&small(3));
    write(&cluster[0], "1");
    eventually("another may stop", WAIT, || cluster[0].get(MAY_STOP).status == 200);
    shell(&cluster[2], "truncate -s 0 store/log/*.log");
    let seen = come(&cluster[2], &[&table::STORE_FILES_MISSING]);
    assert!(seen.cause(0).contains("--rebuild"), "{}", seen.cause(0));
    let refusal = cluster[2].get(MAY_STOP).expect(503).text();
    assert!(refusal.contains("could not start again"), "{refusal}");
    eventually("no other may stop", WAIT, || cluster[0].get(MAY_STOP).status == 503);
    assert_eq!(finding_of(&cluster[2], &table::DISK_FULL), None);
    write(&cluster[0], "2");
    cluster[2].kill();
    cluster[2].start_with(&["--rebuild"]);
    cluster[2].await_ready();
    seen.go(&cluster[2]);
    read(&cluster[2], "1");
    read(&cluster[2], "2");
}

#[test]
#[ignore = "needs Linux: cargo xtask ci tests"]
fn a_truncated_table_is_replaced_from_the_other_replicas() {
    let mut cluster = Cluster::start(&small(3));
    cluster[2].ask("PUT", "/v1/kv/default/k1?w=3", &[], b"v").expect(204);
    cluster[2].stop();
    cluster[2].start();
    cluster[2].await_ready();
    eventually("the log is flushed", WAIT, || {
        // An idle store keeps its segments.
        cluster[2].ask("PUT", "/v1/kv/redis/busy", &[], b"v");
        !cluster[2].dir.join("store/log/00000001.log").exists()
    });
    shell(&cluster[2], "truncate -s 0 store/tables/records/tables/*");
    // The question has the files checked now, before a background read begins their repair.
    cluster[2].get(MAY_STOP);
    come(&cluster[2], &[&table::STORE_FILES_MISSING]).go_in_time(&cluster[2]);
    cluster[2].stop();
    cluster[2].start();
    cluster[2].await_ready();
    eventually("all replicas answer", WAIT, || {
        cluster[2].get("/v1/kv/default/k1?r=3").body == b"v"
    });
}

#[test]
#[ignore = "needs Linux: cargo xtask ci tests"]
fn a_copy_of_hard_links_is_no_finding_and_stays_as_it_is() {
    let mut cluster = Cluster::configure(&small(1));
    cluster[0].set("log", "\"file\"");
    cluster.start_all();
    write(&cluster[0], "1");
    cluster.stop_all();
    shell(
        &cluster[0],
        "test -s log; echo left > peers.new; cp -al . ../linked; cp -a . ../copied",
    );
    cluster.start_all();
    write(&cluster[0], "2");
    assert_eq!(finding_of(&cluster[0], &table::STORE_FILES_MISSING), None);
    cluster.stop_all();
    shell(&cluster[0], "diff -r ../linked ../copied");
}

#[test]
#[ignore = "needs Linux, and an optimised build: cargo xtask ci optimised-tests"]
fn nodes_whose_metadata_are_all_corrupt_refuse_to_stop_and_are_rebuilt_in_turn() {
    let mut cluster = Cluster::start(&small(3));
    write(&cluster[0], "1");
    for at in 0..3 {
        // A start flushes the metadata to a table, which a merge then replaces.
        cluster[at].kill();
        cluster[at].start();
        cluster[at].await_ready();
        let facts = cluster[at].dir.join("store/tables/facts");
        eventually("the metadata are merged", WAIT, || {
            facts.join("tables/1").exists() && !facts.join("tables/0").exists()
        });
        // A further merge may replace the table before the harm reaches it. Then its successor is harmed.
        let harm = "for table in store/tables/facts/tables/*; do
            dd if=/dev/zero of=$table bs=100 count=1 conv=notrunc,nocreat status=none || true
        done";
        eventually("it notices the harm", WAIT, || {
            shell(&cluster[at], harm);
            cluster[at].get(MAY_STOP).text().contains("metadata are corrupt")
        });
    }
    for at in 0..3 {
        cluster.await_settled();
        let node = &mut cluster[at];
        eventually("it says why it must not stop", WAIT, || {
            node.get(MAY_STOP).text().contains("metadata are corrupt")
        });
        eventually("the finding has the remedy", WAIT, || {
            node.get("/v1/status").text().contains("--rebuild=always")
        });
        node.kill();
        node.start_with(&["--rebuild=always"]);
        node.await_ready();
    }
    read(&cluster[0], "1");
}
