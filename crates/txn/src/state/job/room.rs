//! What the running job records for the size limit of its bucket, and for eviction.

use hashbrown::HashTable;
use twox_hash::XxHash3_64;

/// The next job keeps the memory for this many lengths.
const KEPT_LENGTHS_MAX: usize = 256;

/// The lengths of records, by the hashes of their names. Each job has another seed, so no client can choose a
/// collision.
#[derive(Default)]
pub(crate) struct Lengths(HashTable<(u64, usize)>);

impl Lengths {
    #[inline]
    pub(crate) fn insert(&mut self, name: &[u8], length: usize, seed: u64) {
        let hash = XxHash3_64::oneshot_with_seed(seed, name);
        (self.0.entry(hash, |known| known.0 == hash, |known| known.0)).insert((hash, length));
    }

    #[inline]
    pub(crate) fn get(&self, name: &[u8], seed: u64) -> Option<usize> {
        let hash = XxHash3_64::oneshot_with_seed(seed, name);
        self.0.find(hash, |known| known.0 == hash).map(|known| known.1)
    }

    pub(crate) fn cleared(mut self) -> Self {
        self.0.clear();
        self.0.shrink_to(KEPT_LENGTHS_MAX, |known| known.0);
        self
    }
}

#[derive(Default)]
pub(crate) struct Room {
    /// If the bucket's size is counted: for each record that the job has read, its length before the job.
    pub lengths: Lengths,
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
