//! The sweep: all background work of a leader. It runs in bounded *steps* between the jobs of clients, and each step
//! runs a slice of every task.

use std::rc::Rc;

use crate::database::languages::Languages;
use crate::database::run::open;
use crate::eviction;
use crate::expiry::{orphans, sweep};
use crate::feed::trimming;
use crate::model::error::{Error, Result};
use crate::model::role::Role;
use crate::model::step::Ending;
use crate::mutants::{Mutant, active};
use crate::participant::{checkpoints, orphaned_ranges};
use crate::strays;
use crate::tx::sweep_tasks::{SweepTask, run_tasks};
use crate::tx::{Tx, size};

/// The name under which a failure is reported that precedes all tasks.
const OPENING: &str = "reading of the bucket's state";

/// A database's tasks, in the order in which they run.
pub(crate) struct Sweep {
    first: Vec<SweepTask>,
    /// In place of `first` and `of_languages`, while the bucket is not open. Only a source changes its copy's keys.
    resting: Vec<SweepTask>,
    of_languages: Vec<SweepTask>,
    last: Vec<SweepTask>,
}

impl Sweep {
    pub(crate) fn new(languages: &Languages) -> Self {
        // The count must precede all writes of its step.
        let count = || SweepTask::new("count of the size", async |tx| size::count(tx).await);
        let flushed = || SweepTask::new("cleanup of flushed keys", async |tx| orphans::empty_flushed(tx).await);
        let answers = || SweepTask::new("expiry of stored answers", async |tx| sweep::forget_answers(tx).await);
        Self {
            first: vec![
                count(),
                SweepTask::new("expiry of keys", async |tx| sweep::expire_keys(tx).await),
                SweepTask::new("cleanup of deleted keys", async |tx| orphans::clean_up(tx).await),
                flushed(),
                SweepTask::new("moving of renamed keys", async |tx| strays::move_next(tx).await),
                answers(),
                SweepTask::new("eviction", async |tx| eviction::make_room_in_background(tx).await),
            ],
            resting: vec![count(), flushed(), answers()],
            of_languages: languages.sweep_tasks(),
            last: vec![
                SweepTask::new("trimming of the change feed", async |tx| trimming::trim(tx).await),
                // This task turns the change feed off for the rest of its step.
                SweepTask::new("cleanup of moved slots", async |tx| {
                    orphaned_ranges::delete_orphaned_range(tx).await
                }),
                SweepTask::new("making of checkpoints for watches", async |tx| {
                    checkpoints::ask_for_checkpoint(tx).await
                }),
            ],
        }
    }

    pub(crate) async fn step(self: Rc<Self>, tx: Rc<Tx>) -> Result<Option<Ending>> {
        open(&tx).await?;
        tx.state().sweep_failures.on_success();
        let now_ms = tx.context().time_ms;
        tx.state().backlog.now_ms = now_ms;
        judge_workload(&tx);
        tx.state().check_locks();
        let mut is_more = false;
        if !tx.state().root.restored.is_loading() && !tx.state().awaits_slots() && !tx.state().has_lost_split() {
            if tx.state().root.role == Role::Open || active(Mutant::StandbyExpiresKeys) {
                is_more |= run_tasks(&tx, &self.first).await;
                orphans::update_backlog(&tx);
                // A language's tasks depend on the shared records, which say for instance which items expire. After a
                // rescue (the refounding of a group that has lost its majority) they may be out of date.
                if !tx.state().is_unaligned() {
                    is_more |= run_tasks(&tx, &self.of_languages).await;
                }
            } else {
                is_more |= run_tasks(&tx, &self.resting).await;
                tx.state().backlog = Default::default();
            }
            is_more |= run_tasks(&tx, &self.last).await;
        }
        tx.state().sweep_failures.running_task = None;
        is_more |= tx.state().sweep_failures.on_step_end(now_ms);
        Ok(Some(Ending::Swept { is_more }))
    }
}

fn judge_workload(tx: &Tx) {
    let state = &mut *tx.state();
    state.workload.forget_old(state.context.time_ms);
    let is_stored = state.context.keeps_guarantees() && state.scope.has_all_slots() && !state.context.is_full;
    if is_stored && let Some(crosses) = state.workload.take_verdict() {
        state.root.has_crossing_work = crosses && !active(Mutant::CrossingForgotten);
        state.settle();
    }
}

/// A step begins. It may be aborted before it is first polled.
pub(crate) fn on_begin(tx: &Tx) {
    let failures = &mut tx.state().sweep_failures;
    failures.running_task = Some(OPENING);
    // A client's job that was aborted while it made room may have left its item.
    failures.running_item = None;
}

/// Records that a step was aborted, and returns its ending.
pub(crate) fn on_abort(tx: &Tx, error: Error) -> Ending {
    let state = &mut *tx.state();
    // The tasks behind the aborted one are due at once. Without the bucket's state, no task can run.
    let is_more = state.sweep_failures.running_task.is_some_and(|task| task != OPENING);
    state.sweep_failures.on_abort(error.into(), state.context.time_ms);
    Ending::Swept { is_more }
}
