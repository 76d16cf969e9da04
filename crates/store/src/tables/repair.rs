//! One step of the repair of a bad file: chooses the tables to rewrite, and puts their copies in force. A bad table is
//! rewritten itself. A bad blob file goes once all tables that point to it are rewritten. Each step is one change of
//! the manifest, before which nothing is deleted. Files that could not be read whole are [`kept`] even then.
//! A *name* is a storage key.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use lsm_tree::AbstractTree;
use torc_core::model::key::RecordKey;

use crate::base::lock::lock;
use crate::base::ranges::NameRange;
use crate::disk::bad_files::Verdict;
use crate::disk::page_cache::Wait;
use crate::tables::checksums;
use crate::tables::data_blocks::DataBlocks;
use crate::tables::error::{guard, is_lost, noted, unusable};
use crate::tables::held_files::Job;
use crate::tables::kept;
use crate::tables::lookup::TableReader;
use crate::tables::manifest::{ListedTable, Replacement};
use crate::tables::rewrite::Rewrite;
use crate::tables::runs::Run;
use crate::tables::tree::Tree;
use crate::tables::trees::Tables;

/// A step rewrites at most this many tables for a blob file, which takes no more space and time than a merge.
pub(super) const STEP_TABLES_MAX: usize = 16;
/// At most this many damaged records wait for the scrub to report them. Its pass finds the others.
pub(crate) const REPORTED_RECORDS_MAX: usize = 10_000;

/// The outcome of a step.
pub(super) enum Step {
    Done,
    /// Nothing was changed: the step would lose these names, for which it needs the node's order.
    WouldLose(Vec<NameRange>),
}

/// What a step replaces.
struct Plan {
    tables: Vec<Arc<TableReader>>,
    /// The numbers of the bad blob files.
    bad_values: BTreeSet<u64>,
    /// No other tables point to those files, so they go with this step.
    is_last: bool,
}

impl Tables {
    pub(super) fn tree_with(&self, file: &Path) -> &Tree {
        if file.starts_with(&self.facts.dir) {
            &self.facts
        } else {
            &self.records
        }
    }

    /// Takes the next step for `file`. `is_in_log` says whether the WAL has a newer version of a name.
    pub(super) fn repair(
        &self,
        file: &Path,
        may_lose: &[NameRange],
        is_in_log: &dyn Fn(&[u8]) -> bool,
    ) -> io::Result<Step> {
        let tree = self.tree_with(file);
        let _no_merge = tree.stop_merge();
        // A reopening that is due comes first, since it would delete the copies.
        tree.write(|_| Ok(()))?;
        // A record that hides an older version has the next sequence number, and later flushes must win over it.
        let _ = tree.numbers.next();
        let snapshot = tree.read();
        let runs = snapshot.runs.clone();
        let values = Arc::clone(&snapshot.blobs);
        drop(snapshot);
        let plan = self.plan(tree, &runs, file)?;
        let mut lost = Vec::new();
        for table in &plan.tables {
            lost.extend(DataBlocks::new(table, &self.read_errors).lost()?);
        }
        if !lost
            .iter()
            .all(|lost| may_lose.iter().any(|allowed| allowed.covers(lost)))
        {
            return Ok(Step::WouldLose(lost));
        }
        let rewrite = Rewrite {
            tree,
            runs: &runs,
            values: &values,
            errors: &self.read_errors,
            bad_values: &plan.bad_values,
            may_lose,
            corrupt: Vec::new(),
            unreachable: Vec::new(),
            incomplete: BTreeSet::new(),
        };
        let mut copies = Vec::new();
        match self.write_copies(&plan, rewrite, is_in_log, &mut copies) {
            Ok(replacement) => {
                drop(values);
                let replaced = tree.replace(&replacement);
                lock(&tree.held).release(Job::Merge);
                replaced.map(|()| Step::Done)
            }
            Err(error) => {
                for copy in copies {
                    // If the copy stays, the next opening of the tree deletes it.
                    let _ = std::fs::remove_file(copy);
                }
                Err(error)
            }
        }
    }

    /// A step reopens the tree. So beside `file` it must replace all files that don't open, however many tables that
    /// takes.
    fn plan(&self, tree: &Tree, runs: &[Run], file: &Path) -> io::Result<Plan> {
        let mut bad_values = BTreeSet::from_iter(blob_file_number(tree, file));
        let mut tables_max = STEP_TABLES_MAX;
        let blob_files = Arc::clone(&tree.read().blob_files);
        for values in blob_files.iter() {
            if !self.opens(values.path())? {
                bad_values.insert(values.id());
                tables_max = usize::MAX;
            }
        }
        if !bad_values.is_empty() {
            tree.links.verify()?;
        }
        let mut tables = Vec::new();
        let mut is_last = true;
        for table in runs.iter().flat_map(|run| run.iter()) {
            let is_linked = tree.links.may_point_to(table.id(), &bad_values);
            if **table.path == *file || !self.opens(&table.path)? || is_linked && tables.len() < tables_max {
                tables.push(Arc::clone(table));
            } else if is_linked {
                is_last = false;
            }
        }
        Ok(Plan {
            tables,
            bad_values,
            is_last,
        })
    }

    fn opens(&self, file: &Path) -> io::Result<bool> {
        match checksums::verify_opening(file).map_err(|error| noted(&self.read_errors, file, error)) {
            Err(error) if is_lost(&error) => {
                self.record_damaged(file, &error);
                Ok(false)
            }
            verified => verified.map(|()| true),
        }
    }

    /// Counts and logs a damaged file, once.
    pub(super) fn record_damaged(&self, file: &Path, error: &dyn std::fmt::Display) {
        if self.read_errors.bad_files.record(file, Verdict::Damaged) {
            tracing::error!(file = %file.display(), %error, "a file of the tables is damaged");
        }
    }

    /// Copies the tables of a plan, and adds the path of each copy to `copies`.
    fn write_copies(
        &self,
        plan: &Plan,
        mut rewrite: Rewrite<'_>,
        is_in_log: &dyn Fn(&[u8]) -> bool,
        copies: &mut Vec<PathBuf>,
    ) -> io::Result<Replacement> {
        let tree = rewrite.tree;
        let mut replacement = Replacement::default();
        for table in &plan.tables {
            let id = tree.read().tree.get_next_table_id();
            let path = tree.table_path(id);
            copies.push(path.clone());
            let copy = rewrite.copy(table, &path, id)?.map(|sum| ListedTable { id, sum });
            replacement.tables.insert(table.id(), copy);
        }
        if plan.is_last {
            replacement.dropped_values.clone_from(&plan.bad_values);
        }
        let mut kept_values = orphaned_values(tree, rewrite.runs, &replacement)?;
        replacement.dropped_values.extend(&kept_values);
        if !rewrite.unreachable.is_empty() {
            kept_values.extend(&plan.bad_values);
        }
        // A corrupt list may name any number.
        let version = tree.read().tree.current_version();
        kept_values.retain(|file| version.blob_files.contains_key(*file));
        // The files are kept even if this step must wait, since a merge may drop a blob file meanwhile.
        kept::mark(&tree.dir, [&rewrite.incomplete, &kept_values])?;
        for names in [&mut rewrite.corrupt, &mut rewrite.unreachable] {
            names.retain(|name| !is_in_log(name) && guard(|| tree.read().get(name, Wait::Always)).is_err());
            let mut reported = lock(&self.damaged_records);
            reported.extend(names.iter().filter_map(|name| RecordKey::from_bytes(name)));
            reported.truncate(REPORTED_RECORDS_MAX);
        }
        // The file of unreachable values may come back, so the pointers to it stay until the records are replaced. No
        // other node can replace this node's metadata, so their damage stays in sight.
        let is_of_facts = tree.dir == self.facts.dir;
        match rewrite.unreachable.len() + if is_of_facts { rewrite.corrupt.len() } else { 0 } {
            0 => Ok(replacement),
            count => Err(unusable(format_args!("{count} unreadable values are not replaced yet"))),
        }
    }
}

/// The blob files to which only wholly lost tables point. Their values in other files don't count as garbage: nothing
/// verifies the lengths in a list, and with too much garbage `lsm-tree` would delete a file that is in use.
fn orphaned_values(tree: &Tree, runs: &[Run], replacement: &Replacement) -> io::Result<BTreeSet<u64>> {
    let tables = runs.iter().flat_map(|run| run.iter()).map(|table| table.id());
    let (lost, others): (Vec<_>, Vec<_>) =
        tables.partition(|table| matches!(replacement.tables.get(table), Some(None)));
    let mut files = BTreeSet::from_iter(lost.into_iter().flat_map(|table| tree.links.files_of(table)));
    if !files.is_empty() {
        tree.links.verify()?;
    }
    files.retain(|&file| {
        let file = BTreeSet::from([file]);
        !others.iter().any(|&table| tree.links.may_point_to(table, &file))
    });
    Ok(files)
}

fn blob_file_number(tree: &Tree, file: &Path) -> Option<u64> {
    file.strip_prefix(tree.dir.join("blobs")).ok()?.to_str()?.parse().ok()
}
