//! BatchGetItem and BatchWriteItem.

use serde_json::{Value, json};

use crate::harness::{CALLER, Db};
use crate::items::{MISMATCH, create, db, get, key, put, schema, sized, with};

const DUPLICATES: &str = "ValidationException: Provided list of item keys contains duplicates";

pub fn putting(item: Value) -> Value {
    json!({"PutRequest": {"Item": item}})
}

pub fn deleting(pk: &str) -> Value {
    json!({"DeleteRequest": {"Key": key(pk)}})
}

/// A database with the table `wide`, whose 20 indexes each hold a copy of every item, and a batch for it that fits no
/// job.
pub fn wide() -> (Db, Value) {
    let mut db = db();
    let index = |number: usize| {
        json!({"IndexName": format!("index{number}"), "KeySchema": schema(&["pk"]),
            "Projection": {"ProjectionType": "ALL"}})
    };
    let indexes = Value::from_iter((0..20).map(index));
    create(&mut db, "wide", json!({"GlobalSecondaryIndexes": indexes}));
    let puts = (0..5).map(|number| putting(sized(&number.to_string(), 400_000)));
    (db, json!({"RequestItems": {"wide": Value::from_iter(puts)}}))
}

#[test]
fn batches_write_and_read_several_tables_by_name_or_arn() {
    let mut db = db();
    let arn = "arn:aws:dynamodb:eu-west-1:000000000000:table/indexed";
    put(&mut db, key("old"));
    let player = json!({"pk": {"S": "a"}, "sk": {"N": "1"}});
    let writes = json!({arn: [putting(player.clone())], "plain": [putting(sized("a", 5_000)), deleting("old")]});
    let request =
        json!({"RequestItems": writes, "ReturnConsumedCapacity": "TOTAL", "ReturnItemCollectionMetrics": "SIZE"});
    let units = |table: &str, units: f64| json!({"TableName": table, "CapacityUnits": units});
    let capacity = |indexed, plain| [units(arn, indexed), units("plain", plain)];
    let metrics = json!({arn: [{"ItemCollectionKey": key("a"), "SizeEstimateRangeGB": [0.0, 1.0]}]});
    let reply =
        json!({"ConsumedCapacity": capacity(1.0, 6.0), "ItemCollectionMetrics": metrics, "UnprocessedItems": {}});
    assert_eq!(db.ok("BatchWriteItem", request), reply);

    let reads = json!({arn: {"Keys": [player], "ConsistentRead": true},
        "plain": {"Keys": [key("a"), key("old")], "ProjectionExpression": "pk"}});
    let responses = json!({arn: [player], "plain": [key("a")]});
    assert_eq!(
        db.ok(
            "BatchGetItem",
            json!({"RequestItems": reads, "ReturnConsumedCapacity": "TOTAL"})
        ),
        json!({"ConsumedCapacity": capacity(1.0, 1.5), "Responses": responses, "UnprocessedKeys": {}})
    );
}

#[test]
fn one_invalid_write_refuses_the_batch() {
    let mut db = db();
    let records = db.records();
    let good = putting(key("a"));
    let many = Value::from_iter((0..25).map(|number| deleting(&number.to_string())));
    for (tables, end) in [
        (json!({"plain": [good, deleting("a")]}), DUPLICATES),
        (json!({"plain": [good, {"DeleteRequest": {"Key": {}}}]}), MISMATCH),
        (
            json!({"plain": [good, putting(sized("b", 409_601))]}),
            "maximum allowed size",
        ),
        (
            json!({"plain": [good], "unknown": [good]}),
            "Requested resource not found",
        ),
        (
            json!({"plain": [good], "unknown": many}),
            "Too many items requested for the BatchWriteItem call",
        ),
    ] {
        let error = db.error("BatchWriteItem", json!({"RequestItems": tables}));
        assert!(error.ends_with(end), "{error}");
    }
    assert_eq!(db.records(), records);
    let request = json!({"RequestItems": {"plain": [good, putting(key("b"))]}});
    assert!(db.send_with_aborts("BatchWriteItem", &request, &CALLER) > 2);
}

#[test]
fn a_batch_reads_a_hundred_different_keys_at_most() {
    let mut db = db();
    let equal = ["1", "1.0"].map(|sk| with(key("a"), json!({"sk": {"N": sk}})));
    let request = json!({"RequestItems": {"indexed": {"Keys": equal}}});
    assert_eq!(db.error("BatchGetItem", request), DUPLICATES);
    let keys = Value::from_iter((0..100).map(|number| key(&number.to_string())));
    let request = json!({"RequestItems": {"indexed": {"Keys": [equal[0]]}, "plain": {"Keys": keys}}});
    let error = db.error("BatchGetItem", request);
    assert!(error.ends_with("Too many items requested for the BatchGetItem call"));
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn keys_beyond_16_mib_come_back_as_a_request() {
    let mut db = db();
    let keys = Vec::from_iter((0..42).map(|number| key(&number.to_string())));
    (0..42).for_each(|number| put(&mut db, sized(&number.to_string(), 409_600)));
    let reads = |keys: &[Value]| {
        json!({"plain": {"Keys": keys, "ConsistentRead": true, "ProjectionExpression": "pk, #v",
            "ExpressionAttributeNames": {"#v": "v"}}})
    };
    let reply = db.ok("BatchGetItem", json!({"RequestItems": reads(&keys)}));
    assert_eq!(reply["Responses"]["plain"].as_array().unwrap().len(), 40);
    assert_eq!(reply["UnprocessedKeys"], reads(&keys[40..]));
}

#[test]
fn writes_whose_entries_fit_no_job_are_unprocessed_until_they_are_sent_again() {
    let (mut db, mut request) = wide();
    let records = db.records().len();
    for left in [3, 1, 0] {
        request["RequestItems"] = db.ok("BatchWriteItem", request.clone())["UnprocessedItems"].take();
        assert_eq!(request["RequestItems"]["wide"].as_array().map_or(0, Vec::len), left);
        // The table's counts are a record too.
        assert!((0..=1).contains(&(db.records().len() - records - 21 * (5 - left))));
    }
}

#[test]
fn on_a_full_disk_a_batch_deletes_and_leaves_its_puts_unprocessed() {
    let mut db = db();
    put(&mut db, key("old"));
    db.bucket.0.context.is_full = true;
    let writes = json!({"plain": [putting(key("a")), deleting("old")]});
    let left = db.ok("BatchWriteItem", json!({"RequestItems": writes}))["UnprocessedItems"].take();
    assert_eq!(left, json!({"plain": [putting(key("a"))]}));
    assert_eq!([get(&mut db, "a"), get(&mut db, "old")], [Value::Null, Value::Null]);
    assert_eq!(
        db.send("BatchWriteItem", &json!({"RequestItems": left}), &CALLER).0,
        503
    );
}
