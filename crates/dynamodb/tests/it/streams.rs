//! DynamoDB Streams.

use serde_json::{Value, json};

use crate::harness::Db;

const HOUR_MS: u64 = 3_600_000;

/// A bucket with the table `Orders`, and the ARN of its stream.
fn streamed(view: &str) -> (Db, Value) {
    let mut db = Db::default();
    let table = json!({
        "TableName": "Orders",
        "BillingMode": "PAY_PER_REQUEST",
        "AttributeDefinitions": [{ "AttributeName": "id", "AttributeType": "S" }],
        "KeySchema": [{ "AttributeName": "id", "KeyType": "HASH" }],
        "StreamSpecification": { "StreamEnabled": true, "StreamViewType": view },
    });
    let arn = db.ok("CreateTable", table)["TableDescription"]["LatestStreamArn"].take();
    (db, arn)
}

fn item(id: &str, number: u64) -> Value {
    json!({ "TableName": "Orders", "Item": { "id": { "S": id }, "n": { "N": number.to_string() } } })
}

fn start(db: &mut Db, arn: &Value, kind: &str, number: &Value) -> Value {
    let described = db.ok("DescribeStream", json!({ "StreamArn": arn }));
    let shard = &described["StreamDescription"]["Shards"][0]["ShardId"];
    json!({ "StreamArn": arn, "ShardId": shard, "ShardIteratorType": kind, "SequenceNumber": number })
}

fn iterator(db: &mut Db, arn: &Value, kind: &str, number: &Value) -> Value {
    let request = start(db, arn, kind, number);
    db.ok("GetShardIterator", request)
}

fn all(db: &mut Db, arn: &Value) -> Value {
    let request = iterator(db, arn, "TRIM_HORIZON", &Value::Null);
    db.ok("GetRecords", request)
}

/// The records of a page, each as `EVENT ID OLD NEW`.
fn events(page: &Value) -> Vec<String> {
    let words = |record: &Value| {
        let parts = [
            "/eventName",
            "/dynamodb/Keys/id/S",
            "/dynamodb/OldImage/n/N",
            "/dynamodb/NewImage/n/N",
        ];
        parts
            .map(|part| record.pointer(part).and_then(Value::as_str).unwrap_or("-"))
            .join(" ")
    };
    page["Records"].as_array().expect("records").iter().map(words).collect()
}

#[test]
fn each_view_has_its_images_and_a_write_that_changes_nothing_has_no_record() {
    for (view, expected) in [
        ("KEYS_ONLY", ["INSERT a - -", "MODIFY a - -", "REMOVE a - -"]),
        ("NEW_IMAGE", ["INSERT a - 1", "MODIFY a - 2", "REMOVE a - -"]),
        ("OLD_IMAGE", ["INSERT a - -", "MODIFY a 1 -", "REMOVE a 2 -"]),
        ("NEW_AND_OLD_IMAGES", ["INSERT a - 1", "MODIFY a 1 2", "REMOVE a 2 -"]),
    ] {
        let (mut db, arn) = streamed(view);
        [1, 1, 2]
            .into_iter()
            .for_each(|number| drop(db.ok("PutItem", item("a", number))));
        let mut refused = item("a", 3);
        refused["ConditionExpression"] = "attribute_not_exists(id)".into();
        db.error(
            "TransactWriteItems",
            json!({ "TransactItems": [{ "Put": item("b", 1) }, { "Put": refused }] }),
        );
        for _ in 0..2 {
            db.ok(
                "DeleteItem",
                json!({ "TableName": "Orders", "Key": { "id": { "S": "a" } } }),
            );
        }
        assert_eq!(events(&all(&mut db, &arn)), expected);
    }
}

#[test]
fn an_iterator_begins_where_it_is_asked_to_and_holds_at_the_next_leader_for_15_minutes() {
    let (mut db, arn) = streamed("NEW_IMAGE");
    let described = db.ok("DescribeStream", json!({ "StreamArn": arn }));
    let first = &described["StreamDescription"]["Shards"][0]["SequenceNumberRange"]["StartingSequenceNumber"];
    iterator(&mut db, &arn, "AFTER_SEQUENCE_NUMBER", first);
    db.ok(
        "TransactWriteItems",
        json!({ "TransactItems": [{ "Put": item("a", 1) }, { "Put": item("b", 2) }] }),
    );
    let second = all(&mut db, &arn)["Records"][1]["dynamodb"]["SequenceNumber"].take();
    let starts = [
        ("AT_SEQUENCE_NUMBER", &second),
        ("AFTER_SEQUENCE_NUMBER", &second),
        ("LATEST", &Value::Null),
    ];
    let [mut at, after, latest] = starts.map(|(kind, number)| iterator(&mut db, &arn, kind, number));
    db.ok("PutItem", item("c", 3));
    db.bucket.0.change_leader();
    at["Limit"] = 1.into();
    let page = db.ok("GetRecords", at);
    assert_eq!(events(&page), ["INSERT b - 2"]);
    for request in [
        json!({ "ShardIterator": page["NextShardIterator"] }),
        after,
        latest.clone(),
    ] {
        assert_eq!(events(&db.ok("GetRecords", request)), ["INSERT c - 3"]);
    }
    db.bucket.0.pass(HOUR_MS / 4 + 1);
    assert!(db.error("GetRecords", latest).starts_with("ExpiredIteratorException"));
}

#[test]
fn an_expiry_names_the_service_and_records_go_after_a_day_with_an_error() {
    let (mut db, arn) = streamed("KEYS_ONLY");
    let ttl = json!({ "TableName": "Orders", "TimeToLiveSpecification": { "Enabled": true, "AttributeName": "n" } });
    db.ok("UpdateTimeToLive", ttl);
    let soon = db.bucket.0.context.wall_ms / 1_000 + 60;
    db.ok("PutItem", item("a", soon));
    db.bucket.0.pass(2 * HOUR_MS);
    db.bucket.0.sweep();
    let page = all(&mut db, &arn);
    assert_eq!(events(&page), ["INSERT a - -", "REMOVE a - -"]);
    assert_eq!(
        [0, 1].map(|at| page["Records"][at]["userIdentity"]["Type"].as_str()),
        [None, Some("Service")]
    );
    db.bucket.0.pass(23 * HOUR_MS);
    db.bucket.0.sweep();
    assert_eq!(events(&all(&mut db, &arn)), ["REMOVE a - -"]);
    let first = start(
        &mut db,
        &arn,
        "AT_SEQUENCE_NUMBER",
        &page["Records"][0]["dynamodb"]["SequenceNumber"],
    );
    assert!(
        db.error("GetShardIterator", first)
            .starts_with("TrimmedDataAccessException")
    );
}

/// A reader that begins at the oldest record must not get what is left without a sign that records are missing.
#[test]
fn after_full_disks_every_reader_is_told_and_one_that_keeps_beginning_anew_goes_on_after_a_while() {
    let (mut db, arn) = streamed("KEYS_ONLY");
    let mut held = Vec::from(["TRIM_HORIZON", "LATEST"].map(|kind| iterator(&mut db, &arn, kind, &Value::Null)));
    let write_and_sweep = |db: &mut Db, ids: &[&str], is_full: bool| {
        ids.iter().for_each(|id| drop(db.ok("PutItem", item(id, 1))));
        db.bucket.0.context.is_full = is_full;
        db.bucket.0.pass(61_000);
        db.bucket.0.sweep();
        db.bucket.0.context.is_full = false;
    };
    db.bucket.0.context.majority_has_room = true;
    write_and_sweep(&mut db, &["a", "b"], true);
    assert_eq!(events(&all(&mut db, &arn)).len(), 2);

    db.bucket.0.context.majority_has_room = false;
    write_and_sweep(&mut db, &["c"], true);
    write_and_sweep(&mut db, &["d", "e"], true);
    db.bucket.0.pass(61_000);
    write_and_sweep(&mut db, &["f"], false);
    held.push(iterator(&mut db, &arn, "TRIM_HORIZON", &Value::Null));
    let errors = Vec::from_iter(held.into_iter().map(|request| db.error("GetRecords", request)));
    let is_trimmed = |error: &String| error.starts_with("TrimmedDataAccessException");
    assert!(errors.iter().all(is_trimmed), "{errors:?}");
    let named = errors[2].rsplit(' ').next().expect("a sequence number");
    let rest = iterator(&mut db, &arn, "AFTER_SEQUENCE_NUMBER", &named.into());
    assert_eq!(events(&db.ok("GetRecords", rest)), ["INSERT f - -"]);

    db.bucket.0.pass(HOUR_MS / 4);
    db.bucket.0.sweep();
    assert_eq!(events(&all(&mut db, &arn)), ["INSERT f - -"]);
}

#[test]
fn a_stream_that_has_ended_is_read_to_its_end_for_a_day() {
    let (mut db, first) = streamed("NEW_IMAGE");
    let set = |specification: Value| json!({ "TableName": "Orders", "StreamSpecification": specification });
    db.ok("PutItem", item("a", 1));
    db.ok("UpdateTable", set(json!({ "StreamEnabled": false })));
    db.ok("PutItem", item("b", 2));
    let enabled = db.ok(
        "UpdateTable",
        set(json!({ "StreamEnabled": true, "StreamViewType": "KEYS_ONLY" })),
    );
    db.ok("PutItem", item("c", 3));
    db.ok("DeleteTable", json!({ "TableName": "Orders" }));
    db.bucket.0.sweep();
    for (arn, event) in [
        (&first, "INSERT a - 1"),
        (&enabled["TableDescription"]["LatestStreamArn"], "INSERT c - -"),
    ] {
        let page = all(&mut db, arn);
        assert_eq!(
            (events(&page), page.get("NextShardIterator")),
            (vec![event.into()], None)
        );
    }
    assert_eq!(
        db.ok("ListStreams", json!({}))["Streams"].as_array().map(Vec::len),
        Some(2)
    );
    db.bucket.0.pass(25 * HOUR_MS);
    db.bucket.0.sweep();
    assert_eq!(db.ok("ListStreams", json!({}))["Streams"], json!([]));
    assert!(
        db.error("DescribeStream", json!({ "StreamArn": first }))
            .starts_with("ResourceNotFoundException")
    );
}
