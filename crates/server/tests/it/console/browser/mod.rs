//! The console in Chromium.

mod administration;
mod collections;
mod commands;
mod edits;
mod etcd;
mod keys;
mod lab;
mod large;
mod managing;
mod merging;
mod reading;
mod screens;
mod tables;

use crate::harness::{Browser, Node};

const MARKUP: &str = "<img src=x onerror=\"window.hit=1\"></pre><script>window.hit=1</script>";
/// What the editors say in a last-writer-wins bucket.
const RACE: &str = "a write that comes just as you save can be lost";

/// Checks that the page fits a phone and a laptop, and has taken no text for markup. Saves a picture of each.
#[track_caller]
fn look_at(browser: &Browser, name: &str) {
    for width in [375, 1440] {
        browser.emulate(width, "light");
        browser.screenshot(&format!("{name}-{width}"));
        let fits = browser.value("document.documentElement.scrollWidth <= document.documentElement.clientWidth");
        assert_eq!(fits, true, "{name} is wider than {width}");
    }
    assert_eq!(browser.count("main img, main script"), 0);
    assert!(!browser.text("body").contains(['\u{202e}', '\u{1b}']));
}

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
