//! The expiry sweep: deletes expired keys, orphaned records (which notes name) and old stored answers, a bounded piece
//! at a time. A page skips only a limited number of tombstones, so each scan resumes where the last one ended.

use bytes::Bytes;

use crate::expiry::trims::{PIECE_WORK_MIN, Trim};
use crate::model::answers::Answer;
use crate::model::codec::{Reader, put_number};
use crate::model::limits::{ANSWER_KEPT_MS, PAGE_RECORDS_MAX};
use crate::model::names::{self, Name};
use crate::model::page::Range;
use crate::model::root::GENERATIONS;
use crate::state::background::backlog::TimeIndex;
use crate::tx::Tx;

/// Each key costs a read, and clients wait meanwhile.
const EXPIRIES_PER_PIECE: u32 = 128;
/// Each note costs two reads.
const NOTES_PER_PIECE: usize = 32;
/// A bucket in which nothing expires reads the index of expiries this often.
const LOOK_AHEAD_MS: u64 = 10_000;

/// Where the expiry sweep stands. A new leader begins at the start.
#[derive(Clone, Default)]
pub(crate) struct Progress {
    /// The index of expiries has nothing below this time and key.
    pub expiries_from: (u64, Bytes),
    /// How many ttls were set since the last piece. The next piece grows by as much, to keep up with the writers.
    expiries_added: u32,
    answers_due_ms: u64,
    answers_from: Bytes,
    /// In a split bucket: no note lies below this name, and none at all if it is `None`.
    notes_from: Option<Name>,
    /// In a split bucket: the oldest flushed generation has nothing below this name.
    flushed_from: Name,
}

impl Progress {
    pub(crate) fn on_note(&mut self, name: &Name) {
        self.notes_from = Some(self.notes_from.as_ref().map_or(name, |from| from.min(name)).clone());
    }

    pub(crate) fn on_expiry(&mut self, at_ms: u64) {
        self.expiries_added = (self.expiries_added + 1).min(PAGE_RECORDS_MAX - EXPIRIES_PER_PIECE);
        if at_ms <= self.expiries_from.0 {
            self.expiries_from = (at_ms, Bytes::new());
        }
    }
}

/// Names records that belong to no key: `generation | id, or 0 for the whole generation | name to go on from`.
pub(crate) struct Note {
    generation: u16,
    id: Option<u64>,
    from: Bytes,
}

impl Note {
    pub(crate) fn new(generation: u16, id: Option<u64>) -> Self {
        Self {
            generation,
            id,
            from: Bytes::new(),
        }
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut out = Vec::new();
        put_number(&mut out, self.generation.into());
        put_number(&mut out, self.id.unwrap_or(0));
        out.extend_from_slice(&self.from);
        out.into()
    }

    fn decode(record: &Bytes) -> Option<Self> {
        let mut reader = Reader::new(record);
        Some(Self {
            generation: reader.number().filter(|number| (1..=GENERATIONS).contains(number))? as u16,
            id: Some(reader.number()?).filter(|&id| id != 0),
            from: reader.rest(),
        })
    }

    fn rest(&self, records_max: u32) -> Range {
        match self.id {
            Some(id) => rest_under(&names::element(self.generation, id, &[]), &self.from, records_max),
            None => rest_under(&self.generation.to_be_bytes(), &self.from, records_max),
        }
    }
}

/// Does one piece; true if more is due.
pub(crate) async fn sweep(tx: &Tx) -> bool {
    let now_ms = tx.moment().time_ms;
    let keys_max = EXPIRIES_PER_PIECE + std::mem::take(&mut tx.state().sweep.expiries_added);
    // An abort takes the deletions back, so the progress counts only at the end.
    let mut progress = tx.state().sweep.clone();
    let may_expire = !tx.keeps_expired();
    let (mut is_more, mut expired) = (false, 0);
    if may_expire && progress.expiries_from.0 < now_ms {
        let next = expire_keys(tx, &progress.expiries_from, now_ms, keys_max, &mut expired).await;
        // It stands still at a locked key.
        is_more = next.0 < now_ms && (next != progress.expiries_from || !tx.is_split());
        progress.expiries_from = next;
    }
    let lag_ms = now_ms.saturating_sub(progress.expiries_from.0);
    tx.note_swept(TimeIndex::Keys, expired, (may_expire && lag_ms > 0).then_some(lag_ms));
    let trims_work = tx.state().trims.take_work();
    if tx.is_split() {
        // Expired keys may have added notes.
        progress.notes_from.clone_from(&tx.state().sweep.notes_from);
        is_more |= follow_slotted_notes(tx, &mut progress.notes_from, trims_work).await;
        is_more |= empty_flushed(tx, &mut progress.flushed_from).await;
    } else {
        follow_notes(tx, trims_work).await;
    }
    if progress.answers_due_ms <= now_ms {
        progress.answers_from = forget_answers(tx, &progress.answers_from, now_ms)
            .await
            .unwrap_or_default();
        if progress.answers_from.is_empty() {
            progress.answers_due_ms = now_ms.saturating_add(ANSWER_KEPT_MS / 4);
        }
    }
    is_more |= !progress.answers_from.is_empty();
    tx.state().sweep = progress;
    let has_notes = has_notes(tx);
    let state = &mut *tx.state();
    let has_flushes = state.root.flushes_swept < state.root.flushes;
    state.backlog.on_orphans(has_notes, has_flushes);
    is_more || state.root.notes_swept < state.root.notes
}

/// Answers where to go on, and counts the keys in `expired`.
async fn expire_keys(tx: &Tx, from: &(u64, Bytes), now_ms: u64, records_max: u32, expired: &mut u64) -> (u64, Bytes) {
    let generation = tx.state().root.generation();
    // Renewed ttls leave deleted names in the future, so the scan does not look far ahead.
    let end_ms = now_ms.saturating_add(LOOK_AHEAD_MS);
    let (start, end) = (
        names::expiry(generation, from.0, &from.1),
        names::expiry(generation, end_ms, &[]),
    );
    let page = tx.scan(Range::forwards(start, end, records_max)).await;
    for (name, _) in page.records {
        match names::split_expiry(&name) {
            Some((at_ms, _)) if at_ms >= now_ms => return (at_ms, Bytes::new()),
            Some(_) if tx.has_left(&name) => continue,
            Some((at_ms, key)) if !tx.may_clean(&name) => {
                tx.note_left_due(TimeIndex::Keys, 0, now_ms - at_ms);
                return (at_ms, Bytes::copy_from_slice(key));
            }
            // Reading the key deletes it. A head that can't be decoded stays, and must not hold up the others.
            Some((_, key)) => drop(tx.head(key).await),
            None => {}
        }
        tx.delete(name);
        *expired += 1;
    }
    match page.next.as_deref().map(names::split_expiry) {
        Some(Some((at_ms, key))) => (at_ms, Bytes::copy_from_slice(key)),
        Some(None) => from.clone(),
        None => (end_ms, Bytes::new()),
    }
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

/// Deletes a piece of those records, apart from the sweep. False if a lock holds that up.
pub(crate) async fn follow_notes_now(tx: &Tx) -> bool {
    if !tx.is_split() {
        follow_notes(tx, PIECE_WORK_MIN).await;
        return true;
    }
    let mut from = tx.state().sweep.notes_from.clone();
    let goes_on = follow_slotted_notes(tx, &mut from, PIECE_WORK_MIN).await || from.is_none();
    tx.state().sweep.notes_from = from;
    tx.settle();
    goes_on
}

/// Deletes a piece of the records of a key that was deleted lately, ahead of its note's turn. False if there is none.
pub(crate) async fn follow_latest_note(tx: &Tx) -> bool {
    let Some(name) = tx.state().trims.latest_notes.pop_back() else {
        return false;
    };
    let record = if tx.may_clean(&name) { tx.get(&name).await } else { None };
    let Some(note) = record.as_ref().and_then(Note::decode).filter(|note| note.id.is_some()) else {
        return true;
    };
    let page = tx.scan(note.rest(PAGE_RECORDS_MAX)).await;
    delete_orphans(tx, page.records);
    // A finished note stays for the sweep, which keeps count of them.
    if let Some(from) = page.next {
        tx.state().trims.on_note_of_key(&name);
        tx.put(name, Note { from, ..note }.encode());
    }
    true
}

async fn follow_notes(tx: &Tx, trims_work: usize) {
    let (mut records_left, work_max) = (PAGE_RECORDS_MAX, tx.work_done() + trims_work);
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
            let page = tx.scan(note.rest(records_left)).await;
            records_left -= page.records.len() as u32;
            delete_orphans(tx, page.records);
            if let Some(from) = page.next {
                return tx.put(name, Note { from, ..note }.encode());
            }
            tx.state().root.flushes_swept += u64::from(note.id.is_none());
        }
        tx.delete(name);
        tx.state().root.notes_swept += 1;
    }
}

/// The notes of a split bucket move with their slots, so they have no numbers. True if more is due.
async fn follow_slotted_notes(tx: &Tx, from: &mut Option<Name>, trims_work: usize) -> bool {
    let Some(start) = from else { return false };
    let notes = tx.scan(rest_under(names::NOTES, start, NOTES_PER_PIECE as u32)).await;
    let (mut records_left, work_max) = (PAGE_RECORDS_MAX, tx.work_done() + trims_work);
    for (name, record) in notes.records {
        *from = Some(name.clone());
        if tx.has_left(&name) {
            continue;
        } else if records_left == 0 || !tx.may_clean(&name) {
            return records_left == 0;
        }
        if let Some(trim) = Trim::decode(&record) {
            // The next note may have the same name.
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
            let page = tx.scan(note.rest(records_left)).await;
            records_left -= page.records.len() as u32;
            delete_orphans(tx, page.records);
            if let Some(from) = page.next {
                tx.put(name, Note { from, ..note }.encode());
                return true;
            }
        }
        delete_slotted_note(tx, name);
    }
    *from = notes.next;
    from.is_some()
}

fn delete_slotted_note(tx: &Tx, name: Name) {
    tx.delete(name);
    let backlog = &mut tx.state().backlog;
    backlog.notes = backlog.notes.saturating_sub(1);
}

/// Only a flush leaves heads among these records.
fn delete_orphans(tx: &Tx, records: Vec<(Name, Bytes)>) {
    let heads = records.iter().filter(|(name, _)| names::is_head(name)).count();
    records.into_iter().for_each(|(name, _)| tx.delete(name));
    let backlog = &mut tx.state().backlog;
    backlog.flushed_keys = backlog.flushed_keys.saturating_sub(heads as u64);
}

/// Each group of a split bucket empties its flushed generations in turn. True if more is due.
async fn empty_flushed(tx: &Tx, from: &mut Name) -> bool {
    let root = tx.state().root;
    if root.flushes_swept >= root.flushes {
        return false;
    }
    let generation = (root.flushes_swept % GENERATIONS) as u16 + 1;
    let page = (tx.scan(rest_under(&generation.to_be_bytes(), from, PAGE_RECORDS_MAX))).await;
    delete_orphans(tx, page.records);
    tx.state().root.flushes_swept += u64::from(page.next.is_none());
    *from = page.next.unwrap_or_default();
    true
}

/// Answers where to go on.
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

fn rest_under(prefix: &[u8], from: &Bytes, records_max: u32) -> Range {
    let start = names::start_of(prefix).max(from.clone());
    Range::forwards(start, names::end_of(prefix), records_max)
}
