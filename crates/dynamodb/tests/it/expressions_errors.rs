//! The errors of expressions and placeholders, their order, and the limits.

use serde_json::{Value, json};

use crate::expressions::{database, passes, request, with};
use crate::harness::Db;

/// A limit: a function that makes a case of a given size, the largest size that passes, and the error for the next
/// size.
type Limit<'a, T> = (&'a dyn Fn(usize) -> T, usize, &'a str);

/// The error of a request, without the prefix that all errors of a single write have. The table need not exist.
#[track_caller]
pub fn refusal(operation: &str, request: Value) -> String {
    let error = Db::default().error(operation, request);
    let message = error.strip_prefix("ValidationException: ").expect(&error);
    message.trim_start_matches("1 validation error detected: ").into()
}

#[track_caller]
fn error(member: &str, text: &str) -> String {
    let operation = if member == "ProjectionExpression" {
        "GetItem"
    } else {
        "UpdateItem"
    };
    let message = refusal(operation, with(member, text));
    message
        .strip_prefix(&format!("Invalid {member}: "))
        .expect(&message)
        .into()
}

/// Checks that each case fails with an error that ends in the given text.
#[track_caller]
fn check(member: &str, cases: &[(&str, &str)]) {
    for (text, end) in cases {
        let error = error(member, text);
        assert!(error.ends_with(end), "{text}: {error}");
    }
}

#[test]
fn a_syntax_error_quotes_the_token_and_its_neighbours() {
    let conditions = [
        ("a", "<EOF>", "a"),
        ("  ", "<EOF>", "  "),
        ("a-b = :1", "-", "a-b"),
        ("_a = :1", "_", "_a"),
        ("é = :1", "é", "é ="),
        ("a ==  :1", "=", "==  :1"),
        ("a = 15", "15", "= 15"),
        ("a = :", ":", "= :"),
        ("a[01] = :1", "1", "01]"),
        ("a.in = :1", "in", ".in ="),
        ("(a AND b = :1)", "AND", "a AND b"),
        ("(NOT a) = :1", ")", "a) ="),
        ("(a = :1) = :1", "=", ") = :1"),
        ("a IN ()", ")", "()"),
        ("name = :nope OR", "<EOF>", "OR"),
    ];
    let updates = [
        ("a = :1", "a", "a ="),
        ("SET a = :1,", "<EOF>", ","),
        ("SET a = b + c + d", "+", "c + d"),
        ("SET a = (b + c) - d", "-", ") - d"),
        ("ADD a b", "b", "a b"),
        ("REMOVE a b", "b", "a b"),
    ];
    let projections = [("a, , b", ",", ", , b"), ("size(a)", "(", "size(a")];
    for (member, cases) in [
        ("ConditionExpression", &conditions[..]),
        ("UpdateExpression", &updates),
        ("ProjectionExpression", &projections),
    ] {
        assert_eq!(error(member, ""), "The expression can not be empty;");
        for (text, token, near) in cases {
            assert_eq!(
                error(member, text),
                format!("Syntax error; token: \"{token}\", near: \"{near}\"")
            );
        }
    }
}

#[test]
fn a_condition_is_checked_before_any_item_is_read() {
    check(
        "ConditionExpression",
        &[
            ("((a = :1))", "The expression has redundant parentheses;"),
            ("a = ((:1))", "The expression has redundant parentheses;"),
            (
                "a.Status = :1",
                "Attribute name is a reserved keyword; reserved keyword: Status",
            ),
            ("a[4294967295] = :1", "allowable range; index: [4294967295]"),
            (
                "#nope = :1",
                "in the document path is not defined; attribute name: #nope",
            ),
            ("Contains(a, :x)", "Invalid function name; function: Contains"),
            (
                "if_not_exists(a, :1) = :1",
                "not allowed in a condition expression; function: if_not_exists",
            ),
            ("NOT (size(a))", "used this way in an expression; function: size"),
            (
                "(contains(a, :x)) = :true",
                "used this way in an expression; function: contains",
            ),
            (
                "begins_with(a)",
                "operator or function: begins_with, number of operands: 1",
            ),
            (
                "attribute_exists(:x)",
                "requires a document path; operator or function: attribute_exists",
            ),
            (
                "begins_with(a, :1)",
                "operator or function: begins_with, operand type: N",
            ),
            (":true <= a", "operator or function: <=, operand type: BOOL"),
            ("size(size(a)) = :1", "operator or function: size, operand type: N"),
            (
                "attribute_type(a, :x)",
                "type: x, valid types: {S,SS,N,NS,B,BS,BOOL,NULL,L,M}",
            ),
            ("attribute_type(a, b)", "DECIMALSET,INTSET}"),
            ("n[0].a IN (:1, #n[0].a)", "operator: IN, first operand: [n, [0], a]"),
            (
                "a BETWEEN :10 AND :2",
                "AttributeValue: {N:10}, upper bound operand: AttributeValue: {N:2}",
            ),
            (
                "a BETWEEN :x AND :bff",
                "AttributeValue: {S:x}, upper bound operand: AttributeValue: {B:/w==}",
            ),
        ],
    );
}

#[test]
fn an_update_and_a_projection_are_checked_before_any_item_is_read() {
    check(
        "UpdateExpression",
        &[
            (
                "set a = :1 REMOVE b SET c = :1",
                "The \"SET\" section can only be used once in an update expression;",
            ),
            ("SET a = size(b)", "not allowed in an update expression; function: size"),
            (
                "SET a = list_append(list_append(b, c), d)",
                "this way in an expression; function: list_append",
            ),
            (
                "SET a = if_not_exists(:1, b)",
                "requires a document path; operator or function: if_not_exists",
            ),
            ("SET a = list_append(b)", "list_append, number of operands: 1"),
            ("SET a = list_append(b, :x)", "list_append, operand type: S"),
            ("SET a = :x - b", "operator or function: -, operand type: S"),
            (
                "ADD a :list",
                "operator: ADD, operand type: LIST, typeSet: ALLOWED_FOR_ADD_OPERAND",
            ),
            (
                "DELETE a :1",
                "operator: DELETE, operand type: NUMBER, typeSet: ALLOWED_FOR_ADD_OPERAND",
            ),
            ("SET a.c = :1, a.b = :1 REMOVE a", "path one: [a, c], path two: [a]"),
        ],
    );
    let rest = "with each other; must remove or rewrite one of these paths; path one: [n, a], path two:";
    assert_eq!(
        error("ProjectionExpression", "n.a, b, #n.a"),
        format!("Two document paths overlap {rest} [n, a]")
    );
    assert_eq!(
        error("ProjectionExpression", "n.a, n[1]"),
        format!("Two document paths conflict {rest} [n, [1]]")
    );
}

#[test]
fn reserved_words_come_first_and_overlaps_last_and_the_rest_from_left_to_right() {
    check(
        "UpdateExpression",
        &[
            ("SET a = :nope, name = :1", "reserved keyword: name"),
            ("SET a = :nope, #nope = :1", "attribute value: :nope"),
            ("SET a = :x + :1, b = :nope", "operand type: S"),
            ("SET a = f(:nope)", "attribute value: :nope"),
            ("SET a = :1, a = :nope", "attribute value: :nope"),
        ],
    );
}

#[test]
fn an_overlap_comes_before_a_wrong_operand_of_add() {
    check(
        "UpdateExpression",
        &[("ADD a :x REMOVE a", "path one: [a], path two: [a]")],
    );
}

#[test]
fn each_limit_admits_its_value_and_refuses_the_next() {
    let padded = |bytes: usize| format!("{:<bytes$}", "n = :2");
    let operators = |count: usize| format!("{}size(b) <> :0", "NOT ".repeat(count - 2));
    let candidates = |count: usize| format!("n IN ({})", vec![":2"; count].join(","));
    let levels = |count: usize| format!("{} <> :0", vec!["a"; count].join("."));
    let cases: [Limit<'_, String>; 4] = [
        (
            &padded,
            4_096,
            "Expression size has exceeded the maximum allowed size; expression size: 4097",
        ),
        (
            &operators,
            300,
            "The expression contains too many operators; operator count: 301",
        ),
        (
            &candidates,
            100,
            "The IN operator is provided with too many operands; number of operands: 101",
        ),
        (
            &levels,
            32,
            "The document path has too many nesting levels; nesting levels: 33",
        ),
    ];
    let mut db = database();
    for (text, limit, message) in cases {
        assert!(passes(&mut db, &with("ConditionExpression", &text(limit))));
        assert_eq!(error("ConditionExpression", &text(limit + 1)), message);
    }
    let sums = |count| {
        format!(
            "SET {}",
            (0..count).map(|at| format!("a{at}=n+n")).collect::<Vec<_>>().join(",")
        )
    };
    db.ok("UpdateItem", with("UpdateExpression", &sums(300)));
    assert!(error("UpdateExpression", &sums(301)).ends_with("operator count: 301"));
}

fn with_placeholders(condition: &str, names: Value, values: Value) -> Value {
    request(json!({
        "ConditionExpression": condition, "ExpressionAttributeNames": names, "ExpressionAttributeValues": values,
    }))
}

#[test]
fn placeholders_must_be_well_formed_and_used() {
    let none = || Value::Null;
    let one = || json!({"N": "1"});
    for (names, values, message) in [
        (json!({}), json!({}), "ExpressionAttributeNames must not be empty"),
        (none(), json!({}), "ExpressionAttributeValues must not be empty"),
        (
            json!({"#a-b": "a"}),
            none(),
            "ExpressionAttributeNames contains invalid key: Syntax error; key: \"#a-b\"",
        ),
        (
            none(),
            json!({"#v": one()}),
            "ExpressionAttributeValues contains invalid key: Syntax error; key: \"#v\"",
        ),
        (
            json!({"#a": ""}),
            none(),
            "ExpressionAttributeNames contains invalid value: Empty attribute name for key #a",
        ),
        (
            none(),
            json!({":v": {"N": "x"}}),
            "The parameter cannot be converted to a numeric value: x",
        ),
        (
            json!({"#a": "a", "#b": "b"}),
            json!({":v": one()}),
            "Value provided in ExpressionAttributeNames unused in expressions: keys: {#a, #b}",
        ),
        (
            none(),
            json!({":v": one()}),
            "Value provided in ExpressionAttributeValues unused in expressions: keys: {:v}",
        ),
    ] {
        assert_eq!(
            refusal("DeleteItem", with_placeholders("a = b", names, values)),
            message
        );
    }
    let alone = refusal(
        "DeleteItem",
        request(json!({"ExpressionAttributeValues": {":v": one()}})),
    );
    assert_eq!(
        alone,
        "ExpressionAttributeValues can only be specified when using expressions"
    );
}

#[test]
fn placeholders_and_what_they_stand_for_are_bounded() {
    let key = |bytes: usize| {
        let key = format!("#{}", "a".repeat(bytes - 1));
        with_placeholders(&format!("{key} <> b"), json!({key: "n"}), Value::Null)
    };
    let value = |bytes: usize| with_placeholders("n <> :v", Value::Null, json!({":v": {"S": "x".repeat(bytes - 2)}}));
    let uses = |count: usize| {
        with_placeholders(
            &vec!["#a <> b"; count].join(" OR "),
            json!({"#a": "a".repeat(32 << 10)}),
            Value::Null,
        )
    };
    let cases: [Limit<'_, Value>; 3] = [
        (&key, 255, "contains a key that is too long; size of key: 256"),
        (&value, 2 << 20, "ExpressionAttributeValues exceeds max size"),
        (&uses, 9, "stand for more than 262144 bytes"),
    ];
    let mut db = database();
    for (request, limit, end) in cases {
        assert!(passes(&mut db, &request(limit)));
        let error = refusal("UpdateItem", request(limit + 1));
        assert!(error.ends_with(end), "{error}");
    }
}
