//! What one request may cost the leader: the size of its job, its work, and its pauses.

use serde_json::{Map, Value, json};
use torc_dynamodb::{DynamoDb, Operation, RequestPlan, Response};
use torc_txn::{Ending, Job, Languages};

use crate::harness::{CALLER, Db};
use crate::items::{MISMATCH, db, get, increment, key, put, sized, with};
use crate::items_batches::putting;

const TOO_MUCH_WORK: &str = "ValidationException: The request needs more than 1000000 units of work";

fn job(operation: &str, request: &Value) -> Job {
    let operation = Operation::of_target(&format!("DynamoDB_20120810.{operation}")).unwrap();
    match operation.plan(request.to_string().as_bytes(), &CALLER) {
        Ok(RequestPlan::Call(call)) => call.job,
        other => panic!("{other:?}"),
    }
}

/// A number set of this size, which takes one JSON value for each member.
fn numbers(count: usize) -> Value {
    json!({"NS": Vec::from_iter((0..count).map(|number| number.to_string()))})
}

/// An item of 200,000 bytes, with one value for every two bytes.
fn dense(pk: &str) -> Value {
    with(key(pk), json!({"v": {"L": vec![json!({"NULL": true}); 100_000]}}))
}

/// A condition with `count` tests, none of which holds.
fn searches(count: usize, name: &str, value: &str) -> String {
    vec![format!("contains({name},{value})"); count].join(" OR ")
}

fn pauses(db: &mut Db, operation: &str, request: &Value) -> usize {
    let before = db.bucket.0.pauses;
    db.send(operation, request, &CALLER);
    db.bucket.0.pauses - before
}

#[test]
fn a_key_that_no_schema_allows_travels_short_and_gets_its_error() {
    let mut db = db();
    let wide = Map::from_iter((0..5_000).map(|name| (name.to_string(), json!({"S": "x"}))));
    for (key, error) in [
        (json!({"pk": numbers(5_000)}), MISMATCH),
        (Value::from(wide), MISMATCH),
        (key(&"x".repeat(50_000)), "Size of hashkey has exceeded"),
        (json!({"pk": {"B": "A".repeat(50_000)}}), MISMATCH),
    ] {
        let single = json!({"TableName": "plain", "Key": key});
        for (operation, request) in [
            ("GetItem", single.clone()),
            ("UpdateItem", single.clone()),
            ("DeleteItem", single),
            ("BatchGetItem", json!({"RequestItems": {"plain": {"Keys": [key]}}})),
            (
                "BatchWriteItem",
                json!({"RequestItems": {"plain": [{"DeleteRequest": {"Key": key}}]}}),
            ),
        ] {
            assert!(job(operation, &request).as_bytes().len() < 2_100, "{operation}");
            assert!(db.error(operation, request).contains(error), "{operation}");
        }
    }
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn only_the_items_that_a_request_puts_may_have_very_many_values() {
    let many = "MANY";
    let list = format!(r#"{{"L":[{}]}}"#, vec![r#"{"SS":["a"]}"#; 175_000].join(","));
    let plan = |operation: &str, request: Value| {
        let operation = Operation::of_target(&format!("DynamoDB_20120810.{operation}")).unwrap();
        operation
            .plan(request.to_string().replace(r#""MANY""#, &list).as_bytes(), &CALLER)
            .map(drop)
    };
    let of_table = |more| with(json!({"TableName": "plain"}), more);
    for (operation, request) in [
        ("GetItem", of_table(json!({"Key": {"Item": many}}))),
        ("Scan", of_table(json!({"ExclusiveStartKey": {"pk": many}}))),
        (
            "UpdateItem",
            with(increment("a"), json!({"ExpressionAttributeValues": {":one": many}})),
        ),
        (
            "ExecuteStatement",
            json!({"Statement": "SELECT * FROM plain WHERE v = ?", "Parameters": [many]}),
        ),
    ] {
        let error = plan(operation, request).unwrap_err();
        assert!(error.message.contains("more than 524288 JSON values"), "{operation}");
    }
    let item = with(key("a"), json!({"v": many}));
    let put = of_table(json!({"Item": item}));
    plan("TransactWriteItems", json!({"TransactItems": [{"Put": put}]})).unwrap();
    plan("BatchWriteItem", json!({"RequestItems": {"plain": [putting(item)]}})).unwrap();
    plan("PutItem", put).unwrap();
}

#[test]
fn legacy_lists_of_attributes_have_a_limit() {
    let mut db = db();
    let names = |count: usize| (0..count).map(|number| format!("a{number}"));
    let to_get =
        |count| json!({"TableName": "plain", "Key": key("a"), "AttributesToGet": Vec::from_iter(names(count))});
    let updates = |count| {
        let updates = Map::from_iter(names(count).map(|name| (name, json!({"Action": "DELETE"}))));
        json!({"TableName": "plain", "Key": key("a"), "AttributeUpdates": updates})
    };
    db.ok("GetItem", to_get(8_192));
    db.ok("UpdateItem", updates(8_192));
    assert!((db.error("GetItem", to_get(8_193))).ends_with("AttributesToGet has more than 8192 attributes"));
    assert!((db.error("UpdateItem", updates(8_193))).ends_with("AttributeUpdates has more than 8192 attributes"));
}

#[test]
fn a_job_is_decoded_only_when_it_runs_and_a_malformed_one_writes_nothing() {
    let mut db = db();
    let request = json!({"TableName": "plain", "Item": sized("a", 100)});
    let bytes = job("PutItem", &request).as_bytes().clone();
    let before = db.records();
    let type_at = bytes.windows(2).position(|pair| pair == b"vS").unwrap() + 1;
    let mistyped = [&bytes[..type_at], b"?", &bytes[type_at + 1..]].concat();
    for bytes in [bytes.slice(..bytes.len() - 1), mistyped.into()] {
        let job = Languages::default()
            .with(DynamoDb)
            .check(Job::from_bytes(bytes).unwrap());
        let Ending::Answered(replies) = db.bucket.0.call(&job.unwrap()).ending else {
            panic!("an answer");
        };
        assert_eq!((Response::of(&replies).status, &db.records()), (503, &before));
    }
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn the_items_of_a_batch_are_decoded_between_pauses() {
    let request = json!({"RequestItems": {"plain": [putting(dense("a")), putting(dense("b"))]}});
    // Each item is decoded and encoded.
    assert!(pauses(&mut db(), "BatchWriteItem", &request) >= 4);
}

#[test]
fn a_condition_pauses_between_its_tests() {
    let mut db = db();
    put(&mut db, with(key("a"), json!({"v": {"B": "A".repeat(400_000)}})));
    let condition = searches(140, "v", ":v");
    let values = json!({":v": {"B": "AQ=="}});
    let request = json!({"TableName": "plain", "ExpressionAttributeValues": values});
    let delete = with(
        request.clone(),
        json!({"Key": key("a"), "ConditionExpression": condition}),
    );
    assert!(pauses(&mut db, "DeleteItem", &delete) >= 30);
    assert!(pauses(&mut db, "Scan", &with(request, json!({"FilterExpression": condition}))) >= 30);
}

#[test]
fn a_transaction_or_batch_of_too_much_work_is_refused_and_writes_nothing() {
    let mut db = db();
    let keys = Vec::from_iter((0..24).map(|number| number.to_string()));
    keys.iter().for_each(|pk| put(&mut db, sized(pk, 400_000)));
    let before = db.records();
    let check = |pk: &String| {
        json!({"ConditionCheck": {"TableName": "plain", "Key": key(pk), "ConditionExpression": searches(140, "v", ":v"),
            "ExpressionAttributeValues": {":v": {"S": "y"}}}})
    };
    let actions = Vec::from_iter(
        [json!({"Update": increment("a")})]
            .into_iter()
            .chain(keys.iter().map(check)),
    );
    assert!((db.error("TransactWriteItems", json!({"TransactItems": actions}))).starts_with(TOO_MUCH_WORK));
    let delete = |pk: &String| {
        let tests = searches(140, "v", "'y'");
        json!({"Statement": format!("DELETE FROM plain WHERE pk = '{pk}' AND NOT ({tests})")})
    };
    let statements = Vec::from_iter(keys.iter().map(delete));
    assert!((db.error("BatchExecuteStatement", json!({"Statements": statements}))).starts_with(TOO_MUCH_WORK));
    assert!((db.error("ExecuteTransaction", json!({"TransactStatements": statements}))).starts_with(TOO_MUCH_WORK));
    assert!(db.records() == before);

    // The largest items with plain conditions are far from the limit.
    let plain = |pk: &String| {
        let tests = searches(10, "v", "'y'");
        json!({"Statement": format!("DELETE FROM plain WHERE pk = '{pk}' AND NOT ({tests})")})
    };
    db.ok(
        "ExecuteTransaction",
        json!({"TransactStatements": Vec::from_iter(keys.iter().map(plain))}),
    );
    assert_eq!(get(&mut db, "0"), Value::Null);
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn a_batch_of_reads_leaves_keys_unprocessed_after_the_work_of_a_page() {
    let mut db = db();
    let keys = Vec::from_iter((0..10).map(|number| key(&number.to_string())));
    (0..10).for_each(|number| put(&mut db, dense(&number.to_string())));
    let request = json!({"RequestItems": {"plain": {"Keys": keys, "ProjectionExpression": "pk"}}});
    let reply = db.ok("BatchGetItem", request);
    assert_eq!(reply["Responses"]["plain"], json!(keys[..8]));
    assert_eq!(reply["UnprocessedKeys"]["plain"]["Keys"], json!(keys[8..]));
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn a_page_ends_after_100_ms_of_work_but_holds_a_mebibyte_of_ordinary_items() {
    let mut db = db();
    let ordinary = |number: usize| {
        let others = json!({"a": {"N": "1"}, "b": {"BOOL": true}, "c": {"S": "text"}, "d": {"N": "1"}});
        putting(with(sized(&number.to_string(), 87), others))
    };
    for first in (0..10_500).step_by(25) {
        let writes = Vec::from_iter((first..first + 25).map(ordinary));
        db.ok("BatchWriteItem", json!({"RequestItems": {"plain": writes}}));
    }
    let mut scanned = |tests: usize| {
        let request = json!({"TableName": "plain", "ProjectionExpression": "pk, a, c",
            "FilterExpression": searches(tests, "v", ":v"), "ExpressionAttributeValues": {":v": {"S": "x"}}});
        db.ok("Scan", request)["ScannedCount"].as_u64().unwrap()
    };
    assert_eq!(scanned(3), (1_u64 << 20).div_ceil(100));
    // Each of these items counts as about 30 microseconds.
    assert!((3_000..4_000).contains(&scanned(140)));
}
