//! Split buckets on real processes. Most tests replace `strong`, which is database 1.

mod caches;
mod commands;
pub mod first_split;
mod growth;
mod idle_groups;
mod isolation;
mod leaders;
mod loads;
mod locks;
mod pipelines;
pub mod rescue;
mod scans;
mod splitting;
mod stored;
mod tables;
mod unasked;
mod watches;

use std::time::Duration;

use crate::harness::{Cluster, Reply, Resp, Settings, done, err, eventually, run, torc};

const SOON: Duration = Duration::from_secs(60);

fn start(nodes: u16, groups: usize, more: &str) -> Cluster {
    let cluster = Cluster::of(nodes, &format!("partitions = 32\n{more}"));
    cluster.split_strong(groups);
    cluster
}

/// All keys that SCAN finds, sorted, as often as it finds them. `between` is called after each page.
fn scanned(redis: &mut Resp, mut between: impl FnMut()) -> Vec<String> {
    let mut keys = Vec::new();
    let mut cursor = "0".to_owned();
    loop {
        let page = redis.call(&format!("SCAN {cursor} COUNT 100")).text();
        let mut words = page.split_whitespace().map(str::to_owned);
        cursor = words.next().expect("a cursor");
        keys.extend(words);
        if cursor.parse::<u64>().expect("no error") == 0 {
            keys.sort();
            return keys;
        }
        between();
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn only_a_consistent_bucket_is_split() {
    let cluster = start(1, 2, "");
    run(&cluster, "bucket create k8s --api etcd");
    for (line, words) in [
        ("create a --groups 2", "only a consistent bucket"),
        ("set k8s --groups auto", "only a consistent bucket of keys"),
        ("set strong --groups 0", "write auto, never, or a number from 1 to 4096"),
    ] {
        let output = torc(&cluster, &Vec::from_iter(["bucket"].into_iter().chain(line.split(' '))));
        assert!(!output.status.success() && err(&output).contains(words), "{output:?}");
    }
    cluster[0].database(1).insist(&[b"SET", b"a", &[b'x'; 3_000]]);
    eventually("its size is shown", SOON, || {
        let shown = run(&cluster, "bucket show strong");
        shown.contains("slots 8192-16383 serving: n1 leads; voters n1; 2.9") && shown.contains("slots 0-8191 ")
    });
    assert!(run(&cluster, "cluster status").contains("Bucket strong is serving in 2 of 2 groups: n1 leads 2"));
    assert!(
        cluster[0]
            .get("/metrics")
            .text()
            .contains(r#"torc_raft_term{bucket="strong",first_slot="8192"}"#)
    );
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn status_has_one_line_for_all_groups_that_miss_a_node() {
    let mut cluster = start(3, 4, "");
    cluster[2].kill();
    eventually("the groups are summed up", SOON, || {
        let status = run(&cluster, "cluster status");
        let lines = Vec::from_iter(status.lines().filter(|line| line.starts_with("Bucket strong")));
        matches!(lines[..], [line] if line.contains("is degraded in 4 of 4 groups") && line.contains("missing n3."))
    });
}

#[test]
fn info_counts_the_expiring_keys_of_all_groups() {
    let cluster = start(1, 4, "");
    let mut redis = cluster[0].database(1);
    for command in ["MSET a 1 b 2", "SET c 3 EX 1000", "SET d 4 EX 1000"] {
        assert_eq!(redis.call(command), Reply::ok());
    }
    let info = redis.call("INFO keyspace").text();
    assert!(info.contains("db1:keys=4,expires=2,avg_ttl="), "{info}");
}
