//! Bookmarks in hashes and sets with removed fields. Such a key exists if any field shows, and a search for one passes
//! all tombstones before it. So a node remembers where a field that shows is likely, and searches on from there. Only
//! speed depends on a bookmark.

use bytes::Bytes;

use crate::base::id::BucketId;
use crate::base::map::FastMap;
use crate::model::key::RecordKey;
use crate::model::storage::Write;

/// When so many keys have a bookmark, all are forgotten. Each key then pays for one more search.
const BOOKMARKS_MAX: usize = 4_096;

#[derive(Debug, Default)]
pub(crate) struct Bookmarks {
    /// By bucket and placement hash.
    keys: FastMap<(BucketId, u64), Bookmark>,
}

#[derive(Debug)]
struct Bookmark {
    sort_key: Bytes,
    /// The field was removed. Keys that lose their fields in order have the next one behind it.
    is_removed: bool,
}

impl Bookmarks {
    /// The name from which to search for a field of this head that shows.
    pub(crate) fn of(&self, head: &RecordKey) -> Option<RecordKey> {
        let bookmark = self.keys.get(&(head.bucket(), head.hash64()))?;
        Some(head.with_sort_key(&bookmark.sort_key))
    }

    /// A search has found this field.
    pub(crate) fn on_found(&mut self, field: &RecordKey) {
        self.set(field, false);
    }

    /// Follows a write of the local replica. A key gets its bookmark with its first removed field.
    #[inline]
    pub(crate) fn on_write(&mut self, write: &Write) {
        let Some(record) = &write.record else { return };
        let is_removed = record.is_tombstone();
        if (!is_removed && self.keys.is_empty()) || !write.key.is_field() {
            return;
        }
        let is_better = match self.keys.get(&(write.key.bucket(), write.key.hash64())) {
            None => is_removed,
            Some(known) => !is_removed || known.is_removed || known.sort_key == write.key.sort_key(),
        };
        if is_better {
            self.set(&write.key, is_removed);
        }
    }

    fn set(&mut self, field: &RecordKey, is_removed: bool) {
        if self.keys.len() >= BOOKMARKS_MAX {
            self.keys.clear();
        }
        let sort_key = field.sort_key_bytes();
        self.keys
            .insert((field.bucket(), field.hash64()), Bookmark { sort_key, is_removed });
    }
}
