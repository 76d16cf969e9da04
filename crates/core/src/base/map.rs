//! Deterministic hash map, the only hash map of the core: with a fixed hasher, two runs of one seed visit entries in
//! the same order. Keys come from bounded sets, such as the requests in flight, so a crafted collision costs a bounded
//! scan.
#![expect(clippy::disallowed_types, reason = "the alias below has a fixed hasher")]

use std::collections::{HashMap, VecDeque};
use std::hash::{BuildHasherDefault, Hash, Hasher};

/// A map with a deterministic hasher.
pub type FastMap<K, V> = HashMap<K, V, BuildHasherDefault<FoldHasher>>;

/// Releases the capacity that a burst has left. A few entries in a wide table always miss the processor's cache.
pub(crate) fn tighten<K: Eq + Hash, V>(map: &mut FastMap<K, V>) {
    map.shrink_to(2 * map.len());
}

/// The front of a queue. `clear` lets an empty queue begin again at the start of its memory, which is in the
/// processor's cache.
pub fn pop_front<T>(queue: &mut VecDeque<T>) -> Option<T> {
    if queue.is_empty() {
        queue.clear();
    }
    queue.pop_front()
}

/// Folds eight bytes at a time with one widening multiply.
#[derive(Clone, Default)]
pub struct FoldHasher {
    state: u64,
}

impl FoldHasher {
    fn fold(&mut self, word: u64) {
        let product = u128::from(self.state ^ word) * u128::from(0x9e37_79b9_7f4a_7c15_u64);
        self.state = (product as u64) ^ ((product >> 64) as u64) ^ word.rotate_left(23);
    }
}

impl Hasher for FoldHasher {
    fn finish(&self) -> u64 {
        self.state.wrapping_mul(0xff51_afd7_ed55_8ccd) ^ (self.state >> 29)
    }

    fn write(&mut self, bytes: &[u8]) {
        let (words, rest) = bytes.as_chunks();
        words.iter().for_each(|word| self.fold(u64::from_le_bytes(*word)));
        // The rest as a little-endian number. Copying so few bytes would cost as much as the whole hash.
        let last = match bytes.last_chunk() {
            Some(last) => u64::from_le_bytes(*last).unbounded_shr(8 * (8 - rest.len() as u32)),
            None => rest.iter().rfold(0, |last, byte| last << 8 | u64::from(*byte)),
        };
        self.fold(last ^ ((rest.len() as u64) << 56));
    }

    fn write_u32(&mut self, word: u32) {
        self.fold(u64::from(word));
    }

    fn write_u64(&mut self, word: u64) {
        self.fold(word);
    }

    fn write_usize(&mut self, word: usize) {
        self.fold(word as u64);
    }
}
