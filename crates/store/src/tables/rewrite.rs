//! Rewrites a damaged table without its damaged blocks. A table that was just flushed spans all partitions, so dropping
//! it whole would make a node fetch all of them from other replicas. Each block has its own checksum, so only the
//! *names* (storage keys) in the damaged blocks are lost.

use std::io;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use lsm_tree::table::block::BlockType;
use lsm_tree::table::block::decoder::ParsedItem;
use lsm_tree::table::writer::LinkedFile;
use lsm_tree::table::{BlockHandle, DataBlock, IndexBlock, Writer};
use lsm_tree::{Checksum, CompressionType, InternalValue, TableId};
use torc_core::model::storage::Corruption;

use crate::base::lock::lock;
use crate::base::ranges::NameRange;
use crate::disk::errors::damaged;
use crate::disk::page_cache::Wait;
use crate::tables::blob_pointer;
use crate::tables::error::{guard, is_lost};
use crate::tables::files::names_of;
use crate::tables::lookup::TableReader;
use crate::tables::trees::Tables;

/// The result of copying a damaged table.
struct CopiedTable {
    /// The checksum of the copy; `None` if no entry could be copied.
    sum: Option<Checksum>,
    /// A range that covers all names of the damaged blocks; `None` if no entry was lost.
    lost: Option<NameRange>,
}

impl Tables {
    /// The range of names that the damaged blocks of this table may have held. If all its records are readable, the
    /// range is only its first name. `None` if the file is no table of records, or if its blocks can't be told apart.
    pub(crate) fn lost_names(&self, file: &Path) -> Option<NameRange> {
        let table = self.table_at(file)?;
        let lost = self.read_intact(&table, |_| Ok(())).ok()?;
        let first = names_of(&table).first;
        Some(lost.unwrap_or(NameRange {
            first: first.clone(),
            last: first,
        }))
    }

    /// Replaces the file, if it is still there, with a copy of its intact blocks. The names in the range of `corrupt`
    /// must already have been rewritten or removed, so that no older version shows in place of a lost one.
    pub(super) fn rewrite(&self, corrupt: &Corruption) -> io::Result<()> {
        let _no_merge = self.records.stop_merge();
        let Some(table) = self.table_at(corrupt.file.as_ref()) else {
            return Ok(());
        };
        let replaced = self.records.replace_table(&table, |path, id| {
            let CopiedTable { sum, lost } = self.copy(&table, path, id)?;
            // Lose no name outside the reported range, since the node still counts its replicas of those as complete.
            match lost {
                Some(lost) if lost.first < corrupt.first || lost.last > corrupt.last => {
                    Err(damaged("more than before"))
                }
                _ => sum.ok_or_else(|| damaged("none of its blocks is sound")),
            }
        });
        // If the table can't be rewritten, its whole range is reported as corrupt, so that the next `Tables::discard`
        // drops the table.
        if replaced
            .as_ref()
            .is_err_and(|error| is_lost(error) || is_engine_failure(error))
        {
            let NameRange { first, last } = names_of(&table);
            let file = corrupt.file.clone();
            lock(&self.corrupt).push(Corruption { first, last, file });
        }
        replaced
    }

    pub(super) fn table_at(&self, file: &Path) -> Option<Arc<TableReader>> {
        let current = self.records.read();
        let mut tables = current.runs.iter().flat_map(|run| run.iter());
        tables.find(|table| table.path.as_path() == file).cloned()
    }

    /// Writes the entries of the intact blocks into a new table.
    fn copy(&self, table: &TableReader, path: &Path, id: TableId) -> io::Result<CopiedTable> {
        let mut writer = guard(|| Writer::new(path.to_owned(), id, 0))?
            .use_partitioned_index()
            .use_partitioned_filter()
            .use_index_block_compression(CompressionType::Lz4)
            .use_data_block_compression(CompressionType::Lz4)
            .use_data_block_size(self.records.block_bytes());
        // The table's own list of its value files has no checksum, so it is rebuilt from the entries.
        let mut links = Vec::new();
        let lost = self.read_intact(table, |entry| {
            add_link(&mut links, &entry);
            writer.write(entry)
        })?;
        for link in links {
            writer.link_blob_file(link.blob_file_id, link.len, link.bytes, link.on_disk_bytes);
        }
        let sum = guard(|| writer.finish())?.map(|(_, sum)| sum);
        Ok(CopiedTable { sum, lost })
    }

    /// Passes the entries of all intact blocks to `take`, in order. Returns a range that covers the names of all
    /// damaged blocks.
    fn read_intact(
        &self,
        table: &TableReader,
        mut take: impl FnMut(InternalValue) -> lsm_tree::Result<()>,
    ) -> io::Result<Option<NameRange>> {
        let read = |handle, kind| match guard(|| table.read(handle, kind, Wait::Always)) {
            Ok(block) => Ok(Some(block)),
            Err(error) => match self.read_errors.note(&table.path, error) {
                error if is_lost(&error) => Ok(None),
                error => Err(error),
            },
        };
        let top = read(table.regions.tli, BlockType::Index)?.filter(|_| table.regions.index.is_some());
        let top = top.ok_or_else(|| damaged("it has no list of its index blocks"))?;
        let (mut lost, mut passed): (Option<NameRange>, _) = (None, names_of(table).first);
        let mut pass = |last: Bytes, is_valid: bool| {
            if !is_valid {
                let first = lost.take().map_or_else(|| passed.clone(), |lost| lost.first);
                lost = Some(NameRange {
                    first,
                    last: last.clone(),
                });
            }
            passed = last;
        };
        for (handle, last) in listed(&IndexBlock::new(top)) {
            let Some(index) = read(handle, BlockType::Index)? else {
                pass(last, false);
                continue;
            };
            for (handle, last) in listed(&IndexBlock::new(index)) {
                let block = read(handle, BlockType::Data)?.map(DataBlock::new);
                pass(last, block.is_some());
                if let Some(block) = block {
                    guard(|| {
                        block
                            .iter()
                            .try_for_each(|entry| take(entry.materialize(block.as_slice())))
                    })?;
                }
            }
        }
        Ok(lost)
    }
}

/// True if `lsm-tree` gave up, as it does when another table can't be opened.
fn is_engine_failure(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::Other | io::ErrorKind::InvalidInput)
}

/// The blocks in a list, each with its last name.
fn listed(list: &IndexBlock) -> Vec<(BlockHandle, Bytes)> {
    let blocks = list.iter().map(|block| {
        let last = Bytes::copy_from_slice(block.materialize(list.as_slice()).end_key());
        (BlockHandle::new(block.offset, block.size), last)
    });
    blocks.collect()
}

fn add_link(links: &mut Vec<LinkedFile>, entry: &InternalValue) {
    let Some(pointer) = blob_pointer::pointer_of(entry) else {
        return;
    };
    let at = links.partition_point(|link| link.blob_file_id < pointer.file);
    if links.get(at).is_none_or(|link| link.blob_file_id != pointer.file) {
        let link = LinkedFile {
            blob_file_id: pointer.file,
            bytes: 0,
            on_disk_bytes: 0,
            len: 0,
        };
        links.insert(at, link);
    }
    links[at].len += 1;
    links[at].bytes += pointer.value_bytes;
    links[at].on_disk_bytes += pointer.bytes;
}
