//! Reads all that is intact of a table. Each data block has its own checksum and says how long it is, so the blocks can
//! be read without the table's index, its filter or its end. A *name* is a storage key.

use std::io;
use std::os::unix::fs::FileExt;

use bytes::Bytes;
use lsm_tree::InternalValue;
use lsm_tree::coding::Decode;
use lsm_tree::table::block::decoder::ParsedItem;
use lsm_tree::table::block::{BlockOffset, BlockType, Header};
use lsm_tree::table::{BlockHandle, DataBlock, IndexBlock};

use crate::base::ranges::NameRange;
use crate::disk::page_cache::Wait;
use crate::disk::read_errors::ReadErrors;
use crate::tables::error::{guard, is_lost, noted};
use crate::tables::lookup::{TableReader, blocks_of};

/// An intact block, and what is lost before it.
pub(super) struct Intact {
    /// Covers the names of the damaged blocks since the last intact one.
    pub lost_before: Option<NameRange>,
    /// Empty if the table ends with damaged blocks.
    pub entries: Vec<InternalValue>,
}

/// The intact blocks of a table, in order. It ends at the first error that proves no damage.
pub(super) struct DataBlocks<'a> {
    table: &'a TableReader,
    errors: &'a ReadErrors,
    /// Where the next block begins; `None` at the end.
    offset: Option<u64>,
    /// The last name that was read, and at first the table's first name.
    passed: Bytes,
    /// The offsets of the blocks that the index still knows. They are read when a damaged header hides the next block.
    indexed: Option<Vec<u64>>,
}

impl<'a> DataBlocks<'a> {
    pub(crate) fn new(table: &'a TableReader, errors: &'a ReadErrors) -> Self {
        Self {
            table,
            errors,
            offset: Some(0),
            passed: Bytes::copy_from_slice(table.metadata.key_range.min()),
            indexed: None,
        }
    }

    /// Skips the blocks before that of `name`, if the index can tell which those are.
    pub(crate) fn skip_to(mut self, name: &[u8]) -> Self {
        if let Ok(Some(block)) = guard(|| self.table.locate(name, Wait::Always)) {
            self.offset = Some(*block.offset());
        }
        self
    }

    /// The ranges of names that the damaged blocks may have held.
    pub(crate) fn lost(self) -> io::Result<Vec<NameRange>> {
        self.filter_map(|intact| intact.map(|intact| intact.lost_before).transpose())
            .collect()
    }

    fn next_intact(&mut self) -> io::Result<Intact> {
        let table_end = Bytes::copy_from_slice(self.table.metadata.key_range.max());
        let lost_from = self.passed.clone();
        let mut has_lost = false;
        while let Some(offset) = self.offset.take() {
            let entries = self.read_block(offset)?;
            let name = |entry: &InternalValue| Bytes::copy_from_slice(&entry.key.user_key);
            match entries.first().map(name).zip(entries.last().map(name)) {
                // A block with other names belongs elsewhere, and was written here by a fault of the disk.
                Some((first, last)) if self.passed <= first && last <= table_end => {
                    self.offset = if last < table_end { self.offset } else { None };
                    self.passed = last;
                    let lost_before = has_lost.then_some(NameRange {
                        first: lost_from,
                        last: first,
                    });
                    return Ok(Intact { lost_before, entries });
                }
                _ => has_lost = true,
            }
        }
        Ok(Intact {
            lost_before: Some(NameRange {
                first: lost_from,
                last: table_end,
            }),
            entries: Vec::new(),
        })
    }

    /// Reads the entries of a block, none if it is damaged, and finds the next block.
    fn read_block(&mut self, offset: u64) -> io::Result<Vec<InternalValue>> {
        let header = self.unless_lost(|| {
            let mut header = [0; Header::serialized_len()];
            self.table.file()?.read_exact_at(&mut header, offset)?;
            Header::decode_from(&mut &header[..])
        })?;
        let Some(header) = header.filter(|header| header.block_type == BlockType::Data) else {
            if self.indexed.is_none() {
                self.indexed = Some(self.read_index()?);
            }
            self.offset = self.indexed.iter().flatten().copied().find(|next| *next > offset);
            return Ok(Vec::new());
        };
        let handle = BlockHandle::new(
            BlockOffset(offset),
            Header::serialized_len() as u32 + header.data_length,
        );
        let entries = self.unless_lost(|| {
            let block = DataBlock::new(self.table.read(handle, BlockType::Data, Wait::Always)?);
            Ok(Vec::from_iter(
                block.iter().map(|entry| entry.materialize(block.as_slice())),
            ))
        })?;
        self.offset = Some(offset + u64::from(handle.size()));
        Ok(entries.unwrap_or_default())
    }

    fn read_index(&self) -> io::Result<Vec<u64>> {
        let listed_in = |handle| {
            let list = self.unless_lost(|| self.table.read(handle, BlockType::Index, Wait::Always));
            list.map(|list| list.map_or(Vec::new(), |list| blocks_of(&IndexBlock::new(list))))
        };
        let mut offsets = Vec::new();
        for index in listed_in(self.table.regions.tli)? {
            offsets.extend(listed_in(index)?.iter().map(|block| *block.offset()));
        }
        Ok(offsets)
    }

    fn unless_lost<T>(&self, read: impl FnOnce() -> lsm_tree::Result<T>) -> io::Result<Option<T>> {
        match guard(read).map_err(|error| noted(self.errors, &self.table.path, error)) {
            Err(error) if is_lost(&error) => Ok(None),
            read => read.map(Some),
        }
    }
}

impl Iterator for DataBlocks<'_> {
    type Item = io::Result<Intact>;

    fn next(&mut self) -> Option<Self::Item> {
        self.offset?;
        Some(self.next_intact())
    }
}
