//! The Bloom filter of a merged table, kept in memory ("resident"). Every write of a new key queries one filter of each
//! level. So filters are worth more than any cached record, and are queried too often for a search through the block
//! cache. A filter is divided into blocks, each for a range of *names* (storage keys).

use std::sync::OnceLock;

use lsm_tree::table::block::decoder::ParsedItem;
use lsm_tree::table::filter::block::FilterBlock;
use lsm_tree::table::{Block, BlockHandle, IndexBlock};
use lsm_tree::{Result, Table};

use crate::base::ranges::sort_prefix;

/// The blocks of a filter, in the order of their names. Each is read when it is first queried.
pub(super) struct ResidentFilter {
    /// For each block, the first 16 bytes of its last name, as given by [`sort_prefix`].
    prefixes: Box<[u128]>,
    blocks: Box<[(BlockHandle, OnceLock<FilterBlock>)]>,
}

impl ResidentFilter {
    /// The memory that a table's filter would take. A block has a little over 4 KiB, for which the allocator takes 5.
    pub(crate) fn bytes_of(table: &Table) -> u64 {
        let filter = if table.regions.filter_tli.is_some() {
            table.regions.filter
        } else {
            None
        };
        filter.map_or(0, |filter| u64::from(filter.size()) * 5 / 4)
    }

    /// `top` is the table's list of its filter blocks.
    pub(crate) fn new(top: &IndexBlock) -> Self {
        let listed = top.iter().map(|block| {
            let prefix = sort_prefix(block.materialize(top.as_slice()).end_key());
            (prefix, (BlockHandle::new(block.offset, block.size), OnceLock::new()))
        });
        let (prefixes, blocks): (Vec<_>, Vec<_>) = listed.unzip();
        Self {
            prefixes: prefixes.into(),
            blocks: blocks.into(),
        }
    }

    /// The filter block in whose range a name lies. Where the name's first 16 bytes don't decide that, as within one
    /// large collection, `search` finds the block by the whole name.
    pub(crate) fn block(
        &self,
        name: &[u8],
        search: impl FnOnce() -> Option<BlockHandle>,
        read: impl FnOnce(BlockHandle) -> Result<Block>,
    ) -> Result<Option<&FilterBlock>> {
        let prefix = sort_prefix(name);
        let mut at = self.prefixes.partition_point(|other| *other < prefix);
        if self.prefixes.get(at) == Some(&prefix) {
            let Some(found) = search() else { return Ok(None) };
            at = (self.blocks).partition_point(|(handle, _)| handle.offset() < found.offset());
        }
        let Some((handle, block)) = self.blocks.get(at) else {
            return Ok(None);
        };
        if block.get().is_none() {
            // Another thread may have read it meanwhile.
            let _ = block.set(FilterBlock::new(read(*handle)?));
        }
        Ok(block.get())
    }
}
