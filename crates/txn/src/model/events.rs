//! What a job has done to each key, for a language that notifies its clients.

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
    /// It has an expiry that it did not have before.
    pub has_new_expiry: bool,
}

/// What a job has deleted by itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Deleted {
    pub expired: u32,
    pub evicted: u32,
    /// Records of the feed that went before their time, for lack of space.
    pub dropped_changes: u32,
    /// How often the sweep has left records of a trim behind.
    pub unswept_trims: u32,
    /// How often that was for a record that is missing, or can't be decoded. The store knows nothing of those.
    pub malformed: u32,
}
