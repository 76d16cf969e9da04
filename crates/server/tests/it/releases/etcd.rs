//! A bucket that serves etcd's API as 0.4.0 has stored it: in a node's directory, and in a full and an incremental
//! backup.

use serde_json::json;

use super::fixtures::unpack_into;
use super::merging::one_node;
use crate::backups::{assert_has, run};
use crate::etcd::{Gateway, all_at, give_ports};
use crate::harness::Cluster;

fn with_fixture(name: &str) -> Cluster {
    let mut cluster = one_node();
    give_ports(&cluster);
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
