//! Bookmarks in hashes and sets with removed fields. Such a key exists if any field shows, and a search for one passes
//! all tombstones before it, and all fields that a `DEL` has hidden. So a node remembers where a field that shows is
//! likely, and searches on from there. Only speed depends on a bookmark.

use bytes::Bytes;

use crate::base::id::BucketId;
use crate::base::map::FastMap;
use crate::base::time::Hlc;
use crate::model::causality::{LwwRecord, Payload};
use crate::model::key::RecordKey;
use crate::model::storage::Write;

/// When so many keys have a bookmark, at least half are forgotten. Each such key then pays for one more search.
const BOOKMARKS_MAX: usize = 4_096;

#[derive(Debug, Default)]
pub(crate) struct Bookmarks {
    /// By bucket and placement hash.
    keys: FastMap<(BucketId, u64), Bookmark>,
}

#[derive(Debug, Default)]
struct Bookmark {
    sort_key: Bytes,
    /// The field was removed. Keys that lose their fields in order have the next one behind it.
    is_removed: bool,
    /// A search has needed it, so the key is large.
    is_used: bool,
}

impl Bookmarks {
    /// The name from which to search for a field of this head that shows.
    pub(crate) fn of(&mut self, head: &RecordKey) -> Option<RecordKey> {
        let bookmark = self.keys.get_mut(&(head.bucket(), head.hash64()))?;
        bookmark.is_used = true;
        Some(head.with_sort_key(&bookmark.sort_key))
    }

    /// A search has found this field.
    pub(crate) fn on_found(&mut self, field: &RecordKey) {
        self.set(field, false).is_used = true;
    }

    /// A search has found no field before this one. If it times out, the next one goes on from there.
    pub(crate) fn on_passed(&mut self, next: &RecordKey) {
        self.set(next, true).is_used = true;
    }

    /// Follows a write of the local replica. A key gets its bookmark with its first removed field, or with the head
    /// that begins it anew after a `DEL`.
    #[inline]
    pub(crate) fn on_write(&mut self, write: &Write) {
        let Some(record) = &write.record else { return };
        if record.as_lww().is_some_and(is_head_after_clear) {
            if !self.keys.contains_key(&(write.key.bucket(), write.key.hash64())) {
                self.set(&write.key, true);
            }
            return;
        }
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

    fn set(&mut self, field: &RecordKey, is_removed: bool) -> &mut Bookmark {
        if self.keys.len() >= BOOKMARKS_MAX {
            self.keys.retain(|_, bookmark| bookmark.is_used);
            if self.keys.len() > BOOKMARKS_MAX / 2 {
                self.keys.clear();
            }
        }
        let bookmark = self.keys.entry((field.bucket(), field.hash64())).or_default();
        bookmark.sort_key = field.sort_key_bytes();
        bookmark.is_removed = is_removed;
        bookmark
    }
}

fn is_head_after_clear(record: &LwwRecord) -> bool {
    matches!(record.payload, Payload::HashHead | Payload::SetHead) && record.cleared_at > Hlc::ZERO
}
