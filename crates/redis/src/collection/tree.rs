//! A counted B+tree whose nodes are records. Entries are read and changed by *rank*, their position; a search by
//! *order* (a numeric sort key) and key gives a rank. The tree remembers the path of its last descent, so a rank or an
//! order in the same leaf needs no other. A *part* is a numbered record that holds a node or a long text.
//!
//! A node is deleted when it is empty and is never merged: the height stays logarithmic in the number of insertions
//! (Sen and Tarjan, "Deletion without rebalancing in multiway search trees").

use std::cmp::Ordering;
use std::ops::Range;
use std::rc::Rc;

use bytes::Bytes;
use torc_txn::codec::put_number;

use crate::collection::entry::{Entry, Text};
use crate::collection::loaded_nodes::{LoadedNodes, ROOT};
use crate::collection::node::{Node, Subtree};
use crate::collection::parts::Parts;
use crate::limits::LEAF_BYTES;
use crate::protocol::error::{Error, Result};

pub(crate) struct Tree<'a> {
    nodes: LoadedNodes<'a>,
    sorted: Sorted,
    /// A longer leaf is split, unless it is the root.
    leaf_bytes_max: usize,
    /// Where the last descent has ended. `None` once a node has come or gone.
    leaf: Option<Leaf>,
    /// The way from the root to `leaf`.
    path: Vec<Step>,
    /// The cell that is being written. It is kept only to reuse its memory.
    cell: Vec<u8>,
    /// Whether an entry was added, changed or removed.
    pub is_changed: bool,
}

#[derive(Clone, Copy)]
struct Leaf {
    index: usize,
    first_rank: u64,
}

/// An entry of a loaded node.
#[derive(Clone, Copy)]
struct Step {
    index: usize,
    at: usize,
}

/// What a tree can be searched by.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Sorted {
    ByOrder,
    ByOrderAndKey,
    /// By order and key, but a separator has no key if its order is above all before it.
    /// An entry may then be inserted only at the end, or at the rank that a search has just given.
    AsScores,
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

impl Gap {
    /// See [`Node::narrow`]. A gap without an order rules nothing out.
    #[inline(always)]
    fn narrow(&self, node: &Node, open: Range<usize>) -> Result<Range<usize>> {
        match self.order {
            Some(order) => node.narrow(open, order).ok_or(Error::DAMAGED),
            None => Ok(open),
        }
    }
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

/// Where an edit splits the nodes that it leaves overfull. An insertion at either end of the tree splits off only one
/// entry, so that a tree that grows there leaves full nodes behind.
#[derive(Clone, Copy)]
enum Split {
    AfterFirst,
    InHalf,
    BeforeLast,
    /// A removal adds no record, even if it meets a leaf that was written under a higher limit.
    Never,
}

impl Split {
    /// The entries that must move to a new node, if any.
    #[inline]
    fn surplus(self, node: &Node, leaf_bytes_max: usize) -> Option<Range<usize>> {
        match self {
            _ if !node.is_overfull(leaf_bytes_max) => None,
            Split::AfterFirst => Some(1..node.len()),
            Split::InHalf => Some(node.len() / 2..node.len()),
            Split::BeforeLast => Some(node.len() - 1..node.len()),
            Split::Never => None,
        }
    }
}

impl<'a> Tree<'a> {
    pub(crate) fn new(parts: Rc<Parts<'a>>, root: Node, sorted: Sorted, leaf_bytes_max: usize) -> Self {
        Tree {
            nodes: LoadedNodes::new(parts, root),
            sorted,
            leaf_bytes_max,
            leaf: None,
            path: Vec::new(),
            cell: Vec::new(),
            is_changed: false,
        }
    }

    pub(crate) fn len(&self) -> u64 {
        self.nodes[ROOT].count()
    }

    pub(super) fn parts(&self) -> &Parts<'a> {
        &self.nodes.parts
    }

    /// The number of entries before a gap.
    pub(crate) async fn rank(&mut self, gap: &Gap) -> Result<u64> {
        if self.must_make_room() {
            self.make_room().await;
        }
        let Leaf {
            mut index,
            mut first_rank,
        } = self.start_of_search(gap);
        loop {
            let node = &self.nodes[index];
            let open = gap.narrow(node, 0..node.len())?;
            let before = if open.is_empty() {
                open.start
            } else {
                match self.break_tie(node, open, gap).await? {
                    Some(before) => before,
                    None => return Box::pin(self.bisect(gap)).await,
                }
            };
            if node.height() == 0 {
                self.leaf = Some(Leaf { index, first_rank });
                return Ok(first_rank + before as u64);
            }
            let Some(at) = before.checked_sub(1) else {
                return Ok(first_rank);
            };
            let (skipped, child) = node.subtree(at).ok_or(Error::DAMAGED)?;
            self.path.push(Step { index, at });
            first_rank += skipped;
            // Nearly all nodes are in memory, and then no future is made.
            index = match self.nodes.load_now(index, child)? {
                Some(index) => index,
                None => self.nodes.load(index, child).await?,
            };
        }
    }

    /// The leaf of the last descent if the gap lies inside it, and otherwise the root.
    #[inline]
    fn start_of_search(&mut self, gap: &Gap) -> Leaf {
        let has_gap = |leaf: &Leaf| gap.order.is_some_and(|order| self.nodes[leaf.index].surrounds(order));
        self.leaf.filter(has_gap).unwrap_or_else(|| {
            self.forget_path();
            Leaf {
                index: ROOT,
                first_rank: 0,
            }
        })
    }

    /// The entry at a rank, which must be below the length.
    pub(crate) async fn at(&mut self, rank: u64) -> Result<Entry> {
        let place = self.seek(rank..rank + 1).await?;
        self.nodes[place.index].entry(place.at).ok_or(Error::DAMAGED)
    }

    /// Shows `stops` the entries at some ranks, without copying them, until it returns true. Returns that rank.
    pub(crate) async fn walk(
        &mut self,
        mut ranks: Range<u64>,
        is_backwards: bool,
        mut stops: impl FnMut(Entry<&[u8]>) -> Result<bool>,
    ) -> Result<Option<u64>> {
        let mut next = move || if is_backwards { ranks.next_back() } else { ranks.next() };
        let mut coming = next();
        while let Some(rank) = coming {
            let place = self.seek(rank..rank + 1).await?;
            let leaf = &self.nodes[place.index];
            let first_rank = rank - place.at as u64;
            let in_leaf = first_rank..first_rank + leaf.len() as u64;
            while let Some(rank) = coming.filter(|rank| in_leaf.contains(rank)) {
                if stops(leaf.view((rank - first_rank) as usize).ok_or(Error::DAMAGED)?)? {
                    return Ok(Some(rank));
                }
                coming = next();
            }
            if coming == Some(rank) {
                return Err(Error::DAMAGED);
            }
        }
        Ok(None)
    }

    /// True if the entry at a rank has this key, or for a long one this part.
    pub(crate) async fn has_key_at(&mut self, rank: u64, key: &Text) -> Result<bool> {
        let place = self.seek(rank..rank + 1).await?;
        Ok(
            match self.nodes[place.index].view(place.at).ok_or(Error::DAMAGED)?.key {
                Text::Short(own) => matches!(key, Text::Short(key) if key == own),
                Text::Long { part, length } => *key == Text::Long { part, length },
            },
        )
    }

    pub(crate) async fn insert(&mut self, rank: u64, entry: Entry) -> Result<()> {
        let split = match rank {
            0 => Split::AfterFirst,
            _ if rank == self.len() => Split::BeforeLast,
            _ => Split::InHalf,
        };
        let place = self.seek(rank..rank).await?;
        self.cell.clear();
        entry.encode(&mut self.cell);
        let leaf = &mut self.nodes[place.index];
        leaf.insert(place.at, &self.cell, 1).ok_or(Error::DAMAGED)?;
        self.mend(place, 1, split).ok_or(Error::DAMAGED)
    }

    /// Inserts entries at the end, a leaf at a time.
    pub(crate) async fn extend(&mut self, mut entries: impl ExactSizeIterator<Item = Entry>) -> Result<()> {
        while entries.len() > 0 {
            let place = self.seek(self.len()..self.len()).await?;
            let bytes_max = if place.index == ROOT {
                LEAF_BYTES
            } else {
                self.leaf_bytes_max
            };
            let added = self.nodes[place.index].append(&mut entries, bytes_max);
            self.mend(place, added as i64, Split::BeforeLast)
                .ok_or(Error::DAMAGED)?;
            self.parts().tx.work(added).await;
        }
        Ok(())
    }

    /// Replaces the entry at a rank. The caller deletes the parts of the old one's long texts.
    pub(crate) async fn replace(&mut self, rank: u64, entry: Entry) -> Result<()> {
        let place = self.seek(rank..rank + 1).await?;
        self.cell.clear();
        entry.encode(&mut self.cell);
        let leaf = &mut self.nodes[place.index];
        leaf.replace(place.at, &self.cell).ok_or(Error::DAMAGED)?;
        self.mend(place, 0, Split::InHalf).ok_or(Error::DAMAGED)
    }

    /// Removes the entry at a rank, and returns it. The caller deletes the parts of its long texts.
    pub(crate) async fn remove(&mut self, rank: u64) -> Result<Entry> {
        let place = self.seek(rank..rank + 1).await?;
        let entry = self.nodes[place.index].entry(place.at).ok_or(Error::DAMAGED)?;
        self.remove_at(place).await.map(|()| entry)
    }

    /// [`Tree::remove`], for a caller that knows the entry.
    pub(crate) async fn remove_known(&mut self, rank: u64) -> Result<()> {
        let place = self.seek(rank..rank + 1).await?;
        self.remove_at(place).await
    }

    async fn remove_at(&mut self, place: Step) -> Result<()> {
        self.nodes[place.index].remove(place.at).ok_or(Error::DAMAGED)?;
        self.mend(place, -1, Split::Never).ok_or(Error::DAMAGED)?;
        self.lower_root().await
    }

    /// Cuts the entries at some ranks out of the tree, reading only the paths to the first and the last. Returns the
    /// subtrees that hold them, at most two for each level. The caller deletes those.
    pub(super) async fn detach(&mut self, ranks: Range<u64>) -> Result<Vec<Subtree>> {
        assert!(ranks.start < ranks.end && ranks.end <= self.len(), "the ranks exist");
        if self.must_make_room() {
            self.make_room().await;
        }
        for rank in [ranks.start, ranks.end - 1] {
            self.descend(rank).await?;
        }
        self.forget_path();
        let mut subtrees = Vec::new();
        self.detach_from(ROOT, ranks, &mut subtrees).ok_or(Error::DAMAGED)?;
        self.is_changed = true;
        self.lower_root().await?;
        Ok(subtrees)
    }

    /// Writes the nodes that have changed, and appends the root to `body`, which goes into the key's main record.
    pub(crate) fn store(&mut self, body: &mut Vec<u8>) {
        self.forget_path();
        self.nodes.unload();
        self.nodes.encode_root(body);
    }

    /// Counts work, and says whether a pause is due or too many nodes are loaded. Every operation begins here, so a
    /// loop over entries can pause and its memory is bounded.
    #[inline(always)]
    fn must_make_room(&self) -> bool {
        self.parts().tx.count_work(1) || self.nodes.is_full()
    }

    async fn make_room(&mut self) {
        self.parts().tx.pause().await;
        if self.nodes.is_full() {
            self.forget_path();
            self.nodes.unload();
        }
    }

    fn forget_path(&mut self) {
        self.leaf = None;
        self.path.clear();
    }

    /// The place of one entry in its leaf or, for an empty range, a place where one can be inserted. Afterwards `path`
    /// leads there.
    async fn seek(&mut self, ranks: Range<u64>) -> Result<Step> {
        if self.must_make_room() {
            self.make_room().await;
        }
        let has_ranks = |leaf: &Leaf| {
            leaf.first_rank <= ranks.start && ranks.end <= leaf.first_rank + self.nodes[leaf.index].len() as u64
        };
        let Leaf { index, first_rank } = match self.leaf.filter(has_ranks) {
            Some(leaf) => leaf,
            None => self.descend(ranks.start).await?,
        };
        let at = (ranks.start - first_rank) as usize;
        Ok(Step { index, at })
    }

    /// Loads the path to a rank.
    async fn descend(&mut self, rank: u64) -> Result<Leaf> {
        self.forget_path();
        let mut index = ROOT;
        let mut first_rank = 0;
        while self.nodes[index].height() > 0 {
            let at = self.nodes[index].child_at(rank - first_rank);
            let (skipped, child) = self.nodes[index].subtree(at).ok_or(Error::DAMAGED)?;
            self.path.push(Step { index, at });
            first_rank += skipped;
            index = self.nodes.load(index, child).await?;
        }
        Ok(*self.leaf.insert(Leaf { index, first_rank }))
    }

    /// The number of a node's entries before a gap, when [`Gap::narrow`] has left some open. `None` if a search by key
    /// alone meets a separator that may lack its key.
    async fn break_tie(&self, node: &Node, mut open: Range<usize>, gap: &Gap) -> Result<Option<usize>> {
        while !open.is_empty() {
            let middle = open.start.midpoint(open.end);
            let ordering = match &gap.key {
                None => Ordering::Equal,
                Some(key) => match node.view(middle).ok_or(Error::DAMAGED)?.key {
                    Text::Short([]) if gap.order.is_none() && node.height() > 0 && middle > 0 => return Ok(None),
                    Text::Short(own) => own.cmp(key),
                    Text::Long { part, length } => self.parts().read(&Text::Long { part, length }).await?.cmp(key),
                },
            };
            match (ordering, gap.side) {
                (Ordering::Less, _) | (Ordering::Equal, Side::After) => open.start = middle + 1,
                (Ordering::Greater, _) | (Ordering::Equal, Side::Before) => open.end = middle,
            }
            if !open.is_empty() {
                open = gap.narrow(node, open)?;
            }
        }
        Ok(Some(open.start))
    }

    /// [`Tree::rank`] for a gap that has only a key, by the elements themselves. That takes a descent for each step.
    async fn bisect(&mut self, gap: &Gap) -> Result<u64> {
        let mut open = 0..self.len();
        while !open.is_empty() {
            let middle = open.start.midpoint(open.end);
            let own = self.at(middle).await?.key;
            match (Some(self.parts().read(&own).await?).cmp(&gap.key), gap.side) {
                (Ordering::Less, _) | (Ordering::Equal, Side::After) => open.start = middle + 1,
                (Ordering::Greater, _) | (Ordering::Equal, Side::Before) => open.end = middle,
            }
        }
        Ok(open.start)
    }

    /// After the leaf at the end of `path` has grown by some elements, brings the nodes above it up to date, and splits
    /// or deletes nodes.
    fn mend(&mut self, edited: Step, growth: i64, split: Split) -> Option<()> {
        self.is_changed = true;
        let mut child = edited.index;
        let mut has_new_first = edited.at == 0;
        if growth == 0 && !has_new_first && !self.nodes[child].is_overfull(self.leaf_bytes_max) {
            return Some(());
        }
        for depth in (0..self.path.len()).rev() {
            let parent = self.path[depth];
            if self.nodes[child].len() == 0 {
                self.leaf = None;
                self.nodes.delete(child);
                self.nodes[parent.index].remove(parent.at)?;
            } else {
                // An old separator could name a long key whose part is deleted.
                if has_new_first {
                    self.update_separator(parent, child)?;
                }
                if growth != 0 {
                    self.nodes[parent.index].grow(parent.at, growth);
                }
                if let Some(surplus) = split.surplus(&self.nodes[child], self.leaf_bytes_max) {
                    let right = self.nodes[child].cut_out(surplus)?;
                    self.nodes[parent.index].grow(parent.at, -(right.count() as i64));
                    let bound = self.bound_after(child)?;
                    self.adopt(parent.index, parent.at + 1, right, bound)?;
                }
            }
            has_new_first &= parent.at == 0;
            child = parent.index;
        }
        if let Some(surplus) = split.surplus(&self.nodes[ROOT], LEAF_BYTES) {
            let right = self.nodes[ROOT].cut_out(surplus)?;
            let bound = self.bound_after(ROOT)?;
            let left = std::mem::replace(&mut self.nodes[ROOT], Node::new(right.height() + 1));
            self.adopt(ROOT, 0, left, 0)?;
            self.adopt(ROOT, 1, right, bound)?;
        }
        Some(())
    }

    /// While the root has only one child, that child replaces it. A root without children becomes a leaf.
    async fn lower_root(&mut self) -> Result<()> {
        while self.nodes[ROOT].height() > 0 && self.nodes[ROOT].len() <= 1 {
            self.forget_path();
            self.nodes[ROOT] = if self.nodes[ROOT].len() == 0 {
                Node::default()
            } else {
                let (_, child) = self.nodes[ROOT].subtree(0).ok_or(Error::DAMAGED)?;
                let child = self.nodes.load(ROOT, child).await?;
                self.nodes.delete(child)
            };
        }
        Ok(())
    }

    /// Cuts ranks out of a node whose paths to the first and the last of them are loaded. The entries that are removed
    /// entirely become a new node.
    fn detach_from(&mut self, index: usize, ranks: Range<u64>, subtrees: &mut Vec<Subtree>) -> Option<()> {
        let node = &self.nodes[index];
        let whole = if node.height() == 0 {
            ranks.start as usize..ranks.end as usize
        } else {
            let first = node.child_at(ranks.start);
            let last = node.child_at(ranks.end - 1);
            // The last child goes first, because cutting a child changes the ranks of those after it.
            let last_stays = self.detach_part_of(Step { index, at: last }, &ranks, subtrees)?;
            let first_stays = if first < last {
                self.detach_part_of(Step { index, at: first }, &ranks, subtrees)?
            } else {
                last_stays
            };
            first + usize::from(first_stays)..last + usize::from(!last_stays)
        };
        if !whole.is_empty() {
            let cut = self.nodes[index].cut_out(whole)?;
            let count = cut.count();
            let cut = self.nodes.add(cut);
            let part = self.nodes.part(cut);
            subtrees.push(Subtree { part, count });
        }
        Some(())
    }

    /// Cuts those of the parent's ranks out of a child that lie in it, unless they are all that it has. True if it did.
    fn detach_part_of(&mut self, parent: Step, ranks: &Range<u64>, subtrees: &mut Vec<Subtree>) -> Option<bool> {
        let (first_rank, child) = self.nodes[parent.index].subtree(parent.at)?;
        let all = first_rank..first_rank + child.count;
        let shared = ranks.start.max(all.start)..ranks.end.min(all.end);
        if shared == all {
            return Some(false);
        }
        let child = self.nodes.find(parent.index, child)?;
        if shared.is_empty() {
            return None;
        }
        self.detach_from(child, shared.start - all.start..shared.end - all.start, subtrees)?;
        self.update_separator(parent, child)?;
        self.nodes[parent.index].grow(parent.at, -((shared.end - shared.start) as i64));
        Some(true)
    }

    /// Makes a new node a child. `bound` is as for [`Tree::encode_separator`].
    fn adopt(&mut self, parent: usize, at: usize, node: Node, bound: u128) -> Option<()> {
        self.leaf = None;
        let count = node.count();
        let child = self.nodes.add(node);
        self.encode_separator(child, bound)?;
        self.nodes[parent].insert(at, &self.cell, count)
    }

    /// The bound for the separator of the node that follows this one.
    fn bound_after(&self, index: usize) -> Option<u128> {
        let node = &self.nodes[index];
        Some(u128::from(node.view(node.len().checked_sub(1)?)?.order) + 1)
    }

    fn update_separator(&mut self, parent: Step, child: usize) -> Option<()> {
        // No element before the child sorts after its old separator.
        let old = self.nodes[parent.index].view(parent.at)?;
        self.encode_separator(child, u128::from(old.order) + u128::from(old.key.len() > 0))?;
        self.nodes[parent.index].replace(parent.at, &self.cell)
    }

    /// Fills `cell` with what represents a node in its parent. If the node is a leaf, no element before it may sort
    /// after the order `bound` with an empty key.
    fn encode_separator(&mut self, index: usize, bound: u128) -> Option<()> {
        let node = &self.nodes[index];
        let first = node.view(0)?;
        let key = match self.sorted {
            Sorted::ByOrder => Text::default(),
            Sorted::AsScores if node.height() == 0 && u128::from(first.order) >= bound => Text::default(),
            Sorted::ByOrderAndKey | Sorted::AsScores => first.key,
        };
        let separator = Entry {
            order: first.order,
            key,
            ..Entry::default()
        };
        self.cell.clear();
        separator.encode(&mut self.cell);
        put_number(&mut self.cell, self.nodes.part(index));
        Some(())
    }
}
