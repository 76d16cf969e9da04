//! The tables of a tree as they were after its last change. `lsm-tree` has its own list, and keeps it locked while it syncs a new
//! manifest to the disk: for a tenth of a second and more under load, in which every read would wait.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use itertools::Itertools;
use lsm_tree::table::filter::standard_bloom::Builder;
use lsm_tree::{AbstractTree, AnyTree, KeyRange, Table, ValueType};

use super::NEWEST;
use super::error::{guarded, is_lost};

/// In which tables names are looked for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Among {
    All,
    /// Those that reach beyond the range.
    Wider,
}

/// See the module.
pub(super) struct Current {
    pub tree: AnyTree,
    /// Tables whose names don't overlap, in order, for each run; the newest run first.
    runs: Vec<Vec<Table>>,
    /// How many of them no merge has taken yet.
    pub unmerged: usize,
}

impl Current {
    pub fn new(tree: AnyTree) -> Arc<Self> {
        let version = tree.current_version();
        let runs = version.iter_levels().flat_map(|level| level.iter());
        let runs = runs.map(|run| run.iter().cloned().collect()).collect();
        let unmerged = version.l0().run_count();
        Arc::new(Self { tree, runs, unmerged })
    }

    /// What is stored under a name: a copy of its exact size.
    pub fn get(&self, name: &[u8]) -> lsm_tree::Result<Option<Bytes>> {
        let hash = Builder::get_hash(name);
        for run in &self.runs {
            let at = run.partition_point(|table| &table.metadata.key_range.max()[..] < name);
            let table = run.get(at).filter(|table| &table.metadata.key_range.min()[..] <= name);
            if let Some(table) = table
                && let Some(found) = table.get(name, NEWEST, hash)?
            {
                let stored = match found.key.value_type {
                    // A separated value, which only the tree can find.
                    ValueType::Indirection => self.tree.get(name, NEWEST)?,
                    _ => (!found.is_tombstone()).then_some(found.value),
                };
                return Ok(stored.map(|stored| Bytes::copy_from_slice(&stored)));
            }
        }
        Ok(None)
    }

    /// The names from `first` to `last` in order, once for each table that has them. Skips damaged blocks and lost files.
    pub fn names(&self, first: &[u8], last: &[u8], among: Among) -> impl Iterator<Item = io::Result<Bytes>> + use<> {
        let range = KeyRange::new((first.into(), last.into()));
        let is_among = |table: &&Table| among == Among::All || !range.contains_range(&table.metadata.key_range);
        let items = self.runs.iter().flatten().filter(is_among).map(|table| {
            let items = table.range(range.min().clone()..=range.max().clone());
            // A damaged index fails again and again, and the table would never end.
            let mut errors = 0..table.metadata.data_block_count;
            let items = items.take_while(move |item| item.is_ok() || errors.next().is_some());
            let names = guarded(items).map_ok(|item| Bytes::copy_from_slice(&item.key.user_key));
            names.filter(|name| !name.as_ref().is_err_and(is_lost))
        });
        // An error comes first, so nothing is written behind a hole.
        items.kmerge_by(|a, b| a.as_ref().ok() < b.as_ref().ok())
    }
}
