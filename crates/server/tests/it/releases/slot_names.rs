//! A node's directory and backup with a bucket of 0.6.0 that is whole, and has slots in its names.

use super::fixtures::{pack, unpack_into};
use super::merging::one_node;
use crate::backups::{back_up, listed, run};
use crate::harness::Cluster;
use crate::split_buckets::first_split::{check, fill, split_and_check};

fn with_fixture(names: &[&str]) -> Cluster {
    let mut cluster = one_node();
    unpack_into(cluster.dir.path(), "0.6.0", "slot_names", names);
    cluster.start_all();
    cluster
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_whole_bucket_with_slot_names_opens_and_splits() {
    let cluster = with_fixture(&["n1"]);
    check(&mut cluster[0].resp_in("strong"));
    split_and_check(&cluster, "strong");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn its_backup_restores_and_splits() {
    let cluster = with_fixture(&["backups"]);
    let id = listed(&cluster)[0]["id"].take();
    run(
        &cluster,
        &format!("restore {} --all --replace --yes", id.as_str().expect("an ID")),
    );
    split_and_check(&cluster, "strong");
}

#[test]
#[ignore = "no test: writes the fixture of slot names"]
fn store_slot_names() {
    let mut cluster = one_node();
    std::fs::create_dir(cluster.dir.path().join("backups")).expect("a folder");
    cluster.start_all();
    fill(&mut cluster[0].resp_in("strong"));
    back_up(&cluster);
    cluster.stop_all();
    pack(
        cluster.dir.path(),
        env!("CARGO_PKG_VERSION"),
        "slot_names",
        &["n1", "backups"],
    );
}
