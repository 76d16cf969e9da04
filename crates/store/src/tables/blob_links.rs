//! Blob links: which value files each table points to. Long values are *separated*: they lie in such files, outside the
//! tables. `lsm-tree` reads the links from a table when it drops it, which an I/O error prevents. So they are read
//! while the table is readable, and kept in memory.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;

use lsm_tree::blob_tree::{FragmentationEntry, FragmentationMap};
use lsm_tree::{AbstractTree, AnyTree, Table, TableId};

use crate::tables::error::guard;

/// For each table, the separated values that become garbage when it is dropped.
#[derive(Default)]
pub(super) struct BlobLinks(BTreeMap<TableId, FragmentationMap>);

impl BlobLinks {
    /// Reads the links of the tables that are new, and forgets those of the tables that are gone.
    pub(crate) fn follow<'a>(&mut self, tables: impl Iterator<Item = &'a Table>) {
        let mut before = std::mem::take(&mut self.0);
        for table in tables {
            let links = before.remove(&table.id()).or_else(|| read(table));
            self.0.extend(links.map(|links| (table.id(), links)));
        }
    }

    /// Lets an unreadable table be dropped: makes `lsm-tree` read zeros in place of its file, which it takes to mean
    /// that the table has no links. Adds the table's real links to `garbage`.
    pub(crate) fn blank(&self, tree: &AnyTree, table: &Table, garbage: &mut FragmentationMap) -> io::Result<()> {
        if let Some(handles) = &tree.tree_config().descriptor_table {
            handles.insert_for_table((tree.id(), table.id()).into(), File::open("/dev/zero")?.into());
        }
        self.0.get(&table.id()).cloned().unwrap_or_default().merge_into(garbage);
        Ok(())
    }
}

fn read(table: &Table) -> Option<FragmentationMap> {
    let mut links = FragmentationMap::default();
    for file in guard(|| table.list_blob_file_references()).ok()?.unwrap_or_default() {
        let values = FragmentationEntry::new(file.len, file.bytes, file.on_disk_bytes);
        links.insert(file.blob_file_id, values);
    }
    Some(links)
}
