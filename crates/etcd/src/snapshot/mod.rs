//! etcd's snapshots, as `etcdctl snapshot save` writes and `etcdutl snapshot restore` reads them: a bbolt database, and
//! then its SHA-256. The callers supply the files.
//! ```text
//! tree    key                                             value
//! key     revision u64, `_`, index u64, [`t` if deleted]  a `KeyValue`
//! lease   id u64                                          a `StoredLease`
//! meta    `finishedCompactRev`, and others                a revision in the form above
//! ```

mod pages;
mod read;
mod write;

pub use read::{Reader, is_start};
pub use write::Writer;

const KEYS: &[u8] = b"key";
const LEASES: &[u8] = b"lease";
const META: &[u8] = b"meta";
/// The keys in `meta` whose values are revisions up to which the history is compacted.
const COMPACTIONS: [&[u8]; 2] = [b"finishedCompactRev", b"scheduledCompactRev"];
const REVISION_BYTES: usize = 17;

/// The SHA-256 at the end of a snapshot.
pub type Checksum = [u8; 32];

#[derive(Clone, Copy, PartialEq, prost::Message)]
struct StoredLease {
    #[prost(int64, tag = 1)]
    id: i64,
    #[prost(int64, tag = 2)]
    ttl: i64,
}
