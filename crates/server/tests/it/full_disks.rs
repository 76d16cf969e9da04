//! What full disks do to the change feed and the tables' streams.

use std::time::{Duration, Instant, SystemTime};

use serde_json::{Value, json};
use torc_core::base::time::Wall;
use torc_frontends::http::rfc3339;

use crate::harness::{Cluster, Node, done, err, eventually, torc};

const SOON: Duration = Duration::from_secs(60);
const FULL: &str = r#"{"free_bytes":0}"#;
const SLOW: &str = r#"{"fsync":"slow","fsync_ms":1200}"#;

fn dynamodb(node: &Node, operation: &str, request: &Value) -> Value {
    let path = format!("/v1/dynamodb/{operation}");
    let body = request.to_string();
    let mut answer = Value::Null;
    eventually(operation, SOON, || {
        let got = node.ask("POST", &path, &[], body.as_bytes());
        answer = got.json();
        got.status < 500
    });
    answer
}

/// Makes a table with three items, and gives the request for an iterator from the beginning of its stream.
fn streamed_table(node: &Node) -> Value {
    let table = json!({
        "TableName": "Orders",
        "BillingMode": "PAY_PER_REQUEST",
        "AttributeDefinitions": [{ "AttributeName": "id", "AttributeType": "S" }],
        "KeySchema": [{ "AttributeName": "id", "KeyType": "HASH" }],
        "StreamSpecification": { "StreamEnabled": true, "StreamViewType": "KEYS_ONLY" },
    });
    let arn = dynamodb(node, "CreateTable", &table)["TableDescription"]["LatestStreamArn"].take();
    for id in ["a", "b", "c"] {
        dynamodb(
            node,
            "PutItem",
            &json!({ "TableName": "Orders", "Item": { "id": { "S": id } } }),
        );
    }
    let described = dynamodb(node, "DescribeStream", &json!({ "StreamArn": arn }));
    let shard = &described["StreamDescription"]["Shards"][0]["ShardId"];
    json!({ "StreamArn": arn, "ShardId": shard, "ShardIteratorType": "TRIM_HORIZON" })
}

/// The status with which a watch from this revision begins.
fn watch_status(node: &Node, revision: &str) -> u16 {
    let answer = node
        .http()
        .send("GET", &format!("/v1/watch/strong?from={revision}"), &[], b"");
    answer.expect("an answer").status
}

/// Fills the disk of a bucket's leader for six seconds. The others have room, but their syncs are slow, so it can't
/// hand over.
fn fill_the_disk_of_the_leader(cluster: &Cluster, bucket: &str) {
    let mut leader = None;
    eventually("the group has a leader", SOON, || {
        let groups = cluster[0].json("/v1/status")["groups"].take();
        let group = (groups.as_array().expect("groups").iter()).find(|group| group["bucket"] == bucket);
        leader = (cluster.nodes.iter()).find(|node| group.is_some_and(|group| group["leader"] == *node.name));
        leader.is_some()
    });
    let leader = leader.expect("it was found");
    let others = Vec::from_iter(cluster.nodes.iter().filter(|node| node.name != leader.name));
    let keep_others_slow = |time: Duration| {
        let began = Instant::now();
        while began.elapsed() < time {
            others[0].ask("PUT", "/v1/kv/redis/k?w=all", &[], b"v");
        }
    };
    others.iter().for_each(|other| other.faults(SLOW));
    keep_others_slow(Duration::from_secs(3));
    leader.faults(FULL);
    keep_others_slow(Duration::from_secs(6));
    cluster.nodes.iter().for_each(|node| node.faults("{}"));
    eventually("the leader has room again", SOON, || {
        leader.json("/v1/status")["store"]["full"] == false
    });
}

/// A leader whose own disk was full emptied both for all replicas, before it handed over.
#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn history_goes_only_when_no_majority_has_room_and_every_reader_is_told() {
    let target = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("a directory");
    let cluster = Cluster::of(3, &format!("partitions = 16\nbackup.to = {:?}", target.path()));
    let node = &cluster[0];
    let mut redis = cluster[0].database(1);
    let start = streamed_table(node);
    let held = dynamodb(node, "GetShardIterator", &start);
    redis.insist(&[b"SET", b"k", b"1"]);
    done(&torc(&cluster, &["backup", "now"]));
    let revision = node.json("/v1/keys/strong")["revision"].take();
    let revision = revision.as_str().expect("a revision");
    redis.insist(&[b"SET", b"k", b"2"]);
    let moment = rfc3339(Wall(
        SystemTime::UNIX_EPOCH.elapsed().expect("a clock").as_millis() as u64 + 1,
    ));
    let restore = |name: &str| {
        let line = format!("restore latest --bucket strong --as {name} --until {moment} --yes");
        torc(&cluster, &Vec::from_iter(line.split(' ')))
    };

    for bucket in ["strong", "ddb."] {
        fill_the_disk_of_the_leader(&cluster, bucket);
    }
    eventually("a watch goes on", SOON, || watch_status(node, revision) == 200);
    let page = dynamodb(node, "GetRecords", &held);
    assert_eq!(page["Records"].as_array().map(Vec::len), Some(3), "{page}");
    done(&restore("first"));
    assert_eq!(node.get("/v1/kv/first/k").expect(200).text(), "2");

    cluster.nodes.iter().for_each(|node| node.faults(FULL));
    eventually("a watcher is told", SOON, || watch_status(node, revision) == 410);
    let is_told = |iterator: &Value| {
        let page = dynamodb(node, "GetRecords", iterator);
        page.to_string().contains("TrimmedDataAccessException")
    };
    eventually("a stream's reader is told", SOON, || is_told(&held));
    cluster.nodes.iter().for_each(|node| node.faults("{}"));
    assert!(is_told(&dynamodb(node, "GetShardIterator", &start)));

    eventually("there is room again", SOON, || redis.call("SET k 3").text() == "OK");
    for name in ["second", "third"] {
        let mut refused = restore(name);
        eventually("the nodes have reported their room", 3 * SOON, || {
            let is_stale = err(&refused).contains("have 0 free");
            if is_stale {
                refused = restore(name);
            }
            !is_stale
        });
        assert!(
            !refused.status.success() && err(&refused).contains("feed"),
            "{refused:?}"
        );
        done(&torc(&cluster, &["backup", "now"]));
    }
}
