//! How many fields the large hashes and sets of the local replica have. A count in the key's *head* (its record with
//! the empty sort key) could not be merged, so each replica counts for itself, in memory. One scan builds a count, and
//! writes keep it current. Each comes with a digest, by which a coordinator finds that replicas hold the same fields.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use crate::base::id::{BucketId, CommitId, Place, Token};
use crate::base::map::FastMap;
use crate::base::mutants::{Mutant, active};
use crate::base::time::Hlc;
use crate::cluster::ring::Partitions;
use crate::model::causality::{FieldFilter, LwwRecord, Record};
use crate::model::digest::Digest;
use crate::model::key::RecordKey;
use crate::model::keyspace::field_value;
use crate::model::storage::{Kept, ScanPage};
use crate::model::summary::Summary;
use crate::site::field_clocks::FieldClocks;

/// When so many keys are counted, the smaller half is forgotten. A count takes about 500 bytes.
const COUNTS_MAX: usize = 4_096;

/// The sum over some records of one key.
#[derive(Debug)]
pub(crate) struct FieldSum {
    pub head: Option<Arc<Record>>,
    /// The clock of the partition's last FLUSHDB. A later one voids the sum.
    pub partition_cleared_at: Hlc,
    /// The fields that no DEL or FLUSHDB hides, removed ones included.
    records: i64,
    shown: i64,
    /// Fields with an expiry of their own. They leave without a write.
    expiring: i64,
    fields: Digest,
    /// No field before this one shows.
    pub first_shown: Option<RecordKey>,
    /// The highest clock of the fields, hidden ones included.
    highest: Hlc,
    /// All fields, hidden ones included.
    stored: i64,
}

impl FieldSum {
    #[must_use]
    pub(crate) fn new(partition_cleared_at: Hlc) -> Self {
        Self {
            head: None,
            partition_cleared_at,
            records: 0,
            shown: 0,
            expiring: 0,
            fields: Digest::default(),
            first_shown: None,
            highest: Hlc::ZERO,
            stored: 0,
        }
    }

    /// True if there are fields, and a DEL or FLUSHDB hides them all.
    #[must_use]
    pub(crate) fn is_all_hidden(&self) -> bool {
        self.stored > 0 && self.records == 0
    }

    /// Takes the key's new head. False if the fields must be counted again, because it hides some of them but not all.
    fn replace_head(&mut self, head: Option<&Arc<Record>>) -> bool {
        let old = std::mem::replace(&mut self.head, head.cloned());
        let head = head.map(Arc::as_ref);
        if self.filter_of(head).hides_as(&self.filter_of(old.as_deref())) || active(Mutant::FieldCountOutlivesDel) {
            return true;
        }
        *self = Self {
            head: self.head.take(),
            highest: self.highest,
            stored: self.stored,
            ..Self::new(self.partition_cleared_at)
        };
        let hides_all = |head: &LwwRecord| head.fields_dead_up_to() >= self.highest;
        head.and_then(Record::as_lww).is_some_and(hides_all)
    }

    /// Adds a record. The head must come first, since it decides which fields show.
    pub(crate) fn add(&mut self, key: &RecordKey, record: &Arc<Record>) {
        if key.sort_key().is_empty() {
            self.head = Some(Arc::clone(record));
            return;
        }
        self.highest = self.highest.max(record.highest_hlc());
        self.stored += 1;
        let shown_before = self.shown;
        if self.count(key, record, 1) {
            self.fields.add_record(key, Kept::Decoded(record));
        }
        if self.shown > shown_before && self.first_shown.as_ref().is_none_or(|first| key < first) {
            self.first_shown = Some(key.clone());
        }
    }

    fn remove_field(&mut self, key: &RecordKey, record: &Record) {
        self.stored -= 1;
        if self.count(key, record, -1) {
            self.fields.remove_record(key, record);
        }
    }

    /// Counts a field up or down. False if it is hidden: replicas collect such fields at different times.
    fn count(&mut self, key: &RecordKey, record: &Record, step: i64) -> bool {
        let filter = self.filter_of(self.head.as_deref());
        let Some(field) = record
            .as_lww()
            .filter(|field| key.is_field() && !filter.hides_all_of(field))
        else {
            return false;
        };
        self.records += step;
        self.shown += step * i64::from(field_value(field, &filter).is_some());
        self.expiring += step * i64::from(field.expiry.at.is_some());
        true
    }

    fn filter_of(&self, head: Option<&Record>) -> FieldFilter {
        FieldFilter::of_taken(head.and_then(Record::as_lww), self.partition_cleared_at)
    }

    /// The count, with a digest of all that it rests on. `None` for a string, and while a field may expire.
    #[must_use]
    pub(crate) fn summary(&self, name: &RecordKey, partitions: Partitions) -> Option<Summary> {
        if self.expiring > 0 || is_string(self.head.as_deref()) {
            return None;
        }
        let mut digest = if active(Mutant::FieldsUncompared) {
            Digest(self.shown as u128)
        } else {
            self.fields
        };
        digest.add_clear(partitions.of(name), self.partition_cleared_at);
        if let Some(head) = &self.head {
            digest.add_record(name, Kept::Decoded(head));
        }
        let counted = u32::try_from(self.shown).ok()?;
        Some(Summary {
            digest: digest.0,
            counted,
        })
    }
}

fn is_string(head: Option<&Record>) -> bool {
    head.and_then(Record::as_lww).is_some_and(LwwRecord::has_content)
}

/// The next page of a count.
#[derive(Debug)]
pub(crate) struct CountedPage {
    /// The store's token of this page, or of the one before while the scan pauses.
    pub token: Token,
    /// Its first name. The records before it are in the sum.
    pub start: Bytes,
    /// The latest state of the records from there on whose writes the page may or may not show.
    pub written: BTreeMap<RecordKey, Option<Arc<Record>>>,
}

#[derive(Debug)]
pub(crate) struct FieldCount {
    /// The name of the key's head.
    name: RecordKey,
    pub sum: FieldSum,
    /// The sum may be shown once this commit is durable.
    pub last_commit: CommitId,
    /// `None` once the sum covers the whole key.
    pub page: Option<CountedPage>,
}

impl FieldCount {
    /// True if the scan is over, or has no more to find: the head hides every clock up to `highest_field`.
    pub(crate) fn is_known(&self, highest_field: Hlc) -> bool {
        let head = self.sum.head.as_deref().and_then(Record::as_lww);
        let hides_all = |head: &LwwRecord| head.fields_dead_up_to() >= highest_field && self.sum.shown == 0;
        self.page.is_none() || head.is_some_and(hides_all)
    }

    /// Adds the page that was asked for. False if the key can't be counted.
    pub(crate) fn add_page(&mut self, page: ScanPage) -> bool {
        let Some(asked) = self.page.take() else { return false };
        let is_within = |key: &RecordKey| page.next.as_ref().is_none_or(|next| key.as_bytes() < &next[..]);
        let mut records = BTreeMap::from_iter(page.records.into_iter().map(|(key, record)| (key, Some(record))));
        if !active(Mutant::FieldCountMissesWrites) {
            records.extend(asked.written.into_iter().filter(|(key, _)| is_within(key)));
        }
        for (key, record) in &records {
            record.iter().for_each(|record| self.sum.add(key, record));
        }
        page.damaged.is_empty() && !is_string(self.sum.head.as_deref())
    }

    /// False if the write voids the count.
    fn follow(&mut self, key: &RecordKey, old: Option<&Record>, new: Option<&Arc<Record>>) -> bool {
        if let Some(page) = &mut self.page
            && key.as_bytes() >= &page.start[..]
        {
            page.written.insert(key.clone(), new.cloned());
            return true;
        }
        let sum = &mut self.sum;
        if *key == self.name {
            return sum.replace_head(new) && !is_string(sum.head.as_deref());
        }
        old.iter().for_each(|old| sum.remove_field(key, old));
        new.iter().for_each(|new| sum.add(key, new));
        true
    }
}

#[derive(Debug)]
pub(crate) struct FieldCounts {
    /// By bucket and placement hash. Of two keys with one hash, only the later has a count.
    keys: FastMap<(BucketId, u64), FieldCount>,
    pub clocks: FieldClocks,
}

impl FieldCounts {
    /// `started_at` is the node's clock at its start.
    pub(crate) fn new(started_at: Hlc) -> Self {
        Self {
            keys: FastMap::default(),
            clocks: FieldClocks::new(started_at),
        }
    }

    pub(crate) fn find(&mut self, head: &RecordKey) -> Option<&mut FieldCount> {
        self.keys.get_mut(&slot_of(head)).filter(|count| count.name == *head)
    }

    /// Begins a count, which has no page yet.
    pub(crate) fn begin(&mut self, head: &RecordKey, partition_cleared_at: Hlc) {
        if self.keys.len() >= COUNTS_MAX {
            self.forget_smaller_half();
        }
        let count = FieldCount {
            name: head.clone(),
            sum: FieldSum::new(partition_cleared_at),
            last_commit: 0,
            page: None,
        };
        self.keys.insert(slot_of(head), count);
    }

    /// Forgets the count of the key that has this record.
    pub(crate) fn forget(&mut self, key: &RecordKey) {
        self.keys.remove(&slot_of(key));
    }

    /// Forgets the counts of a partition whose records may come or go without a write.
    pub(crate) fn forget_place(&mut self, place: Place, partitions: Partitions) {
        self.keys.retain(|_, count| partitions.place_of(&count.name) != place);
    }

    /// Follows a write of the local replica. `old` is `None` if the record that it replaces is unknown.
    #[inline]
    pub(crate) fn on_write(
        &mut self,
        key: &RecordKey,
        old: Option<Option<&Record>>,
        new: Option<&Arc<Record>>,
        commit: CommitId,
    ) {
        if key.is_field()
            && let Some(field) = new
                .and_then(|record| record.as_lww())
                .filter(|field| field.has_content())
        {
            self.clocks.on_write(key.hash64(), field.highest());
        }
        if self.keys.is_empty() {
            return;
        }
        let count = self.keys.get_mut(&slot_of(key));
        let Some(count) = count.filter(|count| key.as_bytes().starts_with(count.name.as_bytes())) else {
            return;
        };
        count.last_commit = commit;
        if !old.is_some_and(|old| count.follow(key, old, new)) {
            self.keys.remove(&slot_of(key));
        }
    }

    fn forget_smaller_half(&mut self) {
        let mut sizes = Vec::from_iter(self.keys.iter().map(|(slot, count)| (count.sum.stored, *slot)));
        sizes.sort_unstable();
        for (_, slot) in &sizes[..sizes.len() / 2] {
            self.keys.remove(slot);
        }
    }
}

fn slot_of(key: &RecordKey) -> (BucketId, u64) {
    (key.bucket(), key.hash64())
}
