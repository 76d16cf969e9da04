//! Runs the tasks of the sweep, a leader's background work. Every error and every abort is recorded here, so no task
//! needs to detect aborts, back off or report.

use std::pin::Pin;
use std::rc::Rc;

use bytes::Bytes;

use crate::model::sweep::{SweepError, SweepProgress, SweepResult};
use crate::mutants::{Mutant, active};
use crate::tx::Tx;

type Run = Pin<Box<dyn Future<Output = SweepResult>>>;

/// One kind of background work.
pub struct SweepTask {
    name: &'static str,
    begin: Box<dyn Fn(Rc<Tx>) -> Run>,
}

impl SweepTask {
    /// Operators see `name`, such as "expiry of leases". It must be unique within a bucket.
    ///
    /// Each step of the sweep calls `run` for a bounded slice of the work. It should read nothing while nothing is due,
    /// and keeps its progress in [`Tx::memo`]. An error or an abort rolls back what it has not [settled](Tx::settle).
    pub fn new(name: &'static str, run: impl AsyncFn(&Rc<Tx>) -> SweepResult + 'static) -> Self {
        let run = Rc::new(run);
        let begin = move |tx: Rc<Tx>| -> Run {
            let run = Rc::clone(&run);
            Box::pin(async move { (*run)(&tx).await })
        };
        Self {
            name,
            begin: Box::new(begin),
        }
    }

    /// Runs a slice of the task, unless it is backing off. True if more is due at once.
    async fn run(&self, tx: &Rc<Tx>) -> bool {
        let now_ms = tx.context().time_ms;
        if tx.state().sweep_failures.backing_off(now_ms).is_some() {
            return false;
        }
        let result = (self.begin)(Rc::clone(tx)).await;
        match &result {
            Ok(SweepProgress::Waiting) => {}
            Ok(SweepProgress::Done | SweepProgress::More) => tx.state().sweep_failures.on_success(),
            Err(error) => {
                tx.state().abort();
                tx.on_sweep_error(error);
            }
        }
        tx.settle();
        result == Ok(SweepProgress::More)
    }
}

/// Runs a slice of each task, in order. True if more is due at once.
pub(crate) async fn run_tasks(tx: &Rc<Tx>, tasks: &[SweepTask]) -> bool {
    // A language that wraps another one runs the inner tasks within its own.
    let outer_task = tx.state().sweep_failures.running_task;
    let mut is_more = false;
    for task in tasks {
        if !tx.state().sweep_failures.was_aborted(task.name) {
            tx.state().sweep_failures.running_task = Some(task.name);
            is_more |= task.run(tx).await;
        }
    }
    tx.state().sweep_failures.running_task = outer_task;
    is_more
}

impl Tx {
    /// Within a [`SweepTask`]: does the `work` for one item, such as a key, whose failure must not hold up the others.
    /// The task is reported as failing until the same item succeeds. Nothing is rolled back here.
    ///
    /// # Errors
    /// If `work` fails, or is skipped because this item keeps aborting the sweep. The task should then continue with
    /// its other items, and try this one again within a minute.
    pub async fn sweep_item<T, E: Into<SweepError>>(
        &self,
        item: &Bytes,
        work: impl Future<Output = Result<T, E>>,
    ) -> Result<T, SweepError> {
        let now_ms = self.context().time_ms;
        let outer_item = self.state().sweep_failures.running_item.replace(item.clone());
        let last_error = self.state().sweep_failures.backing_off(now_ms);
        let result = match last_error {
            Some(error) => Err(error),
            None => {
                let result = work.await.map_err(Into::into);
                self.on_item_end(result.as_ref().map(drop));
                result
            }
        };
        self.state().sweep_failures.running_item = outer_item;
        result
    }

    /// Reports how an item has ended whose work ran in [a job of its own](Tx::run_apart). The task decides when to
    /// submit that job again.
    pub(crate) fn report_item(&self, item: &Bytes, result: Result<(), &SweepError>) {
        let outer_item = self.state().sweep_failures.running_item.replace(item.clone());
        self.on_item_end(result);
        self.state().sweep_failures.running_item = outer_item;
    }

    fn on_item_end(&self, result: Result<(), &SweepError>) {
        match result {
            Ok(()) => self.state().sweep_failures.on_success(),
            Err(error) => self.on_sweep_error(error),
        }
    }

    fn on_sweep_error(&self, error: &SweepError) {
        if active(Mutant::SweepErrorUnreported) {
            return;
        }
        let state = &mut *self.state();
        state.sweep_failures.on_error(error.clone(), state.context.time_ms);
        if *error == SweepError::Damaged {
            // One damaged record, such as a schema, may fail many items, so a step counts it once.
            let malformed = &mut state.write_set.deleted.malformed;
            *malformed = (*malformed).max(1);
        }
    }
}
