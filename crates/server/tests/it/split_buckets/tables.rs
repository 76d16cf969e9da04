//! DynamoDB's tables are split by their size, and their indexes and streams go on.

use std::collections::BTreeSet;

use rustix::process::Signal;
use serde_json::{Value, json};

use super::*;
use crate::harness::Node;

const BATCHES: usize = 40;

pub(super) fn ask(node: &Node, operation: &str, request: Value) -> Value {
    let target = format!("/v1/dynamodb/{operation}");
    let answer = node.ask("POST", &target, &[], request.to_string().as_bytes());
    answer.expect(200).json()
}

fn key(name: &str) -> Value {
    json!([{ "AttributeName": name, "KeyType": "HASH" }])
}

fn index_on(name: &str) -> Value {
    let projection = json!({ "ProjectionType": "KEYS_ONLY" });
    json!({ "IndexName": format!("by-{name}"), "KeySchema": key(name), "Projection": projection })
}

fn definitions(names: &[&str]) -> Value {
    (names
        .iter()
        .map(|name| json!({ "AttributeName": name, "AttributeType": "S" })))
    .collect()
}

/// `Orders`, with an index on `shop` and a stream.
pub(super) fn create(node: &Node) {
    let table = json!({
        "TableName": "Orders",
        "BillingMode": "PAY_PER_REQUEST",
        "AttributeDefinitions": definitions(&["id", "shop"]),
        "KeySchema": key("id"),
        "GlobalSecondaryIndexes": [index_on("shop")],
        "StreamSpecification": { "StreamEnabled": true, "StreamViewType": "KEYS_ONLY" },
    });
    ask(node, "CreateTable", table);
}

/// Puts the 25 items of a batch, with a note of this length.
pub(super) fn put(node: &Node, batch: usize, note: usize) {
    let item = |id: usize| {
        let [id, shop, town, note] = [
            id.to_string(),
            (id % 7).to_string(),
            (id % 50).to_string(),
            "x".repeat(note),
        ];
        json!({ "id": { "S": id }, "shop": { "S": shop }, "town": { "S": town }, "note": { "S": note } })
    };
    let puts = Vec::from_iter((25 * batch..25 * (batch + 1)).map(|id| json!({ "PutRequest": { "Item": item(id) } })));
    let answer = ask(node, "BatchWriteItem", json!({ "RequestItems": { "Orders": puts } }));
    assert_eq!(answer["UnprocessedItems"], json!({}));
}

pub(super) fn count(node: &Node, table: &str, index: Option<&str>) -> u64 {
    let mut count = 0;
    let mut after = Value::Null;
    loop {
        let scan = json!({ "TableName": table, "IndexName": index, "Select": "COUNT", "ExclusiveStartKey": after });
        let mut page = ask(node, "Scan", scan);
        count += page["Count"].as_u64().expect("a count");
        after = page["LastEvaluatedKey"].take();
        if after.is_null() {
            return count;
        }
    }
}

fn describe(node: &Node) -> Value {
    ask(node, "DescribeTable", json!({ "TableName": "Orders" }))["Table"].take()
}

/// The keys of a shard's records, and whether the shard ends after them.
fn read_shard(node: &Node, arn: &Value, shard: &Value) -> (Vec<String>, bool) {
    let start = json!({ "StreamArn": arn, "ShardId": shard["ShardId"], "ShardIteratorType": "TRIM_HORIZON" });
    let mut iterator = ask(node, "GetShardIterator", start)["ShardIterator"].take();
    let mut keys = Vec::new();
    loop {
        let mut page = ask(node, "GetRecords", json!({ "ShardIterator": iterator }));
        iterator = page["NextShardIterator"].take();
        let records = page["Records"].as_array().expect("records");
        keys.extend(records.iter().map(|record| record["dynamodb"]["Keys"].to_string()));
        if records.is_empty() || iterator.is_null() {
            return (keys, iterator.is_null());
        }
    }
}

/// The keys of the stream's records, shard by shard. Exactly the shards that are described as closed must end.
///
/// A group learns its size late, so it may split after the last write, and close a shard that is being read. The stream
/// is then read again.
pub(super) fn streamed(node: &Node) -> Vec<Vec<String>> {
    let arn = describe(node)["LatestStreamArn"].take();
    let list = || ask(node, "DescribeStream", json!({ "StreamArn": arn }))["StreamDescription"]["Shards"].take();
    let mut streamed = Vec::new();
    eventually("the stream is read between two splits", SOON, || {
        let listed = list();
        let shards = listed.as_array().expect("shards");
        let (keys, ends): (Vec<_>, Vec<_>) = shards.iter().map(|shard| read_shard(node, &arn, shard)).unzip();
        if list() != listed {
            return false;
        }
        let is_closed = |shard: &Value| shard["SequenceNumberRange"].get("EndingSequenceNumber").is_some();
        assert_eq!(ends, Vec::from_iter(shards.iter().map(is_closed)), "{listed}");
        streamed = keys;
        true
    });
    streamed
}

/// The two halves of a split begin at the same revision, so only its last digits tell whose a sequence number is.
fn check_that_siblings_refuse_each_others_numbers(node: &Node) {
    let arn = describe(node)["LatestStreamArn"].take();
    let listed = ask(node, "DescribeStream", json!({ "StreamArn": arn }))["StreamDescription"]["Shards"].take();
    let shards = listed.as_array().expect("shards");
    let halves = Vec::from_iter((shards.iter()).filter(|shard| shard["ParentShardId"] == shards[0]["ShardId"]));
    for (shard, owner, status) in [(0, 0, 200), (1, 1, 200), (0, 1, 400), (1, 0, 400)] {
        let start = json!({
            "StreamArn": arn,
            "ShardId": halves[shard]["ShardId"],
            "ShardIteratorType": "AT_SEQUENCE_NUMBER",
            "SequenceNumber": halves[owner]["SequenceNumberRange"]["StartingSequenceNumber"],
        });
        (node.ask(
            "POST",
            "/v1/dynamodb/GetShardIterator",
            &[],
            start.to_string().as_bytes(),
        ))
        .expect(status);
    }
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn tables_split_by_their_size_with_their_indexes_and_streams() {
    let cluster = Cluster::of(4, "partitions = 32\ngroup_bytes_max = \"1MiB\"");
    let node = &cluster[0];
    let items = 25 * BATCHES as u64;
    let groups = || run(&cluster, "bucket show ddb.").matches("slots ").count();
    create(node);
    for batch in 0..BATCHES {
        put(&cluster[batch % 3], batch, 4_000);
        if batch == BATCHES / 2 {
            eventually("the pool is split", SOON, || groups() > 1);
            run(&cluster, "cluster wait --timeout 60");
        }
    }
    let update = json!({
        "TableName": "Orders",
        "AttributeDefinitions": definitions(&["town"]),
        "GlobalSecondaryIndexUpdates": [{ "Create": index_on("town") }],
    });
    ask(node, "UpdateTable", update);
    eventually("the indexes are complete", SOON, || {
        // The counts are read from all groups at once, which splits and the backfill may keep locked on a busy machine.
        let answer = node.ask("POST", "/v1/dynamodb/DescribeTable", &[], br#"{"TableName":"Orders"}"#);
        if answer.status == 503 {
            return false;
        }
        let indexes = answer.expect(200).json()["Table"]["GlobalSecondaryIndexes"].take();
        (0..2).all(|at| indexes[at]["IndexStatus"] == "ACTIVE" && indexes[at]["ItemCount"] == items)
    });
    let counts = [None, Some("by-shop"), Some("by-town")].map(|index| count(&cluster[1], "Orders", index));
    assert_eq!((counts, &describe(node)["ItemCount"]), ([items; 3], &json!(items)));
    let query = json!({
        "TableName": "Orders",
        "IndexName": "by-town",
        "KeyConditionExpression": "town = :town",
        "ExpressionAttributeValues": { ":town": { "S": "7" } },
    });
    assert_eq!(ask(&cluster[2], "Query", query)["Count"], items / 50);

    eventually("the pool has four groups", SOON, || groups() >= 4);
    run(&cluster, "cluster wait --timeout 60");
    let shards = streamed(&cluster[2]);
    let keys = shards.concat();
    assert_eq!([keys.len(), BTreeSet::from_iter(&keys).len()], [items as usize; 2]);
    assert!(
        shards.iter().filter(|keys| !keys.is_empty()).count() >= 3,
        "{} shards",
        shards.len()
    );
    check_that_siblings_refuse_each_others_numbers(node);

    ask(node, "DeleteTable", json!({ "TableName": "Orders" }));
    eventually("all groups are empty", SOON, || {
        let sizes = (0..3).flat_map(|at| {
            cluster[at].json("/v1/status")["groups"]
                .as_array()
                .expect("groups")
                .clone()
        });
        sizes.filter_map(|group| group["bytes"].as_u64()).sum::<u64>() == 0
    });
}

/// It was refused after the quarter of a second that a read within one group gives a silent leader.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_default_scan_of_several_groups_waits_for_a_leader_that_stalls() {
    let cluster = Cluster::of(3, "partitions = 32");
    create(&cluster[0]);
    put(&cluster[0], 0, 10);
    run(&cluster, "bucket set ddb. --groups 4");
    eventually("the pool is split", SOON, || {
        run(&cluster, "bucket show ddb.").matches(" serving: ").count() == 4
    });
    let stalled = &cluster.nodes[1..];
    stalled.iter().for_each(|node| node.signal(Signal::STOP));
    std::thread::scope(|scope| {
        let scan = scope.spawn(|| count(&cluster[0], "Orders", None));
        std::thread::sleep(Duration::from_millis(700));
        stalled.iter().for_each(|node| node.signal(Signal::CONT));
        assert_eq!(scan.join().ok(), Some(25));
    });
}
