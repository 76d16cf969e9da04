//! Scans within one key of an available bucket, such as those of `HGETALL` and `EXISTS`. They run on the node's thread.
//! One that covers a small key puts its records into the cache, with a list of their names. Commits add to that list,
//! so the next scan of the key needs only the cache, unless one of the records has left it.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use smallvec::SmallVec;
use torc_core::base::id::Token;
use torc_core::base::limits::SORT_KEY_BYTES_MAX;
use torc_core::model::causality::{Record, codec};
use torc_core::model::key::RecordKey;
use torc_core::model::outline::{Depth, LONG_BYTES};
use torc_core::model::storage::{Direction, Kept, PageSize, Range, ScanPage};
use torc_core::model::summary::{Detail, Summarize};

use super::Store;
use crate::disk::page_cache::Allowance;
use crate::memory::name_list::{NAMES_MAX, NameList};
use crate::reads::scan::Scan;
use crate::tables::entries::Stored;

/// A scan of one key reads this many records inline before it is handed to a reader: that is cheaper than two thread
/// hops.
const INLINE_SCAN_RECORDS: u32 = NAMES_MAX as u32;
/// A key with more bytes is not cached by a scan.
const KEY_BYTES_MAX: usize = 64 << 10;
/// A scan that needs more bytes goes to a reader too: pipelines of such scans would hold up the node's other clients.
/// Any key that can be cached takes less.
const INLINE_SCAN_ALLOWANCE: Allowance = Allowance(2 * KEY_BYTES_MAX as u64);
/// So many fields of each key of a burst are prefetched. More would push one another out of the processor's cache.
pub(super) const PREFETCHED_FIELDS_MAX: usize = 7;
/// The records of a longer key are prefetched so many at a time, just before they are read.
const CHUNK_RECORDS: usize = 32;
/// Keys share a slot by their placement hash. A write under way keeps all keys of its slot from being cached.
const SLOTS: usize = 4_096;

/// The commits that scans may not see yet, because the writer has not indexed them.
pub(super) struct UnindexedCommits {
    /// The commits without an answer, oldest first.
    tokens: VecDeque<Token>,
    /// How many commits were queued so far.
    queued: u64,
    /// For each slot, the number of the last commit that has written one of its keys.
    last_written: Box<[u64; SLOTS]>,
}

impl Default for UnindexedCommits {
    fn default() -> Self {
        Self {
            tokens: VecDeque::new(),
            queued: 0,
            last_written: Box::new([0; SLOTS]),
        }
    }
}

impl UnindexedCommits {
    pub(super) fn on_queued(&mut self, token: Token) {
        self.tokens.push_back(token);
        self.queued += 1;
    }

    /// The commit that was queued last writes this record.
    #[inline]
    pub(super) fn on_write(&mut self, key: &RecordKey) {
        self.last_written[key.hash64() as usize % SLOTS] = self.queued;
    }

    /// Commits are indexed in order, so an answer to one covers all before it.
    pub(super) fn on_answered(&mut self, token: Token) {
        if let Some(at) = self.tokens.iter().position(|queued| *queued == token) {
            self.tokens.drain(..=at);
        }
    }

    fn may_write(&self, key: &RecordKey) -> bool {
        self.last_written[key.hash64() as usize % SLOTS] > self.queued - self.tokens.len() as u64
    }
}

/// The first 12 bytes of a name are its bucket and its key's hash.
pub(super) fn is_within_one_key(range: &Range) -> bool {
    range.start.get(..12) == range.end.as_deref().unwrap_or_default().get(..12)
}

impl Store {
    /// A page of a range within one key on disk; `None` if it has many records or bytes, or can't be read.
    pub(super) fn page_of_key(&mut self, range: &Range, size: PageSize) -> Option<ScanPage> {
        let whole_key = head_and_end(range);
        if let Some((head, end)) = &whole_key
            && let Some(page) = self.cached_page(head, end, size)
        {
            self.cache_hits += 1;
            return Some(page);
        }
        let Some(page) = self.scan_inline(range, Direction::Forwards, size) else {
            self.long_range = Some(range.clone());
            return None;
        };
        if let Some((head, end)) = &whole_key {
            self.cache_misses += 1;
            self.cache_key(head, end, &page);
        }
        Some(page)
    }

    /// Scans a few records. `None` if the caller wants more than those, or if they are long or can't be read.
    pub(super) fn scan_inline(&mut self, range: &Range, direction: Direction, size: PageSize) -> Option<ScanPage> {
        let few = size.records_max.min(INLINE_SCAN_RECORDS);
        let scan = self.inline_scan_of(range, direction, few, Depth::Whole);
        let page = scan.page(size.bytes_max, &self.shared.tombstones_passed).ok()?;
        // A page that has ended before `few` records has met its bytes, as a longer scan would.
        let is_cut_short = page.next.is_some() && page.records.len() + page.damaged.len() >= few as usize;
        (!is_cut_short || few == size.records_max).then_some(page)
    }

    /// The summary of a few records from a key's head on; `None` for any other, and if they can't be read.
    pub(super) fn summary_of_key(&mut self, ask: &Summarize) -> Option<ScanPage> {
        let (head, end) = head_and_end(&ask.range)?;
        if ask.detail != Detail::Keys || ask.records_max > INLINE_SCAN_RECORDS {
            return None;
        }
        let mut records = Vec::new();
        let scan = self.inline_scan_of(&ask.range, Direction::Forwards, ask.records_max, Depth::Outline);
        let keep = |name: &[u8], stored: Stored<'_>| records.push(short_record(name, stored));
        let summary = scan.summary(ask, &self.shared.tombstones_passed, keep).ok()?;
        self.cache_misses += 1;
        if let Some(records) = records.into_iter().collect() {
            let page = ScanPage {
                records,
                next: summary.next.clone(),
                ..ScanPage::default()
            };
            self.cache_key(&head, end, &page);
        }
        Some(summary)
    }

    fn inline_scan_of(&self, range: &Range, direction: Direction, records_max: u32, depth: Depth) -> Scan {
        Scan::within(
            INLINE_SCAN_ALLOWANCE,
            range.clone(),
            direction,
            records_max as usize,
            depth,
            &self.shared,
        )
    }

    fn cached_page(&self, head: &RecordKey, end: &[u8], size: PageSize) -> Option<ScanPage> {
        let mut page = ScanPage::default();
        page.next = self.visit_cached((head, end), size, |key, kept| {
            let record = match kept {
                Kept::Encoded(stored) => Arc::new(codec::decode_kept(stored)?),
                Kept::Decoded(_) => self.cache.get(key)??,
            };
            page.records.push((key.clone(), record));
            Some(())
        })?;
        Some(page)
    }

    /// Lends `visit` the cached records of a page of a key, and returns where the next page begins. `None` if the cache
    /// lacks one of them, or if `visit` gives up.
    pub(super) fn visit_cached(
        &self,
        (head, end): (&RecordKey, &[u8]),
        size: PageSize,
        mut visit: impl FnMut(&RecordKey, Kept<'_>) -> Option<()>,
    ) -> Option<Option<Bytes>> {
        let list = self.cache.names_of(head).filter(|list| list.end() == end)?;
        let fields = list.sort_keys().map(|sort_key| head.with_sort_key(sort_key));
        let mut keys = std::iter::once(head.clone()).chain(fields);
        let mut records = 0;
        let mut bytes = 0;
        loop {
            let wanted = (size.records_max.saturating_sub(records) as usize + 1).min(CHUNK_RECORDS);
            let chunk = SmallVec::<RecordKey, CHUNK_RECORDS>::from_iter(keys.by_ref().take(wanted));
            if chunk.is_empty() {
                return Some(None);
            }
            if chunk.len() > PREFETCHED_FIELDS_MAX + 1 {
                self.cache.look_ahead(&chunk);
            }
            for key in &chunk {
                let Some(record) = self.cache.kept(key)? else { continue };
                if records > 0 && (records >= size.records_max || bytes >= size.bytes_max) {
                    return Some(Some(key.to_bytes()));
                }
                records += 1;
                bytes += record.bytes();
                visit(key, record)?;
            }
        }
    }

    fn cache_key(&mut self, head: &RecordKey, end: &[u8], page: &ScanPage) {
        let bytes: usize = page.records.iter().map(|(_, record)| record.weight()).sum();
        let is_whole = page.next.is_none() && page.damaged.is_empty() && !self.unindexed.may_write(head);
        if !is_whole || bytes > KEY_BYTES_MAX || !self.cache.admits(head) {
            return;
        }
        if page.records.first().is_none_or(|(first, _)| first != head) {
            self.cache.fill(head, None);
        }
        for (key, record) in &page.records {
            self.cache.fill(key, Some(record));
        }
        let sort_keys = page.records.iter().map(|(key, _)| key.sort_key());
        let list = NameList::encode(end, sort_keys.filter(|sort_key| !sort_key.is_empty()));
        self.cache.set_names(head, &list);
    }
}

/// `None` for a long record, and for a damaged one.
fn short_record(name: &[u8], stored: Stored<'_>) -> Option<(RecordKey, Arc<Record>)> {
    if stored.bytes() >= LONG_BYTES {
        return None;
    }
    let record = codec::read(&Bytes::copy_from_slice(stored.form())).ok()?;
    Some((RecordKey::from_bytes(name)?, record.into()))
}

/// If a range begins at a key's head and ends within that key: the head, and the sort key at which it ends.
pub(super) fn head_and_end(range: &Range) -> Option<(RecordKey, &[u8])> {
    let head = RecordKey::from_bytes(&range.start).filter(|head| head.sort_key().is_empty())?;
    let end = range.end.as_ref()?.strip_prefix(head.as_bytes())?;
    (1..=SORT_KEY_BYTES_MAX).contains(&end.len()).then_some((head, end))
}
