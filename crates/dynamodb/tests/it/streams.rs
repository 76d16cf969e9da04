//! DynamoDB Streams.

use serde_json::{Value, json};
use torc_dynamodb::Caller;

use crate::harness::{CALLER, Db};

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

/// A request for an iterator at this millisecond.
fn since(db: &mut Db, arn: &Value, wall_ms: u64) -> Value {
    let mut request = start(db, arn, "AT_TIMESTAMP", &Value::Null);
    request["Timestamp"] = json!(wall_ms as f64 / 1_000.0);
    request
}

#[test]
fn an_iterator_at_a_timestamp_begins_with_the_first_record_that_is_not_older() {
    let (mut db, arn) = streamed("NEW_IMAGE");
    let began_ms = db.bucket.0.context.wall_ms;
    let mut written = Vec::new();
    let read = |db: &mut Db, wall_ms| {
        let request = since(db, &arn, wall_ms);
        let iterator = db.ok("GetShardIterator", request);
        events(&db.ok("GetRecords", iterator))
    };
    assert!(read(&mut db, began_ms).is_empty());
    for (number, pause_ms) in (0..).zip([3, 0, 0, 1, 5, 0, 1, 1, 7, 0, 2]) {
        db.bucket.0.pass(pause_ms);
        db.ok("PutItem", item(&number.to_string(), number));
        written.push((db.bucket.0.context.wall_ms, format!("INSERT {number} - {number}")));
    }
    db.bucket.0.pass(2);
    let now_ms = db.bucket.0.context.wall_ms;
    for wall_ms in [0].into_iter().chain(began_ms..=now_ms) {
        let later = written.iter().filter(|(written_ms, _)| *written_ms >= wall_ms);
        let expected = Vec::from_iter(later.map(|(_, event)| event.clone()));
        assert_eq!(read(&mut db, wall_ms), expected, "{wall_ms}");
    }
    let future = since(&mut db, &arn, now_ms + 1);
    let error = db.error("GetShardIterator", future);
    assert!(error.starts_with("ValidationException: The Timestamp is 1 ms in the future"));

    db.bucket.0.pass(2 * HOUR_MS);
    db.ok("PutItem", item("kept", 1));
    db.bucket.0.pass(23 * HOUR_MS);
    db.bucket.0.sweep();
    assert_eq!(read(&mut db, began_ms), ["INSERT kept - 1"]);
}

#[test]
fn parameters_that_do_not_fit_together_are_refused() {
    let (mut db, arn) = streamed("KEYS_ONLY");
    let number = json!("00000000000000000002000000");
    for (kind, number, timestamp, end) in [
        ("AT_TIMESTAMP", &Value::Null, None, "a Timestamp must be given"),
        ("AT_TIMESTAMP", &number, Some(1), "a SequenceNumber must not be given"),
        ("LATEST", &Value::Null, Some(1), "a Timestamp must not be given"),
        ("AT_SEQUENCE_NUMBER", &number, Some(1), "a Timestamp must not be given"),
        ("AT_SEQUENCE_NUMBER", &Value::Null, None, "SequenceNumber must be given"),
        ("TRIM_HORIZON", &number, None, "a SequenceNumber must not be given"),
    ] {
        let mut request = start(&mut db, &arn, kind, number);
        request["Timestamp"] = json!(timestamp);
        let error = db.error("GetShardIterator", request);
        assert!(
            error.starts_with("ValidationException") && error.ends_with(end),
            "{error}"
        );
    }
    let mut request = start(&mut db, &arn, "LATEST", &Value::Null);
    request["ShardId"] = "shardId-00000000000000000000-00000000".into();
    assert_eq!(
        db.error("GetShardIterator", request),
        "ResourceNotFoundException: Requested resource not found: Shard does not exist"
    );
    // An empty list of shards would tell a reader that its shard has no children.
    let filtered = json!({ "StreamArn": arn, "ShardFilter": { "Type": "CHILD_SHARDS" } });
    assert!(db.error("DescribeStream", filtered).contains("needs the ShardId"));
}

#[test]
fn a_stream_has_tags_and_a_policy_of_its_own_for_as_long_as_it_can_be_read() {
    let (mut db, stream) = streamed("KEYS_ONLY");
    let table = db.ok("DescribeTable", json!({ "TableName": "Orders" }))["Table"]["TableArn"].take();
    let of = |arn: &Value| json!({ "ResourceArn": arn });
    let tag = |key: &str| json!({ "Key": key, "Value": "v" });
    assert_eq!(db.ok("ListTagsOfResource", of(&stream))["Tags"], json!([]));
    db.ok("TagResource", json!({ "ResourceArn": table, "Tags": [tag("a")] }));
    db.ok(
        "TagResource",
        json!({ "ResourceArn": stream, "Tags": [tag("b"), tag("c")] }),
    );
    db.ok("UntagResource", json!({ "ResourceArn": stream, "TagKeys": ["a", "b"] }));
    assert_eq!(db.ok("ListTagsOfResource", of(&table))["Tags"], json!([tag("a")]));

    let put = json!({ "ResourceArn": stream, "Policy": "{}" });
    let lenient = Caller {
        is_lenient: true,
        ..CALLER
    };
    assert!(db.error("PutResourcePolicy", put.clone()).contains("dynamodb.lenient"));
    assert_eq!(db.send("PutResourcePolicy", &put, &lenient).0, 200);
    assert!(db.error("GetResourcePolicy", of(&table)).starts_with("PolicyNotFound"));

    db.ok("DeleteTable", json!({ "TableName": "Orders" }));
    assert_eq!(db.ok("GetResourcePolicy", of(&stream))["Policy"], "{}");
    assert_eq!(db.send("DeleteResourcePolicy", &of(&stream), &lenient).0, 200);
    assert!(db.error("GetResourcePolicy", of(&stream)).starts_with("PolicyNotFound"));
    assert_eq!(db.ok("ListTagsOfResource", of(&stream))["Tags"], json!([tag("c")]));
    db.bucket.0.pass(25 * HOUR_MS);
    db.bucket.0.sweep();
    assert!(
        db.error("ListTagsOfResource", of(&stream))
            .starts_with("ResourceNotFound")
    );
}
