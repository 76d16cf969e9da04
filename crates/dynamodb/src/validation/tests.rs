//! Tests that invalid requests get exactly the error texts that AWS gives.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use proptest::prelude::{prop_assert_eq, proptest};
use serde_json::{Value, json};

use crate::protocol::error::{ErrorKind, Result};
use crate::protocol::json::Json;
use crate::validation::arn;

const FAILED: &str = "failed to satisfy constraint:";
const ONE: &str = "1 validation error detected:";
const PATTERN: &str = "Member must satisfy regular expression pattern: [a-zA-Z0-9_.-]+";
const CAPACITY: &str = "Value 'X' at 'returnConsumedCapacity' failed to satisfy constraint: \
                        Member must satisfy enum value set: [INDEXES, TOTAL, NONE]";

fn check(operation: &str, request: &Value) -> Result<()> {
    super::check(operation, &Json::parse(request.to_string().as_bytes())?.json)
}

#[track_caller]
fn invalid(operation: &str, request: Value) -> String {
    let error = check(operation, &request).unwrap_err();
    assert_eq!(error.kind, ErrorKind::Validation, "{error:?}");
    error.message
}

#[test]
fn unknown_and_null_members_are_ignored() {
    let key = json!({"id": {"S": "a", "N": null, "Other": [1]}});
    let request = json!({"TableName": "abc", "Key": key, "ReturnConsumedCapacity": null, "Other": {"Limit": "x"}});
    assert_eq!(check("GetItem", &request), Ok(()));
}

#[test]
fn a_wrong_type_is_a_serialization_error_that_names_javas_types() {
    let class = "com.amazonaws.dynamodb.v20120810.AttributeValue";
    let value = |value: Value| json!({"ExclusiveStartKey": {"a": {"M": {"b": {"L": [value]}}}}});
    for (request, text) in [
        (json!([]), ""),
        (json!({"TableName": 1}), "NUMBER_VALUE cannot be converted to String"),
        (json!({"Select": 1.5}), "DECIMAL_VALUE cannot be converted to String"),
        (json!({"Limit": "1"}), "STRING_VALUE cannot be converted to Integer"),
        (json!({"Limit": false}), "FALSE_VALUE cannot be converted to Integer"),
        (
            json!({"Limit": []}),
            "Unrecognized collection type class java.lang.Integer",
        ),
        (
            json!({"ConsistentRead": "maybe"}),
            "Unexpected token received from parser",
        ),
        (
            json!({"ConsistentRead": 1}),
            "NUMBER_VALUE cannot be converted to Boolean",
        ),
        (
            json!({"AttributesToGet": {}}),
            "Start of structure or map found where not expected",
        ),
        (json!({"AttributesToGet": "a"}), "Unexpected field type"),
        (json!({"ScanFilter": {"a": 1}}), "Unexpected value type in payload"),
        (
            json!({"ExclusiveStartKey": []}),
            &format!("Unrecognized collection type java.util.Map<java.lang.String, {class}>"),
        ),
        (value(json!([])), &format!("Unrecognized collection type class {class}")),
        (value(json!({"N": 1})), "NUMBER_VALUE cannot be converted to String"),
        (
            value(json!({"B": 1})),
            "only base-64-encoded strings are convertible to bytes",
        ),
        (
            value(json!({"BS": ["YQ"]})),
            "Base64 encoded length is expected a multiple of 4 bytes but found: 2",
        ),
        (
            value(json!({"B": "YR=="})),
            "Invalid last non-pad Base64 character dectected",
        ),
    ] {
        let error = check("Scan", &request).unwrap_err();
        assert_eq!(
            (error.kind, &*error.message),
            (ErrorKind::Serialization, text),
            "{request}"
        );
    }
}

proptest! {
    #[test]
    fn the_model_takes_the_base64_that_decodes(
        text in "([A-Za-z0-9+/]{4})?([A-Za-z0-9+/]{2}[AQgw4B=][Az=]|.{0,4}|A?={3,4})",
    ) {
        let request = json!({"TableName": "abc", "Key": {"id": {"B": text}}});
        prop_assert_eq!(check("GetItem", &request).is_ok(), BASE64_STANDARD.decode(&text).is_ok());
    }
}

#[test]
fn the_name_of_the_table_is_checked_alone() {
    let short = format!("Value 'x!' at 'tableName' {FAILED} Member must have length greater than or equal to 3");
    let pattern = format!("Value 'x!' at 'tableName' {FAILED} {PATTERN}");
    let request = json!({"TableName": "x!", "Key": {}, "ReturnConsumedCapacity": "X", "BillingMode": "X"});
    assert_eq!(invalid("GetItem", request.clone()), format!("{ONE} {short}"));
    assert_eq!(
        invalid("UpdateItem", request.clone()),
        format!("2 validation errors detected: {pattern}; {short}")
    );
    assert_eq!(
        invalid("CreateTable", request),
        format!("2 validation errors detected: {short}; {pattern}")
    );
    assert_eq!(
        invalid("CreateTable", json!({})),
        "The parameter 'TableName' is required but was not present in the request"
    );
    assert_eq!(
        invalid("Scan", json!({"TableName": ""})),
        format!("{ONE} Value at 'TableName' {FAILED} Member must have length greater than or equal to 1")
    );
}

#[test]
fn only_the_arn_of_a_table_stands_for_its_name() {
    let request = |resource: &str| json!({"TableName": format!("arn:aws:dynamodb:eu-west-1:123456789012:{resource}")});
    assert_eq!(check("Scan", &request("table/Orders")), Ok(()));
    assert!(invalid("Scan", request("table/Orders/index/by-date")).contains("constraint: Valid ARN format is 'arn:"));
    assert!(invalid("Scan", request("stream/Orders")).ends_with("constraint: Invalid resource type"));
    assert!(invalid("Scan", request("table/")).ends_with("ARN must have length greater than or equal to 3"));
    assert_eq!(arn::table_name(&arn::of_table("", "Orders")), Ok("Orders"));
}

#[test]
fn the_other_violations_are_told_together_with_their_paths() {
    let key = |name: &str, key_type: &str| json!({"AttributeName": name, "KeyType": key_type});
    let request = json!({
        "TableName": "abc",
        "AttributeDefinitions": [null],
        "KeySchema": [key("a", "HASH"), key("b", "RANGE"), key("c", "SORT")],
        "GlobalSecondaryIndexes": [{"IndexName": "abc", "KeySchema": [key("a", "HASH")]}],
        "ProvisionedThroughput": {"ReadCapacityUnits": 0, "WriteCapacityUnits": 1},
    });
    assert_eq!(
        invalid("CreateTable", request),
        format!(
            "5 validation errors detected: \
             Value null at 'attributeDefinitions.1.member' {FAILED} Member must not be null; \
             Value '0' at 'provisionedThroughput.readCapacityUnits' {FAILED} \
             Member must have value greater than or equal to 1; \
             Value '[KeySchemaElement(attributeName=a, keyType=HASH), KeySchemaElement(attributeName=b, \
             keyType=RANGE), KeySchemaElement(attributeName=c, keyType=SORT)]' at 'keySchema' {FAILED} \
             Member must have length less than or equal to 2; \
             Value 'SORT' at 'keySchema.3.member.keyType' {FAILED} Member must satisfy enum value set: [HASH, RANGE]; \
             Value null at 'globalSecondaryIndexes.1.member.projection' {FAILED} Member must not be null"
        )
    );
}

#[test]
fn operations_on_items_tell_one_kind_of_violation_unless_a_member_is_missing() {
    let mut request = json!({"TableName": "abc", "Key": {}, "ReturnValues": "X", "ReturnConsumedCapacity": "X"});
    assert_eq!(
        invalid("DeleteItem", request.clone()),
        format!(
            "{ONE} Failed to satisfy constraint: Member must satisfy enum value set: \
             [ALL_OLD, UPDATED_OLD, ALL_NEW, UPDATE_NEW, NONE]"
        )
    );
    request["Key"].take();
    assert_eq!(
        invalid("DeleteItem", request),
        format!(
            "3 validation errors detected: {CAPACITY}; Value 'X' at 'returnValues' {FAILED} Member must satisfy enum \
             value set: [ALL_NEW, UPDATED_OLD, ALL_OLD, NONE, UPDATED_NEW]; \
             Value null at 'key' {FAILED} Member must not be null"
        )
    );
    let mut request = json!({"TableName": "abc", "Limit": 0, "Select": "X", "ReturnConsumedCapacity": "X"});
    assert_eq!(
        invalid("Query", request.clone()),
        format!("{ONE} Value at 'Limit' {FAILED} Member must have value greater than or equal to 1")
    );
    request["Limit"].take();
    assert_eq!(invalid("Query", request), format!("{ONE} {CAPACITY}"));
    assert_eq!(
        invalid(
            "Scan",
            json!({"TableName": "abc", "ExpressionAttributeNames": {"#a": "a".repeat(65_536)}})
        ),
        "Attribute name is too large, must be less than 65536 bytes for key #a"
    );
}

#[test]
fn batches_have_bounds_and_name_tables() {
    let key = json!({"id": {"S": "a"}});
    let gets = |table: &str, count| json!({"RequestItems": {table: {"Keys": vec![&key; count]}}});
    assert_eq!(check("BatchGetItem", &gets("abc", 100)), Ok(()));
    assert_eq!(
        invalid("BatchGetItem", gets("abc", 101)),
        format!(
            "{ONE} Value at 'RequestItems.abc.member.Keys' {FAILED} Member must have length less than or equal to 100"
        )
    );
    assert_eq!(
        invalid("BatchGetItem", gets("a b", 1)),
        format!(
            "{ONE} Value '{}' at 'requestItems' {FAILED} Map keys must satisfy constraint: [Member must have length \
             less than or equal to 255, Member must have length greater than or equal to 3, {PATTERN}]",
            r#"{"a b":{"Keys":[{"id":{"S":"a"}}]}}"#
        )
    );
    let writes = |count| json!({"RequestItems": {"abc": vec![json!({"DeleteRequest": {"Key": key}}); count]}});
    assert_eq!(check("BatchWriteItem", &writes(25)), Ok(()));
    assert!(invalid("BatchWriteItem", writes(26)).ends_with(&format!(
        "]}}' at 'requestItems' {FAILED} Map value must satisfy constraint: [Member must have length less than or \
         equal to 25, Member must have length greater than or equal to 1]"
    )));
    assert_eq!(
        invalid("BatchWriteItem", json!({"RequestItems": {}})),
        "The requestItems parameter is required for BatchWriteItem"
    );
    assert_eq!(
        invalid("BatchWriteItem", json!({"RequestItems": {"abc": [{"PutRequest": {}}]}})),
        format!(
            "{ONE} Value null at 'requestItems.abc.member.1.member.putRequest.item' {FAILED} \
             Member must not be null"
        )
    );
}

#[test]
fn an_error_tells_ten_violations_and_the_beginning_of_a_long_value() {
    let long = "é".repeat(10_000);
    let put = json!({"Put": {"TableName": long, "Item": {&long: {"S": long}}}});
    let text = invalid("TransactWriteItems", json!({"TransactItems": vec![put; 101]}));
    assert!(text.starts_with("10 validation errors detected: Value '[TransactWriteItem(put=Put(item={éé"));
    assert!(text.contains("...]' at 'transactItems' "), "{text}");
    assert!(
        text.len() < 30_000 && text.ends_with("less than or equal to 255"),
        "{text}"
    );
}
