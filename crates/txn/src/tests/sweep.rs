//! The runner of the sweep's tasks: it reports each failure, backs off, and lets the other tasks continue.

use std::cell::Cell;
use std::panic::catch_unwind;
use std::rc::Rc;

use bytes::Bytes;

use crate::database::languages::Languages;
use crate::database::memory::Memory;
use crate::language::Language;
use crate::model::error::{Error, Result};
use crate::model::job::{Job, LanguageId};
use crate::model::names::{self, Name};
use crate::model::sweep::{SweepError, SweepProgress, SweepResult};
use crate::mutants::{ACTIVE, Mutant};
use crate::tx::Tx;
use crate::tx::sweep_tasks::SweepTask;

/// A language whose tasks each copy the record of their name. "items" copies `items` numbered records.
#[derive(Default)]
struct Copier {
    items: usize,
    tries_of_first: Cell<usize>,
    is_waiting: Cell<bool>,
}

fn source(name: &str) -> Name {
    names::lasting(b'x', name.as_bytes())
}

fn target(name: &str) -> Name {
    names::lasting(b'y', name.as_bytes())
}

/// Writes before it reads, so that a failure has something to roll back. An empty record counts as damaged.
async fn copy(tx: &Tx, name: &str) -> SweepResult {
    tx.put(target(name), "copied".into());
    match tx.get(&source(name)).await {
        Some(record) if record.is_empty() => Err(SweepError::Damaged),
        Some(_) | None => Ok(SweepProgress::Done),
    }
}

impl Language for Rc<Copier> {
    const ID: LanguageId = LanguageId(9);

    fn check(&self, job: Job) -> Option<Job> {
        Some(job)
    }

    async fn run(self: Rc<Self>, _: Rc<Tx>, _: &Job) -> Result<()> {
        Ok(())
    }

    fn refuse(&self, _: Error, _: &mut Vec<u8>) {}

    fn sweep_tasks(self: Rc<Self>) -> Vec<SweepTask> {
        let items = self.items;
        vec![
            SweepTask::new("first", async move |tx| {
                if self.is_waiting.get() {
                    return Ok(SweepProgress::Waiting);
                }
                self.tries_of_first.update(|tries| tries + 1);
                copy(tx, "first").await
            }),
            SweepTask::new("items", async move |tx| {
                for item in (0..items).map(|item| item.to_string()) {
                    drop(tx.sweep_item(&source(&item), tx.operation(copy(tx, &item))).await);
                }
                Ok(SweepProgress::Done)
            }),
            SweepTask::new("last", async |tx| copy(tx, "last").await),
        ]
    }
}

fn copying(items: usize) -> (Memory, Rc<Copier>) {
    let copier = Rc::new(Copier {
        items,
        ..Copier::default()
    });
    (Memory::new(Languages::default().with(copier.clone())), copier)
}

pub(super) fn sweep_for(memory: &mut Memory, seconds: u64) {
    for _ in 0..seconds {
        memory.pass(1_000);
        memory.sweep();
    }
}

pub(super) fn failing(memory: &Memory) -> Vec<&'static str> {
    let failures = memory.database().sweep_failures();
    failures.iter().map(|failure| failure.task).collect()
}

fn is_copied(memory: &Memory, name: &str) -> bool {
    memory.records.contains_key(&target(name))
}

/// Makes the copy of a record abort the step, or return an error.
fn damage(memory: &mut Memory, name: &str, aborts: bool) {
    if aborts {
        memory.corrupt.insert(source(name));
    } else {
        memory.records.insert(source(name), Bytes::new());
    }
}

fn repair(memory: &mut Memory, name: &str) {
    memory.corrupt.clear();
    memory.records.remove(&source(name));
}

#[test]
fn a_failing_task_is_rolled_back_backs_off_and_is_reported_until_it_succeeds() {
    for (aborts, error) in [(false, SweepError::Damaged), (true, Error::Unreadable.into())] {
        let (mut memory, copier) = copying(0);
        damage(&mut memory, "first", aborts);
        sweep_for(&mut memory, 200);
        assert_eq!(failing(&memory), ["first"]);
        let failure = memory.database().sweep_failures().remove(0);
        assert_eq!(failure.error, error);
        assert!(failure.failing_ms > 190_000, "{failure:?}");
        assert!((25..35).contains(&copier.tries_of_first.get()));
        assert!(!is_copied(&memory, "first") && is_copied(&memory, "last"));
        repair(&mut memory, "first");
        sweep_for(&mut memory, 8);
        assert!(failing(&memory).is_empty() && is_copied(&memory, "first"));
    }
}

#[test]
fn tasks_whose_aborts_outlast_their_backoff_hold_up_no_other() {
    let (mut memory, _) = copying(1);
    damage(&mut memory, "first", true);
    damage(&mut memory, "0", true);
    for _ in 0..3 {
        memory.pass(10_000);
        memory.sweep_once();
    }
    assert!(is_copied(&memory, "last"));
    assert_eq!(failing(&memory), ["first", "items"]);
}

#[test]
fn a_failing_item_holds_up_no_other_and_is_reported_until_it_succeeds() {
    for aborts in [false, true] {
        let (mut memory, _) = copying(3);
        damage(&mut memory, "1", aborts);
        memory.sweep();
        assert_eq!(
            ["0", "1", "2"].map(|item| is_copied(&memory, item)),
            [true, false, true]
        );
        sweep_for(&mut memory, 40);
        assert!(memory.database().sweep_failures()[0].failing_ms > 30_000);
        repair(&mut memory, "1");
        sweep_for(&mut memory, 8);
        assert!(failing(&memory).is_empty() && is_copied(&memory, "1"));
    }
}

#[test]
fn more_aborting_items_than_are_remembered_stop_only_their_task() {
    for (damaged, is_passed) in [(256, true), (257, false)] {
        let (mut memory, _) = copying(damaged + 1);
        (0..damaged).for_each(|item| damage(&mut memory, &item.to_string(), true));
        memory.sweep();
        assert_eq!(is_copied(&memory, &damaged.to_string()), is_passed);
        assert!(is_copied(&memory, "last"));
        assert_eq!(failing(&memory), ["items"]);
    }
}

#[test]
fn a_failure_stands_for_two_minutes_if_its_work_is_not_tried_again() {
    let (mut memory, copier) = copying(0);
    damage(&mut memory, "first", false);
    assert_eq!(memory.sweep_once().deleted.malformed, 1);
    copier.is_waiting.set(true);
    sweep_for(&mut memory, 119);
    assert_eq!(failing(&memory), ["first"]);
    sweep_for(&mut memory, 1);
    assert!(failing(&memory).is_empty());
}

#[test]
fn a_root_that_cannot_be_read_is_reported() {
    let (mut memory, _) = copying(0);
    memory.corrupt.insert(names::ROOT);
    memory.sweep();
    assert_eq!(failing(&memory), ["reading of the bucket's state"]);
    memory.corrupt.clear();
    memory.sweep();
    assert!(failing(&memory).is_empty());
}

#[test]
fn each_planted_bug_fails_its_test() {
    ACTIVE.set(Some(Mutant::SweepErrorUnreported));
    assert!(catch_unwind(a_failing_item_holds_up_no_other_and_is_reported_until_it_succeeds).is_err());
    ACTIVE.set(Some(Mutant::AbortedTaskHoldsUpOthers));
    assert!(catch_unwind(tasks_whose_aborts_outlast_their_backoff_hold_up_no_other).is_err());
    ACTIVE.set(None);
}
