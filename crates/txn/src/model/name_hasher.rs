//! The hash by which a leader finds a record in its memory. The record table, the job's writes and the lengths that it
//! has read all use it, so that a read hashes its name once.

use twox_hash::XxHash3_64;

use crate::model::names;

/// Its seed must be random. Clients don't know it, so they can't choose names that collide.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct NameHasher {
    pub seed: u64,
}

impl NameHasher {
    #[inline]
    pub(crate) fn hash(self, name: &[u8]) -> u64 {
        match name.get(8..) {
            Some(key) if names::is_head(name) => self.hash_of_head(names::generation_of(name), key),
            _ => XxHash3_64::oneshot_with_seed(self.seed, name),
        }
    }

    /// The place in a head's name is left out, so that a prefetch need not compute it.
    #[inline]
    pub(crate) fn hash_of_head(self, generation: u16, key: &[u8]) -> u64 {
        XxHash3_64::oneshot_with_seed(self.seed ^ (u64::from(generation) << 32), key)
    }
}
