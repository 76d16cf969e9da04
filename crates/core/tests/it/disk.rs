//! A disk in memory that can be damaged, or unreadable for a while.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torc_core::base::id::{GroupId, NodeId, Place};
use torc_core::model::bucket::StorageClass;
use torc_core::model::causality::Record;
use torc_core::model::key::RecordKey;
use torc_core::model::storage::{
    CachedRecords, Corruption, GroupLog, PageSize, PeerMemory, Range, ScanPage, Scrubbed, StoredHole,
};

#[derive(Default)]
pub struct Disk {
    pub records: BTreeMap<RecordKey, Arc<Record>>,
    pub damaged: BTreeSet<RecordKey>,
    /// Intact, and not to be read for now.
    pub unreadable: BTreeSet<RecordKey>,
    /// Records that are never in the cache.
    pub uncached: BTreeSet<RecordKey>,
    /// How many records the scans have returned.
    pub scanned: Cell<usize>,
    pub corrupt: Vec<Corruption>,
    pub logs: BTreeMap<GroupId, GroupLog>,
    /// The range that each replica lacks, if its last stored state names one.
    pub holes: BTreeMap<Place, StoredHole>,
    pub peers: BTreeMap<NodeId, PeerMemory>,
}

impl Disk {
    pub fn scan(&self, range: &Range, records_max: u32, bytes_max: usize) -> ScanPage {
        let mut page = ScanPage::default();
        let mut bytes = 0;
        for (key, record) in &self.records {
            let name = key.as_bytes();
            let past_end = range.end.as_ref().is_some_and(|end| name >= &end[..]);
            if name < &range.start[..] || past_end || key.bucket() != range.bucket {
                continue;
            }
            let is_full = page.records.len() >= records_max as usize || bytes >= bytes_max;
            if is_full && !page.records.is_empty() {
                page.next = Some(key.to_bytes());
                break;
            }
            if self.damaged.contains(key) {
                page.damaged.push(key.clone());
                continue;
            }
            bytes += record.weight();
            page.records.push((key.clone(), Arc::clone(record)));
        }
        self.scanned.update(|scanned| scanned + page.records.len());
        page
    }

    pub fn scrub(&mut self, from: &[u8], bytes_max: u64) -> Scrubbed {
        let mut part = Scrubbed {
            corrupt: self.corrupt.clone(),
            ..Scrubbed::default()
        };
        for (key, record) in self.records.iter().filter(|entry| entry.0.as_bytes() >= from) {
            if part.bytes >= bytes_max {
                part.next = Some(key.to_bytes());
                break;
            }
            part.bytes += record.weight() as u64;
            part.records += 1;
            part.damaged.extend(self.damaged.get(key).cloned());
        }
        part
    }

    pub fn is_damaged(&self, key: &RecordKey) -> bool {
        let is_within = |part: &Corruption| (&part.first[..]..=&part.last[..]).contains(&key.as_bytes());
        self.damaged.contains(key) || self.corrupt.iter().any(is_within)
    }

    pub fn discard(&mut self, order: &Corruption) {
        for lost in self.corrupt.extract_if(.., |lost| lost.file == order.file) {
            assert!(order.first <= lost.first && lost.last <= order.last);
            self.records
                .retain(|key, _| key.as_bytes() < &lost.first[..] || key.as_bytes() > &lost.last[..]);
        }
        self.damaged.retain(|key| self.records.contains_key(key));
    }

    /// Damages a block that holds these records.
    pub fn damage_block(&mut self, names: &[RecordKey]) {
        let first = names[0].to_bytes();
        let last = names[names.len() - 1].to_bytes();
        self.corrupt.push(Corruption {
            first,
            last,
            file: "table 1".into(),
        });
    }
}

impl CachedRecords for Disk {
    fn at_hand(&mut self, key: &RecordKey, _: StorageClass) -> Option<Option<&Arc<Record>>> {
        if self.is_damaged(key) || self.unreadable.contains(key) || self.uncached.contains(key) {
            return None;
        }
        Some(self.records.get(key))
    }

    fn page_at_hand(&mut self, range: &Range, class: StorageClass, size: PageSize) -> Option<ScanPage> {
        let head = RecordKey::from_bytes(&range.start)?;
        let is_within_one_key = range.end.as_ref()?.starts_with(head.group());
        let is_intact = self.corrupt.is_empty() && self.unreadable.is_empty();
        self.at_hand(&head, class)?;
        (is_within_one_key && is_intact).then(|| self.scan(range, size.records_max, size.bytes_max))
    }
}
