//! HSCAN cursors in available buckets. A cursor is a digest of the name of the field at which the next page begins. A
//! digest can't be reversed, so each node caches the names behind its latest cursors.

use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use torc_core::base::id::BucketId;

/// The width of a cursor. Clients keep cursors in doubles, which hold 53 bits.
const CURSOR_BITS: u32 = 44;
/// How many field names a node caches. They take 4 MiB if each has the greatest length.
const ENTRIES: usize = 4_096;

/// Identifies a hash that is being scanned.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Walked {
    bucket: BucketId,
    /// A digest of its key.
    key: u64,
}

impl Walked {
    /// Identifies the Redis hash that is stored under this key.
    pub(crate) fn of(bucket: BucketId, key: &[u8]) -> Self {
        Self {
            bucket,
            key: digest(0xcbf2_9ce4_8422_2325, key),
        }
    }

    /// The cursor of a page that begins at this field; never 0.
    pub(crate) fn cursor(self, field: &[u8]) -> u64 {
        (digest(self.key, field) >> (u64::BITS - CURSOR_BITS)).max(1)
    }
}

/// FNV-1a, finished by multiplication. Every node must compute the same digest.
fn digest(seed: u64, bytes: &[u8]) -> u64 {
    let mut hash = seed;
    for &byte in bytes {
        hash = (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3);
    }
    hash = (hash ^ hash >> 32).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    hash ^ hash >> 29
}

/// A cached field name. It records which Redis hash it belongs to, because where a page begins reveals something about
/// the name, and a client may not read every bucket.
#[derive(Clone, Debug)]
struct Entry {
    hash: Walked,
    /// The cursor; or the digest of the hash's key, in the entry for the hash's latest cursor.
    id: u64,
    name: Bytes,
}

/// A cache of field names by cursor, for all connections of a node. A new name replaces an old one that collides with
/// it.
#[derive(Debug)]
pub struct HashCursors(Mutex<Vec<Option<Entry>>>);

impl Default for HashCursors {
    fn default() -> Self {
        Self(Mutex::new(vec![None; ENTRIES]))
    }
}

impl HashCursors {
    /// Remembers the field whose cursor a client was given.
    pub(crate) fn remember(&self, hash: Walked, field: &[u8]) {
        // Copy the name: a slice would keep in memory the whole message that it came in.
        let name = Bytes::copy_from_slice(field);
        let mut entries = self.entries();
        for id in [hash.key, hash.cursor(field)] {
            entries[id as usize % ENTRIES] = Some(Entry {
                hash,
                id,
                name: name.clone(),
            });
        }
    }

    /// The field of a cursor that was given for this hash.
    pub(crate) fn field(&self, hash: Walked, cursor: u64) -> Option<Bytes> {
        let entry = self.entries()[cursor as usize % ENTRIES].clone()?;
        (entry.hash == hash && entry.id == cursor).then_some(entry.name)
    }

    /// The field of the last cursor that was given for a hash.
    pub(crate) fn last_field(&self, hash: Walked) -> Option<Bytes> {
        self.field(hash, hash.key)
    }

    fn entries(&self) -> MutexGuard<'_, Vec<Option<Entry>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
