//! `torc export` and `torc import` of tables.

use std::fs::{read_to_string, write};
use std::path::Path;

use serde_json::{Value, json};

use super::{create_orders, new_table, small};
use crate::harness::{Cluster, Node, done, err, torc, torc_with};

pub(super) fn ask(node: &Node, operation: &str, request: Value) -> Value {
    let target = format!("/v1/dynamodb/{operation}");
    node.ask("POST", &target, &[], request.to_string().as_bytes())
        .expect(200)
        .json()
}

fn key(partition: &str, sort: &str) -> Value {
    json!([{ "AttributeName": partition, "KeyType": "HASH" }, { "AttributeName": sort, "KeyType": "RANGE" }])
}

/// A table with all that a schema file carries.
pub(super) fn create_sales(node: &Node, name: &str) {
    let attributes = [("shop", "S"), ("n", "N"), ("day", "S"), ("sum", "N")];
    let units = |read: u32| json!({ "ReadCapacityUnits": read, "WriteCapacityUnits": 2 });
    let request = json!({
        "TableName": name,
        "AttributeDefinitions": attributes.map(|(name, kind)| json!({ "AttributeName": name, "AttributeType": kind })),
        "KeySchema": key("shop", "n"),
        "ProvisionedThroughput": units(7),
        "WarmThroughput": { "ReadUnitsPerSecond": 20_000, "WriteUnitsPerSecond": 5_000 },
        "GlobalSecondaryIndexes": [{
            "IndexName": "by-day",
            "KeySchema": key("day", "n"),
            "Projection": { "ProjectionType": "INCLUDE", "NonKeyAttributes": ["sum"] },
            "ProvisionedThroughput": units(3),
        }],
        "LocalSecondaryIndexes": [
            { "IndexName": "by-sum", "KeySchema": key("shop", "sum"), "Projection": { "ProjectionType": "KEYS_ONLY" } },
        ],
        "Tags": [{ "Key": "team", "Value": "blue" }],
        "TableClass": "STANDARD_INFREQUENT_ACCESS",
        "DeletionProtectionEnabled": true,
    });
    ask(node, "CreateTable", request);
    let ttl = json!({ "Enabled": true, "AttributeName": "ends" });
    ask(
        node,
        "UpdateTimeToLive",
        json!({ "TableName": name, "TimeToLiveSpecification": ttl }),
    );
}

pub(super) fn sale(n: usize) -> Value {
    json!({
        "shop": { "S": format!("Zoë \"{}\"\n", n % 7) },
        "n": { "N": n.to_string() },
        "day": { "S": format!("day {}", n % 3) },
        "sum": { "N": "12345678901234567890.123456789012345678" },
        "rest": { "M": { "l": { "L": [{ "NULL": true }, { "BOOL": false }, { "BS": ["AP8="] }] } } },
        "pad": { "S": "x".repeat(5_000) },
    })
}

pub(super) fn fill(node: &Node, table: &str, count: usize) {
    let puts = Vec::from_iter((0..count).map(|n| json!({ "PutRequest": { "Item": sale(n) } })));
    for batch in puts.chunks(25) {
        ask(node, "BatchWriteItem", json!({ "RequestItems": { table: batch } }));
    }
}

pub(super) fn items(node: &Node, table: &str) -> Vec<Value> {
    let mut all = Vec::new();
    let mut request = json!({ "TableName": table, "ConsistentRead": true });
    loop {
        let page = ask(node, "Scan", request.clone());
        all.extend(page["Items"].as_array().expect("items").iter().cloned());
        request["ExclusiveStartKey"] = page["LastEvaluatedKey"].clone();
        if page["LastEvaluatedKey"].is_null() {
            all.sort_by_cached_key(Value::to_string);
            return all;
        }
    }
}

/// All that is shown of a table, but its identity and its dates.
fn description(node: &Node, table: &str) -> Value {
    let named = json!({ "TableName": table });
    let mut all = ask(node, "DescribeTable", named.clone());
    let resource = json!({ "ResourceArn": all["Table"]["TableArn"] });
    all["Tags"] = ask(node, "ListTagsOfResource", resource);
    all["Ttl"] = ask(node, "DescribeTimeToLive", named);
    for member in ["TableId", "CreationDateTime"] {
        all["Table"][member].take();
    }
    all
}

pub(super) fn word(path: &Path) -> &str {
    path.to_str().expect("a path in UTF-8")
}

/// The import fails for this cause, and has not created the table `Copy`.
#[track_caller]
pub(super) fn refused(cluster: &Cluster, words: &[&str], cause: &str) {
    let import = torc(cluster, words);
    let told = err(&import);
    assert!(import.status.code() == Some(1) && told.contains(cause), "{import:?}");
    assert!(told.contains("nothing was imported"), "{told}");
    cluster[0].get("/v1/buckets/ddb.Copy").expect(404);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_backup_of_everything_restores_tables_with_indexes_tags_ttl_and_settings() {
    let backup = tempfile::tempdir().expect("a directory");
    let dir = word(backup.path());
    let long = "L".repeat(255);
    let (described, sales) = {
        let old = Cluster::start(&small(1, ""));
        create_sales(&old[0], "Sales");
        fill(&old[0], "Sales", 250);
        for name in ["Orders", "orders", &long] {
            ask(&old[0], "CreateTable", new_table(name));
        }
        done(&torc(&old, &["put", "default", "k", "v"]));
        assert_eq!(
            done(&torc(&old, &["--json", "export", "--all", dir])),
            "{\"records\":251}\n"
        );
        (description(&old[0], "Sales"), items(&old[0], "Sales"))
    };
    let new = Cluster::start(&small(1, ""));
    let file = backup.path().join("ddb.Sales.jsonl");
    let whole = read_to_string(&file).expect("the table's file");
    write(&file, whole.split_once('\n').expect("lines").1).expect("written");
    refused(
        &new,
        &["import", "--all", dir],
        "it has 249 items, and the export wrote 250",
    );
    std::fs::remove_file(&file).expect("removed");
    refused(&new, &["import", "--all", dir], "ddb.Sales.jsonl is missing");
    new[0].get("/v1/kv/default/k").expect(404);

    write(&file, whole).expect("written");
    assert_eq!(
        done(&torc(&new, &["--json", "import", "--all", dir])),
        "{\"records\":251}\n"
    );
    assert_eq!(description(&new[0], "Sales"), described);
    assert!(items(&new[0], "Sales") == sales);
    assert_eq!(
        ask(&new[0], "ListTables", json!({}))["TableNames"],
        json!([long, "Orders", "Sales", "orders"])
    );
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn an_import_adds_what_is_missing_and_leaves_newer_items() {
    let cluster = Cluster::start(&small(1, ""));
    let node = &cluster[0];
    let schema = cluster.dir.path().join("schema.json");
    create_sales(node, "Sales");
    fill(node, "Sales", 5);
    let lines = done(&torc(&cluster, &["export", "ddb.Sales", "--table", word(&schema)]));
    let mut newer = sale(1);
    newer["sum"] = json!({ "N": "1" });
    ask(node, "PutItem", json!({ "TableName": "Sales", "Item": newer }));
    let expected = items(node, "Sales");
    let gone = json!({ "shop": sale(2)["shop"], "n": sale(2)["n"] });
    ask(node, "DeleteItem", json!({ "TableName": "Sales", "Key": gone }));
    let import = |words: &[&str], input: &str| done(&torc_with(&cluster, 0, words, input.as_bytes()));
    let told = import(&["--json", "import", "ddb.Sales", "--table", word(&schema)], &lines);
    assert_eq!(told, "{\"records\":1,\"skipped\":4}\n");
    assert!(items(node, "Sales") == expected);

    let twice = import(
        &["--json", "import", "ddb.Copy", "--partial", "--table", word(&schema)],
        &lines.repeat(2),
    );
    assert_eq!(twice, "{\"records\":5,\"skipped\":5}\n");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_file_that_is_cut_or_edited_is_refused_and_one_that_is_saved_anew_is_not() {
    let cluster = Cluster::start(&small(1, ""));
    let node = &cluster[0];
    let file = cluster.dir.path().join("sales.jsonl");
    create_sales(node, "Sales");
    create_orders(node);
    fill(node, "Sales", 3);
    done(&torc(&cluster, &["export", "ddb.Sales", "-o", word(&file)]));
    let whole = read_to_string(&file).expect("the items");
    let import = ["import", "ddb.Copy", word(&file)];
    for (text, cause) in [
        (whole[..whole.len() - 9].to_owned(), "cut short in this line"),
        (String::new(), "it has 0 items"),
        (whole.replacen("day 1", "day 9", 1), "it was changed"),
        (whole.clone() + "{\"Item\":{\"n\":{\"N\":\"1\"}}}\n", "line 4 of "),
        (whole.replace("{\"Item\"", "{\"item\""), "line 1 of "),
    ] {
        write(&file, text).expect("written");
        refused(&cluster, &import, cause);
    }
    let saved = format!(
        "\u{feff}{}",
        whole
            .replace('\n', "\r\n")
            .replace("\":", "\": ")
            .replace('ë', "\\u00eb")
    );
    write(&file, Vec::from_iter(saved.encode_utf16().flat_map(u16::to_le_bytes))).expect("written");
    refused(&cluster, &["import", "ddb.Orders", word(&file)], "has the key");
    done(&torc(&cluster, &import));
    assert!(items(node, "Copy") == items(node, "Sales"));

    std::fs::remove_file(file.with_file_name("sales.table.json")).expect("the schema file");
    assert!(err(&torc(&cluster, &import)).contains("has no schema file"));
}

#[test]
fn an_item_that_is_older_than_an_index_and_does_not_fit_it_is_restored() {
    let cluster = Cluster::start(&small(1, ""));
    let node = &cluster[0];
    let file = cluster.dir.path().join("orders.jsonl");
    create_orders(node);
    for (id, day) in [("fits", json!({ "S": "1" })), ("does not", json!({ "N": "1" }))] {
        ask(
            node,
            "PutItem",
            json!({ "TableName": "Orders", "Item": { "id": { "S": id }, "day": day } }),
        );
    }
    let index = json!({
        "IndexName": "by-day",
        "KeySchema": [{ "AttributeName": "day", "KeyType": "HASH" }],
        "Projection": { "ProjectionType": "ALL" },
    });
    let update = json!({
        "TableName": "Orders",
        "AttributeDefinitions": [{ "AttributeName": "day", "AttributeType": "S" }],
        "GlobalSecondaryIndexUpdates": [{ "Create": index }],
    });
    ask(node, "UpdateTable", update);
    done(&torc(&cluster, &["export", "ddb.Orders", "-o", word(&file)]));
    for told in ["{\"records\":2}\n", "{\"records\":0,\"skipped\":2}\n"] {
        assert_eq!(
            done(&torc(&cluster, &["--json", "import", "ddb.Copy", word(&file)])),
            told
        );
    }
    assert_eq!(items(node, "Copy"), items(node, "Orders"));
    assert_eq!(node.json("/v1/buckets/ddb.Copy%2Fby-day")["items"], 1);

    ask(
        node,
        "DeleteItem",
        json!({ "TableName": "Orders", "Key": { "id": { "S": "does not" } } }),
    );
    let told = err(&torc(&cluster, &["import", "ddb.Orders", word(&file)]));
    assert!(told.contains("are left out of it: 1"), "{told}");
    assert_eq!(items(node, "Orders"), items(node, "Copy"));
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn an_item_whose_numbers_print_longer_than_a_request_is_restored_from_gzip() {
    let cluster = Cluster::start(&small(1, ""));
    let node = &cluster[0];
    let file = cluster.dir.path().join("orders.jsonl.gz");
    create_orders(node);
    let mut numbers = vec![json!({ "N": "1E125" }); 130_000];
    numbers.extend(["-12E-120", "0", "-0.5", "100.25"].map(|number| json!({ "M": { "N": { "NS": [number] } } })));
    let item = json!({ "id": { "S": "100" }, "l": { "L": numbers } });
    ask(node, "PutItem", json!({ "TableName": "Orders", "Item": item }));
    done(&torc(&cluster, &["export", "ddb.Orders", "-o", word(&file)]));
    assert!(std::fs::read(&file).expect("the items").starts_with(b"\x1f\x8b"));
    done(&torc(&cluster, &["import", "ddb.Copy", word(&file)]));
    assert!(items(node, "Copy") == items(node, "Orders"));
}

#[test]
fn the_schema_never_replaces_the_items() {
    let cluster = Cluster::start(&small(1, ""));
    create_orders(&cluster[0]);
    let [file, same] = ["orders.jsonl", "n1/../orders.jsonl"].map(|name| cluster.dir.path().join(name));
    let export = torc(
        &cluster,
        &["export", "ddb.Orders", "-o", word(&file), "--table", word(&same)],
    );
    assert!(
        err(&export).contains("a file of its own") && !file.exists(),
        "{export:?}"
    );
}

#[test]
fn what_a_table_would_refuse_is_found_before_anything_is_written() {
    let cluster = Cluster::start(&small(1, ""));
    let [file, schema] = ["items.jsonl", "schema.json"].map(|name| cluster.dir.path().join(name));
    let attributes = ["a", "b", "c"].map(|name| json!({ "AttributeName": name, "AttributeType": "S" }));
    let index = json!({ "IndexName": "by-c", "KeySchema": key("a", "c"), "Projection": { "ProjectionType": "ALL" } });
    let table =
        json!({ "KeySchema": key("a", "b"), "AttributeDefinitions": attributes, "LocalSecondaryIndexes": [index] });
    write(&schema, table.to_string()).expect("written");
    let line = |c: Value, pad: Value| json!({ "Item": { "a": { "S": "a" }, "b": { "S": "b" }, "c": c, "pad": pad } });
    let text = || json!({ "S": "c" });
    for (second, cause) in [
        (
            line(text(), json!({ "S": "x".repeat(250_000) })).to_string(),
            "size has exceeded",
        ),
        (
            line(json!({ "N": "1" }), text()).to_string(),
            "Type mismatch for Index Key",
        ),
        (line(text(), json!(7)).to_string(), "'pad' has no type"),
        (format!("{:#}", json!({ "Items": [] })), "{Item: .Items[]}"),
    ] {
        write(&file, format!("{}\n{second}\n", line(text(), text()))).expect("written");
        refused(
            &cluster,
            &["import", "ddb.Copy", word(&file), "--table", word(&schema)],
            cause,
        );
    }
}
