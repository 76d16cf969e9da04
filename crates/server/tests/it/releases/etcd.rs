//! A bucket that serves etcd's API as 0.4.0 has stored it: in a node's directory, and in a full and an incremental
//! backup.

use serde_json::json;

use super::fixtures::{pack, unpack_into};
use crate::backups::{assert_has, back_up, run};
use crate::etcd::{ETCD, Gateway, all_at, encoded, give_ports};
use crate::harness::{Cluster, Settings};

/// A node that is not started yet. It has its backups in `backups` beside its own directory.
fn one_node() -> Cluster {
    let cluster = Cluster::configure(&Settings {
        nodes: 1,
        top: "partitions = 4",
        ..Settings::default()
    });
    cluster[0].set("backup.to", &format!("{:?}", cluster.dir.path().join("backups")));
    give_ports(&cluster);
    cluster
}

fn with_fixture(name: &str) -> Cluster {
    let mut cluster = one_node();
    unpack_into(cluster.dir.path(), "0.4.0", "etcd", &[name]);
    cluster.start_all();
    cluster
}

/// The history is not checked: it is older than a day, and so is compacted by itself.
fn check_and_write_on(cluster: &Cluster) {
    let mut client = Gateway::at(&cluster[0], "k8s");
    assert_eq!(client.pairs(0), "flushed=2 leased=x logged=1");
    let flushed = client.kvs(0).remove(0);
    assert_eq!(
        [
            &flushed["create_revision"],
            &flushed["mod_revision"],
            &flushed["version"]
        ],
        ["2", "3", "2"]
    );
    assert_has(&client.refusal("kv/range", &all_at(2)), "has been compacted");
    assert!(client.put("gone", "back") > 7);
    client.ask("lease/revoke", &json!({"ID": 7}));
    assert_eq!(client.pairs(0), "flushed=2 gone=back logged=1");
}

#[test]
fn a_directory_with_an_etcd_bucket_opens_whole() {
    check_and_write_on(&with_fixture("n1"));
}

#[test]
fn the_incremental_backup_of_an_etcd_bucket_restores() {
    let cluster = with_fixture("backups");
    let id = crate::backups::listed(&cluster)[0]["id"].take();
    run(
        &cluster,
        &format!("restore {} --bucket k8s --yes", id.as_str().expect("an ID")),
    );
    check_and_write_on(&cluster);
}

#[test]
#[ignore = "no test: writes the fixture of etcd buckets"]
fn store_an_etcd_bucket() {
    let mut cluster = one_node();
    std::fs::create_dir(cluster.dir.path().join("backups")).expect("a folder");
    cluster.start_all();
    cluster.make_bucket("k8s", ETCD);
    let mut client = Gateway::at(&cluster[0], "k8s");
    client.pairs(0);
    for (key, value) in [("flushed", "1"), ("flushed", "2"), ("gone", "1")] {
        client.put(key, value);
    }
    client.ask("lease/grant", &json!({"ID": 7, "TTL": 9_000_000_000_u64}));
    client.ask(
        "kv/put",
        &json!({"key": encoded("leased"), "value": encoded("x"), "lease": 7}),
    );
    back_up(&cluster);
    // A start flushes the log.
    cluster.stop_all();
    cluster.start_all();
    let mut client = Gateway::at(&cluster[0], "k8s");
    client.pairs(0);
    client.ask("kv/deleterange", &json!({ "key": encoded("gone") }));
    assert_eq!(client.put("logged", "1"), 7);
    client.ask("kv/compaction", &json!({"revision": 3}));
    back_up(&cluster);
    cluster.stop_all();
    pack(cluster.dir.path(), "0.4.0", "etcd", &["n1", "backups"]);
}
