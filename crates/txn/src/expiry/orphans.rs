//! Deletes orphaned records: the elements of deleted keys, trimmed elements and flushed generations.
//! [Notes](crate::model::notes) say where they are: to *follow* a note is to delete the records that it points to. A
//! *generation* is all keys between two flushes, and a *piece* is one bounded run of the expiry sweep.

use bytes::Bytes;

use crate::model::limits::PAGE_RECORDS_MAX;
use crate::model::names::{self, Name};
use crate::model::notes::{Note, Trim, rest_under};
use crate::model::root::GENERATIONS;
use crate::model::sweep::{SweepProgress, SweepResult};
use crate::state::background::trims::PIECE_WORK_MIN;
use crate::tx::Tx;

/// How many notes a piece follows. Each costs two reads.
const NOTES_PER_PIECE: usize = 32;

/// The sweep's task: deletes some records of deleted keys and of trims.
pub(crate) async fn clean_up(tx: &Tx) -> SweepResult {
    let trims_work = tx.state().trims.take_work();
    if !tx.is_split() {
        follow_notes(tx, trims_work).await;
        return Ok(SweepProgress::more_if(has_notes(tx)));
    }
    // An abort rolls the deletions back, so the cursor is saved only at the end.
    let mut from = tx.state().sweep.notes_from.clone();
    let is_more = follow_slotted_notes(tx, &mut from, trims_work).await;
    tx.state().sweep.notes_from = from;
    Ok(SweepProgress::more_if(is_more))
}

/// Tells the backlog estimate whether orphaned records are left.
pub(crate) fn update_backlog(tx: &Tx) {
    let has_notes = has_notes(tx);
    let state = &mut *tx.state();
    let has_flushes = state.root.flushes_swept < state.root.flushes;
    state.backlog.on_orphans(has_notes, has_flushes);
}

/// True if records of deleted keys or of trims may be left.
pub(crate) fn has_notes(tx: &Tx) -> bool {
    let state = tx.state();
    if state.root.is_split {
        state.sweep.notes_from.is_some()
    } else {
        state.root.notes_swept < state.root.notes
    }
}

/// Deletes a piece of the orphaned records outside the sweep's turn, to make room. False if a lock prevents that.
pub(crate) async fn follow_notes_now(tx: &Tx) -> bool {
    if !tx.is_split() {
        follow_notes(tx, PIECE_WORK_MIN).await;
        return true;
    }
    let mut from = tx.state().sweep.notes_from.clone();
    let continues = follow_slotted_notes(tx, &mut from, PIECE_WORK_MIN).await || from.is_none();
    tx.state().sweep.notes_from = from;
    tx.settle();
    continues
}

/// Deletes a piece of the records of a recently deleted key, ahead of its note's turn. False if there is no such key.
pub(crate) async fn follow_latest_note(tx: &Tx) -> bool {
    let Some(name) = tx.state().trims.latest_notes.pop_back() else {
        return false;
    };
    let record = if tx.may_clean(&name) { tx.get(&name).await } else { None };
    let Some(note) = record.as_ref().and_then(Note::decode).filter(|note| note.id.is_some()) else {
        return true;
    };
    let mut records_left = PAGE_RECORDS_MAX;
    // A finished note stays for the sweep, which keeps count of them.
    if follow_note(tx, &name, note, &mut records_left).await {
        tx.state().trims.on_note_of_key(&name);
    }
    true
}

/// Follows the next notes of an unsplit bucket, in the order of their numbers.
pub(crate) async fn follow_notes(tx: &Tx, trims_work: usize) {
    let mut records_left = PAGE_RECORDS_MAX;
    let work_max = tx.work_done() + trims_work;
    for _ in 0..NOTES_PER_PIECE {
        let root = tx.state().root;
        if root.notes_swept >= root.notes || records_left == 0 {
            return;
        }
        let name = names::note(root.notes_swept);
        let record = tx.get(&name).await.unwrap_or_default();
        if let Some(trim) = Trim::decode(&record) {
            trim.follow(tx, work_max).await;
            if tx.work_done() >= work_max {
                records_left = 0;
            }
        } else if let Some(note) = Note::decode(&record) {
            let is_of_flush = note.id.is_none();
            if follow_note(tx, &name, note, &mut records_left).await {
                return;
            }
            tx.state().root.flushes_swept += u64::from(is_of_flush);
        } else if !record.is_empty() {
            tx.note_malformed();
        }
        tx.delete(name);
        tx.state().root.notes_swept += 1;
    }
}

/// Follows the next notes of a split bucket; true if more is due. These notes move with their slots, so they have no
/// numbers, and are found by a scan.
pub(crate) async fn follow_slotted_notes(tx: &Tx, from: &mut Option<Name>, trims_work: usize) -> bool {
    let Some(start) = from else { return false };
    let notes = tx.scan(rest_under(names::NOTES, start, NOTES_PER_PIECE as u32)).await;
    let mut records_left = PAGE_RECORDS_MAX;
    let work_max = tx.work_done() + trims_work;
    for (name, record) in notes.records {
        *from = Some(name.clone());
        if tx.has_left(&name) {
            continue;
        } else if records_left == 0 || !tx.may_clean(&name) {
            return records_left == 0;
        }
        if let Some(trim) = Trim::decode(&record) {
            // Delete the note first: the note for the rest of the trim may get the same name.
            delete_slotted_note(tx, name.clone());
            if let Some(next) = trim.follow(tx, work_max).await {
                *from = Some(name.min(next));
                return true;
            } else if tx.work_done() >= work_max {
                return true;
            }
            continue;
        }
        if let Some(note) = Note::decode(&record) {
            if follow_note(tx, &name, note, &mut records_left).await {
                return true;
            }
        } else {
            tx.note_malformed();
        }
        delete_slotted_note(tx, name);
    }
    *from = notes.next;
    from.is_some()
}

/// Deletes a page of the records that a note points to, and subtracts them from the budget `records_left`. True if
/// more remain: the note then says where to continue.
async fn follow_note(tx: &Tx, name: &Name, note: Note, records_left: &mut u32) -> bool {
    let page = tx.scan(note.rest(*records_left)).await;
    *records_left -= page.records.len() as u32;
    delete_orphans(tx, page.records);
    let Some(from) = page.next else { return false };
    tx.put(name.clone(), Note { from, ..note }.encode());
    true
}

fn delete_slotted_note(tx: &Tx, name: Name) {
    tx.delete(name);
    let backlog = &mut tx.state().backlog;
    backlog.notes = backlog.notes.saturating_sub(1);
}

/// Deletes orphaned records, and updates the backlog. Only a flush leaves heads among them.
fn delete_orphans(tx: &Tx, records: Vec<(Name, Bytes)>) {
    let heads = records.iter().filter(|(name, _)| names::is_head(name)).count();
    records.into_iter().for_each(|(name, _)| tx.delete(name));
    let backlog = &mut tx.state().backlog;
    backlog.flushed_keys = backlog.flushed_keys.saturating_sub(heads as u64);
}

/// Deletes a page of the group's oldest flushed generation, for which a split bucket has no note.
pub(crate) async fn empty_flushed(tx: &Tx) -> SweepResult {
    let root = tx.state().root;
    if !tx.is_split() || root.flushes_swept >= root.flushes {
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
