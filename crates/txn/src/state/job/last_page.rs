//! A scan cache: the last page that a nested operation has read forwards, as it was before the job. Scripts walk in
//! short steps and then read what they have found, and each trip to the store takes longer than an operation.

use bytes::Bytes;

use crate::model::limits::PAGE_RECORDS_MAX;
use crate::model::names::Name;
use crate::model::page::{Page, Range};

/// All records from `start` up to `end`.
#[derive(Default)]
pub(crate) struct LastPage {
    start: Name,
    end: Name,
    records: Vec<(Name, Bytes)>,
}

impl LastPage {
    pub(crate) fn new(range: &Range, page: Page) -> Self {
        Self {
            start: range.start.clone(),
            end: page.next.map_or(range.end.clone(), |next| next.min(range.end.clone())),
            records: page.records,
        }
    }

    /// `Some` if the cached page covers the name, with the record if there is one. `None` if the store must be asked.
    #[inline]
    pub(crate) fn get(&self, name: &[u8]) -> Option<Option<Bytes>> {
        // Most jobs have no page. With AVX-512, `memcmp` takes 200 ns for the dangling pointer of an empty name.
        (!self.end.is_empty() && self.start[..] <= *name && *name < self.end[..]).then(|| {
            let first = self.from(name).first().filter(|(found, _)| found == name);
            first.map(|(_, record)| record.clone())
        })
    }

    /// The range to read from the store; `None` if a full page of `range` is cached. A scan that continues the cached
    /// page reads twice as far each time.
    pub(crate) fn to_read(&self, range: &Range) -> Option<Range> {
        let mut wanted = range.clone();
        if self.start <= range.start && range.start <= self.end {
            if range.end <= self.end || self.from(&range.start).len() >= range.records_max as usize {
                return None;
            }
            let twice = PAGE_RECORDS_MAX.min(2 * self.records.len() as u32);
            wanted.records_max = range.records_max.max(twice);
        }
        Some(wanted)
    }

    /// The first page of a range that begins within the cached page.
    pub(crate) fn page(&self, range: &Range) -> Page {
        let mut rest = self.from(&range.start).iter().take_while(|(name, _)| *name < range.end);
        let records = rest.by_ref().take(range.records_max as usize).cloned().collect();
        let beyond = (self.end < range.end).then_some(&self.end);
        let next = rest.next().map(|(name, _)| name).or(beyond).cloned();
        Page { records, next }
    }

    fn from(&self, start: &[u8]) -> &[(Name, Bytes)] {
        &self.records[self.records.partition_point(|(name, _)| name[..] < *start)..]
    }
}
