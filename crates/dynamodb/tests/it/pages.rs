//! Query and Scan: what pages hold, what they cost, and their errors.

use serde_json::{Value, json};

use crate::harness::Db;

/// `Shop` has the keys `p` and `s`, a local index of keys by `l`, and a global one by `g`, `h` | `m`, `n` with `note`.
pub fn shop() -> Db {
    let mut db = Db::default();
    let types = [
        ("p", "S"),
        ("s", "N"),
        ("l", "B"),
        ("g", "S"),
        ("h", "N"),
        ("m", "S"),
        ("n", "N"),
    ];
    let schema = |partition: &[&str], sort: &[&str]| -> Vec<Value> {
        let keys = (partition.iter().map(|name| (name, "HASH"))).chain(sort.iter().map(|name| (name, "RANGE")));
        keys.map(|(name, role)| json!({"AttributeName": name, "KeyType": role}))
            .collect()
    };
    let table = json!({
        "TableName": "Shop",
        "BillingMode": "PAY_PER_REQUEST",
        "AttributeDefinitions": types.map(|(name, scalar)| json!({"AttributeName": name, "AttributeType": scalar})),
        "KeySchema": schema(&["p"], &["s"]),
        "LocalSecondaryIndexes": [
            {"IndexName": "local", "KeySchema": schema(&["p"], &["l"]), "Projection": {"ProjectionType": "KEYS_ONLY"}},
        ],
        "GlobalSecondaryIndexes": [{
            "IndexName": "global",
            "KeySchema": schema(&["g", "h"], &["m", "n"]),
            "Projection": {"ProjectionType": "INCLUDE", "NonKeyAttributes": ["note"]},
        }],
    });
    db.ok("CreateTable", table);
    db
}

pub fn s(text: &str) -> Value {
    json!({"S": text})
}

pub fn n(number: impl ToString) -> Value {
    json!({"N": number.to_string()})
}

/// The first object, with the members of the second.
pub fn with(mut object: Value, more: Value) -> Value {
    let more = more.as_object().expect("an object").clone();
    object.as_object_mut().expect("an object").extend(more);
    object
}

pub fn key(partition: &str, sort: i64) -> Value {
    json!({"p": s(partition), "s": n(sort)})
}

pub fn put(db: &mut Db, item: Value) {
    db.ok("PutItem", json!({"TableName": "Shop", "Item": item}));
}

/// Partition `a` has the sort keys from 0 up to `count`. Each item is in both indexes.
pub fn filled(count: i64) -> Db {
    let mut db = shop();
    for sort in 0..count {
        let indexed = json!({"l": {"B": "AA=="}, "g": s("g"), "h": n(1), "m": s("m"), "n": n(-sort)});
        put(
            &mut db,
            with(
                with(key("a", sort), indexed),
                json!({"note": n(sort % 2), "other": s("x")}),
            ),
        );
    }
    db
}

/// A query whose values are `:a`, `:g`, `:m` and `:0` to `:9`, as far as its expressions use them.
fn query(condition: &str, more: Value) -> Value {
    let text = format!("{condition} {}", more["FilterExpression"]);
    let letters = ["a", "g", "m"].map(|letter| (format!(":{letter}"), s(letter)));
    let values = letters
        .into_iter()
        .chain((0..10).map(|digit| (format!(":{digit}"), n(digit))));
    let values: Value = values.filter(|(name, _)| text.contains(name)).collect();
    let request =
        json!({"TableName": "Shop", "KeyConditionExpression": condition, "ExpressionAttributeValues": values});
    with(request, more)
}

fn scan(more: Value) -> Value {
    with(json!({"TableName": "Shop"}), more)
}

pub fn sort_keys(items: &Value) -> Vec<i64> {
    let sort_key = |item: &Value| item["s"]["N"].as_str()?.parse().ok();
    items.as_array().expect("items").iter().filter_map(sort_key).collect()
}

#[test]
fn the_limit_counts_items_before_the_filter_and_a_full_page_has_a_last_key() {
    let mut db = filled(4);
    let page = db.ok(
        "Query",
        query("p = :a", json!({"Limit": 1, "FilterExpression": "note = :1"})),
    );
    assert_eq!(
        page,
        json!({"Items": [], "Count": 0, "ScannedCount": 1, "LastEvaluatedKey": key("a", 0)})
    );
    let page = db.ok("Query", query("p = :a", json!({"Limit": 4, "Select": "COUNT"})));
    assert_eq!(
        page,
        json!({"Count": 4, "ScannedCount": 4, "LastEvaluatedKey": key("a", 3)})
    );
    let page = db.ok("Query", query("p = :a", json!({"Limit": 5, "Select": "COUNT"})));
    assert_eq!(page, json!({"Count": 4, "ScannedCount": 4}));
}

#[test]
fn a_page_that_ends_on_the_bound_of_its_condition_is_the_last() {
    let mut db = filled(4);
    for (test, is_forwards) in [
        ("s <= :0", true),
        ("s = :2", true),
        ("s = :2", false),
        ("s >= :3", false),
    ] {
        let more = json!({"Limit": 1, "ScanIndexForward": is_forwards});
        let page = db.ok("Query", query(&format!("p = :a AND {test}"), more));
        assert_eq!(
            (&page["Count"], &page["LastEvaluatedKey"]),
            (&json!(1), &Value::Null),
            "{test}"
        );
    }
}

#[test]
fn a_page_ends_with_the_item_that_fills_a_mebibyte() {
    let mut db = shop();
    (0..6).for_each(|sort| put(&mut db, with(key("a", sort), json!({"other": s(&"x".repeat(300_000))}))));
    let page = db.ok(
        "Scan",
        scan(json!({"ProjectionExpression": "s", "ReturnConsumedCapacity": "TOTAL"})),
    );
    assert_eq!(
        page["Items"],
        json!([{"s": n(0)}, {"s": n(1)}, {"s": n(2)}, {"s": n(3)}])
    );
    assert_eq!(page["LastEvaluatedKey"], key("a", 3));
    assert_eq!(page["ConsumedCapacity"]["CapacityUnits"], 146.5);
}

#[test]
fn a_query_with_a_limit_reads_only_the_records_that_it_returns() {
    let mut db = filled(100);
    // A store that gives one record at a time shows how many are asked for.
    db.bucket.0.page_records_max = 1;
    for (limit, is_forwards) in [(1, true), (1, false), (7, false)] {
        let before = db.bucket.0.reads;
        db.ok(
            "Query",
            query("p = :a", json!({"Limit": limit, "ScanIndexForward": is_forwards})),
        );
        assert_eq!(db.bucket.0.reads - before, 1 + limit, "the schema and the items");
    }
}

#[test]
fn a_page_ends_early_if_the_store_needs_very_many_reads() {
    let mut db = filled(600);
    db.bucket.0.page_records_max = 1;
    let page = db.ok("Scan", scan(json!({"Select": "COUNT"})));
    let count = page["Count"].as_i64().unwrap();
    assert!(count < 600 && page["LastEvaluatedKey"] == key("a", count - 1), "{page}");
}

#[test]
fn a_local_index_fetches_only_what_it_lacks() {
    let mut db = filled(3);
    let mut read = |more: Value| {
        let common = json!({"IndexName": "local", "ConsistentRead": true, "ReturnConsumedCapacity": "INDEXES"});
        let page = db.ok("Query", query("p = :a", with(common, more)));
        let units = &page["ConsumedCapacity"];
        assert_eq!(units["LocalSecondaryIndexes"], json!({"local": {"CapacityUnits": 1.0}}));
        let names = page["Items"][0].as_object().unwrap().len();
        (names, units["Table"]["CapacityUnits"].as_f64().unwrap())
    };
    assert_eq!(read(json!({})), (3, 0.0));
    assert_eq!(read(json!({"ProjectionExpression": "s, l"})), (2, 0.0));
    assert_eq!(read(json!({"ProjectionExpression": "s, note"})), (2, 3.0));
    assert_eq!(read(json!({"Select": "ALL_ATTRIBUTES"})), (9, 3.0));
}

#[test]
fn a_global_index_has_its_projection_and_a_last_key_with_all_keys() {
    let mut db = filled(3);
    put(&mut db, with(key("a", 9), json!({"g": s("g"), "h": n(1), "m": s("m")})));
    let condition = "g = :g AND h = :1 AND m = :m AND n < :0";
    let page = db.ok("Query", query(condition, json!({"IndexName": "global", "Limit": 1})));
    let last = with(key("a", 2), json!({"g": s("g"), "h": n(1), "m": s("m"), "n": n(-2)}));
    assert_eq!(page["LastEvaluatedKey"], last);
    assert_eq!(page["Items"], json!([with(last, json!({"note": n(0)}))]));
    let page = db.ok(
        "Scan",
        scan(json!({"IndexName": "global", "FilterExpression": "attribute_exists(absent)"})),
    );
    assert_eq!((&page["Count"], &page["ScannedCount"]), (&json!(0), &json!(3)));
}

#[test]
fn a_query_is_checked_against_the_schema() {
    let mut db = filled(1);
    let global = |more: Value| with(json!({"IndexName": "global"}), more);
    let both = "g = :g AND h = :1";
    let long = json!({"ExpressionAttributeValues": {":a": s(&"x".repeat(2_049))}});
    for (condition, more, error) in [
        ("s = :1", json!({}), "missed key schema element: p"),
        ("p = :a AND note = :1", json!({}), "missed key schema element: s"),
        ("p > :a", json!({}), "Query key condition not supported"),
        (
            "p = :a AND s > :a",
            json!({}),
            "Condition parameter type does not match schema type",
        ),
        (
            "p = :a AND s = :1 AND note = :1",
            json!({}),
            "Conditions can be of length 1 or 2 only",
        ),
        (
            "p = :a",
            json!({"ExpressionAttributeValues": {":a": s("")}}),
            "empty string value. Key: p",
        ),
        ("p = :a", long, "limit of2048 bytes"),
        (
            "p = :a",
            json!({"FilterExpression": "s > :1"}),
            "Primary key attribute: s",
        ),
        (
            "p = :a",
            json!({"ProjectionExpression": "g.x"}),
            "not allowed: IndexKey: g",
        ),
        (
            "p = :a",
            json!({"IndexName": "none"}),
            "does not have the specified index: none",
        ),
        (
            "p = :a",
            json!({"Select": "ALL_PROJECTED_ATTRIBUTES"}),
            "only when Querying using an IndexName",
        ),
        (
            "p = :a",
            json!({"Select": "SPECIFIC_ATTRIBUTES"}),
            "when choosing to get SPECIFIC_ATTRIBUTES",
        ),
        (
            "p = :a",
            json!({"Select": "COUNT", "ProjectionExpression": "s"}),
            "to get only the Count",
        ),
        ("g = :g", global(json!({})), "missed key schema element: h"),
        (
            "g = :g AND h = :1 AND n = :1",
            global(json!({})),
            "a condition is present on key attribute n",
        ),
        (
            "g = :g AND h = :1 AND m > :m AND n = :1",
            global(json!({})),
            "Query key condition not supported",
        ),
        (
            both,
            global(json!({"ConsistentRead": true})),
            "not supported on global secondary indexes",
        ),
        (
            both,
            global(json!({"Select": "ALL_ATTRIBUTES"})),
            "because its projection type is not ALL",
        ),
        (
            both,
            global(json!({"ProjectionExpression": "note, x"})),
            "global does not project [x]",
        ),
        (
            both,
            global(json!({"FilterExpression": "x = :1"})),
            "one or more filter attributes: [x]",
        ),
    ] {
        let found = db.error("Query", query(condition, more));
        assert!(
            found.starts_with("ValidationException") && found.ends_with(error),
            "{condition}: {found}"
        );
    }
}

#[test]
fn a_start_key_must_be_one_that_a_page_can_have_ended_on() {
    let mut db = filled(1);
    for (condition, start, error) in [
        ("p = :a", json!({"p": s("a")}), "The provided starting key is invalid"),
        (
            "p = :a",
            with(key("a", 1), json!({"x": n(1)})),
            "The provided starting key is invalid",
        ),
        (
            "p = :a",
            key("b", 1),
            "outside query boundaries based on provided conditions",
        ),
        (
            "p = :a AND s > :1",
            key("a", 1),
            "does not match the range key predicate",
        ),
        (
            "p = :a AND s <= :1",
            key("a", 1),
            "does not match the range key predicate",
        ),
        (
            "p = :a AND s > :1",
            key("b", 1),
            "does not match the range key predicate",
        ),
        (
            "p = :a AND s > :1",
            key("b", 2),
            "can return at most one row and cannot be restarted",
        ),
        (
            "p = :a AND s = :1",
            key("a", 1),
            "The provided exclusive start key is invalid",
        ),
    ] {
        let found = db.error("Query", query(condition, json!({"ExclusiveStartKey": start})));
        assert!(found.ends_with(error), "{condition} {start}: {found}");
    }
    let found = db.error("Scan", scan(json!({"ExclusiveStartKey": {"p": s("a")}})));
    assert!(
        found.ends_with("is invalid: The provided key element does not match the schema"),
        "{found}"
    );
}

#[test]
fn a_start_key_belongs_to_one_segment() {
    let mut db = filled(1);
    let request = |segment| scan(json!({"Segment": segment, "TotalSegments": 3, "ExclusiveStartKey": key("a", 0)}));
    let statuses = [0, 1, 2].map(|segment| db.send("Scan", &request(segment), &crate::harness::CALLER).0);
    assert_eq!(statuses.iter().filter(|status| **status == 200).count(), 1);
    assert!(
        db.error("Scan", request(3))
            .ends_with("must be less than parameter TotalSegments")
    );
    assert!(
        db.error("Scan", scan(json!({"Segment": 0})))
            .contains("The TotalSegments parameter is required")
    );
    assert!(
        db.error("Scan", scan(json!({"TotalSegments": 1})))
            .contains("The Segment parameter is required")
    );
}

#[test]
fn a_position_cannot_lead_out_of_the_table() {
    let mut db = filled(1);
    for bound in ["", "AAFUAAAAAAA=", "//////////8=", "not base64"] {
        let start = json!({"ExclusiveStartKey": {"torc:position": {"L": [s(bound)]}}});
        assert!(
            db.error("Scan", scan(start.clone()))
                .contains("starting key is invalid")
        );
        assert!(
            db.error("Query", query("p = :a", start))
                .contains("starting key is invalid")
        );
    }
}
