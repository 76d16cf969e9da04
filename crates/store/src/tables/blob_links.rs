//! Blob links: which value files each table points to. Long values are *separated*: they lie in such files, outside the
//! tables. A repair needs the links of tables that are damaged, so they are read while a table is new, and kept in
//! memory.

use std::collections::{BTreeMap, BTreeSet};

use lsm_tree::blob_tree::{FragmentationEntry, FragmentationMap};
use lsm_tree::{Table, TableId};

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

    /// False if the table is known to point to none of these value files.
    pub(crate) fn may_point_to(&self, table: TableId, files: &BTreeSet<u64>) -> bool {
        let links = self.0.get(&table);
        files
            .iter()
            .any(|file| links.is_none_or(|links| links.contains_key(file)))
    }

    /// The numbers of the value files that a table points to.
    pub(crate) fn files_of(&self, table: TableId) -> Vec<u64> {
        self.0
            .get(&table)
            .map_or(Vec::new(), |links| links.keys().copied().collect())
    }

    /// Adds the values that a table points to to `garbage`.
    pub(crate) fn add_values_of(&self, table: TableId, garbage: &mut FragmentationMap) {
        self.0.get(&table).cloned().unwrap_or_default().merge_into(garbage);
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
