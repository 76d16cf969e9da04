//! What a job has done to keys, for notifications and metrics.

use bytes::Bytes;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyChange {
    Created,
    Written,
    Removed,
    Expired,
    Evicted,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyEvent {
    pub key: Bytes,
    pub change: KeyChange,
    /// The key has an expiry that it did not have before.
    pub has_new_expiry: bool,
}

/// Counts what a job has deleted without a client asking for it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Deleted {
    pub expired: u32,
    pub evicted: u32,
    /// Feed records that were deleted early, for lack of disk space.
    pub dropped_changes: u32,
    /// How often the sweep has had to leave trimmed records undeleted.
    pub unswept_trims: u32,
    /// How often the job has met a missing or undecodable record. The store does not report those.
    pub malformed: u32,
}
