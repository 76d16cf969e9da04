//! Exports of DynamoDB's tables: their moment, what a reader's snapshot holds, and their quotas.

use std::fs::read_to_string;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::folder;
use super::moments::{relayed, split};
use crate::dynamodb::new_table;
use crate::harness::{Cluster, Node, Settings, done, err, torc};

const ITEMS: usize = 1_500;

fn ask(node: &Node, operation: &str, request: &Value) {
    let target = format!("/v1/dynamodb/{operation}");
    node.ask("POST", &target, &[], request.to_string().as_bytes())
        .expect(200);
}

fn item(id: &str) -> Value {
    json!({ "id": { "S": id } })
}

fn put(node: &Node, table: &str, id: &str) {
    ask(node, "PutItem", &json!({ "TableName": table, "Item": item(id) }));
}

/// The first split changes the form of the pages' cursors. An old cursor was taken for a new one, and skipped items.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn all_tables_are_of_one_moment_across_transactions_and_the_first_split() {
    let cluster = Cluster::of_one();
    let node = &cluster[0];
    let ids = Vec::from_iter((0..ITEMS).map(|id| id.to_string()));
    for table in ["Done", "Todo"] {
        ask(node, "CreateTable", &new_table(table));
    }
    for batch in ids.chunks(25) {
        let puts = Vec::from_iter(batch.iter().map(|id| json!({ "PutRequest": { "Item": item(id) } })));
        ask(node, "BatchWriteItem", &json!({ "RequestItems": { "Todo": puts } }));
    }
    // With no other consistent bucket, all parts are of the tables.
    node.ask("DELETE", "/v1/buckets/strong", &[], b"");
    let dir = folder();
    let export = relayed(
        &cluster,
        &["export", "--all", dir.path().to_str().expect("text")],
        |part| {
            // A mark, the schemas, `Done` and the first page of `Todo` have been read.
            if part != 5 {
                return;
            }
            for (at, id) in ids[..40].iter().enumerate() {
                if at == 20 {
                    split(&cluster, "ddb.", 2);
                }
                let delete = json!({ "Delete": { "TableName": "Todo", "Key": item(id) } });
                let put = json!({ "Put": { "TableName": "Done", "Item": item(id) } });
                ask(node, "TransactWriteItems", &json!({ "TransactItems": [delete, put] }));
            }
        },
    );
    done(&export);
    for (table, ids) in [("Done", &ids[..40]), ("Todo", &ids[40..])] {
        let text = read_to_string(dir.path().join(format!("ddb.{table}.jsonl"))).expect("a file");
        let mut lines = Vec::from_iter(text.lines());
        let mut expected = Vec::from_iter(ids.iter().map(|id| json!({ "Item": item(id) }).to_string()));
        lines.sort_unstable();
        expected.sort_unstable();
        assert!(lines == expected, "{table} has {} items", lines.len());
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_snapshot_has_nothing_of_tables_that_its_reader_may_not_read() {
    let cluster = Cluster::secured(&Settings {
        nodes: 1,
        ..Settings::default()
    });
    let node = &cluster[0];
    for (table, id) in [("Asecret", "secret"), ("Orders", "first"), ("Orders-secret", "secret")] {
        ask(node, "CreateTable", &new_table(table));
        put(node, table, id);
    }
    let reader = cluster.create_user("reader", &["read:ddb.Orders", "monitor"]);
    let other = cluster.create_user("other", &["read:ddb.Asecret"]);
    let watcher = cluster.create_user("watcher", &["monitor", "read:strong"]);
    for (key, name) in [(&reader, "ddb.Asecret"), (&watcher, "ddb.")] {
        node.ask_as(key, "POST", &format!("/v1/snapshot/{name}"), b"")
            .expect(403);
    }
    for path in ["/v1/snapshot/ddb.", "/v1/snapshot/ddb.Orders"] {
        let mut seen = Vec::new();
        let mut next = Some(String::new());
        while let Some(state) = next {
            let answer = node.ask_as(&reader, "POST", path, state.as_bytes()).expect(200).json();
            seen.extend(
                STANDARD
                    .decode(answer["part"].as_str().expect("a part"))
                    .expect("base64"),
            );
            next = answer["next"].as_str().map(str::to_owned);
            if let Some(next) = &next {
                node.ask_as(&other, "POST", "/v1/snapshot/ddb.", next.as_bytes())
                    .expect(400);
            }
            put(node, "Orders", path);
            put(node, "Orders-secret", "secret too");
        }
        let seen = String::from_utf8_lossy(&seen);
        assert!(
            seen.contains("first") && seen.contains(path) && !seen.contains("secret"),
            "{seen}"
        );
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn an_import_gives_new_tables_their_quotas_after_their_items() {
    let dir = folder();
    let path = dir.path().to_str().expect("text");
    let run = |cluster: &Cluster, line: &str| torc(cluster, &Vec::from_iter(line.split(' ')));
    let old = Cluster::of_one();
    ask(&old[0], "CreateTable", &new_table("Orders"));
    put(&old[0], "Orders", "an item that is above the quota");
    done(&run(&old, "bucket set ddb.Orders --bytes-max 10 --requests-max 700"));
    done(&run(&old, "bucket set ddb. --requests-max 9000"));
    done(&torc(&old, &["export", "--all", path]));
    drop(old);

    let new = Cluster::of_one();
    let quota = |bucket: &str| {
        let view = new[0].json(&format!("/v1/buckets/{bucket}"));
        ["bytes_max", "requests_max"].map(|member| view[member].as_u64())
    };
    let imported = done(&torc(&new, &["import", "--all", path, "--json"]));
    assert!(imported.contains(r#""records":1"#), "{imported}");
    assert_eq!(quota("ddb.Orders"), [Some(10), Some(700)]);
    assert_eq!(quota("ddb."), [None, Some(9_000)]);

    done(&run(&new, "bucket set ddb.Orders --bytes-max 0"));
    let again = torc(&new, &["import", "--all", path]);
    assert!(again.status.success() && err(&again).contains("the quota"), "{again:?}");
    assert_eq!(quota("ddb.Orders"), [None, Some(700)]);
}
