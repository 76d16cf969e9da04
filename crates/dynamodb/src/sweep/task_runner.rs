//! Gives the background tasks (backfills, deletion of dropped tables, repair) their turns. A turn picks the next task
//! that is due, does one page of its work, and stores its cursor. A new leader first searches for the tasks that
//! earlier leaders have left.

use std::cell::RefCell;

use torc_txn::limits::PAGE_RECORDS_MAX;

use crate::indexes::queues;
use crate::mutants::{Mutant, active};
use crate::storage::bucket::Bucket;
use crate::storage::names::{self, Bounds};
use crate::storage::sweeping::{REPAIR_MS, RETRY_MS, page, peek};
use crate::sweep::completion::CompletionReport;
use crate::sweep::tasks::{BackgroundTask, Delay, StepOutcome, TaskKind, TaskProgress, TaskSchedule, is_live};
use crate::sweep::{backfill, clear, repair};

/// The longest pause between a Raft group's repeated reports that its part of a task is done, in milliseconds.
const REPORT_MS_MAX: u64 = 10_000;

/// Works on the next task that is due. Returns true if more is due at once.
pub(super) async fn turn(bucket: &Bucket, submit: impl Fn(CompletionReport)) -> bool {
    let schedule = bucket.tx.memo::<RefCell<TaskSchedule>>();
    let context = bucket.tx.context();
    let is_searching = search(bucket, &schedule).await;
    let Some((task, delay)) = schedule.borrow().next(&context) else {
        return is_searching;
    };
    let due_ms = context.time_ms + RETRY_MS;
    schedule.borrow_mut().last = Some(task);
    schedule.borrow_mut().tasks.insert(task, Delay { due_ms, ..delay });
    let since_ms = delay.damaged_since_ms.unwrap_or(context.time_ms);
    let outcome = work(bucket, task, context.time_ms >= since_ms + REPAIR_MS, submit).await;
    bucket.tx.settle();
    let mut schedule = schedule.borrow_mut();
    let next = match outcome {
        StepOutcome::Done => None,
        StepOutcome::More(_) => Some(Delay::default()),
        StepOutcome::Waits => Some(Delay {
            due_ms: context.time_ms + 1,
            ..delay
        }),
        StepOutcome::Damaged(_) => Some(Delay {
            due_ms,
            damaged_since_ms: Some(since_ms),
            ..delay
        }),
        StepOutcome::Reported => {
            let report_ms = (2 * delay.report_ms).clamp(RETRY_MS, REPORT_MS_MAX);
            Some(Delay {
                due_ms: context.time_ms + report_ms,
                report_ms,
                ..delay
            })
        }
    };
    schedule.tasks.remove(&task);
    schedule.tasks.extend(next.map(|next| (task, next)));
    is_searching || schedule.next(&context).is_some()
}

/// Reads a page of the tasks that earlier leaders have left; true if there are more.
async fn search(bucket: &Bucket, schedule: &RefCell<TaskSchedule>) -> bool {
    let now_ms = bucket.tx.context().time_ms;
    let from = schedule.borrow().search_from.clone();
    if schedule.borrow().is_complete || now_ms < schedule.borrow().search_due_ms {
        return false;
    }
    schedule.borrow_mut().search_due_ms = now_ms + RETRY_MS;
    let Bounds { start, end } = names::bounds(&names::space(names::SYSTEM, names::TASKS));
    let page = page(bucket, start.max(from), end, PAGE_RECORDS_MAX).await;
    let mut schedule = schedule.borrow_mut();
    for task in page.records.iter().filter_map(|(name, _)| BackgroundTask::of(name)) {
        schedule.tasks.entry(task).or_default();
    }
    schedule.is_complete = page.next.is_none();
    schedule.search_due_ms = 0;
    schedule.search_from = page.next.unwrap_or_default();
    !schedule.is_complete
}

/// Does one page of a task. With `skips_damage`, the task passes over damaged records instead of waiting for their
/// repair.
async fn work(
    bucket: &Bucket,
    task: BackgroundTask,
    skips_damage: bool,
    submit: impl Fn(CompletionReport),
) -> StepOutcome {
    if !bucket.tx.may_clean(&task.name()) {
        return StepOutcome::Waits;
    }
    let Some(record) = peek(bucket, &task.name()).await else {
        return StepOutcome::Done;
    };
    let is_split = bucket.tx.is_split();
    let progress = serde_json::from_slice::<TaskProgress>(&record);
    let progress = match progress {
        // The task can't begin again: other groups know it by its id, which the damaged record has lost.
        Err(_) if is_split => return StepOutcome::Damaged(None),
        progress => progress.unwrap_or_default(),
    };
    let number = task.number;
    let outcome = match task.kind {
        _ if progress.is_through => return report(bucket, task, progress.id, submit),
        TaskKind::Clear if is_live(bucket, number).await => StepOutcome::Done,
        TaskKind::Clear => clear::page_of(bucket, number, &progress).await,
        TaskKind::Index => backfill::index(bucket, number, &progress.from, skips_damage).await,
        TaskKind::Expiries => backfill::expiries(bucket, number, &progress.from, skips_damage).await,
        TaskKind::Repair => repair::page_of(bucket, &progress.from, skips_damage).await,
    };
    match &outcome {
        StepOutcome::Done if is_split => {
            task.store(
                bucket,
                &TaskProgress {
                    is_through: true,
                    ..progress
                },
            );
            return StepOutcome::Waits;
        }
        StepOutcome::Done if task.end(bucket).await.is_err() => return StepOutcome::Damaged(None),
        StepOutcome::More(from) | StepOutcome::Damaged(Some(from)) if *from != progress.from => {
            let from = from.to_vec();
            task.store(bucket, &TaskProgress { from, ..progress });
        }
        _ => {}
    }
    outcome
}

/// Reports that this group has done its part. A backfill is done only once its queued entries have been delivered too.
fn report(bucket: &Bucket, task: BackgroundTask, id: Option<u64>, submit: impl Fn(CompletionReport)) -> StepOutcome {
    if task.kind == TaskKind::Index
        && queues::of_backfill(bucket, task.number) != Some(0)
        && !active(Mutant::ActiveBeforeDelivery)
    {
        return StepOutcome::Waits;
    }
    let slots = bucket.tx.slots();
    submit(CompletionReport { task, id, slots });
    StepOutcome::Reported
}
