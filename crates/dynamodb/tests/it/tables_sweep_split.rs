//! Failures of the background work that only a split bucket has: merging counts, and reporting that a task is done.

use std::rc::Rc;

use bytes::Bytes;
use torc_dynamodb::DynamoDb;
use torc_txn::slots::{SLOTS, SlotRange};
use torc_txn::{Error, Job, Language, LanguageId, Languages, Memory, Split, Tx};

use crate::harness::Db;
use crate::tables::{NOW, describe};
use crate::tables_sweep::{add_index, damage, failing, fill, names_under, shown_index, wait};

const COUNTS: &[u8] = b"\0\x02C";

/// A language whose job copies the first table's counts to another slot, where a transaction would write them.
struct CountsCopier;

impl Language for CountsCopier {
    const ID: LanguageId = LanguageId(9);

    fn check(&self, job: Job) -> Option<Job> {
        Some(job)
    }

    async fn run(self: Rc<Self>, tx: Rc<Tx>, _: &Job) -> Result<(), Error> {
        let counts = tx.get(&Bytes::from_static(b"\0\x02C\0\0\0\0\0")).await;
        tx.put(Bytes::from_static(b"\0\x02C\x10\0\0\0\0"), counts.unwrap());
        Ok(())
    }

    fn refuse(&self, error: Error, _: &mut Vec<u8>) {
        panic!("a job has failed: {error:?}");
    }
}

fn split(db: &mut Db, end: u16) {
    let slots = SlotRange { first: 0, end };
    db.bucket.0.context.split = Some(Split { salt: 1, slots });
    db.bucket.0.change_leader();
    wait(db, 0);
}

/// A table with two records of counts, each of three items.
fn with_unmerged_counts() -> Db {
    let mut db = Db::default();
    let context = db.bucket.0.context;
    db.bucket.0 = Memory::new(Languages::default().with(DynamoDb).with(CountsCopier));
    db.bucket.0.context = context;
    fill(&mut db, "Orders", 3, NOW);
    split(&mut db, SLOTS);
    db.bucket
        .0
        .call(&Job::from_bytes(Bytes::from_static(b"\x80\x09\x01\x01x")).unwrap());
    assert_eq!(names_under(&db, COUNTS).len(), 2);
    db
}

fn assert_merged(db: &mut Db) {
    assert_eq!(names_under(db, COUNTS).len(), 1);
    assert_eq!(describe(db)["ItemCount"], 6);
    assert!(failing(db).is_empty());
}

fn assert_keeps_failing(db: &mut Db, task: &str) {
    (0..150).for_each(|_| wait(db, 1_000));
    assert_eq!(failing(db), [task]);
    assert!(db.bucket.0.database().sweep_failures()[0].failing_ms > 120_000);
}

fn run_submitted_jobs(db: &mut Db) {
    for _ in 0..30 {
        db.bucket.0.pass(1_000);
        for job in db.bucket.0.sweep_once().jobs {
            db.bucket.0.call(&job);
        }
    }
}

#[test]
fn damaged_counts_are_reported_and_merged_after_their_repair() {
    let mut db = with_unmerged_counts();
    let (name, record) = damage(&mut db, COUNTS, 1);
    assert_keeps_failing(&mut db, "merging of item counts");
    db.bucket.0.records.insert(name, record);
    wait(&mut db, 10_000);
    assert_merged(&mut db);
}

#[test]
fn counts_are_merged_after_an_abort_at_any_read() {
    for steps in 0..20 {
        let mut db = with_unmerged_counts();
        db.bucket.0.abort_after = Some(steps);
        db.bucket.0.sweep_once();
        wait(&mut db, 0);
        assert_merged(&mut db);
    }
}

#[test]
fn a_report_of_completion_that_never_arrives_is_a_failure() {
    let mut db = Db::default();
    fill(&mut db, "Orders", 3, NOW);
    add_index(&mut db);
    split(&mut db, SLOTS);
    assert_keeps_failing(&mut db, "backfill or deletion of tables");
    run_submitted_jobs(&mut db);
    assert!(failing(&db).is_empty());
    assert_eq!(shown_index(&mut db).0, "ACTIVE");
}

#[test]
fn waiting_for_other_groups_is_no_failure_but_a_schema_that_keeps_the_task_from_ending_is() {
    let mut db = Db::default();
    fill(&mut db, "Orders", 3, NOW);
    add_index(&mut db);
    split(&mut db, SLOTS - 1);
    run_submitted_jobs(&mut db);
    assert!(failing(&db).is_empty());
    damage(&mut db, b"\0\x01T", 0);
    assert_keeps_failing(&mut db, "backfill or deletion of tables");
}
