//! Two ways to get rid of a damaged table. A *discard* drops the table's range of *names* (storage keys), which other
//! replicas then refill. A *salvage* copies all tables, for a node that has no other replicas. Both keep what can be
//! read, and never let an older version resurface in place of a lost one.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

use bytes::Bytes;
use itertools::Itertools;
use lsm_tree::blob_tree::FragmentationMap;
use lsm_tree::compaction::{MoveDown, PullDown};
use lsm_tree::{AbstractTree, AnyTree, KeyRange};
use torc_core::model::key::RecordKey;
use torc_core::model::storage::{Corruption, StoreError};

use crate::base::lock::lock;
use crate::disk::page_cache::Wait;
use crate::metadata;
use crate::tables::error::{guard, is_lost};
use crate::tables::lookup::NEWEST;
use crate::tables::runs::Among;
use crate::tables::trees::Tables;
use crate::tables::writes::{Item, flush, merge};

/// A discard rewrites readable records in flushes of this size. Each flush must yield one table, and `lsm-tree` would
/// begin another at 64 MiB.
const SAVED_TABLE_BYTES_MAX: usize = 32 << 20;
/// The most that one discard rewrites. Rewriting takes disk space and adds sorted runs, of which the manifest can list
/// only so many, and other flushes wait meanwhile.
const SAVED_BYTES_MAX: usize = 1 << 30;

impl Tables {
    /// Records damage that a merge (compaction) or `probe` has found. The scrub, the background check for damage,
    /// reports it to the node, and merges pause until the damaged file is discarded.
    pub(crate) fn add_corruption(&self, corrupt: Vec<Corruption>) {
        self.is_damaged.fetch_or(!corrupt.is_empty(), Relaxed);
        lock(&self.corrupt).extend(corrupt);
    }

    /// True while merges wait for a damaged file to be discarded.
    pub(crate) fn is_damaged(&self) -> bool {
        self.is_damaged.load(Relaxed)
    }

    /// Lets merges run again. If damage is left, the next merge meets it again and reports it.
    pub(crate) fn resume_merges(&self) {
        self.is_damaged.store(false, Relaxed);
    }

    /// Rereads the files that have had I/O errors, and returns those whose errors persist.
    pub(crate) fn probe(&self) -> Vec<PathBuf> {
        self.read_errors.probe(&self.records.control_file(), Instant::now())
    }

    /// Discards every table that lies within the corrupt range, since `lsm-tree` can't drop a single table. First it
    /// rewrites the readable records of that range, which may be the last copies. It writes tombstones for the other
    /// names, or older tables would expose versions that were since replaced. If the damaged table reaches beyond the
    /// range, its intact blocks are kept.
    pub(crate) fn discard(&self, corrupt: &Corruption) -> Result<(), StoreError> {
        let _alone = lock(&self.flushing);
        let discarded = self.drop_damaged_range(&corrupt.first, &corrupt.last, SAVED_BYTES_MAX);
        let discarded = discarded.and_then(|()| self.rewrite(corrupt));
        self.resume_merges();
        match &discarded {
            Ok(()) => tracing::warn!(file = corrupt.file, "a damaged file was given up"),
            Err(error) => tracing::error!(%error, file = corrupt.file, "a damaged file can't be given up"),
        }
        discarded.map_err(|_| StoreError::Unreadable)
    }

    /// Writes the readable records from `first` to `last` again, up to `space` bytes of them, and drops the tables that
    /// lie within that range. Once the space is used up, the names that wider tables still hold get tombstones.
    pub(super) fn drop_damaged_range(&self, first: &Bytes, last: &Bytes, mut space: usize) -> io::Result<()> {
        let records = &self.records;
        // A running merge would delay the discard, and could move records that must be dropped into a table that stays.
        let _no_merge = records.stop_merge();
        let names = |among| distinct(records.read().names(first, last, among));
        let (mut all, mut wider) = (names(Among::All), names(Among::Wider));
        let mut saved = Bytes::new();
        let items = std::iter::from_fn(|| {
            if space == 0 {
                let name = wider.find(|name| !name.as_ref().is_ok_and(|name| *name <= saved))?;
                return Some(name.map(|name| (name, None)));
            }
            let item = all.next()?.and_then(|name| self.read_or_remove(name));
            Some(item.inspect(|item| (saved, space) = (item.0.clone(), space.saturating_sub(weight(item)))))
        });
        let mut items = items.peekable();
        // No record has this name. Each new table ends with it, so that it reaches beyond the range and is not dropped
        // below.
        let beyond = Bytes::from([&last.max(&metadata::range().start)[..], &[0]].concat());
        while items.peek().is_some() {
            let mut bytes = 0;
            let table = std::iter::from_fn(|| {
                let item = items.next_if(|_| bytes < SAVED_TABLE_BYTES_MAX)?;
                bytes += item.as_ref().map_or(0, weight);
                Some(item)
            });
            flush(records, table.chain([Ok((beyond.clone(), None))]))?;
        }
        let has_left_values = records.write(|tree| {
            let garbage = self.blank_unreadable(tree, &KeyRange::new((first[..].into(), last[..].into())))?;
            let has_left_values = !garbage.is_empty();
            tree.drop_range(&first[..]..=&last[..])?;
            // Register a change even without garbage, since `lsm-tree` holds on to the dropped files until its next
            // change.
            tree.register_tables(&[], None, has_left_values.then_some(garbage), &[], NEWEST)?;
            Ok(has_left_values)
        })?;
        if has_left_values {
            // Any merge, even this one of an empty level, deletes the value files that hold only garbage. If it fails,
            // the next merge does that.
            let _ = records.write(|tree| tree.compact(Arc::new(PullDown(1, 1)), NEWEST));
        }
        Ok(())
    }

    /// Prepares the unreadable tables of a range for being dropped. Returns the long values, kept in separate value
    /// files, that become garbage with them.
    fn blank_unreadable(&self, tree: &AnyTree, range: &KeyRange) -> io::Result<FragmentationMap> {
        let mut garbage = FragmentationMap::default();
        for table in tree.current_version().iter_tables() {
            if range.contains_range(&table.metadata.key_range)
                && let Err(error) = guard(|| table.list_blob_file_references())
                && is_lost(&self.read_errors.note(&table.path, error))
            {
                lock(&self.records.links).blank(tree, table, &mut garbage)?;
            }
        }
        Ok(garbage)
    }

    /// Copies all readable records into the empty tables `to`. Returns the number of entries of which not even the name
    /// could be read.
    pub(crate) fn copy_readable(&self, to: &Self) -> io::Result<usize> {
        let current = self.records.read();
        let mut unread = current.tree.approximate_len();
        let names = current.names(&[], &[0xff; 5], Among::All).inspect(|_| unread -= 1);
        let items = distinct(names)
            .map(|name| self.read_or_remove(name?))
            .filter_ok(|item| item.1.is_some());
        flush(&to.records, items)?;
        // Move the copy to the last level, or the next merge would have to take all of it at once.
        merge(&to.records, MoveDown(0, 6))?;
        Ok(unread)
    }

    /// Reads a name's record for rewriting. The item is a removal if the record was removed or is lost.
    fn read_or_remove(&self, name: Bytes) -> Item {
        match guard(|| self.records.read().get(&name, Wait::Always)) {
            Err(error) if is_lost(&error) => {
                let key = RecordKey::from_bytes(&name).map(tracing::field::debug);
                tracing::warn!(key, "a record can't be read and is removed from this node's tables");
                Ok((name, None))
            }
            stored => Ok((name, stored?)),
        }
    }
}

fn distinct(names: impl Iterator<Item = io::Result<Bytes>>) -> impl Iterator<Item = io::Result<Bytes>> {
    names.dedup_by(|a, b| matches!((a, b), (Ok(a), Ok(b)) if a == b))
}

fn weight((name, stored): &(Bytes, Option<Bytes>)) -> usize {
    name.len() + stored.as_ref().map_or(0, Bytes::len)
}
