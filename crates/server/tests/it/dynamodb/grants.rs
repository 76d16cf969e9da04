//! Every operation against every kind of grant, at both ports.

use serde_json::{Value, json};

use super::signer::Signer;
use super::{create_orders, increment, new_table, of_item, small, verdict};
use crate::harness::Cluster;

const DENIED: &str = "400 AccessDeniedException";
const ARN: &str = "arn:aws:dynamodb:us-east-1:000000000000:table/Orders";

/// The clients, each by a letter.
const USERS: [(char, &[&str]); 7] = [
    ('n', &[]),
    (
        'o',
        &[
            "admin:ddb.orders",
            "admin:ddb.Order",
            "admin:ddb.Orders2*",
            "admin:ddb.",
        ],
    ),
    ('m', &["monitor"]),
    ('r', &["read:ddb.Orders"]),
    ('w', &["write:ddb.Orders"]),
    ('b', &["admin:ddb.Ord*"]),
    ('a', &["admin"]),
];

/// Who may make each request about the table `Orders`. An operation without a row fails.
fn table() -> Vec<(&'static str, &'static str, Value)> {
    let named = json!({ "TableName": "Orders" });
    let key = of_item(json!({}));
    let with = |member: &str, value: Value| json!({ "TableName": "Orders", member: value });
    let tagged = |member: &str, value: Value| json!({ "ResourceArn": ARN, member: value });
    let item = &key["Key"];
    let only_key = json!({ "Key": key["Key"] });
    let select = json!({ "Statement": "SELECT * FROM Orders WHERE id = 'a'" });
    let delete = json!({ "Statement": "DELETE FROM Orders WHERE id = 'a'" });
    let query = json!({ "id": { "ComparisonOperator": "EQ", "AttributeValueList": [{ "S": "a" }] } });
    let ttl = json!({ "Enabled": true, "AttributeName": "ends" });
    let stream = format!("{ARN}/stream/2026-01-01T00:00:00.000");
    let shard = "shardId-00000001767225600000-00000001";
    let recovery = json!({ "PointInTimeRecoveryEnabled": false });
    let backup = format!("{ARN}/backup/20261224T093000Z-7");
    let restore = |source: &str, target: &str| {
        json!({
            "BackupArn": backup.replace("Orders", source),
            "SourceTableName": source,
            "UseLatestRestorableTime": true,
            "TargetTableName": target,
        })
    };
    let restores = "RestoreTableFromBackup RestoreTableToPointInTime";
    vec![
        ("mrwba", "DescribeBackup", json!({ "BackupArn": backup })),
        ("ba", "CreateBackup", with("BackupName", "monday".into())),
        ("ba", restores, restore("Orders", "Orders")),
        ("ba", restores, restore("Orders", "Orders2")),
        ("a", restores, restore("Orders", "Copy")),
        ("a", restores, restore("Secret", "Orders")),
        (
            "nomrwba",
            "ListTables DescribeEndpoints DescribeLimits ListBackups ListContributorInsights ListExports ListImports \
             ListGlobalTables ListBulkOperations ListStreams",
            json!({}),
        ),
        (
            "mrwba",
            "DescribeTable DescribeTimeToLive DescribeContinuousBackups DescribeContributorInsights \
             DescribeKinesisStreamingDestination",
            named.clone(),
        ),
        (
            "mrwba",
            "ListTagsOfResource GetResourcePolicy",
            json!({ "ResourceArn": ARN }),
        ),
        ("mrwba", "DescribeStream", json!({ "StreamArn": stream })),
        (
            "rwba",
            "GetShardIterator",
            json!({ "StreamArn": stream, "ShardId": shard, "ShardIteratorType": "LATEST" }),
        ),
        (
            "rwba",
            "GetRecords",
            json!({ "ShardIterator": format!("{stream}|{shard}|0|0") }),
        ),
        ("rwba", "GetItem", key.clone()),
        ("rwba", "Scan", json!({ "TableName": ARN })),
        ("rwba", "Query", with("KeyConditions", query)),
        (
            "rwba",
            "BatchGetItem",
            json!({ "RequestItems": { "Orders": { "Keys": [item] } } }),
        ),
        ("rwba", "TransactGetItems", json!({ "TransactItems": [{ "Get": key }] })),
        ("rwba", "ExecuteStatement", select.clone()),
        ("rwba", "BatchExecuteStatement", json!({ "Statements": [select] })),
        ("rwba", "ExecuteTransaction", json!({ "TransactStatements": [select] })),
        ("wba", "PutItem", with("Item", item.clone())),
        ("wba", "UpdateItem DeleteItem", key.clone()),
        (
            "wba",
            "BatchWriteItem",
            json!({ "RequestItems": { "Orders": [{ "DeleteRequest": only_key }] } }),
        ),
        (
            "wba",
            "TransactWriteItems",
            json!({ "TransactItems": [{ "Delete": key }] }),
        ),
        ("wba", "ExecuteStatement", delete.clone()),
        ("wba", "BatchExecuteStatement", json!({ "Statements": [delete] })),
        ("wba", "ExecuteTransaction", json!({ "TransactStatements": [delete] })),
        ("ba", "CreateTable", new_table("Orders")),
        ("ba", "UpdateTable", with("DeletionProtectionEnabled", false.into())),
        ("ba", "UpdateTimeToLive", with("TimeToLiveSpecification", ttl)),
        (
            "ba",
            "UpdateContinuousBackups",
            with("PointInTimeRecoverySpecification", recovery),
        ),
        (
            "ba",
            "TagResource",
            tagged("Tags", json!([{ "Key": "k", "Value": "v" }])),
        ),
        ("ba", "UntagResource", tagged("TagKeys", json!(["k"]))),
        (
            "ba",
            "PutResourcePolicy DeleteResourcePolicy",
            tagged("Policy", "{}".into()),
        ),
        ("ba", "DeleteTable", named),
    ]
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn every_operation_is_open_to_these_grants_and_to_no_others() {
    let cluster = Cluster::secured(&small(1, "[dynamodb]\nlenient = true"));
    let node = &cluster[0];
    let table = table();
    create_orders(node);
    let users = USERS.map(|(letter, grants)| (letter, Signer::of_user(&cluster, &letter.to_string(), grants)));
    let mut faults = Vec::new();
    for (may, operations, body) in &table {
        for (operation, (letter, user)) in (operations.split(' ')).flat_map(|it| users.iter().map(move |by| (it, by))) {
            let path = format!("/v1/dynamodb/{operation}");
            let routed = node.ask_as(&user.secret, "POST", &path, body.to_string().as_bytes());
            for answer in [routed, user.call(node, operation, body)] {
                if (verdict(&answer) == DENIED) == may.contains(*letter) {
                    faults.push(format!("{operation} by {letter}: {}", answer.text()));
                }
            }
        }
    }
    for torc_dynamodb::Operation { name, .. } in torc_dynamodb::Operation::all() {
        if !table.iter().any(|row| row.1.split(' ').any(|listed| listed == name)) {
            faults.push(format!("{name} has no row"));
        }
    }
    assert!(faults.is_empty(), "{faults:#?}");
}

#[test]
fn a_user_learns_nothing_of_other_tables_and_a_transaction_needs_all_its_grants() {
    let cluster = Cluster::secured(&small(1, ""));
    let node = &cluster[0];
    let longest = "Z".repeat(255);
    let root = Signer::of_user(&cluster, "all", &["admin"]);
    for name in ["Orders", "Other", &longest] {
        root.call(node, "CreateTable", &new_table(name)).expect(200);
    }
    let shop = Signer::of_user(&cluster, "shop", &["write:ddb.Orders", &format!("read:ddb.{longest}")]);
    let listed = shop.call(node, "ListTables", &json!({})).json();
    assert_eq!(listed["TableNames"], json!(["Orders", longest]));
    let [there, absent] = ["Other", "Nope"].map(|name| {
        let answer = shop.call(node, "DescribeTable", &json!({ "TableName": name }));
        answer.expect(400).text().replace(name, "@")
    });
    assert!(there == absent && there.contains("read:ddb.@"), "{there}");
    let mut elsewhere = increment();
    elsewhere["TableName"] = "Other".into();
    let both = json!({ "TransactItems": [{ "Update": increment() }, { "Update": elsewhere }] });
    assert_eq!(verdict(&shop.call(node, "TransactWriteItems", &both)), DENIED);
    assert_eq!(shop.call(node, "GetItem", &of_item(json!({}))).json(), json!({}));
}
