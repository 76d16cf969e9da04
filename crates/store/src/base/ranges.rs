//! The order of storage keys (*names*), and ranges of them. A name begins with the id of its bucket.

use bytes::Bytes;
use torc_core::model::key::after_prefix;
use torc_core::model::storage::Range;

/// The names from `first` to `last`, both included.
#[derive(Clone, Debug)]
pub(crate) struct NameRange {
    pub first: Bytes,
    pub last: Bytes,
}

impl NameRange {
    pub(crate) fn covers(&self, other: &Self) -> bool {
        self.first <= other.first && other.last <= self.last
    }
}

/// Limits a range to the names of its bucket, since a peer may ask for any range.
pub(crate) fn within_bucket(mut range: Range) -> Range {
    let bucket = range.bucket.0.to_be_bytes();
    range.start = range.start.max(Bytes::copy_from_slice(&bucket));
    range.end = range.end.into_iter().chain(after_prefix(&bucket)).min();
    range
}

pub(crate) fn is_within(name: &[u8], range: &Range) -> bool {
    name >= &range.start[..] && range.end.as_deref().is_none_or(|end| name < end)
}

/// The first 16 bytes of a name as a number. Names whose numbers differ sort like their numbers.
#[inline]
pub(crate) fn sort_prefix(name: &[u8]) -> u128 {
    let mut prefix = [0; 16];
    let length = name.len().min(prefix.len());
    prefix[..length].copy_from_slice(&name[..length]);
    u128::from_be_bytes(prefix)
}
