//! The limits of etcd's API, each with its reason.

pub use torc_txn::limits::KEY_BYTES_MAX;

/// The longest request. etcd's default is 1.5 MiB, and it advises against more than this.
pub const REQUEST_BYTES_MAX: usize = 10 << 20;
/// The longest request in JSON, which has four bytes for three.
pub const JSON_BYTES_MAX: usize = REQUEST_BYTES_MAX / 3 * 4;
/// The comparisons and operations of a `Txn`, with those of nested ones. etcd's default is 128 in each list.
pub const TXN_OPERATIONS_MAX: usize = 10_000;
/// How deep transactions nest. Each level takes stack, at the client's thread and at the leader.
pub const TXN_DEPTH_MAX: usize = 32;
/// The values in a JSON request: enough for the longest `Txn`. Each takes far more memory than its text.
pub(crate) const JSON_VALUES_MAX: usize = 20 * TXN_OPERATIONS_MAX;

/// etcd raises a shorter TTL to this, so that a lease outlasts an election.
pub(crate) const LEASE_SECONDS_MIN: i64 = 2;
/// etcd's limit for a TTL.
pub(crate) const LEASE_SECONDS_MAX: i64 = 9_000_000_000;
/// What the revocation of a lease may write. It deletes all keys in one revision, and so in one job, whose writes count
/// twice while backups keep the change feed on.
pub const LEASE_WRITES_BYTES_MAX: u64 = 8 << 20;

/// What the deletion of a lease's key writes: four records that each have the key, and a few numbers.
pub fn deletion_bytes(key: &[u8]) -> u64 {
    4 * (key.len() + torc_txn::limits::ITEM_BYTES + 40) as u64
}

/// History is compacted by itself at this age, unless the bucket's `history` says otherwise. So a bucket whose clients
/// never compact does not fill its disks.
pub const HISTORY_MS: u64 = 24 * 3_600_000;

/// The highest revision of a source that every bucket takes. A restore goes on above all revisions that it may have
/// lost by skipping 2^38 of the bucket's own, and those are behind by up to this. A bucket that begins higher takes
/// any source that is behind it, so `torc load` creates such a bucket for a higher source.
pub const LOADED_REVISION_MAX: i64 = 1 << 37;

/// The watches of one stream.
pub const WATCHES_MAX: usize = 100_000;
/// A watch gets all events of a revision at once. If they are larger than this, it is cancelled as compacted, and its
/// client lists the keys again.
pub(crate) const REVISION_BYTES_MAX: usize = 64 << 20;
