//! The records of `memory` buckets: never on disk, and gone with the process. Only the node's thread uses them, so
//! their reads and writes are answered at once.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::sync::Arc;

use bytes::Bytes;
use torc_core::model::causality::Record;
use torc_core::model::key::RecordKey;
use torc_core::model::storage::{Direction, Range, ScanPage};

use crate::base::ranges::within_bucket;
use crate::memory::decoded::weight_of;

/// The records of all `memory` buckets, in key order.
#[derive(Debug, Default)]
pub(crate) struct MemoryRecords {
    /// Keyed by plain bytes, so that a scan may begin at bytes that are no valid `RecordKey`.
    records: BTreeMap<Bytes, Arc<Record>>,
    /// The memory that the records take.
    pub bytes: u64,
}

impl MemoryRecords {
    pub(crate) fn get(&self, key: &RecordKey) -> Option<&Arc<Record>> {
        self.records.get(key.as_bytes())
    }

    /// Writes a record, or removes it.
    pub(crate) fn put(&mut self, key: &RecordKey, record: Option<&Record>) {
        let replaced = match record {
            Some(record) => {
                let record = Arc::new(record.detached());
                self.bytes += weight_of(key, &record);
                self.records.insert(Bytes::copy_from_slice(key.as_bytes()), record)
            }
            None => self.records.remove(key.as_bytes()),
        };
        self.bytes -= replaced.map_or(0, |record| weight_of(key, &record));
    }

    pub(crate) fn scan(&self, range: Range, direction: Direction, records_max: u32, bytes_max: usize) -> ScanPage {
        let mut page = ScanPage::default();
        let mut bytes = 0;
        let range = within_bucket(range);
        let end = range
            .end
            .map_or(Unbounded, |end| Excluded(end.max(range.start.clone())));
        for (name, record) in direction.over(self.records.range((Included(range.start), end))) {
            if !page.records.is_empty() && (page.records.len() >= records_max as usize || bytes >= bytes_max) {
                page.next = match direction {
                    Direction::Forwards => Some(name.clone()),
                    Direction::Backwards => page.records.last().map(|(key, _)| key.to_bytes()),
                };
                break;
            }
            bytes += record.weight();
            let key = RecordKey::from_bytes(name).expect("written under it");
            page.records.push((key, Arc::clone(record)));
        }
        page
    }
}
