//! A snapshot of a tree's sorted runs after its last change, for reads. `lsm-tree` has its own list, but keeps it
//! locked while it syncs a new manifest: for a tenth of a second and more under load, during which every read would
//! wait.

use std::io;
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::ops::RangeBounds;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use itertools::Itertools;
use lsm_tree::merge::Merger;
use lsm_tree::mvcc_stream::MvccStream;
use lsm_tree::table::filter::standard_bloom::Builder;
use lsm_tree::{AbstractTree, AnyTree, BoxedIterator, Guard, InternalValue, KeyRange, Slice, Table};
use torc_core::model::storage::Direction;

use super::error::{damaged, guarded, is_lost};
use super::{NEWEST, values};
use crate::read_errors::ReadErrors;

/// A name and what is stored under it; `None` is a tombstone.
type Entry = lsm_tree::Result<(Bytes, Option<Bytes>)>;

/// In which tables names are looked for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Among {
    All,
    /// Those that reach beyond the range.
    Wider,
}

pub(super) struct Current {
    pub tree: AnyTree,
    /// Tables whose names don't overlap, in order, for each run; the newest run first.
    pub runs: Vec<Vec<Table>>,
    /// How many of them no merge has taken yet.
    pub unmerged: usize,
    /// Filters and indexes that stay in memory, in bytes.
    pub pinned_bytes: u64,
    errors: Arc<ReadErrors>,
}

impl Current {
    pub(crate) fn new(tree: AnyTree, errors: &Arc<ReadErrors>) -> Arc<Self> {
        let version = tree.current_version();
        let runs = version.iter_levels().flat_map(|level| level.iter());
        Arc::new(Self {
            runs: runs.map(|run| run.iter().cloned().collect()).collect(),
            unmerged: version.l0().run_count(),
            pinned_bytes: (tree.pinned_filter_size() + tree.pinned_block_index_size()) as u64,
            errors: Arc::clone(errors),
            tree,
        })
    }

    /// What is stored under a name: a copy of its exact size.
    pub(crate) fn get(&self, name: &[u8]) -> lsm_tree::Result<Option<Bytes>> {
        let Some(found) = self.find(0, name)? else {
            return Ok(None);
        };
        let stored = match values::place_of(&found) {
            // A separated value, which only the tree can find.
            Some(place) => {
                let stored = self.tree.get(name, NEWEST);
                stored.map_err(|error| noted(&self.errors, &place.path(&self.tree.tree_config().path), error))?
            }
            None => (!found.is_tombstone()).then_some(found.value),
        };
        Ok(stored.map(|stored| Bytes::copy_from_slice(&stored)))
    }

    /// The newest entry of a name, in the runs from this one on.
    pub(crate) fn find(&self, first_run: usize, name: &[u8]) -> lsm_tree::Result<Option<InternalValue>> {
        let hash = Builder::get_hash(name);
        for run in &self.runs[first_run..] {
            let at = run.partition_point(|table| &table.metadata.key_range.max()[..] < name);
            if let Some(table) = run.get(at).filter(|table| &table.metadata.key_range.min()[..] <= name) {
                let found = table.get(name, NEWEST, hash);
                if let Some(found) = found.map_err(|error| noted(&self.errors, &table.path, error))? {
                    return Ok(Some(found));
                }
            }
        }
        Ok(None)
    }

    /// The newest entry of each wanted name from `from` up to `end`, tombstones included. The tree's own scans pass any
    /// number of tombstones in one step, so nobody could bound them.
    pub(crate) fn entries<F>(
        &self,
        from: &[u8],
        end: Option<&[u8]>,
        direction: Direction,
        is_wanted: F,
    ) -> impl Iterator<Item = Entry> + use<F>
    where
        F: Fn(&[u8]) -> bool,
    {
        let range = (
            Included(Slice::from(from)),
            end.map_or(Unbounded, |end| Excluded(end.into())),
        );
        // Only a scan of the tree can read a separated value as it was. That one follows behind, and must see the same
        // tables.
        let (version, mut separated) = loop {
            let version = self.tree.current_version();
            let scan = || direction.over(self.tree.range(range.clone(), NEWEST, None));
            let separated = (version.blob_file_count() > 0).then(scan);
            if separated.is_none() || self.tree.current_version().id() == version.id() {
                break (version, separated);
            }
        };
        let runs = version.iter_levels().flat_map(|level| level.iter()).map(|run| {
            let first = run.partition_point(|table| &table.metadata.key_range.max()[..] < from);
            let beyond = run.partition_point(|table| end.is_none_or(|end| &table.metadata.key_range.min()[..] < end));
            let (run, range, errors) = (Arc::clone(run), range.clone(), Arc::clone(&self.errors));
            Box::new((first..beyond).flat_map(move |at| read(&run[at], range.clone(), &errors))) as BoxedIterator<'_>
        });
        let entries = direction.over(MvccStream::new(Merger::new(runs.collect())));
        let (tree, errors) = (self.tree.clone(), Arc::clone(&self.errors));
        entries
            .filter_ok(move |entry| is_wanted(&entry.key.user_key))
            .map(move |entry| {
                let entry = entry?;
                let stored = match values::place_of(&entry) {
                    Some(place) => {
                        let stored = follow(separated.iter_mut().flatten(), &entry.key.user_key);
                        Some(stored.map_err(|error| noted(&errors, &place.path(&tree.tree_config().path), error))?)
                    }
                    None => (!entry.is_tombstone()).then_some(entry.value),
                };
                let stored = stored.map(|stored| Bytes::copy_from_slice(&stored));
                Ok((Bytes::copy_from_slice(&entry.key.user_key), stored))
            })
    }

    /// The names from `first` to `last` in order, once for each table that has them. Skips damaged blocks and lost
    /// files.
    pub(crate) fn names(
        &self,
        first: &[u8],
        last: &[u8],
        among: Among,
    ) -> impl Iterator<Item = io::Result<Bytes>> + use<> {
        let range = KeyRange::new((first.into(), last.into()));
        let is_among = |table: &&Table| among == Among::All || !range.contains_range(&table.metadata.key_range);
        let items = self.runs.iter().flatten().filter(is_among).map(|table| {
            let items = read(table, range.min().clone()..=range.max().clone(), &self.errors);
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

/// The entries of one table.
fn read<R>(table: &Table, range: R, errors: &Arc<ReadErrors>) -> BoxedIterator<'static>
where
    R: RangeBounds<Slice> + Send,
{
    let range = (range.start_bound().cloned(), range.end_bound().cloned());
    let (path, errors) = (Arc::clone(&table.path), Arc::clone(errors));
    Box::new(
        table
            .range(range)
            .map(move |entry| entry.map_err(|error| noted(&errors, &path, error))),
    )
}

/// Takes a scan of the tree up to a name, and gives its value.
fn follow(scan: impl Iterator<Item = impl Guard>, name: &Slice) -> lsm_tree::Result<Slice> {
    for entry in scan {
        if let (_, Some(stored)) = entry.into_inner_if(|other| other == name)? {
            return Ok(stored);
        }
    }
    Err(damaged("a record points to a file of values that is not in the manifest").into())
}

fn noted(errors: &ReadErrors, path: &Path, error: lsm_tree::Error) -> lsm_tree::Error {
    match error {
        lsm_tree::Error::Io(error) => errors.note(path, error).into(),
        error => error,
    }
}
