//! What a simulated disk answers to reads, scans and scrubs.

use std::sync::Arc;

use torc_core::consistent::records;
use torc_core::model::bucket::StorageClass;
use torc_core::model::causality::{Record, codec};
use torc_core::model::key::RecordKey;
use torc_core::model::storage::{Corruption, Direction, Range, ScanPage, Scrubbed, StoreError, StoreOp, StoreReply};
use torc_txn::limits::FRONT_BYTES;

use crate::world::disk::Disk;

/// The record of an outline. A simulated store takes every record for a long one.
pub(super) fn outline_of(record: &Arc<Record>) -> Arc<Record> {
    let value = records::value_of(record);
    Arc::new(if **record == Record::plain(value.clone()) {
        Record::plain(value.slice(..value.len().min(FRONT_BYTES)))
    } else {
        codec::read_without_values(&codec::encode(record)).expect("it was just encoded")
    })
}

impl Disk {
    /// Answers a read.
    #[must_use]
    pub(crate) fn read(&self, op: &StoreOp) -> StoreReply {
        if self.is_out_of_service {
            return StoreReply::Failed(StoreError::OutOfService);
        }
        match op {
            StoreOp::Get { key, class } => {
                if *class == StorageClass::Disk && self.is_unreadable(key) {
                    return StoreReply::Failed(StoreError::Damaged);
                }
                StoreReply::Record(self.records(*class).get(key).cloned())
            }
            StoreOp::GetOutline(key) if self.is_unreadable(key) => StoreReply::Failed(StoreError::Damaged),
            StoreOp::GetOutline(key) => StoreReply::Record(self.records(StorageClass::Disk).get(key).map(outline_of)),
            StoreOp::Scan {
                range,
                direction,
                class,
                records_max,
                bytes_max,
                is_background: _,
            } => match self.scan(range, *direction, *class, *records_max, *bytes_max) {
                Ok(page) => StoreReply::Page(page),
                Err(error) => StoreReply::Failed(error),
            },
            StoreOp::ScanIntact(range, size) => StoreReply::Page(self.scan_intact(range, size.records_max)),
            StoreOp::Summarize(ask) => ask.reduce(self.read(&ask.scan())),
            StoreOp::ScanFronts(ask) => ask.reduce(self.read(&ask.scan())),
            StoreOp::HashRange(ask) => ask.reduce(self.read(&ask.scan())),
            StoreOp::ReadLog { group, after, upto } => {
                let log = self.durable.logs.get(group);
                log.map_or(StoreReply::Entries(Vec::new()), |log| log.read(*after, *upto))
            }
            StoreOp::Scrub { from, bytes_max } => StoreReply::Scrubbed(self.scrub(from, *bytes_max)),
            StoreOp::Commit { .. }
            | StoreOp::Apply(_)
            | StoreOp::MarkLost(_)
            | StoreOp::PutMeta(_)
            | StoreOp::ChangeLog(_)
            | StoreOp::Discard(_) => {
                unreachable!("a read")
            }
        }
    }

    pub(super) fn scan(
        &self,
        range: &Range,
        direction: Direction,
        class: StorageClass,
        records_max: u32,
        bytes_max: usize,
    ) -> Result<ScanPage, StoreError> {
        let mut page = ScanPage::default();
        let mut bytes = 0;
        let mut last: Option<&RecordKey> = None;
        for (key, record) in direction.over(self.records(class).iter()) {
            let name = key.as_bytes();
            let is_below = name < &range.start[..];
            let is_above = range.end.as_ref().is_some_and(|end| name >= &end[..]);
            let (is_past, border) = match direction {
                Direction::Forwards => (is_above, Some(key)),
                Direction::Backwards => (is_below, last),
            };
            if is_past {
                break;
            }
            if is_below || is_above || key.bucket() != range.bucket {
                continue;
            }
            last = Some(key);
            let is_full = page.records.len() >= records_max.min(self.page_records_max) as usize || bytes >= bytes_max;
            if is_full && !page.records.is_empty() {
                page.next = border.map(RecordKey::to_bytes);
                break;
            }
            if class == StorageClass::Disk && self.damaged.contains(key) {
                if self.is_corrupt(key) {
                    return Err(StoreError::Damaged);
                }
                page.damaged.push(key.clone());
                continue;
            }
            bytes += record.weight();
            page.records.push((key.clone(), Arc::clone(record)));
        }
        Ok(page)
    }

    fn scan_intact(&self, range: &Range, records_max: u32) -> ScanPage {
        let records = self.records(StorageClass::Disk).iter();
        let mut intact = records.filter(|(key, _)| range.contains(key) && !self.is_damaged(key));
        let records = intact.by_ref().take(records_max.min(self.page_records_max) as usize);
        ScanPage {
            records: records.map(|(key, record)| (key.clone(), Arc::clone(record))).collect(),
            next: intact.next().map(|(key, _)| key.to_bytes()),
            ..ScanPage::default()
        }
    }

    pub(super) fn is_corrupt(&self, key: &RecordKey) -> bool {
        let within = |part: &Corruption| (&part.first[..]..=&part.last[..]).contains(&key.as_bytes());
        self.corrupt.iter().any(within)
    }

    pub(super) fn is_unreadable(&self, key: &RecordKey) -> bool {
        self.damaged.contains(key) || (self.is_corrupt(key) && !self.applied.contains_key(key))
    }

    /// Scrubs the next `bytes_max` bytes of records, in the order of their names.
    fn scrub(&self, from: &[u8], bytes_max: u64) -> Scrubbed {
        if let Some(all) = self.file_bytes {
            let start = from.try_into().map_or(0, u64::from_be_bytes);
            let end = all.min(start + bytes_max);
            return Scrubbed {
                bytes: end - start,
                next: (end < all).then(|| end.to_be_bytes().to_vec().into()),
                done_per_mille: (end * 1_000 / all) as u16,
                ..Scrubbed::default()
            };
        }
        let mut part = Scrubbed::default();
        if from.is_empty() {
            part.corrupt = self.corrupt.clone();
        }
        for (key, record) in &self.applied {
            if key.as_bytes() < from {
                continue;
            }
            if part.bytes >= bytes_max {
                part.next = Some(key.to_bytes());
                break;
            }
            part.bytes += record.weight() as u64;
            if self.damaged.contains(key) && !self.is_corrupt(key) {
                part.damaged.push(key.clone());
            } else {
                part.records += 1;
            }
        }
        part
    }
}
