//! The prefixes of the names of a group's records, for checkers that read them from logs and disks.

/// The heads of keys, in the generation before the first flush.
pub(crate) const HEADS: &[u8] = b"\0\x01H";
/// A group's record of itself, which has its slots.
pub(crate) const GROUP: &[u8] = b"\0\0C";
/// The prepared and the decided transactions of a group.
pub(crate) const TRANSACTIONS: &[u8] = b"\0\0B";
