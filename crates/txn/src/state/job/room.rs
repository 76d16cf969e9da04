//! What the running job records for the size limit of its bucket, and for eviction.

use hashbrown::HashTable;

/// The next job keeps the memory for this many lengths.
const KEPT_LENGTHS_MAX: usize = 256;
/// Searching a list of so many lengths costs less than indexing them.
const RECENT_LENGTHS_MAX: usize = 32;

/// The lengths of records, each after the [hash](crate::model::name_hasher) of its name.
#[derive(Default)]
pub(crate) struct Lengths {
    /// The latest ones. Most jobs read few records, and those that only read never ask for a length.
    recent: Vec<(u64, usize)>,
    indexed: HashTable<(u64, usize)>,
}

impl Lengths {
    #[inline]
    pub(crate) fn insert(&mut self, hash: u64, length: usize) {
        if self.recent.len() == RECENT_LENGTHS_MAX {
            self.index_recent();
        }
        self.recent.push((hash, length));
    }

    #[inline]
    pub(crate) fn get(&self, hash: u64) -> Option<usize> {
        let recent = self.recent.iter().rfind(|known| known.0 == hash);
        let known = recent.or_else(|| self.indexed.find(hash, |known| known.0 == hash));
        known.map(|known| known.1)
    }

    fn index_recent(&mut self) {
        for (hash, length) in self.recent.drain(..) {
            (self.indexed.entry(hash, |known| known.0 == hash, |known| known.0)).insert((hash, length));
        }
    }

    pub(crate) fn cleared(mut self) -> Self {
        self.recent.clear();
        self.indexed.clear();
        self.indexed.shrink_to(KEPT_LENGTHS_MAX, |known| known.0);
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::names::mixed;

    #[test]
    fn lengths_are_found_on_both_sides_of_the_bound_of_the_list() {
        let mut lengths = Lengths::default();
        for count in 1..=2 * RECENT_LENGTHS_MAX + 1 {
            lengths.insert(mixed(count as u64), count);
            assert!((1..=count).all(|length| lengths.get(mixed(length as u64)) == Some(length)));
        }
        assert_eq!(lengths.get(mixed(0)), None);
        let lengths = lengths.cleared();
        assert!((1..100).all(|length| lengths.get(mixed(length)).is_none()));
    }
}
