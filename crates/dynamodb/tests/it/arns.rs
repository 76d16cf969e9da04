//! ARNs of other accounts and regions.

use serde_json::{Value, json};
use torc_dynamodb::Caller;

use crate::harness::{CALLER, Db};

/// A bucket with the table `Orders`, which was created in the region of [`CALLER`], and its stream's label.
fn orders() -> (Db, String) {
    let mut db = Db::default();
    let request = json!({
        "TableName": "Orders",
        "BillingMode": "PAY_PER_REQUEST",
        "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
        "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
        "StreamSpecification": {"StreamEnabled": true, "StreamViewType": "KEYS_ONLY"},
    });
    let created = db.ok("CreateTable", request);
    let label = created["TableDescription"]["LatestStreamLabel"].as_str();
    (db, label.expect("a stream").to_owned())
}

/// A request for each member that takes an ARN. The last deletes the table.
fn requests(region_and_account: &str, label: &str) -> [(&'static str, Value); 10] {
    let table = format!("arn:aws:dynamodb:{region_and_account}:table/Orders");
    let stream = format!("{table}/stream/{label}");
    let key = json!({"id": {"S": "a"}});
    let gets = json!([{"Get": {"TableName": table, "Key": key}}]);
    let puts = json!([{"Put": {"TableName": table, "Item": key}}]);
    [
        ("PutItem", json!({"TableName": table, "Item": key})),
        ("Scan", json!({"TableName": table})),
        ("BatchGetItem", json!({"RequestItems": {&table: {"Keys": [key]}}})),
        (
            "BatchWriteItem",
            json!({"RequestItems": {&table: [{"DeleteRequest": {"Key": key}}]}}),
        ),
        ("TransactGetItems", json!({"TransactItems": gets})),
        ("TransactWriteItems", json!({"TransactItems": puts})),
        (
            "TagResource",
            json!({"ResourceArn": table, "Tags": [{"Key": "a", "Value": "b"}]}),
        ),
        ("ListTagsOfResource", json!({"ResourceArn": stream})),
        ("DescribeStream", json!({"StreamArn": stream})),
        ("DeleteTable", json!({"TableName": table})),
    ]
}

#[test]
fn an_arn_of_another_account_or_region_reaches_no_table() {
    let (mut db, label) = orders();
    for (place, refusal) in [
        ("eu-west-1:123456789012", "AccessDeniedException: arn:"),
        ("us-west-2:000000000000", "ValidationException: Invalid AWS region"),
    ] {
        let table = format!("arn:aws:dynamodb:{place}:table/Orders");
        let records = (
            "GetRecords",
            json!({"ShardIterator": format!("{table}/stream/{label}|shard|0|0")}),
        );
        for (operation, request) in requests(place, &label).into_iter().chain([records]) {
            let error = db.error(operation, request);
            assert!(error.starts_with(refusal), "{operation}: {error}");
        }
        for statement in [
            format!("SELECT * FROM \"{table}\""),
            format!("INSERT INTO \"{table}\" VALUE {{'id': 'a'}}"),
        ] {
            db.error("ExecuteStatement", json!({"Statement": statement}));
        }
    }
    assert_eq!(db.ok("Scan", json!({"TableName": "Orders"}))["Count"], 0);
}

#[test]
fn an_arn_may_have_the_region_of_its_request_or_that_of_its_table() {
    let region = "us-west-2";
    for place in ["us-west-2:000000000000", "eu-west-1:000000000000"] {
        let (mut db, label) = orders();
        for (operation, request) in requests(place, &label) {
            let (status, body) = db.send(operation, &request, &Caller { region, ..CALLER });
            assert_eq!(status, 200, "{operation} in {place}: {body}");
        }
    }
}
