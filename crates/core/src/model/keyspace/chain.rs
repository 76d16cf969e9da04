//! Chained updates of one key: each is applied to the result of the one before, with one read and one batch of writes.
//! The key's *head* is its record under the empty sort key. A write is a set of last-writer-wins *registers* (value,
//! expiry, clear) to merge into a record.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::base::mutants::{Mutant, active};
use crate::base::time::Wall;
use crate::model::causality::{LwwRecord, Record, Shares};
use crate::model::key::RecordKey;
use crate::model::keyspace::{Applied, Gathered, NextTimestamp, Update, UpdateReply, Want, apply, want_of};
use crate::model::outcome::Cause;

/// True if two updates may share a read: they are of the same kind, and so need the same part of the key. A second read
/// ([`crate::model::keyspace::second_read`]) for one then serves both.
#[must_use]
pub(crate) fn may_share(one: &Update, other: &Update) -> bool {
    let sets_fields = |update| matches!(update, &Update::HashSet(_) | &Update::HashSetEach(_));
    let adds_members = |update| matches!(update, &Update::SetAdd(_) | &Update::SetAddEach(_));
    if (sets_fields(one) && sets_fields(other)) || (adds_members(one) && adds_members(other)) {
        return true;
    }
    let wants = (want_of(one), want_of(other));
    let reads_alike = matches!(wants, (Want::Fields(_), Want::Fields(_))) || wants.0 == wants.1;
    std::mem::discriminant(one) == std::mem::discriminant(other) && reads_alike
}

/// Extends `want` by what `other` needs.
pub(crate) fn add_want(want: &mut Want, other: &Update) {
    if let (Want::Fields(fields), Want::Fields(more)) = (want, want_of(other)) {
        fields.extend(more);
    }
}

/// Updates being applied one after another.
#[derive(Debug)]
pub struct Chain<'a> {
    /// The key of the head.
    pub head: &'a RecordKey,
    /// What is read of the key, with what has been written since.
    pub gathered: &'a mut Gathered,
    pub wall: Wall,
    /// The bucket's limit on the length of a value.
    pub value_bytes_max: u32,
    /// By sort key: the registers to merge into the record there.
    pub writes: BTreeMap<Bytes, LwwRecord>,
}

impl Chain<'_> {
    /// Applies the next update and returns its reply. `is_last`: no other update will see its result.
    ///
    /// # Errors
    /// As [`apply`]; nothing of it is written.
    pub fn apply(
        &mut self,
        update: &Update,
        is_last: bool,
        timestamps: &mut dyn NextTimestamp,
    ) -> Result<UpdateReply, Cause> {
        let applied = apply(update, self.gathered, self.wall, self.value_bytes_max, timestamps)?;
        let Applied { writes, reply } = applied;
        for (sort, mut registers) in writes {
            // The increments of one record make one share.
            if let [step] = registers.shares.as_slice()
                && let Some(&[mut earlier]) = self.writes.get(&sort).map(|known| known.shares.as_slice())
            {
                earlier.add(step);
                registers.shares = Shares::of(earlier);
            }
            if !is_last && !active(Mutant::CoalescedSeesOld) {
                let key = self.head.with_sort_key(&sort);
                self.gathered.absorb(&key, &Record::Lww(registers.clone()));
            }
            let known = self.writes.entry(sort).or_default();
            known.merge(&registers);
        }
        Ok(reply)
    }
}
