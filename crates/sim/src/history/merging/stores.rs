//! Learns from the stores which timestamps the writes to a merging bucket have got, since no reply tells.
//!
//! An *erasure* is a tombstone that a node writes of its own accord, for what a reset already hides. It is never taken
//! for a reset here, so it excuses no loss.

use torc_core::base::id::NodeId;
use torc_core::base::time::Hlc;
use torc_core::model::causality::{LwwRecord, Payload, Share, Timestamp};
use torc_core::model::keyspace::KeyKind;

use crate::history::merging::{Addition, Call, Cell, Form, MergingHistory, has, number_in};
use crate::history::puts::WriteFate;
use crate::world::disk::Changed;

impl MergingHistory {
    /// Notes what a store or a hint holds now.
    pub(crate) fn learn(&mut self, changed: &Changed) {
        let Some(record) = changed.after.as_lww() else { return };
        for key in self.keys.iter_mut().filter(|key| key.partition_head == changed.key) {
            key.floor = key.floor.max(record.cleared_at);
        }
        let Some(&(key, cell)) = self.by_name.get(&changed.key) else {
            return;
        };
        let key = &mut self.keys[key];
        for (node, writes) in record.writers() {
            let taken = key.taken.entry(*node).or_default();
            *taken = writes.taken.clock.max(*taken);
        }
        if !is_erased(record) {
            let floor = cell.map_or(&mut key.floor, |cell| &mut key.cells[cell].floor);
            *floor = record.floor().max(*floor);
        }
        match cell {
            None => {}
            Some(cell) if key.kind == KeyKind::Set => key.cells[cell].learn_member(record, &self.calls),
            Some(cell) => key.cells[cell].learn_counter(record, changed.key.is_field()),
        }
    }
}

impl Cell {
    fn learn_counter(&mut self, record: &LwwRecord, is_field: bool) {
        if !is_erased(record) {
            self.reset_at = self.reset_at.max(record.timestamp.hlc);
        }
        for (timestamp, sum) in numbers_of(record) {
            let additions = self.additions.iter_mut().enumerate();
            for (_, addition) in additions.filter(|(power, _)| has(sum, *power)) {
                addition.note_stamp(timestamp);
                if timestamp == record.timestamp {
                    addition.note_value(record, is_field);
                }
            }
        }
        let fold = record.observed.as_ref().and_then(|observed| observed.fold);
        for (power, addition) in self.additions.iter_mut().enumerate() {
            addition.is_step_taken |= fold.is_some_and(|fold| has(fold.sum, power));
            for (began, writes) in record
                .observed_shares()
                .iter()
                .filter(|(_, writes)| has(writes.written.sum, power))
            {
                addition.note_write(Form::ObservedStep, (began.dot.actor.node, writes.written.clock));
                addition.is_step_taken |= has(writes.taken.sum, power);
            }
        }
    }

    /// A member has no value that names its `SADD`. A new timestamp may be that of any which can still be applied.
    fn learn_member(&mut self, record: &LwwRecord, calls: &[Call]) {
        if record.payload != Payload::Member {
            self.reset_at = self.reset_at.max(record.timestamp.hlc);
        } else if self.member_stamps.insert(record.timestamp) {
            let is_open =
                |addition: &&mut Addition| matches!(calls[addition.call].fate, WriteFate::Pending | WriteFate::Unknown);
            for addition in self.additions.iter_mut().filter(is_open) {
                addition.note_stamp(record.timestamp);
                addition.note_value(record, true);
            }
        }
    }
}

impl Addition {
    fn note_value(&mut self, record: &LwwRecord, is_field: bool) {
        if is_field && record.has_observed_value() {
            let timestamp = record.timestamp;
            self.note_write(Form::ObservedValue, (timestamp.dot.actor.node, timestamp.hlc));
        }
    }

    fn note_write(&mut self, form: Form, write: (NodeId, Hlc)) {
        self.form = self.form.max(form);
        if self.written.is_none_or(|(_, clock)| write.1 < clock) {
            self.written = Some(write);
        }
    }

    fn note_stamp(&mut self, timestamp: Timestamp) {
        let (lowest, highest) = self.stamped.unwrap_or((timestamp, timestamp));
        self.stamped = Some((lowest.min(timestamp), highest.max(timestamp)));
    }
}

/// True if the value of a record is an erasure.
#[must_use]
pub(crate) fn is_erased(record: &LwwRecord) -> bool {
    record.timestamp == Timestamp::end_of(record.timestamp.hlc)
}

/// The value of a counter and the sum of each share, with their timestamps.
pub(super) fn numbers_of(record: &LwwRecord) -> impl Iterator<Item = (Timestamp, i128)> {
    let value = match &record.payload {
        Payload::Value(value) => number_in(&value.data).map(|number| (record.timestamp, number)),
        _ => None,
    };
    let shares = record.shares.as_slice().iter().map(|share| (share.began, share.sum));
    let observed = (record.observed_shares().iter()).map(|(began, writes)| (*began, writes.written.sum));
    let fold = record.observed.as_ref().and_then(|observed| observed.fold);
    let folded = fold.map(|fold| (fold.into, fold.sum));
    value.into_iter().chain(shares).chain(observed).chain(folded)
}

#[must_use]
pub(crate) fn is_folded(counter: &LwwRecord) -> bool {
    counter.shares.as_slice().iter().any(Share::is_fold)
        || counter.observed.as_ref().is_some_and(|it| it.fold.is_some())
}
