//! The files of the tables: their list, and their size on disk. The node's metadata (*facts*) has tables of its own,
//! and older data may have long values *separated* from their tables into blob files.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use lsm_tree::{AbstractTree, Table};

use crate::base::ranges::NameRange;
use crate::tables::folders::FOLDERS;
use crate::tables::trash;
use crate::tables::tree::Tree;
use crate::tables::trees::Tables;

/// These bits keep the numbers of files distinct. Blob files sort after tables, and the files of facts after all
/// others.
const BLOBS: u64 = 1 << 62;
const FACTS: u64 = 1 << 63;

/// A table's file, or a file of separated values.
#[derive(Clone, Debug, Default)]
pub(crate) struct TableFile {
    pub path: PathBuf,
    /// XXH3-128 of the whole file, as the manifest has it.
    pub sum: u128,
    pub bytes: u64,
    /// The ranges of storage keys of the tables that depend on this file.
    pub names: Vec<NameRange>,
}

impl Tables {
    /// All files, each under a number that no other file ever has.
    pub(crate) fn files(&self) -> BTreeMap<u64, TableFile> {
        let mut files = files_of(&self.records);
        for (number, mut file) in files_of(&self.facts) {
            // A damaged range of facts can't be dropped and refilled by other replicas, so their files report no range.
            file.names.clear();
            files.insert(FACTS | number, file);
        }
        files
    }

    /// What the tables take on disk.
    pub(crate) fn disk_bytes(&self) -> u64 {
        self.records.read().tree.disk_space() + self.facts.read().tree.disk_space() + self.values.files().bytes()
    }

    /// The size of the files that belong to no table: what running flushes and merges have written so far, and the
    /// replaced files that wait for deletion in the trash.
    pub(crate) fn unfinished_bytes(&self) -> u64 {
        [&self.records, &self.facts].map(unfinished_bytes).iter().sum::<u64>() + self.values.unfinished_bytes()
    }
}

/// The range of names that a table spans.
pub(super) fn names_of(table: &Table) -> NameRange {
    let range = &table.metadata.key_range;
    NameRange {
        first: Bytes::copy_from_slice(range.min()),
        last: Bytes::copy_from_slice(range.max()),
    }
}

fn files_of(tree: &Tree) -> BTreeMap<u64, TableFile> {
    let version = tree.read().tree.current_version();
    let mut files = BTreeMap::new();
    for blobs in version.blob_files.iter() {
        let file = TableFile {
            path: blobs.path().to_path_buf(),
            sum: blobs.checksum().into_u128(),
            bytes: std::fs::metadata(blobs.path()).map_or(0, |metadata| metadata.len()),
            names: Vec::new(),
        };
        files.insert(BLOBS | blobs.id(), file);
    }
    for table in version.iter_tables() {
        let names = names_of(table);
        for number in tree.links.files_of(table.id()) {
            // A blob file that the manifest lacks is listed too, so that a scrub finds it damaged.
            let blobs = files.entry(BLOBS | (number % BLOBS)).or_default();
            blobs.path = tree.dir.join(format!("blobs/{number}"));
            blobs.names.push(names.clone());
        }
        let file = TableFile {
            path: table.path.to_path_buf(),
            sum: table.checksum().into_u128(),
            bytes: table.metadata.file_size,
            names: vec![names],
        };
        files.insert(table.id(), file);
    }
    files
}

fn unfinished_bytes(tree: &Tree) -> u64 {
    let folders = FOLDERS.map(|folder| std::fs::read_dir(tree.dir.join(folder)));
    let entries = folders.into_iter().flatten().flatten().flatten();
    let files: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
    // Take the version after listing the files, so that it includes any file that was completed meanwhile.
    let version = tree.read().tree.current_version();
    let blobs = version.blob_files.iter().map(|blobs| blobs.path().to_path_buf());
    let tables = version.iter_tables().map(|table| table.path.to_path_buf());
    let known: BTreeSet<PathBuf> = tables.chain(blobs).collect();
    let unfinished = files.iter().filter(|file| !known.contains(*file));
    let written: u64 = unfinished.filter_map(|file| Some(file.metadata().ok()?.len())).sum();
    if tree.is_trash_stuck.load(Relaxed) {
        return written;
    }
    written + trash::bytes(&tree.dir)
}
