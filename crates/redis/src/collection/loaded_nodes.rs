//! The nodes of one tree that a command has loaded or made. They are written only by [`LoadedNodes::unload`], so a
//! command with many elements writes each node once. A *part* is a numbered record that holds a node or a long text.

use std::ops::{Index, IndexMut};
use std::rc::Rc;

use crate::collection::node::{Node, Subtree};
use crate::collection::parts::Parts;
use crate::limits::LOADED_NODES_MAX;
use crate::protocol::error::{Error, Result};

/// About how many microseconds it takes to read and write a node.
pub(crate) const NODE_WORK: usize = 5;

/// The index of the root. The other nodes count from 1.
pub(super) const ROOT: usize = 0;

/// The size of the hash table that finds a loaded node by its part.
const CHAINS: usize = if cfg!(test) { 2 } else { 256 };

/// About as many nodes as a pipeline of additions loads in one tree.
const USUAL_NODES: usize = 64;

/// A node keeps its index until all are unloaded.
pub(super) struct LoadedNodes<'a> {
    pub parts: Rc<Parts<'a>>,
    root: Node,
    others: Vec<Loaded>,
    /// For each remainder of a part, the index of the latest node, or 0. Empty while `others` is.
    chains: Vec<u16>,
}

struct Loaded {
    part: u64,
    /// The next older node in its chain, or 0.
    next: u16,
    node: Node,
}

impl<'a> LoadedNodes<'a> {
    pub(super) fn new(parts: Rc<Parts<'a>>, root: Node) -> Self {
        Self {
            parts,
            root,
            others: Vec::new(),
            chains: Vec::new(),
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.others.len() > LOADED_NODES_MAX
    }

    /// The part of a node other than the root.
    pub(super) fn part(&self, index: usize) -> u64 {
        self.others[index - 1].part
    }

    /// The index of a node's child, which is loaded if need be.
    pub(super) async fn load(&mut self, parent: usize, child: Subtree) -> Result<usize> {
        if let Some(index) = self.load_now(parent, child)? {
            return Ok(index);
        }
        let record = self.parts.tx.get(&self.parts.stored_name(child.part)?).await;
        self.parts.tx.work(NODE_WORK).await;
        let index = self.push(child.part, record.and_then(Node::load).ok_or(Error::DAMAGED)?);
        self.checked(index, parent, child).ok_or(Error::DAMAGED)
    }

    /// [`LoadedNodes::load`] without suspending; `None` if the record is not in memory.
    #[inline(always)]
    pub(super) fn load_now(&mut self, parent: usize, child: Subtree) -> Result<Option<usize>> {
        let index = match self.index_of(child.part) {
            Some(index) => index,
            None => match self.parts.get_now(child.part, NODE_WORK) {
                Some(record) => self.push(child.part, record.and_then(Node::load).ok_or(Error::DAMAGED)?),
                None => return Ok(None),
            },
        };
        self.checked(index, parent, child).ok_or(Error::DAMAGED).map(Some)
    }

    /// Like [`LoadedNodes::load`], for a child that is loaded.
    pub(super) fn find(&self, parent: usize, child: Subtree) -> Option<usize> {
        self.checked(self.index_of(child.part)?, parent, child)
    }

    /// Gives a new node a part, and returns its index.
    pub(super) fn add(&mut self, node: Node) -> usize {
        self.push(self.parts.next_number(), node)
    }

    /// Deletes the part of a node other than the root, and returns the node.
    pub(super) fn delete(&mut self, index: usize) -> Node {
        self.parts.delete(self.part(index));
        std::mem::take(&mut self[index])
    }

    /// Writes the nodes that have changed, and forgets all but the root.
    pub(super) fn unload(&mut self) {
        self.chains.clear();
        for Loaded { part, node, .. } in self.others.drain(..) {
            if node.is_changed() {
                self.parts.put(part, node.into_bytes());
            }
        }
    }

    pub(super) fn encode_root(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(self.root.bytes());
    }

    /// A child must be one level lower than its parent, so damaged records can't form a cycle.
    #[inline]
    fn checked(&self, index: usize, parent: usize, child: Subtree) -> Option<usize> {
        let node = &self[index];
        (node.height() + 1 == self[parent].height() && node.count() == child.count).then_some(index)
    }

    #[inline]
    fn index_of(&self, part: u64) -> Option<usize> {
        let mut index = usize::from(*self.chains.get(part as usize % CHAINS)?);
        loop {
            let loaded = self.others.get(index.checked_sub(1)?)?;
            if loaded.part == part {
                return Some(index);
            }
            index = loaded.next.into();
        }
    }

    #[inline(always)]
    fn push(&mut self, part: u64, node: Node) -> usize {
        if self.chains.is_empty() {
            self.chains.resize(CHAINS, 0);
            self.others.reserve(USUAL_NODES);
        }
        let index = self.others.len() + 1;
        let latest = index.try_into().expect("the number of loaded nodes is limited");
        let next = std::mem::replace(&mut self.chains[part as usize % CHAINS], latest);
        self.others.push(Loaded { part, next, node });
        index
    }
}

impl Index<usize> for LoadedNodes<'_> {
    type Output = Node;

    #[inline]
    fn index(&self, index: usize) -> &Node {
        match index {
            ROOT => &self.root,
            _ => &self.others[index - 1].node,
        }
    }
}

impl IndexMut<usize> for LoadedNodes<'_> {
    #[inline]
    fn index_mut(&mut self, index: usize) -> &mut Node {
        match index {
            ROOT => &mut self.root,
            _ => &mut self.others[index - 1].node,
        }
    }
}
