//! Ranges of keys. A request names one by `key` and `range_end`: an empty end means that one key, and the end `\0`
//! means all keys from it on.

use bytes::Bytes;

use crate::limits::KEY_BYTES_MAX;

/// The `range_end` of a range without an end.
pub const NO_END: &[u8] = b"\0";

/// The keys from `start` up to, and without, `end`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyRange {
    pub start: Bytes,
    /// As in a request: empty for a single key, and [`NO_END`] for none.
    pub end: Bytes,
}

impl KeyRange {
    /// Cuts bounds that are longer than any key, which selects the same keys.
    pub fn new(key: &Bytes, range_end: &Bytes) -> Self {
        let [start, end] = [key, range_end].map(|bound| bound.slice(..bound.len().min(KEY_BYTES_MAX + 1)));
        Self { start, end }
    }

    pub fn all() -> Self {
        let [start, end] = [NO_END; 2].map(Bytes::from_static);
        Self { start, end }
    }

    pub(crate) fn is_single(&self) -> bool {
        self.end.is_empty()
    }

    pub(crate) fn is_endless(&self) -> bool {
        self.end == NO_END
    }

    /// True if the range has exactly the keys that begin with `start`.
    pub fn is_prefix(&self) -> bool {
        self.end == end_of_prefix(&self.start)
    }

    pub fn contains(&self, key: &[u8]) -> bool {
        if self.is_single() {
            return self.start == key;
        }
        self.start <= key && (self.is_endless() || self.end > key)
    }
}

/// The `range_end` that selects all keys with a prefix.
pub fn end_of_prefix(prefix: &[u8]) -> Bytes {
    match prefix.iter().rposition(|byte| *byte < 0xff) {
        Some(last) => [&prefix[..last], &[prefix[last] + 1]].concat().into(),
        None => Bytes::from_static(NO_END),
    }
}

/// The lowest key above this one.
pub fn successor(key: &[u8]) -> Bytes {
    [key, b"\0"].concat().into()
}
