//! Key conditions and filters, in both styles.

use serde_json::{Value, json};

use crate::expressions::with;
use crate::expressions_errors::refusal;
use crate::expressions_legacy::comparison;
use crate::harness::Db;

/// Which of the items 1 to 4 of one partition a request finds. Each item's `n` is 5 minus its sort key.
fn found(operation: &str, request: Value) -> String {
    let mut db = Db::default();
    let table = json!({
        "TableName": "Things", "BillingMode": "PAY_PER_REQUEST",
        "KeySchema": [{"AttributeName": "pk", "KeyType": "HASH"}, {"AttributeName": "sk", "KeyType": "RANGE"}],
        "AttributeDefinitions": [
            {"AttributeName": "pk", "AttributeType": "S"}, {"AttributeName": "sk", "AttributeType": "N"},
        ],
    });
    db.ok("CreateTable", table);
    for number in 1..=4 {
        let item = json!({"pk": {"S": "k"}, "sk": {"N": number.to_string()}, "n": {"N": (5 - number).to_string()}});
        db.ok("PutItem", json!({"TableName": "Things", "Item": item}));
    }
    let reply = db.ok(operation, request);
    let items = reply["Items"].as_array().unwrap().iter();
    items.map(|item| item["sk"]["N"].as_str().unwrap()).collect()
}

#[test]
fn a_key_condition_may_have_its_tests_and_their_operands_in_any_order() {
    for (text, expected) in [
        ("pk = :k AND sk < :3", "12"),
        ("(:3 > sk) and (:k = pk)", "12"),
        ("pk = :k AND :3 >= sk", "123"),
        ("pk = :k AND :3 < sk", "4"),
        ("pk = :k AND :3 <= sk", "34"),
        ("(sk BETWEEN :2 AND :3 AND pk = :k)", "23"),
    ] {
        assert_eq!(found("Query", with("KeyConditionExpression", text)), expected, "{text}");
    }
}

#[test]
fn a_key_condition_has_only_what_the_order_of_keys_can_answer() {
    for (texts, end) in [
        (
            "a = :1 OR b = :1; NOT a = :1; a <> :1; a IN (b); contains(a.b, :1)",
            "operator used in KeyConditionExpression",
        ),
        (
            "a > :1 AND a < :3; a = :1 AND a <> :2",
            "must only contain one condition per key",
        ),
        ("size(a) = :1; a = size(:x)", "cannot contain nested operations"),
        ("a.b = :1; a[0] = :1", "cannot have conditions on nested attributes"),
        ("a = b", "Multiple attribute names used in one condition"),
        (":1 = :2", "No key attribute specified"),
        (
            "begins_with(:x, :x); :1 BETWEEN a AND :2",
            "operator must have the key attribute as its first operand",
        ),
    ] {
        for text in texts.split("; ") {
            let error = refusal("Query", with("KeyConditionExpression", text));
            assert!(
                error.starts_with("Invalid KeyConditionExpression: ") && error.ends_with(end),
                "{text}: {error}"
            );
        }
    }
}

#[test]
fn legacy_key_conditions_go_with_a_filter_of_either_style() {
    let [key, two, three] = &[json!({"S": "k"}), json!({"N": "2"}), json!({"N": "3"})];
    let keys = |operator| json!({"pk": comparison("EQ", &[key]), "sk": comparison(operator, &[two])});
    let mut newer = with("FilterExpression", "n < :3");
    newer["KeyConditions"] = keys("GE");
    assert_eq!(found("Query", newer), "34");
    let filter = json!({"n": comparison("EQ", &[three])});
    let older = |operator| json!({"TableName": "Things", "KeyConditions": keys(operator), "QueryFilter": filter});
    assert_eq!(found("Query", older("GE")), "2");
    assert_eq!(
        refusal("Query", older("NE")),
        "Attempted conditional constraint is not an indexable operation"
    );
    let either = json!({"n": comparison("GT", &[three]), "sk": comparison("GT", &[three])});
    assert_eq!(
        found(
            "Scan",
            json!({"TableName": "Things", "ScanFilter": either, "ConditionalOperator": "OR"})
        ),
        "14"
    );
}

#[test]
fn a_scan_has_the_older_texts_for_its_placeholders() {
    let error = |filter: Option<&str>| {
        let values = json!({":v": {"N": ""}});
        refusal(
            "Scan",
            json!({"TableName": "Things", "FilterExpression": filter, "ExpressionAttributeValues": values}),
        )
    };
    assert_eq!(
        error(Some("a = :v")),
        "ExpressionAttributeValues contains invalid value: The parameter cannot be converted to a numeric value for \
         key :v"
    );
    assert!(error(None).ends_with("when using expressions: FilterExpression is null"));
}
