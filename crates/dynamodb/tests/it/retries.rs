//! Writes that an SDK sends again, and the sweep of their stored replies.

use serde_json::{Value, json};
use torc_dynamodb::{Attempt, Caller};
use torc_txn::Ending;

use crate::harness::{CALLER, Db};
use crate::items::{create, db, get, increment, key, put, schema, with};
use crate::items_batches::{deleting, putting, wide};

fn attempt(id: u32, number: u32) -> Caller<'static> {
    let attempt = Some(Attempt::new("key", &id.to_be_bytes(), "", b"", number));
    Caller { attempt, ..CALLER }
}

/// The records that store replies.
fn stored(db: &Db) -> Vec<(torc_txn::Name, bytes::Bytes)> {
    let all = db.records().into_iter();
    all.filter(|(name, _)| name.starts_with(b"\0\x01A")).collect()
}

fn add(db: &mut Db, id: u32, number: u32) -> Value {
    let request = with(increment("a"), json!({"ReturnValues": "UPDATED_NEW"}));
    db.send("UpdateItem", &request, &attempt(id, number)).1["Attributes"]["n"]["N"].take()
}

#[test]
fn other_attempts_get_the_reply_of_the_one_that_came_first_at_any_leader() {
    let mut db = db();
    assert_eq!([add(&mut db, 1, 1), add(&mut db, 2, 3)], ["1", "2"]);
    db.bucket.0.change_leader();
    db.bucket.0.context.is_full = true;
    assert_eq!([add(&mut db, 1, 2), add(&mut db, 1, 3)], ["1", "1"]);
    assert_eq!([add(&mut db, 2, 2), add(&mut db, 2, 1)], ["2", "2"]);
    assert_eq!(get(&mut db, "a")["n"]["N"], "2");
}

#[test]
fn the_same_number_again_is_a_new_request() {
    let mut db = db();
    assert_eq!([1, 1, 2].map(|number| add(&mut db, 1, number)), ["1", "2", "2"]);

    // The clone has lost the lock, whatever became of its first reply.
    let lock = json!({"TableName": "plain", "Item": key("lock"), "ConditionExpression": "attribute_not_exists(pk)"});
    let statuses = [1, 1, 2].map(|number| db.send("PutItem", &lock, &attempt(2, number)).0);
    assert_eq!(statuses, [200, 400, 400]);
}

#[test]
fn a_first_attempt_does_not_apply_after_a_retry_was_refused() {
    let mut db = db();
    let request = with(increment("a"), json!({"ConditionExpression": "attribute_exists(pk)"}));
    assert_eq!(db.send("UpdateItem", &request, &attempt(1, 1)).0, 400);
    assert_eq!(stored(&db), []);
    let refusal = db.send("UpdateItem", &request, &attempt(2, 2));
    put(&mut db, key("a"));
    assert_eq!(db.send("UpdateItem", &request, &attempt(2, 1)), refusal);
    assert_eq!(get(&mut db, "a"), key("a"));
}

#[test]
fn a_refusal_that_may_pass_is_not_stored() {
    let mut db = db();
    db.bucket.0.context.is_full = true;
    assert_eq!(add(&mut db, 1, 2), Value::Null);
    db.bucket.0.context.is_full = false;
    assert!(db.send_with_aborts("UpdateItem", &increment("a"), &attempt(1, 3)) > 2);
    db.send("UpdateItem", &increment("a"), &attempt(1, 4));
    assert_eq!(get(&mut db, "a")["n"]["N"], "1");
}

#[test]
fn batches_transactions_and_operations_on_tables_apply_once_too() {
    let mut db = db();
    let batch = json!({"RequestItems": {"plain": [deleting("a"), putting(key("b"))]}});
    let transaction = json!({"TransactItems": [{"Update": increment("a")}]});
    let requests = [
        ("BatchWriteItem", batch),
        ("TransactWriteItems", transaction),
        ("DeleteTable", json!({"TableName": "indexed"})),
    ];
    let mut send_all = |number| {
        let each = (0..).zip(&requests);
        Vec::from_iter(each.map(|(id, (operation, request))| db.send(operation, request, &attempt(id, number))))
    };
    let first = send_all(1);
    assert!(first.iter().all(|(status, _)| *status == 200));
    assert_eq!(send_all(2), first);
    assert_eq!(get(&mut db, "a")["n"]["N"], "1");
}

#[test]
fn a_retry_finds_its_record_whatever_has_become_of_another_table() {
    let item = with(key("x"), json!({"other": {"S": "y"}}));
    let request = json!({"TransactItems": [{"Put": {"TableName": "first", "Item": item}}, {"Update": increment("a")}]});
    let defined = json!([{"AttributeName": "other", "AttributeType": "S"}]);
    let other_key = json!({"KeySchema": schema(&["other"]), "AttributeDefinitions": defined});
    for successor in [Some(json!({})), Some(other_key), None] {
        let mut db = db();
        create(&mut db, "first", json!({}));
        assert_eq!(db.send("TransactWriteItems", &request, &attempt(1, 1)).0, 200);
        db.ok("DeleteTable", json!({"TableName": "first"}));
        successor.into_iter().for_each(|more| create(&mut db, "first", more));
        assert_eq!(db.send("TransactWriteItems", &request, &attempt(1, 2)).0, 200);
        assert_eq!(get(&mut db, "a")["n"]["N"], "1");
    }
}

#[test]
fn a_retry_does_not_write_to_a_new_table_of_the_same_name_and_key() {
    let mut db = db();
    add(&mut db, 1, 1);
    db.ok("DeleteTable", json!({"TableName": "plain"}));
    db.bucket.0.sweep();
    create(&mut db, "plain", json!({}));
    assert_eq!((add(&mut db, 1, 2), get(&mut db, "a")), (json!("1"), Value::Null));
}

#[test]
fn a_transaction_of_checks_stores_nothing() {
    let mut db = db();
    put(&mut db, with(key("a"), json!({"n": {"N": "1"}})));
    db.bucket.0.context.is_full = true;
    let before = db.bucket.0.records.clone();
    for (n, status) in [("1", 200), ("2", 400)] {
        let shown = json!({"ReturnValuesOnConditionCheckFailure": "ALL_OLD"});
        let check = json!({"TableName": "plain", "Key": key("a"), "ConditionExpression": "n = :n",
            "ExpressionAttributeValues": {":n": {"N": n}}});
        let exists = json!({"Statement": format!("EXISTS(SELECT * FROM plain WHERE pk = 'a' AND n = {n})")});
        for (operation, request) in [
            (
                "TransactWriteItems",
                json!({"TransactItems": [{"ConditionCheck": with(check, shown.clone())}]}),
            ),
            (
                "ExecuteTransaction",
                json!({"TransactStatements": [with(exists, shown)]}),
            ),
        ] {
            let request = with(request, json!({"ClientRequestToken": "token"}));
            assert_eq!(db.send(operation, &request, &attempt(1, 2)).0, status);
        }
    }
    assert_eq!(db.bucket.0.records, before);
}

#[test]
fn a_token_and_an_attempt_have_names_of_their_own() {
    let mut db = db();
    let request = json!({"TransactItems": [{"Update": increment("a")}], "ClientRequestToken": "token"});
    db.send("TransactWriteItems", &request, &attempt(1, 1));
    let mut kinds = Vec::from_iter(stored(&db).iter().map(|(name, _)| (name[8], name.len())));
    kinds.sort_unstable();
    assert_eq!(kinds, [(b'A', 25), (b'T', 25)]);
}

#[test]
fn a_retried_batch_names_the_same_unprocessed_items_without_storing_them() {
    let (mut db, request) = wide();
    let first = db.send("BatchWriteItem", &request, &attempt(1, 1));
    assert_eq!(first.1["UnprocessedItems"]["wide"].as_array().unwrap().len(), 3);
    db.bucket.0.context.limits = torc_txn::JobLimits::LARGE;
    assert!(db.send("BatchWriteItem", &request, &attempt(1, 2)) == first);
    assert_eq!(stored(&db)[0].1, b"\xe8\x07\x01\x1c\xc8\x01"[..]);
}

#[test]
fn the_record_of_a_plain_write_has_its_items_place_a_time_and_a_number() {
    let mut db = db();
    let before = db.records();
    db.send("UpdateItem", &increment("a"), &attempt(1, 2));
    let [(name, record)] = &stored(&db)[..] else {
        panic!("one record");
    };
    let is_item = |record: &&(torc_txn::Name, _)| record.0[2] == b'I' && !before.contains(record);
    assert_eq!(name[3..8], db.records().iter().find(is_item).unwrap().0[3..8]);
    assert_eq!((name.len(), &record[..]), (25, &b"\xe8\x07\x02"[..]));
}

#[test]
fn the_sweep_deletes_old_replies_despite_short_pages_aborts_and_new_leaders() {
    let mut db = db();
    (0..20).for_each(|id| drop(add(&mut db, id, 1)));
    db.bucket.0.pass(400_000);
    add(&mut db, 20, 1);
    db.bucket.0.pass(200_000);
    db.bucket.0.page_records_max = 3;
    for round in 0..40 {
        if round == 9 {
            db.bucket.0.change_leader();
        }
        db.bucket.0.pass(1_000);
        db.bucket.0.abort_after = Some(round % 8);
        db.bucket.0.sweep_once();
    }
    assert_eq!((stored(&db).len(), add(&mut db, 20, 2)), (1, json!("21")));
    db.bucket.0.pass(400_000);
    db.bucket.0.sweep();
    assert_eq!(stored(&db), []);
}

#[test]
fn the_sweep_reads_no_replies_while_none_is_old() {
    let reads_in_9_minutes = |writes: u32| {
        let mut db = db();
        db.bucket.0.sweep();
        (0..writes).for_each(|id| drop(add(&mut db, id, 1)));
        // With one record in each scan, every stored reply that the sweep visits shows as one more read.
        db.bucket.0.page_records_max = 1;
        let before = db.bucket.0.reads;
        for _ in 0..54 {
            db.bucket.0.pass(10_000);
            db.bucket.0.sweep();
        }
        db.bucket.0.reads - before
    };
    assert_eq!(reads_in_9_minutes(20), reads_in_9_minutes(0));
}

#[test]
fn the_sweep_goes_on_at_once_only_to_keep_up_with_the_writers() {
    let mut db = db();
    let request = json!({"TableName": "plain", "Key": key("a")});
    let write = |db: &mut Db, ids: std::ops::Range<u32>| {
        ids.for_each(|id| assert_eq!(db.send("DeleteItem", &request, &attempt(id, 1)).0, 200));
    };
    db.bucket.0.sweep();
    write(&mut db, 0..5_000);
    db.bucket.0.pass(600_000);
    assert_eq!(db.bucket.0.sweep_once().ending, Ending::Swept { is_more: false });
    assert_eq!(stored(&db).len(), 4_000);
    write(&mut db, 5_000..6_500);
    db.bucket.0.sweep();
    assert!(stored(&db).len() < 4_000);
}

#[test]
fn a_single_write_does_the_same_with_an_attempt_and_stores_its_reply_where_a_batch_does() {
    let put = |item: Value| json!({"TableName": "plain", "Item": item});
    let of_key = |key: Value| json!({"TableName": "plain", "Key": key});
    let writes = [
        ("PutItem", put(key("a"))),
        ("PutItem", put(json!({"other": {"S": "a"}}))),
        ("PutItem", with(put(key("a")), json!({"TableName": "absent"}))),
        ("PutItem", with(put(key("a")), json!({"ReturnValues": "ALL_OLD"}))),
        ("UpdateItem", with(increment("a"), json!({"ReturnValues": "ALL_NEW"}))),
        ("DeleteItem", of_key(key(""))),
        ("DeleteItem", of_key(key("a"))),
    ];
    let mut plain = db();
    let mut tried = db();
    let mut statuses = Vec::new();
    for (id, (operation, request)) in (0..).zip(writes) {
        let response = tried.send(operation, &request, &attempt(id, 1));
        assert_eq!(response, plain.send(operation, &request, &CALLER), "{request}");
        let replies = stored(&tried);
        let others = tried.records().into_iter().filter(|record| !replies.contains(record));
        assert!(others.eq(plain.records()), "{request}");
        statuses.push(response.0);
    }
    assert_eq!(statuses, [200, 400, 400, 200, 200, 400, 200]);

    let mut single = db();
    let mut batched = db();
    let request = put(key("a"));
    let batch = json!({"RequestItems": {"plain": [{"PutRequest": {"Item": key("a")}}]}});
    single.send("PutItem", &request, &attempt(1, 1));
    batched.send("BatchWriteItem", &batch, &attempt(1, 1));
    assert_eq!(stored(&single)[0].0, stored(&batched)[0].0);
}
