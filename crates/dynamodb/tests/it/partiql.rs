//! ExecuteStatement: the language, and the pages of a SELECT.

use proptest::prelude::*;
use serde_json::{Value, json};
use torc_dynamodb::{Access, Operation, RequestPlan};

use crate::harness::{CALLER, Db};
use crate::pages::{filled, key, n, put, s, shop, sort_keys, with};
use crate::pages_add_up::{read_over_tombstones, thinned};

#[track_caller]
pub fn run(db: &mut Db, statement: &str) -> Value {
    db.ok("ExecuteStatement", json!({"Statement": statement}))["Items"].take()
}

#[track_caller]
pub fn error(db: &mut Db, statement: &str) -> String {
    db.error("ExecuteStatement", json!({"Statement": statement}))
}

pub fn get(db: &mut Db, partition: &str, sort: i64) -> Value {
    db.ok("GetItem", json!({"TableName": "Shop", "Key": key(partition, sort)}))["Item"].take()
}

fn all_pages(mut send: impl FnMut(&Value) -> Value, mut request: Value) -> Vec<Value> {
    let mut pages = Vec::new();
    while pages.is_empty() || !request["NextToken"].is_null() {
        let mut page = send(&request);
        request["NextToken"] = page["NextToken"].take();
        pages.push(page["Items"].take());
        assert!(pages.len() < 100, "the pages do not end");
    }
    pages
}

/// Runs a SELECT page by page, and returns the keys of each page, as in `a0 a1`.
pub fn pages(db: &mut Db, rest: &str, limit: u32) -> Vec<String> {
    let request = json!({"Statement": format!("SELECT * FROM Shop {rest}"), "Limit": limit});
    let name = |item: &Value| {
        format!(
            "{}{}",
            item["p"]["S"].as_str().unwrap(),
            item["s"]["N"].as_str().unwrap()
        )
    };
    let names = |items: &Value| items.as_array().unwrap().iter().map(name).collect::<Vec<_>>().join(" ");
    all_pages(|request| db.ok("ExecuteStatement", request.clone()), request)
        .iter()
        .map(names)
        .collect()
}

/// A table with the partitions `a`, `b` and `c`. Each has the sort keys 0 to 3, and an attribute `x` that is 0 or 1.
pub fn grid() -> Db {
    let mut db = shop();
    for partition in ["a", "b", "c"] {
        (0..4).for_each(|sort| put(&mut db, with(key(partition, sort), json!({"x": n(sort % 2)}))));
    }
    db
}

#[test]
fn an_insert_stores_every_kind_of_literal_once() {
    let mut db = shop();
    let statement = r#"-- a comment
        insert INTO "Shop" /* another */ VALUE {'p': 'a', 's': 0, 'it''s': 'it''s', 'numbers': [-.5e1, +2., - -3],
        'map': {'yes': TRUE, 'none': null, 'empty': {}}, 'strings': <<'x', ?>>, 'set': <<1>>, 'binary': ?};"#;
    let request = json!({"Statement": statement, "Parameters": [s("y"), {"B": "AAE="}]});
    assert_eq!(db.ok("ExecuteStatement", request.clone()), json!({"Items": []}));
    let expected = json!({
        "it's": s("it's"),
        "numbers": {"L": [n(-5), n(2), n(3)]},
        "map": {"M": {"yes": {"BOOL": true}, "none": {"NULL": true}, "empty": {"M": {}}}},
        "strings": {"SS": ["x", "y"]},
        "set": {"NS": ["1"]},
        "binary": {"B": "AAE="},
    });
    assert_eq!(get(&mut db, "a", 0), with(key("a", 0), expected));
    let found = db.error("ExecuteStatement", request);
    assert_eq!(found, "DuplicateItemException: Duplicate primary key exists in table");
}

#[test]
fn a_parameter_is_a_value_whatever_it_says() {
    let mut db = grid();
    let request =
        json!({"Statement": "SELECT * FROM Shop WHERE p = ? AND y <> '?'", "Parameters": [s("a' OR p = 'b")]});
    assert_eq!(db.ok("ExecuteStatement", request)["Items"], json!([]));
}

#[test]
fn an_update_sets_and_removes_and_returns_what_is_asked_for() {
    let mut db = shop();
    run(
        &mut db,
        "INSERT INTO Shop VALUE {'p': 'a', 's': 0, 'c': 1, 'list': [1], 'tags': <<'x'>>, 'one': <<1>>, 'z': 0}",
    );
    let statement = "UPDATE Shop SET c = c + 2 - 1, list = LIST_APPEND([0], list) REMOVE z SET tags = set_add(tags, \
                     <<'y'>>) SET one = set_delete(one, <<1>>) WHERE p = 'a' AND s = 0 AND c = 1 RETURNING ALL NEW *";
    let changed = json!({"c": n(2), "list": {"L": [n(0), n(1)]}, "tags": {"SS": ["x", "y"]}});
    assert_eq!(run(&mut db, statement), json!([with(key("a", 0), changed)]));
    let mut returned = |change: &str, which: &str| {
        run(
            &mut db,
            &format!("FROM Shop WHERE p = 'a' AND s = 0 {change} RETURNING {which} *"),
        )
    };
    assert_eq!(
        returned("SET list[1] = 5", "MODIFIED OLD"),
        json!([{"list": {"L": [n(1)]}}])
    );
    assert_eq!(
        returned("REMOVE list[0]", "MODIFIED NEW"),
        json!([{"list": {"L": [n(5)]}}])
    );
    assert_eq!(returned("REMOVE list, tags", "MODIFIED NEW"), json!([]));
    assert_eq!(
        returned("SET c = 3", "ALL OLD"),
        json!([with(key("a", 0), json!({"c": n(2)}))])
    );
}

#[test]
fn an_update_needs_its_item_and_a_delete_does_not() {
    let mut db = grid();
    let failed = "ConditionalCheckFailedException: The conditional request failed";
    assert_eq!(error(&mut db, "UPDATE Shop SET x = 1 WHERE p = 'a' AND s = 9"), failed);
    assert_eq!(get(&mut db, "a", 9), Value::Null);
    assert_eq!(
        run(
            &mut db,
            "DELETE FROM Shop WHERE p = 'a' AND s = 9 AND x = 1 RETURNING ALL OLD *"
        ),
        json!([])
    );
    let statement = "DELETE FROM Shop WHERE p = 'a' AND s = 0 AND (x = 1 OR x = 2)";
    let request = json!({"Statement": statement, "ReturnValuesOnConditionCheckFailure": "ALL_OLD"});
    let old = get(&mut db, "a", 0);
    assert_eq!(db.send("ExecuteStatement", &request, &CALLER).1["Item"], old);
    assert_eq!(
        run(&mut db, "DELETE FROM Shop WHERE 0 = s AND p = 'a' RETURNING ALL OLD *"),
        json!([old])
    );
    assert_eq!(get(&mut db, "a", 0), Value::Null);
}

#[test]
fn conditions_have_functions_and_tests_of_types() {
    let mut db = shop();
    run(
        &mut db,
        "INSERT INTO Shop VALUE {'p': 'a', 's': 0, 't': 'text', 'o': null, 'd': {'a b': [7]}, 'set': <<1>>}",
    );
    for (condition, holds) in [
        (
            "begins_with(t, 'te') AND CONTAINS(\"t\", 'ex') AND contains(\"set\", 1)",
            true,
        ),
        (
            "size(t) = 4 AND attribute_type(d, 'M') AND d['a b'][0] BETWEEN 7 AND 8",
            true,
        ),
        (
            "o IS NULL AND o IS NOT MISSING AND x IS MISSING AND x IS NOT NULL AND t IS STRING",
            true,
        ),
        (
            "t != 'x' AND t NOT IN ('x', 'y') AND d.\"a b\" = [7] AND attribute_not_exists(x)",
            true,
        ),
        ("t = 'text' OR t = 'x' AND x = 1", true),
        ("(t = 'text' OR t = 'x') AND x = 1", false),
        ("NOT t = 'text' AND x IS MISSING", false),
        ("x IS NULL", false),
        ("t NOT BETWEEN 'a' AND 'z'", false),
    ] {
        let found = run(&mut db, &format!("SELECT s FROM Shop WHERE {condition}"));
        assert_eq!(sort_keys(&found).len(), usize::from(holds), "{condition}");
    }
    let found = run(&mut db, "SELECT t, d.\"a b\"[0], x FROM Shop");
    assert_eq!(found, json!([{"t": s("text"), "a b[0]": n(7)}]));
}

#[test]
fn a_select_reads_only_the_keys_that_it_names_and_in_their_order() {
    let mut db = grid();
    for (rest, limit, expected) in [
        ("WHERE p = 'b' AND s = 2", 1, &["b2"][..]),
        ("WHERE p = 'b' AND s > 0 AND s <= 2", 2, &["b1 b2"]),
        ("WHERE p = 'b' AND s IN [3, 9, 1]", 1, &["b1", "b3", ""]),
        ("WHERE p = 'b' AND (s < 1 OR s = 3) ORDER BY s DESC", 9, &["b3 b0"]),
        (
            "WHERE p IN ['c', 'a'] AND x = 1 ORDER BY p, s",
            3,
            &["a1", "a3 c1", "c3"],
        ),
        (
            "WHERE p IN ['a', 'c'] AND s >= 2 ORDER BY p DESC, s ASC",
            3,
            &["c2 c3 a2", "a3"],
        ),
        ("WHERE p = 'a' AND s <> 1 OR p = 'a' AND s = 2", 9, &["a0 a2 a3"]),
        ("WHERE p = 'a' AND s > 2 AND s < 1", 9, &[""]),
    ] {
        assert_eq!(pages(&mut db, rest, limit), expected, "{rest}");
    }
}

#[test]
fn a_select_reads_indexes() {
    let mut db = filled(3);
    let found = run(
        &mut db,
        "SELECT s FROM Shop.global WHERE g = 'g' AND h = 1 AND m = 'm' AND n < 0 ORDER BY n",
    );
    assert_eq!(sort_keys(&found), [2, 1]);
    let found = run(&mut db, "SELECT s FROM Shop.global WHERE g = 'g' AND h = 1 AND n = -1");
    assert_eq!(sort_keys(&found), [1]);
    assert_eq!(
        run(&mut db, "SELECT other FROM Shop.local WHERE p = 'a'")[2],
        json!({"other": s("x")})
    );
    assert_eq!(run(&mut db, "SELECT * FROM Shop.local WHERE other = 'x'"), json!([]));
}

#[test]
fn a_select_gets_across_deleted_records() {
    let (db, before) = thinned();
    let request = json!({"Statement": "SELECT s FROM Shop WHERE p = 'a' ORDER BY s DESC"});
    let pages = all_pages(
        |request| read_over_tombstones(&db, &before, "ExecuteStatement", request),
        request,
    );
    assert_eq!(pages.iter().flat_map(sort_keys).collect::<Vec<_>>(), [1_101, 1_100, 0]);
}

#[test]
fn each_statement_needs_the_grant_of_its_table() {
    let plan = |operation: &str, request: Value| {
        let operation = Operation::of_target(&format!("DynamoDB_20120810.{operation}")).unwrap();
        let Ok(RequestPlan::Call(call)) = operation.plan(request.to_string().as_bytes(), &CALLER) else {
            panic!("{request}")
        };
        let needs: Vec<_> = call.needs.into_iter().map(|need| (need.access, need.table)).collect();
        (needs, call.may_be_stale, call.job.may_write())
    };
    let [select, exists, delete] = ["SELECT * FROM One.two", "EXISTS(SELECT * FROM One)", "DELETE FROM Two"]
        .map(|statement| json!({"Statement": statement}));
    let read = (Access::Read, "One".to_owned());
    let write = (Access::Write, "Two".to_owned());
    assert_eq!(
        plan("ExecuteStatement", select.clone()),
        (vec![read.clone()], true, false)
    );
    let reads = json!({"TransactStatements": [select]});
    assert_eq!(plan("ExecuteTransaction", reads), (vec![read.clone()], false, false));
    let both = (vec![read, write], false, true);
    assert_eq!(
        plan("BatchExecuteStatement", json!({"Statements": [select, delete]})),
        both
    );
    assert_eq!(
        plan("ExecuteTransaction", json!({"TransactStatements": [exists, delete]})),
        both
    );
}

fn condition() -> impl Strategy<Value = String> {
    let test = prop_oneof![
        3 => "p = '[abc]'|p IN \\['a', '[bc]'\\]",
        3 => "s (=|<|<=|>|>=|<>) [0-4]|[0-4] (<|>=) s|s BETWEEN [01] AND [1-3]|s IN \\[0, [1-4]\\]",
        1 => "x = [01]|p > 'a'",
    ];
    test.prop_recursive(3, 12, 2, |inner| {
        let pair = (inner.clone(), "AND|AND|OR|AND NOT", inner);
        pair.prop_map(|(left, logic, right)| format!("({left} {logic} {right})"))
    })
}

proptest! {
    #[test]
    #[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
    fn a_select_by_keys_finds_what_a_scan_finds(condition in condition(), limit in 1..6_u32) {
        let mut db = grid();
        let request = json!({"Statement": format!("SELECT * FROM Shop WHERE {condition}")});
        let (status, body) = db.send("ExecuteStatement", &request, &CALLER);
        if status == 200 {
            let mut found = |condition: &str| {
                let pages = pages(&mut db, &format!("WHERE {condition}"), limit).join(" ");
                let mut keys: Vec<_> = pages.split_whitespace().map(String::from).collect();
                keys.sort();
                keys
            };
            prop_assert_eq!(found(&condition), found(&format!("NOT NOT {condition}")));
        } else {
            prop_assert!(body["message"].as_str().unwrap().starts_with("Overlapping"), "{}", body);
        }
    }
}
