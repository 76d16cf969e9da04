//! Runs one *piece*, a bounded run, of the expiry sweep: deletes expired keys, orphaned records and old stored answers.
//! A page skips only a limited number of tombstones, so each scan resumes where the last one ended.

use bytes::Bytes;

use crate::expiry::orphans::{empty_flushed, follow_notes, follow_slotted_notes, has_notes};
use crate::model::answers::Answer;
use crate::model::limits::{ANSWER_KEPT_MS, PAGE_RECORDS_MAX};
use crate::model::names::{self, ExpiryEntry, Name};
use crate::model::notes::rest_under;
use crate::model::page::Range;
use crate::state::background::backlog::TimeIndex;
use crate::state::background::sweep::{EXPIRIES_PER_PIECE, ExpiryCursor};
use crate::tx::Tx;

/// How far beyond the present the sweep scans the expiry index. If nothing expires, it scans only this often.
const LOOK_AHEAD_MS: u64 = 10_000;

/// Does one piece; true if more is due.
pub(crate) async fn sweep(tx: &Tx) -> bool {
    let now_ms = tx.context().time_ms;
    let keys_max = EXPIRIES_PER_PIECE + std::mem::take(&mut tx.state().sweep.expiries_added);
    // An abort rolls the deletions back, so the cursors are saved only at the end.
    let mut cursors = tx.state().sweep.clone();
    let may_expire = !tx.keeps_expired();
    let mut is_more = false;
    let mut expired = 0;
    if may_expire && cursors.expiries_from.at_ms < now_ms {
        let next = expire_keys(tx, &cursors.expiries_from, now_ms, keys_max, &mut expired).await;
        // A locked key stops the scan, and trying again at once would not help.
        is_more = next.at_ms < now_ms && (next != cursors.expiries_from || !tx.is_split());
        cursors.expiries_from = next;
    }
    let lag_ms = now_ms.saturating_sub(cursors.expiries_from.at_ms);
    tx.note_swept(TimeIndex::Keys, expired, (may_expire && lag_ms > 0).then_some(lag_ms));
    let trims_work = tx.state().trims.take_work();
    if tx.is_split() {
        // Expired keys may have added notes, the stored reminders to delete their elements.
        cursors.notes_from.clone_from(&tx.state().sweep.notes_from);
        is_more |= follow_slotted_notes(tx, &mut cursors.notes_from, trims_work).await;
        is_more |= empty_flushed(tx, &mut cursors.flushed_from).await;
    } else {
        follow_notes(tx, trims_work).await;
    }
    if cursors.answers_due_ms <= now_ms {
        cursors.answers_from = forget_answers(tx, &cursors.answers_from, now_ms)
            .await
            .unwrap_or_default();
        if cursors.answers_from.is_empty() {
            cursors.answers_due_ms = now_ms.saturating_add(ANSWER_KEPT_MS / 4);
        }
    }
    is_more |= !cursors.answers_from.is_empty();
    tx.state().sweep = cursors;
    let has_notes = has_notes(tx);
    let state = &mut *tx.state();
    let has_flushes = state.root.flushes_swept < state.root.flushes;
    state.backlog.on_orphans(has_notes, has_flushes);
    is_more || state.root.notes_swept < state.root.notes
}

/// Deletes a page of expired keys, and counts them in `expired`. Returns where the next page begins.
async fn expire_keys(tx: &Tx, from: &ExpiryCursor, now_ms: u64, records_max: u32, expired: &mut u64) -> ExpiryCursor {
    let generation = tx.state().root.generation();
    // Renewed ttls leave tombstones in the future part of the index, so the scan does not look far ahead.
    let end_ms = now_ms.saturating_add(LOOK_AHEAD_MS);
    let start = names::expiry(generation, from.at_ms, &from.key);
    let end = names::expiry(generation, end_ms, &[]);
    let page = tx.scan(Range::forwards(start, end, records_max)).await;
    for (name, _) in page.records {
        match names::split_expiry(&name) {
            Some(ExpiryEntry { at_ms, .. }) if at_ms >= now_ms => return ExpiryCursor::at(at_ms),
            Some(_) if tx.has_left(&name) => continue,
            Some(ExpiryEntry { at_ms, key }) if !tx.may_clean(&name) => {
                tx.note_left_due(TimeIndex::Keys, 0, now_ms - at_ms);
                return ExpiryCursor {
                    at_ms,
                    key: Bytes::copy_from_slice(key),
                };
            }
            // Reading the key deletes it. A head that can't be decoded stays, and must not hold up the others.
            Some(ExpiryEntry { key, .. }) => drop(tx.head(key).await),
            None => {}
        }
        tx.delete(name);
        *expired += 1;
    }
    match page.next.as_deref().map(names::split_expiry) {
        Some(Some(ExpiryEntry { at_ms, key })) => ExpiryCursor {
            at_ms,
            key: Bytes::copy_from_slice(key),
        },
        Some(None) => from.clone(),
        None => ExpiryCursor::at(end_ms),
    }
}

/// Deletes the old ones in a page of stored answers. Returns where the next page begins.
async fn forget_answers(tx: &Tx, from: &Bytes, now_ms: u64) -> Option<Name> {
    let page = tx.scan(rest_under(names::ANSWERS, from, PAGE_RECORDS_MAX)).await;
    for (name, record) in page.records {
        let is_old = |answer: Answer| now_ms.saturating_sub(answer.time_ms) > ANSWER_KEPT_MS;
        if Answer::decode(&record).is_some_and(is_old) && tx.may_clean(&name) {
            tx.delete(name);
        }
    }
    page.next
}
