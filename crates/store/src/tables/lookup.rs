//! Look-ups of one *name* (storage key) in one table. `lsm-tree` parses the blocks, but this module fetches them, since
//! a look-up must be able to fail instead of waiting for the disk; it must cause no read-ahead; and data blocks, of
//! which a random read needs only a thirtieth, must not push filters and indexes out of the block cache. The *top* of a
//! filter or an index lists its blocks, and *resident* means always in memory.
//! ```text
//! top of the filter ──▶ filter block ──may hold the name──▶ top of the index ──▶ index block ──▶ data block
//!      resident       resident or cached                        resident         block cache     page cache
//! ```

use std::fs::File;
use std::io::ErrorKind;
use std::ops::Deref;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU32, AtomicU64};
use std::sync::{Arc, OnceLock};

use itertools::Itertools;
use lsm_tree::table::block::BlockType;
use lsm_tree::table::block::decoder::ParsedItem;
use lsm_tree::table::filter::block::FilterBlock;
use lsm_tree::table::{Block, BlockHandle, DataBlock, IndexBlock};
use lsm_tree::{
    AbstractTree, AnyTree, CompressionType, DescriptorTable, Error, GlobalTableId, InternalValue, Result, SeqNo, Slice,
    Table,
};

use crate::disk::page_cache::{self, Wait};
use crate::tables::filter::ResidentFilter;

/// The sequence number for all reads and merges: reads see the newest version of a name, and merges drop all older
/// ones. A scan keeps its view by holding the files instead.
pub(super) const NEWEST: SeqNo = SeqNo::MAX;
/// `lsm-tree` keeps the top of each index in memory but does not expose it, so this module has a copy. If a top is
/// larger than this, as with very long names, `lsm-tree` does the table's look-ups instead.
const TOP_BYTES_MAX: usize = 128 << 10;
/// After this many look-ups in a row have found their names, the filter is skipped until one does not. Reads of
/// existing keys then need no filters of the last level, which are nine tenths of all filters.
pub(super) const SURE_AFTER: u32 = 16;

/// A table, with the state that its look-ups keep.
pub(super) struct TableReader {
    table: Table,
    /// The table's key in the block cache.
    id: GlobalTableId,
    /// The open files of the whole tree.
    handles: Arc<DescriptorTable>,
    /// The key of the look-ups' own file handle in `handles`. Scans need read-ahead, so they use another handle, under
    /// `id`.
    handle_id: GlobalTableId,
    /// Whether the table's filter stays in memory, outside the block cache.
    pub keeps_filter: bool,
    /// Read by the first look-up.
    tops: OnceLock<Tops>,
    /// The offset of the data block that was last read from the file.
    last_read: AtomicU64,
    /// How many look-ups in a row have found their names, up to [`SURE_AFTER`].
    found_in_a_row: AtomicU32,
}

/// The upper levels of a table's index and filter: the lists of their blocks.
struct Tops {
    index: IndexBlock,
    /// `None` if the filter is one block.
    filter: Option<IndexBlock>,
    resident_filter: Option<ResidentFilter>,
}

impl TableReader {
    pub(crate) fn new(tree: &AnyTree, table: &Table, keeps_filter: bool) -> Self {
        let handles = tree.tree_config().descriptor_table.clone();
        Self {
            table: table.clone(),
            id: (tree.id(), table.id()).into(),
            handles: handles.expect("every tree is configured with one"),
            handle_id: (!tree.id(), table.id()).into(),
            keeps_filter,
            tops: OnceLock::new(),
            last_read: AtomicU64::new(u64::MAX),
            found_in_a_row: AtomicU32::new(0),
        }
    }

    /// Roughly how much of the table's filter and index stays in memory.
    pub(crate) fn pinned_bytes(&self) -> u64 {
        let tops = self.pinned_block_index_size() + self.regions.filter_tli.map_or(0, |top| top.size() as usize);
        let copies = if self.has_short_top() { 2 } else { 1 };
        (self.pinned_filter_size() + copies * tops) as u64 + self.kept_filter_bytes()
    }

    /// The part of [`Self::pinned_bytes`] that is the resident filter, which could be left to the block cache.
    pub(crate) fn kept_filter_bytes(&self) -> u64 {
        u64::from(self.keeps_filter) * ResidentFilter::bytes_of(self)
    }

    /// Looks up a name. `hash` is the name's hash for Bloom filters.
    pub(crate) fn find(&self, name: &[u8], hash: u64, wait: Wait) -> Result<Option<InternalValue>> {
        if !self.has_short_top() {
            wait.allow_unknown()?;
            return self.table.get(name, NEWEST, hash);
        }
        let before = self.found_in_a_row.load(Relaxed);
        let found = if before < SURE_AFTER {
            self.find_filtered(name, hash, wait)?
        } else {
            match self.find_unfiltered(name, wait) {
                Err(Error::Io(error)) if error.kind() == ErrorKind::WouldBlock => return Err(error.into()),
                // A damaged block must not hide a name that the filter rules out.
                Err(_) => self.find_filtered(name, hash, wait)?,
                Ok(found) => found,
            }
        };
        let now = if found.is_some() { SURE_AFTER.min(before + 1) } else { 0 };
        if now != before {
            self.found_in_a_row.store(now, Relaxed);
        }
        Ok(found)
    }

    /// Prefetches the data block that may hold a name into the page cache. False if there is no such block.
    pub(crate) fn fetch(&self, name: &[u8], hash: u64) -> Result<bool> {
        let is_sure = self.found_in_a_row.load(Relaxed) >= SURE_AFTER;
        if !self.has_short_top() || !is_sure && !self.may_hold(name, hash, Wait::Never)? {
            return Ok(false);
        }
        let Some(handle) = self.locate(name, Wait::Never)? else {
            return Ok(false);
        };
        page_cache::fetch(&*self.file()?, *handle.offset(), handle.size().into());
        Ok(true)
    }

    fn find_filtered(&self, name: &[u8], hash: u64, wait: Wait) -> Result<Option<InternalValue>> {
        if !self.may_hold(name, hash, wait)? {
            return Ok(None);
        }
        self.find_unfiltered(name, wait)
    }

    fn find_unfiltered(&self, name: &[u8], wait: Wait) -> Result<Option<InternalValue>> {
        let Some(handle) = self.locate(name, wait)? else {
            return Ok(None);
        };
        Ok(DataBlock::new(self.data(handle, wait)?).point_read(name, NEWEST))
    }

    /// The data block in whose range a name lies.
    pub(super) fn locate(&self, name: &[u8], wait: Wait) -> Result<Option<BlockHandle>> {
        let Some(handle) = block_with(&self.tops(wait)?.index, name) else {
            return Ok(None);
        };
        let index = IndexBlock::new(self.cached(handle, BlockType::Index, wait)?);
        Ok(block_with(&index, name))
    }

    pub(super) fn may_hold(&self, name: &[u8], hash: u64, wait: Wait) -> Result<bool> {
        if let Some(filter) = &self.pinned_filter_block {
            return filter.maybe_contains_hash(hash);
        }
        let tops = self.tops(wait)?;
        let search = || tops.filter.as_ref().and_then(|top| block_with(top, name));
        if let Some(filter) = &tops.resident_filter {
            let block = filter.block(name, search, |handle| self.read(handle, BlockType::Filter, wait))?;
            return block.map_or(Ok(true), |block| block.maybe_contains_hash(hash));
        }
        match search() {
            Some(handle) => FilterBlock::new(self.cached(handle, BlockType::Filter, wait)?).maybe_contains_hash(hash),
            // A filter of one block that is not resident is skipped: it may be as long as hundreds of data blocks.
            None => Ok(true),
        }
    }

    /// Some names from all over the table, each with the number of entries that it stands for. They come from
    /// `blocks_max` blocks, so most of the table is not read.
    pub(crate) fn sample(&self, blocks_max: u64, names: u64) -> Result<Vec<(Slice, f64)>> {
        let list = |handle| {
            Ok::<_, Error>(blocks_of(&IndexBlock::new(self.read(
                handle,
                BlockType::Index,
                Wait::Always,
            )?)))
        };
        let mut blocks = list(self.regions.tli)?;
        if self.regions.index.is_some() {
            blocks = blocks.into_iter().map(list).flatten_ok().collect::<Result<_>>()?;
        }
        let step = blocks.len().div_ceil(blocks_max as usize).max(1);
        let taken = blocks.len().div_ceil(step);
        let mut sample = Vec::new();
        for &handle in blocks.iter().step_by(step) {
            let block = DataBlock::new(self.read(handle, BlockType::Data, Wait::Always)?);
            let each = (block.len() * taken).div_ceil(names as usize).max(1);
            let weight = (block.len() * blocks.len()) as f64 / (block.len().div_ceil(each) * taken) as f64;
            let entries = block
                .iter()
                .step_by(each)
                .map(|entry| entry.materialize(block.as_slice()));
            sample.extend(entries.map(|entry| (Slice::from(&entry.key.user_key[..]), weight)));
        }
        Ok(sample)
    }

    /// Reads a block from the file, and verifies it.
    pub(crate) fn read(&self, handle: BlockHandle, kind: BlockType, wait: Wait) -> Result<Block> {
        let mut bytes = vec![0; handle.size() as usize];
        page_cache::read_at(&*self.file()?, &mut bytes, *handle.offset(), wait)?;
        let compression = match kind {
            BlockType::Data => self.metadata.data_block_compression,
            BlockType::Index => self.metadata.index_block_compression,
            BlockType::Filter | BlockType::Meta => CompressionType::None,
        };
        let block = Block::from_reader(&mut &bytes[..], compression)?;
        if block.header.block_type != kind {
            return Err(Error::InvalidTag(("BlockType", block.header.block_type.into())));
        }
        Ok(block)
    }

    fn has_short_top(&self) -> bool {
        self.regions.index.is_some() && self.pinned_block_index_size() <= TOP_BYTES_MAX
    }

    fn tops(&self, wait: Wait) -> Result<&Tops> {
        if let Some(tops) = self.tops.get() {
            return Ok(tops);
        }
        let read = |handle| self.read(handle, BlockType::Index, wait).map(IndexBlock::new);
        let filter = self.regions.filter_tli.map(read).transpose()?;
        let resident = if self.keeps_filter { filter.as_ref() } else { None };
        let tops = Tops {
            index: read(self.regions.tli)?,
            resident_filter: resident.map(ResidentFilter::new),
            filter,
        };
        Ok(self.tops.get_or_init(|| tops))
    }

    fn cached(&self, handle: BlockHandle, kind: BlockType, wait: Wait) -> Result<Block> {
        if let Some(block) = self.cache.get_block(self.id, handle.offset()) {
            return Ok(block);
        }
        let block = self.read(handle, kind, wait)?;
        self.cache.insert_block(self.id, handle.offset(), block.clone());
        Ok(block)
    }

    /// Reads a data block. It is cached only when it is read twice in a row, as by repair and tombstone GC, which look
    /// up names in order.
    fn data(&self, handle: BlockHandle, wait: Wait) -> Result<Block> {
        if let Some(block) = self.cache.get_block(self.id, handle.offset()) {
            return Ok(block);
        }
        let block = self.read(handle, BlockType::Data, wait)?;
        if self.last_read.swap(*handle.offset(), Relaxed) == *handle.offset() {
            self.cache.insert_block(self.id, handle.offset(), block.clone());
        }
        Ok(block)
    }

    pub(super) fn file(&self) -> Result<Arc<File>> {
        if let Some(file) = self.handles.access_for_table(&self.handle_id) {
            return Ok(file);
        }
        let file = Arc::new(File::open(&*self.path)?);
        page_cache::advise_random(&file);
        self.handles.insert_for_table(self.handle_id, Arc::clone(&file));
        Ok(file)
    }
}

impl Deref for TableReader {
    type Target = Table;

    fn deref(&self) -> &Table {
        &self.table
    }
}

impl Drop for TableReader {
    /// Closes the file, since an open handle would keep a deleted file's space in use.
    fn drop(&mut self) {
        self.handles.remove_for_table(&self.handle_id);
    }
}

pub(super) fn blocks_of(list: &IndexBlock) -> Vec<BlockHandle> {
    Vec::from_iter(list.iter().map(|block| BlockHandle::new(block.offset, block.size)))
}

/// The first block in a list that ends with this name or a later one.
fn block_with(list: &IndexBlock, name: &[u8]) -> Option<BlockHandle> {
    let mut blocks = list.iter();
    if !blocks.seek(name, NEWEST) {
        return None;
    }
    blocks.next().map(|block| BlockHandle::new(block.offset, block.size))
}
