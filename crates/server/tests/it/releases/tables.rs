//! Clusters that earlier releases have stopped, with a table, a split bucket, consumer groups and fields that expire,
//! and their backups.

use std::collections::BTreeSet;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rustix::process::Signal;
use serde_json::{Value, json};

use super::fixtures::{claim_ports, client_of, start_cluster, unpacked};
use super::questions::Client;
use crate::harness::{Cluster, done, torc};

const RELEASES: [&str; 3] = ["0.3.0", "0.4.0", "0.5.0"];
const ITEMS: i64 = 60;

fn redis(client: &mut Client, bucket: &str, line: &str) -> Value {
    client.redis(bucket, &Vec::from_iter(line.split(' ').map(Value::from)))
}

fn dynamodb(client: &mut Client, operation: &str, request: &Value) -> Value {
    let path = format!("/v1/dynamodb/{operation}");
    let body = request.to_string();
    let answer = client.http.send("POST", &path, &[], body.as_bytes());
    answer.expect("an answer").expect(200).json()
}

fn check_keys(client: &mut Client) {
    let line = String::from_iter((0..400).map(|number| format!(" key:{number}")));
    let values = Value::from_iter((0..400).map(|number| format!("value {number}")));
    assert_eq!(redis(client, "wide", &format!("MGET{line}")), values);
    for bucket in ["wide", "strong"] {
        for (line, expected) in [
            ("XPENDING jobs workers", json!([1, "2-1", "2-1", [["w1", "1"]]])),
            ("PFCOUNT visitors", json!(50)),
            ("GEOSEARCH places FROMLONLAT 10.5 50.25 BYRADIUS 1 km", json!(["here"])),
            ("HTTL session FIELDS 1 kept", json!([-1])),
            ("ZCARD board", json!(3_000)),
            ("ZRANK board m100", json!(700)),
        ] {
            assert_eq!(redis(client, bucket, line), expected, "{bucket}: {line}");
        }
        assert!(redis(client, bucket, "HTTL session FIELDS 1 timed")[0].as_i64() > Some(0));
    }
}

/// The item with this number, but for its sets and its bytes.
fn item(number: i64) -> Value {
    let lines = json!([{ "M": { "gift": { "NULL": true }, "sent": { "BOOL": number % 3 != 0 } } }, { "S": "ü" }]);
    json!({
        "shop": { "S": format!("s{}", number % 4) },
        "no": { "N": ((number - 20) as f64 / 4.0).to_string() },
        "state": { "S": if number % 2 == 0 { "open" } else { "paid" } },
        "day": { "S": format!("d{}", 99 - number) },
        "lines": { "L": lines },
        "until": { "N": "4000000000" },
    })
}

fn check_table(client: &mut Client) {
    let table = json!({ "TableName": "Orders" });
    let scanned = dynamodb(
        client,
        "Scan",
        &json!({ "TableName": "Orders", "ConsistentRead": true }),
    );
    let mut items = scanned["Items"].as_array().expect("items").clone();
    items.sort_by_key(|item| std::cmp::Reverse(item["day"].to_string()));
    assert_eq!(items.len(), ITEMS as usize);
    for (number, mut found) in (0..).zip(items) {
        let fields = found.as_object_mut().expect("an item");
        let mut take = |name: &str, kind: &str| fields.remove(name).expect("an attribute")[kind].take();
        assert_eq!(take("raw", "B"), STANDARD.encode([number as u8, 0, 255]));
        for (name, kind, members) in [
            ("tags", "SS", ["a".into(), format!("t{number}")]),
            ("sizes", "NS", ["1".into(), (number + 2).to_string()]),
        ] {
            let set: BTreeSet<String> = serde_json::from_value(take(name, kind)).expect("a set");
            assert_eq!(set, members.into());
        }
        assert_eq!(found, item(number));
    }
    for (index, key, value) in [("by-state", "state", "paid"), ("by-day", "shop", "s1")] {
        let query = json!({
            "TableName": "Orders",
            "IndexName": index,
            "KeyConditionExpression": "#k = :v",
            "ExpressionAttributeNames": { "#k": key },
            "ExpressionAttributeValues": { ":v": { "S": value } },
        });
        let found = dynamodb(client, "Query", &query);
        let days = found["Items"]
            .as_array()
            .expect("items")
            .iter()
            .map(|item| item["day"].clone());
        let expected = (0..ITEMS).rev().map(item).filter(|item| item[key]["S"] == value);
        assert_eq!(
            Vec::from_iter(days),
            Vec::from_iter(expected.map(|item| item["day"].clone()))
        );
    }
    let ttl = dynamodb(client, "DescribeTimeToLive", &table);
    assert_eq!(ttl["TimeToLiveDescription"]["AttributeName"], "until");
    let arn = dynamodb(client, "DescribeTable", &table)["Table"]["TableArn"].take();
    let tags = dynamodb(client, "ListTagsOfResource", &json!({ "ResourceArn": arn }));
    assert_eq!(tags["Tags"], json!([{ "Key": "team", "Value": "tea" }]));
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_cluster_with_a_table_and_a_split_bucket_opens_whole_and_goes_on() {
    let _ports = claim_ports();
    RELEASES.into_iter().for_each(open_and_write_on);
}

fn open_and_write_on(release: &str) {
    let dir = unpacked(release, "tables");
    let dev = start_cluster(&dir.path().join("cluster"), &[]);
    for node in 0..dev.nodes.len() {
        let mut client = client_of(&dev, node);
        check_keys(&mut client);
        check_table(&mut client);
    }
    let mut client = client_of(&dev, 0);
    let read = redis(&mut client, "wide", "XREADGROUP GROUP workers w2 STREAMS jobs >");
    assert_eq!(read[0][1][0][0], "3-1", "the group has kept its place");
    assert_eq!(redis(&mut client, "wide", "RENAME key:1 key:new"), "OK");
    assert_eq!(dev.end(Signal::INT), Some(0));
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn its_backup_restores_into_a_new_cluster() {
    RELEASES.into_iter().for_each(restore);
}

fn restore(release: &str) {
    let dir = unpacked(release, "tables");
    let cluster = Cluster::of(
        1,
        &format!("partitions = 16\nbackup.to = {:?}", dir.path().join("backups")),
    );
    let id = cluster[0].json("/v1/backup/list")["backups"][0]["id"].take();
    let id = id.as_str().expect("an ID");
    done(&torc(&cluster, &["restore", id, "--all", "--replace", "--yes"]));
    let mut client = Client {
        http: cluster[0].http(),
        resp: cluster[0].resp(),
    };
    check_keys(&mut client);
    check_table(&mut client);
    assert_eq!(cluster[0].json("/v1/cluster")["databases"]["2"], "wide");
}
