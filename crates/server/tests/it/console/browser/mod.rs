//! The console in Chromium.

mod keys;
mod lab;
mod large;
mod screens;

use crate::harness::Node;

/// The address of a screen.
fn at(node: &Node, place: &str) -> String {
    format!("http://{}/console/#/{place}", node.http_address())
}

fn put(node: &Node, path: &str, content_type: &str, value: &[u8]) {
    node.ask(
        "PUT",
        &format!("/v1/kv/{path}"),
        &[("content-type", content_type)],
        value,
    )
    .expect(204);
}

/// The table `Orders`, with an item that has this text as an attribute's name and value.
fn create_orders(node: &Node, text: &str) {
    let item = serde_json::json!({ "TableName": "Orders", "Item": { "id": { "S": "order-17" }, text: { "S": text } } });
    let table = r#"{"TableName":"Orders","BillingMode":"PAY_PER_REQUEST",
        "KeySchema":[{"AttributeName":"id","KeyType":"HASH"}],
        "AttributeDefinitions":[{"AttributeName":"id","AttributeType":"S"}]}"#;
    for (operation, body) in [("CreateTable", table), ("PutItem", &item.to_string())] {
        node.ask("POST", &format!("/v1/dynamodb/{operation}"), &[], body.as_bytes())
            .expect(200);
    }
}
