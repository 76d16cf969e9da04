//! Follows the copies of additions and resets in a merging bucket. An addition is owed until faults destroy its last
//! copy. It is *buried* once replicas have stored a reset with a greater timestamp, and stays so until faults destroy
//! the last copy of that. Tombstone GC ends no burial.

use torc_core::model::causality::{LwwRecord, Payload, Record, Timestamp};
use torc_core::model::key::RecordKey;
use torc_core::model::keyspace::KeyKind;

use crate::excuses::Excuse;
use crate::history::History;
use crate::history::keys::KeyHistory;
use crate::history::merging::stores::numbers_of;
use crate::history::merging::{CallId, Cell, Form, MergedKey, MergingHistory, has};
use crate::history::puts::WriteFate;
use crate::world::World;
use crate::world::data_centres::answers_of;

const FORMS: [Form; 3] = [Form::Timed, Form::ObservedValue, Form::ObservedStep];

impl MergingHistory {
    /// Notes how a call has ended.
    pub(crate) fn end(&mut self, key: usize, id: CallId, fate: WriteFate, history: &History, world: &World) {
        let call = &mut self.calls[id];
        call.fate = fate;
        call.ended_us = world.now_us;
        if self.keys[key].lost_at_us >= Some(call.sent_us) {
            self.review(key, history, world);
        }
        self.keys[key].bury(history, world);
    }

    /// Takes over the losses that `history` has just noted.
    pub(crate) fn follow_losses(&mut self, history: &History, world: &World) {
        for key in 0..self.keys.len() {
            let this = &mut self.keys[key];
            let records = this.cells.iter().map(|cell| cell.record).chain([this.head]);
            this.lost_at_us = records.filter_map(|record| history.keys[record].lost_at_us).max();
            if this.lost_at_us == Some(world.now_us) {
                self.review(key, history, world);
            }
        }
    }

    /// A host has dropped a hint. After a loss, that may have been the last copy.
    pub(crate) fn on_hint_gone(&mut self, name: &RecordKey, history: &History, world: &World) {
        for key in 0..self.keys.len() {
            let is_its = self.keys[key].partition_head == *name || self.by_name.get(name).is_some_and(|of| of.0 == key);
            if is_its && self.keys[key].lost_at_us.is_some() {
                self.review(key, history, world);
            }
        }
    }

    /// Tombstone GC has removed a record from a replica. Nothing that it had, or had replaced, may show again.
    pub(crate) fn on_collected(&mut self, name: &RecordKey, record: &Record) {
        let (Some(&(key, Some(cell))), Some(record)) = (self.by_name.get(name), record.as_lww()) else {
            return;
        };
        let cell = &mut self.keys[key].cells[cell];
        let above = Timestamp::end_of(record.last_write().hlc.next());
        cell.collected_below = cell.collected_below.max(above);
        FORMS.into_iter().for_each(|form| cell.bury_below(above, form));
    }

    /// Ends the promises about a key whose copies are all gone.
    fn review(&mut self, key: usize, history: &History, world: &World) {
        let key = &mut self.keys[key];
        for cell in 0..key.cells.len() {
            let record = &history.keys[key.cells[cell].record];
            let standing = FORMS.map(|form| key.reset_in(cell, form, history, |name| copies_of(name, record, world)));
            let cell = &mut key.cells[cell];
            // Only other replicas could remember what was collected after a disk was copied.
            if matches!(record.replicas[..], [only] if world.hosts[only].has_old_disk) {
                cell.collected_below = Timestamp::ZERO;
            }
            let copies = copies_of(&record.name, record, world);
            for (power, addition) in cell.additions.iter_mut().enumerate() {
                addition.buried_by = addition
                    .buried_by
                    .min(standing[addition.form as usize].max(cell.collected_below));
                let holds = |copy: &&LwwRecord| match addition.stamped {
                    Some((lowest, _)) if copy.payload == Payload::Member => copy.timestamp >= lowest,
                    _ => numbers_of(copy).any(|(_, sum)| has(sum, power)),
                };
                let call = &self.calls[addition.call];
                let is_struck = call.fate == WriteFate::Acknowledged && key.lost_at_us >= Some(call.sent_us);
                addition.is_void |= is_struck && !copies.iter().any(holds);
            }
        }
    }
}

impl MergedKey {
    /// Buries what the replicas' resets have taken. A move keeps only what w of the old replicas hold, and w of the
    /// new.
    fn bury(&mut self, history: &History, world: &World) {
        let head = &history.keys[self.head];
        let needed = |replicas: usize| match world.setup.ring {
            Some(_) => usize::from(answers_of(head.bucket.w, replicas as u8)),
            None => 1,
        };
        let sets = old_and_new_replicas(head, world);
        for (cell, form) in (0..self.cells.len()).flat_map(|cell| FORMS.map(|form| (cell, form))) {
            if !self.cells[cell].additions.iter().any(|addition| addition.form == form) {
                continue;
            }
            let at_replica = |&host: &usize| {
                self.reset_in(cell, form, history, |name| {
                    Vec::from_iter(world.believed(host, name).and_then(|record| record.as_lww()))
                })
            };
            let kept_by = |replicas: &Vec<usize>| {
                let mut resets = Vec::from_iter(replicas.iter().map(at_replica));
                resets.sort_unstable();
                resets[resets.len() - needed(resets.len())]
            };
            let kept = sets.iter().filter(|replicas| !replicas.is_empty()).map(kept_by).min();
            if sets[0] != sets[1]
                && sets
                    .iter()
                    .any(|replicas| !replicas.is_empty() && Some(kept_by(replicas)) > kept)
            {
                world.coverage.excuse(Excuse::ResetDuringMove);
            }
            self.cells[cell].bury_below(kept.unwrap_or(Timestamp::ZERO), form);
        }
    }

    /// The greatest timestamp of a write that replaces or hides a cell's additions of one form, among the given
    /// copies of each record.
    fn reset_in<'a>(
        &self,
        cell: usize,
        form: Form,
        history: &History,
        copies: impl Fn(&RecordKey) -> Vec<&'a LwwRecord>,
    ) -> Timestamp {
        let mut heads = copies(&self.partition_head);
        if self.kind != KeyKind::String {
            heads.extend(copies(&history.keys[self.head].name));
        }
        let clear_of = |head: &&LwwRecord| {
            if form == Form::Timed {
                head.cleared_at
            } else {
                head.floor()
            }
        };
        let clears = heads.iter().map(clear_of).map(Timestamp::end_of);
        let own = copies(&history.keys[self.cells[cell].record].name);
        let writes = own.iter().map(|record| match form {
            Form::Timed | Form::ObservedValue => record.timestamp,
            Form::ObservedStep => Timestamp::end_of(record.floor()),
        });
        clears.chain(writes).max().unwrap_or(Timestamp::ZERO)
    }
}

impl Cell {
    fn bury_below(&mut self, reset: Timestamp, form: Form) {
        for addition in self.additions.iter_mut().filter(|addition| addition.form == form) {
            if addition.stamped.is_some_and(|(_, highest)| highest < reset) {
                addition.buried_by = addition.buried_by.max(reset);
            }
        }
    }
}

/// The hosts that hold a key before and after the move of its partition; the same twice if none is under way.
fn old_and_new_replicas(key: &KeyHistory, world: &World) -> [Vec<usize>; 2] {
    let part = world.ring.part(world.ring.partitions().place_of(&key.name));
    let change = part.and_then(|part| part.change);
    let ends = change.map_or([None, None], |change| [change.source, change.target]);
    let [source, target] = ends.map(|node| node.map(|node| world.index_of(node)));
    let staying = (key.replicas.iter().copied()).filter(|&host| Some(host) != source && Some(host) != target);
    [source, target].map(|end| staying.clone().chain(end).collect())
}

/// The copies of a record at the replicas of `key`, and in the hints of its fallbacks.
fn copies_of<'a>(name: &RecordKey, key: &'a KeyHistory, world: &'a World) -> Vec<&'a LwwRecord> {
    let stored = key.replicas.iter().filter_map(|&host| world.believed(host, name));
    let keepers = key.fallbacks.iter().filter(|&&host| !world.is_removed(host));
    let hints = keepers.flat_map(|&host| world.hosts[host].disk.believed_hints());
    let kept = hints.filter(|hint| hint.0.1 == *name).map(|hint| hint.1);
    stored.chain(kept).filter_map(|record| record.as_lww()).collect()
}
