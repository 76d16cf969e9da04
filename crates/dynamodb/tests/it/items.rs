//! GetItem, PutItem, UpdateItem and DeleteItem. The other tests of items share its tables.

use serde_json::{Value, json};
use torc_txn::Memory;

use crate::harness::{CALLER, Db};
pub use crate::tables::with;

pub const INVALID: &str = "ValidationException: One or more parameter values were invalid:";
pub const MISMATCH: &str = "ValidationException: The provided key element does not match the schema";

/// `plain` has the key `pk`. `indexed` has `pk` and `sk`, a local index on `rank`, and two global ones on `team`.
pub fn db() -> Db {
    let mut db = Db::default();
    create(&mut db, "plain", json!({}));
    let index = |name: &str, keys: &[&str], projection: Value| {
        let keys = schema(keys);
        json!({"IndexName": name, "KeySchema": keys, "Projection": projection})
    };
    let defined = [("pk", "S"), ("sk", "N"), ("rank", "N"), ("team", "S")];
    let indexes = json!({
        "KeySchema": schema(&["pk", "sk"]),
        "AttributeDefinitions": defined.map(|(name, kind)| json!({"AttributeName": name, "AttributeType": kind})),
        "LocalSecondaryIndexes": [index("by-rank", &["pk", "rank"], json!({"ProjectionType": "ALL"}))],
        "GlobalSecondaryIndexes": [
            index("keys", &["team"], json!({"ProjectionType": "KEYS_ONLY"})),
            index("include", &["team"], json!({"ProjectionType": "INCLUDE", "NonKeyAttributes": ["note"]})),
        ],
    });
    create(&mut db, "indexed", indexes);
    db
}

pub fn create(db: &mut Db, table: &str, more: Value) {
    let request = json!({"TableName": table, "BillingMode": "PAY_PER_REQUEST", "KeySchema": schema(&["pk"]),
        "AttributeDefinitions": [{"AttributeName": "pk", "AttributeType": "S"}]});
    db.ok("CreateTable", with(request, more));
}

pub fn schema(keys: &[&str]) -> Value {
    let keys = keys.iter().zip(["HASH", "RANGE"]);
    Value::from_iter(keys.map(|(name, kind)| json!({"AttributeName": name, "KeyType": kind})))
}

pub fn key(pk: &str) -> Value {
    json!({"pk": {"S": pk}})
}

/// An item of `plain` with exactly this size.
pub fn sized(pk: &str, bytes: usize) -> Value {
    with(key(pk), json!({"v": {"S": "x".repeat(bytes - 3 - pk.len())}}))
}

pub fn put(db: &mut Db, item: Value) {
    db.ok("PutItem", json!({"TableName": "plain", "Item": item}));
}

pub fn get(db: &mut Db, pk: &str) -> Value {
    db.ok("GetItem", json!({"TableName": "plain", "Key": key(pk)}))["Item"].take()
}

/// Adds 1 to the attribute `n` of an item of `plain`.
pub fn increment(pk: &str) -> Value {
    json!({"TableName": "plain", "Key": key(pk), "UpdateExpression": "ADD n :one",
        "ExpressionAttributeValues": {":one": {"N": "1"}}})
}

fn player(more: Value) -> Value {
    with(json!({"pk": {"S": "a"}, "sk": {"N": "1"}}), more)
}

fn update_player(expression: &str, value: Option<Value>) -> Value {
    json!({"TableName": "indexed", "Key": player(json!({})), "UpdateExpression": expression,
        "ExpressionAttributeValues": value.map(|value| json!({":v": value})), "ReturnConsumedCapacity": "INDEXES"})
}

#[test]
fn an_item_is_put_read_replaced_and_deleted() {
    let mut db = db();
    let item = with(
        key("a"),
        json!({"m": {"M": {"x": {"NS": ["1"]}, "y": {"B": ""}}}, "s": {"S": ""}}),
    );
    let put = json!({"TableName": "plain", "Item": item, "ReturnValues": "ALL_OLD"});
    assert_eq!(db.ok("PutItem", put.clone()), json!({}));
    db.bucket.0.change_leader();
    assert_eq!(get(&mut db, "a"), item);
    let mut projected = |paths| {
        let request = json!({"TableName": "plain", "Key": key("a"), "ProjectionExpression": paths});
        db.ok("GetItem", request)
    };
    assert_eq!(projected("m.x"), json!({"Item": {"m": {"M": {"x": {"NS": ["1"]}}}}}));
    assert_eq!(projected("absent"), json!({"Item": {}}));
    let replaced = db.ok("PutItem", with(put, json!({"Item": key("a")})));
    assert_eq!(replaced, json!({"Attributes": item}));
    let delete = json!({"TableName": "plain", "Key": key("a"), "ReturnValues": "ALL_OLD"});
    assert_eq!(db.ok("DeleteItem", delete.clone()), json!({"Attributes": key("a")}));
    assert_eq!(db.ok("DeleteItem", delete), json!({}));
    assert_eq!(get(&mut db, "a"), Value::Null);
}

#[test]
fn an_update_returns_what_was_asked_for() {
    let mut db = db();
    let n = |n: &str| json!({"n": {"N": n}});
    for (returns, expected) in [
        ("UPDATED_OLD", Value::Null),
        ("UPDATED_OLD", n("1")),
        ("UPDATED_NEW", n("3")),
        ("ALL_OLD", with(key("a"), n("3"))),
        ("ALL_NEW", with(key("a"), n("5"))),
        ("NONE", Value::Null),
    ] {
        let reply = db.ok("UpdateItem", with(increment("a"), json!({"ReturnValues": returns})));
        assert_eq!(reply["Attributes"], expected, "{returns}");
    }
    let put = json!({"TableName": "plain", "Item": key("a"), "ReturnValues": "ALL_NEW"});
    let error = db.error("PutItem", put);
    assert!(error.ends_with("ReturnValues can only be ALL_OLD or NONE"), "{error}");
}

#[test]
fn an_update_creates_its_item_unless_it_only_removes() {
    let mut db = db();
    let request = json!({"TableName": "plain", "Key": key("a")});
    db.ok(
        "UpdateItem",
        with(request.clone(), json!({"UpdateExpression": "REMOVE v"})),
    );
    assert_eq!(get(&mut db, "a"), Value::Null);
    db.ok("UpdateItem", request);
    assert_eq!(get(&mut db, "a"), key("a"));
}

#[test]
fn a_false_condition_changes_nothing_and_shows_the_item_if_asked() {
    let mut db = db();
    // The key of a missing item is no attribute.
    let exists = with(increment("a"), json!({"ConditionExpression": "attribute_exists(pk)"}));
    let error = db.error("UpdateItem", exists);
    assert_eq!(error, "ConditionalCheckFailedException: The conditional request failed");
    put(&mut db, sized("a", 10));
    for (operation, request) in [
        ("PutItem", json!({"TableName": "plain", "Item": key("a")})),
        ("UpdateItem", increment("a")),
        ("DeleteItem", json!({"TableName": "plain", "Key": key("a")})),
    ] {
        for (shown, item) in [("NONE", Value::Null), ("ALL_OLD", sized("a", 10))] {
            let more =
                json!({"ConditionExpression": "attribute_not_exists(v)", "ReturnValuesOnConditionCheckFailure": shown});
            let (status, body) = db.send(operation, &with(request.clone(), more), &CALLER);
            assert_eq!((status, &body["Item"]), (400, &item));
        }
    }
    assert_eq!(get(&mut db, "a"), sized("a", 10));
}

#[test]
fn keys_must_fit_the_schema() {
    let mut db = db();
    for key in [json!({}), json!({"pk": {"N": "1"}}), sized("a", 9)] {
        for operation in ["GetItem", "UpdateItem", "DeleteItem"] {
            assert_eq!(db.error(operation, json!({"TableName": "plain", "Key": key})), MISMATCH);
        }
    }
    put(&mut db, key(&"\0".repeat(2_048)));
    for (item, end) in [
        (json!({"v": {"S": "a"}}), "Missing the key pk in the item"),
        (
            json!({"pk": {"L": []}}),
            "Type mismatch for key pk expected: S actual: L",
        ),
        (key(""), "cannot contain an empty string value. Key: pk"),
        (key(&"x".repeat(2_049)), "maximum size limit of2048 bytes"),
    ] {
        let error = db.error("PutItem", json!({"TableName": "plain", "Item": item}));
        assert!(error.ends_with(end), "{error}");
    }
    let error = db.error("UpdateItem", update_player("REMOVE sk", None));
    let text = "Cannot update attribute sk. This attribute is part of the key";
    assert_eq!(error, format!("{INVALID} {text}"));
    let error = db.error("GetItem", json!({"TableName": "none", "Key": {}}));
    assert_eq!(error, "ResourceNotFoundException: Requested resource not found");
}

#[test]
fn index_keys_must_fit_the_schema() {
    let mut db = db();
    let item = player(json!({"flag": {"BOOL": true}, "long": {"S": "x".repeat(2_049)}}));
    db.ok("PutItem", json!({"TableName": "indexed", "Item": item}));
    let records = db.records();
    for (team, of_put, of_update) in [
        (json!({"N": "1"}), "team Expected: S Actual: N IndexName: include", None),
        (
            item["long"].clone(),
            "2049 bytes Max Size: 2048 bytes IndexName: include",
            None,
        ),
        (
            json!({"S": ""}),
            "IndexName: include, IndexKey: team",
            Some("an empty string value."),
        ),
    ] {
        let error = db.error(
            "PutItem",
            json!({"TableName": "indexed", "Item": player(json!({"team": team}))}),
        );
        assert!(error.ends_with(of_put), "{error}");
        let error = db.error("UpdateItem", update_player("SET team = :v", Some(team)));
        assert!(error.ends_with(of_update.unwrap_or(of_put)), "{error}");
    }
    for (expression, end) in [
        ("SET team = flag", "secondary index key to unsupported type"),
        ("REMOVE team.part", "are not allowed: IndexKey: team"),
    ] {
        let error = db.error("UpdateItem", update_player(expression, None));
        assert!(error.ends_with(end), "{error}");
    }
    assert_eq!(db.records(), records);
}

#[test]
fn the_limits_hold_for_the_result_of_an_update_too() {
    let mut db = db();
    put(&mut db, sized("a", 409_600));
    let error = db.error("PutItem", json!({"TableName": "plain", "Item": sized("a", 409_601)}));
    assert!(error.ends_with("Item size has exceeded the maximum allowed size"));
    let error = db.error("UpdateItem", increment("a"));
    assert!(error.ends_with("Item size to update has exceeded the maximum allowed size"));

    let deep = (1..32).fold(json!({"NULL": true}), |inner, _| json!({"L": [inner]}));
    put(&mut db, with(key("b"), json!({"deep": deep, "m": {"M": {}}})));
    let nest = json!({"TableName": "plain", "Key": key("b"), "UpdateExpression": "SET m.x = deep"});
    assert!(db.error("UpdateItem", nest).contains("Nesting Levels have exceeded"));

    // An entry in a local index counts with its item.
    let half = player(json!({"v": {"S": "x".repeat(205_000)}}));
    db.ok("PutItem", json!({"TableName": "indexed", "Item": half}));
    let mut ranked = update_player("SET #r = :v", Some(json!({"N": "1"})));
    ranked["ExpressionAttributeNames"] = json!({"#r": "rank"});
    assert!(db.error("UpdateItem", ranked).contains("Item size to update"));
}

#[test]
fn an_index_is_written_and_charged_only_where_its_entry_changes() {
    let mut db = db();
    db.ok("PutItem", json!({"TableName": "indexed", "Item": player(json!({}))}));
    let records = db.records().len();
    let text = |text: &str| Some(json!({"S": text}));
    for (expression, value, [keys, include], entries) in [
        ("SET team = :v", text("red"), [1.0, 1.0], 2),
        ("SET team = :v", text("red"), [0.0, 0.0], 2),
        ("SET v = :v", text("x"), [0.0, 0.0], 2),
        ("SET note = :v", text("x"), [0.0, 1.0], 2),
        ("SET team = :v", text("blue"), [2.0, 2.0], 2),
        ("REMOVE team", None, [1.0, 1.0], 0),
    ] {
        let used = db.ok("UpdateItem", update_player(expression, value))["ConsumedCapacity"].take();
        let of = |index| used["GlobalSecondaryIndexes"][index]["CapacityUnits"].as_f64();
        let charged = [keys, include].map(|units| Some(units).filter(|units| *units > 0.0));
        assert_eq!([of("keys"), of("include")], charged, "{expression}");
        assert_eq!(used["CapacityUnits"], 1.0 + keys + include);
        assert_eq!(db.records().len(), records + entries, "{expression}");
    }
}

#[test]
fn capacity_counts_the_whole_item_and_the_larger_of_old_and_new() {
    let mut db = db();
    let mut units = |operation, request: Value| {
        let request = with(
            request,
            json!({"TableName": "plain", "ReturnConsumedCapacity": "TOTAL"}),
        );
        db.ok(operation, request)["ConsumedCapacity"]["CapacityUnits"].take()
    };
    assert_eq!(units("GetItem", json!({"Key": key("a")})), 0.5);
    assert_eq!(units("PutItem", json!({"Item": sized("a", 4_096)})), 4.0);
    assert_eq!(units("GetItem", json!({"Key": key("a"), "ConsistentRead": true})), 1.0);
    assert_eq!(units("PutItem", json!({"Item": sized("a", 4_097)})), 5.0);
    assert_eq!(
        units("GetItem", json!({"Key": key("a"), "AttributesToGet": ["pk"]})),
        1.0
    );
    assert_eq!(units("PutItem", json!({"Item": key("a")})), 5.0);
    assert_eq!(units("DeleteItem", json!({"Key": key("b")})), 1.0);
}

#[test]
fn only_a_table_with_a_local_index_has_collection_metrics() {
    let mut db = db();
    let put = |table| json!({"TableName": table, "Item": player(json!({})), "ReturnItemCollectionMetrics": "SIZE"});
    assert_eq!(db.ok("PutItem", put("plain")), json!({}));
    let metrics = json!({"ItemCollectionKey": key("a"), "SizeEstimateRangeGB": [0.0, 1.0]});
    assert_eq!(db.ok("PutItem", put("indexed"))["ItemCollectionMetrics"], metrics);
}

#[test]
fn a_full_disk_refuses_what_adds_data_and_takes_deletions() {
    let mut db = db();
    put(&mut db, sized("a", 10));
    db.bucket.0.context.is_full = true;
    let put = json!({"TableName": "plain", "Item": key("b")});
    let named = json!({"TableName": "plain", "Key": key("a")});
    assert_eq!(db.send("PutItem", &put, &CALLER).0, 503);
    assert_eq!(db.send("UpdateItem", &increment("a"), &CALLER).0, 503);
    db.ok(
        "UpdateItem",
        with(named.clone(), json!({"UpdateExpression": "REMOVE v"})),
    );
    assert_eq!(get(&mut db, "a"), key("a"));
    db.ok("DeleteItem", named);
    assert_eq!(get(&mut db, "a"), Value::Null);
}

#[test]
fn a_write_that_is_aborted_at_any_step_leaves_nothing() {
    let mut db = db();
    let item = player(json!({"team": {"S": "red"}, "rank": {"N": "1"}}));
    assert!(db.send_with_aborts("PutItem", &json!({"TableName": "indexed", "Item": item}), &CALLER) > 2);
}

#[test]
fn a_read_needs_the_schema_and_the_item_and_nothing_else() {
    let mut db = db();
    put(&mut db, key("a"));
    let before = db.bucket.0.reads;
    get(&mut db, "a");
    assert_eq!(db.bucket.0.reads - before, 2);
}

impl Db {
    /// The bucket's records, without the database's own.
    pub fn records(&self) -> Vec<(torc_txn::Name, bytes::Bytes)> {
        let Memory { records, .. } = &self.bucket.0;
        let own = records.iter().filter(|(name, _)| !name.starts_with(&[0, 0]));
        own.map(|(name, value)| (name.clone(), value.clone())).collect()
    }

    /// Aborts the request after one step, after two and so on, until it succeeds. Returns how often it was aborted.
    pub fn send_with_aborts(&mut self, operation: &str, request: &Value, caller: &torc_dynamodb::Caller<'_>) -> usize {
        let before = self.records();
        let mut steps = 0;
        loop {
            self.bucket.0.abort_after = Some(steps + 1);
            match self.send(operation, request, caller) {
                (200, _) => return steps,
                (status, _) => assert_eq!((status, &self.records()), (503, &before), "after {steps} steps"),
            }
            steps += 1;
        }
    }
}
