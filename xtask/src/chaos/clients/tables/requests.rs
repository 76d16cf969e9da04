//! The requests whose history is judged, each under the judge's verb for it. An item holds one number, `n`. The verbs
//! that end in `-both` are transactions on two items of the same key, in two tables.

use serde_json::{Value, json};

use super::sdk::Failure;

pub const TABLES: [&str; 2] = ["left", "right"];
pub const VERBS: [&str; 9] = [
    "GET",
    "SET",
    "SETNX",
    "GETDEL",
    "swap",
    "INCRBY",
    "get-both",
    "add-both",
    "swap-both",
];

/// The operation and its request.
pub fn request(verb: &str, key: &str, numbers: &[i64]) -> (&'static str, Value) {
    let number = |at: usize| json!({"N": numbers[at].to_string()});
    let at = |table: &str| json!({"TableName": table, "Key": {"k": {"S": key}}});
    let add = |table| {
        let update = json!({"UpdateExpression": "ADD n :more", "ExpressionAttributeValues": {":more": number(0)}});
        with(at(table), update)
    };
    let swap = |table| {
        let update = json!({
            "ConditionExpression": "n = :old", "UpdateExpression": "SET n = :new",
            "ExpressionAttributeValues": {":old": number(0), ":new": number(1)},
        });
        with(at(table), update)
    };
    let put = || json!({"TableName": TABLES[0], "Item": {"k": {"S": key}, "n": number(0)}});
    let both = |kind: &str, each: &dyn Fn(&'static str) -> Value| {
        let items = TABLES.map(|table| json!({kind: each(table)}));
        json!({"TransactItems": items})
    };
    match verb {
        "GET" => ("GetItem", with(at(TABLES[0]), json!({"ConsistentRead": true}))),
        "SET" => ("PutItem", put()),
        "SETNX" => (
            "PutItem",
            with(put(), json!({"ConditionExpression": "attribute_not_exists(k)"})),
        ),
        "GETDEL" => ("DeleteItem", with(at(TABLES[0]), json!({"ReturnValues": "ALL_OLD"}))),
        "swap" => ("UpdateItem", swap(TABLES[0])),
        "INCRBY" => ("UpdateItem", with(add(TABLES[0]), json!({"ReturnValues": "ALL_NEW"}))),
        "get-both" => ("TransactGetItems", both("Get", &|table| at(table))),
        "add-both" => ("TransactWriteItems", both("Update", &add)),
        "swap-both" => ("TransactWriteItems", both("Update", &swap)),
        _ => unreachable!("no request for {verb}"),
    }
}

/// What the judge's model would say for this reply.
pub fn answer(verb: &str, reply: &Value) -> Value {
    let number = |item: &Value| json!(item["n"]["N"].as_str().and_then(|text| text.parse::<i64>().ok()));
    match verb {
        "GET" => number(&reply["Item"]),
        "GETDEL" | "INCRBY" => number(&reply["Attributes"]),
        "get-both" => json!([0, 1].map(|at| number(&reply["Responses"][at]["Item"]))),
        "SET" | "add-both" => json!("OK"),
        _ => json!(1),
    }
}

/// The two items of a transaction are always equal, so both conditions are false or neither.
pub fn is_condition_false(failure: &Failure) -> bool {
    let is_false = |at: usize| failure.body["CancellationReasons"][at]["Code"] == "ConditionalCheckFailed";
    failure.kind == "ConditionalCheckFailedException" || is_false(0) && is_false(1)
}

pub fn with(mut request: Value, more: Value) -> Value {
    if let (Some(members), Value::Object(more)) = (request.as_object_mut(), more) {
        members.extend(more);
    }
    request
}
