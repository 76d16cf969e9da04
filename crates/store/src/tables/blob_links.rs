//! Blob links: which blob files each table points to. Long values are *separated*: they lie in such files, outside the
//! tables. A repair needs the links of tables that are damaged, so they are read while a table is new, and kept in
//! memory.
//!
//! A table's own list of its links has no checksum, so no blob file may go on its word until it is verified. All lists
//! are right if they *balance*: each blob file has as many values as the lists claim, plus those that the manifest
//! counts as garbage. That takes no reads. If they don't balance, the links are counted in the tables' entries.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::sync::{Arc, Mutex, Weak};

use lsm_tree::coding::Encode;
use lsm_tree::{AbstractTree, Table, TableId};

use crate::base::lock::lock;
use crate::disk::bad_files::Verdict;
use crate::disk::errors::damaged;
use crate::disk::read_errors::ReadErrors;
use crate::tables::blob_pointer::pointer_of;
use crate::tables::data_blocks::DataBlocks;
use crate::tables::error::{guard, noted};
use crate::tables::lookup::TableReader;
use crate::tables::merge_control::MergeControl;
use crate::tables::runs::{Run, TreeSnapshot};

/// For the number of each blob file, a count of its values.
type Counts = BTreeMap<u64, u64>;

struct Links {
    counts: Counts,
    is_verified: bool,
}

/// The links of a tree's tables.
pub(super) struct BlobLinks {
    /// A table is absent as long as its list can't be read.
    tables: Mutex<BTreeMap<TableId, Links>>,
    /// The newest snapshot, whose tables those are.
    snapshot: Mutex<Weak<TreeSnapshot>>,
    control: MergeControl,
    errors: Arc<ReadErrors>,
}

/// What a verification needs of a snapshot. Holding the snapshot itself would keep flushes from ending.
pub(super) struct Inventory {
    runs: Vec<Run>,
    values: Counts,
    garbage: Counts,
}

impl BlobLinks {
    pub(crate) fn new(control: &MergeControl, errors: &Arc<ReadErrors>) -> Self {
        Self {
            tables: Mutex::default(),
            snapshot: Mutex::default(),
            control: control.clone(),
            errors: Arc::clone(errors),
        }
    }

    /// Reads the links of the tables that are new, and forgets those of the tables that are gone.
    pub(crate) fn follow(&self, snapshot: &Arc<TreeSnapshot>) {
        let mut tables = lock(&self.tables);
        tables.retain(|id, _links| snapshot.has_table(*id));
        for table in snapshot.tables() {
            if !tables.contains_key(&table.id()) {
                tables.extend(Links::listed_in(table).map(|links| (table.id(), links)));
            }
        }
        self.follow_unchanged(snapshot);
    }

    /// Like [`Self::follow`], for a snapshot that has the tables of the last.
    pub(crate) fn follow_unchanged(&self, snapshot: &Arc<TreeSnapshot>) {
        *lock(&self.snapshot) = Arc::downgrade(snapshot);
    }

    /// False if the table is verified to point to none of these blob files.
    pub(crate) fn may_point_to(&self, table: TableId, files: &BTreeSet<u64>) -> bool {
        let tables = lock(&self.tables);
        let verified = tables.get(&table).filter(|links| links.is_verified);
        files
            .iter()
            .any(|file| verified.is_none_or(|links| links.counts.contains_key(file)))
    }

    /// The numbers of the blob files that a table seems to point to.
    pub(crate) fn files_of(&self, table: TableId) -> Vec<u64> {
        let tables = lock(&self.tables);
        let links = tables.get(&table);
        links.map_or(Vec::new(), |links| links.counts.keys().copied().collect())
    }

    /// Verifies the links in memory. Those of a table with damaged blocks may stay unverified. No merge may end
    /// meanwhile.
    pub(crate) fn verify(&self) -> io::Result<()> {
        self.verify_in(&self.inventory()?)
    }

    /// Fails unless the list in each table's file is right. A merge has read those lists to choose the blob files
    /// that it deletes. A table with a wrong list is noted for its rewrite.
    pub(crate) fn verify_lists(&self) -> io::Result<()> {
        let inventory = self.inventory()?;
        // A merge chooses only blob files that have garbage.
        if inventory.garbage.is_empty() {
            return Ok(());
        }
        self.verify_in(&inventory)?;
        for table in inventory.tables() {
            let listed = read_list(table).map_err(|error| noted(&self.errors, &table.path, error))?;
            let tables = lock(&self.tables);
            let verified = tables.get(&table.id()).filter(|links| links.is_verified);
            let path = table.path.display();
            let verified = verified.ok_or_else(|| damaged(format_args!("{path} has blocks that can't be read")))?;
            if verified.counts != listed {
                self.errors.bad_files.record(&table.path, Verdict::Damaged);
                return Err(damaged(format_args!("{path} has a wrong list of blob files")));
            }
        }
        Ok(())
    }

    pub(super) fn inventory(&self) -> io::Result<Inventory> {
        // The tree drops a snapshot only after `follow` has seen the next, so it can't do that under this lock.
        let snapshot = lock(&self.snapshot).upgrade();
        let snapshot = snapshot.expect("an open tree holds its newest snapshot");
        Ok(Inventory {
            runs: snapshot.runs.clone(),
            values: snapshot.blob_files.iter().map(|file| (file.id(), file.len())).collect(),
            garbage: garbage_of(&snapshot)?,
        })
    }

    fn verify_in(&self, inventory: &Inventory) -> io::Result<()> {
        let is_verified = |table: TableId| lock(&self.tables).get(&table).is_some_and(|links| links.is_verified);
        let unverified = Vec::from_iter(inventory.tables().filter(|table| !is_verified(table.id())));
        let is_balanced = unverified.is_empty() || self.is_balanced(inventory);
        for table in unverified {
            if is_balanced {
                let mut tables = lock(&self.tables);
                tables.entry(table.id()).and_modify(|links| links.is_verified = true);
            } else if let Some(counts) = self.count_entries(table)? {
                let is_verified = true;
                lock(&self.tables).insert(table.id(), Links { counts, is_verified });
            }
        }
        Ok(())
    }

    pub(super) fn is_balanced(&self, inventory: &Inventory) -> bool {
        let mut claimed = inventory.garbage.clone();
        for table in inventory.tables() {
            let tables = lock(&self.tables);
            let Some(links) = tables.get(&table.id()) else {
                return false;
            };
            for (&file, &count) in &links.counts {
                add(&mut claimed, file, count);
            }
        }
        (inventory.values.iter()).all(|(file, count)| claimed.get(file) == Some(count))
    }

    /// Counts the links in a table's entries, which have checksums. `None` if it has damaged blocks.
    fn count_entries(&self, table: &TableReader) -> io::Result<Option<Counts>> {
        let mut counts = Counts::new();
        for intact in DataBlocks::new(table, &self.errors) {
            let intact = intact?;
            if self.control.must_end() {
                return Err(ErrorKind::Interrupted.into());
            }
            if intact.lost_before.is_some() {
                return Ok(None);
            }
            for pointer in intact.entries.iter().filter_map(pointer_of) {
                add(&mut counts, pointer.file, 1);
            }
        }
        Ok(Some(counts))
    }
}

impl Links {
    fn listed_in(table: &Table) -> Option<Self> {
        Some(Self {
            counts: read_list(table).ok()?,
            // A checksum covers whether a table has a list.
            is_verified: table.regions.linked_blob_files.is_none(),
        })
    }
}

impl Inventory {
    fn tables(&self) -> impl Iterator<Item = &TableReader> {
        self.runs.iter().flat_map(|run| run.iter()).map(|table| &**table)
    }
}

fn read_list(table: &Table) -> io::Result<Counts> {
    let mut counts = Counts::new();
    for link in guard(|| table.list_blob_file_references())?.unwrap_or_default() {
        add(&mut counts, link.blob_file_id, link.len as u64);
    }
    Ok(counts)
}

/// The dead values of each blob file. `lsm-tree` shows their number only in the form that its manifest has:
///
/// ```text
/// | files u32 LE | each: | its number u64 LE | values u32 LE | bytes u64 LE | bytes on the disk u64 LE |
/// ```
fn garbage_of(snapshot: &TreeSnapshot) -> io::Result<Counts> {
    let encoded = guard(|| Ok(snapshot.tree.current_version().gc_stats().encode_into_vec()))?;
    let (entries, _) = encoded[4..].as_chunks::<28>();
    let decode = |entry: &[u8; 28]| {
        let file = u64::from_le_bytes(std::array::from_fn(|at| entry[at]));
        let count = u32::from_le_bytes(std::array::from_fn(|at| entry[8 + at]));
        (file, u64::from(count))
    };
    Ok(entries.iter().map(decode).collect())
}

/// A corrupt list may have any count, so the sum saturates.
fn add(counts: &mut Counts, file: u64, count: u64) {
    let sum = counts.entry(file).or_default();
    *sum = sum.saturating_add(count);
}
