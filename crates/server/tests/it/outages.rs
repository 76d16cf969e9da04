//! What has expired while all nodes were down is gone at the first answer, in every protocol. The outage is staged by
//! starting the nodes with later clocks.

use std::net::TcpStream;
use std::time::{Duration, SystemTime};

use serde_json::{Value, json};

use crate::dynamodb::{call, new_table};
use crate::every_protocol::{http_answer, memcached_reply, redis_reply};
use crate::harness::{Cluster, Node, Reply, done, eventually, torc};

const HOUR_MS: i64 = 3_600_000;
/// Clocks can be set a day off at most, so they begin that far behind.
const FIRST_OFFSET_MS: i64 = -24 * HOUR_MS;
/// More items than one step of the sweep deletes.
const ITEMS: usize = 150;

fn start(nodes: u16) -> Cluster {
    Cluster::of(
        nodes,
        &format!("partitions = 8\nmemcached.bucket = \"strong\"\nclock.offset_ms = {FIRST_OFFSET_MS}"),
    )
}

/// Starts the nodes with clocks that are so many hours later than at first, and waits only for their ports.
fn start_at(cluster: &mut Cluster, hours: [i64; 3]) {
    for (node, hours) in cluster.nodes.iter_mut().zip(hours) {
        node.set("clock.offset_ms", &(FIRST_OFFSET_MS + hours * HOUR_MS).to_string());
        node.start();
    }
    for node in &cluster.nodes {
        let addresses = [
            node.http_address(),
            node.resp_address(),
            node.dynamodb_address(),
            node.memcached_address(),
        ];
        eventually("the ports are open", Duration::from_secs(60), || {
            addresses.iter().all(|address| TcpStream::connect(address).is_ok())
        });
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

fn check_keys(node: &Node, hours_down: i64) {
    http_answer(|| node.get("/v1/kv/strong/string?stale")).expect(404);
    assert_eq!(redis_reply(node, "HGET hash field"), Reply::Nil);
    assert_eq!(redis_reply(node, "LLEN list"), Reply::Integer(0));
    http_answer(|| node.get("/v1/kv/strong/http")).expect(404);
    assert_eq!(memcached_reply(node, "get cached|"), "END|");
    assert_ne!(redis_reply(node, "TORC.LOCK lock 1 second"), Reply::Nil);
    let Reply::Integer(left_ms) = redis_reply(node, "PTTL lasting") else {
        panic!("a ttl is a number")
    };
    let most_ms = (240 - hours_down) * HOUR_MS;
    assert!((most_ms - 600_000..=most_ms).contains(&left_ms), "{left_ms}");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_lone_node_counts_each_outage_once() {
    let mut cluster = start(1);
    write_keys(&cluster[0]);
    cluster.stop_all();
    // The clock goes wrong, and is then put right.
    for (hours, hours_down) in [(20, 20), (20, 20), (5, 20), (40, 40)] {
        start_at(&mut cluster, [hours; 3]);
        check_keys(&cluster[0], hours_down);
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
    start_at(&mut cluster, [20, 20, 48]);
    check_keys(&cluster[1], 20);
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
    let until = SystemTime::UNIX_EPOCH.elapsed().expect("a date") - Duration::from_hours(23);
    for id in 0..ITEMS {
        let item = json!({"id": {"S": id.to_string()}, "until": {"N": until.as_secs().to_string()}});
        dynamodb(node, "PutItem", &json!({"TableName": "Codes", "Item": item}));
    }
    // A split closes the stream's first shard.
    done(&torc(&cluster, &["bucket", "set", "ddb.", "--groups", "2"]));
    eventually("the stream has new shards", Duration::from_secs(60), || {
        dynamodb(node, "DescribeStream", &json!({"StreamArn": stream}))["StreamDescription"]["Shards"][1].is_object()
    });
    cluster.kill_all();
    start_at(&mut cluster, [48; 3]);
    let node = &cluster[0];
    assert_eq!(dynamodb(node, "Scan", &json!({"TableName": "Codes"}))["Count"], 0);
    let described = dynamodb(node, "DescribeStream", &json!({"StreamArn": stream}));
    let shard = &described["StreamDescription"]["Shards"][0]["ShardId"];
    let oldest = json!({"StreamArn": stream, "ShardId": shard, "ShardIteratorType": "TRIM_HORIZON"});
    let iterator = dynamodb(node, "GetShardIterator", &oldest)["ShardIterator"].take();
    let records = dynamodb(node, "GetRecords", &json!({"ShardIterator": iterator}));
    assert_eq!(records["Records"][0]["eventName"], "INSERT");
}
