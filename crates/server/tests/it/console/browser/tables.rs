//! DynamoDB's tables: finding items, and changing them.

use serde_json::{Value, json};

use super::{MARKUP, at, look_at};
use crate::console::small;
use crate::harness::{Browser, Cluster, Node};

const LONG: &str = "12345678901234567890123456789012345678";
const EDITOR: &str = "The item in DynamoDB’s JSON";

fn ask(node: &Node, operation: &str, mut request: Value) -> Value {
    request["TableName"] = "Orders".into();
    let path = format!("/v1/dynamodb/{operation}");
    let answer = node.ask("POST", &path, &[], request.to_string().as_bytes());
    answer.expect(200).json()
}

fn item(user: &str, number: u32, state: &str) -> Value {
    json!({ "user": { "S": user }, "n": { "N": number.to_string() }, "state": { "S": state }, "sum": { "N": LONG } })
}

/// Four orders of `ana`, of which the first is paid, and one of `bo`.
fn create_table(node: &Node) {
    let key = |name, kind| json!({ "AttributeName": name, "KeyType": kind });
    let types = [("user", "S"), ("n", "N"), ("state", "S")];
    let index = json!({ "IndexName": "by-state", "KeySchema": [key("state", "HASH")],
        "Projection": { "ProjectionType": "KEYS_ONLY" } });
    let table = json!({
        "BillingMode": "PAY_PER_REQUEST",
        "KeySchema": [key("user", "HASH"), key("n", "RANGE")],
        "AttributeDefinitions": types.map(|(name, kind)| json!({ "AttributeName": name, "AttributeType": kind })),
        "GlobalSecondaryIndexes": [index],
    });
    ask(node, "CreateTable", table);
    for number in 1..=4 {
        let state = if number == 1 { "paid" } else { "open" };
        ask(node, "PutItem", json!({ "Item": item("ana", number, state) }));
    }
    let mut hostile = item("bo", 1, "open");
    hostile[MARKUP] = json!({ "S": format!("{MARKUP}\u{202e}") });
    hostile["__proto__"] = json!({ "M": { "a": { "NULL": true } } });
    ask(node, "PutItem", json!({ "Item": hostile }));
}

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn items_are_found_by_scan_query_index_and_partiql() {
    let cluster = Cluster::start(&small(1));
    let browser = Browser::start();
    create_table(&cluster[0]);
    browser.open(&at(&cluster[0], "tables"));
    browser.sees("[aria-label=Schema]", "by-state\tglobal index\tstate S");
    browser.sees(".items", "5 items in all");
    let finds = |what: &str| {
        browser.click("Run");
        browser.sees(".items", what);
    };
    browser.click("Add a filter");
    browser.fill("Attribute", "state");
    browser.fill("Value", "open");
    finds("4 items in all");
    browser.click("Query");
    browser.fill("user (S)", "ana");
    browser.choose("Sort key", "between");
    browser.fill("n (N)", "1");
    browser.fill("and", "3");
    finds("2 items in all");
    look_at(&browser, "query");
    browser.click("Remove");
    browser.choose("Index", "by-state");
    browser.fill("state (S)", "paid");
    finds("1 item in all");
    browser.click("S ana");
    browser.sees(".item", LONG);

    browser.click("PartiQL");
    browser.fill("Statement", r#"SELECT * FROM "Orders" WHERE "user" = 'ana'"#);
    finds("4 items in all");
    browser.fill("Statement", r#"DELETE FROM "Orders" WHERE "user" = 'ana' AND n = 3"#);
    browser.click("Run");
    browser.sees("[role=alertdialog]", "Run this statement?");
    browser.fill("Statement", r#"DELETE FROM "Orders" WHERE "user" = 'ana' AND n = 4"#);
    browser.until("the question is gone", || browser.count("[role=alertdialog]") == 0);
    browser.click("Run");
    browser.sees("[role=alertdialog]", "Run this statement?");
    assert_eq!(ask(&cluster[0], "Scan", json!({}))["Count"], 5);
    browser.click("Yes, run it");
    browser.sees(".items", "3 items in all");

    // A new table that is first in the list is offered, and the open one stays.
    let first = br#"{"TableName":"Accounts","BillingMode":"PAY_PER_REQUEST",
        "KeySchema":[{"AttributeName":"id","KeyType":"HASH"}],
        "AttributeDefinitions":[{"AttributeName":"id","AttributeType":"S"}]}"#;
    let node = &cluster[0];
    node.ask("POST", "/v1/dynamodb/CreateTable", &[], first).expect(200);
    browser.sees(".heading option", "Accounts");
    assert_eq!(
        browser.value("document.querySelector('.heading select').value"),
        "Orders"
    );
}

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn an_item_is_created_changed_and_deleted_only_as_it_was_seen_and_keeps_its_digits() {
    let cluster = Cluster::start(&small(1));
    let browser = Browser::start();
    let node = &cluster[0];
    create_table(node);
    let key = json!({ "user": { "S": "bo" }, "n": { "N": "1" } });
    let stored = || ask(node, "GetItem", json!({ "Key": key }))["Item"].take();
    let set = |name: &str, text: &str| {
        let updates = json!({ name: { "Value": { "S": text } } });
        ask(node, "UpdateItem", json!({ "Key": key, "AttributeUpdates": updates }));
    };
    let edit = |old: &str, new: &str| {
        browser.click("Edit");
        browser.until("the editor is there", || browser.count(".item textarea") == 1);
        let text = browser.value("document.querySelector('.item textarea').value");
        browser.fill(EDITOR, &text.as_str().expect("a text").replace(old, new));
    };
    browser.open(&at(node, "tables?bucket=ddb.Orders"));
    browser.click("S bo");
    browser.sees(".item", "\\u202e");
    look_at(&browser, "item");
    edit("open", "sent");
    set("state", "void");
    browser.click("Save");
    browser.sees("[role=alert]", "has changed this since you read it");
    browser.click("Discard, and read again");
    browser.sees(".item pre", "void");
    edit("void", "sent");
    set("note", "of somebody else");
    let mut expected = stored();
    expected["state"]["S"] = "sent".into();
    browser.click("Save");
    browser.sees(".item", "Saved.");
    assert_eq!((stored(), &expected["sum"]["N"]), (expected.clone(), &json!(LONG)));

    browser.click("Delete");
    set("late", "unseen");
    browser.click("Yes, delete");
    browser.sees("[role=alert]", "has changed this since you read it");
    browser.click("Read again");
    browser.sees(".item", "unseen");
    browser.click("Delete");
    browser.click("Yes, delete");
    browser.sees(".items", "4 items in all");
    assert_eq!(stored(), Value::Null);

    browser.click("New item");
    for (new, told) in [
        (item("ana", 1, "x"), "with this key exists"),
        (item("bo", 1, "new"), "Saved."),
    ] {
        browser.fill(EDITOR, &new.to_string());
        browser.click("Save");
        browser.sees(".item", told);
    }
    assert_eq!(stored(), item("bo", 1, "new"));
}

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn a_filter_reaches_nested_attributes_and_names_with_a_dot() {
    let cluster = Cluster::start(&small(1));
    let browser = Browser::start();
    create_table(&cluster[0]);
    let mut nested = item("nested", 1, "open");
    nested["info"] = json!({ "M": { "status": { "S": "paid" } } });
    let mut listed = item("listed", 1, "open");
    listed["info"] = json!({ "L": [{ "M": { "status": { "S": "paid" } } }] });
    let mut dotted = item("dotted", 1, "open");
    dotted["info.status"] = json!({ "S": "paid" });
    for item in [nested, listed, dotted] {
        ask(&cluster[0], "PutItem", json!({ "Item": item }));
    }
    browser.open(&at(&cluster[0], "tables"));
    browser.click("Add a filter");
    browser.fill("Value", "paid");
    for (path, user) in [
        ("info.status", "nested"),
        ("info[0].status", "listed"),
        (r#""info.status""#, "dotted"),
    ] {
        browser.fill("Attribute", path);
        browser.click("Run");
        browser.until(path, || {
            let found = browser.text(".items");
            found.contains("1 item in all") && found.contains(user)
        });
    }
}

#[test]
#[ignore = "needs Chromium: cargo xtask ci console"]
fn an_item_is_typed_as_plain_json_with_all_its_digits_unless_a_type_would_be_lost() {
    let cluster = Cluster::start(&small(1));
    let browser = Browser::start();
    let node = &cluster[0];
    create_table(node);
    let key = json!({ "user": { "S": "cy" }, "n": { "N": "7" } });
    let stored = || ask(node, "GetItem", json!({ "Key": key }))["Item"].take();
    browser.open(&at(node, "tables"));
    browser.click("New item");
    browser.click("plain JSON");
    let plain = format!(r#"{{"user":"cy", "n" : 7, "all":[{LONG}, -1.5, "a\":", true, null, {{"S":"1"}}]}}"#);
    browser.fill("The item in plain JSON", &plain);
    browser.click("Save");
    browser.sees(".item", "Saved.");
    let all = json!([{ "N": LONG }, { "N": "-1.5" }, { "S": "a\":" }, { "BOOL": true }, { "NULL": true },
        { "M": { "S": { "S": "1" } } }]);
    assert_eq!(stored()["all"]["L"], all);

    browser.click("Edit");
    browser.click("plain JSON");
    browser.sees(".item label", "in plain JSON");
    look_at(&browser, "plain-item");
    let text = browser.value("document.querySelector('.item textarea').value");
    let changed = text.as_str().expect("a text").replace("true", "false");
    browser.fill("The item in plain JSON", &changed);
    browser.click("Save");
    browser.sees(".item pre", "false");
    assert_eq!(
        stored()["all"]["L"].to_string(),
        all.to_string().replacen("true", "false", 1)
    );

    browser.click("Edit");
    browser.fill(EDITOR, r#"{"user":{"S":"cy"},"n":{"N":"7"},"count":5}"#);
    browser.click("plain JSON");
    browser.sees("[role=alert]", "in quotes");
    browser.fill(EDITOR, r#"{"user":{"S":"cy"},"n":{"N":"7"},"tags":{"SS":["a"]}}"#);
    browser.click("plain JSON");
    browser.sees("[role=alert]", "has no sets");
    browser.click("Save");
    browser.sees(".item pre", "tags");
    assert_eq!(stored()["tags"], json!({ "SS": ["a"] }));
}
