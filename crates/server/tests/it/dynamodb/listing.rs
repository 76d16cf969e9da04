//! Tables and global indexes as buckets: in listings, and in `torc bucket`.

use std::time::Instant;

use serde_json::{Value, json};

use super::backup::{ask, create_sales, sale};
use super::{WAIT, create_orders, small, with_orders};
use crate::harness::{Cluster, done, err, eventually, torc};

fn names(list: &Value) -> Vec<&str> {
    let all = list.as_array().into_iter().flatten();
    all.filter_map(|bucket| bucket["name"].as_str()).collect()
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn tables_and_indexes_are_listed_shown_and_dropped_and_looking_creates_no_tables_bucket() {
    let cluster = Cluster::start(&small(1, ""));
    let node = &cluster[0];
    node.get("/v1/buckets/ddb.Sales").expect(404);
    done(&torc(&cluster, &["bucket", "list"]));
    let before = node.json("/v1/buckets");
    assert_eq!(before.as_object().map(|fields| fields.len()), Some(1), "{before}");

    create_sales(node, "Sales");
    ask(node, "PutItem", json!({ "TableName": "Sales", "Item": sale(1) }));
    let after = node.json("/v1/buckets");
    assert_eq!(after["buckets"], before["buckets"]);
    assert_eq!(names(&after["tables"]), ["ddb.Sales", "ddb.Sales/by-day"]);
    let listed = done(&torc(&cluster, &["bucket", "list"]));
    for row in [
        ["ddb.", "consistent"],
        ["ddb.Sales", "table"],
        ["ddb.Sales/by-day", "index"],
    ] {
        assert!(
            listed.lines().any(|line| line.split_whitespace().take(2).eq(row)),
            "{listed}"
        );
    }
    assert_eq!(node.json("/v1/buckets/ddb.Sales"), after["tables"][0]);
    let index = done(&torc(&cluster, &["bucket", "show", "ddb.Sales/by-day"]));
    assert!(
        index.lines().any(|line| line.split_whitespace().eq(["items", "1"])),
        "{index}"
    );

    for (words, advice) in [
        (&["bucket", "set", "ddb.Sales", "--n", "1"][..], "torc bucket set ddb. "),
        (&["bucket", "create", "ddb.Other"], "CreateTable"),
        (&["get", "ddb.Sales", "k"], "a client of DynamoDB"),
        (&["export", "ddb.Sales/by-day"], "name its table"),
        (&["bucket", "drop", "ddb.Sales", "--yes"], "protect"),
    ] {
        let refused = torc(&cluster, words);
        assert!(
            refused.status.code() == Some(1) && err(&refused).contains(advice),
            "{refused:?}"
        );
    }
    done(&torc(&cluster, &["bucket", "drop", "ddb.Sales/by-day", "--yes"]));
    assert_eq!(names(&node.json("/v1/buckets")["tables"]), ["ddb.Sales"]);
    ask(
        node,
        "UpdateTable",
        json!({ "TableName": "Sales", "DeletionProtectionEnabled": false }),
    );
    done(&torc(&cluster, &["bucket", "drop", "ddb.Sales", "--yes"]));
    assert_eq!(node.json("/v1/buckets")["tables"], json!([]));
}

#[test]
fn a_key_sees_only_the_tables_of_its_grants() {
    let cluster = Cluster::secured(&small(1, ""));
    let node = &cluster[0];
    create_orders(node);
    create_sales(node, "Sales");
    let key = cluster.create_user("clerk", &["read:ddb.Sales"]);
    let get = |path: &str| node.ask_as(&key, "GET", path, b"");
    let listed = get("/v1/buckets").json();
    assert_eq!(names(&listed["tables"]), ["ddb.Sales", "ddb.Sales/by-day"]);
    assert!(listed["pool"].is_null(), "{listed}");
    get("/v1/buckets/ddb.Sales%2Fby-day").expect(200);
    get("/v1/buckets/ddb.Orders").expect(403);
    get("/v1/buckets/ddb.Missing").expect(403);
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn without_a_majority_of_the_tables_bucket_the_other_buckets_are_listed_and_the_gap_is_told() {
    let mut cluster = with_orders(3, "");
    cluster[1].kill();
    cluster[2].kill();
    // For a few seconds the node may still answer from its own replica, also after a listing that has failed.
    eventually("the tables are missed", WAIT, || {
        let began = Instant::now();
        let listed = torc(&cluster, &["bucket", "list"]);
        assert!(done(&listed).contains("default") && began.elapsed() < WAIT / 4);
        err(&listed).contains("tables can't be listed") && cluster[0].get("/v1/buckets/ddb.Orders").status == 503
    });

    let backup = cluster.dir.path().join("backup");
    let export = torc(
        &cluster,
        &["export", "--r", "1", "--all", &backup.display().to_string()],
    );
    assert!(
        export.status.code() == Some(1) && err(&export).contains("tables can't be listed"),
        "{export:?}"
    );
    let lacking = std::fs::read_to_string(backup.join("INCOMPLETE")).expect("the mark");
    assert!(
        lacking.contains("ddb.") && backup.join("default.jsonl").exists(),
        "{lacking}"
    );
}
