//! The DynamoDB port. What the operations mean is tested in `torc-dynamodb`; this is their way through real nodes.

mod backup;
mod backup_api;
mod backup_s3;
mod boto3;
mod grants;
mod listing;
mod outcomes;
mod ports;
mod signatures;
mod signer;
mod wire;

use std::time::Duration;

use serde_json::{Value, json};

use crate::harness::{Answer, Cluster, Http, Node, Settings};

const WAIT: Duration = Duration::from_secs(40);

fn small(nodes: u16, tables: &str) -> Settings<'_> {
    Settings {
        nodes,
        top: "partitions = 16",
        tables,
        ..Settings::default()
    }
}

/// A cluster with the table `Orders`.
fn with_orders(nodes: u16, tables: &str) -> Cluster {
    let cluster = Cluster::start(&small(nodes, tables));
    create_orders(&cluster[0]);
    cluster
}

/// At the HTTP port, which works with a key too.
fn create_orders(node: &Node) {
    let body = new_table("Orders").to_string();
    node.ask("POST", "/v1/dynamodb/CreateTable", &[], body.as_bytes())
        .expect(200);
}

pub fn new_table(name: &str) -> Value {
    json!({
        "TableName": name,
        "AttributeDefinitions": [{ "AttributeName": "id", "AttributeType": "S" }],
        "KeySchema": [{ "AttributeName": "id", "KeyType": "HASH" }],
        "BillingMode": "PAY_PER_REQUEST",
    })
}

/// A request about the one item that these tests use, with more members.
pub fn of_item(more: Value) -> Value {
    let mut request = more;
    request["TableName"] = "Orders".into();
    request["Key"] = json!({ "id": { "S": "a" } });
    request
}

fn increment() -> Value {
    of_item(json!({
        "UpdateExpression": "ADD n :one",
        "ExpressionAttributeValues": { ":one": { "N": "1" } },
        "ReturnValues": "UPDATED_NEW",
    }))
}

fn target(operation: &str) -> String {
    let is_of_streams = ["ListStreams", "DescribeStream", "GetShardIterator", "GetRecords"].contains(&operation);
    format!(
        "DynamoDB{}_20120810.{operation}",
        if is_of_streams { "Streams" } else { "" }
    )
}

fn connect(node: &Node) -> Http {
    Http::connect(&node.dynamodb_address()).expect("the node takes DynamoDB clients")
}

fn send(node: &Node, operation: &str, headers: &[(&str, &str)], body: &[u8]) -> Answer {
    let target = target(operation);
    let headers = [&[("x-amz-target", &*target)], headers].concat();
    connect(node).send("POST", "/", &headers, body).expect("an answer")
}

pub fn call(node: &Node, operation: &str, body: &Value) -> Answer {
    send(node, operation, &[], body.to_string().as_bytes())
}

/// `200`, or the status and the name of an error.
fn verdict(answer: &Answer) -> String {
    if answer.status == 200 {
        return "200".into();
    }
    let body = answer.json();
    let name = body["__type"].as_str().and_then(|name| name.rsplit('#').next());
    format!("{} {}", answer.status, name.unwrap_or_else(|| panic!("{body}")))
}
