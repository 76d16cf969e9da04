//! Merkle trees that still hold the hashes of dropped buckets. Cleanup takes those out as it removes the records, so
//! the drop of a small bucket does not cost a scan of the large ones that share its trees. A *group* is the set of
//! buckets that share trees.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::id::BucketId;
use crate::protocol::anti_entropy::TreeSet;
use crate::site::merkle::tree::Tree;
use crate::site::merkle::trees::TreeId;

#[derive(Debug)]
struct Outdated {
    tree: Tree,
    /// The dropped buckets that still have records in it.
    dropped: BTreeSet<BucketId>,
}

#[derive(Debug, Default)]
pub(super) struct OutdatedTrees {
    trees: BTreeMap<TreeId, Outdated>,
    /// The group to which each dropped bucket belonged.
    groups: BTreeMap<BucketId, TreeSet>,
}

impl OutdatedTrees {
    /// Adds a tree that was exact until one of its buckets was dropped. [`Self::on_dropped`] must follow.
    pub(super) fn insert(&mut self, id: TreeId, tree: Tree) {
        let dropped = BTreeSet::new();
        self.trees.insert(id, Outdated { tree, dropped });
    }

    pub(super) fn on_dropped(&mut self, bucket: BucketId, group: TreeSet) {
        self.groups.insert(bucket, group);
        for (_, outdated) in self.trees.iter_mut().filter(|entry| entry.0.group == group) {
            outdated.dropped.insert(bucket);
        }
    }

    pub(super) fn group(&self, dropped: BucketId) -> Option<TreeSet> {
        self.groups.get(&dropped).copied()
    }

    /// The tree, if it holds the records of this bucket.
    pub(super) fn holding(&mut self, id: TreeId, bucket: BucketId, is_dropped: bool) -> Option<&mut Tree> {
        let outdated = self.trees.get_mut(&id)?;
        (!is_dropped || outdated.dropped.contains(&bucket)).then_some(&mut outdated.tree)
    }

    /// A dropped bucket has no record left in a tree. Returns the tree if it is exact again.
    pub(super) fn on_cleared(&mut self, id: TreeId, bucket: BucketId) -> Option<Tree> {
        let dropped = &mut self.trees.get_mut(&id)?.dropped;
        dropped.remove(&bucket);
        if !dropped.is_empty() {
            return None;
        }
        self.trees.remove(&id).map(|outdated| outdated.tree)
    }

    pub(super) fn forget(&mut self, id: TreeId) {
        self.trees.remove(&id);
    }

    pub(super) fn retain(&mut self, stays: impl Fn(&TreeId) -> bool) {
        self.trees.retain(|id, _| stays(id));
        let is_held = |bucket: &BucketId| self.trees.values().any(|outdated| outdated.dropped.contains(bucket));
        self.groups.retain(|bucket, _| is_held(bucket));
    }
}
