//! The reads that the core may make within a step, since they don't wait for the disk.

use std::sync::Arc;

use bytes::Bytes;
use torc_core::model::bucket::StorageClass;
use torc_core::model::causality::Record;
use torc_core::model::key::RecordKey;
use torc_core::model::outline::Depth;
use torc_core::model::storage::{CachedRecords, Direction, Kept, PageSize, Range, ScanPage, TableUsage};
use torc_core::model::summary::Summarize;

use super::small_keys::{PREFETCHED_FIELDS_MAX, head_and_end, is_within_one_key};
use super::{CACHE_PARTS, Store};

impl Store {
    #[inline]
    pub(super) fn cached_or_loaded(
        &mut self,
        key: &RecordKey,
        class: StorageClass,
        depth: Depth,
    ) -> Option<Option<&Arc<Record>>> {
        if class == StorageClass::Memory {
            return Some(self.memory.get(key));
        }
        if self.shared.is_out_of_service() {
            return None;
        }
        if let Some(entry) = self.cache.get(key) {
            self.cache_hits += 1;
            self.lent = entry;
            return Some(self.lent.as_ref());
        }
        if self.loads.is_under_way(key) {
            return None;
        }
        let loaded = self.inline.load(&self.shared, key, depth)?;
        self.lent = loaded.record;
        self.cache_misses += 1;
        if loaded.depth == Depth::Whole && self.cache.admits(key) {
            self.cache.fill(key, self.lent.as_ref());
        }
        Some(self.lent.as_ref())
    }

    #[inline]
    fn take_to(&mut self, depth: Depth, key: &RecordKey) -> Option<Option<Arc<Record>>> {
        if self.shared.is_out_of_service() || self.loads.is_under_way(key) {
            return None;
        }
        if let Some(entry) = self.cache.take(key) {
            self.cache_hits += 1;
            return Some(entry);
        }
        let record = self.inline.load(&self.shared, key, depth)?.record;
        self.cache_misses += 1;
        Some(record)
    }

    #[inline]
    fn look_ahead_to(&self, depth: Depth, keys: &[RecordKey]) {
        self.cache.look_ahead(keys);
        let uncached = keys.iter().filter(|key| !self.cache.has(key));
        self.inline.read_ahead(&self.shared, uncached, depth);
    }
}

impl CachedRecords for Store {
    fn at_hand(&mut self, key: &RecordKey, class: StorageClass) -> Option<Option<&Arc<Record>>> {
        self.cached_or_loaded(key, class, Depth::Whole)
    }

    fn outline_at_hand(&mut self, key: &RecordKey, class: StorageClass) -> Option<Option<Arc<Record>>> {
        Some(self.cached_or_loaded(key, class, Depth::Outline)?.cloned())
    }

    #[inline]
    fn kept(&mut self, key: &RecordKey, class: StorageClass) -> Option<Option<Kept<'_>>> {
        if class == StorageClass::Memory {
            return Some(self.memory.get(key).map(|record| Kept::Decoded(record)));
        }
        let kept = self.cache.kept(key)?;
        if self.shared.is_out_of_service() {
            return None;
        }
        self.cache_hits += 1;
        Some(kept)
    }

    fn page_at_hand(&mut self, range: &Range, class: StorageClass, size: PageSize) -> Option<ScanPage> {
        if !is_within_one_key(range) {
            return None;
        }
        match class {
            StorageClass::Memory => {
                let PageSize { records_max, bytes_max } = size;
                Some(
                    self.memory
                        .scan(range.clone(), Direction::Forwards, records_max, bytes_max),
                )
            }
            StorageClass::Disk if self.shared.is_out_of_service() => None,
            StorageClass::Disk => self.page_of_key(range, size),
        }
    }

    fn summary_at_hand(&mut self, ask: &Summarize) -> Option<ScanPage> {
        if ask.class == StorageClass::Memory || self.shared.is_out_of_service() {
            return None;
        }
        self.summary_of_key(ask)
    }

    fn lend_page(
        &mut self,
        range: &Range,
        class: StorageClass,
        size: PageSize,
        visit: &mut dyn FnMut(&RecordKey, Kept<'_>),
    ) -> Option<Option<Bytes>> {
        if class == StorageClass::Memory {
            let page = self.page_at_hand(range, class, size)?;
            for (key, record) in &page.records {
                visit(key, Kept::Decoded(record));
            }
            return Some(page.next);
        }
        if self.shared.is_out_of_service() {
            return None;
        }
        let (head, end) = head_and_end(range)?;
        let next = self.visit_cached((&head, end), size, |key, kept| {
            visit(key, kept);
            Some(())
        })?;
        self.cache_hits += 1;
        Some(next)
    }

    fn look_ahead_to_pages(&self, heads: &[RecordKey]) {
        self.cache.look_ahead_to_lists(heads);
        let mut keys = Vec::with_capacity(2 * heads.len());
        for head in heads {
            let Some(list) = self.cache.peek_names_of(head) else {
                continue;
            };
            let sort_keys = list.sort_keys().take(PREFETCHED_FIELDS_MAX);
            keys.push(head.clone());
            keys.extend(sort_keys.map(|sort_key| head.with_sort_key(sort_key)));
        }
        self.cache.look_ahead(&keys);
    }

    fn look_ahead(&self, keys: &[RecordKey]) {
        self.look_ahead_to(Depth::Whole, keys);
    }

    fn look_ahead_to_outlines(&self, keys: &[RecordKey]) {
        self.look_ahead_to(Depth::Outline, keys);
    }

    fn take(&mut self, key: &RecordKey) -> Option<Option<Arc<Record>>> {
        self.take_to(Depth::Whole, key)
    }

    fn take_outline(&mut self, key: &RecordKey) -> Option<Option<Arc<Record>>> {
        self.take_to(Depth::Outline, key)
    }

    fn forget(&mut self, key: &RecordKey) {
        self.cache.remove(key);
    }

    /// Each side may take what the other leaves, and half of the budget in any case. The tables always leave the cache
    /// some room, or it could never show that it wants more.
    fn share_cache(&mut self, tables: TableUsage) -> u64 {
        if std::mem::replace(&mut self.leader_tables, tables).bytes != tables.bytes {
            self.cache.set_bytes_max(self.cache_bytes_max());
        }
        let whole = self.caches_bytes_max;
        whole
            .saturating_sub(self.cache.bytes() + whole / CACHE_PARTS)
            .max(whole / 2)
    }
}
