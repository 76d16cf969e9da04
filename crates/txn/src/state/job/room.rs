//! What the running job records for the size limit of its bucket, and for eviction.

use std::collections::BTreeMap;

use crate::model::names::Name;

#[derive(Default)]
pub(crate) struct Room {
    /// If the bucket's size is counted: for each record that the job has read, its length before the job.
    pub lengths: BTreeMap<Name, usize>,
    /// Eviction could not bring the bucket under its size limit. While it is above, operations that add data are
    /// refused.
    pub is_exhausted: bool,
    /// What the job reads and writes now does not count as used.
    pub is_no_touch: bool,
    /// The hashes of the last two keys whose use the running operation has counted.
    pub used: [u64; 2],
}

impl Room {
    /// Records that the key with this hash is used. False if that was counted just before: an operation reads a key's
    /// main record again when it writes it.
    pub(crate) fn is_new_use(&mut self, hash: u64) -> bool {
        let is_new = !self.used.contains(&hash);
        if is_new {
            self.used = [hash, self.used[0]];
        }
        is_new
    }
}
