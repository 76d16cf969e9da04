//! A merging bucket as each release has stored it: in a node's directory, in an export and in backups. Its counters and
//! sets are records of version 4 in 0.4.0, and of version 5 in 0.5.0.

use std::time::Duration;

use super::fixtures::{pack, unpack_into};
use crate::backups::{back_up, listed, run};
use crate::harness::{Cluster, Reply, Resp, Settings, eventually};

const RELEASES: [&str; 2] = ["0.4.0", "0.5.0"];
const HALVES: [&str; 2] = ["flushed", "logged"];
/// Each start after a crash begins a share, and a counter with more than 16 is folded.
const CRASHES: u64 = 18;

/// A node that is not started yet. It has its backups in `backups` beside its own directory.
pub(super) fn one_node() -> Cluster {
    let cluster = Cluster::configure(&Settings {
        nodes: 1,
        top: "partitions = 4",
        ..Settings::default()
    });
    cluster[0].set("backup.to", &format!("{:?}", cluster.dir.path().join("backups")));
    cluster
}

fn with_fixture(release: &str, names: &[&str]) -> Cluster {
    let mut cluster = one_node();
    unpack_into(cluster.dir.path(), release, "merging", names);
    cluster.start_all();
    cluster
}

fn votes(cluster: &Cluster) -> Resp {
    let mut redis = cluster[0].resp();
    assert_eq!(redis.call("TORC.USE votes"), Reply::ok());
    redis
}

fn write(redis: &mut Resp, half: &str) {
    for line in [
        "DECRBY @:negative 9223372036854775807",
        "SET @:started -9223372036854775807",
        // The share's sum needs more than 64 bits.
        "INCRBY @:started 9223372036854775807",
        "INCRBY @:started 9223372036854775800",
        "INCR @:lasting",
        "EXPIRE @:lasting 300000000",
        "INCRBY @:reset 100",
        "DEL @:reset",
        "INCR @:reset",
        "HSET @:hash name ana",
        "HINCRBY @:hash likes 3",
        "SADD @:set a b c",
        "SREM @:set b",
    ] {
        let reply = redis.call(&line.replace('@', half));
        assert!(!matches!(reply, Reply::Error(_)), "{line}: {reply:?}");
    }
}

fn check_and_count_on(cluster: &Cluster) {
    assert_eq!(cluster[0].json("/v1/buckets/votes")["conflict"], "merge");
    let folded = cluster[0].json("/v1/inspect/votes/folded")["merged"]["counter"].take();
    assert_eq!(folded["shares"][0]["fold"], true);
    let mut redis = votes(cluster);
    assert_eq!(redis.call("INCR folded"), Reply::Integer(CRASHES as i64 + 1));
    for half in HALVES {
        for (line, expected) in [
            ("GET @:negative", "-9223372036854775807"),
            ("INCR @:started", "9223372036854775801"),
            ("INCR @:lasting", "2"),
            ("INCR @:reset", "2"),
            ("HINCRBY @:hash likes 1", "4"),
            ("HGETALL @:hash", "likes 4 name ana"),
            ("TYPE @:set", "set"),
            ("SADD @:set c d", "1"),
            ("SMEMBERS @:set", "a c d"),
        ] {
            assert_eq!(redis.call(&line.replace('@', half)).text(), expected, "{half}: {line}");
        }
        assert!(matches!(
            redis.call(&format!("TTL {half}:lasting")),
            Reply::Integer(1..)
        ));
    }
}

#[test]
fn a_directory_with_a_merging_bucket_opens_whole_and_counts_on() {
    for release in RELEASES {
        check_and_count_on(&with_fixture(release, &["n1"]));
    }
}

#[test]
fn the_export_of_a_merging_bucket_imports() {
    for release in RELEASES {
        let cluster = with_fixture(release, &["export"]);
        run(
            &cluster,
            &format!("import --all {}/export", cluster.dir.path().display()),
        );
        check_and_count_on(&cluster);
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_incremental_backup_of_a_merging_bucket_restores() {
    for release in RELEASES {
        let cluster = with_fixture(release, &["backups"]);
        let id = listed(&cluster)[0]["id"].take();
        run(
            &cluster,
            &format!("restore {} --bucket votes --yes", id.as_str().expect("an ID")),
        );
        check_and_count_on(&cluster);
    }
}

#[test]
#[ignore = "no test: writes the fixture of merging buckets"]
fn store_a_merging_bucket() {
    let mut cluster = one_node();
    std::fs::create_dir(cluster.dir.path().join("backups")).expect("a folder");
    cluster.start_all();
    cluster.make_bucket("votes", r#"{"conflict":"merge"}"#);
    for _ in 0..CRASHES {
        votes(&cluster).call("INCR folded");
        cluster.kill_all();
        cluster.start_all();
    }
    eventually("the shares are old enough for a fold", Duration::from_secs(60), || {
        votes(&cluster).call("INCRBY folded 0");
        cluster[0].json("/v1/inspect/votes/folded")["merged"]["counter"]["shares"][0]["fold"] == true
    });
    // A start flushes the log.
    for half in HALVES {
        cluster.stop_all();
        cluster.start_all();
        write(&mut votes(&cluster), half);
        back_up(&cluster);
    }
    run(
        &cluster,
        &format!("export --all {}/export", cluster.dir.path().display()),
    );
    cluster.stop_all();
    pack(
        cluster.dir.path(),
        env!("CARGO_PKG_VERSION"),
        "merging",
        &["n1", "export", "backups"],
    );
}
