//! The sweep does the background work of the bucket that holds all DynamoDB tables: it deletes expired items and stored
//! replies, runs background tasks, delivers queued index entries, and merges counts. The leader runs it in *steps*
//! between jobs (requests). Each step gives each kind of work a bounded *slice*, and reads nothing while nothing is
//! due. In a split bucket each Raft group sweeps its own slots (ranges of key hashes), and skips locked ones.
//!
//! An abort may end a step at any read. So work is made permanent with `Tx::settle` before it counts as done in
//! memory.

mod backfill;
mod clear;
mod completion;
mod counts;
mod expiry;
mod repair;
mod task_runner;
pub(crate) mod tasks;

pub(crate) use tasks::on_rescue;

use torc_txn::feed::Write;
use torc_txn::{Job, SweepResult, SweepTask};

use crate::command::commands;
use crate::idempotency;
use crate::indexes::queues;
use crate::mutants::{Mutant, active};
use crate::storage::bucket::Bucket;
use crate::storage::names::{self, SYSTEM, Slot, TableNumber};
use crate::ttl::{self, schedule};

commands! {
    /// The jobs that a group's sweep submits for work that involves other groups.
    Request {
        Deliver(queues::Delivery),
        Report(completion::CompletionReport),
    }
}

/// Lists the sweep's work. `job_of` encodes the requests that involve other groups.
pub(crate) fn sweep_tasks(job_of: fn(Request) -> Job) -> Vec<SweepTask> {
    vec![
        task("expiry of items", expiry::sweep),
        task("backfill or deletion of tables", async move |bucket| {
            task_runner::sweep(bucket, |report| bucket.tx.run_apart(job_of(Request::Report(report)))).await
        }),
        task("expiry of stored replies", idempotency::records::sweep),
        task("delivery of index entries", async move |bucket| {
            queues::sweep(bucket, |delivery| {
                bucket.tx.run_apart(job_of(Request::Deliver(delivery)))
            })
            .await
        }),
        task("merging of item counts", counts::sweep),
    ]
}

fn task(name: &'static str, run: impl AsyncFn(&Bucket) -> SweepResult + 'static) -> SweepTask {
    SweepTask::new(name, async move |tx| run(&Bucket::new(tx.clone())).await)
}

/// Implements [`Language::on_writes`](torc_txn::Language::on_writes). A job tells the sweep directly of the expiry
/// records, tasks and replies that it writes, so those matter here only if they come from a cross-group transaction or
/// a split (`are_adopted`).
pub(crate) fn on_writes(bucket: &Bucket, writes: &[Write], are_adopted: bool) -> bool {
    let mut is_due = false;
    for (name, record) in writes {
        let is_of_table = TableNumber::of(name).is_some();
        let is_of_system = name.starts_with(&SYSTEM.0.to_be_bytes());
        match (name[2], record) {
            (names::COUNTS, _) if is_of_table => counts::on_record(bucket, name, record.as_ref()),
            (names::BACKFILL_QUEUE | names::WRITE_QUEUE, _) if is_of_table => {
                is_due |= queues::on_record(bucket, name, record.is_some(), are_adopted);
            }
            (names::SCHEMAS, Some(record)) if is_of_system => queues::on_schema(bucket, name, record),
            _ if !(is_of_system && are_adopted) || active(Mutant::AdoptedUnheard) => {}
            (names::EXPIRIES, Some(_)) => schedule::on_record(
                bucket,
                Slot::of(name),
                ttl::parse_record_name(name).map_or(0, |expiry| expiry.second),
            ),
            (names::TASKS, Some(_)) => tasks::on_record(bucket, name),
            (names::REPLIES, Some(_)) => idempotency::records::on_record(bucket),
            _ => {}
        }
    }
    is_due
}
