//! A Merkle tree over one partition. Each of its 4,096 leaves is the XOR of the record hashes in one slice of placement
//! hashes; blocks and root are XORs too, so a write costs three XORs and a lookup none. A record's hash covers its key,
//! so no two leaves are equal. A slice is contiguous on disk, so listing a leaf is one short scan per bucket; the price
//! is that all records of one partition key share a leaf.
//!
//! ```text
//! root ── 64 blocks ── 64 leaves each        leaf = fraction of the hash within its partition × 4,096
//! ```

use crate::base::id::{PartitionId, Place};
use crate::cluster::ring::Partitions;
use crate::model::key::RecordKey;
use crate::model::storage::Range;

/// Leaves of a tree.
pub(crate) const LEAVES: u16 = 4_096;
/// Leaves of a block, and blocks of a tree.
pub(crate) const FANOUT: u16 = 64;

#[derive(Clone, Debug)]
pub struct Tree {
    blocks: Vec<Block>,
    root: u128,
}

/// A block that never held a record has no leaves.
#[derive(Clone, Debug, Default)]
struct Block {
    sum: u128,
    leaves: Option<Box<[u128; FANOUT as usize]>>,
}

impl Default for Tree {
    fn default() -> Self {
        Self {
            blocks: vec![Block::default(); usize::from(FANOUT)],
            root: 0,
        }
    }
}

impl Tree {
    /// Adds or removes what hashes to `hash`.
    pub(crate) fn toggle(&mut self, leaf: u16, hash: u128) {
        if hash == 0 {
            return;
        }
        let block = &mut self.blocks[usize::from(leaf / FANOUT)];
        let leaves = block.leaves.get_or_insert_with(|| Box::new([0; FANOUT as usize]));
        leaves[usize::from(leaf % FANOUT)] ^= hash;
        block.sum ^= hash;
        self.root ^= hash;
    }

    #[must_use]
    pub(crate) fn leaf(&self, leaf: u16) -> u128 {
        let leaves = self.blocks[usize::from(leaf / FANOUT)].leaves.as_ref();
        leaves.map_or(0, |leaves| leaves[usize::from(leaf % FANOUT)])
    }

    /// Leaves that hold a record.
    #[must_use]
    pub(crate) fn full_leaves(&self) -> usize {
        let leaves = self.blocks.iter().filter_map(|block| block.leaves.as_deref()).flatten();
        leaves.filter(|&&leaf| leaf != 0).count()
    }

    /// The digest of a block.
    #[must_use]
    pub fn block(&self, block: u16) -> u128 {
        self.blocks[usize::from(block)].sum
    }

    /// The digest of all records.
    #[must_use]
    pub fn root(&self) -> u128 {
        self.root
    }
}

/// The leaf of a record. The record that holds a partition's FLUSHDB clock is in the first leaf.
#[must_use]
pub(crate) fn leaf_of(key: &RecordKey, partitions: Partitions) -> u16 {
    let fraction = (u128::from(key.hash64()) * u128::from(partitions.count())) as u64;
    (fraction >> 52) as u16
}

/// The range of a bucket's records in the leaves from `first` to `last`.
#[must_use]
pub(crate) fn range_of_leaves(place: Place, (first, last): (u16, u16), partitions: Partitions) -> Range {
    let (partition, bucket) = place;
    let start_of = |leaf| RecordKey::range_start(bucket, first_hash(partition, leaf, partitions));
    let whole = partitions.range(place);
    Range {
        bucket,
        start: start_of(first),
        end: if last + 1 == LEAVES {
            whole.end
        } else {
            Some(start_of(last + 1))
        },
    }
}

fn first_hash(partition: PartitionId, leaf: u16, partitions: Partitions) -> u64 {
    let scaled = (u128::from(partition.0) << 64) + (u128::from(leaf) << 52);
    scaled.div_ceil(u128::from(partitions.count())) as u64
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::base::id::BucketId;

    #[test]
    fn what_is_added_and_removed_leaves_no_trace() {
        let mut tree = Tree::default();
        assert_eq!(tree.root(), 0);
        tree.toggle(7, 0xabc);
        let root = tree.root();
        assert_ne!(root, 0);
        tree.toggle(4_095, 0xdef);
        assert_ne!(tree.root(), root);
        assert_eq!(tree.full_leaves(), 2);
        tree.toggle(4_095, 0xdef);
        assert_eq!(tree.root(), root);
        tree.toggle(7, 0xabc);
        assert_eq!((tree.root(), tree.block(0), tree.leaf(7)), (0, 0, 0));
    }

    fn is_in(range: &Range, key: &RecordKey) -> bool {
        key.as_bytes() >= &range.start[..] && range.end.as_ref().is_some_and(|end| key.as_bytes() < &end[..])
    }

    proptest! {
        #[test]
        fn a_record_lies_between_the_names_of_its_leaf(
            hash: u64,
            partitions in (1_u32..=16_384).prop_map(Partitions::new),
        ) {
            let key = RecordKey::new(BucketId(3), hash, b"k", b"s");
            let leaf = leaf_of(&key, partitions);
            prop_assert!(leaf < LEAVES);
            prop_assert!(is_in(&range_of_leaves(partitions.place_of(&key), (leaf, leaf), partitions), &key));
        }
    }

    #[test]
    fn a_partitions_own_record_is_in_its_first_leaf() {
        for partitions in [1, 3, 256].map(Partitions::new) {
            for partition in partitions.all() {
                let place = (partition, BucketId(3));
                let head = partitions.head(place);
                assert_eq!(leaf_of(&head, partitions), 0);
                assert!(is_in(&range_of_leaves(place, (0, 0), partitions), &head));
            }
        }
    }
}
