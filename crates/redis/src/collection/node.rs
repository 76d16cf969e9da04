//! A node of a collection's B+tree. Its entries stay encoded: a command reads a few of them, and copies the others as
//! they are.
//!
//! ```text
//! height, number of entries, entries; above the leaves each entry is followed by: part, count
//! ```

use std::ops::Range;

use bytes::Bytes;
use torc_txn::codec::{Reader, put_number, take_number};

use crate::collection::entry::Entry;
use crate::limits::{LEAF_BYTES, NODE_ENTRIES_MAX};

/// No tree reaches this height or count. A record that claims more is damaged.
const HEIGHT_MAX: u8 = 48;
const COUNT_MAX: u64 = 1 << 48;
/// When `Node::added` exceeds this size, the entries in it that were replaced or removed are dropped. The live entries
/// of a node are always smaller.
const ADDED_BYTES_MAX: usize = if cfg!(test) { 64 } else { 12 << 10 };

/// A leaf has elements. Any other node has children, and for each an entry that sorts like the child's first element.
#[derive(Debug, Default)]
pub(crate) struct Node {
    pub height: u8,
    /// Whether the node differs from its record.
    pub is_changed: bool,
    spans: Vec<Span>,
    children: Vec<Child>,
    /// The record from which the node was read.
    record: Bytes,
    /// The encoded entries that were added since the node was read.
    added: Vec<u8>,
}

/// Where an entry's bytes are: in the node's `record` or, if `is_added`, in its `added`.
#[derive(Debug, Clone, Copy)]
struct Span {
    start: u32,
    length: u16,
    /// How many of the entry's bytes are its key and value.
    inline_bytes: u16,
    /// The length of the entry and its child in the record, if both are unchanged and can be copied from there; else 0.
    unchanged_bytes: u16,
    is_added: bool,
}

/// A node's link to a child. `part` is the number of the record that holds the child.
#[derive(Debug)]
pub(crate) struct Child {
    pub part: u64,
    /// The number of elements below it; never zero.
    pub count: u64,
    /// The node, if it is loaded.
    pub node: Option<Box<Node>>,
}

/// A stored node, and the number of elements in or below it.
#[derive(Clone, Copy)]
pub(super) struct Subtree {
    pub part: u64,
    pub count: u64,
}

impl Node {
    /// The number of its entries.
    pub(crate) fn len(&self) -> usize {
        self.spans.len()
    }

    /// The number of elements in or below it.
    pub(crate) fn count(&self) -> u64 {
        match self.height {
            0 => self.len() as u64,
            _ => self.children.iter().map(|child| child.count).sum(),
        }
    }

    pub(crate) fn children(&self) -> &[Child] {
        &self.children
    }

    pub(super) fn subtrees(&self) -> impl Iterator<Item = Subtree> {
        self.children
            .iter()
            .map(|&Child { part, count, .. }| Subtree { part, count })
    }

    /// The entries of a leaf, and none of any other node.
    pub(super) fn elements(&self) -> Option<Vec<Entry>> {
        let length = if self.height == 0 { self.len() } else { 0 };
        (0..length).map(|at| self.entry(at)).collect()
    }

    /// Where a child's node is kept while it is loaded.
    pub(crate) fn loaded(&mut self, at: usize) -> &mut Option<Box<Node>> {
        &mut self.children[at].node
    }

    /// The index of the child that holds the element at a rank (position), and the element's rank within that child.
    /// The rank after the last element belongs to the last child.
    pub(crate) fn child_at(&self, mut rank: u64) -> (usize, u64) {
        let mut at = 0;
        while at + 1 < self.children.len() && rank >= self.children[at].count {
            rank -= self.children[at].count;
            at += 1;
        }
        (at, rank)
    }

    /// The numeric sort key of an entry, read without decoding the rest.
    pub(crate) fn order(&self, at: usize) -> Option<u64> {
        Entry::order_in(self.bytes_of(self.spans.get(at)?))
    }

    pub(crate) fn entry(&self, at: usize) -> Option<Entry> {
        let span = self.spans.get(at)?;
        if span.is_added {
            Entry::decode(&mut Reader::new(&Bytes::copy_from_slice(self.bytes_of(span))))
        } else {
            Entry::decode(&mut Reader::after(&self.record, span.start as usize))
        }
    }

    /// Adds an entry, which has a child unless this is a leaf.
    pub(crate) fn insert(&mut self, at: usize, entry: &Entry, child: Option<Child>) {
        let span = self.add(entry);
        self.spans.insert(at, span);
        if let Some(child) = child {
            self.children.insert(at, child);
        }
        self.is_changed = true;
    }

    pub(crate) fn replace(&mut self, at: usize, entry: &Entry) {
        let span = self.add(entry);
        if self.bytes_of(&span) == self.bytes_of(&self.spans[at]) {
            self.added.truncate(span.start as usize);
        } else {
            (self.spans[at], self.is_changed) = (span, true);
        }
    }

    /// Removes an entry, and returns its child.
    pub(crate) fn remove(&mut self, at: usize) -> Option<Child> {
        self.spans.remove(at);
        self.is_changed = true;
        (self.height > 0).then(|| self.children.remove(at))
    }

    pub(crate) fn set_count(&mut self, at: usize, count: u64) {
        if std::mem::replace(&mut self.children[at].count, count) != count {
            (self.spans[at].unchanged_bytes, self.is_changed) = (0, true);
        }
    }

    pub(crate) fn is_overfull(&self) -> bool {
        let inline_bytes = || self.spans.iter().map(|span| usize::from(span.inline_bytes));
        self.len() > NODE_ENTRIES_MAX || (self.height == 0 && inline_bytes().sum::<usize>() > LEAF_BYTES)
    }

    /// Moves the entries from `at` on to a new node.
    pub(crate) fn split_off(&mut self, at: usize) -> Node {
        self.cut_out(at..self.len())
    }

    /// Moves these entries to a new node.
    pub(crate) fn cut_out(&mut self, entries: Range<usize>) -> Node {
        self.is_changed = true;
        let children = if self.height > 0 { entries.clone() } else { 0..0 };
        let mut cut = Node {
            height: self.height,
            is_changed: true,
            spans: self.spans.drain(entries).collect(),
            children: self.children.drain(children).collect(),
            record: self.record.clone(),
            added: Vec::new(),
        };
        cut.added = in_use(&self.added, &mut cut.spans);
        cut
    }

    /// An upper bound on the length of the node's encoding.
    pub(crate) fn encoded_bytes(&self) -> usize {
        let child_bytes = if self.height > 0 { 20 } else { 0 };
        let of_span = |span: &Span| match span.unchanged_bytes {
            0 => usize::from(span.length) + child_bytes,
            bytes => bytes.into(),
        };
        2 + self.spans.iter().map(of_span).sum::<usize>()
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        out.push(self.height);
        put_number(out, self.len() as u64);
        // Unchanged entries that are adjacent in the record are copied at once.
        let mut run = 0..0;
        for (at, span) in self.spans.iter().enumerate() {
            let start = span.start as usize;
            if span.unchanged_bytes == 0 || start != run.end {
                out.extend_from_slice(&self.record[std::mem::take(&mut run)]);
            }
            if span.unchanged_bytes > 0 {
                run = if run.is_empty() { start } else { run.start }..start + usize::from(span.unchanged_bytes);
                continue;
            }
            out.extend_from_slice(self.bytes_of(span));
            if let Some(child) = self.children.get(at) {
                put_number(out, child.part);
                put_number(out, child.count);
            }
        }
        out.extend_from_slice(&self.record[run]);
    }

    /// Reads a node. Its entries are validated, but stay encoded.
    pub(crate) fn decode(reader: &mut Reader) -> Option<Node> {
        let height = reader.byte().filter(|height| *height <= HEIGHT_MAX)?;
        let lengths = u64::from(height > 0)..=NODE_ENTRIES_MAX as u64;
        let length = reader.number().filter(|length| lengths.contains(length))? as usize;
        if length == 0 {
            return Some(Node::default());
        }
        let mut spans = Vec::with_capacity(length + 1);
        let mut children = Vec::with_capacity(if height > 0 { length } else { 0 });
        let (mut rest, whole_bytes) = (reader.left(), reader.left().len());
        for _ in 0..length {
            let before = rest.len();
            let inline_bytes = Entry::skip(&mut rest)? as u16;
            let length = (before - rest.len()) as u16;
            if height > 0 {
                let part = take_number(&mut rest)?;
                let count = take_number(&mut rest).filter(|count| (1..=COUNT_MAX).contains(count))?;
                children.push(Child {
                    part,
                    count,
                    node: None,
                });
            }
            spans.push(Span {
                start: (whole_bytes - before) as u32,
                length,
                inline_bytes,
                unchanged_bytes: (before - rest.len()) as u16,
                is_added: false,
            });
        }
        Some(Node {
            height,
            is_changed: false,
            spans,
            children,
            record: reader.take(whole_bytes - rest.len())?,
            added: Vec::new(),
        })
    }

    fn bytes_of(&self, span: &Span) -> &[u8] {
        let bytes = if span.is_added { &self.added[..] } else { &self.record };
        &bytes[span.start as usize..][..span.length.into()]
    }

    fn add(&mut self, entry: &Entry) -> Span {
        if self.added.len() > ADDED_BYTES_MAX {
            self.added = in_use(&self.added, &mut self.spans);
        }
        let (start, inline_bytes) = (self.added.len(), entry.key.inline().len() + entry.value.inline().len());
        self.added.reserve(inline_bytes + 32);
        entry.encode(&mut self.added);
        Span {
            start: start as u32,
            length: (self.added.len() - start) as u16,
            inline_bytes: inline_bytes as u16,
            unchanged_bytes: 0,
            is_added: true,
        }
    }
}

/// Compacts `added` to the entries that these spans name. Afterwards the spans point into the result.
fn in_use(added: &[u8], spans: &mut [Span]) -> Vec<u8> {
    let mut kept = Vec::new();
    for span in spans.iter_mut().filter(|span| span.is_added) {
        let start = std::mem::replace(&mut span.start, kept.len() as u32);
        kept.extend_from_slice(&added[start as usize..][..span.length.into()]);
    }
    kept
}
