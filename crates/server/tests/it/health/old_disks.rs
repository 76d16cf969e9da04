//! A disk is restored or wiped while no running node has all that it held.

use std::process::Command;

use rustix::process::Signal;
use torc_frontends::findings::table;

use super::{WAIT, come, finding_of, small};
use crate::harness::{Cluster, Node, done, eventually};

/// Writes a key of `strong`, and creates or changes a bucket.
fn change(node: &Node, key: &str, bucket_settings: &str) {
    for (path, body) in [
        (&*format!("/v1/kv/strong/{key}"), "v"),
        ("/v1/buckets/b", bucket_settings),
    ] {
        eventually(path, WAIT, || node.ask("PUT", path, &[], body.as_bytes()).status < 300);
    }
}

/// The nodes disagreed for good, and nothing said so.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn groups_that_have_lost_committed_entries_say_so_and_converge() {
    let mut cluster = Cluster::start(&small(3));
    change(&cluster[0], "before", "{}");
    let [restored, keeper, away] = cluster.roles("strong");
    cluster[away].kill();
    let dir = cluster[restored].dir.clone();
    let copy = cluster.dir.path().join("copy");
    change(&cluster[restored], "copied", "{}");
    cluster[restored].signal(Signal::STOP);
    done(
        &Command::new("cp")
            .arg("-r")
            .args([&dir, &copy])
            .output()
            .expect("cp starts"),
    );
    cluster[restored].signal(Signal::CONT);
    change(&cluster[restored], "lost", r#"{"siblings_max": 7}"#);
    let shown_at = |node: &Node, key: &str| node.get(&format!("/v1/kv/strong/{key}?stale=true")).status;
    eventually("the follower has it", WAIT, || {
        shown_at(&cluster[keeper], "lost") == 200
    });
    cluster[keeper].stop();
    cluster[restored].kill();
    std::fs::remove_dir_all(&dir).expect("a folder of this test");
    std::fs::rename(&copy, &dir).expect("a folder of this test");

    cluster[away].start();
    cluster[restored].start();
    cluster[restored].await_ready();
    change(&cluster[restored], "kept", r#"{"ttl": 9}"#);
    cluster[keeper].start();
    cluster.await_ready();

    let seen = come(&cluster[keeper], &[&table::GROUP_DIVERGED]);
    eventually("all have the leader's records and settings", WAIT, || {
        cluster.nodes.iter().all(|node| {
            let settings = node.json("/v1/buckets/b");
            let keys = ["before", "lost", "kept"].map(|key| shown_at(node, key));
            keys == [200, 404, 200] && settings["ttl"] == 9 && settings["siblings_max"] != 7
        })
    });
    let tells = |node: &Node| node.log().contains("the nodes disagree on the cluster's state");
    let teller = cluster.nodes.iter().find(|node| tells(node)).expect("the leader tells");
    eventually("it has the finding too", WAIT, || {
        finding_of(teller, &table::GROUP_DIVERGED).is_some()
    });
    seen.go_in_time(&cluster[keeper]);
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_wiped_node_names_the_bucket_of_which_it_had_the_only_copies() {
    let mut cluster = Cluster::start(&small(3));
    cluster.make_bucket("single", r#"{"n": 1}"#);
    cluster.await_settled();
    cluster[2].kill();
    std::fs::remove_dir_all(&cluster[2].dir).expect("a folder of this test");
    cluster[2].start();
    cluster.await_ready();
    let seen = come(&cluster[2], &[&table::SOURCES_INCOMPLETE]);
    eventually("it is logged", WAIT, || cluster[2].log().contains("were left to fill"));
    let log = cluster[2].log();
    let doubts = Vec::from_iter(log.lines().filter(|line| line.contains("were left to fill")));
    assert!(matches!(doubts[..], [line] if line.contains("single")), "{doubts:?}");
    let lost = come(&cluster[2], &[&table::RECORDS_LOST]);
    cluster[0].get("/v1/keys/single").expect(503);
    cluster[2].ask("DELETE", "/v1/admin/lost", &[], b"").expect(200);
    lost.go(&cluster[2]);
    cluster[0].get("/v1/keys/single").expect(200);
    seen.go_in_time(&cluster[2]);
}
