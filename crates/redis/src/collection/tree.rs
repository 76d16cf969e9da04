//! A counted B+tree whose nodes are records. Entries are read and changed by rank; a search gives a rank.
//!
//! Nodes stay decoded until [`Tree::store`], so a command with many elements encodes each node once. A node is deleted
//! when it is empty and is never merged: the height stays logarithmic in the number of insertions (Sen and Tarjan,
//! "Deletion without rebalancing in multiway search trees").

use std::cmp::Ordering;
use std::rc::Rc;

use bytes::Bytes;
use torc_txn::codec::Reader;

use crate::collection::node::{Child, Entry, Node, Text};
use crate::collection::parts::Parts;
use crate::error::{Error, Result};
use crate::limits::{LEAF_BYTES, LOADED_NODES_MAX};

/// About how many microseconds it takes to decode and encode a node.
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

/// A place between two entries: on one side of all that have this order and key. A field that is `None` is not
/// compared.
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

/// Where a node of this many entries is split.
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

    /// The number of entries before a place.
    pub(crate) async fn rank(&mut self, place: &Gap) -> Result<u64> {
        self.make_room().await;
        let (mut node, mut rank) = (&mut self.root, 0);
        loop {
            let before = self.nodes.count_before(&node.entries, place).await?;
            if node.height == 0 || before == 0 {
                return Ok(rank + before as u64);
            }
            rank += node.children[..before - 1].iter().map(|child| child.count).sum::<u64>();
            node = self.nodes.load(node, before - 1).await?;
        }
    }

    /// The entry at a rank, which must be below the length.
    pub(crate) async fn at(&mut self, rank: u64) -> Result<Entry> {
        let (leaf, at) = self.leaf(rank).await?;
        leaf.entries.get(at).cloned().ok_or(Error::DAMAGED)
    }

    pub(crate) async fn insert(&mut self, rank: u64, entry: Entry) -> Result<()> {
        self.edit(rank, |entries, at| {
            (at <= entries.len()).then(|| entries.insert(at, entry))
        })
        .await
    }

    /// Returns the old entry. The caller releases its texts.
    pub(crate) async fn replace(&mut self, rank: u64, entry: Entry) -> Result<Entry> {
        self.edit(rank, |entries, at| Some(std::mem::replace(entries.get_mut(at)?, entry)))
            .await
    }

    /// Returns the entry. The caller releases its texts.
    pub(crate) async fn remove(&mut self, rank: u64) -> Result<Entry> {
        let entry = self
            .edit(rank, |entries, at| (at < entries.len()).then(|| entries.remove(at)))
            .await?;
        while let [Child { part, .. }] = self.root.children[..] {
            self.root = std::mem::take(self.nodes.load(&mut self.root, 0).await?);
            self.nodes.parts.delete(part);
        }
        Ok(entry)
    }

    /// Writes the nodes that have changed, and adds the root to the body of a head.
    pub(crate) fn store(&mut self, body: &mut Vec<u8>) {
        self.nodes.unload_below(&mut self.root);
        self.root.encode(body);
    }

    /// Loads the path to a rank. Returns the leaf and the rank within it.
    async fn leaf(&mut self, mut rank: u64) -> Result<(&Node, usize)> {
        self.make_room().await;
        let mut node = &mut self.root;
        while node.height > 0 {
            let at;
            (at, rank) = node.child_at(rank);
            node = self.nodes.load(node, at).await?;
        }
        Ok((node, rank as usize))
    }

    async fn edit<T>(&mut self, rank: u64, change: impl FnOnce(&mut Vec<Entry>, usize) -> Option<T>) -> Result<T> {
        self.leaf(rank).await?;
        // A tree that grows at one end leaves full nodes behind.
        let split: Split = match rank {
            0 => |_| 1,
            _ if rank == self.len() => |length| length - 1,
            _ => |length| length / 2,
        };
        let outcome = self.nodes.edit(&mut self.root, rank, split, change);
        if self.root.is_overfull() {
            let mut left = std::mem::take(&mut self.root);
            let right = left.split_off(split(left.entries.len()));
            self.root.height = left.height + 1;
            self.nodes.adopt(&mut self.root, 0, left);
            self.nodes.adopt(&mut self.root, 1, right);
        } else if self.root.entries.is_empty() {
            self.root.height = 0;
        }
        self.is_changed = true;
        outcome.ok_or(Error::DAMAGED)
    }

    /// Every operation begins here, so a loop over entries pauses and its memory is bounded.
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
        let child = &mut parent.children[at];
        if child.node.is_none() {
            let record = self.parts.get(child.part).await?;
            self.parts.tx.work(NODE_WORK).await;
            self.loaded += 1;
            // Heights fall by one, so damaged records can't lead in a circle.
            let fits = |node: &Node| node.height + 1 == parent.height && node.count() == child.count;
            child.node = Node::decode(&mut Reader::new(&record)).filter(fits).map(Box::new);
        }
        child.node.as_deref_mut().ok_or(Error::DAMAGED)
    }

    fn unload_below(&self, parent: &mut Node) {
        for child in &mut parent.children {
            let Some(mut node) = child.node.take() else { continue };
            self.unload_below(&mut node);
            if node.is_changed {
                let mut record = Vec::with_capacity(2 * LEAF_BYTES);
                node.encode(&mut record);
                self.parts.put(child.part, Bytes::copy_from_slice(&record));
            }
        }
    }

    async fn count_before(&self, entries: &[Entry], place: &Gap) -> Result<usize> {
        let (mut low, mut high) = (0, entries.len());
        while low < high {
            let middle = low.midpoint(high);
            let entry = &entries[middle];
            let mut ordering = place.order.map_or(Ordering::Equal, |order| entry.order.cmp(&order));
            if let (Ordering::Equal, Some(key)) = (ordering, &place.key) {
                ordering = self.parts.read(&entry.key).await?.cmp(key);
            }
            match (ordering, place.side) {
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
        change: impl FnOnce(&mut Vec<Entry>, usize) -> Option<T>,
    ) -> Option<T> {
        if node.height == 0 {
            node.is_changed = true;
            return change(&mut node.entries, rank as usize);
        }
        let (at, rank) = node.child_at(rank);
        let child = &mut node.children[at];
        let below = child.node.as_deref_mut().expect("the path was loaded");
        let outcome = self.edit(below, rank, split, change)?;
        if below.entries.is_empty() {
            self.parts.delete(node.children.remove(at).part);
            node.entries.remove(at);
            node.is_changed = true;
            return Some(outcome);
        }
        let right = below.is_overfull().then(|| below.split_off(split(below.entries.len())));
        // The separator is kept exact. An old one could name a long key whose part is deleted.
        let (count, separator) = (below.count(), self.separator(below));
        node.is_changed |= count != child.count || separator != node.entries[at];
        (child.count, node.entries[at]) = (count, separator);
        if let Some(right) = right {
            self.adopt(node, at + 1, right);
        }
        Some(outcome)
    }

    /// Makes a new node a child.
    fn adopt(&mut self, parent: &mut Node, at: usize, mut node: Node) {
        (parent.is_changed, node.is_changed) = (true, true);
        parent.entries.insert(at, self.separator(&node));
        let child = Child {
            part: self.parts.draw(),
            count: node.count(),
            node: Some(Box::new(node)),
        };
        parent.children.insert(at, child);
        self.loaded += 1;
    }

    /// The entry that stands for a node in its parent.
    fn separator(&self, node: &Node) -> Entry {
        let first = &node.entries[0];
        let key = match self.sorted {
            Sorted::ByOrder => Text::default(),
            Sorted::ByOrderAndKey => first.key.clone(),
        };
        Entry {
            order: first.order,
            key,
            ..Entry::default()
        }
    }
}
