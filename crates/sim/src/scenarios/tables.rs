//! A scenario about a background task of DynamoDB tables whose bucket has several Raft groups. Each group does its
//! share of the task, and reports that to the first group. The last report ends the task in all groups.

use serde_json::{Value, json};
use torc_core::base::id::GroupId;
use torc_core::cluster::ring::Wanted;
use torc_core::consistent::records;
use torc_core::model::bucket::{Bucket, TABLES_BUCKET_ID};
use torc_core::model::command::{Call, Command, Options};
use torc_core::model::outcome::Outcome;
use torc_dynamodb::{Caller, Operation, RequestPlan, Response};

use crate::scenarios::fixture::{EVER_US, Fixture};
use crate::setup::kinds::RunKind;

const NODES: usize = 3;
/// Every item's key begins with this.
const ITEM: &str = "item-";
/// The name of the record that lists the reported slots contains this.
const COMPLETION: &[u8] = b"\0\x01Y\0\0\0\0\0";

/// The leaders of all groups but the first delete a dropped table's items, and can't commit that. They must not report
/// their shares: the task could end before the next leaders have done them again, and leave the items for ever.
pub(crate) fn the_deletion_of_items_is_not_committed(seed: u64) {
    let mut fixture = with_split_table(seed);
    // Slow reads and short pages keep the deletion going until all groups have committed the drop.
    fixture.world.setup.disk.read_us_max = 20_000;
    for host in &mut fixture.world.hosts {
        host.disk.page_records_max = 2;
    }
    run(&mut fixture, "DeleteTable", &json!({"TableName": "table"}));
    fixture.until(|fixture| fixture.leaders().iter().all(|(_, group)| group.locks == 0));
    fixture.pass_ms(10);
    let groups = fixture.cluster().all_groups_of(TABLES_BUCKET_ID);
    for group in &groups[1..] {
        let cuts = (0..NODES).map(|host| ((host, *group), EVER_US));
        fixture.world.network.group_cuts.extend(cuts);
    }
    fixture.world.setup.disk.read_us_max = 100;
    fixture.pass_ms(3_000);
    assert!(groups[1..].iter().all(|group| has_items(&fixture, *group)));
    let first = fixture.cluster().slot_group(groups[0]).expect("the bucket is split");
    assert_eq!(reported_slots(&fixture), Some(json!([first.slots])));

    fixture.world.network.group_cuts.clear();
    fixture.until(|fixture| reported_slots(fixture).is_none());
    fixture.pass_ms(1_000);
    assert!(!groups.iter().any(|group| has_items(&fixture, *group)));
}

/// A table whose items lie in four groups.
fn with_split_table(seed: u64) -> Fixture {
    let mut fixture = Fixture::with_setup(seed, NODES, Bucket::initial().remove(0), |setup| {
        setup.partitions = 16;
        setup.kind = RunKind::SplitTables;
    });
    let table = json!({
        "TableName": "table",
        "BillingMode": "PAY_PER_REQUEST",
        "KeySchema": [{"AttributeName": "p", "KeyType": "HASH"}],
        "AttributeDefinitions": [{"AttributeName": "p", "AttributeType": "S"}],
    });
    run(&mut fixture, "CreateTable", &table);
    for key in 0..120 {
        let put = json!({"TableName": "table", "Item": {"p": {"S": format!("{ITEM}{key}")}}});
        run(&mut fixture, "PutItem", &put);
    }
    let whole = fixture
        .world
        .ring
        .catalog()
        .bucket(TABLES_BUCKET_ID)
        .expect("it has a table");
    let split = Bucket {
        groups: 4,
        ..Bucket::clone(whole)
    };
    let adjust = fixture.cluster().to_adjust(split, Wanted::Copies(3));
    fixture.decide(|_| adjust);
    fixture.until(|fixture| fixture.leaders().len() == 4 && fixture.cluster().splits().count() == 0);
    fixture.pass_ms(3_000);
    fixture
}

#[track_caller]
fn run(fixture: &mut Fixture, operation: &str, body: &Value) {
    let operation = Operation::of_target(&format!("DynamoDB_20120810.{operation}")).expect("it exists");
    let Ok(RequestPlan::Call(planned)) = operation.plan(body.to_string().as_bytes(), &Caller::default()) else {
        panic!("{body} is not valid")
    };
    let call = Call {
        bucket: TABLES_BUCKET_ID,
        job: planned.job,
        wait_ms: 0,
        options: Options::default(),
    };
    match fixture.outcome_of(0, Command::Call(call)) {
        Outcome::Replies(replies, _) if Response::of(&replies).status == 200 => {}
        outcome => panic!("{outcome:?}"),
    }
}

fn has_items(fixture: &Fixture, group: GroupId) -> bool {
    let stored = fixture.world.hosts[0].disk.applied().iter();
    let mut of_group = stored.filter(|(name, _)| Some(name.bucket()) == group.bucket());
    of_group.any(|(_, record)| contains(&records::value_of(record), ITEM.as_bytes()))
}

/// The ranges of slots whose share is reported; `None` before the first report, and after the task's end.
fn reported_slots(fixture: &Fixture) -> Option<Value> {
    let mut stored = fixture.world.hosts[0].disk.applied().iter();
    let (_, record) = stored.find(|(name, _)| contains(name.as_bytes(), COMPLETION))?;
    let mut completion: Value = serde_json::from_slice(&records::value_of(record)).expect("it is JSON");
    Some(completion["done"].take())
}

fn contains(name: &[u8], part: &[u8]) -> bool {
    name.windows(part.len()).any(|window| window == part)
}
