//! The sweep: expiry, backfills and drops, and what must not hold them up.

use std::collections::BTreeSet;

use bytes::Bytes;
use serde_json::{Value, json};
use torc_txn::Split;
use torc_txn::slots::{SLOTS, SlotRange};

use crate::harness::Db;
use crate::tables::{NOW, definitions, describe, index, orders, table, with};

pub const EXPIRIES: &[u8] = b"\0\x01D";

pub fn ttl(table: &str, attribute: &str, is_enabled: bool) -> Value {
    json!({"TableName": table, "TimeToLiveSpecification": {"AttributeName": attribute, "Enabled": is_enabled}})
}

pub fn names_under(db: &Db, prefix: &[u8]) -> Vec<Bytes> {
    let names = db.bucket.0.records.keys();
    names.filter(|name| name.starts_with(prefix)).cloned().collect()
}

/// The names of all records but the database's own and the allocator of table numbers.
pub fn remaining_records(db: &Db) -> Vec<Bytes> {
    let mut names = names_under(db, b"");
    names.retain(|name| !name.starts_with(b"\0\0") && !name.starts_with(b"\0\x01N"));
    names
}

pub fn wait(db: &mut Db, ms: u64) {
    db.bucket.0.pass(ms);
    db.bucket.0.sweep();
}

fn put(db: &mut Db, table: &str, id: impl ToString, members: Value) {
    let item = with(json!({"id": {"S": id.to_string()}}), members);
    db.ok("PutItem", json!({"TableName": table, "Item": item}));
}

fn until(second: impl ToString) -> Value {
    json!({"until": {"N": second.to_string()}})
}

/// Creates a table whose items have a date, but does not enable TTL.
pub fn fill(db: &mut Db, name: &str, items: usize, second: u64) {
    db.ok("CreateTable", table(name));
    (0..items).for_each(|id| put(db, name, id, until(second)));
}

fn count(db: &mut Db, table: &str) -> Value {
    db.ok("Scan", json!({"TableName": table, "Select": "COUNT"}))["Count"].take()
}

pub fn add_index(db: &mut Db) {
    let updates = json!([{"Create": index("by-date", "until")}]);
    let members = json!({"AttributeDefinitions": definitions("until:N"), "GlobalSecondaryIndexUpdates": updates});
    db.ok("UpdateTable", orders(members));
}

pub fn shown_index(db: &mut Db) -> (String, u64) {
    let index = &describe(db)["GlobalSecondaryIndexes"][0];
    (
        index["IndexStatus"].as_str().unwrap().into(),
        index["ItemCount"].as_u64().unwrap(),
    )
}

/// Damages a record by emptying it, which is how the sweep sees damage. Returns its name and its old value.
pub fn damage(db: &mut Db, prefix: &[u8], position: usize) -> (Bytes, Bytes) {
    let name = names_under(db, prefix).remove(position);
    let record = db.bucket.0.records.insert(name.clone(), Bytes::new());
    (name, record.unwrap())
}

/// The names of the sweep's tasks that fail.
pub fn failing(db: &Db) -> Vec<&'static str> {
    let failures = db.bucket.0.database().sweep_failures();
    failures.iter().map(|failure| failure.task).collect()
}

#[test]
fn an_item_is_deleted_in_the_second_of_its_date_and_not_before() {
    let mut db = Db::default();
    fill(&mut db, "Orders", 1, NOW + 10);
    assert_eq!(
        db.error("UpdateTimeToLive", ttl("Orders", "until", false)),
        "ValidationException: TimeToLive is already disabled"
    );
    db.ok("UpdateTimeToLive", ttl("Orders", "until", true));
    assert!(
        db.error("UpdateTimeToLive", ttl("Orders", "until", true))
            .ends_with("already enabled")
    );
    assert!(
        db.error("UpdateTimeToLive", ttl("Orders", "other", true))
            .ends_with("current AttributeName is until")
    );
    let shown = db.ok("DescribeTimeToLive", orders(json!({})))["TimeToLiveDescription"].take();
    assert_eq!(shown, json!({"AttributeName": "until", "TimeToLiveStatus": "ENABLED"}));
    put(&mut db, "Orders", "fraction", until(format!("{}.5", NOW + 10)));
    put(&mut db, "Orders", "renewed", until(NOW + 1));
    put(&mut db, "Orders", "renewed", until(NOW + 12));
    for (ms, left) in [(9_999, 3), (1, 2), (499, 2), (501, 1), (1_000, 0)] {
        wait(&mut db, ms);
        assert_eq!(count(&mut db, "Orders"), left);
    }
    assert_eq!(names_under(&db, EXPIRIES), Vec::<Bytes>::new());
}

#[test]
fn what_is_no_date_of_the_last_five_years_does_not_expire() {
    let mut db = Db::default();
    fill(&mut db, "Orders", 0, 0);
    db.ok("UpdateTimeToLive", ttl("Orders", "until", true));
    let year = 366 * 86_400;
    let kept = [
        until(0),
        until(-5),
        until(NOW - 5 * year),
        until(NOW * 1_000),
        until("1E100"),
        json!({"until": {"S": NOW.to_string()}}),
        json!({"until": {"NS": [NOW.to_string()]}}),
    ];
    for (id, members) in kept.iter().enumerate() {
        put(&mut db, "Orders", id, members.clone());
    }
    put(&mut db, "Orders", "expired", until(NOW - 4 * year));
    wait(&mut db, 1_000);
    assert_eq!(count(&mut db, "Orders"), kept.len());
}

#[test]
fn nothing_expires_by_an_unreliable_clock_or_once_ttl_is_disabled() {
    let mut db = Db::default();
    for name in ["Orders", "other"] {
        fill(&mut db, name, 5, NOW + 1);
        db.ok("UpdateTimeToLive", ttl(name, "until", true));
    }
    db.bucket.0.context.is_wall_clock_skewed = true;
    wait(&mut db, 5_000);
    assert_eq!(count(&mut db, "Orders"), 5);
    db.bucket.0.context.is_wall_clock_skewed = false;
    db.ok("UpdateTimeToLive", ttl("other", "until", false));
    wait(&mut db, 0);
    assert_eq!([count(&mut db, "Orders"), count(&mut db, "other")], [0, 5]);
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn a_thousand_idle_tables_cost_the_sweep_no_read() {
    let mut db = Db::default();
    for at in 0..1_000 {
        let name = format!("table-{at}");
        fill(&mut db, &name, 1, NOW + 86_400);
        if at % 2 == 0 {
            db.ok("UpdateTimeToLive", ttl(&name, "until", true));
        }
    }
    let idle_reads = |db: &mut Db| {
        wait(db, 0);
        let reads = db.bucket.0.reads;
        (0..1_000).for_each(|_| wait(db, 50));
        db.bucket.0.change_leader();
        db.bucket.0.reads - reads
    };
    // The database looks for expired keys of its own every ten seconds, with or without tables.
    let mut empty = Db::default();
    for _leader in 0..2 {
        let reads = idle_reads(&mut db);
        assert!(reads <= 5 && reads == idle_reads(&mut empty), "{reads}");
    }
    wait(&mut db, 86_400_000);
    assert_eq!([count(&mut db, "table-998"), count(&mut db, "table-999")], [0, 1]);
    assert_eq!(names_under(&db, EXPIRIES), Vec::<Bytes>::new());
}

#[test]
fn expired_items_lag_since_the_sweep_has_known_of_them_and_not_since_their_date() {
    let mut db = Db::default();
    fill(&mut db, "expiring", 0, NOW);
    db.ok("UpdateTimeToLive", ttl("expiring", "until", true));
    (0..1_000).for_each(|id| put(&mut db, "expiring", id, until(NOW - 86_400)));
    db.bucket.0.change_leader();
    for _ in 0..3 {
        db.bucket.0.pass(1_000);
        db.bucket.0.sweep_once();
    }
    let backlog = db.bucket.0.database().sweep_backlog();
    assert!(backlog.lag_ms == 2_000 && backlog.records >= 100, "{backlog:?}");
    wait(&mut db, 0);
    assert_eq!(db.bucket.0.database().sweep_backlog().records, 0);
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn each_step_is_bounded_and_gives_all_work_a_slice() {
    let mut db = Db::default();
    fill(&mut db, "dropped", 3_000, NOW);
    fill(&mut db, "expiring", 0, NOW);
    db.ok("UpdateTimeToLive", ttl("expiring", "until", true));
    (0..1_000).for_each(|id| put(&mut db, "expiring", id, until(NOW)));
    fill(&mut db, "Orders", 0, NOW);
    let large = with(until(NOW), json!({"text": {"S": "x".repeat(300_000)}}));
    (0..20).for_each(|id| put(&mut db, "Orders", id, large.clone()));
    db.ok("DeleteTable", json!({"TableName": "dropped"}));
    add_index(&mut db);
    db.bucket.0.change_leader();
    for _ in 0..2 {
        let writes = db.bucket.0.sweep_once().writes;
        let bytes: usize = writes
            .iter()
            .filter_map(|(_, value)| value.as_ref())
            .map(Bytes::len)
            .sum();
        assert!(
            writes.len() < 1_500 && bytes < 3 << 19,
            "{} records, {bytes} bytes",
            writes.len()
        );
    }
    assert!((1..3_000).contains(&names_under(&db, b"\0\x02I").len()));
    assert!((1..1_000).contains(&count(&mut db, "expiring").as_u64().unwrap()));
    assert_eq!(shown_index(&mut db), ("CREATING".into(), 4));
    wait(&mut db, 0);
    assert_eq!(shown_index(&mut db), ("ACTIVE".into(), 20));
    assert_eq!(
        (count(&mut db, "expiring"), names_under(&db, b"\0\x02")),
        (json!(0), vec![])
    );
}

#[test]
fn on_a_full_disk_a_backfill_waits_and_deletions_go_on() {
    let mut db = Db::default();
    for name in ["dropped", "expiring", "Orders"] {
        fill(&mut db, name, 5, NOW + 1);
    }
    db.ok("UpdateTimeToLive", ttl("expiring", "until", true));
    wait(&mut db, 0);
    add_index(&mut db);
    db.bucket.0.context.is_full = true;
    assert!(
        db.error("CreateTable", table("other"))
            .starts_with("ServiceUnavailable")
    );
    db.ok("DeleteTable", json!({"TableName": "dropped"}));
    wait(&mut db, 1_000);
    assert_eq!(
        (count(&mut db, "expiring"), names_under(&db, b"\0\x02")),
        (json!(0), vec![])
    );
    assert_eq!(shown_index(&mut db), ("CREATING".into(), 0));
    db.bucket.0.context.is_full = false;
    wait(&mut db, 0);
    assert_eq!(shown_index(&mut db), ("ACTIVE".into(), 5));
}

#[test]
fn a_backfill_waits_a_minute_for_the_repair_of_an_item() {
    for is_repaired in [true, false] {
        let mut db = Db::default();
        fill(&mut db, "Orders", 10, NOW);
        let (name, record) = damage(&mut db, b"\0\x02I", 4);
        add_index(&mut db);
        (0..59).for_each(|_| wait(&mut db, 1_000));
        assert_eq!(shown_index(&mut db), ("CREATING".into(), 4));
        assert_eq!(failing(&db), ["backfill or deletion of tables"]);
        if is_repaired {
            db.bucket.0.records.insert(name, record);
        }
        wait(&mut db, 2_000);
        assert_eq!(shown_index(&mut db), ("ACTIVE".into(), 9 + u64::from(is_repaired)));
        assert!(failing(&db).is_empty());
    }
}

#[test]
fn damage_holds_up_only_the_items_that_it_concerns_and_only_until_its_repair() {
    // An item, the counts, the schema, and the owner of the number.
    for (prefix, left) in [
        (&b"\0\x02I"[..], 1),
        (b"\0\x02C", 50),
        (b"\0\x01T", 50),
        (b"\0\x01O", 50),
    ] {
        let mut db = Db::default();
        for name in ["Orders", "other"] {
            fill(&mut db, name, 50, NOW + 1);
            db.ok("UpdateTimeToLive", ttl(name, "until", true));
        }
        wait(&mut db, 0);
        let (name, record) = damage(&mut db, prefix, 0);
        wait(&mut db, 1_000);
        assert_eq!(
            (count(&mut db, "other"), names_under(&db, b"\0\x02I").len()),
            (json!(0), left)
        );
        assert_eq!(failing(&db), ["expiry of items"]);
        db.bucket.0.records.insert(name, record);
        wait(&mut db, 60_000);
        assert!(failing(&db).is_empty());
        assert_eq!(count(&mut db, "Orders"), 0);
    }
}

#[test]
fn an_abort_at_any_read_is_reported_for_its_task_until_that_succeeds() {
    let mut reported = BTreeSet::new();
    for steps in 0..50 {
        let mut db = Db::default();
        fill(&mut db, "Orders", 1, NOW + 100);
        db.ok("UpdateTimeToLive", ttl("Orders", "until", true));
        put(&mut db, "Orders", "expired", until(NOW));
        add_index(&mut db);
        db.bucket.0.abort_after = Some(steps);
        db.bucket.0.sweep_once();
        reported.extend(failing(&db));
        wait(&mut db, 0);
        assert!(failing(&db).is_empty(), "after {steps} steps");
        assert_eq!(shown_index(&mut db), ("ACTIVE".into(), 1));
    }
    for task in [
        "expiry of items",
        "backfill or deletion of tables",
        "expiry of stored replies",
        "delivery of index entries",
    ] {
        assert!(reported.contains(task), "{task}");
    }
}

#[test]
fn a_delivery_to_another_group_that_never_ends_is_reported() {
    let mut db = Db::default();
    fill(&mut db, "Orders", 0, NOW);
    (0..40).for_each(|id| put(&mut db, "Orders", id, until(NOW + id)));
    add_index(&mut db);
    let slots = SlotRange {
        first: 0,
        end: SLOTS / 2,
    };
    db.bucket.0.context.split = Some(Split { salt: 1, slots });
    db.bucket.0.change_leader();
    // Nobody runs the transactions that the sweep submits.
    (0..40).for_each(|_| wait(&mut db, 1_000));
    assert_eq!(failing(&db), ["delivery of index entries"]);
    assert!(db.bucket.0.database().sweep_failures()[0].failing_ms > 30_000);
}

#[test]
fn a_drop_ends_though_its_own_record_and_an_item_are_damaged() {
    let mut db = Db::default();
    fill(&mut db, "Orders", 10, NOW + 100);
    db.ok("UpdateTimeToLive", ttl("Orders", "until", true));
    wait(&mut db, 0);
    db.ok("DeleteTable", orders(json!({})));
    damage(&mut db, b"\0\x02I", 0);
    damage(&mut db, b"\0\x01W", 0);
    db.bucket.0.change_leader();
    wait(&mut db, 0);
    assert_eq!(remaining_records(&db), names_under(&db, EXPIRIES));
    wait(&mut db, 100_000);
    assert_eq!(remaining_records(&db), Vec::<Bytes>::new());
}

#[test]
fn records_of_this_release_keep_their_meaning() {
    let mut db = Db::default();
    fill(&mut db, "Orders", 1, NOW + 1);
    let item = names_under(&db, b"\0\x02I").remove(0);
    let slot = [item[3], item[4] & 0xfc, 0, 0, 0];
    db.ok("UpdateTimeToLive", ttl("Orders", "until", true));
    let task = &db.bucket.0.records[&b"\0\x01W\0\0\0\0\0\0\x02X"[..]];
    assert_eq!(task, r#"{"from":[],"ttl_attributes":[]}"#);
    assert_eq!(db.bucket.0.records[&b"\0\x01O\0\0\0\0\0\0\x02"[..]], "Orders");
    wait(&mut db, 0);
    assert_eq!(
        names_under(&db, EXPIRIES),
        [[EXPIRIES, &slot, &(NOW + 1).to_be_bytes(), &item].concat()]
    );
    let settings = r#"{"region":"x","id":"y","billing":"OnDemand","on_demand_since_ms":1500,"class":"STANDARD",
        "throughput":{"maximum":[7,null],"warm":[8,9]},"tags":[["a","b"]],"of_a_later_release":1}"#;
    db.bucket
        .0
        .records
        .insert(b"\0\x02M\0\0\0\0\0"[..].into(), settings.into());
    let shown = describe(&mut db);
    let billing = json!({"BillingMode": "PAY_PER_REQUEST", "LastUpdateToPayPerRequestDateTime": 1.5});
    assert_eq!(shown["BillingModeSummary"], billing);
    assert_eq!(shown["OnDemandThroughput"], json!({"MaxReadRequestUnits": 7}));
    assert_eq!(shown["TableClassSummary"]["TableClass"], "STANDARD");
    let tags = db.ok("ListTagsOfResource", json!({"ResourceArn": shown["TableArn"]}));
    assert_eq!(tags["Tags"], json!([{"Key": "a", "Value": "b"}]));
}

#[test]
fn after_a_rescue_all_records_are_brought_in_line_with_schemas_and_items() {
    let mut db = Db::default();
    fill(&mut db, "Orders", 300, NOW + 3_600);
    db.ok("UpdateTimeToLive", ttl("Orders", "until", true));
    add_index(&mut db);
    wait(&mut db, 1_000);
    let [items, entries] = [b"\0\x02I", b"\0\x03I"].map(|space| names_under(&db, space));
    assert_eq!([items.len(), entries.len()], [300; 2]);

    let expiries = names_under(&db, EXPIRIES);
    let orphan = Bytes::from_static(b"\0\x09I\0\0\0\0\0key");
    let records = &mut db.bucket.0.records;
    for lost in expiries.iter().chain(&entries[..150]).chain(&items[..100]) {
        records.remove(lost);
    }
    records.insert(orphan, "item".into());
    torc_txn::Language::on_rescue(&torc_dynamodb::DynamoDb, records, 7);
    db.bucket.0.change_leader();
    (0..20).for_each(|_| wait(&mut db, 1_000));
    let left = [EXPIRIES, b"\0\x03I", b"\0\x09", b"\0\x01W"].map(|space| names_under(&db, space).len());
    assert_eq!(left, [200, 200, 0, 0]);
    wait(&mut db, 3_600_000);
    assert_eq!(count(&mut db, "Orders"), 0);
}

#[cfg(feature = "mutants")]
#[test]
#[ignore = "needs a build of its own: cargo xtask ci backfill-mutants"]
#[should_panic = "left: [200, 200, 1, 0]"]
fn the_planted_bug_that_keeps_orphans_is_caught() {
    use torc_dynamodb::mutants::{ACTIVE, Mutant};

    ACTIVE.set(Some(Mutant::RepairKeepsOrphans));
    after_a_rescue_all_records_are_brought_in_line_with_schemas_and_items();
}

#[test]
fn the_repair_after_a_rescue_spares_a_table_that_has_lost_its_owner_record() {
    let mut db = Db::default();
    fill(&mut db, "Orders", 30, NOW + 3_600);
    let records = &mut db.bucket.0.records;
    let before = records.len();
    records.retain(|_, record| record != "Orders");
    assert_eq!(records.len(), before - 1);
    torc_txn::Language::on_rescue(&torc_dynamodb::DynamoDb, records, 7);
    db.bucket.0.change_leader();
    (0..5).for_each(|_| wait(&mut db, 1_000));
    assert_eq!(names_under(&db, b"\0\x01W").len(), 0, "the repair is over");
    assert_eq!(count(&mut db, "Orders"), 30);
}
