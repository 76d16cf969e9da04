//! A merging bucket as each release has stored it: in a node's directory, in an export and in backups. Its counters and
//! sets are records of version 4 in 0.4.0, and of version 5 in 0.5.0.

use super::fixtures::unpack_into;
use crate::backups::{listed, run};
use crate::harness::{Cluster, Reply};

const RELEASES: [&str; 2] = ["0.4.0", "0.5.0"];
const HALVES: [&str; 2] = ["flushed", "logged"];
/// The node was killed so often, after one `INCR folded` each time. A counter with more than 16 shares is folded.
const CRASHES: u64 = 18;

/// A node that is not started yet. It has its backups in `backups` beside its own directory.
pub fn one_node() -> Cluster {
    let cluster = super::format_8::one_node();
    cluster[0].set("backup.to", &format!("{:?}", cluster.dir.path().join("backups")));
    cluster
}

fn with_fixture(release: &str, names: &[&str]) -> Cluster {
    let mut cluster = one_node();
    unpack_into(cluster.dir.path(), release, "merging", names);
    cluster.start_all();
    cluster
}

fn check_and_count_on(cluster: &Cluster) {
    assert_eq!(cluster[0].json("/v1/buckets/votes")["conflict"], "merge");
    let folded = cluster[0].json("/v1/inspect/votes/folded")["merged"]["counter"].take();
    assert_eq!(folded["shares"][0]["fold"], true);
    let mut redis = cluster[0].resp_in("votes");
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
