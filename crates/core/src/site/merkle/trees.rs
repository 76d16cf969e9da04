//! This node's Merkle trees, one per partition and *group* (buckets of one placement and storage class). Durable
//! commits update them. After a boot, a repair or a discarded file a tree is rebuilt ("counted") by a scan beside the
//! writes. That is exact: a record written while its page is read counts as it is when the page arrives.
//!
//! ```text
//! uncounted ──scan, page by page──▶ counted ──commit durable: leaf ^= h(old) ^ h(new)──▶ counted
//!     ▲──────── forgotten ─────────────┘
//! ```

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use smallvec::SmallVec;

use crate::base::id::{BucketId, CommitId, NodeId, PartitionId, Place};
use crate::base::mutants::{Mutant, active};
use crate::cluster;
use crate::cluster::ring::{Partitions, Ring};
use crate::model::bucket::{Bucket, Mode};
use crate::model::causality::Record;
use crate::model::causality::codec::{kept_hash, record_hash};
use crate::model::key::RecordKey;
use crate::model::storage::{Kept, Range, ScanPage};
use crate::protocol::anti_entropy::TreeSet;
use crate::site::merkle::checkpoint;
use crate::site::merkle::outdated::OutdatedTrees;
use crate::site::merkle::tree::{Tree, leaf_of, range_of_leaves};

/// Names one tree of this node.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct TreeId {
    pub partition: PartitionId,
    pub group: TreeSet,
}

impl TreeId {
    /// True if `node` takes writes of these records.
    #[must_use]
    pub fn is_at(self, node: NodeId, ring: &Ring) -> bool {
        let placement = self.group.placement;
        let partition = self.partition;
        let part = ring.cluster().part(cluster::PartId { placement, partition });
        let target = |change: cluster::Change| change.target == Some(node);
        part.is_some_and(|part| part.replicas.contains(&node) || part.change.is_some_and(target))
    }
}

/// What a commit changes of a tree.
#[derive(Clone, Debug)]
pub(crate) struct Delta {
    id: TreeId,
    leaf: u16,
    key: RecordKey,
    /// `None`: the old record was damaged, so its hash is unknown.
    old: Option<u128>,
    new: u128,
}

/// A tree, or one leaf of it, being counted.
#[derive(Debug)]
struct Count {
    id: TreeId,
    leaf: Option<u16>,
    sums: Tree,
    /// Buckets after the one that is being read.
    buckets: Vec<BucketId>,
    range: Range,
    /// The durable hashes of records written while the page is being read.
    touched: Option<BTreeMap<RecordKey, u128>>,
    /// The count is wrong and must be repeated, for example because a damaged record in the counted range was replaced.
    is_corrupt: bool,
    /// Records read so far.
    records: usize,
}

#[derive(Debug, Default)]
pub struct Trees {
    counted: BTreeMap<TreeId, Tree>,
    uncounted: BTreeSet<TreeId>,
    /// Single leaves of counted trees that must be counted again.
    stale: BTreeSet<(TreeId, u16)>,
    /// Uncounted trees as they were before the drop of a bucket. Such a tree counts as exact again once cleanup has
    /// removed that bucket's records, unless a scan rebuilds it first.
    outdated: OutdatedTrees,
    /// For each group, the number of records in its most recently counted tree: an estimate for the others.
    records_per_tree: BTreeMap<TreeSet, usize>,
    groups: BTreeMap<BucketId, TreeSet>,
    /// What each commit in flight will change once it is durable.
    pending: BTreeMap<CommitId, SmallVec<Delta, 1>>,
    /// The one count that is under way.
    count: Option<Count>,
    partitions: Partitions,
}

impl Trees {
    #[must_use]
    pub fn new(partitions: Partitions) -> Self {
        Self {
            partitions,
            ..Self::default()
        }
    }

    /// Keeps a tree for exactly the partitions that `node` replicates on this ring. A bucket with one replica has none.
    pub fn follow(&mut self, node: NodeId, ring: &Ring) {
        let groups = ring
            .catalog()
            .iter()
            .filter_map(|bucket| Some((bucket.id, group_of(bucket, ring)?)));
        let before = std::mem::replace(&mut self.groups, groups.collect());
        // A bucket that leaves a group takes its records out of the trees. One that enters a group with trees is new,
        // and empty.
        let (dropped, regrouped): (Vec<_>, Vec<_>) = before
            .into_iter()
            .filter(|(bucket, group)| self.group(*bucket) != Some(*group))
            .partition(|(bucket, _)| ring.catalog().bucket(*bucket).is_none());
        dropped
            .iter()
            .for_each(|&(bucket, group)| self.on_dropped(bucket, group));
        let groups = self.groups();
        let is_in = |left: &[(BucketId, TreeSet)], id: &TreeId| left.iter().any(|entry| entry.1 == id.group);
        let is_kept = |id: &TreeId| groups.contains(&id.group) && !is_in(&regrouped, id) && id.is_at(node, ring);
        let stays = |id: &TreeId| is_kept(id) && !is_in(&dropped, id);
        self.outdated.retain(is_kept);
        self.records_per_tree.retain(|group, _| groups.contains(group));
        self.counted.retain(|id, _| stays(id));
        self.stale.retain(|entry| stays(&entry.0));
        self.count.take_if(|count| !stays(&count.id));
        let of_partition = |partition| groups.iter().map(move |&group| TreeId { partition, group });
        let own = self
            .partitions
            .all()
            .flat_map(of_partition)
            .filter(|id| id.is_at(node, ring));
        self.uncounted = own.filter(|id| !self.counted.contains_key(id)).collect();
    }

    fn on_dropped(&mut self, bucket: BucketId, group: TreeSet) {
        for id in self.partitions.all().map(|partition| TreeId { partition, group }) {
            if self.is_sure(id)
                && let Some(tree) = self.counted.remove(&id)
            {
                self.outdated.insert(id, tree);
            }
        }
        self.outdated.on_dropped(bucket, group);
    }

    /// False if some of a tree is being counted again, or is to be.
    fn is_sure(&self, id: TreeId) -> bool {
        let is_counted_anew = self.count.as_ref().is_some_and(|count| count.id == id);
        !is_counted_anew && !self.stale.iter().any(|stale| stale.0 == id)
    }

    /// Encodes the trees for a clean stop. No commit may be in flight.
    #[must_use]
    pub fn checkpoint(&self) -> Vec<u8> {
        checkpoint::encode(self.counted.iter().filter(|entry| self.is_sure(*entry.0)))
    }

    /// Restores the trees of a checkpoint, which then need no rebuild.
    pub fn restore(&mut self, kept: &[u8]) {
        for (id, tree) in checkpoint::decode(kept).into_iter().flatten() {
            if self.uncounted.remove(&id) {
                self.counted.insert(id, tree);
            }
        }
    }

    /// The group of a bucket whose records are compared.
    #[must_use]
    pub fn group(&self, bucket: BucketId) -> Option<TreeSet> {
        self.groups.get(&bucket).copied()
    }

    /// The group of a bucket whose records are compared, or of a dropped bucket whose records are still in outdated
    /// trees.
    fn group_in_trees(&self, bucket: BucketId) -> Option<TreeSet> {
        self.group(bucket).or_else(|| self.outdated.group(bucket))
    }

    #[must_use]
    pub fn groups(&self) -> BTreeSet<TreeSet> {
        self.groups.values().copied().collect()
    }

    /// The buckets of a group, in order.
    #[must_use]
    pub fn buckets(&self, group: TreeSet) -> Vec<BucketId> {
        let of_group = self.groups.iter().filter(|entry| *entry.1 == group);
        of_group.map(|entry| *entry.0).collect()
    }

    /// The partitions whose trees of a group are counted.
    pub(crate) fn counted_of(&self, group: TreeSet) -> impl Iterator<Item = PartitionId> {
        let of_group = self.counted.keys().filter(move |id| id.group == group);
        of_group.map(|id| id.partition)
    }

    /// The partitions whose trees of a group are not counted.
    pub(crate) fn uncounted_of(&self, group: TreeSet) -> impl Iterator<Item = PartitionId> {
        let of_group = self.uncounted.iter().filter(move |id| id.group == group);
        of_group.map(|id| id.partition)
    }

    /// A tree; `None` if it is not counted.
    pub fn find(&mut self, id: TreeId) -> Option<&mut Tree> {
        self.counted.get_mut(&id)
    }

    /// Trees that are counted, and all.
    #[must_use]
    pub fn progress(&self) -> (usize, usize) {
        let counted = self.counted.len();
        (counted, counted + self.uncounted.len())
    }

    /// An estimate of the records that are yet to be counted.
    #[must_use]
    pub(crate) fn records_left(&self) -> usize {
        let records_of = |id: &TreeId| self.records_per_tree.get(&id.group);
        self.uncounted.iter().filter_map(records_of).sum()
    }

    /// What a commit changes, if the record is in a tree. `new` of `None`: it is removed.
    #[must_use]
    pub(crate) fn delta(&self, key: &RecordKey, old: Option<Option<&Record>>, new: Option<&Record>) -> Option<Delta> {
        self.delta_after(key, old.map(|old| self.hash_of(key, old.map(Kept::Decoded))), new)
    }

    /// [`Self::delta`], given the [`Self::hash_of`] the old record.
    #[must_use]
    #[inline]
    pub(crate) fn delta_after(&self, key: &RecordKey, old: Option<u128>, new: Option<&Record>) -> Option<Delta> {
        let group = self.group_in_trees(key.bucket())?;
        if active(Mutant::LeafForgetsDeletes) && new.is_some_and(Record::is_tombstone) {
            return None;
        }
        Some(self.delta_in(group, key, old, new.map_or(0, |new| record_hash(key, new))))
    }

    /// What a record adds to its leaf: 0 if it is absent, or in no tree.
    #[must_use]
    #[inline]
    pub(crate) fn hash_of(&self, key: &RecordKey, record: Option<Kept<'_>>) -> u128 {
        let record = if self.group_in_trees(key.bucket()).is_some() {
            record
        } else {
            None
        };
        match record {
            None => 0,
            Some(Kept::Decoded(record)) => record_hash(key, record),
            Some(Kept::Encoded(stored)) => kept_hash(key, stored, &mut Vec::new()),
        }
    }

    /// What a commit changes if cleanup removes a record unread. That matters only for a dropped bucket, whose trees
    /// other buckets still need.
    #[must_use]
    pub(crate) fn delta_of_cleanup(&self, key: &RecordKey, hash: u128) -> Option<Delta> {
        let group = self.outdated.group(key.bucket())?;
        (!active(Mutant::DroppedStaysInTree)).then(|| self.delta_in(group, key, Some(hash), 0))
    }

    fn delta_in(&self, group: TreeSet, key: &RecordKey, old: Option<u128>, new: u128) -> Delta {
        let partition = self.partitions.of(key);
        Delta {
            id: TreeId { partition, group },
            leaf: leaf_of(key, self.partitions),
            key: key.clone(),
            old,
            new,
        }
    }

    /// Records writes of a commit that the store is asked for. Their `deltas` are applied once it is durable.
    pub(crate) fn on_asked(&mut self, commit: CommitId, deltas: SmallVec<Delta, 1>) {
        if deltas.is_empty() {
            return;
        }
        if let Some(count) = &mut self.count {
            for delta in &deltas {
                count.touch(delta);
            }
        }
        self.pending.entry(commit).or_default().extend(deltas);
    }

    /// A commit is durable, or has failed.
    pub(crate) fn on_answered(&mut self, commit: CommitId, is_durable: bool) {
        let Some(deltas) = self.pending.remove(&commit) else {
            return;
        };
        if !is_durable {
            return;
        }
        // The leaves are scattered over megabytes. In a loop this short, the processor fetches many at once.
        let trees = Vec::from_iter((deltas.iter()).filter_map(|it| Some((self.counted.get(&it.id)?, it.leaf))));
        std::hint::black_box(trees.iter().fold(0, |all, (tree, leaf)| all ^ tree.leaf(*leaf)));
        for delta in deltas {
            let bucket = delta.key.bucket();
            let is_dropped = self.group(bucket) != Some(delta.id.group);
            if let Some(tree) = self.outdated.holding(delta.id, bucket, is_dropped) {
                match delta.old {
                    Some(old) => tree.toggle(delta.leaf, old ^ delta.new),
                    None => self.outdated.forget(delta.id),
                }
            }
            if is_dropped {
                continue;
            }
            if let Some(count) = &mut self.count {
                count.apply(&delta);
            }
            let Some(tree) = self.counted.get_mut(&delta.id) else {
                continue;
            };
            match delta.old {
                Some(old) => tree.toggle(delta.leaf, old ^ delta.new),
                None => {
                    self.stale.insert((delta.id, delta.leaf));
                }
            }
        }
    }

    /// A leaf is to be counted again.
    pub(crate) fn recount(&mut self, id: TreeId, leaf: u16) {
        if self.counted.contains_key(&id) {
            self.stale.insert((id, leaf));
        }
    }

    /// Cleanup has removed all records of a place.
    pub(crate) fn on_cleared(&mut self, place: Place) {
        let (partition, bucket) = place;
        let Some(group) = self.outdated.group(bucket) else {
            // Records were removed unread, so a tree still has their hashes.
            return self.forget(place);
        };
        let id = TreeId { partition, group };
        let mut pending = self.pending.values().flatten();
        if pending.any(|delta| delta.id == id && delta.key.bucket() == bucket) {
            self.outdated.forget(id);
        } else if let Some(tree) = self.outdated.on_cleared(id, bucket) {
            self.count.take_if(|count| count.id == id);
            self.uncounted.remove(&id);
            self.counted.insert(id, tree);
        }
    }

    /// Drops all outdated trees, because a corrupt file is discarded. It may hold records of dropped buckets, whose
    /// hashes cleanup could then never take out.
    pub(crate) fn forget_outdated(&mut self) {
        self.outdated.retain(|_| false);
    }

    /// Invalidates the tree of a place, so that it is rebuilt.
    pub fn forget(&mut self, (partition, bucket): Place) {
        let Some(group) = self.group_in_trees(bucket) else {
            return;
        };
        let id = TreeId { partition, group };
        if self.counted.remove(&id).is_some() {
            self.uncounted.insert(id);
        }
        self.outdated.forget(id);
        self.stale.retain(|entry| entry.0 != id);
        if let Some(count) = &mut self.count
            && count.id == id
        {
            count.is_corrupt = true;
        }
    }

    /// True if something is to be counted.
    #[must_use]
    pub(crate) fn is_counting(&self) -> bool {
        self.count.is_some() || !self.uncounted.is_empty() || !self.stale.is_empty()
    }

    /// The next page to read for a count; `None` if there is nothing to count or a page is being read.
    pub(crate) fn next_page(&mut self) -> Option<(Range, TreeSet)> {
        if self.count.is_none() {
            let stale = self.stale.pop_first().map(|(id, leaf)| (id, Some(leaf)));
            let (id, leaf) = stale.or_else(|| self.uncounted.first().map(|id| (*id, None)))?;
            let buckets = self.buckets(id.group);
            self.count = Count::begin(id, leaf, buckets, self.partitions);
        }
        let count = self.count.as_mut().filter(|count| count.touched.is_none())?;
        count.touched = Some(BTreeMap::new());
        for delta in self.pending.values().flatten() {
            count.touch(delta);
        }
        Some((count.range.clone(), count.id.group))
    }

    /// The page's hashes have come; `None`: it could not be read.
    pub fn on_page(&mut self, page: Option<&ScanPage>) {
        let Some(mut count) = self.count.take() else { return };
        let Some(touched) = count.touched.take() else { return };
        let Some(page) = page else {
            self.count = Some(count);
            return;
        };
        count.records += page.hashes.len();
        for (key, hash) in &page.hashes {
            if !touched.contains_key(key) {
                count.sums.toggle(leaf_of(key, self.partitions), *hash);
            }
        }
        let end = page.next.as_ref().or(count.range.end.as_ref());
        for (key, hash) in touched {
            if end.is_none_or(|end| key.as_bytes() < &end[..]) {
                count.sums.toggle(leaf_of(&key, self.partitions), hash);
            }
        }
        if let Some(next) = &page.next {
            count.range.start = next.clone();
        } else if !count.next_bucket(self.partitions) {
            self.end(count);
            return;
        }
        self.count = Some(count);
    }

    fn end(&mut self, count: Count) {
        if count.is_corrupt {
            if let Some(leaf) = count.leaf {
                self.recount(count.id, leaf);
            }
            return;
        }
        match count.leaf {
            None => {
                self.records_per_tree.insert(count.id.group, count.records);
                self.outdated.forget(count.id);
                self.uncounted.remove(&count.id);
                self.counted.insert(count.id, count.sums);
            }
            Some(leaf) => {
                if let Some(tree) = self.counted.get_mut(&count.id) {
                    let difference = tree.leaf(leaf) ^ count.sums.leaf(leaf);
                    tree.toggle(leaf, difference);
                }
            }
        }
    }
}

impl Count {
    fn begin(id: TreeId, leaf: Option<u16>, mut buckets: Vec<BucketId>, partitions: Partitions) -> Option<Self> {
        buckets.reverse();
        let mut count = Self {
            id,
            leaf,
            sums: Tree::default(),
            buckets,
            range: Range {
                bucket: BucketId(0),
                start: Bytes::new(),
                end: None,
            },
            touched: None,
            is_corrupt: false,
            records: 0,
        };
        count.next_bucket(partitions).then_some(count)
    }

    /// Turns to the next bucket; false if there is none.
    fn next_bucket(&mut self, partitions: Partitions) -> bool {
        let Some(bucket) = self.buckets.pop() else { return false };
        let place = (self.id.partition, bucket);
        self.range = match self.leaf {
            Some(leaf) => range_of_leaves(place, (leaf, leaf), partitions),
            None => partitions.range(place),
        };
        true
    }

    fn concerns(&self, delta: &Delta) -> bool {
        self.id == delta.id && self.leaf.is_none_or(|leaf| leaf == delta.leaf)
    }

    fn is_counted(&self, key: &RecordKey) -> bool {
        key.as_bytes() < &self.range.start[..]
    }

    /// A record may change while the page is read. Whichever state the page shows, its durable state counts.
    fn touch(&mut self, delta: &Delta) {
        if !self.concerns(delta) || self.is_counted(&delta.key) {
            return;
        }
        if let Some(touched) = &mut self.touched {
            touched.entry(delta.key.clone()).or_insert(delta.old.unwrap_or(0));
        }
    }

    fn apply(&mut self, delta: &Delta) {
        if !self.concerns(delta) {
            return;
        }
        let old = delta.old.unwrap_or(0);
        if self.is_counted(&delta.key) {
            self.is_corrupt |= delta.old.is_none();
            self.sums.toggle(delta.leaf, old ^ delta.new);
        } else if let Some(hash) = self.touched.as_mut().and_then(|touched| touched.get_mut(&delta.key)) {
            // Buffered and synced commits may be answered out of order, but XOR deltas commute.
            *hash ^= old ^ delta.new;
        }
    }
}

/// The group of a bucket, if there is anything to compare.
fn group_of(bucket: &Bucket, ring: &Ring) -> Option<TreeSet> {
    let is_shared = |partition| ring.replicas((partition, bucket.id)).writers().count() > 1;
    let placement = ring.placement_of(bucket.id)?;
    let class = bucket.storage;
    (bucket.mode == Mode::Available && ring.partitions().all().any(is_shared)).then_some(TreeSet { placement, class })
}
