//! A replica's check of a batch of records that tombstone GC wants to remove: does its disk hold exactly these records,
//! and no field under a head among them? The batch is sorted, so one scan answers that. The scan skips from the end of
//! each page to the next key of the batch. A Redis key's *head* is its record with the empty sort key; the fields of a
//! hash are further records under it. A *place* is one partition of one bucket.

use std::sync::Arc;

use bytes::Bytes;

use crate::available::tombstone_gc::dead::is_dead;
use crate::available::tombstone_gc::local_data::Copies;
use crate::base::id::{Epoch, NodeId, OpId, Place};
use crate::base::mutants::{Mutant, active};
use crate::base::time::{Hlc, Time, Wall};
use crate::model::causality::codec::record_hash;
use crate::model::causality::{LwwRecord, Record};
use crate::model::key::{FIELD_PREFIX, RecordKey};
use crate::model::keyspace::range_of_key;
use crate::model::storage::{Range, ScanPage};
use crate::site::Site;

/// What the primary replica asks.
#[derive(Debug)]
pub(super) struct Question {
    pub asker: NodeId,
    pub op: OpId,
    pub place: Place,
    /// Above 0: the replica is to *pin* the records, which is to promise, under this number, to remove them when told.
    pub generation: u64,
    /// The records must have been here for the whole grace period.
    pub is_aged: bool,
    /// The name and hash of each record.
    pub entries: Vec<(RecordKey, u128)>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Seen {
    /// The highest clock of the record, or of the expired head that hides it. `None` until the record is found with the
    /// hash that the question gives.
    clock: Option<Hlc>,
    has_fields: bool,
}

#[derive(Debug)]
pub(super) struct Check {
    pub question: Question,
    /// The place's epoch (its version in the ring) when the question came.
    pub epoch: Epoch,
    pub asked_at: Time,
    /// What the scan has seen of each entry.
    seen: Vec<Seen>,
    /// The head seen last: fields follow it.
    head: Option<(RecordKey, Arc<Record>)>,
    /// What is left to read; `None` at the end.
    pub range: Option<Range>,
}

impl Check {
    /// The entries must be sorted, and of the place.
    pub(super) fn new(question: Question, site: &Site) -> Self {
        let range = question.entries.first().zip(question.entries.last());
        let range = range.map(|((first, _), (last, _))| Range {
            bucket: question.place.1,
            start: Bytes::copy_from_slice(first.group()),
            end: Some(end_of_fields(last).max(Bytes::from([last.as_bytes(), &[0]].concat()))),
        });
        Self {
            epoch: site.routing.epoch_at(question.place),
            asked_at: site.now.time,
            seen: vec![Seen::default(); question.entries.len()],
            head: None,
            range,
            question,
        }
    }

    pub(super) fn on_page(&mut self, page: &ScanPage, copies: &impl Copies, wall: Wall) {
        let Some(range) = self.range.take() else { return };
        let entries = &self.question.entries;
        let mut at = entries.partition_point(|entry| entry.0.as_bytes() < &range.start[..]);
        for (key, record) in &page.records {
            at += entries[at..].iter().take_while(|entry| entry.0 < *key).count();
            // What is being written is not durable, and may be something else in a moment.
            let is_held = |entry: &(RecordKey, u128)| {
                entry.0 == *key && entry.1 == record_hash(key, record) && !copies.is_busy_with(key)
            };
            if key.sort_key().is_empty() {
                self.head = Some((key.clone(), Arc::clone(record)));
            }
            if entries.get(at).is_some_and(is_held) && !self.is_live_field(key, record, copies, wall) {
                self.seen[at].clock = Some(record.highest_hlc().max(self.expired_head_clock(key, wall)));
            }
        }
        let names = page.records.iter().map(|record| &record.0).chain(&page.damaged);
        for field in names.filter(|name| name.is_field()) {
            if let Some(head) = self.head_of(field) {
                self.seen[head].has_fields = true;
            }
        }
        let start = page.next.as_ref().and_then(|next| self.first_open(next));
        self.range = start.map(|start| Range { start, ..range });
    }

    /// The indexes of the entries that this replica can't confirm.
    pub(super) fn differing(&self, site: &Site) -> Vec<u16> {
        let Question { place, entries, .. } = &self.question;
        let needs_age = self.question.is_aged && !active(Mutant::AgeAtPrimaryAlone);
        let age = site.age_at(*place);
        let is_old = |key: &RecordKey, clock| !needs_age || age.as_ref().is_some_and(|age| age.covers(key, clock));
        // In a lost range, only its tombstone tells a deleted key from a lost one.
        let is_needed = |key: &RecordKey| {
            !active(Mutant::LostRangeCollected)
                && site.losses.of(*place).is_some_and(|lost| {
                    lost.covers(key)
                        || (key.sort_key().is_empty() && lost.overlapping(&range_of_key(key)).next().is_some())
                })
        };
        let mut differing = Vec::new();
        for (at, (seen, (key, _))) in self.seen.iter().zip(entries).enumerate() {
            let has_fields = seen.has_fields && !active(Mutant::HeadGoesBeforeFields);
            if has_fields || is_needed(key) || !seen.clock.is_some_and(|clock| is_old(key, clock)) {
                differing.push(at as u16);
            }
        }
        differing
    }

    /// The clock of a field's head if that has expired, else zero. Such a field has been dead only for as long as that
    /// head has been here: before that, a `PERSIST` could still read the hash as alive.
    fn expired_head_clock(&self, key: &RecordKey, wall: Wall) -> Hlc {
        let head = (self.head.as_ref()).filter(|head| key.is_field() && head.0.as_bytes() == key.group());
        let has_expired = |head: &LwwRecord| head.is_expired(wall) || head.taking_expired(wall).observed.is_some();
        let expired = head.filter(|head| head.1.as_lww().is_some_and(has_expired));
        expired.map_or(Hlc::ZERO, |head| head.1.highest_hlc())
    }

    /// Each replica judges a field by its own head: the primary's may lack a later EXPIRE or PERSIST.
    fn is_live_field(&self, key: &RecordKey, record: &Record, copies: &impl Copies, wall: Wall) -> bool {
        if !key.is_field() || record.as_lww().is_none() || active(Mutant::FieldJudgedByPrimary) {
            return false;
        }
        let head = self.head.as_ref().filter(|head| head.0.as_bytes() == key.group());
        !is_dead(
            key,
            record,
            head.and_then(|head| head.1.as_lww()),
            copies.cleared_at(key),
            wall,
        )
    }

    /// The first name from `next` on that may still change the answer: an entry, its head, or a field under an earlier
    /// head.
    fn first_open(&self, next: &Bytes) -> Option<Bytes> {
        let entries = &self.question.entries;
        let passed = entries.partition_point(|entry| entry.0.as_bytes() < &next[..]);
        let head = entries[..passed].last().and_then(|last| self.head_of(&last.0));
        let open_head = head
            .filter(|&head| !self.seen[head].has_fields)
            .map(|head| &entries[head].0);
        let field = open_head
            .filter(|head| *next < end_of_fields(head))
            .map(|head| head.with_sort_key(&[FIELD_PREFIX]).to_bytes().max(next.clone()));
        let entry = entries.get(passed).map(|(key, _)| {
            let is_head_ahead = key.group() >= &next[..];
            Bytes::copy_from_slice(if is_head_ahead { key.group() } else { key.as_bytes() })
        });
        field.into_iter().chain(entry).min()
    }

    /// The index of the entry that is the head of this record's key.
    fn head_of(&self, key: &RecordKey) -> Option<usize> {
        let entries = &self.question.entries;
        let head = key.group();
        entries.binary_search_by(|entry| entry.0.as_bytes().cmp(head)).ok()
    }
}

/// The first name after all fields of a record's key.
fn end_of_fields(key: &RecordKey) -> Bytes {
    key.with_sort_key(&[FIELD_PREFIX + 1]).to_bytes()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::collection::btree_map;
    use proptest::prelude::*;

    use super::*;
    use crate::available::tombstone_gc::tests::NoCopies;
    use crate::base::id::{BucketId, PartitionId};
    use crate::model::causality::{Expiry, Payload, Timestamp, Value};
    use crate::site::tests::alone;

    /// Heads, fields, and the sort keys before and after the fields.
    fn records() -> impl Strategy<Value = BTreeMap<RecordKey, Arc<Record>>> {
        const SORT_KEYS: [&[u8]; 7] = [b"", b"", b"\0a", b"\0b", b"\x01f", b"\x01g", b"s"];
        let key = (0..6_u64, 0..SORT_KEYS.len());
        let key = key.prop_map(|(hash, sort)| RecordKey::new(BucketId(1), hash, b"k", SORT_KEYS[sort]));
        // As a head the tombstone hides the value.
        let value = LwwRecord {
            timestamp: Timestamp {
                hlc: Hlc(1),
                ..Timestamp::ZERO
            },
            payload: Payload::Value(Value::plain("v".into())),
            ..LwwRecord::default()
        };
        let record = prop_oneof![Just(Record::partition_head(Hlc(1))), Just(Record::Lww(value))].prop_map(Arc::new);
        btree_map(key, record, 0..20)
    }

    fn check_of(asked: &BTreeMap<RecordKey, Arc<Record>>, site: &Site) -> Check {
        let entries = asked
            .iter()
            .map(|(key, record)| (key.clone(), record_hash(key, record)));
        let question = Question {
            asker: site.id,
            op: OpId(1),
            place: (PartitionId(0), BucketId(1)),
            generation: 0,
            is_aged: false,
            entries: entries.collect(),
        };
        Check::new(question, site)
    }

    #[test]
    fn a_field_of_an_expired_hash_is_no_older_than_the_expiry() {
        let at = |hlc| Timestamp {
            hlc: Hlc(hlc),
            ..Timestamp::ZERO
        };
        let record = |payload, expiry| {
            Arc::new(Record::Lww(LwwRecord {
                timestamp: at(5),
                payload,
                expiry,
                ..LwwRecord::default()
            }))
        };
        let expiry = Expiry {
            timestamp: at(9),
            at: Some(Wall(1)),
        };
        let head = RecordKey::new(BucketId(1), 7, b"k", b"");
        let value = Value::plain("v".into());
        let field = head.with_sort_key(&[FIELD_PREFIX, b'f']);
        let stored = record(Payload::Value(value), Expiry::default());
        let site = alone();
        let mut check = check_of(&BTreeMap::from([(field.clone(), stored.clone())]), &site);
        let page = ScanPage {
            records: vec![(head, record(Payload::HashHead, expiry)), (field, stored)],
            ..ScanPage::default()
        };
        check.on_page(&page, &NoCopies, Wall(1 << 40));
        assert_eq!(check.seen[0].clock, Some(Hlc(9)));
    }

    proptest! {
        #[test]
        fn it_confirms_what_look_ups_of_each_record_would(disk in records(), asked in records(), size in 1..5_usize) {
            let site = alone();
            let mut check = check_of(&asked, &site);
            while let Some(Range { start, end, .. }) = check.range.clone() {
                let names = start..end.expect("an end");
                let mut within = disk.clone().into_iter().filter(|(key, _)| names.contains(&key.to_bytes()));
                let page = ScanPage {
                    records: within.by_ref().take(size).collect(),
                    next: within.next().map(|(key, _)| key.to_bytes()),
                    ..ScanPage::default()
                };
                check.on_page(&page, &NoCopies, Wall(0));
            }
            let has_fields = |head: &RecordKey| disk.keys().any(|key| key.is_field() && key.group() == head.as_bytes());
            let is_deleted = |key: &RecordKey| disk.get(key).is_some_and(|record| record.is_tombstone());
            let lives = |key: &RecordKey| key.is_field() && !is_deleted(key) && !is_deleted(&key.with_sort_key(b""));
            let differs = |key: &RecordKey| disk.get(key) != asked.get(key) || has_fields(key) || lives(key);
            let expected = (0..).zip(asked.keys()).filter(|(_, key)| differs(key)).map(|(at, _)| at);
            prop_assert_eq!(check.differing(&site), expected.collect::<Vec<u16>>());
        }
    }
}
