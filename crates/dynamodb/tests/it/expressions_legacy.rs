//! `Expected`, `AttributeUpdates`, `AttributesToGet` and `ConditionalOperator`.

use serde_json::{Value, json};

use crate::expressions::{changes, database, passes, request};
use crate::expressions_errors::refusal;

pub fn comparison(operator: &str, values: &[&Value]) -> Value {
    json!({"ComparisonOperator": operator, "AttributeValueList": values})
}

#[test]
fn every_comparison_operator_is_true_and_false_where_it_should_be() {
    let [one, two, x] = &[json!({"N": "1"}), json!({"N": "2"}), json!({"S": "x"})];
    let mut db = database();
    for (entry, true_for, false_for) in [
        (json!({"Value": {"N": "7"}}), "m.a", "n"),
        (json!({"Value": two, "Exists": true}), "n", "m.a"),
        (json!({"Exists": false}), "l[0]", "z"),
        (json!({"Value": {"BOOL": true}, "ComparisonOperator": "EQ"}), "t", "z"),
        (comparison("NULL", &[]), "nope", "z"),
        (comparison("NOT_NULL", &[]), "z", "nope"),
        (comparison("NE", &[two]), "nope", "n"),
        (comparison("LT", &[x]), "s", "n"),
        (comparison("LE", &[two]), "n", "m.a"),
        (comparison("GT", &[two]), "m.a", "n"),
        (comparison("GE", &[two]), "n", "s"),
        (comparison("BETWEEN", &[one, two]), "n", "m.a"),
        (comparison("IN", &[one, two]), "n", "ns"),
        (comparison("BEGINS_WITH", &[&json!({"S": "h"})]), "s", "pk"),
        (comparison("CONTAINS", &[x]), "l", "s"),
        (comparison("NOT_CONTAINS", &[x]), "s", "ss"),
        (comparison("NOT_CONTAINS", &[x]), "ns", "nope"),
    ] {
        assert!(
            passes(&mut db, &request(json!({"Expected": {true_for: entry}}))),
            "{entry}"
        );
        assert!(
            !passes(&mut db, &request(json!({"Expected": {false_for: entry}}))),
            "{entry}"
        );
    }
}

#[test]
fn entries_are_joined_by_and_unless_the_operator_is_or() {
    let expected = json!({"n": {"Exists": false}, "nope": {"Exists": false}, "s": {"Exists": false}});
    for (operator, outcome) in [(None, false), (Some("AND"), false), (Some("OR"), true)] {
        let request = request(json!({"Expected": expected, "ConditionalOperator": operator}));
        assert_eq!(passes(&mut database(), &request), outcome);
    }
}

#[test]
fn attribute_updates_put_add_and_delete_whole_attributes() {
    let updates = json!({
        "m.a": {"Value": {"S": "x"}}, "t": {"Action": "DELETE"}, "n": {"Action": "ADD", "Value": {"N": "-3"}},
        "ss": {"Action": "DELETE", "Value": {"SS": ["x"]}}, "bs": {"Action": "DELETE", "Value": {"BS": ["/w=="]}},
    });
    let expected = json!({"m.a": {"S": "x"}, "t": null, "n": {"N": "-1"}, "ss": {"SS": ["y"]}, "bs": null});
    assert_eq!(changes(request(json!({"AttributeUpdates": updates}))), expected);
    let append =
        |name: &str| request(json!({"AttributeUpdates": {name: {"Action": "ADD", "Value": {"L": [{"S": "y"}]}}}}));
    assert_eq!(changes(append("l"))["l"]["L"][3], json!({"S": "y"}));
    let error = database().error("UpdateItem", append("ss"));
    assert_eq!(error, "ValidationException: Type mismatch for attribute to update");
}

#[test]
fn attributes_to_get_are_names_and_not_paths() {
    let reply = database().ok("GetItem", request(json!({"AttributesToGet": ["m.a", "l[0]", "name"]})));
    assert_eq!(reply["Item"], json!({"m.a": {"N": "7"}}));
    let error = refusal("GetItem", request(json!({"AttributesToGet": ["a", "b", "a"]})));
    assert_eq!(
        error,
        "One or more parameter values were invalid: Duplicate value in attribute name: a"
    );
}

#[test]
fn a_malformed_entry_is_refused() {
    let [one, two, x, list] = &[
        json!({"N": "1"}),
        json!({"N": "2"}),
        json!({"S": "x"}),
        json!({"L": []}),
    ];
    let expectations = [
        (json!({}), "Value must be provided when Exists is null for Attribute: a"),
        (
            json!({"Exists": true}),
            "Value must be provided when Exists is true for Attribute: a",
        ),
        (
            json!({"Exists": false, "Value": x}),
            "Value cannot be used when Exists is false for Attribute: a",
        ),
        (
            json!({"Value": x, "AttributeValueList": [x]}),
            "Value and AttributeValueList cannot be used together",
        ),
        (
            json!({"Exists": true, "ComparisonOperator": "NULL"}),
            "Exists and ComparisonOperator cannot be used",
        ),
        (
            json!({"AttributeValueList": [x]}),
            "AttributeValueList can only be used with a ComparisonOperator",
        ),
        (
            json!({"ComparisonOperator": "LT"}),
            "must be used with ComparisonOperator: LT for Attribute: a",
        ),
        (
            comparison("NULL", &[x]),
            "Invalid number of argument(s) for the NULL ComparisonOperator",
        ),
        (
            comparison("IN", &[]),
            "Invalid number of argument(s) for the IN ComparisonOperator",
        ),
        (
            comparison("IN", &[one, x]),
            "AttributeValues inside AttributeValueList must be of same type",
        ),
        (
            comparison("LE", &[list]),
            "ComparisonOperator LE is not valid for L AttributeValue type",
        ),
        (
            comparison("BEGINS_WITH", &[one]),
            "ComparisonOperator BEGINS_WITH is not valid for N AttributeValue type",
        ),
        (
            comparison("BETWEEN", &[two, one]),
            "the lower bound is greater than the upper bound",
        ),
        (
            comparison("IN", &[one; 8_192]),
            "The condition has more than 8192 operands or operators",
        ),
    ];
    let updates = [
        (
            json!({"Action": "ADD"}),
            "Only DELETE action is allowed when no attribute value is specified",
        ),
        (
            json!({"Action": "ADD", "Value": x}),
            "ADD action is not supported for the type S",
        ),
        (
            json!({"Action": "DELETE", "Value": list}),
            "DELETE action with value is not supported for the type L",
        ),
    ];
    for (member, cases) in [("Expected", &expectations[..]), ("AttributeUpdates", &updates)] {
        for (entry, part) in cases {
            let error = refusal("UpdateItem", request(json!({member: {"a": entry}})));
            assert!(error.contains(part), "{part}: {error}");
        }
    }
}

#[test]
fn the_operator_needs_two_entries_and_the_styles_do_not_mix() {
    let error = |members| refusal("UpdateItem", request(members));
    let alone = error(json!({"ConditionalOperator": "OR"}));
    assert_eq!(alone, "ConditionalOperator cannot be used without Filter or Expected");
    let one = error(json!({"ConditionalOperator": "OR", "Expected": {"a": {"Exists": false}}}));
    assert_eq!(
        one,
        "ConditionalOperator can only be used when Filter or Expected has two or more elements"
    );
    assert_eq!(
        error(json!({"Expected": {}, "AttributeUpdates": {}, "UpdateExpression": ""})),
        "Can not use both expression and non-expression parameters in the same request: Non-expression parameters: \
         {AttributeUpdates, Expected} Expression parameters: {UpdateExpression}"
    );
}
