//! What was left of a range after its recent pages. Every page says how many keys follow, and counting them anew would
//! make a paged list quadratic. At a fixed revision that number never changes, so the leader remembers it.

use std::cell::RefCell;
use std::collections::VecDeque;

use bytes::Bytes;

use crate::protocol::keys::KeyRange;

/// So many lists can be paged side by side. The page of one that was displaced counts its rest again.
const COUNTS_MAX: usize = 1_024;

#[derive(Default)]
pub(crate) struct Counts(RefCell<VecDeque<Count>>);

struct Count {
    revision: i64,
    range: KeyRange,
    keys: u64,
}

impl Counts {
    /// Takes a count: a client asks for each page once.
    pub(crate) fn take(&self, revision: i64, range: &KeyRange) -> Option<u64> {
        let mut counts = self.0.borrow_mut();
        let at = (counts.iter()).rposition(|count| count.revision == revision && count.range == *range)?;
        counts.remove(at).map(|count| count.keys)
    }

    pub(crate) fn remember(&self, revision: i64, start: &[u8], end: &[u8], keys: u64) {
        let mut counts = self.0.borrow_mut();
        if counts.len() >= COUNTS_MAX {
            counts.pop_front();
        }
        let range = KeyRange::new(&Bytes::copy_from_slice(start), &Bytes::copy_from_slice(end));
        counts.push_back(Count { revision, range, keys });
    }
}
