//! Pages and segments add up to the whole, however the store cuts its own pages.

use std::collections::BTreeMap;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use proptest::prelude::*;
use serde_json::{Value, json};
use torc_dynamodb::{DynamoDb, Operation, RequestPlan};
use torc_txn::{CallId, Database, Direction, Ending, Given, Languages, Page, Step};

use crate::harness::{CALLER, Db};
use crate::pages::{filled, key, n, put, s, shop, sort_keys, with};

const OPERATORS: [&str; 7] = ["EQ", "LT", "LE", "GT", "GE", "BETWEEN", "BEGINS_WITH"];

/// The model of a table: for each partition and sort key, the item's key in the local index and its `m` in the global
/// one.
type Items = BTreeMap<(u8, i64), (Option<Vec<u8>>, Option<String>)>;

/// Binary keys of the bytes that escapes and bounds are made of.
fn binary() -> impl Strategy<Value = Vec<u8>> {
    prop::collection::vec(prop::sample::select(vec![0, 1, 0xff]), 1..4)
}

fn items(partitions: u8) -> impl Strategy<Value = Items> {
    let values = (
        prop::option::weighted(0.9, binary()),
        prop::option::weighted(0.9, "[\\x00a]{1,2}"),
    );
    prop::collection::btree_map((0..partitions, -12_i64..12), values, 0..30)
}

fn b(bytes: &[u8]) -> Value {
    json!({"B": BASE64_STANDARD.encode(bytes)})
}

fn stored(items: &Items, page_records_max: u32) -> Db {
    let mut db = shop();
    for ((partition, sort), (local, global)) in items {
        let mut item = with(
            key(&partition.to_string(), *sort),
            json!({"g": s("g"), "h": n(partition), "n": n(sort)}),
        );
        local.iter().for_each(|bytes| item["l"] = b(bytes));
        global.iter().for_each(|text| item["m"] = s(text));
        put(&mut db, item);
    }
    db.bucket.0.page_records_max = page_records_max;
    db
}

fn all_pages(mut send: impl FnMut(&Value) -> Value, mut request: Value) -> Vec<Value> {
    let mut items = Vec::new();
    for _ in 0..100 {
        let page = send(&request);
        items.extend_from_slice(page["Items"].as_array().unwrap());
        request["ExclusiveStartKey"] = page["LastEvaluatedKey"].clone();
        if page["LastEvaluatedKey"].is_null() {
            return items;
        }
    }
    panic!("the pages do not end");
}

/// A test of a sort key, with its bounds in order.
#[derive(Debug)]
struct Test<T>(&'static str, T, T);

impl<T: Ord> Test<T> {
    fn new(operator: usize, one: T, other: T) -> Self {
        let (low, high) = if one <= other { (one, other) } else { (other, one) };
        Self(OPERATORS[operator], low, high)
    }

    fn holds(&self, value: &T, begins_with: fn(&T, &T) -> bool) -> bool {
        let Self(operator, low, high) = self;
        match *operator {
            "EQ" => value == low,
            "LT" => value < low,
            "LE" => value <= low,
            "GT" => value > low,
            "GE" => value >= low,
            "BETWEEN" => low <= value && value <= high,
            _ => begins_with(value, low),
        }
    }

    fn json(&self, value: fn(&T) -> Value) -> Value {
        let values = &[value(&self.1), value(&self.2)][..if self.0 == "BETWEEN" { 2 } else { 1 }];
        json!({"ComparisonOperator": self.0, "AttributeValueList": values})
    }
}

fn equals(value: Value) -> Value {
    json!({"ComparisonOperator": "EQ", "AttributeValueList": [value]})
}

/// The items of a query, which must be the same with and without a limit, and the reverse of those backwards.
fn queried(db: &mut Db, index: Option<&str>, conditions: Value, limit: u32) -> Value {
    let mut read = |more: Value| {
        let request = with(
            json!({"TableName": "Shop", "IndexName": index, "KeyConditions": conditions}),
            more,
        );
        all_pages(|request| db.ok("Query", request.clone()), request)
    };
    let whole = read(json!({}));
    assert_eq!(read(json!({"Limit": limit})), whole);
    assert!(
        read(json!({"Limit": limit, "ScanIndexForward": false}))
            .iter()
            .rev()
            .eq(&whole)
    );
    whole.into()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]

    #[test]
    #[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
    fn the_pages_of_a_query_are_the_items_that_pass_its_test(
        items in items(2), operator in 0..6_usize, one in -12_i64..12, other in -12_i64..12,
        limit in 1..5_u32, page_records_max in 1..5_u32,
    ) {
        let mut db = stored(&items, page_records_max);
        let test = Test::new(operator, one, other);
        let passing = || items.iter().filter(|((partition, sort), _)| *partition == 0 && test.holds(sort, i64::eq));
        let found = queried(&mut db, None, json!({"p": equals(s("0")), "s": test.json(|sort| n(sort))}), limit);
        prop_assert_eq!(sort_keys(&found), passing().map(|(key, _)| key.1).collect::<Vec<_>>());

        let conditions = json!({"g": equals(s("g")), "h": equals(n(0)), "m": equals(s("a"))});
        let found = queried(&mut db, Some("global"), with(conditions, json!({"n": test.json(|sort| n(sort))})), limit);
        let expected = passing().filter(|(_, (_, global))| global.as_deref() == Some("a"));
        prop_assert_eq!(sort_keys(&found), expected.map(|(key, _)| key.1).collect::<Vec<_>>());
    }

    #[test]
    fn the_pages_of_an_index_with_equal_keys_lose_none(
        items in items(2), operator in 0..7_usize, one in binary(), other in binary(),
        limit in 1..5_u32, page_records_max in 1..5_u32,
    ) {
        let mut db = stored(&items, page_records_max);
        let test = Test::new(operator, one, other);
        let conditions = json!({"p": equals(s("0")), "l": test.json(|bytes| b(bytes))});
        let mut found = sort_keys(&queried(&mut db, Some("local"), conditions, limit));
        prop_assert!(found.is_sorted_by_key(|sort| &items[&(0, *sort)].0));
        found.sort_unstable();
        let passes = |local: &Vec<u8>| test.holds(local, |value, prefix| value.starts_with(prefix));
        let expected = items.iter().filter(|(key, (local, _))| key.0 == 0 && local.as_ref().is_some_and(passes));
        prop_assert_eq!(found, expected.map(|(key, _)| key.1).collect::<Vec<_>>());
    }

    #[test]
    #[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
    fn segments_add_up_to_the_scan(
        items in items(20), total in 1..6_u32, limit in 1..5_u32, page_records_max in 1..5_u32,
    ) {
        let mut db = stored(&items, page_records_max);
        let local = items.values().filter(|values| values.0.is_some()).count();
        let global = items.values().filter(|values| values.1.is_some()).count();
        for (index, count) in [(None, items.len()), (Some("local"), local), (Some("global"), global)] {
            let mut read = |more: Value| {
                let request = with(json!({"TableName": "Shop", "IndexName": index}), more);
                all_pages(|request| db.ok("Scan", request.clone()), request)
            };
            let whole = read(json!({}));
            prop_assert_eq!(whole.len(), count);
            let segment = |segment| read(json!({"Segment": segment, "TotalSegments": total, "Limit": limit}));
            prop_assert_eq!((0..total).flat_map(segment).collect::<Vec<_>>(), whole);
        }
    }
}

/// Answers a read as a store does that still has the tombstones of `before`, and passes one name in each scan.
pub fn read_over_tombstones(db: &Db, before: &[bytes::Bytes], operation: &str, request: &Value) -> Value {
    let operation = Operation::of_target(&format!("DynamoDB_20120810.{operation}")).unwrap();
    let Ok(RequestPlan::Call(call)) = operation.plan(request.to_string().as_bytes(), &CALLER) else {
        panic!("{request}")
    };
    let mut database = Database::new(Languages::default().with(DynamoDb));
    let mut given = Given::Nothing;
    let records = &db.bucket.0.records;
    database.begin(CallId::default(), &call.job, db.bucket.0.context);
    for _ in 0..600 {
        given = match database.advance(given) {
            Step::Get(name) => Given::Record(records.get(&name).cloned()),
            Step::Scan(range) => {
                let [start, end] = [&range.start, &range.end].map(|bound| before.partition_point(|name| name < bound));
                let name = range.direction.over(before[start..end].iter()).next();
                let record = name.and_then(|name| Some((name.clone(), records.get(name)?.clone())));
                let next = name.map(|name| match range.direction {
                    Direction::Forwards => [name, &[0][..]].concat().into(),
                    Direction::Backwards => name.clone(),
                });
                Given::Page(Page {
                    records: record.into_iter().collect(),
                    next,
                })
            }
            Step::Pause => Given::Nothing,
            Step::Done(done) => {
                let Ending::Answered(replies) = done.ending else {
                    panic!("no answer")
                };
                return serde_json::from_slice(&operation.respond(&replies).body).unwrap();
            }
        };
    }
    panic!("the job runs for too long");
}

/// A table of which only the items 0, 1,100 and 1,101 are left, and the names that it had.
pub fn thinned() -> (Db, Vec<bytes::Bytes>) {
    let mut db = filled(0);
    (0..1_200).for_each(|sort| put(&mut db, key("a", sort)));
    let before = db.bucket.0.records.keys().cloned().collect();
    for sort in (1..1_100).chain(1_102..1_200) {
        db.ok("DeleteItem", json!({"TableName": "Shop", "Key": key("a", sort)}));
    }
    (db, before)
}

#[test]
fn pages_get_across_more_deleted_records_than_one_job_may_pass() {
    let (db, before) = thinned();
    let read = |operation: &str, more: Value| {
        let request = with(json!({"TableName": "Shop"}), more);
        sort_keys(
            &all_pages(
                |request| read_over_tombstones(&db, &before, operation, request),
                request,
            )
            .into(),
        )
    };
    assert_eq!(read("Scan", json!({})), [0, 1_100, 1_101]);
    let backwards = json!({"KeyConditions": {"p": equals(s("a"))}, "ScanIndexForward": false});
    assert_eq!(read("Query", backwards), [1_101, 1_100, 0]);
}
