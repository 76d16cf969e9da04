//! A node of a collection's B+tree. It is searched and edited in the form in which it is stored, the *row form*.
//!
//! ```text
//! node  64 + height (1 byte) | number of entries (1) | a row for each entry | a cell for each entry
//! row   where its cell ends (2); above the leaves also the elements below this and all earlier entries (6)
//! cell  the entry; above the leaves also the part (numbered record) of its child, as a number of variable length
//! ```
//! Rows are little-endian. A load checks only the node's length: each access checks its own row, or gives `None`.

use std::hint::black_box;
use std::ops::Range;

use bytes::Bytes;
use torc_txn::codec::{Reader, take_number};

use crate::collection::entry::{Entry, HAS_ORDER, skip_back, take_front};
use crate::collection::old_form;
use crate::limits::NODE_ENTRIES_MAX;

/// A node in the [`old_form`] begins with its height, so with less than this.
const TAG: u8 = 64;
const HEADER_BYTES: usize = 2;
const LEAF_ROW_BYTES: usize = 2;
const INNER_ROW_BYTES: usize = 8;
/// Where the count lies in a row that is read as one number.
const COUNT_SHIFT: u32 = 16;
/// Processors fetch cache lines in pairs, or have lines of this size.
const PREFETCH_BYTES: usize = 128;

/// No node reaches these limits, and a record that exceeds one is damaged. Edits can't overflow a row within them.
pub(super) const HEIGHT_MAX: u8 = 48;
const COUNT_MAX: u64 = 1 << 47;
const CELLS_BYTES_MAX: usize = 32 << 10;

/// A leaf has elements. Any other node has children, and for each a *separator*: an entry that sorts no
/// later than the child's first element, and no earlier than any element before that.
#[derive(Debug)]
pub(crate) struct Node {
    shape: Shape,
    /// It has all rows, and ends where the last row says.
    record: Record,
}

/// What a node's header and last row say.
#[derive(Debug, Clone, Copy, Default)]
struct Shape {
    height: u8,
    length: u8,
    count: u64,
}

#[derive(Debug)]
enum Record {
    Stored(Bytes),
    /// An edit makes this copy, without spare memory.
    Changed(Vec<u8>),
}

/// A stored node, and the number of elements in or below it.
#[derive(Clone, Copy)]
pub(crate) struct Subtree {
    pub part: u64,
    pub count: u64,
}

impl Node {
    /// A node without entries.
    pub(super) fn new(height: u8) -> Node {
        let shape = Shape {
            height,
            ..Shape::default()
        };
        let record = Record::Changed(vec![TAG + height, 0]);
        Node { shape, record }
    }

    /// Reads a record that has one node, in either form.
    #[inline(always)]
    pub(crate) fn load(record: Bytes) -> Option<Node> {
        prefetch(&record);
        if *record.first()? < TAG {
            return old_form::decode(&mut Reader::new(&record));
        }
        let (shape, _) = Shape::read(&record).filter(|(_, bytes)| *bytes == record.len())?;
        let record = Record::Stored(record);
        Some(Node { shape, record })
    }

    /// Reads a node in either form, which other bytes may follow.
    pub(crate) fn decode(reader: &mut Reader) -> Option<Node> {
        if *reader.left().first()? < TAG {
            return old_form::decode(reader);
        }
        let (shape, bytes) = Shape::read(reader.left())?;
        let record = Record::Stored(reader.take(bytes)?);
        Some(Node { shape, record })
    }

    /// A node that counts as unchanged, of `length` cells that have about `cells_bytes` together. `append` appends the
    /// next one, and returns the number of elements that it stands for.
    pub(super) fn of_cells(
        height: u8,
        length: usize,
        cells_bytes: usize,
        mut append: impl FnMut(&mut Vec<u8>) -> Option<u64>,
    ) -> Option<Node> {
        let mut shape = Shape {
            height,
            length: length as u8,
            count: 0,
        };
        let mut record = Vec::with_capacity(shape.cells_start() + cells_bytes);
        record.extend_from_slice(&[TAG + height, shape.length]);
        record.resize(shape.cells_start(), 0);
        for at in 0..length {
            shape.count = shape.count.saturating_add(append(&mut record)?);
            let row = row_of(record.len() - shape.cells_start(), shape.count);
            let place = &mut record[shape.row_start(at)..];
            match height {
                0 => *place.first_chunk_mut()? = (row as u16).to_le_bytes(),
                _ => *place.first_chunk_mut()? = row.to_le_bytes(),
            }
        }
        let is_possible = shape.count <= COUNT_MAX && record.len() - shape.cells_start() <= CELLS_BYTES_MAX;
        let record = Record::Stored(record.into());
        is_possible.then_some(Node { shape, record })
    }

    /// The node in the row form.
    #[inline]
    pub(super) fn bytes(&self) -> &[u8] {
        match &self.record {
            Record::Stored(bytes) => bytes,
            Record::Changed(bytes) => bytes,
        }
    }

    #[inline]
    pub(super) fn into_bytes(self) -> Bytes {
        match self.record {
            Record::Stored(bytes) => bytes,
            Record::Changed(bytes) => bytes.into(),
        }
    }

    /// Whether the node differs from its record.
    pub(super) fn is_changed(&self) -> bool {
        matches!(self.record, Record::Changed(_))
    }

    /// 0 for a leaf.
    pub(super) fn height(&self) -> u8 {
        self.shape.height
    }

    /// The number of its entries.
    pub(crate) fn len(&self) -> usize {
        self.shape.length.into()
    }

    /// The number of elements in or below it.
    pub(crate) fn count(&self) -> u64 {
        self.shape.count
    }

    #[inline]
    pub(super) fn is_overfull(&self, leaf_bytes_max: usize) -> bool {
        self.shape.is_overfull(self.bytes().len(), leaf_bytes_max)
    }

    /// True if the node has entries of a lower and of a higher order.
    #[inline]
    pub(super) fn surrounds(&self, order: u64) -> bool {
        let order_at = |at: usize| Some(take_front(&mut self.cell(at)?)?.1);
        order_at(0).is_some_and(|first| first < order) && order_at(self.len() - 1).is_some_and(|last| order < last)
    }

    /// A binary search among some entries, by their order alone. Returns those that it has not ruled out: either the
    /// middle one of them has this order, or there are none and the order belongs at their start.
    #[inline(always)]
    pub(super) fn narrow(&self, open: Range<usize>, order: u64) -> Option<Range<usize>> {
        let (rows, cells) = self.rows_and_cells();
        match self.height() {
            0 => narrow::<LEAF_ROW_BYTES>(rows.as_chunks().0, cells, open, order),
            _ => narrow::<INNER_ROW_BYTES>(rows.as_chunks().0, cells, open, order),
        }
    }

    #[inline]
    pub(super) fn cell(&self, at: usize) -> Option<&[u8]> {
        let (rows, cells) = self.rows_and_cells();
        cells.get(self.shape.cell_start(rows, at)?..self.shape.cell_start(rows, at + 1)?)
    }

    /// An entry that borrows its texts.
    #[inline]
    pub(super) fn view(&self, at: usize) -> Option<Entry<&[u8]>> {
        Entry::decode(self.cell(at)?)
    }

    pub(crate) fn entry(&self, at: usize) -> Option<Entry> {
        let view = self.view(at)?;
        let own = |text: &[u8]| match &self.record {
            Record::Stored(record) => record.slice_ref(text),
            Record::Changed(_) => Bytes::copy_from_slice(text),
        };
        Some(Entry {
            order: view.order,
            score: view.score,
            key: view.key.owned(own),
            value: view.value.owned(own),
        })
    }

    /// The entries of a leaf, and none of any other node.
    pub(super) fn elements(&self) -> Option<Vec<Entry>> {
        let length = if self.height() == 0 { self.len() } else { 0 };
        (0..length).map(|at| self.entry(at)).collect()
    }

    /// The children; a leaf has none.
    pub(crate) fn subtrees(&self) -> Option<Vec<Subtree>> {
        let length = if self.height() == 0 { 0 } else { self.len() };
        (0..length).map(|at| Some(self.subtree(at)?.1)).collect()
    }

    /// The index of the child that holds the element at a rank (position). The rank after the last element belongs to
    /// the last child.
    pub(super) fn child_at(&self, rank: u64) -> usize {
        let rows = self.rows_and_cells().0.as_chunks::<INNER_ROW_BYTES>().0;
        let mut low = 0;
        let mut high = rows.len().saturating_sub(1);
        while low < high {
            let middle = (low + high) / 2;
            if u64::from_le_bytes(rows[middle]) >> COUNT_SHIFT <= rank {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        low
    }

    /// A child, after the rank within this node of its first element.
    #[inline(always)]
    pub(super) fn subtree(&self, at: usize) -> Option<(u64, Subtree)> {
        let (rows, cells) = self.rows_and_cells();
        let rows = rows.as_chunks::<INNER_ROW_BYTES>().0;
        let row = u64::from_le_bytes(*rows.get(at)?);
        let previous = if at == 0 { 0 } else { u64::from_le_bytes(rows[at - 1]) };
        let first_rank = previous >> COUNT_SHIFT;
        let end_rank = row >> COUNT_SHIFT;
        if first_rank >= end_rank || end_rank > self.count() {
            return None;
        }
        let mut cell = cells.get(usize::from(previous as u16)..usize::from(row as u16))?;
        match take_front(&mut cell)?.0 {
            HAS_ORDER => {}
            fields => skip_back(fields, &mut cell)?,
        }
        let part = take_number(&mut cell)?;
        let count = end_rank - first_rank;
        Some((first_rank, Subtree { part, count }))
    }

    /// The number of elements in or below some entries.
    pub(super) fn count_in(&self, entries: Range<usize>) -> Option<u64> {
        self.ranks(entries).map(|ranks| ranks.end - ranks.start)
    }

    /// Adds an entry, which stands for `count` elements.
    pub(super) fn insert(&mut self, at: usize, cell: &[u8], count: u64) -> Option<()> {
        self.splice(at..at, Some((cell, count)))
    }

    /// Appends entries to a leaf, up to the first that makes it overfull. Returns how many it has taken.
    pub(super) fn append(&mut self, entries: impl Iterator<Item = Entry>, leaf_bytes_max: usize) -> usize {
        let before = self.len();
        let (rows, cells) = self.rows_and_cells();
        let mut rows = rows.to_vec();
        let mut cells = cells.to_vec();
        cells.reserve(leaf_bytes_max);
        for entry in entries {
            entry.encode(&mut cells);
            rows.extend_from_slice(&(cells.len() as u16).to_le_bytes());
            self.shape.length += 1;
            if self
                .shape
                .is_overfull(HEADER_BYTES + rows.len() + cells.len(), leaf_bytes_max)
            {
                break;
            }
        }
        self.shape.count = self.shape.length.into();
        self.record = Record::Changed([&[TAG, self.shape.length], &rows[..], &cells].concat());
        self.len() - before
    }

    /// Gives an entry another cell. Its count stays.
    pub(super) fn replace(&mut self, at: usize, cell: &[u8]) -> Option<()> {
        if self.cell(at)? == cell {
            return Some(());
        }
        self.splice(at..at + 1, Some((cell, self.count_in(at..at + 1)?)))
    }

    pub(super) fn remove(&mut self, at: usize) -> Option<()> {
        self.splice(at..at + 1, None)
    }

    /// Changes the number of elements below a child that [`Node::subtree`] has given.
    pub(super) fn grow(&mut self, at: usize, growth: i64) {
        let rows = self.shape.row_start(at)..self.shape.cells_start();
        add_to_inner_rows(&mut self.changed()[rows], (growth as u64) << COUNT_SHIFT);
        self.shape.count = self.shape.count.wrapping_add_signed(growth);
    }

    /// Moves these entries to a new node.
    pub(super) fn cut_out(&mut self, entries: Range<usize>) -> Option<Node> {
        let mut places = entries.clone();
        let mut cut = Node::of_cells(self.height(), entries.len(), self.bytes().len(), |out| {
            let at = places.next()?;
            out.extend_from_slice(self.cell(at)?);
            self.count_in(at..at + 1)
        })?;
        cut.changed();
        self.splice(entries, None)?;
        Some(cut)
    }

    /// Puts a cell with its count, or nothing, in the place of some entries.
    fn splice(&mut self, entries: Range<usize>, new: Option<(&[u8], u64)>) -> Option<()> {
        let shape = self.shape;
        let (rows, cells) = self.rows_and_cells();
        let old_cells = shape.cell_start(rows, entries.start)?..shape.cell_start(rows, entries.end)?;
        let old_cells_bytes = cells.get(old_cells.clone())?.len();
        let ranks = self.ranks(entries.clone())?;
        let (cell, count) = new.unwrap_or_default();
        let row = row_of(old_cells.start + cell.len(), ranks.start + count);
        let growth = row.wrapping_sub(row_of(old_cells.end, ranks.end));
        let new_entries = usize::from(new.is_some());
        let new_row = &row.to_le_bytes()[..new_entries * shape.row_bytes()];
        let old_rows = shape.row_start(entries.start)..shape.row_start(entries.end);
        let old_cells = shape.cells_start() + old_cells.start..shape.cells_start() + old_cells.end;

        let old = self.bytes();
        let mut record = Vec::with_capacity(old.len() - old_rows.len() - old_cells_bytes + new_row.len() + cell.len());
        record.extend_from_slice(&old[..old_rows.start]);
        record.extend_from_slice(new_row);
        record.extend_from_slice(&old[old_rows.end..old_cells.start]);
        record.extend_from_slice(cell);
        record.extend_from_slice(&old[old_cells.end..]);

        self.shape.length = (self.len() - entries.len() + new_entries) as u8;
        self.shape.count = shape.count - (ranks.end - ranks.start) + count;
        record[1] = self.shape.length;
        let later_rows = &mut record[old_rows.start + new_row.len()..self.shape.cells_start()];
        match shape.height {
            0 => add_to_leaf_rows(later_rows, growth as u16),
            _ => add_to_inner_rows(later_rows, growth),
        }
        self.record = Record::Changed(record);
        Some(())
    }

    /// The ranks within this node of the elements in or below some entries.
    #[inline]
    fn ranks(&self, entries: Range<usize>) -> Option<Range<u64>> {
        let rows = self.rows_and_cells().0.as_chunks::<INNER_ROW_BYTES>().0;
        let before = |at: usize| match at {
            _ if at == 0 || self.height() == 0 => Some(at as u64),
            _ => Some(u64::from_le_bytes(*rows.get(at - 1)?) >> COUNT_SHIFT),
        };
        let start = before(entries.start)?;
        let end = before(entries.end)?;
        (start <= end && end <= self.count()).then_some(start..end)
    }

    #[inline]
    fn rows_and_cells(&self) -> (&[u8], &[u8]) {
        let (front, cells) = self.bytes().split_at(self.shape.cells_start());
        (&front[HEADER_BYTES..], cells)
    }

    /// The bytes to edit in place.
    #[inline(always)]
    fn changed(&mut self) -> &mut Vec<u8> {
        if let Record::Stored(stored) = &self.record {
            self.record = Record::Changed(stored.to_vec());
        }
        match &mut self.record {
            Record::Changed(bytes) => bytes,
            Record::Stored(_) => unreachable!("it was just copied"),
        }
    }
}

/// Brings a record into the processor's cache. These reads overlap, where those of a binary search wait for each other.
#[inline(always)]
fn prefetch(record: &[u8]) {
    let pieces = record.as_chunks::<PREFETCH_BYTES>().0;
    black_box(pieces.iter().fold(0, |all, piece| all | piece[PREFETCH_BYTES - 1]));
}

impl Default for Node {
    fn default() -> Node {
        Node {
            shape: Shape::default(),
            record: Record::Stored(Bytes::from_static(&[TAG, 0])),
        }
    }
}

impl Shape {
    /// The shape of the node with which these bytes begin, and how many bytes it claims to have.
    #[inline]
    fn read(bytes: &[u8]) -> Option<(Shape, usize)> {
        let &[first, length] = bytes.first_chunk()?;
        let mut shape = Shape {
            height: first.checked_sub(TAG).filter(|height| *height <= HEIGHT_MAX)?,
            length,
            count: length.into(),
        };
        let rows = bytes.get(HEADER_BYTES..shape.cells_start())?;
        let cells_bytes = if shape.height == 0 {
            rows.last_chunk().map_or(0, |row| u16::from_le_bytes(*row))
        } else {
            let row = u64::from_le_bytes(*rows.last_chunk()?);
            shape.count = Some(row >> COUNT_SHIFT).filter(|count| (1..=COUNT_MAX).contains(count))?;
            row as u16
        };
        let is_possible = usize::from(length) <= NODE_ENTRIES_MAX && usize::from(cells_bytes) <= CELLS_BYTES_MAX;
        is_possible.then_some((shape, shape.cells_start() + usize::from(cells_bytes)))
    }

    #[inline]
    fn is_overfull(self, bytes: usize, leaf_bytes_max: usize) -> bool {
        usize::from(self.length) > NODE_ENTRIES_MAX || (self.height == 0 && self.length > 1 && bytes > leaf_bytes_max)
    }

    fn row_bytes(self) -> usize {
        if self.height == 0 {
            LEAF_ROW_BYTES
        } else {
            INNER_ROW_BYTES
        }
    }

    fn row_start(self, at: usize) -> usize {
        HEADER_BYTES + at * self.row_bytes()
    }

    fn cells_start(self) -> usize {
        self.row_start(self.length.into())
    }

    /// Where an entry's cell begins among the cells, by the row before its own.
    #[inline]
    fn cell_start(self, rows: &[u8], at: usize) -> Option<usize> {
        if at > self.length.into() {
            return None;
        } else if at == 0 {
            return Some(0);
        }
        let row = rows.get((at - 1) * self.row_bytes()..)?;
        Some(u16::from_le_bytes(*row.first_chunk()?).into())
    }
}

/// A row as one number. A leaf stores only its two lowest bytes.
fn row_of(cell_end: usize, count: u64) -> u64 {
    count << COUNT_SHIFT | cell_end as u64
}

/// [`Node::narrow`] for rows of one width.
#[inline(always)]
fn narrow<const WIDTH: usize>(
    rows: &[[u8; WIDTH]],
    cells: &[u8],
    mut open: Range<usize>,
    order: u64,
) -> Option<Range<usize>> {
    while open.start < open.end {
        let middle = (open.start + open.end) / 2;
        // The first entry has no row before its own.
        let previous = rows.get(middle.wrapping_sub(1));
        let start = previous.map_or(0, |row| u16::from_le_bytes([row[0], row[1]]));
        let start = usize::from(start);
        let own = match cells.get(start..start + 9) {
            Some([fields, own @ ..]) if fields & HAS_ORDER != 0 => u64::from_le_bytes(own.try_into().ok()?),
            _ => take_front(&mut cells.get(start..)?)?.1,
        };
        if own < order {
            open.start = middle + 1;
        } else if own > order {
            open.end = middle;
        } else {
            break;
        }
    }
    Some(open)
}

/// A negative growth is given as its two's complement.
fn add_to_leaf_rows(rows: &mut [u8], growth: u16) {
    for row in rows.as_chunks_mut::<LEAF_ROW_BYTES>().0 {
        *row = u16::from_le_bytes(*row).wrapping_add(growth).to_le_bytes();
    }
}

/// One addition changes both numbers of a row.
fn add_to_inner_rows(rows: &mut [u8], growth: u64) {
    for row in rows.as_chunks_mut::<INNER_ROW_BYTES>().0 {
        *row = u64::from_le_bytes(*row).wrapping_add(growth).to_le_bytes();
    }
}
