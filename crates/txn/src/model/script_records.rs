//! The records of the [script cache](crate::scripts), and the form in which a script is sent between groups.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The length of a SHA-1 in hexadecimal.
pub const SHA_BYTES: usize = 40;

// The records:
//
// r               the revision of the last flush, in a split bucket
// s sha           shelf, text
// t shelf         how many texts were put on the shelf
// t shelf place   sha          a ring: a new text takes the place of the oldest
// u sha           a new `Script` among the writes of a transaction; no such record is ever stored
pub(crate) const FLUSH: u8 = b'r';
pub(crate) const TEXTS: u8 = b's';
pub(crate) const SHELVES: u8 = b't';
pub(crate) const NEW: u8 = b'u';
pub(crate) const SPACES: [u8; 4] = [FLUSH, TEXTS, SHELVES, NEW];

/// Which command has stored a script's text: `EVAL` or `SCRIPT LOAD`. Each has a part of the cache, a *shelf*.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Shelf {
    Evaluated = 0,
    Loaded = 1,
}

impl Shelf {
    /// Reads the record of a text.
    pub(crate) fn with_text(record: &Bytes) -> Option<(Self, Bytes)> {
        let shelf = if *record.first()? == 0 {
            Self::Evaluated
        } else {
            Self::Loaded
        };
        Some((shelf, record.slice(1..)))
    }
}

/// A script on its way to a group.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Script {
    pub sha: Bytes,
    pub shelf: Shelf,
    pub text: Bytes,
    /// The revision of the last flush that the script's source had seen. A group that has seen a later flush refuses
    /// the script.
    pub flushed: u64,
}

/// True for a record of the script cache, which may differ from group to group.
pub(crate) fn is_cached(name: &[u8]) -> bool {
    matches!(space_of(name), Some(TEXTS | SHELVES))
}

impl Script {
    /// The new script in a write of a transaction.
    pub(crate) fn in_write(name: &[u8], record: Option<&Bytes>) -> Option<Self> {
        let record = record?;
        if space_of(name) != Some(NEW) {
            return None;
        }
        postcard::from_bytes(record).ok().filter(Self::is_valid)
    }

    pub(crate) fn is_valid(&self) -> bool {
        self.sha.len() == SHA_BYTES
    }
}

/// The space of a name that [`lasting`](crate::names::lasting) has made.
pub(crate) fn space_of(name: &[u8]) -> Option<u8> {
    name.strip_prefix(b"\0\0L\0\0\0\0")?.first().copied()
}
