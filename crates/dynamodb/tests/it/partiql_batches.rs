//! BatchExecuteStatement and ExecuteTransaction.

use serde_json::{Value, json};

use crate::harness::{CALLER, Db};
use crate::pages::{filled, key, n, with};
use crate::partiql::get;

const INSERT: &str = "INSERT INTO Shop VALUE {'p': 'b', 's': 0}";
const COUNT: &str = "UPDATE Shop SET note = note + 1 WHERE p = 'a' AND s = 0";
const SELECT: &str = "SELECT note FROM Shop WHERE p = 'a' AND s = 1";

fn members(statements: &[&str]) -> Value {
    let member = |text| json!({"Statement": text, "ReturnValuesOnConditionCheckFailure": "ALL_OLD"});
    statements.iter().map(member).collect()
}

fn batch(statements: &[&str]) -> Value {
    json!({"Statements": members(statements), "ReturnConsumedCapacity": "TOTAL"})
}

fn transaction(statements: &[&str]) -> Value {
    json!({"TransactStatements": members(statements)})
}

fn reasons(db: &mut Db, statements: &[&str]) -> Vec<Value> {
    let (_, body) = db.send("ExecuteTransaction", &transaction(statements), &CALLER);
    let reasons = body["CancellationReasons"]
        .as_array()
        .unwrap_or_else(|| panic!("{body}"));
    reasons.iter().map(|reason| reason["Code"].clone()).collect()
}

#[test]
fn the_writes_of_a_batch_fail_one_by_one() {
    let mut db = filled(3);
    let statements = [
        INSERT,
        "INSERT INTO Shop VALUE {'p': 'a', 's': 1}",
        "DELETE FROM Shop WHERE p = 'a' AND s = 2 AND note = 7",
        "DELETE FROM Nowhere WHERE p = 'a'",
        "DELETE Shop",
        &format!("{COUNT} RETURNING MODIFIED NEW *"),
    ];
    let responses = db.ok("BatchExecuteStatement", batch(&statements))["Responses"].take();
    let summary = |response: &Value| json!([response["Error"]["Code"], response["TableName"]]);
    let expected = json!([
        [null, "Shop"],
        ["DuplicateItem", "Shop"],
        ["ConditionalCheckFailed", "Shop"],
        ["ResourceNotFound", null],
        ["ValidationError", null],
        [null, "Shop"],
    ]);
    assert_eq!(
        responses.as_array().unwrap().iter().map(summary).collect::<Value>(),
        expected
    );
    assert_eq!(responses[2]["Error"]["Item"], get(&mut db, "a", 2));
    assert_eq!(responses[5]["Item"], json!({"note": n(1)}));
    assert_eq!(get(&mut db, "b", 0), key("b", 0));
}

#[test]
fn the_reads_of_a_batch_are_of_single_items() {
    let mut db = filled(2);
    let statements = [
        SELECT,
        "SELECT * FROM Shop WHERE p = 'a' AND s = 9",
        "SELECT * FROM Shop WHERE p = 'a'",
    ];
    let message = "Select statements within BatchExecuteStatement must specify the primary key in the where clause.";
    let expected = json!({
        "ConsumedCapacity": [{"TableName": "Shop", "CapacityUnits": 1.0}],
        "Responses": [
            {"TableName": "Shop", "Item": {"note": n(1)}},
            {"TableName": "Shop"},
            {"Error": {"Code": "ValidationError", "Message": message}},
        ],
    });
    assert_eq!(db.ok("BatchExecuteStatement", batch(&statements)), expected);
}

#[test]
fn a_batch_that_mixes_or_repeats_writes_nothing() {
    let mut db = filled(2);
    assert!(
        db.error("BatchExecuteStatement", batch(&[INSERT, SELECT]))
            .contains("Read and write requests together")
    );
    assert!(
        db.error("BatchExecuteStatement", batch(&[INSERT, COUNT, COUNT]))
            .ends_with("contains duplicates")
    );
    assert_eq!(get(&mut db, "b", 0), Value::Null);
}

#[test]
fn a_transaction_applies_all_or_gives_a_reason_for_each() {
    let mut db = filled(3);
    let exists = |note| format!("EXISTS(SELECT * FROM Shop WHERE p = 'a' AND s = 1 AND note = {note})");
    let duplicate = "INSERT INTO Shop VALUE {'p': 'a', 's': 2}";
    let found = reasons(&mut db, &[INSERT, &exists(0), duplicate]);
    assert_eq!(found, ["None", "ConditionalCheckFailed", "DuplicateItem"]);
    let found = reasons(
        &mut db,
        &[
            INSERT,
            "DELETE FROM Nowhere WHERE p = 'a'",
            "DELETE FROM Shop WHERE p = 'a'",
        ],
    );
    assert_eq!(found, ["None", "ResourceNotFound", "ValidationError"]);
    assert_eq!(get(&mut db, "b", 0), Value::Null);
    let absent = "DELETE FROM Shop WHERE p = 'a' AND s = 9 AND note = 1";
    let reply = db.ok("ExecuteTransaction", transaction(&[INSERT, &exists(1), absent]));
    assert_eq!((reply, get(&mut db, "b", 0)), (json!({"Responses": []}), key("b", 0)));
}

#[test]
fn a_transaction_reads_items_and_tells_an_empty_one_from_none() {
    let mut db = filled(2);
    let statements = [
        SELECT,
        "SELECT x FROM Shop WHERE p = 'a' AND s = 0",
        "SELECT x FROM Shop WHERE p = 'b' AND s = 0",
    ];
    let expected = json!({"Responses": [{"Item": {"note": n(1)}}, {"Item": {}}, {}]});
    assert_eq!(db.ok("ExecuteTransaction", transaction(&statements)), expected);
}

#[test]
fn a_transaction_applies_once_under_its_token() {
    let mut db = filled(1);
    let request = |statement| with(transaction(&[statement]), json!({"ClientRequestToken": "token"}));
    for _ in 0..2 {
        assert_eq!(db.ok("ExecuteTransaction", request(COUNT)), json!({"Responses": []}));
    }
    assert_eq!(get(&mut db, "a", 0)["note"], n(1));
    assert!(
        db.error("ExecuteTransaction", request(INSERT))
            .starts_with("IdempotentParameterMismatchException")
    );
}

#[test]
fn a_transaction_names_its_invalid_statement() {
    let mut db = filled(2);
    for (second, expected) in [
        ("DELETE Shop", "TransactStatements[1]: Statement wasn't well formed"),
        (
            &format!("{COUNT} RETURNING ALL NEW *"),
            "TransactStatements[1]: RETURNING clause is not supported",
        ),
        (
            "EXISTS(SELECT * FROM Shop WHERE p = 'a' AND s = 0)",
            "TransactStatements[1]: EXISTS() must contain",
        ),
        (
            "SELECT * FROM Shop.local WHERE p = 'a'",
            "TransactStatements[1]: Reads on indices are not supported",
        ),
        (SELECT, "does not support both read and write operations"),
        (INSERT, "cannot include multiple operations on one item"),
    ] {
        let found = db.error("ExecuteTransaction", transaction(&[INSERT, second]));
        assert!(
            found.starts_with("ValidationException") && found.contains(expected),
            "{found}"
        );
    }
}
