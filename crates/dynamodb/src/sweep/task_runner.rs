//! Runs the background tasks (backfills, deletion of dropped tables, repair) in rotation. Each slice picks the next
//! task that is due, does one page of its work, and stores its cursor. A new leader first searches for the tasks that
//! earlier leaders have left.

use std::cell::RefCell;

use torc_txn::limits::PAGE_RECORDS_MAX;
use torc_txn::{SweepError, SweepProgress, SweepResult};

use crate::indexes::queues;
use crate::mutants::{Mutant, active};
use crate::storage::bucket::Bucket;
use crate::storage::names::{self, Bounds};
use crate::storage::sweeping::{REPAIR_MS, RETRY_MS, page, peek, run_search, table_of};
use crate::sweep::completion::CompletionReport;
use crate::sweep::tasks::{BackgroundTask, Delay, StepOutcome, TaskKind, TaskProgress, TaskSchedule, is_live};
use crate::sweep::{backfill, clear, repair};

/// The longest pause between a Raft group's repeated reports that its part of a task is done, in milliseconds.
const REPORT_MS_MAX: u64 = 10_000;

/// Works on the next task that is due.
pub(super) async fn sweep(bucket: &Bucket, submit: impl Fn(CompletionReport)) -> SweepResult {
    let schedule = bucket.tx.memo::<RefCell<TaskSchedule>>();
    let context = bucket.tx.context();
    let is_searching = run_search(bucket, search(bucket, &schedule)).await;
    let Some((task, delay)) = schedule.borrow().next(&context) else {
        return Ok(SweepProgress::more_if(is_searching));
    };
    let due_ms = context.time_ms + RETRY_MS;
    schedule.borrow_mut().last = Some(task);
    let since_ms = delay.damaged_since_ms.unwrap_or(context.time_ms);
    let working = async {
        match work(bucket, task, context.time_ms >= since_ms + REPAIR_MS, submit).await {
            StepOutcome::Done => Ok(None),
            StepOutcome::More(_) => Ok(Some(Delay::default())),
            StepOutcome::Waits => Ok(Some(Delay {
                due_ms: context.time_ms + 1,
                ..delay
            })),
            StepOutcome::Damaged(_) => Err(SweepError::Damaged),
            StepOutcome::Reported { is_missed: true } if delay.report_ms == REPORT_MS_MAX => {
                Err(SweepError::Other("its report of completion is not stored".to_owned()))
            }
            StepOutcome::Reported { .. } => {
                let report_ms = torc_txn::Backoff::of_ms(RETRY_MS, REPORT_MS_MAX).after_ms(delay.report_ms);
                Ok(Some(Delay {
                    due_ms: context.time_ms + report_ms,
                    report_ms,
                    ..delay
                }))
            }
        }
    };
    let outcome = bucket.tx.sweep_item(&task.name(), working).await;
    bucket.tx.settle();
    let mut schedule = schedule.borrow_mut();
    let next = match outcome {
        Ok(next) => next,
        Err(SweepError::Damaged) => Some(Delay {
            due_ms,
            damaged_since_ms: Some(since_ms),
            ..delay
        }),
        Err(_) => Some(Delay { due_ms, ..delay }),
    };
    schedule.tasks.remove(&task);
    schedule.tasks.extend(next.map(|next| (task, next)));
    Ok(SweepProgress::more_if(
        is_searching || schedule.next(&context).is_some(),
    ))
}

/// Reads a page of the tasks that earlier leaders have left.
async fn search(bucket: &Bucket, schedule: &RefCell<TaskSchedule>) -> SweepResult {
    if schedule.borrow().is_complete {
        return Ok(SweepProgress::Done);
    }
    let from = schedule.borrow().search_from.clone();
    let Bounds { start, end } = names::bounds(&names::space(names::SYSTEM, names::TASKS));
    let page = page(bucket, start.max(from), end, PAGE_RECORDS_MAX).await;
    let mut schedule = schedule.borrow_mut();
    for task in page.records.iter().filter_map(|(name, _)| BackgroundTask::of(name)) {
        schedule.tasks.entry(task).or_default();
    }
    schedule.is_complete = page.next.is_none();
    schedule.search_from = page.next.unwrap_or_default();
    Ok(SweepProgress::more_if(!schedule.is_complete))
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
        _ if progress.is_through => return report(bucket, task, progress.id, submit).await,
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
async fn report(
    bucket: &Bucket,
    task: BackgroundTask,
    id: Option<u64>,
    submit: impl Fn(CompletionReport),
) -> StepOutcome {
    if task.kind == TaskKind::Index
        && queues::of_backfill(bucket, task.number) != Some(0)
        && !active(Mutant::ActiveBeforeDelivery)
    {
        return StepOutcome::Waits;
    }
    let slots = bucket.tx.slots();
    let report = CompletionReport { task, id, slots };
    let is_missed = report.is_missed(bucket).await;
    // The last report ends the task, which changes the table's schema. Nobody sees the error of that job.
    let is_schema_damaged = task.kind != TaskKind::Clear && table_of(bucket, task.number).await.is_err();
    submit(report);
    if is_schema_damaged {
        return StepOutcome::Damaged(None);
    }
    StepOutcome::Reported { is_missed }
}
