//! A page of records in order: what the tables hold, and over it what is only in the log yet.

use std::sync::Arc;

use bytes::Bytes;
use itertools::Itertools;
use torc_core::causality::codec;
use torc_core::key::{RecordKey, after_prefix};
use torc_core::storage::{Range, ScanPage, StoreError};

use crate::names::Name;
use crate::shared::{Shared, lock};

/// A scan takes at most so many more names from the log than it needs records. They may all be removals; then the page ends early.
const REMOVED_MAX: usize = 1_000;

/// A name and what is stored under it.
pub(crate) type Read = Result<(Bytes, Bytes), StoreError>;

/// A range as it was when the scan was made. Any thread may read it later.
pub(crate) struct Scan {
    pub items: Box<dyn Iterator<Item = Read> + Send>,
    records_max: usize,
    /// The range was cut here, because the log holds more names than the page needs.
    rest: Option<Bytes>,
}

impl Scan {
    /// Reads nothing from the disk yet.
    pub fn new(range: Range, records_max: usize, shared: &Shared) -> Self {
        let (range, unflushed) = (within_bucket(range), lock(&shared.unflushed));
        let newest = unflushed.newest_number();
        let names = unflushed.from(&range.start);
        let mut names = names.take_while(|(name, _)| is_before_end(name, &range));
        // One record more than the page holds shows where the next page begins.
        let mut records = 0..records_max;
        let in_log = names.by_ref().take(records_max.saturating_add(REMOVED_MAX));
        let in_log = in_log.take_while_inclusive(|(_, found)| found.place.is_removal() || records.next().is_some());
        let in_log: Arc<[_]> = in_log.map(|(name, found)| (Name::from_slice(name), found)).collect();
        let rest = names.next().map(|(name, _)| Bytes::copy_from_slice(name));
        // The tables may wait for the disk. The writer must not wait with them.
        drop(names);
        drop(unflushed);
        let newer = Arc::clone(&in_log);
        let is_current = move |name: &[u8]| newer.binary_search_by(|entry| entry.0[..].cmp(name)).is_err();
        let end = rest.as_deref().or(range.end.as_deref());
        let in_tables = shared.tables.range(&range.start, end, is_current);
        if lock(&shared.unflushed).newest_number() != newest {
            // The tables may hold a later commit than the names.
            return Self::new(range.clone(), records_max, shared);
        }
        let in_log = (0..in_log.len()).filter_map(move |at| {
            let (name, found) = &in_log[at];
            let stored = found.read().transpose()?;
            Some(stored.map(|stored| (Bytes::copy_from_slice(name), stored)))
        });
        // An error comes first, so no page has a hole.
        let items = in_log.merge_by(in_tables, |a, b| a.as_ref().ok() < b.as_ref().ok());
        Self {
            items: Box::new(items),
            records_max,
            rest,
        }
    }

    /// Reads a page. A damaged record does not end it.
    pub fn page(self, bytes_max: usize) -> Result<ScanPage, StoreError> {
        let (mut page, mut bytes) = (ScanPage::default(), 0);
        page.next = self.rest;
        for item in self.items {
            let (name, stored) = item?;
            let given = page.records.len() + page.damaged.len();
            if given > 0 && (given >= self.records_max || bytes >= bytes_max) {
                page.next = Some(name);
                break;
            }
            bytes += stored.len();
            // Nobody can ask for a malformed name, so it is left out.
            if let Some(key) = RecordKey::from_bytes(&name) {
                match codec::read(&stored) {
                    Ok(record) => page.records.push((key, record.into())),
                    Err(_) => page.damaged.push(key),
                }
            }
        }
        Ok(page)
    }
}

/// Cuts a range down to its bucket: a peer may ask for anything.
pub(crate) fn within_bucket(mut range: Range) -> Range {
    let bucket = range.bucket.0.to_be_bytes();
    range.start = range.start.max(Bytes::copy_from_slice(&bucket));
    range.end = range.end.into_iter().chain(after_prefix(&bucket)).min();
    range
}

pub(crate) fn is_before_end(name: &[u8], range: &Range) -> bool {
    range.end.as_deref().is_none_or(|end| name < end)
}

#[cfg(test)]
mod tests {
    use torc_core::id::BucketId;

    use super::*;
    use crate::shared::tests::new_log;

    /// The scan had waited for the reader. Of two fields that were set together it showed one as it was before.
    #[test]
    fn a_scan_that_is_read_late_shows_no_half_of_a_later_commit() {
        let (_dir, shared, mut writer) = new_log();
        let start = RecordKey::range_start(BucketId(2), 0);
        let names = [b"a", b"b"].map(|field| Bytes::from([&start[..], field].concat()));
        let flush = |stored: &'static str| {
            let items = names.iter().map(|name| Ok((name.clone(), Some(stored.into()))));
            shared.tables.flush(items).expect("flushed");
        };
        flush("old");
        let written = writer.write_now(|batch| batch.store(&names[0], |stored| stored.extend_from_slice(b"old")));
        written.expect("written");
        let (bucket, end) = (BucketId(2), None);
        let scan = Scan::new(Range { bucket, start, end }, 10, &shared);
        flush("new");
        assert_eq!(scan.items.flatten().map(|item| item.1).collect_vec(), ["old"; 2]);
    }
}
