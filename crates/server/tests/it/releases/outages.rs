//! A node's directory and backups with what 0.6.0 adds to format 9: the dates and outages of Raft groups, the part of a
//! change feed that watchers may read, and a strict bucket.

use super::fixtures::{pack, unpack_into};
use super::merging::one_node;
use crate::backups::{back_up, listed, run};
use crate::harness::{Cluster, Reply};

const BUCKETS: [&str; 2] = ["strong", "wide"];
/// The outage of the fixture is staged by a first start with a clock that is so far behind.
const OUTAGE_SECONDS: i64 = 7_200;
const TTL_SECONDS: i64 = 3_000_000_000;

fn call(cluster: &Cluster, bucket: &str, line: &str) -> Reply {
    let mut redis = cluster[0].resp();
    assert_eq!(redis.call(&format!("TORC.USE {bucket}")), Reply::ok());
    redis.call(line)
}

fn with_fixture(names: &[&str]) -> Cluster {
    let mut cluster = one_node();
    unpack_into(cluster.dir.path(), "0.6.0", "outages", names);
    cluster.start_all();
    cluster
}

fn check(cluster: &Cluster) {
    run(cluster, "cluster wait");
    assert_eq!(cluster[0].json("/v1/buckets/redis")["strict"], true);
    for bucket in BUCKETS {
        assert_eq!(call(cluster, bucket, "MGET lasting brief after").text(), "1 nil 3");
        let Reply::Integer(deadline) = call(cluster, bucket, "EXPIRETIME lasting") else {
            panic!("{bucket}: no date");
        };
        let Reply::Integer(left) = call(cluster, bucket, "TTL lasting") else {
            panic!("{bucket}: no ttl");
        };
        let now = std::time::UNIX_EPOCH.elapsed().expect("it is later").as_secs() as i64;
        assert!(
            (now + left).abs_diff(deadline) < 600,
            "{bucket}: each outage counts once"
        );
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_directory_with_outages_opens_whole_and_counts_the_time_since() {
    check(&with_fixture(&["n1"]));
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_backup_after_an_outage_restores() {
    let cluster = with_fixture(&["backups"]);
    let id = listed(&cluster)[0]["id"].take();
    run(
        &cluster,
        &format!("restore {} --all --replace --yes", id.as_str().expect("an ID")),
    );
    check(&cluster);
}

#[test]
#[ignore = "no test: writes the fixture of outages"]
fn store_outages() {
    let mut cluster = one_node();
    std::fs::create_dir(cluster.dir.path().join("backups")).expect("a folder");
    cluster[0].set("clock.offset_ms", &(-1_000 * OUTAGE_SECONDS).to_string());
    cluster.start_all();
    cluster.make_bucket("wide", r#"{"mode":"consistent","groups":2}"#);
    run(&cluster, "bucket set redis --strict");
    run(&cluster, "cluster wait");
    for bucket in BUCKETS {
        call(&cluster, bucket, &format!("SET lasting 1 EX {TTL_SECONDS}"));
        call(&cluster, bucket, &format!("SET brief 2 EX {}", OUTAGE_SECONDS / 2));
    }
    cluster.stop_all();
    cluster[0].set("clock.offset_ms", "0");
    cluster.start_all();
    back_up(&cluster);
    for bucket in BUCKETS {
        let watch = cluster[0].http().send("GET", &format!("/v1/watch/{bucket}"), &[], b"");
        assert_eq!(watch.expect("an answer").status, 200);
        call(&cluster, bucket, "SET after 3");
    }
    back_up(&cluster);
    check(&cluster);
    cluster.stop_all();
    pack(
        cluster.dir.path(),
        env!("CARGO_PKG_VERSION"),
        "outages",
        &["n1", "backups"],
    );
}
