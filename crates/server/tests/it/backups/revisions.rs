//! No revision is given out twice under one bucket's name. A bucket that was created again counted from 1, and each
//! restore of one backup began at the same revision.

use super::*;
use crate::etcd::{ETCD, Gateway, address, number, with_ports};

/// Checks that the etcd bucket has begun anew above `last`, and returns a new revision.
#[track_caller]
fn revision_above(cluster: &Cluster, last: i64) -> i64 {
    let revision = Gateway::at(&cluster[0], "k8s").put("k", "v");
    assert!(revision > last, "{revision} after {last}");
    let resumed = Gateway::at(&cluster[0], "k8s").watch(last + 1).next();
    assert!(number(&resumed["result"]["compact_revision"]) > last, "{resumed}");
    revision
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_revisions_of_etcd_rise_over_drops_restores_a_load_and_a_clock_that_goes_back() {
    let target = Target::new();
    let mut cluster = with_ports(target.cluster(1, ""));
    let mut last = Gateway::at(&cluster[0], "k8s").put("k", "v");
    assert_eq!(last, 2, "a first bucket counts as etcd does");
    cluster.make_bucket("copy", ETCD);
    assert_eq!(Gateway::at(&cluster[0], "copy").put("k", "v"), 2);
    back_up(&cluster);
    let create = "bucket create k8s --api etcd";
    let restore = "restore latest --bucket k8s --yes";
    let load = format!("load k8s --from etcd://{}", address(&cluster[0], "copy"));
    let rename = "restore latest --bucket copy --as k8s --yes";
    for lines in [&[create][..], &[restore], &[restore], &[create, &load], &[rename]] {
        run(&cluster, "bucket drop k8s --yes");
        for line in lines {
            run(&cluster, line);
        }
        last = revision_above(&cluster, last);
    }
    run(&cluster, "bucket drop k8s --yes");
    cluster[0].stop();
    cluster[0].set("clock.offset_ms", "-86400000");
    cluster.start_all();
    run(&cluster, create);
    revision_above(&cluster, last);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_source_far_ahead_of_the_cluster_loads_into_a_new_name_whose_revisions_then_only_rise() {
    let old = crate::etcd::of_nodes(1);
    let create = |from: u64, settings: &str, status| {
        let path = format!("/v1/buckets/copy?from={from}");
        let answer = old[0].http().send("PUT", &path, &[], settings.as_bytes());
        answer.expect("an answer").expect(status);
    };
    create((1 << 52) + 1, ETCD, 400);
    create(1 << 51, "{}", 400);
    create(1 << 51, ETCD, 201);
    create(1 << 52, ETCD, 412);
    let mut last = Gateway::at(&old[0], "copy").put("old", "v");
    assert!(last > 1 << 51);
    let load = |name: &str| format!("load {name} --from etcd://{}", address(&old[0], "copy"));

    run(&old, &format!("{} --check", load("k8s")));
    assert_eq!(Gateway::at(&old[0], "k8s").put("own", "v"), 2);
    assert_has(&refused(&old, &load("k8s")), "has been written to");
    assert_eq!(Gateway::at(&old[0], "k8s").pairs(0), "own=v");

    let target = Target::new();
    let cluster = with_ports(target.cluster(1, ""));
    run(&cluster, "bucket set k8s --value-bytes-max 4096");
    let settings = cluster[0].get("/v1/buckets/k8s").json();
    run(&cluster, &load("k8s"));
    assert_eq!(cluster[0].get("/v1/buckets/k8s").json(), settings);
    let copied = Gateway::at(&cluster[0], "k8s").kvs(0);
    assert_eq!(copied, Gateway::at(&old[0], "copy").kvs(0));
    back_up(&cluster);
    last = revision_above(&cluster, last);
    for line in ["bucket create k8s --api etcd", "restore latest --bucket k8s --yes"] {
        run(&cluster, "bucket drop k8s --yes");
        run(&cluster, line);
        last = revision_above(&cluster, last);
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn revisions_rise_at_a_node_that_has_lost_its_list_of_names() {
    let mut cluster = crate::etcd::of_nodes(1);
    let last = Gateway::at(&cluster[0], "k8s").put("k", "v");
    run(&cluster, "bucket drop k8s --yes");
    cluster[0].stop();
    std::fs::remove_file(cluster[0].dir.join("buckets")).expect("the node has written it");
    cluster.start_all();
    cluster[0].stop();
    cluster.start_all();
    run(&cluster, "bucket create k8s --api etcd");
    revision_above(&cluster, last);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn revisions_rise_where_a_node_without_its_list_of_names_creates_a_listed_bucket_again() {
    let mut cluster = crate::etcd::of_nodes(1);
    let last = Gateway::at(&cluster[0], "k8s").put("k", "v");
    run(&cluster, "bucket drop k8s --yes");
    cluster[0].stop();
    std::fs::remove_file(cluster[0].dir.join("buckets")).expect("the node has written it");
    cluster[0].set("buckets", "[{ name = 'k8s', mode = 'consistent', api = 'etcd' }]");
    cluster.start_all();
    eventually("the listed bucket is created", Duration::from_secs(30), || {
        cluster[0].get("/v1/buckets/k8s").status == 200
    });
    run(&cluster, "cluster wait");
    revision_above(&cluster, last);
}

/// Release 0.4.0 wrote only three fields of the list. The others are in the copy that 0.5.0 has left.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn revisions_rise_after_an_old_release_has_rewritten_the_list_of_names() {
    let target = Target::new();
    let mut cluster = with_ports(target.cluster(1, ""));
    Gateway::at(&cluster[0], "k8s").put("k", "v");
    back_up(&cluster);
    run(&cluster, "restore latest --bucket k8s --replace --yes");
    let last = Gateway::at(&cluster[0], "k8s").put("k", "v");
    run(&cluster, "bucket drop k8s --yes");
    cluster[0].stop();
    let path = cluster[0].dir.join("buckets");
    let text = std::fs::read(&path).expect("the node has written it");
    std::fs::write(cluster[0].dir.join("revisions"), &text).expect("written");
    let mut fields: serde_json::Map<_, _> = serde_json::from_slice(&text).expect("an object");
    fields.retain(|name, _| ["cluster", "complete_to", "names"].contains(&name.as_str()));
    std::fs::write(path, serde_json::to_vec(&fields).expect("JSON")).expect("written");
    cluster.start_all();
    run(&cluster, "bucket create k8s --api etcd");
    revision_above(&cluster, last);
}

/// A restore makes the revisions jump, which only the nodes see that know the restored bucket.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn revisions_rise_at_a_node_that_has_joined_after_a_restore_and_a_drop() {
    let target = Target::new();
    let mut cluster = with_ports(target.cluster(1, ""));
    Gateway::at(&cluster[0], "k8s").put("k", "v");
    back_up(&cluster);
    run(&cluster, "restore latest --bucket k8s --replace --yes");
    let last = Gateway::at(&cluster[0], "k8s").put("k", "v");
    run(&cluster, "bucket drop k8s --yes");
    cluster.add().start();
    cluster.await_ready();
    let created = cluster[1].http().send("PUT", "/v1/buckets/k8s", &[], ETCD.as_bytes());
    created.expect("an answer").expect(201);
    run(&cluster, "cluster wait");
    revision_above(&cluster, last);
}

/// Takes locks in many slots, checks that their tokens are above `last`, and returns the highest.
#[track_caller]
fn token_above(cluster: &Cluster, last: u64) -> u64 {
    let take = |at| done(&torc(cluster, &format!("lock acquire job-{last}-{at} --wait 30")));
    let tokens = Vec::from_iter((0..8).map(|at| take(at).trim().parse::<u64>().expect("a token")));
    assert!(tokens.iter().all(|token| *token > last), "{tokens:?} after {last}");
    tokens.into_iter().fold(0, u64::max)
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn fencing_tokens_rise_in_a_split_bucket_and_in_each_cluster_that_replaces_a_lost_one() {
    let target = Target::new();
    let cluster = target.cluster(1, "");
    let mut last = token_above(&cluster, 0);
    cluster.split_strong(2);
    last = token_above(&cluster, last);
    let id = back_up(&cluster);
    drop(cluster);
    for _ in 0..2 {
        let cluster = target.cluster(1, "");
        run(&cluster, &format!("restore {id} --bucket strong --replace --yes"));
        last = token_above(&cluster, last);
    }
}
