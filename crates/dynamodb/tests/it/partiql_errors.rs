//! Faulty statements and tokens are refused, and change nothing.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use proptest::prelude::*;
use serde_json::json;

use crate::harness::CALLER;
use crate::pages::{key, s, shop, with};
use crate::partiql::{error, grid, pages, run};

#[test]
fn a_token_serves_only_its_statement_and_cannot_lead_out_of_it() {
    let mut db = grid();
    let request = json!({"Statement": "SELECT * FROM Shop WHERE p = ?", "Parameters": [s("a")], "Limit": 1});
    let page = db.ok("ExecuteStatement", request.clone());
    assert_eq!(page["LastEvaluatedKey"], key("a", 0));
    let other = with(
        request.clone(),
        json!({"NextToken": page["NextToken"], "Parameters": [s("b")]}),
    );
    assert!(
        db.error("ExecuteStatement", other)
            .ends_with("NextToken does not match request")
    );
    let token = BASE64_STANDARD.decode(page["NextToken"].as_str().unwrap()).unwrap();
    let mut send = |token: &[u8]| {
        let request = with(
            request.clone(),
            json!({"NextToken": BASE64_STANDARD.encode(token), "Limit": 99}),
        );
        let (status, page) = db.send("ExecuteStatement", &request, &CALLER);
        assert!(
            status == 200 || page["message"].as_str().unwrap().contains("NextToken"),
            "{page}"
        );
        assert!(
            page["Items"]
                .as_array()
                .into_iter()
                .flatten()
                .all(|item| item["p"] == s("a")),
            "{page}"
        );
        status
    };
    assert_eq!(send(&token), 200);
    assert_eq!(send(&[&token[..], &[0; 5_000]].concat()), 400);
    for at in 1..token.len() {
        send(&token[..at]);
        send(&[&token[..at], &[!token[at]], &token[at + 1..]].concat());
    }
}

#[test]
fn a_faulty_statement_says_what_is_wrong_and_changes_nothing() {
    let mut db = grid();
    let before = run(&mut db, "SELECT * FROM Shop");
    let many = format!("SELECT * FROM Shop WHERE p = 'a' AND s IN {:?}", Vec::from_iter(0..51));
    for (statement, expected) in [
        ("DROP TABLE Shop", "can't be processed: Expected data manipulation"),
        ("SELECT * FROM Shop WHERE p = 'a", "can't be processed: "),
        (
            "SELECT * FROM Shop WHERE p = 'a' x",
            "Unexpected token after expression",
        ),
        ("SELECT * FROM Shop WHERE order = 1", "Unexpected keyword"),
        (
            "SELECT * FROM Shop WHERE p = ?",
            "Number of parameters in request and statement don't match.",
        ),
        ("SELECT COUNT(*) FROM Shop", "Unexpected path component at 1:8:5"),
        (
            "SELECT * FROM Shop\n WHERE upper(p) = 'A'",
            "Unrecognized function: upper at 2:8:5",
        ),
        ("SELECT a.x, b.x FROM Shop", "Duplicate identifiers in select clause: x"),
        (
            "SELECT * FROM Shop WHERE x = y + 1",
            "Unsupported operator in Condition Expression. Operator: +",
        ),
        (
            "SELECT * FROM Shop WHERE x < true",
            "operator or function: <, operand type: BOOL",
        ),
        ("SELECT * FROM Nowhere", "Requested resource not found"),
        ("SELECT * FROM Shop.none", "The table does not have the specified index"),
        (
            "SELECT * FROM Shop WHERE p = 1",
            "should match its data type in table's schema: Key p",
        ),
        (
            "SELECT * FROM Shop WHERE p IN ['a', 'a']",
            "range keys are not supported in where clause",
        ),
        (&many, "Too many decomposed read operations for a given query."),
        (
            "SELECT * FROM Shop WHERE p = 'a' ORDER BY x",
            "must be part of the primary key",
        ),
        (
            "SELECT * FROM Shop WHERE p > 'a' ORDER BY s",
            "in WHERE clause when using ORDER BY clause.",
        ),
        (
            "SELECT * FROM Shop WHERE p IN ['a', 'b'] ORDER BY s",
            "hash key condition specified in WHERE clause.",
        ),
        (
            "SELECT x FROM Shop.global",
            "Global secondary index global does not project [x]",
        ),
        (
            "SELECT * FROM Shop.local WHERE p = 'a' AND x = 1",
            "one or more filter attributes: [x]",
        ),
        (
            "INSERT INTO Shop VALUE {'p': 'z'}",
            "Key attribute should be present in the item: Key s",
        ),
        (
            "INSERT INTO Shop VALUE {'p': 'z', 's': 0, 'x': [0, {'y': 1e126}]}",
            "supported range under root[1].y",
        ),
        (
            "INSERT INTO Shop VALUE {'p': 'z', 's': 0, 'x': <<1, 'a'>>}",
            "either numbers or strings in bags",
        ),
        (
            "INSERT INTO Shop VALUE {'p': 'z', 's': 0, 'g': 1}",
            "Expected: S Actual: N IndexName: global",
        ),
        ("DELETE FROM Shop", "a mandatory equality on all key attributes"),
        (
            "DELETE FROM Shop WHERE p = 'a' AND s > 0",
            "a mandatory equality on all key attributes",
        ),
        (
            "DELETE FROM Shop WHERE p = 'a' AND s = 0 OR x = 1",
            "a mandatory equality on all key attributes",
        ),
        (
            "DELETE FROM Shop WHERE p = 'a' AND s = 0 AND s = 1",
            "Update/Insert/Delete are supported",
        ),
        (
            "DELETE FROM Shop t WHERE p = 'a' AND s = 0",
            "Aliasing is not supported",
        ),
        (
            "DELETE FROM Shop.local WHERE p = 'a' AND s = 0",
            "This operation is not supported on an index",
        ),
        (
            "DELETE FROM Shop WHERE p = 'a' AND s = 0 RETURNING ALL NEW *",
            "is allowed in DELETE statements.",
        ),
        (
            "UPDATE Shop SET s = 1 WHERE p = 'a' AND s = 0",
            "This attribute is part of the key",
        ),
        (
            "UPDATE Shop SET x = set_add(y, <<1>>) WHERE p = 'a' AND s = 0",
            "the assignment value at 1:21:7",
        ),
        (
            "UPDATE Shop SET x = 1 REMOVE x WHERE p = 'a' AND s = 0",
            "path one: [x], path two: [x]",
        ),
        (
            "EXISTS(SELECT * FROM Shop WHERE p = 'a' AND s = 0 AND x = 0)",
            "ExecuteTransaction write requests.",
        ),
    ] {
        let found = error(&mut db, statement);
        assert!(found.ends_with(expected), "{statement}: {found}");
    }
    assert_eq!(run(&mut db, "SELECT * FROM Shop"), before);
}

/// The clause and its operators counted as levels, so 199 parentheses were refused.
#[test]
fn a_condition_may_be_in_200_parentheses_and_no_more() {
    let mut db = grid();
    for condition in ["p = 'a'", "p = 'a' AND s > -1"] {
        let clause = |count| format!("WHERE {}{condition}{}", "(".repeat(count), ")".repeat(count));
        assert_eq!(pages(&mut db, &clause(200), 99), ["a0 a1 a2 a3"]);
        let found = error(&mut db, &format!("SELECT * FROM Shop {}", clause(201)));
        assert!(found.ends_with("nested more than 200 levels deep"), "{found}");
    }
}

#[test]
fn nesting_and_operators_are_bounded() {
    let mut db = grid();
    let nested = |open: &str, close: &str, count| format!("{}1{}", open.repeat(count), close.repeat(count));
    for (open, close) in [
        ("(", ")"),
        ("[", "]"),
        ("{'a':", "}"),
        ("<<", ">>"),
        ("f(", ")"),
        ("NOT ", ""),
        ("+", ""),
    ] {
        let found = error(
            &mut db,
            &format!("SELECT * FROM Shop WHERE x = {}", nested(open, close, 1_000)),
        );
        assert!(found.ends_with("nested more than 200 levels deep"), "{open}: {found}");
    }
    let found = error(
        &mut db,
        &format!("SELECT * FROM Shop WHERE x = {}", nested("1+", "", 1_000)),
    );
    assert!(found.ends_with("too many operators; operator count: 301"), "{found}");
    let insert = |count| {
        format!(
            "INSERT INTO Shop VALUE {{'p': 'z', 's': 0, 'x': {}}}",
            nested("[", "]", count)
        )
    };
    assert!(error(&mut db, &insert(32)).contains("Nesting Levels have exceeded supported limits"));
    run(&mut db, &insert(31));
    let wide = ["(s = 1 OR x = 0)"; 60].join(" AND ");
    assert_eq!(pages(&mut db, &format!("WHERE ({wide}) AND p = 'a'"), 99), ["a0 a1 a2"]);
}

const WORDS: [&str; 40] = [
    "SELECT",
    "FROM Shop",
    "WHERE",
    "SET",
    "REMOVE",
    "ORDER BY",
    "RETURNING ALL OLD *",
    "AND",
    "OR",
    "NOT",
    "IN",
    "IS",
    "BETWEEN",
    "MISSING",
    "p",
    "s",
    "x",
    "\"é\"",
    "'a'",
    "''",
    "1",
    "1e",
    ".",
    ",",
    "(",
    ")",
    "[",
    "]",
    "{",
    "}",
    "<<",
    ">>",
    ":",
    "=",
    "-",
    "?",
    "*",
    "size(",
    "set_add(",
    "'",
];

proptest! {
    #[test]
    fn any_text_gets_an_answer(
        start in "SELECT \\* FROM Shop WHERE|SELECT|UPDATE Shop SET x =|INSERT INTO Shop VALUE|DELETE FROM Shop|",
        words in prop::collection::vec(prop::sample::select(&WORDS[..]), 1..8),
    ) {
        let request = json!({"Statement": format!("{start} {}", words.join(" "))});
        prop_assert!(shop().send("ExecuteStatement", &request, &CALLER).0 < 500);
    }
}
