//! DynamoDB's operations on backups, on top of the cluster's.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use serde_json::{Value, json};
use tempfile::TempDir;

use super::backup::{ask, create_sales, fill, items, sale};
use super::signer::Signer;
use super::{WAIT, call, create_orders, new_table, send, small, verdict};
use crate::backups::{back_up, run};
use crate::harness::{Cluster, Node, Settings, eventually};

const DAY_SECONDS: f64 = 86_400.0;

/// A folder for backups.
pub(super) struct Target(TempDir);

impl Target {
    pub(super) fn new() -> Self {
        Self(tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("a directory"))
    }

    pub(super) fn settings(&self, more: &str) -> String {
        format!("[backup]\nto = {:?}\n{more}", self.0.path())
    }

    fn files(&self, ending: &str) -> Vec<PathBuf> {
        let inside = |folder: &Path| {
            let entries = std::fs::read_dir(folder).into_iter().flatten();
            Vec::from_iter(entries.map(|entry| entry.expect("an entry").path()))
        };
        let mut all = inside(self.0.path());
        for _ in 0..2 {
            all = all.iter().flat_map(|folder| inside(folder)).collect();
        }
        all.retain(|path| path.to_string_lossy().ends_with(ending));
        all
    }
}

fn text(json: &Value) -> String {
    json.as_str().expect("a string").to_owned()
}

fn seconds(json: &Value) -> f64 {
    json.as_f64().expect("a date")
}

fn refusal(node: &Node, operation: &str, request: Value) -> String {
    verdict(&call(node, operation, &request))
}

fn await_idle(node: &Node) {
    eventually("no job runs", 3 * WAIT, || {
        let status = node.json("/v1/backup");
        let state = &status["jobs"][0]["state"];
        *state == "done" || *state == "failed"
    });
}

/// Makes a backup of the table, and gives its ARN.
fn create_backup(node: &Node, table: &str, name: &str) -> String {
    let created = ask(node, "CreateBackup", json!({ "TableName": table, "BackupName": name }));
    await_idle(node);
    text(&created["BackupDetails"]["BackupArn"])
}

/// Restores a table, and gives its description.
fn restore(node: &Node, operation: &str, request: Value) -> Value {
    let named = json!({ "TableName": request["TargetTableName"] });
    ask(node, operation, request);
    await_idle(node);
    ask(node, "DescribeTable", named)["Table"].take()
}

/// The given member of each listed backup, through all pages.
fn listed(node: &Node, mut request: Value, member: &str) -> Vec<String> {
    let mut all = Vec::new();
    loop {
        let page = ask(node, "ListBackups", request.clone());
        let summaries = page["BackupSummaries"].as_array().expect("a list");
        all.extend(summaries.iter().map(|summary| text(&summary[member])));
        if page["LastEvaluatedBackupArn"].is_null() {
            return all;
        }
        request["ExclusiveStartBackupArn"] = page["LastEvaluatedBackupArn"].clone();
    }
}

fn recovery(node: &Node, table: &str) -> Value {
    let mut described = ask(node, "DescribeContinuousBackups", json!({ "TableName": table }));
    described["ContinuousBackupsDescription"]["PointInTimeRecoveryDescription"].take()
}

fn set_recovery(node: &Node, table: &str, is_enabled: bool) {
    let asked = json!({ "PointInTimeRecoveryEnabled": is_enabled });
    let request = json!({ "TableName": table, "PointInTimeRecoverySpecification": asked });
    ask(node, "UpdateContinuousBackups", request);
}

fn put_sale(node: &Node, number: usize) {
    ask(node, "PutItem", json!({ "TableName": "Sales", "Item": sale(number) }));
}

fn count_in(node: &Node, table: &str, index: &str) -> Value {
    let scan = json!({ "TableName": table, "IndexName": index, "Select": "COUNT" });
    call(node, "Scan", &scan).json()["Count"].take()
}

fn delete_sales(node: &Node) {
    let unprotected = json!({ "TableName": "Sales", "DeletionProtectionEnabled": false });
    ask(node, "UpdateTable", unprotected);
    ask(node, "DeleteTable", json!({ "TableName": "Sales" }));
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_backup_outlives_its_table_and_a_restart_and_is_restored_at_any_node() {
    let target = Target::new();
    let mut cluster = Cluster::start(&small(3, &target.settings("keep_days = 30")));
    create_sales(&cluster[0], "Sales");
    create_orders(&cluster[0]);
    fill(&cluster[0], "Sales", 10);
    create_backup(&cluster[0], "Sales", "monday");
    put_sale(&cluster[0], 10);
    let saved = items(&cluster[0], "Sales");
    let source = ask(&cluster[0], "DescribeTable", json!({ "TableName": "Sales" }))["Table"].take();
    let arn = create_backup(&cluster[1], "Sales", "tuesday");
    put_sale(&cluster[0], 11);
    delete_sales(&cluster[0]);
    cluster.stop_all();
    cluster.start_all();
    cluster.await_settled();

    let node = &cluster[2];
    assert_eq!(listed(node, json!({ "Limit": 1 }), "BackupName"), ["monday", "tuesday"]);
    let all = listed(node, json!({ "Limit": 1, "BackupType": "ALL" }), "TableName");
    assert_eq!(all, ["Orders", "Sales", "Orders", "Sales"]);
    let of_orders = json!({ "TableName": "Orders", "BackupType": "ALL" });
    assert_eq!(listed(node, of_orders, "BackupType"), ["SYSTEM", "SYSTEM"]);
    let described = ask(node, "DescribeBackup", json!({ "BackupArn": arn }))["BackupDescription"].take();
    let details = &described["BackupDetails"];
    assert_eq!(details["BackupStatus"], "AVAILABLE");
    let kept = seconds(&details["BackupExpiryDateTime"]) - seconds(&details["BackupCreationDateTime"]);
    assert_eq!((kept / DAY_SECONDS).round() as u64, 30);
    for member in ["TableId", "TableArn", "KeySchema", "ItemCount", "TableSizeBytes"] {
        assert_eq!(described["SourceTableDetails"][member], source[member], "{member}");
    }
    for (bound, name) in [("TimeRangeLowerBound", "tuesday"), ("TimeRangeUpperBound", "monday")] {
        let request = json!({ bound: details["BackupCreationDateTime"] });
        assert_eq!(listed(node, request, "BackupName"), [name]);
    }

    let into = |table: &str| json!({ "BackupArn": arn, "TargetTableName": table });
    let copy = restore(node, "RestoreTableFromBackup", into("Sales"));
    assert!(items(node, "Sales") == saved);
    assert_eq!(count_in(node, "Sales", "by-day"), 11);
    assert_eq!(count_in(node, "Sales", "by-sum"), 11);
    assert_eq!(copy["RestoreSummary"]["SourceBackupArn"], arn);
    assert_eq!(copy["ProvisionedThroughput"], source["ProvisionedThroughput"]);
    assert_eq!(copy["DeletionProtectionEnabled"], false);
    assert_ne!(copy["TableId"], source["TableId"]);
    let ttl = ask(node, "DescribeTimeToLive", json!({ "TableName": "Sales" }));
    assert_eq!(ttl["TimeToLiveDescription"]["TimeToLiveStatus"], "DISABLED");
    let tags = ask(node, "ListTagsOfResource", json!({ "ResourceArn": copy["TableArn"] }));
    assert_eq!(tags["Tags"], json!([]));
    assert_eq!(
        refusal(node, "RestoreTableFromBackup", into("Orders")),
        "400 TableAlreadyExistsException"
    );

    let mut bare = into("Bare");
    bare["BillingModeOverride"] = "PAY_PER_REQUEST".into();
    bare["LocalSecondaryIndexOverride"] = json!([]);
    bare["GlobalSecondaryIndexOverride"] = source["LocalSecondaryIndexes"].clone();
    let refused = refusal(node, "RestoreTableFromBackup", bare.clone());
    assert_eq!(refused, "400 ValidationException");
    bare["GlobalSecondaryIndexOverride"] = json!([]);
    let bare = restore(node, "RestoreTableFromBackup", bare);
    assert!(bare["LocalSecondaryIndexes"].is_null() && bare["GlobalSecondaryIndexes"].is_null());
    assert_eq!(bare["BillingModeSummary"]["BillingMode"], "PAY_PER_REQUEST");
    assert!(items(node, "Bare") == saved);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn every_moment_that_is_reported_can_be_restored_also_after_the_table_is_deleted() {
    let target = Target::new();
    let cluster = Cluster::start(&small(1, &target.settings("keep_days = 7")));
    let node = &cluster[0];
    let operation = "RestoreTableToPointInTime";
    let at = |table: &str, moment: &Value| {
        let mut request = json!({ "SourceTableName": "Sales", "TargetTableName": table, "RestoreDateTime": moment });
        request["UseLatestRestorableTime"] = moment.is_null().into();
        request
    };
    create_sales(node, "Sales");
    fill(node, "Sales", 2);
    assert_eq!(
        recovery(node, "Sales"),
        json!({ "PointInTimeRecoveryStatus": "DISABLED" })
    );
    assert_eq!(
        refusal(node, operation, at("Copy", &Value::Null)),
        "400 PointInTimeRecoveryUnavailableException"
    );
    set_recovery(node, "Sales", true);
    await_idle(node);
    let window = recovery(node, "Sales");
    assert!(window["RecoveryPeriodInDays"].is_null(), "there is no schedule");
    let earliest = &window["EarliestRestorableDateTime"];
    // Each write is dated after the moment before it.
    let put_later = |number| {
        let moment = recovery(node, "Sales")["LatestRestorableDateTime"].take();
        std::thread::sleep(Duration::from_millis(5));
        put_sale(node, number);
        moment
    };
    put_later(2);
    let with_three = put_later(3);
    back_up(&cluster);
    let index = json!({
        "IndexName": "by-n",
        "KeySchema": [{ "AttributeName": "n", "KeyType": "HASH" }],
        "Projection": { "ProjectionType": "KEYS_ONLY" },
        "ProvisionedThroughput": { "ReadCapacityUnits": 1, "WriteCapacityUnits": 1 },
    });
    let update = json!({
        "TableName": "Sales",
        "AttributeDefinitions": [{ "AttributeName": "n", "AttributeType": "N" }],
        "GlobalSecondaryIndexUpdates": [{ "Create": index }],
    });
    ask(node, "UpdateTable", update);
    put_later(4);
    for (table, moment, count) in [
        ("First", earliest, 2),
        ("Then", &with_three, 3),
        ("Last", &Value::Null, 5),
    ] {
        restore(node, operation, at(table, moment));
        assert_eq!(items(node, table).len(), count, "{table}");
        eventually("the later index is filled", WAIT, || {
            count_in(node, table, "by-n") == count
        });
        assert_eq!(recovery(node, table)["PointInTimeRecoveryStatus"], "DISABLED");
    }
    for days in [-1.0, 1.0] {
        let moment = json!(seconds(earliest) + days * DAY_SECONDS);
        let refused = refusal(node, operation, at("Copy", &moment));
        assert_eq!(refused, "400 InvalidRestoreTimeException");
    }

    // The table's setting is no concern of `torc restore`, whose copy has no past under its own name.
    run(&cluster, "restore latest --bucket ddb.Sales --as ddb.Other --yes");
    assert!(seconds(&recovery(node, "Other")["EarliestRestorableDateTime"]) > seconds(&with_three));
    let with_five = put_later(5);
    set_recovery(node, "Sales", false);
    delete_sales(node);
    let refused = refusal(node, operation, at("Sales", &Value::Null));
    assert_eq!(refused, "400 TableNotFoundException");
    restore(node, operation, at("Sales", &with_five));
    assert_eq!(items(node, "Sales").len(), 5);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn once_the_feed_has_lapsed_the_latest_moment_is_that_of_the_last_backup() {
    let target = Target::new();
    let cluster = Cluster::start(&Settings {
        top: "partitions = 16\nfeed_seconds = 15",
        ..small(1, &target.settings(""))
    });
    let node = &cluster[0];
    create_sales(node, "Sales");
    set_recovery(node, "Sales", true);
    await_idle(node);
    put_sale(node, 0);
    back_up(&cluster);
    let mut latest = Value::Null;
    eventually("the latest moment stands still", 3 * WAIT, || {
        put_sale(node, 1);
        std::thread::sleep(Duration::from_millis(200));
        let before = latest.take();
        latest = recovery(node, "Sales")["LatestRestorableDateTime"].take();
        latest == before
    });
    let operation = "RestoreTableToPointInTime";
    let mut request = json!({ "SourceTableName": "Sales", "TargetTableName": "Copy", "UseLatestRestorableTime": true });
    restore(node, operation, request.clone());
    assert_eq!(items(node, "Copy"), [sale(0)]);
    request["TargetTableName"] = "Later".into();
    request["UseLatestRestorableTime"] = false.into();
    request["RestoreDateTime"] = json!(SystemTime::UNIX_EPOCH.elapsed().expect("after 1970").as_secs() - 1);
    assert_eq!(refusal(node, operation, request), "400 InvalidRestoreTimeException");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_backup_that_runs_keeps_its_table_and_one_that_has_failed_is_not_shown() {
    let target = Target::new();
    let cluster = Cluster::start(&small(1, &target.settings("bytes_per_second = 1024")));
    let node = &cluster[0];
    create_sales(node, "Sales");
    fill(node, "Sales", 200);
    let request = json!({ "TableName": "Sales", "BackupName": "slow" });
    let created = ask(node, "CreateBackup", request)["BackupDetails"].take();
    assert_eq!(created["BackupStatus"], "CREATING");
    assert!(created["BackupExpiryDateTime"].is_null(), "backups are kept for ever");
    assert_eq!(listed(node, json!({}), "BackupStatus"), ["CREATING"]);
    let named = json!({ "BackupArn": created["BackupArn"], "TargetTableName": "Copy" });
    let refused = refusal(node, "RestoreTableFromBackup", named.clone());
    assert_eq!(refused, "400 BackupInUseException");
    let refused = refusal(node, "DeleteTable", json!({ "TableName": "Sales" }));
    assert_eq!(refused, "400 ResourceInUseException");
    run(&cluster, "backup cancel");
    // The operator's next job must find the cluster idle.
    let again = refusal(
        node,
        "CreateBackup",
        json!({ "TableName": "Sales", "BackupName": "again" }),
    );
    assert_eq!(again, "400 LimitExceededException");
    assert_eq!(refusal(node, "DescribeBackup", named), "400 BackupNotFoundException");
    assert!(listed(node, json!({ "BackupType": "ALL" }), "BackupArn").is_empty());
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_backup_is_available_only_while_it_is_verified_and_has_its_files() {
    let target = Target::new();
    let cluster = Cluster::start(&small(1, &target.settings("")));
    let node = &cluster[0];
    create_orders(node);
    let named = json!({ "BackupArn": create_backup(node, "Orders", "first") });
    for ending in [".verified", ".data"] {
        assert_eq!(refusal(node, "DescribeBackup", named.clone()), "200");
        let files = target.files(ending);
        for path in &files {
            std::fs::rename(path, path.with_extension("aside")).expect("moved");
        }
        let refused = refusal(node, "DescribeBackup", named.clone());
        assert_eq!(refused, "400 BackupNotFoundException");
        assert!(listed(node, json!({}), "BackupArn").is_empty());
        for path in &files {
            std::fs::rename(path.with_extension("aside"), path).expect("moved");
        }
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_backup_by_the_api_deletes_nothing_and_builds_on_one_of_the_previous_release() {
    let target = Target::new();
    let cluster = Cluster::start(&small(1, &target.settings("keep_days = 1")));
    let node = &cluster[0];
    create_sales(node, "Sales");
    for _ in 0..3 {
        run(&cluster, "backup now --full");
    }
    fill(node, "Sales", 3);
    back_up(&cluster);
    for path in target.files(".manifest") {
        let file = std::fs::read(&path).expect("readable");
        let (envelope, packed) = file.split_at(b"TORCBAK".len() + 2);
        let json = String::from_utf8(zstd::decode_all(packed).expect("not encrypted")).expect("JSON");
        let without = json.replace("\"definitions\"", "\"unknown\"");
        let packed = zstd::encode_all(without.as_bytes(), 1).expect("in memory");
        std::fs::write(path, [envelope, &packed].concat()).expect("writable");
    }
    assert!(listed(node, json!({ "BackupType": "ALL" }), "BackupArn").is_empty());
    let files = target.files("");
    let long_ago = SystemTime::now() - Duration::from_hours(72);
    for path in &files {
        File::open(path).expect("a file").set_modified(long_ago).expect("dated");
    }
    let named = json!({ "BackupArn": create_backup(node, "Sales", "next") });
    let described = ask(node, "DescribeBackup", named);
    assert_eq!(described["BackupDescription"]["SourceTableDetails"]["ItemCount"], 3);
    assert!(files.iter().all(|path| path.exists()));
    back_up(&cluster);
    assert!(!files.iter().all(|path| path.exists()), "the oldest backup had expired");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_retry_gets_the_backup_or_the_table_of_its_first_attempt() {
    let target = Target::new();
    let cluster = Cluster::start(&small(1, &target.settings("")));
    let node = &cluster[0];
    create_orders(node);
    let twice = |operation: &str, request: Value| {
        ["attempt=1", "attempt=2"].map(|count| {
            let headers = [
                ("amz-sdk-invocation-id", "one-and-the-same"),
                ("amz-sdk-request", count),
            ];
            let answer = send(node, operation, &headers, request.to_string().as_bytes());
            await_idle(node);
            answer.expect(200).json()
        })
    };
    let [first, second] = twice("CreateBackup", json!({ "TableName": "Orders", "BackupName": "once" }));
    let arn = &first["BackupDetails"]["BackupArn"];
    assert_eq!(*arn, second["BackupDetails"]["BackupArn"]);
    let request = json!({ "BackupArn": arn, "TargetTableName": "Copy" });
    let [first, second] = twice("RestoreTableFromBackup", request);
    assert_eq!(
        first["TableDescription"]["TableId"],
        second["TableDescription"]["TableId"]
    );
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_user_sees_and_restores_only_the_backups_of_his_tables() {
    let target = Target::new();
    let cluster = Cluster::secured(&small(1, &target.settings("")));
    let node = &cluster[0];
    create_orders(node);
    ask(node, "CreateTable", new_table("Secret"));
    let arn = create_backup(node, "Secret", "hidden");
    let shop = Signer::of_user(&cluster, "shop", &["read:ddb.Orders", "admin:ddb.Copy*"]);
    let all = shop.call(node, "ListBackups", &json!({ "BackupType": "ALL" }));
    let all = all.expect(200).json();
    assert!(!all.to_string().contains("Secret") && !all.to_string().contains("hidden"));
    let into = |arn: &Value, table: &str| json!({ "BackupArn": arn, "TargetTableName": table });
    let of_secret = into(&json!(arn), "Copy");
    for operation in ["DescribeBackup", "RestoreTableFromBackup"] {
        assert_eq!(
            verdict(&shop.call(node, operation, &of_secret)),
            "400 AccessDeniedException"
        );
    }
    let own = into(&all["BackupSummaries"][0]["BackupArn"], "Copy");
    shop.call(node, "RestoreTableFromBackup", &own).expect(200);
    await_idle(node);
    restore(node, "RestoreTableFromBackup", into(&json!(arn), "Copy2"));
    for (table, shows_source) in [("Copy", true), ("Copy2", false)] {
        let described = shop.call(node, "DescribeTable", &json!({ "TableName": table }));
        assert_eq!(described.expect(200).text().contains("SourceTableArn"), shows_source);
    }
}
