//! A counted B+tree whose nodes are records. Entries are read and changed by *rank*, their position; a search by
//! *order* (a numeric sort key) and key gives a rank. A *part* is a numbered record that holds a node or a long text.
//!
//! Nodes stay loaded until [`Tree::store`], so a command with many elements writes each node once. A node is deleted
//! when it is empty and is never merged: the height stays logarithmic in the number of insertions (Sen and Tarjan,
//! "Deletion without rebalancing in multiway search trees").

use std::cmp::Ordering;
use std::ops::Range;
use std::rc::Rc;

use bytes::Bytes;
use torc_txn::codec::Reader;

use crate::collection::entry::{Entry, Text};
use crate::collection::node::{Child, Node, Subtree};
use crate::collection::parts::Parts;
use crate::limits::LOADED_NODES_MAX;
use crate::protocol::error::{Error, Result};

/// About how many microseconds it takes to read and write a node.
pub(crate) const NODE_WORK: usize = 5;

pub(crate) struct Tree<'a> {
    root: Node,
    nodes: Nodes<'a>,
    /// Whether an entry was added, changed or removed.
    pub is_changed: bool,
}

/// What a tree can be searched by.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Sorted {
    ByOrder,
    ByOrderAndKey,
}

/// A position between two entries: just before or just after all that have this order and key. A field that is `None`
/// is not compared.
#[derive(Debug, Clone)]
pub(crate) struct Gap {
    pub side: Side,
    pub order: Option<u64>,
    pub key: Option<Bytes>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Side {
    Before,
    After,
}

impl Side {
    /// This side of the entries that have an order.
    pub(crate) fn of_order(self, order: u64) -> Gap {
        Gap {
            side: self,
            order: Some(order),
            key: None,
        }
    }

    /// This side of the entry that has an order and a key.
    pub(crate) fn of(self, order: u64, key: Bytes) -> Gap {
        Gap {
            key: Some(key),
            ..self.of_order(order)
        }
    }
}

/// Gives the index at which to split a node with this many entries.
type Split = fn(usize) -> usize;

impl<'a> Tree<'a> {
    pub(crate) fn new(parts: Rc<Parts<'a>>, root: Node, sorted: Sorted) -> Self {
        let nodes = Nodes {
            parts,
            sorted,
            loaded: 0,
        };
        Tree {
            root,
            nodes,
            is_changed: false,
        }
    }

    pub(crate) fn len(&self) -> u64 {
        self.root.count()
    }

    pub(super) fn parts(&self) -> &Parts<'a> {
        &self.nodes.parts
    }

    /// The number of entries before a gap.
    pub(crate) async fn rank(&mut self, gap: &Gap) -> Result<u64> {
        self.make_room().await;
        let (mut node, mut rank) = (&mut self.root, 0);
        loop {
            let before = self.nodes.count_before(node, gap).await?;
            if node.height == 0 || before == 0 {
                return Ok(rank + before as u64);
            }
            rank += node.children()[..before - 1]
                .iter()
                .map(|child| child.count)
                .sum::<u64>();
            node = self.nodes.load(node, before - 1).await?;
        }
    }

    /// The entry at a rank, which must be below the length.
    pub(crate) async fn at(&mut self, rank: u64) -> Result<Entry> {
        let (leaf, at) = self.leaf(rank).await?;
        leaf.entry(at).ok_or(Error::DAMAGED)
    }

    pub(crate) async fn insert(&mut self, rank: u64, entry: Entry) -> Result<()> {
        self.edit(rank, |leaf, at| {
            (at <= leaf.len()).then(|| leaf.insert(at, &entry, None))
        })
        .await
    }

    /// Replaces the entry at a rank, and returns the old one. The caller deletes the parts of its long texts.
    pub(crate) async fn replace(&mut self, rank: u64, entry: Entry) -> Result<Entry> {
        self.edit(rank, |leaf, at| leaf.entry(at).inspect(|_| leaf.replace(at, &entry)))
            .await
    }

    /// Removes the entry at a rank, and returns it. The caller deletes the parts of its long texts.
    pub(crate) async fn remove(&mut self, rank: u64) -> Result<Entry> {
        let entry = self
            .edit(rank, |leaf, at| leaf.entry(at).inspect(|_| _ = leaf.remove(at)))
            .await?;
        self.lower_root().await?;
        Ok(entry)
    }

    /// Cuts the entries at some ranks out of the tree, reading only the paths to the first and the last. Returns the
    /// subtrees that hold them, at most two for each level. The caller deletes those.
    pub(super) async fn detach(&mut self, ranks: Range<u64>) -> Result<Vec<Subtree>> {
        assert!(ranks.start < ranks.end && ranks.end <= self.len(), "the ranks exist");
        self.make_room().await;
        for rank in [ranks.start, ranks.end - 1] {
            self.nodes.leaf(&mut self.root, rank).await?;
        }
        let mut subtrees = Vec::new();
        self.nodes.detach(&mut self.root, ranks, &mut subtrees);
        if self.root.len() == 0 {
            self.root.height = 0;
        }
        self.is_changed = true;
        self.lower_root().await?;
        Ok(subtrees)
    }

    /// Writes the nodes that have changed, and appends the root to `body`, which goes into the key's main record.
    pub(crate) fn store(&mut self, body: &mut Vec<u8>) {
        self.nodes.unload_below(&mut self.root);
        self.root.encode(body);
    }

    /// Loads the path to a rank. Returns the leaf and the rank within it.
    async fn leaf(&mut self, rank: u64) -> Result<(&Node, usize)> {
        self.make_room().await;
        self.nodes.leaf(&mut self.root, rank).await
    }

    /// While the root has only one child, that child replaces it.
    async fn lower_root(&mut self) -> Result<()> {
        while let [Child { part, .. }] = *self.root.children() {
            self.root = std::mem::take(self.nodes.load(&mut self.root, 0).await?);
            self.nodes.parts.delete(part);
        }
        Ok(())
    }

    async fn edit<T>(&mut self, rank: u64, change: impl FnOnce(&mut Node, usize) -> Option<T>) -> Result<T> {
        self.leaf(rank).await?;
        // An insertion at either end splits off only one entry, so that a tree that grows there leaves full nodes
        // behind.
        let split: Split = match rank {
            0 => |_| 1,
            _ if rank == self.len() => |length| length - 1,
            _ => |length| length / 2,
        };
        let outcome = self.nodes.edit(&mut self.root, rank, split, change);
        if self.root.is_overfull() {
            let mut left = std::mem::take(&mut self.root);
            let right = left.split_off(split(left.len()));
            self.root.height = left.height + 1;
            self.nodes.adopt(&mut self.root, 0, left);
            self.nodes.adopt(&mut self.root, 1, right);
        } else if self.root.len() == 0 {
            self.root.height = 0;
        }
        self.is_changed = true;
        outcome.ok_or(Error::DAMAGED)
    }

    /// Counts work, and unloads the nodes if too many are loaded. Every operation begins here, so a loop over entries
    /// can pause and its memory is bounded.
    async fn make_room(&mut self) {
        if self.nodes.loaded > LOADED_NODES_MAX {
            self.nodes.parts.tx.pause().await;
            self.nodes.unload_below(&mut self.root);
            self.nodes.loaded = 0;
        }
        self.nodes.parts.tx.work(1).await;
    }
}

/// Loads, changes and stores the nodes of one tree.
struct Nodes<'a> {
    parts: Rc<Parts<'a>>,
    sorted: Sorted,
    loaded: usize,
}

impl Nodes<'_> {
    async fn load<'n>(&mut self, parent: &'n mut Node, at: usize) -> Result<&'n mut Node> {
        if parent.loaded(at).is_none() {
            let Child { part, count, .. } = parent.children()[at];
            let record = self.parts.get(part).await?;
            self.parts.tx.work(NODE_WORK).await;
            self.loaded += 1;
            // A child must be one level lower than its parent, so damaged records can't form a cycle.
            let fits = |node: &Node| node.height + 1 == parent.height && node.count() == count;
            *parent.loaded(at) = Node::decode(&mut Reader::new(&record)).filter(fits).map(Box::new);
        }
        parent.loaded(at).as_deref_mut().ok_or(Error::DAMAGED)
    }

    async fn leaf<'n>(&mut self, mut node: &'n mut Node, mut rank: u64) -> Result<(&'n Node, usize)> {
        while node.height > 0 {
            let at;
            (at, rank) = node.child_at(rank);
            node = self.load(node, at).await?;
        }
        Ok((node, rank as usize))
    }

    fn unload_below(&self, parent: &mut Node) {
        for at in 0..parent.children().len() {
            let Some(mut node) = parent.loaded(at).take() else {
                continue;
            };
            self.unload(parent.children()[at].part, &mut node);
        }
    }

    fn unload(&self, part: u64, node: &mut Node) {
        self.unload_below(node);
        if node.is_changed {
            let mut record = Vec::with_capacity(node.encoded_bytes());
            node.encode(&mut record);
            self.parts.put(part, record.into());
        }
    }

    async fn count_before(&self, node: &Node, gap: &Gap) -> Result<usize> {
        let (mut low, mut high) = (0, node.len());
        while low < high {
            let middle = low.midpoint(high);
            let own = node.order(middle).ok_or(Error::DAMAGED)?;
            let mut ordering = gap.order.map_or(Ordering::Equal, |order| own.cmp(&order));
            if let (Ordering::Equal, Some(key)) = (ordering, &gap.key) {
                let entry = node.entry(middle).ok_or(Error::DAMAGED)?;
                ordering = self.parts.read(&entry.key).await?.cmp(key);
            }
            match (ordering, gap.side) {
                (Ordering::Less, _) | (Ordering::Equal, Side::After) => low = middle + 1,
                (Ordering::Greater, _) | (Ordering::Equal, Side::Before) => high = middle,
            }
        }
        Ok(low)
    }

    /// Changes the leaf at the end of a loaded path, and mends the nodes above it. `node` may end empty or overfull.
    fn edit<T>(
        &mut self,
        node: &mut Node,
        rank: u64,
        split: Split,
        change: impl FnOnce(&mut Node, usize) -> Option<T>,
    ) -> Option<T> {
        if node.height == 0 {
            return change(node, rank as usize);
        }
        let (at, rank) = node.child_at(rank);
        let below = node.loaded(at).as_deref_mut().expect("the path was loaded");
        let outcome = self.edit(below, rank, split, change)?;
        if below.len() == 0 {
            self.parts.delete(node.remove(at)?.part);
            return Some(outcome);
        }
        let right = below.is_overfull().then(|| below.split_off(split(below.len())));
        let count = below.count();
        // The separator is kept exact. An old one could name a long key whose part is deleted.
        if rank == 0 {
            let separator = self.separator(below);
            node.replace(at, &separator);
        }
        node.set_count(at, count);
        if let Some(right) = right {
            self.adopt(node, at + 1, right);
        }
        Some(outcome)
    }

    /// Cuts ranks out of a node whose paths to the first and the last of them are loaded. The entries that are removed
    /// entirely become a new node.
    fn detach(&self, node: &mut Node, ranks: Range<u64>, subtrees: &mut Vec<Subtree>) {
        let whole = if node.height == 0 {
            ranks.start as usize..ranks.end as usize
        } else {
            let (first, start) = node.child_at(ranks.start);
            let (last, last_rank) = node.child_at(ranks.end - 1);
            let first_end = if first == last {
                last_rank + 1
            } else {
                node.children()[first].count
            };
            let first_stays = self.detach_part_of(node, first, start..first_end, subtrees);
            let last_stays = first < last && self.detach_part_of(node, last, 0..last_rank + 1, subtrees);
            first + usize::from(first_stays)..last + usize::from(!last_stays)
        };
        if !whole.is_empty() {
            let mut cut = node.cut_out(whole);
            let (part, count) = (self.parts.next_number(), cut.count());
            self.unload(part, &mut cut);
            subtrees.push(Subtree { part, count });
        }
    }

    /// Cuts ranks out of a child, unless they are all that it has. True if it did.
    fn detach_part_of(&self, parent: &mut Node, at: usize, ranks: Range<u64>, subtrees: &mut Vec<Subtree>) -> bool {
        if ranks == (0..parent.children()[at].count) {
            return false;
        }
        let child = parent.loaded(at).as_deref_mut().expect("the paths were loaded");
        self.detach(child, ranks, subtrees);
        let (separator, count) = (self.separator(child), child.count());
        parent.replace(at, &separator);
        parent.set_count(at, count);
        true
    }

    /// Makes a new node a child.
    fn adopt(&mut self, parent: &mut Node, at: usize, node: Node) {
        let separator = self.separator(&node);
        let child = Child {
            part: self.parts.next_number(),
            count: node.count(),
            node: Some(Box::new(node)),
        };
        parent.insert(at, &separator, Some(child));
        self.loaded += 1;
    }

    /// The entry that represents a node in its parent.
    fn separator(&self, node: &Node) -> Entry {
        let first = node
            .entry(0)
            .expect("a node below the root has entries, and they were checked");
        let key = match self.sorted {
            Sorted::ByOrder => Text::default(),
            Sorted::ByOrderAndKey => first.key,
        };
        Entry {
            order: first.order,
            key,
            ..Entry::default()
        }
    }
}
