//! The operations on backups, as far as they need no cluster.

use serde_json::{Value, json};
use torc_dynamodb::{Caller, ContinuousBackups, Response, SavedTables, Window};

use crate::harness::{CALLER, Db};
use crate::tables::{ARN, orders, table, with};

fn enabling() -> Value {
    orders(json!({"PointInTimeRecoverySpecification": {"PointInTimeRecoveryEnabled": true}}))
}

#[test]
fn a_lenient_node_without_backups_shows_the_setting_and_promises_nothing() {
    let mut db = Db::default();
    db.ok("CreateTable", table("Orders"));
    let lenient = Caller {
        is_lenient: true,
        ..CALLER
    };
    let description = |status: &str| {
        json!({"ContinuousBackupsDescription": {
            "ContinuousBackupsStatus": "DISABLED",
            "PointInTimeRecoveryDescription": {"PointInTimeRecoveryStatus": status},
        }})
    };
    for operation in ["UpdateContinuousBackups", "DescribeContinuousBackups"] {
        assert_eq!(db.send(operation, &enabling(), &lenient), (200, description("ENABLED")));
    }
    assert_eq!(db.ok("DescribeContinuousBackups", enabling()), description("DISABLED"));
}

#[test]
fn the_window_of_a_table_lies_within_its_period_and_begins_on_a_whole_second() {
    let stored = json!({"ContinuousBackupsDescription": {"PointInTimeRecoveryDescription": {
        "RecoveryPeriodInDays": 2, "EarliestRestorableDateTime": 10.5,
    }}});
    let request = ContinuousBackups::of("DescribeContinuousBackups", stored.to_string().as_bytes(), false).unwrap();
    let earliest = |earliest_ms, latest_ms, is_open| {
        let window = Window {
            earliest_ms,
            latest_ms,
            is_open,
        };
        request.narrow(window).map(|window| window.earliest_ms)
    };
    assert_eq!(earliest(0, 20_000, false), Some(11_000));
    assert_eq!(earliest(15_001, 20_000, false), Some(16_000));
    assert_eq!(earliest(0, 3 * 86_400_000, true), Some(86_400_000));
    assert_eq!(earliest(0, 10_600, true), Some(11_000));
    assert_eq!(earliest(0, 10_600, false), None);
    let days = |keep_days, is_open: Option<bool>| {
        let window = is_open.map(|is_open| Window {
            earliest_ms: 11_000,
            latest_ms: 20_000,
            is_open,
        });
        let response = Response::from(Ok(request.describe(keep_days, window)));
        let body: Value = serde_json::from_slice(&response.body).unwrap();
        body["ContinuousBackupsDescription"]["PointInTimeRecoveryDescription"]["RecoveryPeriodInDays"].as_u64()
    };
    assert_eq!(
        [0, 1, 30].map(|keep_days| days(keep_days, Some(true))),
        [2, 1, 2].map(Some)
    );
    assert_eq!([days(30, Some(false)), days(30, None)], [None, None]);
}

#[test]
fn requests_about_backups_are_checked() {
    let mut db = Db::default();
    let backup = format!("{ARN}/backup/20261224T093000Z-7");
    let foreign = backup.replace("000000000000", "123456789012");
    let to = |members| with(json!({"TargetTableName": "Copy"}), members);
    let latest = |members| with(to(json!({"UseLatestRestorableTime": true})), members);
    let from_backup = "RestoreTableFromBackup";
    let to_time = "RestoreTableToPointInTime";
    for (operation, request, error) in [
        ("CreateBackup", orders(json!({"BackupName": "a b"})), "Validation"),
        (
            "CreateBackup",
            orders(json!({"BackupName": "abc"})),
            "ContinuousBackupsUnavailable",
        ),
        ("DescribeBackup", json!({"BackupArn": ARN}), "Validation"),
        ("DescribeBackup", json!({"BackupArn": foreign}), "AccessDenied"),
        ("DescribeBackup", json!({"BackupArn": backup}), "BackupNotFound"),
        ("ListBackups", json!({"ExclusiveStartBackupArn": ARN}), "Validation"),
        (from_backup, json!({"BackupArn": backup}), "Validation"),
        (from_backup, to(json!({"BackupArn": backup})), "BackupNotFound"),
        (
            from_backup,
            to(json!({"BackupArn": backup, "VectorIndexOverride": [{}]})),
            "Validation",
        ),
        (to_time, latest(json!({})), "Validation"),
        (to_time, to(json!({"SourceTableArn": ARN})), "Validation"),
        (
            to_time,
            latest(json!({"SourceTableArn": ARN, "RestoreDateTime": 1})),
            "Validation",
        ),
        (
            to_time,
            latest(json!({"SourceTableArn": ARN})),
            "PointInTimeRecoveryUnavailable",
        ),
    ] {
        let told = db.error(operation, request.clone());
        assert!(told.starts_with(error), "{request}: {told}");
    }
}

/// Manifests hold this JSON.
#[test]
fn saved_tables_keep_their_form_and_forget_what_is_deleted() {
    let throughput = json!({
        "provisioned": null, "maximum": [null, null], "warm": [12000, 4000], "increased_ms": null,
        "decreased_ms": null, "decreases": 0,
    });
    let settings = json!({
        "region": "eu-west-1", "id": "i", "created_ms": 1, "billing": "OnDemand", "on_demand_since_ms": 1,
        "throughput": throughput, "index_throughputs": {}, "class": null, "class_changed_ms": null, "tags": [],
        "encryption_key": null, "recovery": {"since_ms": 2, "days": 35}, "policy": null,
        "restored": {"table_arn": "t", "backup_arn": "b", "at_ms": 3},
    });
    let schema = json!({
        "name": "Orders", "number": 2, "salt": 7, "keys": {"partition": [{"name": "id", "scalar": "S"}], "sort": []},
        "indexes": [], "ttl": null, "former_ttls": [], "is_protected": false,
    });
    let records: [(&[u8], Vec<u8>); 4] = [
        (b"\0\x01T\0\0\0\0\0Orders", schema.to_string().into_bytes()),
        (b"\0\x02M\0\0\0\0\0", settings.to_string().into_bytes()),
        (b"\0\x02C\0\0\0\0\0", vec![1, 0, 3, 30]),
        (b"\0\x02C\0\x04\0\0\0", vec![1, 0, 4, 40]),
    ];
    let mut tables = SavedTables::default();
    for (name, record) in &records {
        tables.on_write(name, Some(record));
    }
    let counts = json!({"2": {"0": {"items": 3, "bytes": 30}, "1": {"items": 4, "bytes": 40}}});
    let stored = json!({"schemas": {"Orders": schema}, "settings": {"2": settings}, "counts": counts});
    assert_eq!(json!(tables), stored);
    assert_eq!(
        serde_json::from_str::<SavedTables>(&stored.to_string()).unwrap(),
        tables
    );
    let sum = json!({"items": 7, "bytes": 70});
    assert_eq!(
        json!(tables.table("Orders")),
        json!({"schema": schema, "settings": settings, "count": sum})
    );
    for (name, _) in &records {
        tables.on_write(name, None);
    }
    assert_eq!(tables, SavedTables::default());
}
