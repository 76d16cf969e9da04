//! `torc bucket set --read-only`, on three nodes.

use std::time::{Duration, Instant};

use serde_json::json;

use crate::dynamodb::{call, new_table, of_item};
use crate::etcd::{self, ETCD, Gateway, putting};
use crate::every_protocol::{http_answer, memcached_reply, redis_reply};
use crate::harness::{Cluster, Reply, Settings, err, eventually, run, torc};
use crate::memcached::talk;

const WAIT: Duration = Duration::from_secs(60);

#[track_caller]
fn assert_refused(reply: Reply) {
    assert!(
        matches!(&reply, Reply::Error(text) if text.contains("the bucket is read-only")),
        "{reply:?}"
    );
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn every_protocol_refuses_writes_and_reads_on_until_the_bucket_is_opened() {
    let mut cluster = Cluster::configure(&Settings {
        top: "partitions = 8\nmemcached.bucket = \"strong\"",
        ..Settings::default()
    });
    etcd::give_ports(&cluster);
    cluster.start_all();
    cluster.await_voters();
    cluster.make_bucket("k8s", ETCD);
    let item = json!({"TableName": "Orders", "Item": {"id": {"S": "a"}}});
    let write_all = |cluster: &Cluster, value: &str| {
        let node = &cluster[1];
        for bucket in ["default", "redis", "strong"] {
            http_answer(|| node.ask("PUT", &format!("/v1/kv/{bucket}/{value}"), &[], b"1")).expect(204);
        }
        assert_eq!(memcached_reply(node, "set cached 0 0 1|1|"), "STORED|");
        http_answer(|| call(node, "PutItem", &item)).expect(200);
        Gateway::at(node, "k8s").put("etcd", value);
    };
    http_answer(|| call(&cluster[0], "CreateTable", &new_table("Orders")));
    write_all(&cluster, "old");
    let buckets = ["default", "redis", "strong", "k8s", "ddb."];
    for bucket in buckets {
        assert!(run(&cluster, &format!("bucket set {bucket} --read-only yes")).contains("read_only        true"));
    }
    cluster.kill_all();
    cluster.start_all();

    let node = &cluster[2];
    for bucket in ["default", "redis", "strong"] {
        let path = format!("/v1/kv/{bucket}/old");
        assert_eq!(http_answer(|| node.get(&path)).text(), "1");
        // A bucket with siblings refuses a delete without a context earlier.
        for method in ["PUT", "DELETE"]
            .into_iter()
            .take(if bucket == "default" { 1 } else { 2 })
        {
            let refusal = node.ask(method, &path, &[], b"");
            assert!(
                refusal.status == 503 && refusal.text().contains("read-only"),
                "{}",
                refusal.text()
            );
        }
    }
    for database in [0, 1] {
        let mut redis = node.database(database);
        for line in [
            "SET old 2",
            "APPEND old x",
            "DEL old",
            "EXPIRE old 1",
            "HSET hash a 1",
            "MSET a 1 b 1",
            "FLUSHDB",
        ] {
            assert_refused(redis.call(line));
        }
        assert_eq!(redis.call("GET old").text(), "1");
    }
    let mut redis = node.database(1);
    for line in [
        "BLPOP list 1",
        "TORC.LOCK lock 1000 me",
        "FUNCTION FLUSH",
        "EVAL return(redis.call('del','old')) 0",
    ] {
        assert_refused(redis.call(line));
    }
    assert_refused(redis.call("MOVE old 2"));
    assert_eq!(node.database(2).call("EXISTS old").text(), "0");
    assert_eq!(redis_reply(node, "EVAL return(redis.call('get','old')) 0").text(), "1");
    ["MULTI", "GET old", "DEL old"]
        .into_iter()
        .for_each(|line| drop(redis.call(line)));
    assert_refused(redis.call("EXEC"));
    assert!(
        talk(node, "delete cached|")
            .expect("the port is open")
            .starts_with("SERVER_ERROR READONLY")
    );
    assert_eq!(memcached_reply(node, "get cached|"), "VALUE cached 0 1|1|END|");
    let found = http_answer(|| call(node, "GetItem", &of_item(json!({"ConsistentRead": true}))));
    assert_eq!(found.json()["Item"], item["Item"]);
    for (operation, request) in [
        ("DeleteItem", of_item(json!({}))),
        ("DeleteTable", json!({"TableName": "Orders"})),
    ] {
        let refusal = call(node, operation, &request);
        assert!(
            refusal.status == 503 && refusal.text().contains("read-only"),
            "{}",
            refusal.text()
        );
    }
    let mut gateway = Gateway::at(node, "k8s");
    assert_eq!(gateway.pairs(0), "etcd=old");
    let in_txn = json!({"success": [{"request_put": putting("etcd", "new")}]});
    for (path, request) in [
        ("kv/put", putting("etcd", "new")),
        ("kv/txn", in_txn),
        ("kv/deleterange", json!({"key": "AA==", "range_end": "AA=="})),
    ] {
        assert!(gateway.refusal(path, &request).contains("read-only"));
    }

    for bucket in buckets {
        assert!(!run(&cluster, &format!("bucket set {bucket} --read-only no")).contains("read_only"));
    }
    write_all(&cluster, "new");
}

/// An export and an import lost the writes that were acknowledged in between.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_copy_of_a_closed_bucket_has_every_acknowledged_write_and_takes_writes() {
    let cluster = Cluster::of(3, "partitions = 16");
    cluster.split_strong(2);
    let started = Instant::now();
    let count_until_refused = |at: usize, database, line: &str| {
        let mut redis = cluster[at].database(database);
        let replies = std::iter::from_fn(|| (started.elapsed() < WAIT).then(|| redis.call(line)));
        let taken = replies.take_while(|reply| !matches!(reply, Reply::Error(text) if text.contains("read-only")));
        let (errors, done): (Vec<_>, Vec<_>) = taken.partition(|reply| matches!(reply, Reply::Error(_)));
        let unknown = errors.iter().filter(|error| error.text().contains("UNKNOWN")).count();
        (done.len(), unknown)
    };
    let both = "EVAL redis.call('append',KEYS[1],'x')return(redis.call('append',KEYS[2],'x')) 2 a b";
    let counts = std::thread::scope(|scope| {
        let writers = [(1, 0, "APPEND a x"), (2, 1, both)];
        let writers = writers.map(|(at, database, line)| scope.spawn(move || count_until_refused(at, database, line)));
        eventually("both count", WAIT, || {
            [0, 1].iter().all(|database| {
                cluster[0]
                    .database(*database)
                    .call("STRLEN a")
                    .text()
                    .parse::<u64>()
                    .is_ok_and(|count| count > 20)
            })
        });
        run(&cluster, "bucket set redis --read-only yes");
        run(&cluster, "bucket set strong --read-only yes");
        writers.map(|writer| writer.join().expect("it has not panicked"))
    });
    let folder = tempfile::tempdir().expect("a folder");
    let folder = folder.path().join("export");
    run(&cluster, &format!("export --all {}", folder.display()));
    for bucket in ["redis", "strong"] {
        run(&cluster, &format!("bucket drop {bucket} --yes"));
    }
    run(&cluster, &format!("import --all {}", folder.display()));
    for (database, (done, unknown)) in (0..).zip(counts) {
        let count = cluster[0].database(database).call("STRLEN a").text();
        assert!(
            (done..=done + unknown).contains(&count.parse().expect("a number")),
            "{count} for {done}"
        );
        assert_eq!(cluster[0].database(database).call("SET b 1"), Reply::ok());
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_command_names_the_member_that_it_waits_for() {
    let mut cluster = Cluster::of(3, "partitions = 8");
    cluster[2].kill();
    let failed = torc(&cluster, &["bucket", "set", "redis", "--read-only", "yes"]);
    assert!(
        !failed.status.success() && err(&failed).contains("n3 does not answer"),
        "{failed:?}"
    );
    assert_refused(cluster[1].resp().call("SET a 1"));
    cluster[2].start();
    cluster[2].await_ready();
    run(&cluster, "bucket set redis --read-only yes");
    assert_refused(cluster[2].resp().call("SET a 1"));
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn no_bucket_is_read_only_while_the_upgrade_is_held() {
    let cluster = Cluster::of(1, "partitions = 8\nupgrade_hold = true");
    let refused = torc(&cluster, &["bucket", "set", "strong", "--read-only", "yes"]);
    assert!(err(&refused).contains("'read_only' needs release 0.6.0"), "{refused:?}");
    run(&cluster, "bucket set strong --read-only no");
    assert_eq!(redis_reply(&cluster[0], "SET a 1"), Reply::ok());
}
