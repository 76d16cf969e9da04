//! The sweep's tasks that delete expired keys and old stored answers.
//! A page skips only a limited number of tombstones, so each scan resumes where the last one ended.

use bytes::Bytes;

use crate::model::answers::Answer;
use crate::model::cleanups::rest_under;
use crate::model::error::Result;
use crate::model::limits::{ANSWER_KEPT_MS, PAGE_RECORDS_MAX};
use crate::model::names::{self, ExpiryEntry, Name};
use crate::model::page::Range;
use crate::model::sweep::{SweepProgress, SweepResult};
use crate::state::background::backlog::TimeIndex;
use crate::state::background::sweep::{EXPIRIES_PER_STEP, ExpiryCursor};
use crate::tx::Tx;

/// How far beyond the present the sweep scans the expiry index. If nothing expires, it scans only this often.
const LOOK_AHEAD_MS: u64 = 10_000;

/// Deletes a bounded number of expired keys.
pub(crate) async fn expire_keys(tx: &Tx) -> SweepResult {
    let now_ms = tx.context().time_ms;
    let keys_max = EXPIRIES_PER_STEP + std::mem::take(&mut tx.state().sweep.expiries_added);
    if tx.keeps_expired() {
        tx.record_swept(TimeIndex::Keys, 0, None);
        return Ok(SweepProgress::Waiting);
    }
    let from = tx.state().sweep.expiries_from.clone();
    let mut expired = 0;
    let next = if from.at_ms < now_ms {
        expire_page(tx, &from, now_ms, keys_max, &mut expired).await
    } else {
        from.clone()
    };
    let lag_ms = now_ms.saturating_sub(next.at_ms);
    tx.record_swept(TimeIndex::Keys, expired, (lag_ms > 0).then_some(lag_ms));
    // A locked key stops the scan, and trying again at once would not help.
    let is_more = lag_ms > 0 && (next != from || !tx.is_split());
    // An abort rolls the deletions back, so the cursor is saved only now.
    tx.settle();
    tx.state().sweep.expiries_from = next;
    // The retries come last, because each is likely to abort the step.
    retry_skipped(tx).await;
    Ok(SweepProgress::more_if(is_more))
}

/// Tries again to delete the expired keys that could not be read.
async fn retry_skipped(tx: &Tx) {
    let skipped = tx.state().sweep.skipped_expiries.clone();
    for name in skipped {
        let is_done =
            tx.has_left(&name) || (tx.may_clean(&name) && tx.sweep_item(&name, expire(tx, &name)).await.is_ok());
        if is_done {
            tx.settle();
            tx.state().sweep.skipped_expiries.remove(&name);
        }
    }
}

/// Deletes a due entry of the expiry index, with its key.
async fn expire(tx: &Tx, name: &Name) -> Result<()> {
    // Reading the key deletes it. No retry helps a head that can't be decoded, so it is reported and stays.
    if let Some(ExpiryEntry { key, .. }) = names::split_expiry(name)
        && tx.head(key).await.is_err()
    {
        tx.record_malformed();
    }
    tx.delete(name.clone());
    Ok(())
}

/// Deletes a page of expired keys, and counts them in `expired`. Returns where the next page begins.
async fn expire_page(tx: &Tx, from: &ExpiryCursor, now_ms: u64, records_max: u32, expired: &mut u64) -> ExpiryCursor {
    let generation = tx.state().root.generation();
    // Renewed ttls leave tombstones in the future part of the index, so the scan does not look far ahead.
    let end_ms = now_ms.saturating_add(LOOK_AHEAD_MS);
    let start = names::expiry(generation, from.at_ms, &from.key);
    let end = names::expiry(generation, end_ms, &[]);
    let page = tx.scan(Range::forwards(start, end, records_max)).await;
    for (name, _) in page.records {
        match names::split_expiry(&name) {
            Some(ExpiryEntry { at_ms, .. }) if at_ms >= now_ms => return ExpiryCursor::at(at_ms),
            Some(_) if tx.has_left(&name) || tx.state().sweep.skipped_expiries.contains(&name) => continue,
            Some(ExpiryEntry { at_ms, key }) if !tx.may_clean(&name) => {
                tx.record_left_due(TimeIndex::Keys, 0, now_ms - at_ms);
                return ExpiryCursor {
                    at_ms,
                    key: Bytes::copy_from_slice(key),
                };
            }
            Some(_) | None => {}
        }
        if tx.sweep_item(&name, expire(tx, &name)).await.is_ok() {
            *expired += 1;
        } else {
            tx.state().sweep.skipped_expiries.insert(Name::copy_from_slice(&name));
        }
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

/// Deletes the old ones in a page of stored answers, if a pass over them is due.
pub(crate) async fn forget_answers(tx: &Tx) -> SweepResult {
    let now_ms = tx.context().time_ms;
    if now_ms < tx.state().sweep.answers_due_ms {
        return Ok(SweepProgress::Done);
    }
    let from = tx.state().sweep.answers_from.clone();
    let page = tx.scan(rest_under(names::ANSWERS, &from, PAGE_RECORDS_MAX)).await;
    for (name, record) in page.records {
        let is_old = |answer: Answer| now_ms.saturating_sub(answer.time_ms) > ANSWER_KEPT_MS;
        if Answer::decode(&record).is_some_and(is_old) && tx.may_clean(&name) {
            tx.delete(name);
        }
    }
    let cursors = &mut tx.state().sweep;
    cursors.answers_from = page.next.unwrap_or_default();
    if !cursors.answers_from.is_empty() {
        return Ok(SweepProgress::More);
    }
    cursors.answers_due_ms = now_ms.saturating_add(ANSWER_KEPT_MS / 4);
    Ok(SweepProgress::Done)
}
