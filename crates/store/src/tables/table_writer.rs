//! Writes a single table for a repair, outside any flush or merge.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use lsm_tree::table::Writer;
use lsm_tree::table::writer::LinkedFile;
use lsm_tree::{Checksum, CompressionType, InternalValue, TableId};

use crate::tables::blob_pointer;
use crate::tables::error::guard;

pub(super) struct TableWriter {
    writer: Writer,
    /// A table's own list of its blob files has no checksum, so it is rebuilt from the entries.
    links: BTreeMap<u64, LinkedFile>,
}

impl TableWriter {
    pub(crate) fn new(path: &Path, id: TableId, block_bytes: u32) -> io::Result<Self> {
        let writer = guard(|| Writer::new(path.to_owned(), id, 0))?
            .use_partitioned_index()
            .use_partitioned_filter()
            .use_index_block_compression(CompressionType::Lz4)
            .use_data_block_compression(CompressionType::Lz4)
            .use_data_block_size(block_bytes);
        Ok(Self {
            writer,
            links: BTreeMap::new(),
        })
    }

    pub(crate) fn write(&mut self, entry: InternalValue) -> io::Result<()> {
        if let Some(pointer) = blob_pointer::pointer_of(&entry) {
            let link = self.links.entry(pointer.file).or_insert(LinkedFile {
                blob_file_id: pointer.file,
                bytes: 0,
                on_disk_bytes: 0,
                len: 0,
            });
            link.len += 1;
            link.bytes += pointer.value_bytes;
            link.on_disk_bytes += pointer.bytes;
        }
        guard(|| self.writer.write(entry))
    }

    /// Syncs the table, and returns its checksum. `None` if it has no entries, and so was deleted.
    pub(crate) fn finish(self) -> io::Result<Option<Checksum>> {
        let Self { mut writer, links } = self;
        for link in links.into_values() {
            writer.link_blob_file(link.blob_file_id, link.len, link.bytes, link.on_disk_bytes);
        }
        Ok(guard(|| writer.finish())?.map(|(_, sum)| sum))
    }
}
