//! The form of a tree's node up to release 0.3.0, which is read for ever. It has the [cells](crate::collection::node)
//! of the row form, but no rows to find them by, and an entry's order is of variable length like every other number.
//!
//! ```text
//! height (1 byte) | number of entries | cells; above the leaves each is followed by the number of elements below it
//! ```

use torc_txn::codec::{Reader, take_number};

use crate::collection::entry::{HAS_ORDER, skip_back};
use crate::collection::node::{HEIGHT_MAX, Node};
use crate::limits::NODE_ENTRIES_MAX;

/// Converts a node. The result counts as unchanged, so merely reading a node never rewrites it.
pub(super) fn decode(reader: &mut Reader) -> Option<Node> {
    let height = reader.byte().filter(|height| *height <= HEIGHT_MAX)?;
    let lengths = u64::from(height > 0)..=NODE_ENTRIES_MAX as u64;
    let length = reader.number().filter(|length| lengths.contains(length))? as usize;
    if length == 0 {
        return Some(Node::default());
    }
    let mut rest = reader.left();
    let cells_bytes = rest.len() + length;
    let node = Node::of_cells(height, length, cells_bytes, |out| convert_cell(&mut rest, height, out))?;
    reader.take(reader.left().len() - rest.len())?;
    Some(node)
}

/// Makes old nodes for tests. `None` if the node is damaged.
#[cfg(test)]
pub(crate) fn encode(node: &Node) -> Option<Vec<u8>> {
    use torc_txn::codec::put_number;

    use crate::collection::entry::take_front;

    let mut out = Vec::with_capacity(node.bytes().len());
    out.push(node.height());
    put_number(&mut out, node.len() as u64);
    for at in 0..node.len() {
        let mut cell = node.cell(at)?;
        let (fields, order) = take_front(&mut cell)?;
        out.push(fields);
        if fields & HAS_ORDER != 0 {
            put_number(&mut out, order);
        }
        out.extend_from_slice(cell);
        if node.height() > 0 {
            put_number(&mut out, node.count_in(at..at + 1)?);
        }
    }
    Some(out)
}

/// Takes a cell, and appends it as the row form has it. Returns the number of elements that it stands for.
#[inline]
fn convert_cell(rest: &mut &[u8], height: u8, out: &mut Vec<u8>) -> Option<u64> {
    let fields = *rest.split_off_first()?;
    out.push(fields);
    if fields & HAS_ORDER != 0 {
        out.extend_from_slice(&take_number(rest)?.to_le_bytes());
    }
    let back = *rest;
    skip_back(fields, rest)?;
    if height > 0 {
        take_number(rest)?;
    }
    out.extend_from_slice(&back[..back.len() - rest.len()]);
    match height {
        0 => Some(1),
        _ => take_number(rest).filter(|count| *count > 0),
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use proptest::collection::vec;
    use proptest::prelude::{any, proptest};

    use super::*;
    use crate::collection::entry::Text;

    /// Each node in the old form and in the row form.
    const EMPTY: [&[u8]; 2] = [&[0, 0], &[64, 0]];
    #[rustfmt::skip]
    const LEAF: [&[u8]; 2] = [
        &[0, 2,   15, 5, 1, 1, b'a', 1, b'x',   5, 0xac, 2, 0xc8, 1, 9],
        &[
            64, 2,   14, 0,   26, 0,
            15, 5, 0, 0, 0, 0, 0, 0, 0, 1, 1, b'a', 1, b'x',   5, 0x2c, 1, 0, 0, 0, 0, 0, 0, 0xc8, 1, 9,
        ],
    ];
    #[rustfmt::skip]
    const INNER: [&[u8]; 2] = [
        &[2, 2,   5, 5, 1, b'a', 7, 3,   1, 6, 0x80, 1, 0xac, 2],
        &[
            66, 2,   12, 0, 3, 0, 0, 0, 0, 0,   23, 0, 0x2f, 1, 0, 0, 0, 0,
            5, 5, 0, 0, 0, 0, 0, 0, 0, 1, b'a', 7,   1, 6, 0, 0, 0, 0, 0, 0, 0, 0x80, 1,
        ],
    ];

    fn load(record: &[u8]) -> Option<Node> {
        Node::load(Bytes::copy_from_slice(record))
    }

    #[test]
    fn a_node_has_these_two_forms_for_ever() {
        for [old, rows] in [EMPTY, LEAF, INNER] {
            for node in [load(old).unwrap(), load(rows).unwrap()] {
                assert_eq!((&encode(&node).unwrap()[..], node.bytes()), (old, rows));
                assert!(!node.is_changed());
            }
        }
        let leaf = load(LEAF[1]).unwrap();
        let inner = load(INNER[1]).unwrap();
        let second = leaf.entry(1).unwrap();
        assert_eq!((second.order, second.key), (300, Text::Long { part: 9, length: 200 }));
        let children = inner.subtrees().unwrap().into_iter();
        assert_eq!(
            Vec::from_iter(children.map(|it| (it.part, it.count))),
            [(7, 3), (128, 300)]
        );
    }

    #[test]
    fn a_node_that_is_cut_short_or_of_a_later_form_is_refused() {
        for record in [LEAF, INNER].into_iter().flatten() {
            assert!((0..record.len()).all(|length| load(&record[..length]).is_none()));
            for first in (49..64).chain(113..=255) {
                assert!(load(&[&[first], &record[1..]].concat()).is_none());
            }
        }
    }

    proptest! {
        #[test]
        fn no_damage_makes_a_search_or_an_edit_panic(
            which in 0..4usize,
            damages in vec(any::<(usize, u8)>(), 1..4),
            edits in vec((0..5u8, 0..4usize), 0..8),
        ) {
            let mut record = [LEAF, INNER].as_flattened()[which].to_vec();
            for (at, byte) in damages {
                let at = at % record.len();
                record[at] = if byte < 128 { byte % 16 } else { byte };
            }
            let Some(mut node) = load(&record) else { return Ok(()) };
            for (edit, at) in edits {
                let _ = (node.entry(at), node.subtrees(), node.narrow(0..node.len(), 6), encode(&node));
                if node.height() > 0 {
                    node.subtree(node.child_at(at as u64));
                }
                let _ = match edit {
                    0 => node.insert(at, &[0, 1], 1),
                    1 => node.replace(at, &[0, 1]),
                    2 => node.remove(at),
                    3 if node.height() > 0 => node.subtree(at).map(|_| node.grow(at, -1)),
                    _ => node.cut_out(at..node.len()).map(drop),
                };
            }
        }
    }
}
