//! A snapshot of a tree's sorted runs after its last change, for reads. `lsm-tree` has its own list, but keeps it
//! locked while it syncs a new manifest: for a tenth of a second and more under load, during which every read would
//! wait.
//!
//! A *name* is a storage key. A *separated* value is a long one, to which its table only points.

use std::io;
use std::ops::Bound::{self, Excluded, Included, Unbounded};
use std::ops::RangeBounds;
use std::sync::Arc;

use bytes::Bytes;
use itertools::Itertools;
use lsm_tree::merge::Merger;
use lsm_tree::mvcc_stream::MvccStream;
use lsm_tree::table::filter::standard_bloom::Builder;
use lsm_tree::{AbstractTree, AnyTree, BlobFile, BoxedIterator, InternalValue, Slice, Table, TableId, ValueType};
use torc_core::base::map::FastMap;
use torc_core::model::outline::{Depth, Outline};
use torc_core::model::storage::Direction;

use crate::disk::page_cache::Wait;
use crate::disk::read_errors::ReadErrors;
use crate::tables::blob_files::BlobFiles;
use crate::tables::blob_pointer;
use crate::tables::error::noted;
use crate::tables::filter::ResidentFilter;
use crate::tables::lookup::TableReader;
use crate::values::folder::ValueFolder;
use crate::values::pointer::Pointer;
use crate::values::set::ValueSet;

/// Tables whose names don't overlap, in order.
pub(super) type Run = Arc<[Arc<TableReader>]>;
/// A range of names.
type NameBounds = (Bound<Slice>, Bound<Slice>);

#[derive(Clone)]
pub(super) struct TreeSnapshot {
    pub tree: AnyTree,
    /// The id of the `lsm-tree` version from which this snapshot was taken.
    pub version_id: u64,
    /// The runs of all levels, the newest first.
    pub runs: Vec<Run>,
    /// The ids of their tables, sorted.
    table_ids: Arc<[TableId]>,
    /// The number of runs in level 0, which no merge has taken yet.
    pub unmerged: usize,
    /// Filters and indexes that stay in memory, in bytes.
    pub pinned_bytes: u64,
    /// The part of `pinned_bytes` that could be left to the block cache.
    pub kept_filter_bytes: u64,
    /// The files of separated values. Holding them keeps `lsm-tree` from deleting a replaced one before it is
    /// hard-linked into the trash folder, where it is deleted gradually.
    pub blob_files: Arc<[BlobFile]>,
    pub blobs: Arc<BlobFiles>,
    /// Every value that these tables lead to is in these files.
    pub values: ValueSet,
    errors: Arc<ReadErrors>,
}

impl TreeSnapshot {
    /// Takes a snapshot. The tables that were in `before` keep their readers, unless the tree was reopened. Filters
    /// stay in memory up to `filter_bytes_max`: first those of the upper levels, where a byte of filter is queried most
    /// often.
    pub(crate) fn new(
        tree: AnyTree,
        before: Option<&Self>,
        filter_bytes_max: u64,
        values: Option<&ValueFolder>,
        errors: &Arc<ReadErrors>,
    ) -> Arc<Self> {
        let before = before.filter(|before| before.tree.id() == tree.id());
        let known = before.iter().flat_map(|before| &before.runs).flat_map(|run| run.iter());
        let known = FastMap::from_iter(known.map(|reader| (reader.id(), reader)));
        let mut filter_bytes = 0;
        let mut reader = |table: &Table| {
            filter_bytes += ResidentFilter::bytes_of(table);
            let keeps_filter = filter_bytes <= filter_bytes_max;
            match known.get(&table.id()) {
                Some(&reader) if reader.keeps_filter == keeps_filter => Arc::clone(reader),
                Some(_) | None => Arc::new(TableReader::new(&tree, table, keeps_filter)),
            }
        };
        let version = tree.current_version();
        // The files come second: a flush adds its own before its tables.
        let values = values.map(ValueFolder::files).unwrap_or_default();
        let runs = version.iter_levels().flat_map(|level| level.iter());
        let runs: Vec<Run> = runs.map(|run| run.iter().map(&mut reader).collect()).collect();
        let readers = runs.iter().flat_map(|run| run.iter());
        let blob_files = version.blob_files.iter().cloned().sorted_by_key(BlobFile::id).collect();
        Arc::new(Self {
            version_id: version.id(),
            unmerged: version.l0().run_count(),
            table_ids: readers.clone().map(|reader| reader.id()).sorted_unstable().collect(),
            pinned_bytes: readers.clone().map(|reader| reader.pinned_bytes()).sum(),
            kept_filter_bytes: readers.map(|reader| reader.kept_filter_bytes()).sum(),
            blobs: Arc::new(BlobFiles::new(&tree, &blob_files, errors)),
            values,
            blob_files,
            errors: Arc::clone(errors),
            runs,
            tree,
        })
    }

    /// The same tables with other value files.
    pub(crate) fn with_values(&self, values: ValueSet) -> Arc<Self> {
        Arc::new(Self { values, ..self.clone() })
    }

    pub(crate) fn has_table(&self, id: TableId) -> bool {
        self.table_ids.binary_search(&id).is_ok()
    }

    pub(crate) fn has_blob_file(&self, id: u64) -> bool {
        self.blob_files.binary_search_by_key(&id, BlobFile::id).is_ok()
    }

    pub(crate) fn tables(&self) -> impl Iterator<Item = &Table> {
        self.runs.iter().flat_map(|run| run.iter()).map(|reader| &***reader)
    }

    /// The index of the run that holds a table; `None` if the table is gone.
    pub(crate) fn run_of(&self, table: &Table) -> Option<usize> {
        let first = table.metadata.key_range.min();
        self.runs.iter().position(|run| {
            let at = run.partition_point(|other| other.metadata.key_range.min()[..] < first[..]);
            run.get(at).is_some_and(|other| other.id() == table.id())
        })
    }

    /// A name's value, copied into a buffer of its exact size.
    pub(crate) fn get(&self, name: &[u8], wait: Wait) -> lsm_tree::Result<Option<Bytes>> {
        Ok(self.get_to(Depth::Whole, name, wait)?.0)
    }

    /// Like [`Self::get`], but a long record may come as its outline's form. The result says which it is.
    pub(crate) fn get_to(&self, depth: Depth, name: &[u8], wait: Wait) -> lsm_tree::Result<(Option<Bytes>, Depth)> {
        let Some(found) = self.find(0, name, wait)? else {
            return Ok((None, Depth::Whole));
        };
        let stored = if let Some(pointer) = self.values.pointer_of(&found) {
            if depth == Depth::Outline
                && let Some(outline) = self.values.sound_outline(&pointer)
            {
                return Ok((Some(Bytes::copy_from_slice(outline.form)), Depth::Outline));
            }
            Some(self.values.read(name, &pointer, wait)?.into())
        } else if let Some(pointer) = blob_pointer::pointer_of(&found) {
            wait.allow_unknown()?;
            Some(self.blobs.read(name, &pointer).map_err(io::Error::from)?.into())
        } else {
            (!found.is_tombstone()).then(|| Bytes::copy_from_slice(&found.value))
        };
        Ok((stored, Depth::Whole))
    }

    /// The newest entry of a name, in the runs from `first_run` on.
    pub(crate) fn find(&self, first_run: usize, name: &[u8], wait: Wait) -> lsm_tree::Result<Option<InternalValue>> {
        let hash = Builder::get_hash(name);
        for table in self.spanning(first_run, name) {
            let found = table.find(name, hash, wait);
            if let Some(found) = found.map_err(|error| noted(&self.errors, &table.path, error))? {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// Prefetches the block that probably holds a name into the page cache.
    pub(crate) fn fetch(&self, name: &[u8]) -> lsm_tree::Result<()> {
        let hash = Builder::get_hash(name);
        for table in self.spanning(0, name) {
            if table.fetch(name, hash)? {
                break;
            }
        }
        Ok(())
    }

    /// The tables in whose range a name lies, in the runs from `first_run` on.
    fn spanning<'a>(&'a self, first_run: usize, name: &'a [u8]) -> impl Iterator<Item = &'a Arc<TableReader>> {
        self.runs[first_run..].iter().filter_map(move |run| {
            let at = run.partition_point(|table| &table.metadata.key_range.max()[..] < name);
            run.get(at).filter(|table| &table.metadata.key_range.min()[..] <= name)
        })
    }

    /// The newest entry of each name from `from` up to `end`, tombstones included, as the tables hold it. A scan of
    /// `lsm-tree` would skip any number of tombstones in one step, so its work could not be bounded.
    pub(crate) fn newest(
        &self,
        from: &[u8],
        end: Option<&[u8]>,
        direction: Direction,
    ) -> impl Iterator<Item = lsm_tree::Result<InternalValue>> + use<> {
        let range = (
            Included(Slice::from(from)),
            end.map_or(Unbounded, |end| Excluded(end.into())),
        );
        let runs = self.runs.iter().map(|run| self.read_run(Arc::clone(run), &range));
        direction.over(MvccStream::new(Merger::new(runs.collect())))
    }

    /// The entries of one run.
    fn read_run(&self, run: Run, range: &NameBounds) -> BoxedIterator<'static> {
        let from: NameBounds = (range.0.clone(), Unbounded);
        let end: NameBounds = (Unbounded, range.1.clone());
        let first = run.partition_point(|table| !from.contains(table.metadata.key_range.max()));
        let beyond = run.partition_point(|table| end.contains(table.metadata.key_range.min()));
        let range = range.clone();
        let errors = Arc::clone(&self.errors);
        Box::new((first..beyond).flat_map(move |at| read(&run[at], range.clone(), &errors)))
    }
}

impl ValueSet {
    /// Decodes an entry's pointer into these files, if it has one.
    pub(super) fn pointer_of<'a>(&self, entry: &'a InternalValue) -> Option<Pointer<'a>> {
        self.pointer(&entry.value)
            .filter(|_pointer| entry.key.value_type == ValueType::Value)
    }

    /// A pointer's outline, which must not vouch for a value that may be damaged.
    pub(super) fn sound_outline<'a>(&self, pointer: &Pointer<'a>) -> Option<Outline<'a>> {
        let file = self.file_of(pointer.number)?;
        if file.is_bad() { None } else { pointer.outline }
    }
}

/// The entries of one table.
fn read(table: &Table, range: NameBounds, errors: &Arc<ReadErrors>) -> BoxedIterator<'static> {
    let path = Arc::clone(&table.path);
    let errors = Arc::clone(errors);
    let entries = table.range(range);
    Box::new(entries.map(move |entry| entry.map_err(|error| noted(&errors, &path, error).into())))
}
