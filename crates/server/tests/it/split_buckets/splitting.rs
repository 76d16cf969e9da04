//! What splits mean for others: dead nodes, readers of streams, changes of tables, and the list of buckets.

use std::time::{Instant, SystemTime};

use serde_json::{Value, json};

use super::*;
use crate::harness::{Node, on_a_terminal};

fn now_ms() -> u64 {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    since.expect("it is after 1970").as_millis() as u64
}

fn set_groups(cluster: &Cluster, bucket: &str, groups: &str) {
    eventually("the splits are ordered", SOON, || {
        torc(cluster, &["bucket", "set", bucket, "--groups", groups])
            .status
            .success()
    });
}

fn await_tables_bucket(cluster: &Cluster, groups: usize) {
    eventually("the pool is split", SOON, || {
        run(cluster, "bucket show ddb.").matches(" serving: ").count() == groups
    });
}

fn try_create(node: &Node, table: &str) -> (u16, String) {
    let request = json!({
        "TableName": table,
        "BillingMode": "PAY_PER_REQUEST",
        "AttributeDefinitions": [{ "AttributeName": "id", "AttributeType": "S" }],
        "KeySchema": [{ "AttributeName": "id", "KeyType": "HASH" }],
    });
    let answer = node.ask("POST", "/v1/dynamodb/CreateTable", &[], request.to_string().as_bytes());
    (answer.status, answer.text())
}

fn is_created((status, text): &(u16, String)) -> bool {
    *status == 200 || text.contains("ResourceInUseException")
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn splits_go_on_without_a_dead_node_and_its_new_groups_have_all_their_voters() {
    let mut cluster = start(4, 1, "");
    let mut redis = cluster[0].database(1);
    let keys = ["a", "b", "c", "d", "e", "f", "g", "h"];
    keys.iter()
        .for_each(|key| redis.insist(&[b"SET", key.as_bytes(), b"1"]));
    cluster.await_voters();
    run(&cluster, "cluster wait --timeout 60");
    cluster[3].kill();
    set_groups(&cluster, "strong", "4");
    eventually("all groups have their slots", SOON, || {
        let groups = cluster[0].groups();
        let has_split = |group: &Value| group["state"] == "serving" && group["voters"] == json!(["n1", "n2", "n3"]);
        groups.len() == 4 && groups[1..].iter().all(has_split)
    });
    eventually("all keys are there", SOON, || {
        redis.call(&format!("MGET {}", keys.join(" "))).text() == ["1"; 8].join(" ")
    });
}

/// Flink skips to the end of a shard whose id is older than itself.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_ids_of_a_splits_shards_tell_when_they_began() {
    let cluster = start(1, 1, "");
    tables::create(&cluster[0]);
    tables::put(&cluster[0], 0, 1);
    // Without this, the count of revisions could pass for the time.
    std::thread::sleep(Duration::from_millis(500));
    let before_ms = now_ms();
    set_groups(&cluster, "ddb.", "2");
    await_tables_bucket(&cluster, 2);
    tables::put(&cluster[0], 1, 1);
    let arn = tables::ask(&cluster[0], "ListStreams", json!({}))["Streams"][0]["StreamArn"].take();
    let described = tables::ask(&cluster[0], "DescribeStream", json!({ "StreamArn": arn }));
    let shards = described["StreamDescription"]["Shards"].as_array().expect("shards");
    let is_new = |shard: &Value| {
        let number = shard["ShardId"]
            .as_str()
            .and_then(|id| id.split('-').nth(1)?.parse().ok());
        (before_ms..=now_ms()).contains(&number.expect("a number"))
    };
    assert_eq!(
        Vec::from_iter(shards.iter().map(is_new)),
        [false, true, true],
        "{described}"
    );
    let read = tables::streamed(&cluster[0]);
    assert_eq!([read[0].len(), read[1..].concat().len()], [25, 25]);
}

/// Together they take longer than other requests may. A busy machine may still refuse one, but not that early.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn changes_of_tables_wait_for_their_turn_over_slow_links() {
    let cluster = start(3, 1, "");
    eventually("the pool is made", SOON, || {
        is_created(&try_create(&cluster[0], "First"))
    });
    set_groups(&cluster, "ddb.", "2");
    await_tables_bucket(&cluster, 2);
    cluster
        .nodes
        .iter()
        .for_each(|node| node.faults(r#"{"delay_ms":[80,80]}"#));
    let create = |number: usize| {
        let began = Instant::now();
        let (_, text) = try_create(&cluster[number % 3], &format!("Table{number}"));
        let is_early = began.elapsed() < Duration::from_secs(15);
        assert!(!(is_early && text.contains("stayed locked")), "{text}");
    };
    std::thread::scope(|scope| (0..12).for_each(|number| drop(scope.spawn(move || create(number)))));
}

#[test]
#[ignore = "needs Python: cargo xtask ci tests"]
fn a_terminal_is_told_which_buckets_are_split_and_a_pipe_keeps_its_columns() {
    let cluster = start(1, 1, "");
    run(&cluster, "bucket create whole --mode consistent");
    tables::create(&cluster[0]);
    set_groups(&cluster, "ddb.", "2");
    await_tables_bucket(&cluster, 2);
    let last_words = |list: String| {
        ["name", "default", "whole", "strong", "ddb.", "ddb.Orders"].map(|name| {
            let line = list.lines().find(|line| line.split_whitespace().next() == Some(name));
            line.and_then(|line| line.split_whitespace().last())
                .unwrap_or_default()
                .to_owned()
        })
    };
    eventually("a terminal gets the column", SOON, || {
        let list = on_a_terminal(&["bucket", "list", "--addr", &cluster[0].http_address()]);
        last_words(list) == ["split", "-", "no", "yes", "yes", "yes"]
    });
    eventually("a pipe does not", SOON, || {
        last_words(run(&cluster, "bucket list")) == ["storage", "disk", "disk", "disk", "disk", "disk"]
    });
}
