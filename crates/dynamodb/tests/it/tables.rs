//! Creating, describing, listing and deleting tables.

use serde_json::{Value, json};
use torc_dynamodb::{Caller, Response, TableNames, inventory};
use torc_txn::Ending;

use crate::harness::{CALLER, Db};

pub const ARN: &str = "arn:aws:dynamodb:eu-west-1:000000000000:table/Orders";
pub const INVALID: &str = "ValidationException: One or more parameter values were invalid: ";
/// The time at which a `Db` starts, in seconds since 1970.
pub const NOW: u64 = 1_700_000_000;

/// Builds `AttributeDefinitions` from a text such as `"a:S b:N"`.
pub fn definitions(text: &str) -> Value {
    let each = text.split_whitespace().filter_map(|word| word.split_once(':'));
    each.map(|(name, kind)| json!({"AttributeName": name, "AttributeType": kind}))
        .collect()
}

/// Builds a `KeySchema` from a text such as `"a b/"`, where a slash marks a RANGE key.
pub fn keys(text: &str) -> Value {
    let key = |word: &str| match word.strip_suffix('/') {
        Some(name) => json!({"AttributeName": name, "KeyType": "RANGE"}),
        None => json!({"AttributeName": word, "KeyType": "HASH"}),
    };
    text.split_whitespace().map(key).collect()
}

pub fn index(name: &str, key_schema: &str) -> Value {
    json!({"IndexName": name, "KeySchema": keys(key_schema), "Projection": {"ProjectionType": "ALL"}})
}

pub fn units(read: u64, write: u64) -> Value {
    json!({"ReadCapacityUnits": read, "WriteCapacityUnits": write})
}

pub fn with(mut object: Value, members: Value) -> Value {
    (object.as_object_mut().unwrap()).extend(members.as_object().unwrap().clone());
    object
}

/// The request that creates an on-demand table whose key is the string `id`.
pub fn table(name: &str) -> Value {
    json!({
        "TableName": name, "AttributeDefinitions": definitions("id:S"), "KeySchema": keys("id"),
        "BillingMode": "PAY_PER_REQUEST",
    })
}

pub fn orders(members: Value) -> Value {
    with(json!({"TableName": "Orders"}), members)
}

pub fn describe(db: &mut Db) -> Value {
    db.ok("DescribeTable", orders(json!({})))["Table"].take()
}

fn indexed(name: &str, count: usize) -> Value {
    let indexes: Vec<Value> = (0..count).map(|at| index(&format!("by-{at}"), "id")).collect();
    with(table(name), json!({"GlobalSecondaryIndexes": indexes}))
}

#[test]
fn a_new_table_is_active_and_described_in_full() {
    let mut db = Db::default();
    let included = json!({"Projection": {"ProjectionType": "INCLUDE", "NonKeyAttributes": ["z", "y"]}});
    let global = with(index("global", "tag"), included);
    let request = orders(json!({
        "AttributeDefinitions": definitions("id:S at:N tag:B"), "KeySchema": keys("id at/"),
        "ProvisionedThroughput": units(5, 6), "TableClass": "STANDARD",
        "LocalSecondaryIndexes": [index("local", "id tag/")],
        "GlobalSecondaryIndexes": [with(global, json!({"ProvisionedThroughput": units(1, 2)}))],
    }));
    let created = db.ok("CreateTable", request.clone())["TableDescription"].take();
    let id = created["TableId"].as_str().unwrap();
    assert_eq!(id.split('-').map(str::len).collect::<Vec<_>>(), [8, 4, 4, 4, 12]);
    let provisioned = |read, write| with(units(read, write), json!({"NumberOfDecreasesToday": 0}));
    let warm = |read, write| json!({"ReadUnitsPerSecond": read, "WriteUnitsPerSecond": write, "Status": "ACTIVE"});
    let empty = |name: &str| json!({"IndexArn": format!("{ARN}/index/{name}"), "ItemCount": 0, "IndexSizeBytes": 0});
    let global = json!({
        "IndexName": "global", "KeySchema": keys("tag"), "IndexStatus": "ACTIVE",
        "Projection": {"ProjectionType": "INCLUDE", "NonKeyAttributes": ["y", "z"]},
        "ProvisionedThroughput": provisioned(1, 2), "WarmThroughput": warm(1, 2),
    });
    let expected = orders(json!({
        "TableArn": ARN, "TableId": id, "TableStatus": "ACTIVE", "CreationDateTime": NOW as f64,
        "AttributeDefinitions": definitions("at:N id:S tag:B"), "KeySchema": keys("id at/"),
        "ItemCount": 0, "TableSizeBytes": 0, "DeletionProtectionEnabled": false,
        "ProvisionedThroughput": provisioned(5, 6), "WarmThroughput": warm(5, 6),
        "TableClassSummary": {"TableClass": "STANDARD"},
        "LocalSecondaryIndexes": [with(index("local", "id tag/"), empty("local"))],
        "GlobalSecondaryIndexes": [with(global, empty("global"))],
    }));
    assert_eq!(created, expected);
    assert_eq!(db.ok("DescribeTable", json!({"TableName": ARN}))["Table"], expected);
    assert_eq!(
        db.error("CreateTable", request),
        "ResourceInUseException: Table already exists: Orders"
    );
}

#[test]
fn a_wrong_definition_gets_the_error_of_aws_and_creates_nothing() {
    let schema = |defined, key| json!({"AttributeDefinitions": definitions(defined), "KeySchema": keys(key)});
    let global = |defined, index: Value| with(schema(defined, "id"), json!({"GlobalSecondaryIndexes": [index]}));
    let local = |key, indexes: Value| with(schema("id:S a:S", key), json!({"LocalSecondaryIndexes": indexes}));
    let projecting = |projection| global("id:S", with(index("one", "id"), json!({"Projection": projection})));
    let including = |names| projecting(json!({"ProjectionType": "INCLUDE", "NonKeyAttributes": names}));
    let six: Vec<Value> = (0..6).map(|at| index(&format!("by-{at}"), "id a/")).collect();
    let twenty: Vec<String> = (0..20).map(|at| format!("a{at}")).collect();
    let wide = json!({"Projection": {"ProjectionType": "INCLUDE", "NonKeyAttributes": twenty}});
    let wide: Vec<Value> = six.iter().map(|index| with(index.clone(), wide.clone())).collect();
    let provisioned = json!({"BillingMode": "PROVISIONED", "ProvisionedThroughput": units(1, 1)});
    #[rustfmt::skip]
    let cases = [
        (json!({"BillingMode": null}), "must both be specified when BillingMode is PROVISIONED"),
        (json!({"ProvisionedThroughput": units(1, 1)}), "can be specified when BillingMode is PAY_PER_REQUEST"),
        (json!({"BillingMode": null, "ProvisionedThroughput": units(1, 1 << 40)}), "Units is out of bounds"),
        (schema("", "id"), "Invalid KeySchema: Some index key attribute have no definition"),
        (schema("a:S", "id"), "not defined in AttributeDefinitions. Keys: [id], AttributeDefinitions: [a]"),
        (schema("id:S a:S", "id id/"), "the Range Key element in the KeySchema have the same name"),
        (schema("id:S a:S", "a/ id"), "The first KeySchemaElement is not a HASH key type"),
        (schema("id:S a:S", "id a"), "The second KeySchemaElement is not a RANGE key type"),
        (schema("id:S a:S", "id"), "does not exactly match number of attributes defined in AttributeDefinitions"),
        (schema("id:S id:N", "id"), "Attribute Name is duplicated: id"),
        (global("id:S a:S", index("one", "id")), "are not used. AttributeDefinitions: [a, id], keys used: [id]"),
        (global("id:S a:S", index("one", "b")), "Keys: [b], AttributeDefinitions: [id, a]"),
        (global("id:S a:S b:S", index("one", "id a/ b")), "must precede RANGE key attributes in the KeySchema"),
        (global("id:S a:S", index("one", "id a a/")), "contains multiple key attributes with the same name"),
        (global("id:S", index("one", "a b c d e")), "maximum allowed number of HASH key attributes"),
        (global("id:S", index("one", "id a/ b/ c/ d/ e/")), "maximum allowed number of RANGE key attributes"),
        (json!({"GlobalSecondaryIndexes": []}), "List of GlobalSecondaryIndexes is empty"),
        (indexed("Orders", 21), "GlobalSecondaryIndex count exceeds the per-table limit of 20"),
        (with(indexed("Orders", 1), provisioned.clone()), "ProvisionedThroughput is not specified for index: by-0"),
        (local("id", json!([index("one", "id a/")])), "required when specifying a LocalSecondaryIndex"),
        (local("id a/", json!([index("one", "id")])), "does not have a range key for index: one"),
        (local("id a/", json!([index("one", "a id/")])), "index: one. index hash key: a, table hash key: id"),
        (local("id a/", json!([six[0], six[0]])), "Duplicate index name: by-0"),
        (local("id a/", json!(six)), "Number of LocalSecondaryIndexes exceeds per-table limit of 5"),
        (projecting(json!({})), "Unknown ProjectionType: null"),
        (including(json!(null)), "ProjectionType is INCLUDE, but NonKeyAttributes is not specified"),
        (including(json!(["a", "a"])), "Duplicate element in NonKeyAttributes: a"),
        (projecting(json!({"ProjectionType": "ALL", "NonKeyAttributes": ["a"]})), "but NonKeyAttributes is specified"),
        (with(schema("id:S a:S", "id"), json!({"GlobalSecondaryIndexes": wide})), "projected attributes:120"),
        (json!({"OnDemandThroughput": {"MaxWriteRequestUnits": -1}}), "for table is outside of valid range"),
        (json!({"WarmThroughput": {"ReadUnitsPerSecond": 1}}), "#on-demand-capacity-mode-initial"),
        (with(provisioned, json!({"OnDemandThroughput": {"MaxReadRequestUnits": 1}})), "BillingMode is PROVISIONED."),
        (json!({"StreamSpecification": {"StreamEnabled": true}}), "must be specified when StreamEnabled is true"),
        (json!({"GlobalTableSourceArn": ARN}), "add nodes to the cluster for more replicas"),
    ];
    let mut db = Db::default();
    for (members, ending) in cases {
        let error = db.error("CreateTable", with(table("Orders"), members));
        assert!(
            error.starts_with("ValidationException: ") && error.ends_with(ending),
            "{error}"
        );
    }
    assert!(db.bucket.0.records.keys().all(|name| name.starts_with(&[0, 0])));
}

#[test]
fn the_longest_keys_of_eight_attributes_fit_an_index() {
    let mut db = Db::default();
    let members = json!({
        "AttributeDefinitions": definitions("id:S a:B b:B c:B d:B e:B f:B g:B h:B"),
        "GlobalSecondaryIndexes": [index("wide", "a b c d e/ f/ g/ h/")],
    });
    db.ok("CreateTable", with(table("Orders"), members));
    // Zeros take two bytes each in a name.
    let item = |bytes: usize| {
        let zeros = |name: char| (name.to_string(), json!({"B": "AAAA".repeat(bytes / 3)}));
        orders(json!({"Item": with(('a'..='h').map(zeros).collect(), json!({"id": {"S": "1"}}))}))
    };
    db.ok("PutItem", item(256));
    assert!(db.error("PutItem", item(1_024)).starts_with(INVALID));
    assert_eq!(describe(&mut db)["GlobalSecondaryIndexes"][0]["ItemCount"], 1);
}

#[test]
fn a_deleted_table_is_gone_at_once_and_its_name_is_free() {
    let mut db = Db::default();
    db.ok(
        "CreateTable",
        with(table("Orders"), json!({"DeletionProtectionEnabled": true})),
    );
    db.ok("PutItem", orders(json!({"Item": {"id": {"S": "1"}}})));
    assert!(
        db.error("DeleteTable", orders(json!({})))
            .ends_with("Disable deletion protection first.")
    );
    db.ok("UpdateTable", orders(json!({"DeletionProtectionEnabled": false})));
    let deleted = db.ok("DeleteTable", orders(json!({})))["TableDescription"].take();
    assert_eq!(
        (&deleted["TableStatus"], &deleted["ItemCount"]),
        (&json!("DELETING"), &json!(1))
    );
    assert_eq!(deleted.get("KeySchema"), None);
    for operation in ["DescribeTable", "DeleteTable", "DescribeTimeToLive"] {
        let missing = "ResourceNotFoundException: Requested resource not found: Table: Orders not found";
        assert_eq!(db.error(operation, orders(json!({}))), missing);
    }
    db.ok("CreateTable", table("Orders"));
    assert_eq!(db.ok("Scan", orders(json!({})))["Count"], 0);
    assert_ne!(describe(&mut db)["TableId"], deleted["TableId"]);
}

#[test]
fn lists_show_the_visible_tables_in_order() {
    let mut db = Db::default();
    for name in ["b-2", "Orders", "b-1", "a-1", "b-10", "a-10"] {
        db.ok("CreateTable", indexed(name, 1));
    }
    db.ok("PutItem", json!({"TableName": "a-1", "Item": {"id": {"S": "123"}}}));
    let page = db.ok("ListTables", json!({"Limit": 2, "ExclusiveStartTableName": "a-1"}));
    assert_eq!(
        page,
        json!({"TableNames": ["a-10", "b-1"], "LastEvaluatedTableName": "b-1"})
    );
    let names = |text: &str, is_prefix| TableNames {
        text: text.into(),
        is_prefix,
    };
    let visible = [names("b-1", true), names("a-1", false)];
    let caller = Caller {
        visible: Some(&visible),
        ..CALLER
    };
    let (_, page) = db.send("ListTables", &json!({"Limit": 3}), &caller);
    assert_eq!(page, json!({"TableNames": ["a-1", "b-1", "b-10"]}));
    let Ending::Answered(replies) = db.bucket.0.call(&inventory(Some(&visible[1..])).job).ending else {
        panic!("it has no answer");
    };
    let buckets: Value = serde_json::from_slice(&Response::of(&replies).body).unwrap();
    let bucket = |name, mode| json!({"Name": name, "Mode": mode, "Items": 1, "Bytes": 5});
    assert_eq!(
        buckets,
        json!({"Buckets": [bucket("ddb.a-1", "table"), bucket("ddb.a-1/by-0", "index")]})
    );
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn the_bucket_takes_ten_thousand_tables_and_global_indexes() {
    let mut db = Db::default();
    for at in 0..500 {
        db.ok("CreateTable", indexed(&format!("table-{at}"), 19));
    }
    let error = db.error("CreateTable", table("Orders"));
    assert!(
        error.starts_with("LimitExceededException") && error.contains("10000"),
        "{error}"
    );
    let updates = json!([{"Delete": {"IndexName": "by-0"}}]);
    db.ok(
        "UpdateTable",
        json!({"TableName": "table-0", "GlobalSecondaryIndexUpdates": updates}),
    );
    assert_eq!(db.error("CreateTable", indexed("Orders", 1)), error);
    db.ok("CreateTable", table("Orders"));
    assert_eq!(
        db.ok("ListTables", json!({}))["TableNames"].as_array().unwrap().len(),
        100
    );
}

#[test]
fn a_number_is_used_again_only_after_its_records_are_gone() {
    let mut db = Db::default();
    // Creates a table while `next` is the allocator's next number, and returns the number that the table gets.
    let create = |db: &mut Db, name: &str, next: u16| {
        let allocator = json!({"live": 0, "next": next, "salt": 7}).to_string();
        db.bucket
            .0
            .records
            .insert(b"\0\x01N\0\0\0\0\0"[..].into(), allocator.into());
        db.ok("CreateTable", table(name));
        let schema = &db.bucket.0.records[&[b"\0\x01T\0\0\0\0\0", name.as_bytes()].concat()[..]];
        serde_json::from_slice::<Value>(schema).unwrap()["number"].take()
    };
    assert_eq!(create(&mut db, "last", 0xfeff), 0xfeff);
    assert_eq!(create(&mut db, "Orders", 0xff00), 2);
    db.ok("DeleteTable", orders(json!({})));
    assert_eq!(create(&mut db, "next", 0xfeff), 3);
    db.bucket.0.sweep();
    assert_eq!(create(&mut db, "Orders", 0xfeff), 2);
}

#[test]
fn a_table_whose_settings_are_damaged_can_be_deleted_unless_it_is_protected() {
    let mut db = Db::default();
    let request = json!({"TableName": "first"});
    crate::items::create(&mut db, "first", json!({}));
    crate::items::create(&mut db, "second", json!({"DeletionProtectionEnabled": true}));
    for name in [b"\0\x02M\0\0\0\0\0", b"\0\x03M\0\0\0\0\0"] {
        db.bucket.0.records.insert(name[..].into(), "{".into()).unwrap();
    }
    assert_eq!(
        db.ok("DeleteTable", request)["TableDescription"]["TableStatus"],
        "DELETING"
    );
    assert!(
        db.error("DeleteTable", json!({"TableName": "second"}))
            .contains("protected")
    );
}

#[test]
fn a_deletion_that_was_aborted_at_the_settings_does_without_them_next_time() {
    let mut db = Db::default();
    let request = json!({"TableName": "first"});
    crate::items::create(&mut db, "first", json!({}));
    let reads = db.bucket.0.reads;
    assert!(db.ok("DeleteTable", request.clone())["TableDescription"]["TableId"].is_string());
    // The settings and the counts are the last two reads.
    let steps = db.bucket.0.reads - reads - 1;
    crate::items::create(&mut db, "first", json!({}));
    db.bucket.0.abort_after = Some(steps);
    assert!(
        db.error("DeleteTable", request.clone())
            .starts_with("ServiceUnavailable")
    );
    db.bucket.0.abort_after = Some(steps);
    let brief = json!({"TableName": "first", "TableStatus": "DELETING"});
    assert_eq!(db.ok("DeleteTable", request)["TableDescription"], brief);
}
