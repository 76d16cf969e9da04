//! Copies what is intact of a table into a new one, which can take its place. A *name* is a storage key.
//!
//! - The values of a damaged blob file move into the table itself, so that nothing points to that file any more.
//! - A corrupt value becomes [`NO_RECORD`]: a damaged record, which is unknown and not absent.
//! - So does each older version that a damaged block may have replaced or removed. Else it would come back.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::path::Path;

use itertools::Itertools;
use lsm_tree::table::filter::standard_bloom::Builder;
use lsm_tree::{Checksum, InternalValue, Slice, TableId, ValueType};

use crate::base::ranges::NameRange;
use crate::disk::errors::damaged;
use crate::disk::page_cache::Wait;
use crate::disk::read_errors::ReadErrors;
use crate::tables::blob_files::{BlobFiles, Unread};
use crate::tables::blob_pointer;
use crate::tables::data_blocks::{DataBlocks, Intact};
use crate::tables::error::guard;
use crate::tables::lookup::TableReader;
use crate::tables::runs::Run;
use crate::tables::table_writer::TableWriter;
use crate::tables::tree::Tree;
use crate::wal::format::NO_RECORD;

/// The rewrite of some tables of a tree, during which no merge may run.
pub(super) struct Rewrite<'a> {
    pub tree: &'a Tree,
    /// The tree's runs and blob files. Holding its snapshot would keep flushes from ending.
    pub runs: &'a [Run],
    pub values: &'a BlobFiles,
    pub errors: &'a ReadErrors,
    /// The numbers of the blob files that are to go.
    pub bad_values: &'a BTreeSet<u64>,
    /// The names that may be lost with damaged blocks. The node still vouches for all others.
    pub may_lose: &'a [NameRange],
    /// The names whose values were corrupt.
    pub corrupt: Vec<Slice>,
    /// The names whose values may come back with their file.
    pub unreachable: Vec<Slice>,
    /// The tables whose copies lack blocks.
    pub incomplete: BTreeSet<TableId>,
}

impl Rewrite<'_> {
    /// Writes the copy of a table, and returns its checksum; `None` if nothing is left of the table.
    pub(crate) fn copy(&mut self, table: &TableReader, path: &Path, id: TableId) -> io::Result<Option<Checksum>> {
        let mut writer = TableWriter::new(path, id, self.tree.block_bytes())?;
        let mut previous = None;
        for intact in DataBlocks::new(table, self.errors) {
            let Intact { lost_before, entries } = intact?;
            if self.tree.control.must_end() {
                return Err(ErrorKind::Interrupted.into());
            }
            if let Some(lost) = lost_before {
                self.incomplete.insert(table.id());
                let next = entries.first().map(|entry| entry.key.user_key.clone());
                let neighbours = Vec::from_iter(previous.into_iter().chain(next));
                self.hide_older(table, &lost, &neighbours, &mut writer)?;
            }
            previous = entries.last().map(|entry| entry.key.user_key.clone());
            for entry in entries {
                writer.write(self.with_value(entry)?)?;
            }
        }
        writer.finish()
    }

    /// Replaces a pointer into a bad blob file with the value itself.
    fn with_value(&mut self, entry: InternalValue) -> io::Result<InternalValue> {
        let pointer = blob_pointer::pointer_of(&entry);
        let Some(pointer) = pointer.filter(|pointer| self.bad_values.contains(&pointer.file)) else {
            return Ok(entry);
        };
        let name = entry.key.user_key;
        let stored = match self.values.read(&name, &pointer) {
            Ok(stored) => stored,
            Err(Unread::Corrupt(_)) => {
                self.corrupt.push(name[..].into());
                NO_RECORD.to_vec()
            }
            Err(Unread::Unreachable(_)) => {
                self.unreachable.push(name[..].into());
                NO_RECORD.to_vec()
            }
            Err(Unread::Transient(error)) => return Err(error),
        };
        Ok(InternalValue::from_components(
            name,
            stored,
            entry.key.seqno,
            ValueType::Value,
        ))
    }

    /// Writes a damaged record for each name of an older table that the lost blocks may have had. The `neighbours` of
    /// those blocks bound the range, but are intact.
    fn hide_older(
        &self,
        table: &TableReader,
        lost: &NameRange,
        neighbours: &[Slice],
        writer: &mut TableWriter,
    ) -> io::Result<()> {
        if !self.may_lose.iter().any(|allowed| allowed.covers(lost)) {
            return Err(damaged("more than before"));
        }
        let own = self
            .runs
            .iter()
            .position(|run| run.iter().any(|other| other.id() == table.id()));
        let own = own.expect("the table is in one of the runs");
        let older = intact_entries(&self.runs[own + 1..], lost, self.errors);
        for entry in newest_of_each(older) {
            let entry = entry?;
            let name = &entry.key.user_key;
            let hash = Builder::get_hash(name);
            let is_ruled_out = matches!(guard(|| table.may_hold(name, hash, Wait::Always)), Ok(false));
            if is_ruled_out || entry.is_tombstone() || neighbours.contains(name) {
                continue;
            }
            let mut newer = self.runs[..own].iter().flat_map(|run| overlapping(run, name, name));
            if newer.any(|newer| matches!(guard(|| newer.find(name, hash, Wait::Always)), Ok(Some(_)))) {
                continue;
            }
            let hiding = InternalValue::from_components(&name[..], NO_RECORD, entry.key.seqno + 1, ValueType::Value);
            writer.write(hiding)?;
        }
        Ok(())
    }
}

/// The entries of a range in the intact blocks of these runs, in order, and those of one name from the newest on.
pub(super) fn intact_entries<'a>(
    runs: &'a [Run],
    range: &'a NameRange,
    errors: &'a ReadErrors,
) -> impl Iterator<Item = io::Result<InternalValue>> + 'a {
    let of_run = move |run: &'a Run| {
        overlapping(run, &range.first, &range.last)
            .flat_map(move |table| DataBlocks::new(table, errors).skip_to(&range.first))
            .map_ok(|intact| intact.entries)
            .flatten_ok()
            .filter_ok(move |entry| entry.key.user_key[..] >= range.first[..])
            .take_while(move |entry| {
                !entry
                    .as_ref()
                    .is_ok_and(|entry| entry.key.user_key[..] > range.last[..])
            })
    };
    // Errors sort first, so that the caller stops before it writes anything beyond a hole.
    runs.iter().map(of_run).kmerge_by(|a, b| match (a, b) {
        (Ok(a), Ok(b)) => a.key < b.key,
        (a, _) => a.is_err(),
    })
}

/// The first entry of each name.
pub(super) fn newest_of_each(
    entries: impl Iterator<Item = io::Result<InternalValue>>,
) -> impl Iterator<Item = io::Result<InternalValue>> {
    entries.dedup_by(|a, b| matches!((a, b), (Ok(a), Ok(b)) if a.key.user_key == b.key.user_key))
}

/// The tables of a run that may have names from `first` to `last`.
fn overlapping<'a>(run: &'a Run, first: &[u8], last: &[u8]) -> impl Iterator<Item = &'a TableReader> + use<'a> {
    let start = run.partition_point(|table| &table.metadata.key_range.max()[..] < first);
    let end = run.partition_point(|table| &table.metadata.key_range.min()[..] <= last);
    run[start..end].iter().map(|table| &**table)
}
