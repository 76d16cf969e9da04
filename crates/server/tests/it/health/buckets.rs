//! Findings about buckets that refuse requests although their nodes serve.

use serde_json::json;
use torc_frontends::findings::table;

use super::{WAIT, come, come_while, restart_with, small};
use crate::etcd::{self, encoded};
use crate::harness::{Cluster, Settings, done, eventually, torc};

/// Every command failed, and counted as its client's mistake.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_redis_database_whose_bucket_was_dropped_is_found() {
    let cluster = Cluster::start(&Settings {
        top: "partitions = 16\nredis_cluster = true",
        ..small(1)
    });
    let node = &cluster[0];
    let state = || node.resp().call("CLUSTER INFO").text();
    for (database, expected) in [("0", "cluster_state:fail"), ("7", "cluster_state:ok")] {
        cluster.make_bucket("jobs", "{}");
        done(&torc(&cluster, &["cluster", "set-database", database, "jobs"]));
        done(&torc(&cluster, &["bucket", "drop", "jobs", "--yes"]));
        let missing = come(node, &[&table::DATABASE_WITHOUT_BUCKET]);
        let cause = format!("Redis database {database} is not served: there is no bucket 'jobs'");
        assert_eq!(missing.cause(0), cause);
        eventually(expected, WAIT, || state().contains(expected));
        done(&torc(&cluster, &["cluster", "set-database", database, "redis"]));
        missing.go(node);
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_load_of_an_etcd_bucket_that_has_broken_off_is_found_also_after_a_restart() {
    let mut cluster = etcd::of_nodes(1);
    let load = |cluster: &Cluster, part: serde_json::Value| {
        let headers = [("content-type", "application/json")];
        cluster[0]
            .ask("PUT", "/v1/etcd/k8s", &headers, part.to_string().as_bytes())
            .expect(204);
    };
    let key = json!({"key": encoded("k"), "create_revision": 2, "mod_revision": 2, "version": 1});
    load(&cluster, json!({"revision": 9, "kvs": [key]}));
    let before = come(&cluster[0], &[&table::BUCKET_HALF_LOADED]);
    restart_with(&mut cluster[0], &[]);
    let after = come(&cluster[0], &[&table::BUCKET_HALF_LOADED]);
    assert_eq!(after.findings[0]["subject"]["bucket"], "k8s");
    load(&cluster, json!({"revision": 9, "is_last": true}));
    before.go(&cluster[0]);
    after.go(&cluster[0]);
}

/// Just above its mark a disk still refuses values. That was blamed on memory buckets, although there were none.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_full_disk_and_full_memory_buckets_are_each_named_only_while_they_are_full() {
    let cluster = Cluster::start(&Settings {
        top: "partitions = 16\nmemory_max = \"32MiB\"",
        buckets: &[("cache", r#"{"conflict":"lww","storage":"memory"}"#)],
        ..small(1)
    });
    let node = &cluster[0];
    let warnings_with = |free_mib: u64| {
        node.faults(&json!({"free_bytes": free_mib << 20}).to_string());
        let mut warnings = String::new();
        eventually("the disk is named", WAIT, || {
            warnings = node.json("/v1/status")["warnings"].to_string();
            warnings.contains(&format!("{free_mib} MiB are free on the disk, and 272 MiB are needed"))
        });
        warnings
    };
    for free_mib in [200, 271] {
        assert!(!warnings_with(free_mib).contains("memory buckets"));
    }
    let full = come(node, &[&table::DISK_FULL]);
    node.faults(&json!({"free_bytes": 272 << 20}).to_string());
    full.go(node);

    let value = vec![b'v'; 1_000_000];
    let mut count = 0;
    let full = come_while(node, &[&table::DISK_FULL], || {
        count += 1;
        node.ask("PUT", &format!("/v1/kv/cache/{count}"), &[], &value);
    });
    assert!(full.cause(0).starts_with("memory buckets hold"), "{}", full.cause(0));
    assert!(warnings_with(200).contains("memory buckets"));
    node.faults("{}");
    done(&torc(&cluster, &["bucket", "drop", "cache", "--yes"]));
    full.go(node);
}
