//! Summaries of ranges, for listings and counts: what a replica sends in place of its records. The store makes them on
//! the thread that reads the range.
//!
//! The digest covers all that a merge and a listing look at: the names, the records but for their values, the clears,
//! and where the page ends. So replicas with equal digests hold what their merge would hold. A digest of the visible
//! keys would not do: two replicas can each show a key that their merge hides, or hide one that it shows.

use std::sync::Arc;

use bytes::Bytes;
use twox_hash::XxHash3_128;

use crate::base::limits::PAGE_BYTES_MAX;
use crate::base::mutants::{Mutant, active};
use crate::base::time::{Hlc, Wall};
use crate::model::bucket::StorageClass;
use crate::model::causality::{Payload, Record, Value, codec};
use crate::model::key::RecordKey;
use crate::model::keyspace::listed::listed_as;
use crate::model::storage::{Direction, Range, ScanPage, StoreOp, StoreReply};

type Named = (RecordKey, Arc<Record>);

/// What comes with the digest. The records of a summary have empty values, and must never be stored.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Detail {
    Nothing,
    /// All records.
    Keys,
    /// The records of the first and the last key, which may go on in other pages. The keys between those are counted if
    /// they are visible at this moment.
    Count(Wall),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Summary {
    pub digest: u128,
    /// The visible keys that were counted, and whose records are left out.
    pub counted: u32,
}

/// A request to the store for the summary of the first page of a range.
#[derive(Clone, PartialEq, Debug)]
pub struct Summarize {
    pub range: Range,
    pub class: StorageClass,
    pub records_max: u32,
    pub detail: Detail,
    /// Sorted by placement hash. From each hash on, all up to that clock is cleared. Of equal hashes the last counts.
    pub clears: Vec<(u64, Hlc)>,
}

impl Summarize {
    /// The scan whose reply [`Self::reduce`] takes.
    #[must_use]
    pub fn scan(&self) -> StoreOp {
        StoreOp::Scan {
            range: self.range.clone(),
            direction: Direction::Forwards,
            class: self.class,
            records_max: self.records_max,
            bytes_max: PAGE_BYTES_MAX,
            is_background: false,
        }
    }

    /// Turns a page into its summary. A failure stays what it is.
    #[must_use]
    pub fn reduce(&self, mut reply: StoreReply) -> StoreReply {
        if let StoreReply::Page(page) = &mut reply {
            page.records.retain(|named| !self.is_cleared(named));
            page.records.iter_mut().for_each(|(_, record)| drop_values(record));
            let (digest, mut counted) = (self.digest(page), 0);
            match self.detail {
                Detail::Nothing => page.records = Vec::new(),
                Detail::Keys => {}
                Detail::Count(wall) => counted = self.count_inner_keys(&mut page.records, wall),
            }
            page.summary = Some(Box::new(Summary { digest, counted }));
        }
        reply
    }

    fn cleared_at(&self, name: &RecordKey) -> Hlc {
        let reached = self.clears.partition_point(|(from, _)| *from <= name.hash64());
        self.clears[..reached].last().map_or(Hlc::ZERO, |(_, at)| *at)
    }

    /// Replicas collect cleared records at different times, so those must not reach the digest.
    fn is_cleared(&self, (name, record): &Named) -> bool {
        let is_below_clear = record
            .as_lww()
            .is_some_and(|lww| lww.highest() <= self.cleared_at(name));
        is_below_clear || name.is_partition_head()
    }

    fn digest(&self, page: &ScanPage) -> u128 {
        let mut bytes = Vec::with_capacity(128 * page.records.len());
        let push_name = |name: &[u8], bytes: &mut Vec<u8>| {
            bytes.extend_from_slice(&(name.len() as u32).to_le_bytes());
            bytes.extend_from_slice(name);
        };
        push_name(page.next.as_deref().unwrap_or_default(), &mut bytes);
        bytes.extend_from_slice(&(self.clears.len() as u32).to_le_bytes());
        for (from, at) in &self.clears {
            bytes.extend_from_slice(&from.to_le_bytes());
            bytes.extend_from_slice(&at.0.to_le_bytes());
        }
        for (name, record) in &page.records {
            push_name(name.as_bytes(), &mut bytes);
            if !active(Mutant::SummaryOfNamesAlone) {
                codec::encode_into(record, &mut bytes);
            }
        }
        XxHash3_128::oneshot(&bytes)
    }

    /// Removes the records of all keys but the first and the last, and returns how many of those keys are visible.
    fn count_inner_keys(&self, records: &mut Vec<Named>, wall: Wall) -> u32 {
        let mut keys = records.chunk_by(|one, other| one.0.group() == other.0.group());
        let first = keys.next().map_or(0, <[Named]>::len);
        let last = keys.next_back().map_or(0, <[Named]>::len);
        let counted = keys.filter(|key| self.is_visible(key, wall)).count();
        records.drain(first..records.len() - last);
        counted as u32
    }

    /// Takes all records of one key.
    fn is_visible(&self, records: &[Named], wall: Wall) -> bool {
        let (first_name, first) = &records[0];
        let head = first_name.sort_key().is_empty().then_some(&**first);
        let cleared_at = self.cleared_at(first_name);
        let is_listed = |(name, record): &Named| listed_as(name, record, head, cleared_at, wall).is_some();
        records.iter().any(is_listed)
    }
}

fn drop_values(record: &mut Arc<Record>) {
    let empty = |payload: &mut Payload| {
        if let Payload::Value(value) = payload {
            *value = Value::plain(Bytes::new());
        }
    };
    match Arc::make_mut(record) {
        Record::Lww(record) => empty(&mut record.payload),
        Record::Siblings(record) => record.siblings.iter_mut().for_each(|one| empty(&mut one.1.payload)),
    }
}
