//! Ranges of records, read a page at a time.

use bytes::Bytes;

use crate::names::Name;

/// Asks for records in the order of their names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Range {
    /// The lowest name.
    pub start: Bytes,
    /// The first name beyond the range.
    pub end: Bytes,
    /// At least 1.
    pub records_max: u32,
}

/// The first records of a range. A page may be short, or empty, before the range ends.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Page {
    /// All records of the range below `next`, in order.
    pub records: Vec<(Name, Bytes)>,
    /// Where the next page starts; `None` if this one reaches the end of the range.
    pub next: Option<Bytes>,
}

impl Page {
    /// The page after newer writes; `None` is a deletion. They come in order from the start of the range on, and may go
    /// beyond its end.
    pub fn overlaid<'a>(self, range: &Range, newer: impl Iterator<Item = (&'a Name, Option<&'a Bytes>)>) -> Page {
        let end = self
            .next
            .as_ref()
            .map_or(&range.end, |next| next.min(&range.end))
            .clone();
        let records_max = range.records_max.max(1) as usize;
        let mut records = Vec::with_capacity(self.records.len());
        let mut older = self.records.into_iter().peekable();
        for (name, value) in newer.take_while(|(name, _)| **name < end) {
            records.extend(std::iter::from_fn(|| older.next_if(|(old, _)| old < name)));
            older.next_if(|(old, _)| old == name);
            records.extend(value.map(|value| (name.clone(), value.clone())));
            if records.len() > records_max {
                break;
            }
        }
        records.extend(older);
        let next = records.get(records_max).map(|(name, _)| name.clone()).or(self.next);
        records.truncate(records_max);
        Page { records, next }
    }
}
