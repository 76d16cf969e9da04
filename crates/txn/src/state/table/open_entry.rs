//! The data of the log entry that a leader proposes next. Each finished job appends its *changes*, one for each record.
//! The core's `consistent/records.rs` draws their format, and reads them from the log.

use std::ops::Range;

use bytes::Bytes;

use crate::model::codec::{put_bytes, take_change};
use crate::model::page::Write;

/// An entry begins with room for as much as the last one had, up to this many bytes.
const RESERVED_BYTES_MAX: usize = 2 << 20;
/// The two lengths of a change, and the byte between its name and value.
const FRAMING_BYTES_MAX: usize = 8;

/// Where a change was appended, among all bytes that a table has gathered in its term. 0 is before all changes.
pub(super) type Position = u64;

pub(super) struct OpenEntry {
    /// The position of `data`.
    start: Position,
    data: Vec<u8>,
    /// The changes in `data` that later ones have replaced. They are not logged.
    replaced: Vec<Range<usize>>,
    last_bytes: usize,
}

impl Default for OpenEntry {
    fn default() -> Self {
        Self {
            start: 1,
            data: Vec::new(),
            replaced: Vec::new(),
            last_bytes: 0,
        }
    }
}

impl OpenEntry {
    pub(super) fn start(&self) -> Position {
        self.start
    }

    /// The changes so far, including those that were replaced.
    pub(super) fn data(&self) -> &[u8] {
        &self.data
    }

    /// Makes room for these writes, so that the entry of a large job is neither copied as it grows, nor twice too long.
    pub(super) fn reserve(&mut self, writes: &[Write]) {
        let bytes_of = |(name, value): &Write| FRAMING_BYTES_MAX + name.len() + value.as_ref().map_or(0, Bytes::len);
        let usual = RESERVED_BYTES_MAX.min(self.last_bytes + self.last_bytes / 8);
        let bytes: usize = writes.iter().map(bytes_of).sum();
        self.data
            .reserve(if self.data.is_empty() { bytes.max(usual) } else { bytes });
    }

    /// Adds a change of a record whose last one is at `last`, and returns its position.
    #[inline]
    pub(super) fn write(&mut self, name: &[u8], value: Option<&[u8]>, last: Position) -> Position {
        if let Some(offset) = last.checked_sub(self.start) {
            let mut rest = &self.data[offset as usize..];
            let (_, old) = take_change(&mut rest).expect("a change begins there");
            let old_bytes = old.map(<[u8]>::len);
            let end = self.data.len() - rest.len();
            if old_bytes == value.map(<[u8]>::len) {
                let value = value.unwrap_or_default();
                self.data[end - value.len()..end].copy_from_slice(value);
                return last;
            }
            self.replaced.push(offset as usize..end);
        }
        let position = self.start + self.data.len() as u64;
        put_bytes(&mut self.data, name);
        self.data.push(value.is_some().into());
        value.inspect(|value| put_bytes(&mut self.data, value));
        position
    }

    /// Returns the data, with one change for each record, and begins the next entry.
    pub(super) fn close(&mut self) -> Bytes {
        let data = std::mem::take(&mut self.data);
        let mut replaced = std::mem::take(&mut self.replaced);
        self.last_bytes = data.len();
        self.start += data.len() as u64;
        // The log counts an entry by its length, so it may have little spare memory.
        if replaced.is_empty() && data.capacity() <= data.len() + data.len() / 4 {
            return data.into();
        }
        replaced.sort_unstable_by_key(|change| change.start);
        let mut kept = Vec::with_capacity(data.len() - replaced.iter().map(Range::len).sum::<usize>());
        let mut from = 0;
        for change in replaced {
            kept.extend_from_slice(&data[from..change.start]);
            from = change.end;
        }
        kept.extend_from_slice(&data[from..]);
        kept.into()
    }
}
