//! The pool's background work: expired items, chores, old retry records, the queues of global indexes, and counts. Each
//! piece gives each of them a bounded turn, and reads nothing while nothing is due. In a split pool each group does its
//! own, and leaves locked slots alone.
//!
//! An abort may end a piece at any read. So work is settled before memory counts it as done, and whatever was being
//! worked on is put off for a while: what aborts every time must not hold up the rest.

mod backfill;
mod clear;
mod completion;
mod counts;
mod expiry;
mod repair;
mod task_runner;
pub(crate) mod tasks;

pub(crate) use tasks::on_rescue;

use std::cell::Cell;

use torc_txn::feed::Write;

use crate::command::commands;
use crate::idempotency;
use crate::indexes::queues;
use crate::mutants::{Mutant, active};
use crate::storage::bucket::Bucket;
use crate::storage::names::{self, SYSTEM, Slot, TableNumber};
use crate::ttl::{self, schedule};

const TURNS: u8 = 5;

commands! {
    /// What the sweep of one group can't do alone.
    Request {
        Deliver(queues::Delivery),
        Report(completion::CompletionReport),
    }
}

/// Who goes first. It changes with each piece, since an abort takes the turns of those that follow.
#[derive(Default)]
struct First(Cell<u8>);

/// True if more is due at once.
pub(crate) async fn run_piece(bucket: &Bucket, submit: impl Fn(Request)) -> bool {
    let memo = bucket.tx.memo::<First>();
    let first = memo.0.replace((memo.0.get() + 1) % TURNS);
    let mut is_more = false;
    for turn in first..first + TURNS {
        is_more |= match turn % TURNS {
            0 => expiry::turn(bucket).await,
            1 => task_runner::turn(bucket, |report| submit(Request::Report(report))).await,
            2 => idempotency::records::sweep(bucket).await,
            3 => queues::turn(bucket, |delivery| submit(Request::Deliver(delivery))).await,
            _ => counts::turn(bucket).await,
        };
        bucket.tx.settle();
    }
    is_more
}

/// See [`Language::on_writes`](torc_txn::Language::on_writes). A job tells the sweep of its own expiries, chores and
/// replies.
pub(crate) fn on_writes(bucket: &Bucket, writes: &[Write], are_adopted: bool) -> bool {
    let mut is_due = false;
    for (name, record) in writes {
        let (is_of_table, is_of_system) = (
            TableNumber::of(name).is_some(),
            name.starts_with(&SYSTEM.0.to_be_bytes()),
        );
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
                ttl::split(name).map_or(0, |expiry| expiry.second),
            ),
            (names::TASKS, Some(_)) => tasks::on_record(bucket, name),
            (names::REPLIES, Some(_)) => idempotency::records::on_record(bucket),
            _ => {}
        }
    }
    is_due
}
