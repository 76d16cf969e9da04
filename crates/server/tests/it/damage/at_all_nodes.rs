//! Damage at all nodes at once: what has a good copy is repaired, and what has none is reported as lost.

use std::path::Path;

use torc_frontends::findings::table;

use super::{
    CONSISTENT_COUNT, COUNT, REPAIR_TIME_MAX, files_with, flip, metric, newest_segment, read_all, value, written,
};
use crate::harness::{Cluster, eventually, torc_with};
use crate::health::come;

/// Flips a bit in each copy of a value that a stopped node has in its tables or value files.
fn flip_value(dir: &Path, at: usize) {
    let value = value(at);
    let mut flipped = 0;
    for file in files_with(dir, "/tables/records/") {
        let bytes = std::fs::read(&file).expect("readable");
        for at in memchr::memmem::find_iter(&bytes, &value[100..132]) {
            flip(&file, at);
            flipped += 1;
        }
    }
    assert!(flipped > 0, "value {at} is in no table");
}

/// Flips a bit in these values of each node, in the available and the consistent bucket, and has all nodes scrub.
fn damage_all(cluster: &mut Cluster, values: [&[usize]; 3]) {
    eventually("the first segment is released", REPAIR_TIME_MAX, || {
        cluster[0].ask("PUT", "/v1/kv/redis/busy", &[], b"v");
        cluster
            .nodes
            .iter()
            .all(|node| files_with(&node.dir.join("store"), ".log").len() == 1)
    });
    cluster.stop_all();
    for (node, values) in cluster.nodes.iter().zip(values) {
        values.iter().for_each(|at| flip_value(&node.dir, *at));
    }
    cluster.start_all();
    cluster.await_ready();
    for node in 0..3 {
        let asked = torc_with(cluster, node, &["admin", "scrub", "--run", "--rate", "1GiB"], b"");
        assert!(asked.status.success(), "{asked:?}");
    }
}

fn has_consistent_value(cluster: &Cluster, at: usize) -> bool {
    let answer = cluster[0].get(&format!("/v1/kv/strong/k{at}"));
    assert_ne!(answer.status, 404, "k{at}");
    answer.body == value(at)
}

/// A bad value must not cost the tables that point to its file: all three nodes would give those up at once.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn bad_values_at_all_nodes_cost_one_fetch_each_and_one_without_a_good_copy_is_reported() {
    let mut cluster = written();
    damage_all(&mut cluster, [&[10, 40], &[20, 40], &[30, 40]]);
    let lost = [0, 1, 2].map(|node| come(&cluster[node], &[&table::RECORDS_LOST]));
    for node in 0..3 {
        eventually("two records are fetched, and two are lost", REPAIR_TIME_MAX, || {
            let count = |name| metric(&cluster, node, &format!("torc_{name}_records_total"));
            ["mended", "lost", "rebuilt"].map(count) == [2.0, 2.0, 0.0]
        });
    }
    eventually("all other records are served", REPAIR_TIME_MAX, || {
        read_all(&cluster, 0) == COUNT - 1
            && (0..CONSISTENT_COUNT).all(|at| has_consistent_value(&cluster, at) == (at != 40))
    });
    for (node, lost) in lost.into_iter().enumerate() {
        let dropped = torc_with(&cluster, node, &["admin", "scrub", "--drop-lost"], b"");
        assert!(dropped.status.success(), "{dropped:?}");
        lost.go(&cluster[node]);
    }
    for target in ["/v1/kv/default/k40", "/v1/kv/strong/k40"] {
        eventually("the lost record is removed", REPAIR_TIME_MAX, || {
            cluster[0].get(target).status == 404
        });
        cluster[0].ask("PUT", target, &[], b"new").expect(204);
    }
}

/// The unreadable key aborted every step of the sweep, so that no other key expired, and no finding said so.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_lost_key_that_cannot_expire_is_a_finding_and_holds_up_no_other_key() {
    let mut cluster = Cluster::of(1, "partitions = 16\nmemory_max = \"32MiB\"");
    let mut redis = cluster[0].database(1);
    redis.insist(&[b"TORC.HOLDEXPIRY", b"600000"]);
    redis.insist(&[b"SET", b"{a}lost", &value(40), b"PX", b"1"]);
    redis.insist(&[b"SET", b"{a}sound", b"v", b"PX", b"50"]);
    // Only a full segment of the log is written to tables, and then released. The filler goes to the same bucket, or
    // its Raft log could keep a good copy of the key, which the restart would apply again.
    let first_segment = newest_segment(&cluster[0].dir);
    let filler = vec![0; 500_000];
    for _ in 0..140 {
        cluster[0].ask("PUT", "/v1/kv/strong/filler", &[], &filler).expect(204);
    }
    eventually("the first segment is released", REPAIR_TIME_MAX, || {
        cluster[0].ask("PUT", "/v1/kv/redis/busy", &[], b"v");
        !first_segment.exists()
    });
    cluster.stop_all();
    flip_value(&cluster[0].dir, 40);
    cluster.start_all();
    cluster.await_ready();
    let node = &cluster[0];
    node.faults(r#"{"age_seconds":60}"#);
    node.database(1).insist(&[b"TORC.HOLDEXPIRY", b"0"]);
    eventually("the sound key expires", REPAIR_TIME_MAX, || {
        metric(&cluster, 0, "torc_expired_keys_total") == 1.0
    });
    let failing = come(node, &[&table::SWEEP_FAILS]);
    assert_eq!(
        failing.findings[0]["cause"],
        "in bucket 'strong', the expiry of keys keeps failing: the store can't read a record"
    );
    failing.go_while(node, || drop(node.ask("DELETE", "/v1/admin/lost", &[], b"")));
}

/// The consistent bucket's values that are in no value file, in their stored order. That differs between clusters.
fn consistent_values_in_tables(cluster: &Cluster) -> Vec<usize> {
    let page = cluster[0].json("/v1/keys/strong");
    let items = page["items"].as_array().expect("a list");
    let keys = items.iter().map(|item| item["key"].as_str().expect("a key"));
    let numbers = keys.map(|key| key[1..].parse::<usize>().expect("a number"));
    numbers.filter(|at| !at.is_multiple_of(10)).collect()
}

/// The node was healthy after a restart, until its scrub came to the records again.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn lost_records_stay_a_finding_across_a_restart() {
    let mut cluster = written();
    damage_all(&mut cluster, [&[40], &[40], &[40]]);
    eventually("the loss is saved", REPAIR_TIME_MAX, || {
        cluster[0].dir.join("losses").exists()
    });
    // Without the other replicas, the node can't find out again that they lack the records too.
    (0..3).for_each(|node| cluster[node].kill());
    cluster[0].start();
    eventually("it listens", REPAIR_TIME_MAX, || {
        std::net::TcpStream::connect(cluster[0].http_address()).is_ok()
    });
    let drop_lost = |cluster: &Cluster| cluster[0].ask("DELETE", "/v1/admin/lost", &[], b"").expect(200);
    drop_lost(&cluster);
    let lost = come(&cluster[0], &[&table::RECORDS_LOST]);

    (1..3).for_each(|node| cluster[node].start());
    cluster.await_ready();
    let asked = torc_with(&cluster, 0, &["admin", "scrub", "--run", "--rate", "1GiB"], b"");
    assert!(asked.status.success(), "{asked:?}");
    eventually("both records are found again", REPAIR_TIME_MAX, || {
        metric(&cluster, 0, "torc_lost_records_total") >= 2.0
    });
    drop_lost(&cluster);
    lost.go(&cluster[0]);
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn bad_blocks_at_all_nodes_lose_nothing() {
    let mut cluster = written();
    // A block that is damaged at all nodes would be lost, so the values lie several blocks apart.
    let stored = consistent_values_in_tables(&cluster);
    let [first, second, third] = [4, 11, 18].map(|at| [stored[at], stored[at + 21]]);
    damage_all(&mut cluster, [&first, &second, &third]);
    eventually("all of it is repaired", REPAIR_TIME_MAX, || {
        (0..3).all(|node| metric(&cluster, node, "torc_discarded_files_total") > 0.0)
            && read_all(&cluster, 0) == COUNT
            && (0..CONSISTENT_COUNT).all(|at| has_consistent_value(&cluster, at))
    });
    assert!((0..3).all(|node| metric(&cluster, node, "torc_lost_records_total") == 0.0));
}
