//! What operators see and can do while a data centre lags, is gone, or joins.

use std::time::Duration;

use serde_json::json;
use torc_frontends::findings::table;
use torc_testkit::wan::Link;

use super::data::{say, using};
use super::data_centres::{BUCKET, start_with};
use crate::backups::listed;
use crate::harness::{Cluster, Reply, Settings, done, err, eventually, torc, torc_with};
use crate::health::come;

const WAIT: Duration = Duration::from_secs(60);

#[track_caller]
fn run_at(cluster: &Cluster, node: usize, line: &str) -> String {
    done(&torc_with(cluster, node, &Vec::from_iter(line.split(' ')), b""))
}

#[track_caller]
fn run(cluster: &Cluster, line: &str) -> String {
    run_at(cluster, 0, line)
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn a_site_that_is_behind_is_shown_and_waited_for() {
    let (mut cluster, wan) = start_with(|_| {});
    wan.set(Link::Narrow(20_000));
    let mut east = using(&cluster[0], BUCKET);
    let value = |key: u64| String::from_iter((0..500).map(|at| format!("{:x}", (key * 500 + at).pow(3) % 65_521)));
    for key in 0..300 {
        assert_eq!(east.call(&format!("SET {key} {}", value(key))), Reply::ok());
    }
    let early = torc(&cluster, &["cluster", "wait", "--timeout", "3"]);
    assert!(err(&early).contains("west is"), "{}", err(&early));
    assert_eq!(cluster[0].json("/v1/status")["data_centres"][0]["dc"], "west");
    assert!(cluster[0].get("/metrics").metric("torc_data_centre_behind_seconds") > 2.0);
    assert!(run(&cluster, "cluster status").contains("Data centre west is"));
    cluster[0].faults(r#"{"age_seconds":60}"#);
    let behind = come(&cluster[0], &[&table::DATA_CENTRE_BEHIND]);

    wan.set(Link::Narrow(200_000));
    run(&cluster, "cluster wait --timeout 120");
    behind.go(&cluster[0]);
    (0..3).for_each(|at| cluster[at].kill());
    let mut west = using(&cluster[3], BUCKET);
    for key in 0..300 {
        assert_eq!(west.call(&format!("GET {key}")).text(), value(key));
    }
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn the_surviving_site_makes_a_partial_backup() {
    let (mut cluster, _wan) = start_with(|cluster| {
        let folder = cluster.dir.path().join("backups");
        std::fs::create_dir(&folder).expect("a folder");
        for node in &cluster.nodes {
            node.set("backup.to", &format!("{folder:?}"));
            node.set("backup.patience_seconds", "3");
        }
    });
    for bucket in ["default", "redis", "strong"] {
        run(&cluster, &format!("bucket drop {bucket} --yes"));
    }
    say(&mut using(&cluster[0], BUCKET), "TORC.QUORUM all all; INCRBY n 5");
    cluster.await_voters();
    let east_voters = cluster[0].members("voter")[..3]
        .iter()
        .filter(|it| **it == true)
        .count();
    let (kept, lost) = if east_voters >= 3 { (0, 3..6) } else { (3, 0..3) };
    lost.clone().for_each(|at| cluster[at].kill());
    eventually("the rest has a leader", WAIT, || {
        cluster[kept].json("/v1/status")["group"]["has_majority"] == true
    });
    assert!(run_at(&cluster, kept, "--json backup now").contains("The backup is partial"));
    let partial = come(&cluster[kept], &[&table::BACKUP_PARTIAL]);

    lost.for_each(|at| cluster[at].start());
    run(&cluster, "cluster wait");
    assert_eq!(listed(&cluster)[0]["content"]["partial"], json!([BUCKET]));
    let restored = run(&cluster, &format!("restore latest --bucket {BUCKET} --as copy --yes"));
    assert!(restored.contains("in one data centre alone"), "{restored}");
    assert_eq!(say(&mut using(&cluster[0], "copy"), "GET n"), "5");
    run(&cluster, "backup now");
    partial.go(&cluster[kept]);
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn a_site_without_copies_backs_up_those_of_another() {
    let mut cluster = Cluster::configure(&Settings::default());
    let folder = cluster.dir.path().join("backups");
    std::fs::create_dir(&folder).expect("a folder");
    for (at, node) in cluster.nodes.iter().enumerate() {
        node.set("dc", &format!("\"dc{at}\""));
        node.set("backup.to", &format!("{folder:?}"));
        node.set("backup.patience_seconds", "3");
    }
    cluster.start_all();
    run(&cluster, "bucket create m --conflict merge --placement dc0=1,dc1=1");
    run(&cluster, "cluster wait");
    say(&mut using(&cluster[0], "m"), "INCRBY n 5");
    cluster.await_voters();
    cluster[1].kill();
    eventually("the rest has a leader", WAIT, || {
        cluster[0].json("/v1/status")["group"]["has_majority"] == true
    });
    assert!(run(&cluster, "--json backup now").contains("it has m as one data centre held them"));
}

/// Buckets once spread over a site as soon as it joined, and the first site then failed requests when the link was cut.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn buckets_stay_when_a_site_joins_until_the_operator_chooses() {
    let mut cluster = Cluster::of(3, "partitions = 4");
    cluster.make_bucket("local", r#"{"r":"local_quorum"}"#);
    let node = cluster.add();
    node.set("dc", r#""dc2""#);
    node.start();
    node.await_ready();
    let held_far = |line: &str| {
        run(&cluster, line);
        run(&cluster, "cluster wait");
        cluster[0].members("holds")[3].as_u64().expect("a count")
    };
    assert_eq!(held_far("bucket create pair --n 2"), 0);
    let unused = come(&cluster[0], &[&table::DATA_CENTRE_UNUSED]);

    assert_eq!(held_far("cluster apply --spread --yes"), 8);
    unused.go(&cluster[0]);
    let fragile = come(&cluster[0], &[&table::LOCAL_QUORUM_FRAGILE]);

    assert!(err(&torc(&cluster, &["cluster", "pin"])).contains("dc1, dc2"));
    assert_eq!(held_far("cluster pin dc1"), 0);
    fragile.go(&cluster[0]);
    assert_eq!(held_far("bucket set pair --placement spread"), 4);
}
