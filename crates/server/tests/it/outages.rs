//! What has expired while all nodes were down is gone at the first answer, in every protocol. The outage is staged by
//! starting the nodes with later clocks.

use std::time::{Duration, SystemTime};

use serde_json::{Value, json};

use crate::dynamodb::{call, new_table};
use crate::every_protocol::{http_answer, memcached_reply, redis_reply};
use crate::harness::{Cluster, Node, Reply, Settings};

const DAY_MS: i64 = 86_400_000;
/// More items than one step of the sweep deletes.
const ITEMS: usize = 300;

fn start(nodes: u16) -> Cluster {
    Cluster::start(&Settings {
        nodes,
        top: "partitions = 8\nmemcached.bucket = \"strong\"",
        ..Settings::default()
    })
}

/// Starts the nodes with clocks that are so many days ahead, and does not wait for them to be ready.
fn start_at(cluster: &mut Cluster, days: [i64; 3]) {
    for (node, days) in cluster.nodes.iter_mut().zip(days) {
        node.set("clock.offset_ms", &(days * DAY_MS).to_string());
        node.start();
    }
}

/// Writes keys that have an hour to live, and one with ten days.
fn write_keys(node: &Node) {
    for line in [
        "SET lasting 1 EX 864000",
        "SET string 1 EX 3600",
        "RPUSH list 1",
        "EXPIRE list 3600",
        "HSETEX hash EX 3600 FIELDS 1 field 1",
        "TORC.LOCK lock 3600000 first",
    ] {
        redis_reply(node, line);
    }
    http_answer(|| node.ask("PUT", "/v1/kv/strong/http?ttl=3600", &[], b"1")).expect(204);
    assert_eq!(memcached_reply(node, "set cached 0 3600 1|1|"), "STORED|");
    assert_eq!(redis_reply(node, "DBSIZE"), Reply::Integer(7));
}

fn check_keys(node: &Node, days_down: i64) {
    http_answer(|| node.get("/v1/kv/strong/string?stale")).expect(404);
    assert_eq!(redis_reply(node, "HGET hash field"), Reply::Nil);
    assert_eq!(redis_reply(node, "LLEN list"), Reply::Integer(0));
    http_answer(|| node.get("/v1/kv/strong/http")).expect(404);
    assert_eq!(memcached_reply(node, "get cached|"), "END|");
    assert_ne!(redis_reply(node, "TORC.LOCK lock 1 second"), Reply::Nil);
    let Reply::Integer(left_ms) = redis_reply(node, "PTTL lasting") else {
        panic!("a ttl is a number")
    };
    let most_ms = (10 - days_down) * DAY_MS;
    assert!((most_ms - 600_000..=most_ms).contains(&left_ms), "{left_ms}");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_lone_node_counts_each_outage_once() {
    let mut cluster = start(1);
    write_keys(&cluster[0]);
    cluster.stop_all();
    // The clock goes wrong, and is then put right.
    for (days, days_down) in [(2, 2), (2, 2), (-3, 2), (4, 4)] {
        start_at(&mut cluster, [days; 3]);
        check_keys(&cluster[0], days_down);
        cluster.kill_all();
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_split_bucket_counts_an_outage_by_the_clocks_of_a_majority() {
    let mut cluster = start(3);
    cluster.split_strong(2);
    write_keys(&cluster[0]);
    cluster.kill_all();
    start_at(&mut cluster, [2, 2, 30]);
    check_keys(&cluster[1], 2);
}

fn dynamodb(node: &Node, operation: &str, body: &Value) -> Value {
    http_answer(|| call(node, operation, body)).expect(200).json()
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn expired_items_are_gone_after_an_outage_and_their_stream_has_not_aged() {
    let mut cluster = start(1);
    let node = &cluster[0];
    let mut table = new_table("Codes");
    table["StreamSpecification"] = json!({"StreamEnabled": true, "StreamViewType": "KEYS_ONLY"});
    let stream = dynamodb(node, "CreateTable", &table)["TableDescription"]["LatestStreamArn"].take();
    let ttl = json!({"TableName": "Codes", "TimeToLiveSpecification": {"Enabled": true, "AttributeName": "until"}});
    dynamodb(node, "UpdateTimeToLive", &ttl);
    let until = SystemTime::UNIX_EPOCH.elapsed().expect("a date") + Duration::from_secs(3_600);
    for id in 0..ITEMS {
        let item = json!({"id": {"S": id.to_string()}, "until": {"N": until.as_secs().to_string()}});
        dynamodb(node, "PutItem", &json!({"TableName": "Codes", "Item": item}));
    }
    cluster.kill_all();
    start_at(&mut cluster, [2; 3]);
    let node = &cluster[0];
    assert_eq!(dynamodb(node, "Scan", &json!({"TableName": "Codes"}))["Count"], 0);
    let described = dynamodb(node, "DescribeStream", &json!({"StreamArn": stream}));
    let shard = &described["StreamDescription"]["Shards"][0]["ShardId"];
    let oldest = json!({"StreamArn": stream, "ShardId": shard, "ShardIteratorType": "TRIM_HORIZON"});
    let iterator = dynamodb(node, "GetShardIterator", &oldest)["ShardIterator"].take();
    let records = dynamodb(node, "GetRecords", &json!({"ShardIterator": iterator}));
    assert_eq!(records["Records"][0]["eventName"], "INSERT");
}
