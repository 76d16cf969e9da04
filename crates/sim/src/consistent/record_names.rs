//! The prefixes of the storage keys (*names*) of a Raft group's records, for checkers that read logs and disks.

/// The heads (main records) of clients' keys, as long as the bucket has never been flushed.
pub(crate) const HEADS: &[u8] = b"\0\x01H";
/// A group's record of itself, which says which hash slots it serves.
pub(crate) const GROUP: &[u8] = b"\0\0C";
/// The prepared and the decided transactions of a group.
pub(crate) const TRANSACTIONS: &[u8] = b"\0\0B";
