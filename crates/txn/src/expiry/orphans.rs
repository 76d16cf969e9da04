//! Deletes orphaned records: the elements of deleted keys, trimmed elements and flushed generations.
//! [Cleanup tasks](crate::model::cleanups) say where they are: to *run* a cleanup task is to delete the records that it
//! points to. A *generation* is all keys between two flushes, and a *step* is one bounded run of the expiry sweep.

use bytes::Bytes;

use crate::model::cleanups::{CleanupTask, Trim, rest_under};
use crate::model::limits::PAGE_RECORDS_MAX;
use crate::model::names::{self, Name};
use crate::model::root::GENERATIONS;
use crate::model::sweep::{SweepError, SweepProgress, SweepResult};
use crate::state::background::trims::STEP_WORK_MIN;
use crate::tx::Tx;

/// How many cleanup tasks a step runs. Each costs two reads.
const CLEANUPS_PER_STEP: usize = 32;

/// What one step may still spend on cleanup tasks.
struct Budget {
    records: u32,
    /// Trims stop when the job's work reaches this.
    work_max: usize,
}

/// The sweep's task: deletes some records of deleted keys and of trims.
pub(crate) async fn clean_up(tx: &Tx) -> SweepResult {
    let trims_work = tx.state().trims.take_work();
    let is_more = run_cleanups(tx, trims_work).await;
    // The retries come last, because each is likely to abort the step.
    let has_resumed = resume_readable(tx).await;
    Ok(SweepProgress::more_if(is_more || has_resumed))
}

/// Tells the backlog estimate whether orphaned records are left.
pub(crate) fn update_backlog(tx: &Tx) {
    let has_cleanups = has_cleanups(tx) || !tx.state().sweep.skipped_cleanups.is_empty();
    let state = &mut *tx.state();
    let has_flushes = state.root.flushes_swept < state.root.flushes;
    state.backlog.on_orphans(has_cleanups, has_flushes);
}

/// True if records of deleted keys or of trims may be left, other than those of skipped cleanup tasks.
pub(crate) fn has_cleanups(tx: &Tx) -> bool {
    let state = tx.state();
    if state.root.has_slots() {
        state.sweep.cleanups_from.is_some()
    } else {
        state.sweep.next_cleanup(state.root.cleanups_swept) < state.root.cleanups
    }
}

/// Deletes some orphaned records outside the sweep, to make room. False if a lock prevents that.
pub(crate) async fn run_cleanups_now(tx: &Tx) -> bool {
    run_cleanups(tx, STEP_WORK_MIN).await || !has_cleanups(tx)
}

/// Deletes some records of a recently deleted key, ahead of earlier cleanup tasks. False if there is no such key.
pub(crate) async fn run_latest_cleanup(tx: &Tx) -> bool {
    let Some(name) = tx.state().trims.latest_cleanups.pop_back() else {
        return false;
    };
    let record = if tx.may_clean(&name) { tx.get(&name).await } else { None };
    let Some(cleanup) = record
        .as_ref()
        .and_then(CleanupTask::decode)
        .filter(|cleanup| cleanup.id.is_some())
    else {
        return true;
    };
    let mut records_left = PAGE_RECORDS_MAX;
    // A finished cleanup task stays for the sweep, which keeps count of them.
    if run_cleanup(tx, &name, cleanup, &mut records_left).await {
        tx.state().trims.on_cleanup_of_key(&name);
    }
    true
}

/// Runs the next cleanup tasks; true if more is due. An abort rolls their deletions back, so the position is saved only
/// once they are settled.
async fn run_cleanups(tx: &Tx, trims_work: usize) -> bool {
    let mut budget = Budget {
        records: PAGE_RECORDS_MAX,
        work_max: tx.work_done() + trims_work,
    };
    if tx.has_slots() {
        let mut from = tx.state().sweep.cleanups_from.clone();
        let is_more = run_slotted_cleanups(tx, &mut from, &mut budget).await;
        tx.settle();
        tx.state().sweep.cleanups_from = from;
        is_more
    } else {
        let next = run_numbered_cleanups(tx, &mut budget).await;
        tx.settle();
        tx.state().sweep.cleanups_passed = next;
        has_cleanups(tx)
    }
}

/// Runs the next cleanup tasks of a bucket without slots, in the order of their numbers. Returns the next number.
async fn run_numbered_cleanups(tx: &Tx, budget: &mut Budget) -> u64 {
    let root = tx.state().root;
    let mut number = tx.state().sweep.next_cleanup(root.cleanups_swept);
    for _ in 0..CLEANUPS_PER_STEP {
        if number >= tx.state().root.cleanups || budget.records == 0 {
            break;
        }
        let name = names::cleanup(number);
        let is_unfinished = unless_unreadable(tx, &name, run_numbered_cleanup(tx, number, budget)).await;
        if is_unfinished == Some(true) {
            break;
        }
        number += 1;
    }
    number
}

/// True if the cleanup task has records left.
async fn run_numbered_cleanup(tx: &Tx, number: u64, budget: &mut Budget) -> bool {
    let name = names::cleanup(number);
    let is_oldest = number == tx.state().root.cleanups_swept;
    let Some(record) = tx.get(&name).await else {
        // The cleanup task has run already, while an earlier one was skipped.
        tx.state().root.cleanups_swept += u64::from(is_oldest);
        return false;
    };
    if let Some(trim) = Trim::decode(&record) {
        trim.clean_up(tx, budget.work_max).await;
        if tx.work_done() >= budget.work_max {
            budget.records = 0;
        }
    } else if let Some(cleanup) = CleanupTask::decode(&record) {
        let is_of_flush = cleanup.id.is_none();
        if run_cleanup(tx, &name, cleanup, &mut budget.records).await {
            return true;
        }
        // Flushes are counted in order, since a generation that counts as swept is used again. So behind a skipped
        // cleanup task, that of a flush stays although its generation is empty.
        if is_of_flush && !is_oldest {
            return false;
        }
        tx.state().root.flushes_swept += u64::from(is_of_flush);
    } else if !record.is_empty() {
        tx.record_malformed();
    }
    tx.delete(name);
    tx.state().root.cleanups_swept += u64::from(is_oldest);
    false
}

/// Runs the next cleanup tasks of a bucket with slots; true if more is due. These cleanup tasks move with their slots,
/// so they have no numbers, and are found by a scan.
async fn run_slotted_cleanups(tx: &Tx, from: &mut Option<Name>, budget: &mut Budget) -> bool {
    let Some(start) = from else { return false };
    let cleanups = tx
        .scan(rest_under(names::CLEANUPS, start, CLEANUPS_PER_STEP as u32))
        .await;
    for (name, record) in cleanups.records {
        *from = Some(name.clone());
        if tx.has_left(&name) || tx.state().strays.is_copying_under(&name) {
            continue;
        } else if budget.records == 0 || !tx.may_clean(&name) {
            return budget.records == 0;
        }
        let run = run_slotted_cleanup(tx, &name, &record, budget);
        if let Some(Some(next)) = unless_unreadable(tx, &name, run).await {
            *from = Some(next);
            return true;
        }
    }
    *from = cleanups.next;
    from.is_some()
}

/// If the step must end with this cleanup task, returns the name at which the next step continues.
async fn run_slotted_cleanup(tx: &Tx, name: &Name, record: &Bytes, budget: &mut Budget) -> Option<Name> {
    if let Some(trim) = Trim::decode(record) {
        // Delete the cleanup task first: the cleanup task for the rest of the trim may get the same name.
        delete_slotted_cleanup(tx, name.clone());
        return match trim.clean_up(tx, budget.work_max).await {
            Some(next) => Some(next.min(name.clone())),
            None => (tx.work_done() >= budget.work_max).then(|| name.clone()),
        };
    }
    if let Some(cleanup) = CleanupTask::decode(record) {
        if run_cleanup(tx, name, cleanup, &mut budget.records).await {
            return Some(name.clone());
        }
    } else {
        tx.record_malformed();
    }
    delete_slotted_cleanup(tx, name.clone());
    None
}

/// Runs a cleanup task, or skips it if it keeps aborting the sweep. The later cleanup tasks then run without it.
async fn unless_unreadable<T>(tx: &Tx, name: &Name, run: impl Future<Output = T>) -> Option<T> {
    if tx.state().sweep.skipped_cleanups.contains(name) {
        return None;
    }
    let result = tx.sweep_item(name, async { Ok::<T, SweepError>(run.await) }).await;
    if result.is_err() {
        tx.state().sweep.skipped_cleanups.insert(Name::copy_from_slice(name));
    }
    result.ok()
}

/// Puts the skipped cleanup tasks back in line whose records can be read again. True if there was one.
async fn resume_readable(tx: &Tx) -> bool {
    let skipped = tx.state().sweep.skipped_cleanups.clone();
    let mut has_resumed = false;
    for name in skipped {
        if tx.has_left(&name) || (tx.may_clean(&name) && tx.sweep_item(&name, read_next_page(tx, &name)).await.is_ok())
        {
            tx.state().sweep.resume_cleanup(&name);
            has_resumed = true;
        }
    }
    has_resumed
}

/// Reads what a cleanup task would read next. An unreadable record aborts the step.
async fn read_next_page(tx: &Tx, name: &Name) -> Result<(), SweepError> {
    let record = tx.get(name).await;
    if let Some(cleanup) = record.as_ref().and_then(CleanupTask::decode) {
        tx.scan(cleanup.rest(PAGE_RECORDS_MAX)).await;
    }
    Ok(())
}

/// Deletes a page of the records that a cleanup task points to, and subtracts them from the budget `records_left`. True
/// if more remain: the cleanup task then says where to continue.
async fn run_cleanup(tx: &Tx, name: &Name, cleanup: CleanupTask, records_left: &mut u32) -> bool {
    let page = tx.scan(cleanup.rest(*records_left)).await;
    *records_left -= page.records.len() as u32;
    delete_orphans(tx, page.records);
    let Some(from) = page.next else { return false };
    tx.put(name.clone(), CleanupTask { from, ..cleanup }.encode());
    true
}

fn delete_slotted_cleanup(tx: &Tx, name: Name) {
    tx.delete(name);
    let backlog = &mut tx.state().backlog;
    backlog.cleanups = backlog.cleanups.saturating_sub(1);
}

/// Deletes orphaned records, and updates the backlog. Only a flush leaves heads among them.
fn delete_orphans(tx: &Tx, records: Vec<(Name, Bytes)>) {
    let heads = records.iter().filter(|(name, _)| names::is_head(name)).count();
    records.into_iter().for_each(|(name, _)| tx.delete(name));
    let backlog = &mut tx.state().backlog;
    backlog.flushed_keys = backlog.flushed_keys.saturating_sub(heads as u64);
}

/// Deletes a page of the group's oldest flushed generation, for which a bucket with slots has no cleanup task.
pub(crate) async fn empty_flushed(tx: &Tx) -> SweepResult {
    let root = tx.state().root;
    if !root.has_slots() || root.flushes_swept >= root.flushes {
        return Ok(SweepProgress::Done);
    }
    let from = tx.state().sweep.flushed_from.clone();
    let generation = (root.flushes_swept % GENERATIONS) as u16 + 1;
    let page = (tx.scan(rest_under(&generation.to_be_bytes(), &from, PAGE_RECORDS_MAX))).await;
    delete_orphans(tx, page.records);
    tx.state().root.flushes_swept += u64::from(page.next.is_none());
    tx.state().sweep.flushed_from = page.next.unwrap_or_default();
    Ok(SweepProgress::More)
}
