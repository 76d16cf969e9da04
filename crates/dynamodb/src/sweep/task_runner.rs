//! Gives the background tasks their turns: it picks the next task that is due, does one page of its work, and stores its
//! cursor. A new leader first searches for the tasks that earlier leaders have left.

use std::cell::RefCell;

use torc_txn::limits::PAGE_RECORDS_MAX;

use crate::indexes::queues;
use crate::mutants::{Mutant, active};
use crate::storage::bucket::Pool;
use crate::storage::names;
use crate::storage::sweeping::{REPAIR_MS, RETRY_MS, page, peek};
use crate::sweep::completion::Report;
use crate::sweep::tasks::{Agenda, Chore, Delay, Kind, Outcome, Progress, is_live};
use crate::sweep::{backfill, clear, repair};

/// The longest pause between two reports of a group, in milliseconds.
const REPORT_MS_MAX: u64 = 10_000;

/// True if more is due at once.
pub(super) async fn turn(pool: &Pool, submit: impl Fn(Report)) -> bool {
    let (agenda, moment) = (pool.tx.memo::<RefCell<Agenda>>(), pool.tx.moment());
    let is_searching = search(pool, &agenda).await;
    let Some((chore, delay)) = agenda.borrow().next(&moment) else {
        return is_searching;
    };
    let due_ms = moment.time_ms + RETRY_MS;
    agenda.borrow_mut().last = Some(chore);
    agenda.borrow_mut().chores.insert(chore, Delay { due_ms, ..delay });
    let since_ms = delay.damaged_since_ms.unwrap_or(moment.time_ms);
    let outcome = work(pool, chore, moment.time_ms >= since_ms + REPAIR_MS, submit).await;
    pool.tx.settle();
    let mut agenda = agenda.borrow_mut();
    let next = match outcome {
        Outcome::Done => None,
        Outcome::More(_) => Some(Delay::default()),
        Outcome::Waits => Some(Delay {
            due_ms: moment.time_ms + 1,
            ..delay
        }),
        Outcome::Damaged(_) => Some(Delay {
            due_ms,
            damaged_since_ms: Some(since_ms),
            ..delay
        }),
        Outcome::Reported => {
            let report_ms = (2 * delay.report_ms).clamp(RETRY_MS, REPORT_MS_MAX);
            Some(Delay {
                due_ms: moment.time_ms + report_ms,
                report_ms,
                ..delay
            })
        }
    };
    agenda.chores.remove(&chore);
    agenda.chores.extend(next.map(|next| (chore, next)));
    is_searching || agenda.next(&moment).is_some()
}

/// Reads a page of the chores that earlier leaders have left; true if there are more.
async fn search(pool: &Pool, agenda: &RefCell<Agenda>) -> bool {
    let (now_ms, from) = (pool.tx.moment().time_ms, agenda.borrow().search_from.clone());
    if agenda.borrow().is_complete || now_ms < agenda.borrow().search_due_ms {
        return false;
    }
    agenda.borrow_mut().search_due_ms = now_ms + RETRY_MS;
    let (start, end) = names::bounds(&names::space(names::POOL, names::CHORES));
    let page = page(pool, start.max(from), end, PAGE_RECORDS_MAX).await;
    let mut agenda = agenda.borrow_mut();
    for chore in page.records.iter().filter_map(|(name, _)| Chore::of(name)) {
        agenda.chores.entry(chore).or_default();
    }
    (agenda.is_complete, agenda.search_due_ms) = (page.next.is_none(), 0);
    agenda.search_from = page.next.unwrap_or_default();
    !agenda.is_complete
}

async fn work(pool: &Pool, chore: Chore, skips_damage: bool, submit: impl Fn(Report)) -> Outcome {
    if !pool.tx.may_clean(&chore.name()) {
        return Outcome::Waits;
    }
    let Some(record) = peek(pool, &chore.name()).await else {
        return Outcome::Done;
    };
    let (is_split, progress) = (pool.tx.is_split(), serde_json::from_slice::<Progress>(&record));
    let progress = match progress {
        // Other groups know it by its id.
        Err(_) if is_split => return Outcome::Damaged(None),
        progress => progress.unwrap_or_default(),
    };
    let number = chore.number;
    let outcome = match chore.kind {
        _ if progress.is_through => return report(pool, chore, progress.id, submit),
        Kind::Clear if is_live(pool, number).await => Outcome::Done,
        Kind::Clear => clear::page_of(pool, number, &progress).await,
        Kind::Index => backfill::index(pool, number, &progress.from, skips_damage).await,
        Kind::Expiries => backfill::expiries(pool, number, &progress.from, skips_damage).await,
        Kind::Repair => repair::page_of(pool, &progress.from, skips_damage).await,
    };
    match &outcome {
        Outcome::Done if is_split => {
            chore.store(
                pool,
                &Progress {
                    is_through: true,
                    ..progress
                },
            );
            return Outcome::Waits;
        }
        Outcome::Done if chore.end(pool).await.is_err() => return Outcome::Damaged(None),
        Outcome::More(from) | Outcome::Damaged(Some(from)) if *from != progress.from => {
            let from = from.to_vec();
            chore.store(pool, &Progress { from, ..progress });
        }
        _ => {}
    }
    outcome
}

/// A group is done once its backfill's entries have been delivered too.
fn report(pool: &Pool, chore: Chore, id: Option<u64>, submit: impl Fn(Report)) -> Outcome {
    if chore.kind == Kind::Index
        && queues::of_backfill(pool, chore.number) != Some(0)
        && !active(Mutant::ActiveBeforeDelivery)
    {
        return Outcome::Waits;
    }
    let slots = pool.tx.slots();
    submit(Report { chore, id, slots });
    Outcome::Reported
}
