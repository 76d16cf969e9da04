//! UpdateTable, tags, and what is only stored and shown.

use serde_json::{Value, json};
use torc_dynamodb::Caller;

use crate::harness::{CALLER, Db};
use crate::tables::{ARN, INVALID, NOW, definitions, describe, index, orders, table, units, with};

const LENIENT: Caller<'static> = Caller {
    is_lenient: true,
    ..CALLER
};

/// A database with one table, which has the global index `by-a`.
fn with_table() -> Db {
    let mut db = Db::default();
    let members =
        json!({"AttributeDefinitions": definitions("id:S a:N"), "GlobalSecondaryIndexes": [index("by-a", "a")]});
    db.ok("CreateTable", with(table("Orders"), members));
    db
}

fn index_updates(updates: Value) -> Value {
    orders(json!({"GlobalSecondaryIndexUpdates": updates}))
}

#[test]
fn a_table_changes_its_billing_mode_with_all_its_indexes() {
    let mut db = with_table();
    db.ok(
        "UpdateTable",
        orders(json!({"OnDemandThroughput": {"MaxReadRequestUnits": 9}})),
    );
    assert_eq!(
        describe(&mut db)["OnDemandThroughput"],
        json!({"MaxReadRequestUnits": 9})
    );
    let provisioned = orders(json!({"BillingMode": "PROVISIONED", "ProvisionedThroughput": units(20_000, 5)}));
    let error = db.error("UpdateTable", provisioned.clone());
    assert_eq!(
        error,
        format!("{INVALID}ProvisionedThroughput must be specified for index: by-a")
    );
    let of_index = index_updates(json!([{"Update": {"IndexName": "by-a", "ProvisionedThroughput": units(3, 4)}}]));
    let answer = db.ok("UpdateTable", with(provisioned.clone(), of_index));
    assert_eq!(answer["TableDescription"]["TableStatus"], "UPDATING");
    let shown = describe(&mut db);
    assert_eq!(shown["TableStatus"], "ACTIVE");
    assert_eq!(shown["BillingModeSummary"]["BillingMode"], "PROVISIONED");
    assert_eq!(
        shown["GlobalSecondaryIndexes"][0]["ProvisionedThroughput"]["WriteCapacityUnits"],
        4
    );
    assert_eq!(shown.get("OnDemandThroughput"), None);
    assert!(
        db.error("UpdateTable", provisioned)
            .contains("for the table will not change")
    );

    db.ok("UpdateTable", orders(json!({"ProvisionedThroughput": units(1, 5)})));
    let decreased = json!({"NumberOfDecreasesToday": 1, "LastDecreaseDateTime": NOW as f64});
    assert_eq!(describe(&mut db)["ProvisionedThroughput"], with(units(1, 5), decreased));
    db.bucket.0.pass(86_400_000);
    assert_eq!(describe(&mut db)["ProvisionedThroughput"]["NumberOfDecreasesToday"], 0);

    db.ok("UpdateTable", orders(json!({"BillingMode": "PAY_PER_REQUEST"})));
    let shown = describe(&mut db);
    assert_eq!(
        shown["GlobalSecondaryIndexes"][0]["ProvisionedThroughput"]["ReadCapacityUnits"],
        0
    );
    assert_eq!(shown["WarmThroughput"]["ReadUnitsPerSecond"], 20_000);
}

#[test]
fn a_wrong_update_gets_the_error_of_aws_and_changes_nothing() {
    let create = |defined, index: Value| {
        with(
            index_updates(json!([{"Create": index}])),
            json!({"AttributeDefinitions": definitions(defined)}),
        )
    };
    let delete = |name| json!({"Delete": {"IndexName": name}});
    let provisioned = json!({"ProvisionedThroughput": units(1, 1)});
    let update = json!({"Update": with(json!({"IndexName": "by-a"}), provisioned.clone())});
    #[rustfmt::skip]
    let cases = [
        (json!({}), "WarmThroughput or TableClass is required"),
        (json!({"BillingMode": "PROVISIONED"}), "must be specified when BillingMode is PROVISIONED"),
        (provisioned.clone(), "can be specified when BillingMode is PAY_PER_REQUEST"),
        (json!({"TableClass": "STANDARD", "DeletionProtectionEnabled": true}), "the only operation in the request"),
        (json!({"WarmThroughput": {"WriteUnitsPerSecond": 3_999}}), "decreasing WarmThroughput is not supported"),
        (json!({"StreamSpecification": {"StreamEnabled": false}}), "no stream to disable: TableName: Orders"),
        (json!({"SSESpecification": {"Enabled": false}}), "Table is already encrypted by default"),
        (json!({"ReplicaUpdates": [{"Create": {"RegionName": "x"}}]}), "for more replicas"),
        (json!({"VectorIndexUpdates": [{}]}), "with another engine"),
        (index_updates(json!([{}])), "GlobalSecondaryIndexUpdate.Delete must not be null"),
        (index_updates(json!([update])), "can be to OnDemandThroughput, WarmThroughput"),
        (index_updates(json!([update, delete("by-a")])), "is allowed simultaneously. Index: by-a"),
        (index_updates(json!([delete("by-a"), delete("by-b")])), "deleted simultaneously per table"),
        (index_updates(json!([delete("by-b")])), "Requested resource not found: Index by-b for table Orders"),
        (with(index_updates(json!([delete("by-a")])), provisioned.clone()), "while updating table IOPS"),
        (create("", index("by-b", "b")), "AttributeDefinitions is not specified for index: by-b"),
        (create("b:S", index("by-a", "b")), "Attempting to create an index which already exists"),
        (create("a:S", index("by-b", "a")), "the same type as previously defined."),
        (create("b:S", with(index("by-b", "b"), provisioned)), "for index: by-b when BillingMode is PAY_PER_REQUEST"),
    ];
    let mut db = with_table();
    let before = describe(&mut db);
    for (members, ending) in cases {
        let error = db.error("UpdateTable", orders(members));
        assert!(error.ends_with(ending), "{error}");
    }
    assert_eq!(describe(&mut db), before);
}

#[test]
fn an_index_on_an_empty_table_is_active_at_once_and_takes_its_definitions_with_it() {
    let mut db = with_table();
    let create = index_updates(json!([{"Create": index("by-b", "b")}]));
    let answer = db.ok(
        "UpdateTable",
        with(create, json!({"AttributeDefinitions": definitions("b:B c:S")})),
    );
    assert_eq!(
        answer["TableDescription"]["GlobalSecondaryIndexes"][1]["IndexStatus"],
        "CREATING"
    );
    assert_eq!(describe(&mut db)["GlobalSecondaryIndexes"][1]["IndexStatus"], "ACTIVE");
    let answer = db.ok("UpdateTable", index_updates(json!([{"Delete": {"IndexName": "by-a"}}])));
    assert_eq!(
        answer["TableDescription"]["GlobalSecondaryIndexes"][0]["IndexStatus"],
        "DELETING"
    );
    assert_eq!(describe(&mut db)["AttributeDefinitions"], definitions("b:B id:S"));
}

#[test]
fn tags_change_all_or_not_at_all() {
    let tag = |key: &str, value: &str| json!({"Key": key, "Value": value});
    let tags = |tags: Value| json!({"ResourceArn": ARN, "Tags": tags});
    let mut db = Db::default();
    db.ok(
        "CreateTable",
        with(table("Orders"), json!({"Tags": [tag("a", "1"), tag("b", "")]})),
    );
    assert_eq!(
        db.ok("TagResource", tags(json!([tag("c", "3"), tag("a", "é 2")]))),
        Value::Null
    );
    db.ok(
        "UntagResource",
        json!({"ResourceArn": ARN, "TagKeys": ["b", "unknown"]}),
    );
    let many = |count: usize, value: &str| tags((0..count).map(|at| tag(&at.to_string(), value)).collect());
    for (request, part) in [
        (many(49, ""), "Number of Tags exceed"),
        (many(45, &"v".repeat(256)), "above max size limit of 10240 bytes"),
        (tags(json!([tag("d", ""), tag("d", "")])), "Duplicate Tag Key found d"),
        (
            tags(json!([tag("d", ""), tag("aws:e", "")])),
            "cannot be prefixed with aws:",
        ),
        (tags(json!([tag("d", "*")])), "The Tag Value provided is invalid"),
        (tags(json!([])), "Atleast one Tag"),
        (
            with(many(1, ""), json!({"ResourceArn": "Orders"})),
            "ARNs must start with",
        ),
        (
            with(many(1, ""), json!({"ResourceArn": format!("{ARN}/index/one")})),
            "only table or stream",
        ),
        (
            with(many(1, ""), json!({"ResourceArn": format!("{ARN}2")})),
            "ResourceNotFoundException",
        ),
    ] {
        let error = db.error("TagResource", request);
        assert!(error.contains(part), "{error}");
    }
    let listed = db.ok("ListTagsOfResource", json!({"ResourceArn": ARN}));
    assert_eq!(listed, json!({"Tags": [tag("a", "é 2"), tag("c", "3")]}));
}

#[test]
fn false_promises_are_refused_and_stored_only_for_a_lenient_caller() {
    let mut db = with_table();
    let resource = json!({"ResourceArn": ARN});
    let policy = r#"{"Statement": []}"#;
    let recovery = |db: &mut Db| {
        let (_, mut backups) = db.send("DescribeContinuousBackups", &orders(json!({})), &LENIENT);
        backups["ContinuousBackupsDescription"]["PointInTimeRecoveryDescription"]["PointInTimeRecoveryStatus"].take()
    };
    assert_eq!(recovery(&mut db), "DISABLED");
    assert!(
        db.error("GetResourcePolicy", resource.clone())
            .starts_with("PolicyNotFoundException")
    );
    let recovering = json!({"PointInTimeRecoverySpecification": {"PointInTimeRecoveryEnabled": true}});
    for (operation, request, kind) in [
        (
            "UpdateTable",
            orders(json!({"SSESpecification": {"Enabled": true}})),
            "Validation",
        ),
        ("UpdateContinuousBackups", orders(recovering), "Validation"),
        (
            "CreateTable",
            with(table("other"), json!({"ResourcePolicy": policy})),
            "Validation",
        ),
        ("DeleteResourcePolicy", resource.clone(), "UnknownOperation"),
        (
            "PutResourcePolicy",
            json!({"ResourceArn": ARN, "Policy": policy}),
            "UnknownOperation",
        ),
    ] {
        let error = db.error(operation, request.clone());
        assert!(error.starts_with(kind) && error.contains("dynamodb.lenient"), "{error}");
        assert_eq!(db.send(operation, &request, &LENIENT).0, 200);
    }
    assert_eq!(recovery(&mut db), "ENABLED");
    assert_eq!(describe(&mut db)["SSEDescription"]["Status"], "ENABLED");
    let stored = db.ok("GetResourcePolicy", resource.clone());
    assert_eq!(stored["Policy"], policy);
    let expecting = |revision: &Value| json!({"ResourceArn": ARN, "ExpectedRevisionId": revision});
    assert_eq!(
        db.send("DeleteResourcePolicy", &expecting(&json!("1")), &LENIENT).0,
        400
    );
    assert_eq!(
        db.send("DeleteResourcePolicy", &expecting(&stored["RevisionId"]), &LENIENT)
            .0,
        200
    );
    assert!(
        db.error("GetResourcePolicy", resource)
            .starts_with("PolicyNotFoundException")
    );
}

#[test]
fn what_tools_ask_about_is_disabled_or_empty() {
    let mut db = with_table();
    let endpoints = json!({"Endpoints": [{"Address": CALLER.host, "CachePeriodInMinutes": 1_440}]});
    assert_eq!(db.ok("DescribeEndpoints", json!({})), endpoints);
    assert_eq!(db.ok("DescribeLimits", json!({}))["TableMaxReadCapacityUnits"], 40_000);
    let insights = db.ok("DescribeContributorInsights", orders(json!({"IndexName": "by-a"})));
    assert_eq!(
        insights,
        orders(json!({"IndexName": "by-a", "ContributorInsightsStatus": "DISABLED"}))
    );
    let kinesis = db.ok("DescribeKinesisStreamingDestination", orders(json!({})));
    assert_eq!(kinesis, orders(json!({"KinesisDataStreamDestinations": []})));
    for listed in [
        "Backups",
        "BulkOperations",
        "ContributorInsights",
        "Exports",
        "GlobalTables",
        "Imports",
    ] {
        let lists = db.ok(&format!("List{listed}"), json!({}));
        assert!(lists.as_object().unwrap().values().eq([&json!([])]), "{lists}");
    }
}
