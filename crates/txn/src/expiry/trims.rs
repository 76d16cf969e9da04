//! Notes of trims. A language that cuts a large part off a key leaves those records under the key's id, and the sweep
//! [calls it back](crate::Language::sweep_trim) until it has deleted them.
//!
//! These notes lie among those of deleted keys, so splits, backups and eviction treat both alike. One that is not
//! finished in a piece goes to the end of the queue, and so holds up no other.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;

use crate::model::codec::{Reader, put_number};
use crate::model::names::{self, Name};
use crate::mutants::{Mutant, active};
use crate::state::leader::State;
use crate::tx::Tx;

/// The work of a piece while few clients write. They wait meanwhile.
pub(crate) const PIECE_WORK_MIN: usize = 2_000;
/// The work of a piece under any load. What it writes stays well within the limit of a job.
const PIECE_WORK_MAX: usize = 20_000;
/// A read that fails aborts the whole piece. After so many aborts its note is dropped, or nothing would expire any
/// more. The key's next trim tries again.
const ABORTS_MAX: u8 = 3;
/// The most corrupt records that a leader remembers. One that it forgets costs another abort.
const CORRUPT_MAX: usize = 1_024;
/// The most notes of deleted keys that eviction can follow ahead of their turn.
const LATEST_NOTES_MAX: usize = 32;

/// `0 | id | number`. A note of a deleted key begins with a generation, which is never 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Trim {
    /// The records lie under it. The key may be gone, or have another name.
    pub id: u64,
    /// The language's own, to tell the trims of one id apart.
    pub number: u64,
}

/// What a leader remembers of trims. No abort takes it back.
#[derive(Default)]
pub(crate) struct Trims {
    /// Of the jobs that have written since the last piece.
    pub writers_work: usize,
    /// By id: how many attempts in a row have not come to their end.
    aborts: BTreeMap<u64, u8>,
    /// The last attempt has not come to its end.
    was_aborted: bool,
    /// The records at which the store has failed an attempt, and always will.
    corrupt: BTreeSet<Name>,
    /// The names of the latest notes of deleted keys, which may wait behind those of trims. Some may be gone.
    pub latest_notes: VecDeque<Name>,
}

impl Trims {
    pub(crate) fn on_note_of_key(&mut self, name: &Name) {
        if self.latest_notes.len() == LATEST_NOTES_MAX {
            self.latest_notes.pop_front();
        }
        self.latest_notes.push_back(name.clone());
    }

    /// The running job is aborted at a corrupt record. The next attempt may pass over that, so the abort is forgiven.
    pub(crate) fn on_corrupt(&mut self, name: Name) {
        if self.corrupt.len() == CORRUPT_MAX {
            self.corrupt.clear();
        }
        if self.was_aborted && self.corrupt.insert(name) {
            self.aborts.clear();
        }
    }

    /// How much work the next piece may do. It grows with that of the writers, to keep up with them.
    pub(crate) fn take_work(&mut self) -> usize {
        let writers_work = std::mem::take(&mut self.writers_work);
        // On a slow disk, the last piece may have met the deadline of a job.
        if std::mem::take(&mut self.was_aborted) {
            return PIECE_WORK_MIN / 10;
        }
        writers_work.saturating_mul(2).clamp(PIECE_WORK_MIN, PIECE_WORK_MAX)
    }
}

impl Trim {
    pub(crate) fn decode(record: &Bytes) -> Option<Self> {
        let mut reader = Reader::new(record);
        reader.byte().filter(|first| *first == 0)?;
        let (id, number) = reader.number().zip(reader.number())?;
        Some(Self { id, number })
    }

    fn encode(self) -> Bytes {
        let mut out = vec![0];
        put_number(&mut out, self.id);
        put_number(&mut out, self.number);
        out.into()
    }

    /// Deletes records until the job's work has reached `work_max`. If some are left, answers the name of a new note.
    pub(crate) async fn follow(self, tx: &Tx, work_max: usize) -> Option<Name> {
        let aborts = tx.state().trims.aborts.remove(&self.id).unwrap_or(0);
        if aborts >= ABORTS_MAX {
            tx.state().draft.deleted.unswept_trims += 1;
            return None;
        }
        tx.state().trims.aborts.insert(self.id, aborts + 1);
        tx.state().trims.was_aborted = true;
        let work_before = tx.work_done();
        let is_more = tx.languages.sweep_trim(&tx.shared(), self, work_max).await;
        let mut state = tx.state();
        state.trims.aborts.remove(&self.id);
        state.trims.was_aborted = false;
        state.draft.trims_work += state.draft.work - work_before;
        (is_more && !active(Mutant::TrimSweptOnce)).then(|| state.note_trim(self))
    }
}

impl Tx {
    /// Leaves a note for the sweep, of a trim of so many elements. Only with
    /// [`Moment::has_split_recovery`](crate::model::step::Moment::has_split_recovery): an older leader would drop it.
    pub fn note_trim(&self, trim: Trim, elements: u64) {
        let mut state = self.state();
        state.backlog.trimmed_elements += elements;
        state.note_trim(trim);
    }

    /// Reads a record that a trim has cut off, and deletes it. `None` if it is missing, corrupt, or refused by
    /// `decode`: then the operator is told that the records which it names stay behind.
    pub async fn take_trimmed<T>(&self, name: Name, decode: impl FnOnce(&Bytes) -> Option<T>) -> Option<T> {
        let is_corrupt = self.state().trims.corrupt.contains(&name);
        let record = if is_corrupt { None } else { self.get(&name).await };
        self.delete(name);
        let decoded = record.as_ref().and_then(decode);
        let deleted = &mut self.state().draft.deleted;
        deleted.unswept_trims += u32::from(decoded.is_none());
        deleted.malformed += u32::from(decoded.is_none() && !is_corrupt);
        decoded
    }

    /// Tells the operator that the sweep gives a trim up, because a record of its key is missing or can't be decoded.
    pub fn note_malformed_trim(&self) {
        let deleted = &mut self.state().draft.deleted;
        deleted.unswept_trims += 1;
        deleted.malformed += 1;
    }

    /// How much [work](Tx::work) the job has done.
    pub fn work_done(&self) -> usize {
        self.state().draft.work
    }
}

impl State {
    fn note_trim(&mut self, trim: Trim) -> Name {
        let name = if self.root.is_split {
            let name = names::trim_note_at(self.root.revision, trim.id);
            self.on_slotted_note(&name);
            name
        } else {
            self.root.notes += 1;
            names::note(self.root.notes - 1)
        };
        self.draft.write(name.clone(), Some(trim.encode()));
        name
    }
}
