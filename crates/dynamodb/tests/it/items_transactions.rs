//! TransactGetItems and TransactWriteItems.

use serde_json::{Value, json};
use torc_dynamodb::{Access, Caller, Operation, RequestPlan};

use crate::harness::{CALLER, Db};
use crate::items::{db, get, increment, key, put, sized, with};

fn putting(item: Value) -> Value {
    json!({"Put": {"TableName": "plain", "Item": item}})
}

fn checking(pk: &str, condition: &str) -> Value {
    json!({"ConditionCheck": {"TableName": "plain", "Key": key(pk), "ConditionExpression": condition,
        "ReturnValuesOnConditionCheckFailure": "ALL_OLD"}})
}

fn getting(key: Value) -> Value {
    json!({"Get": {"TableName": "plain", "Key": key}})
}

fn reasons(db: &mut Db, operation: &str, actions: Value) -> Value {
    db.send(operation, &json!({"TransactItems": actions}), &CALLER).1["CancellationReasons"].take()
}

#[test]
fn a_transaction_applies_as_a_whole_and_costs_twice_the_tables_units() {
    let mut db = db();
    put(&mut db, sized("checked", 1_500));
    put(&mut db, key("old"));
    let player = json!({"pk": {"S": "a"}, "sk": {"N": "1"}, "rank": {"N": "1"}});
    let request = json!({"ReturnConsumedCapacity": "INDEXES", "TransactItems": [
        {"Update": increment("a")},
        {"Put": {"TableName": "indexed", "Item": player}},
        {"Delete": {"TableName": "plain", "Key": key("old")}},
        checking("checked", "attribute_exists(v)"),
    ]});
    let units = |units: f64| json!({"CapacityUnits": units, "WriteCapacityUnits": units});
    let indexes = json!({"by-rank": units(1.0)});
    let capacity = json!([
        with(units(8.0), json!({"TableName": "plain", "Table": units(8.0)})),
        with(
            units(3.0),
            json!({"TableName": "indexed", "Table": units(2.0), "LocalSecondaryIndexes": indexes})
        ),
    ]);
    let reply = db.ok("TransactWriteItems", request.clone());
    assert_eq!(reply, json!({"ConsumedCapacity": capacity}));

    let mut nothing = getting(key("checked"));
    nothing["Get"]["ProjectionExpression"] = json!("absent");
    let reads = json!([getting(key("old")), getting(key("a")), nothing]);
    let reply = db.ok(
        "TransactGetItems",
        json!({"TransactItems": reads, "ReturnConsumedCapacity": "TOTAL"}),
    );
    let item = with(key("a"), json!({"n": {"N": "1"}}));
    assert_eq!(reply["Responses"], json!([{}, {"Item": item}, {}]));
    let capacity = json!([{"TableName": "plain", "CapacityUnits": 6.0, "ReadCapacityUnits": 6.0}]);
    assert_eq!(reply["ConsumedCapacity"], capacity);
    assert!(db.send_with_aborts("TransactWriteItems", &request, &CALLER) > 4);
}

#[test]
fn a_cancelled_transaction_writes_nothing_and_has_a_reason_for_each_action() {
    let mut db = db();
    put(&mut db, key("b"));
    put(&mut db, sized("c", 409_600));
    let records = db.records();
    let actions = json!([putting(key("a")), checking("b", "attribute_exists(v)"), {"Update": increment("c")}]);
    let expected = json!([
        {"Code": "None"},
        {"Code": "ConditionalCheckFailed", "Item": key("b"), "Message": "The conditional request failed"},
        {"Code": "ValidationError", "Message": "Item size to update has exceeded the maximum allowed size"},
    ]);
    assert_eq!(reasons(&mut db, "TransactWriteItems", actions.clone()), expected);
    assert_eq!(
        db.error("TransactWriteItems", json!({"TransactItems": actions})),
        "TransactionCanceledException: Transaction cancelled, please refer cancellation reasons for specific reasons \
         [None, ConditionalCheckFailed, ValidationError]"
    );
    assert_eq!(db.records(), records);
}

#[test]
fn a_key_of_the_wrong_type_cancels_and_other_faults_are_invalid() {
    let mut db = db();
    let number = json!({"pk": {"N": "1"}});
    for (operation, action) in [
        ("TransactWriteItems", putting as fn(_) -> _),
        ("TransactGetItems", getting),
    ] {
        let reasons = reasons(&mut db, operation, json!([action(key("a")), action(number.clone())]));
        assert_eq!([&reasons[0]["Code"], &reasons[1]["Code"]], ["None", "ValidationError"]);
        let error = db.error(
            operation,
            json!({"TransactItems": [action(key("a")), action(key("a"))]}),
        );
        assert!(error.ends_with("cannot include multiple operations on one item"));
    }
    let large = Value::from_iter((10..21).map(|number| putting(sized(&number.to_string(), 400_000))));
    for (actions, end) in [
        (json!([putting(key(""))]), "an empty string value. Key: pk"),
        (
            json!([with(putting(key("a")), checking("b", "a = b"))]),
            "one of Check, Put, Update or Delete",
        ),
        (large, "cannot exceed 4MB. Payload Size: 4400000"),
    ] {
        let error = db.error("TransactWriteItems", json!({"TransactItems": actions}));
        assert!(
            error.starts_with("ValidationException") && error.ends_with(end),
            "{error}"
        );
    }
}

#[test]
fn a_transaction_reads_4_mib_at_most() {
    let mut db = db();
    (0..11).for_each(|number| put(&mut db, sized(&number.to_string(), 400_000)));
    let reads = Vec::from_iter((0..11).map(|number| getting(key(&number.to_string()))));
    db.ok("TransactGetItems", json!({"TransactItems": reads[..10]}));
    let error = db.error("TransactGetItems", json!({"TransactItems": reads}));
    assert_eq!(error, "ValidationException: Payload in response is too large.");
}

#[test]
fn a_full_disk_refuses_a_transaction_instead_of_cancelling_it() {
    let mut db = db();
    put(&mut db, key("old"));
    db.bucket.0.context.is_full = true;
    let delete = json!({"Delete": {"TableName": "plain", "Key": key("old")}});
    let both = json!({"TransactItems": [delete, putting(key("a"))]});
    assert_eq!(db.send("TransactWriteItems", &both, &CALLER).0, 503);
    assert_eq!(get(&mut db, "old"), key("old"));
    db.ok("TransactWriteItems", json!({"TransactItems": [delete]}));
}

#[test]
fn a_token_applies_its_transaction_once_for_ten_minutes_and_for_one_access_key() {
    let mut db = db();
    let rest = json!({"ClientRequestToken": "t", "ReturnConsumedCapacity": "TOTAL"});
    let request = |pk| with(json!({"TransactItems": [{"Update": increment(pk)}]}), rest.clone());
    db.ok("TransactWriteItems", request("a"));
    db.bucket.0.change_leader();
    db.bucket.0.pass(599_999);
    db.bucket.0.sweep();
    let capacity = json!([{"TableName": "plain", "CapacityUnits": 2.0, "ReadCapacityUnits": 2.0}]);
    assert_eq!(db.ok("TransactWriteItems", request("a"))["ConsumedCapacity"], capacity);
    let error = db.error("TransactWriteItems", request("b"));
    assert!(error.starts_with("IdempotentParameterMismatchException"));
    assert_eq!(get(&mut db, "a")["n"]["N"], "1");

    let access_key = "other";
    db.send("TransactWriteItems", &request("a"), &Caller { access_key, ..CALLER });
    db.bucket.0.pass(1);
    db.ok("TransactWriteItems", request("a"));
    assert_eq!(get(&mut db, "a")["n"]["N"], "3");
}

#[test]
fn a_cancelled_transaction_does_not_use_its_token_up() {
    let mut db = db();
    let actions = json!([checking("a", "attribute_exists(pk)"), putting(key("b"))]);
    let request = json!({"TransactItems": actions, "ClientRequestToken": "t"});
    db.error("TransactWriteItems", request.clone());
    put(&mut db, key("a"));
    db.ok("TransactWriteItems", request);
    assert_eq!(get(&mut db, "b"), key("b"));
}

#[test]
fn a_check_needs_the_grant_to_read_and_a_write_the_grant_to_write() {
    let actions = json!([checking("a", "a = b"), {"Delete": {"TableName": "second", "Key": key("a")}}]);
    let operation = Operation::of_target("DynamoDB_20120810.TransactWriteItems").unwrap();
    let body = json!({"TransactItems": actions}).to_string();
    let Ok(RequestPlan::Call(call)) = operation.plan(body.as_bytes(), &CALLER) else {
        panic!("a transaction is a call");
    };
    let needs = Vec::from_iter(call.needs.iter().map(|need| (need.access, &*need.table)));
    assert_eq!(needs, [(Access::Read, "plain"), (Access::Write, "second")]);
}
