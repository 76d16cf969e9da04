//! What a simulated store shows the core without waiting.

use std::sync::Arc;

use bytes::Bytes;
use torc_core::model::bucket::StorageClass;
use torc_core::model::causality::{Record, codec};
use torc_core::model::key::RecordKey;
use torc_core::model::storage::{CachedRecords, Direction, Kept, PageSize, Range, ScanPage, StoreReply, TableUsage};
use torc_core::model::summary::Summarize;

use crate::world::disk::Disk;
use crate::world::disk::reads::outline_of;

impl CachedRecords for Disk {
    fn at_hand(&mut self, key: &RecordKey, class: StorageClass) -> Option<Option<&Arc<Record>>> {
        self.cached(key, class)
    }

    fn outline_at_hand(&mut self, key: &RecordKey, class: StorageClass) -> Option<Option<Arc<Record>>> {
        Some(self.cached(key, class)?.map(outline_of))
    }

    /// As in the real store, only the records of memory buckets are kept decoded.
    fn kept(&mut self, key: &RecordKey, class: StorageClass) -> Option<Option<Kept<'_>>> {
        if class == StorageClass::Memory {
            return Some(self.cached(key, class)?.map(|record| Kept::Decoded(record)));
        }
        let encoded = self.cached(key, class)?.map(|record| codec::encode(record));
        Some(encoded.map(|encoded| {
            self.lent = encoded;
            Kept::Encoded(&self.lent)
        }))
    }

    fn page_at_hand(&mut self, range: &Range, class: StorageClass, size: PageSize) -> Option<ScanPage> {
        let head = RecordKey::from_bytes(&range.start)?;
        if !range.end.as_ref()?.starts_with(head.group()) {
            return None;
        }
        self.cached(&head, class)?;
        self.scan(range, Direction::Forwards, class, size.records_max, size.bytes_max)
            .ok()
    }

    fn summary_at_hand(&mut self, ask: &Summarize) -> Option<ScanPage> {
        let head = RecordKey::from_bytes(&ask.range.start)?;
        if !self.has_cache || !ask.range.end.as_ref()?.starts_with(head.group()) {
            return None;
        }
        match ask.reduce(self.read(&ask.scan())) {
            StoreReply::Page(page) => Some(page),
            _ => None,
        }
    }

    fn lend_page(
        &mut self,
        range: &Range,
        class: StorageClass,
        size: PageSize,
        visit: &mut dyn FnMut(&RecordKey, Kept<'_>),
    ) -> Option<Option<Bytes>> {
        let page = self
            .page_at_hand(range, class, size)
            .filter(|page| page.damaged.is_empty())?;
        for (key, record) in &page.records {
            visit(key, Kept::Encoded(&codec::encode(record)));
        }
        Some(page.next)
    }

    fn share_cache(&mut self, _: TableUsage) -> u64 {
        self.table_bytes_max
    }
}

impl Disk {
    /// What a cache in front of the disk would know; `None` for a miss. It has about three records of four, and a
    /// record stays in or out of it until it is written.
    fn cached(&self, key: &RecordKey, class: StorageClass) -> Option<Option<&Arc<Record>>> {
        let is_unreadable = class == StorageClass::Disk && self.damaged.contains(key);
        let record = self.records(class).get(key);
        let version = record.map_or(0, |record| record.weight() as u64);
        let is_cold = (key.hash64() ^ version).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 62 == 0;
        (self.has_cache && !self.is_out_of_service && !is_unreadable && !is_cold).then_some(record)
    }
}
