//! Decides whether a read has met a key that may be lost: a record that is absent in a
//! [lost range](crate::model::loss), and that no later `SET`, `DEL` or `FLUSHDB` has replaced. A Redis key's *head* is
//! its record with the empty sort key; the fields of a hash are further records under it.

use crate::available::coordinator::merged::Merged;
use crate::base::mutants::{Mutant, active};
use crate::base::time::{Hlc, Wall};
use crate::model::causality::{LwwRecord, Record, SiblingsRecord};
use crate::model::key::{FIELD_PREFIX, RecordKey};
use crate::model::keyspace::{Gathered, Want};
use crate::model::loss::LostRange;
use crate::model::outcome::Cause;
use crate::model::read::ReadWant;
use crate::model::storage::Range;

/// The failure of such a read.
pub(super) fn lost_cause() -> Cause {
    let text = "records that this request needs may be lost: no replica has a good copy of their range; write the key \
                anew, restore a backup, or accept the loss with `torc admin scrub --drop-lost`";
    Cause::Unavailable(text.into())
}

impl Merged {
    /// The lost ranges within the part of this range that was read.
    pub(super) fn lost_in(&self, range: &Range) -> Vec<&LostRange> {
        if self.lost.is_empty() {
            return Vec::new();
        }
        let read = Range {
            end: self.complete_up_to.clone().or_else(|| range.end.clone()),
            ..range.clone()
        };
        let all = self.lost.as_slice().iter();
        all.filter(|lost| lost.range.overlap(&read).is_some() && !self.has_replaced(lost))
            .collect()
    }

    /// True if this record was read, and may be lost.
    pub(super) fn has_lost(&self, key: &RecordKey) -> bool {
        self.lost_at(key).is_some()
    }

    /// True if a read of a Redis key, or of a single record, lacks what `want` needs. `gathered` includes this read.
    pub(super) fn lacks(&self, asked: &ReadWant, (gathered, want): (&Gathered, &Want), wall: Wall) -> bool {
        if self.lost.is_empty() {
            return false;
        }
        let may_show = |found_at: Hlc| !gathered.hides_fields_up_to(found_at, wall);
        match asked {
            ReadWant::Records { keys, .. } => keys.iter().any(|key| {
                let lost_at = self.lost_at(key);
                lost_at.is_some_and(|at| !key.is_field() || may_show(at))
            }),
            ReadWant::Range { range, .. } => {
                // The start comes from a client's cursor, and may be no key.
                let Some(head) = RecordKey::from_bytes(&range.start).map(|first| first.with_sort_key(&[])) else {
                    return !self.lost_in(range).is_empty();
                };
                if range.contains(&head) && self.has_lost(&head) {
                    return true;
                }
                let is_decided = *want == Want::Head && gathered.has_shown_part(wall);
                let fields = Range {
                    start: range.start.clone().max(head.with_sort_key(&[FIELD_PREFIX]).to_bytes()),
                    ..range.clone()
                };
                let lacks_fields = self.lost_in(&fields).iter().any(|lost| may_show(lost.found_at));
                lacks_fields && !is_decided && !active(Mutant::LostFieldsUnnoticed)
            }
        }
    }

    /// When the last loss was found that may have taken this record.
    fn lost_at(&self, key: &RecordKey) -> Option<Hlc> {
        let open = self
            .lost
            .around(key)
            .filter(|lost| self.cleared_at(key) < lost.found_at);
        let found_at = open.map(|lost| lost.found_at).max()?;
        (!self.has_written(key)).then_some(found_at)
    }

    /// True if `FLUSHDB` has cleared the range since it was lost, or if it is one record, which was written again.
    fn has_replaced(&self, lost: &LostRange) -> bool {
        let Some(first) = RecordKey::from_bytes(&lost.range.start) else {
            return self.is_cleared(lost);
        };
        self.is_cleared(lost) || (lost.range == Range::of_record(&first) && self.has_written(&first))
    }

    fn is_cleared(&self, lost: &LostRange) -> bool {
        let mut places = self.partitions.places(&lost.range);
        places.all(|place| self.cleared_at(&self.partitions.head(place)) >= lost.found_at)
    }

    /// True if the record is there, and is not the empty one that a repair puts in place of a corrupt one.
    fn has_written(&self, key: &RecordKey) -> bool {
        self.record(key).is_some_and(|record| match &**record {
            Record::Lww(record) => *record != LwwRecord::default(),
            Record::Siblings(record) => *record != SiblingsRecord::default(),
        })
    }
}
