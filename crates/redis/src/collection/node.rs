//! A node of a tree, and its bytes. All numbers are of variable length.
//!
//! ```text
//! node   height, number of entries, entries; above the leaves each entry is followed by: part, count
//! entry  one byte with a bit for each field that is not zero or empty, then these: order, note, key, value
//! text   its length, then its bytes if it is short, or else the number of its part
//! ```

use bytes::Bytes;
use torc_txn::codec::{Reader, put_number};

use crate::limits::{LEAF_BYTES, NODE_ENTRIES_MAX, SHORT_TEXT_BYTES_MAX};

/// No tree reaches this height or count. A record that claims more is damaged.
const HEIGHT_MAX: u8 = 48;
const COUNT_MAX: u64 = 1 << 48;

/// A member, field or value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Text {
    Short(Bytes),
    Long { part: u64, length: usize },
}

/// An element. [`crate::collection`] says what each type keeps in the fields.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Entry {
    pub order: u64,
    pub note: u64,
    pub key: Text,
    pub value: Text,
}

/// A leaf has elements. Any other node has children, and for each an entry that sorts like the child's first element.
#[derive(Debug, Default)]
pub(crate) struct Node {
    pub height: u8,
    pub entries: Vec<Entry>,
    pub children: Vec<Child>,
    /// Whether it differs from its record.
    pub is_changed: bool,
}

#[derive(Debug)]
pub(crate) struct Child {
    pub part: u64,
    /// The number of elements below it; never zero.
    pub count: u64,
    /// The node, if it is loaded.
    pub node: Option<Box<Node>>,
}

impl Node {
    /// The number of elements in or below it.
    pub(crate) fn count(&self) -> u64 {
        match self.height {
            0 => self.entries.len() as u64,
            _ => self.children.iter().map(|child| child.count).sum(),
        }
    }

    /// The child that has a rank, and the rank within it. The rank after the last element belongs to the last child.
    pub(crate) fn child_at(&self, mut rank: u64) -> (usize, u64) {
        let mut at = 0;
        while at + 1 < self.children.len() && rank >= self.children[at].count {
            rank -= self.children[at].count;
            at += 1;
        }
        (at, rank)
    }

    pub(crate) fn is_overfull(&self) -> bool {
        let bytes = |entry: &Entry| entry.key.inline().len() + entry.value.inline().len();
        self.entries.len() > NODE_ENTRIES_MAX
            || (self.height == 0 && self.entries.iter().map(bytes).sum::<usize>() > LEAF_BYTES)
    }

    /// Moves the entries from `at` on to a new node.
    pub(crate) fn split_off(&mut self, at: usize) -> Node {
        Node {
            height: self.height,
            entries: self.entries.split_off(at),
            children: self.children.split_off(at.min(self.children.len())),
            is_changed: true,
        }
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        out.push(self.height);
        put_number(out, self.entries.len() as u64);
        for (at, entry) in self.entries.iter().enumerate() {
            entry.encode(out);
            if let Some(child) = self.children.get(at) {
                put_number(out, child.part);
                put_number(out, child.count);
            }
        }
    }

    pub(crate) fn decode(reader: &mut Reader) -> Option<Node> {
        let height = reader.byte().filter(|height| *height <= HEIGHT_MAX)?;
        let lengths = u64::from(height > 0)..=NODE_ENTRIES_MAX as u64;
        let length = reader.number().filter(|length| lengths.contains(length))? as usize;
        let mut entries = Vec::with_capacity(length + 1);
        let mut children = Vec::with_capacity(if height > 0 { length } else { 0 });
        for _ in 0..length {
            entries.push(Entry::decode(reader)?);
            if height > 0 {
                let part = reader.number()?;
                let count = reader.number().filter(|count| (1..=COUNT_MAX).contains(count))?;
                children.push(Child {
                    part,
                    count,
                    node: None,
                });
            }
        }
        Some(Node {
            height,
            entries,
            children,
            is_changed: false,
        })
    }
}

impl Entry {
    /// The length of its key and value.
    pub(crate) fn bytes(&self) -> usize {
        self.key.len() + self.value.len()
    }

    fn encode(&self, out: &mut Vec<u8>) {
        let fields_at = out.len();
        out.push(0);
        for (bit, number) in [(1, self.order), (2, self.note)] {
            if number != 0 {
                out[fields_at] |= bit;
                put_number(out, number);
            }
        }
        for (bit, text) in [(4, &self.key), (8, &self.value)] {
            if text.len() != 0 {
                out[fields_at] |= bit;
                put_number(out, text.len() as u64);
                match text {
                    Text::Short(bytes) => out.extend_from_slice(bytes),
                    Text::Long { part, .. } => put_number(out, *part),
                }
            }
        }
    }

    fn decode(reader: &mut Reader) -> Option<Entry> {
        let fields = reader.byte().filter(|fields| *fields < 16)?;
        let mut number = |bit: u8| if fields & bit == 0 { Some(0) } else { reader.number() };
        let (order, note) = (number(1)?, number(2)?);
        let mut text = |bit: u8| match fields & bit {
            0 => Some(Text::default()),
            _ => Text::decode(reader),
        };
        let (key, value) = (text(4)?, text(8)?);
        Some(Entry {
            order,
            note,
            key,
            value,
        })
    }
}

impl Text {
    pub(crate) fn len(&self) -> usize {
        match self {
            Text::Short(bytes) => bytes.len(),
            Text::Long { length, .. } => *length,
        }
    }

    /// The bytes that stand in the node.
    pub(crate) fn inline(&self) -> &[u8] {
        match self {
            Text::Short(bytes) => bytes,
            Text::Long { .. } => &[],
        }
    }

    fn decode(reader: &mut Reader) -> Option<Text> {
        let length = u32::try_from(reader.number()?).ok()? as usize;
        if length <= SHORT_TEXT_BYTES_MAX {
            return reader.take(length).map(Text::Short);
        }
        reader.number().map(|part| Text::Long { part, length })
    }
}

impl Default for Text {
    fn default() -> Text {
        Text::Short(Bytes::new())
    }
}
