//! Finds the trees' files that another program has deleted, renamed, replaced or cut, and saves those that it can.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering::Relaxed;

use lsm_tree::{AbstractTree, AnyTree};

use crate::base::lock::lock;
use crate::directory::is_named_as_manifest;
use crate::disk::errors::is_absent;
use crate::disk::missing::{Missing, Prospect};
use crate::tables::checksums;
use crate::tables::error::{guard, is_lost};
use crate::tables::folders::FOLDERS;
use crate::tables::lookup::NEWEST;
use crate::tables::manifest::{self, CURRENT};
use crate::tables::tree::Tree;
use crate::tables::trees::Tables;

impl Tables {
    /// The folders of both trees, each before those within it.
    pub(crate) fn folders(&self) -> Vec<PathBuf> {
        let mut folders = Vec::new();
        for tree in [&self.records, &self.facts] {
            folders.push(tree.dir.clone());
            folders.extend(FOLDERS.map(|folder| tree.dir.join(folder)));
        }
        folders.push(self.values.common.dir.clone());
        folders
    }

    /// The folders and the files that the opening of the tree in `dir` uses, each before those within it. If the
    /// manifest can't be read, only the files that may hold it are named.
    pub(crate) fn paths_of_tree(dir: &Path) -> (Vec<PathBuf>, Vec<PathBuf>) {
        let numbered = FOLDERS.map(|folder| dir.join(folder));
        let mut files = vec![dir.join(CURRENT)];
        let listed = manifest::verify_named(dir, CURRENT).and_then(|number| {
            let numbers = manifest::files(dir, number)?;
            Ok((number, numbers))
        });
        if let Ok((manifest_number, numbers)) = listed {
            files.push(manifest::path(dir, manifest_number));
            for (folder, numbers) in numbered.iter().zip(numbers) {
                files.extend(numbers.iter().map(|number| folder.join(number.to_string())));
            }
        } else {
            let paths = std::fs::read_dir(dir).into_iter().flatten().flatten();
            files.extend(
                paths
                    .map(|entry| entry.path())
                    .filter(|path| is_named_as_manifest(path)),
            );
        }
        (std::iter::once(dir.to_owned()).chain(numbered).collect(), files)
    }

    /// The files that a start would miss.
    pub(crate) fn missing(&self) -> Vec<Missing> {
        let mut missing = self.values.missing();
        for (tree, otherwise) in [(&self.records, Prospect::Repairable), (&self.facts, Prospect::Lost)] {
            // A reopening deletes files before it says so. Only a suspicion is worth waiting for its end.
            if !missing_of(tree, otherwise).is_empty() {
                let _no_reopening = tree.prevent_reopening();
                missing.extend(missing_of(tree, otherwise));
            }
        }
        missing
    }

    /// The files that were written to since the last call. The store itself never writes to a finished file.
    pub(crate) fn take_changed(&self) -> Vec<PathBuf> {
        let mut changed = lock(&self.records.held).take_changed();
        changed.extend(lock(&self.facts.held).take_changed());
        changed
    }

    /// True if the file is in use, and corrupt in a part that a start reads. A start reads all facts.
    pub(crate) fn prevents_start(&self, file: &Path) -> bool {
        let verified = if file.starts_with(&self.facts.dir) {
            checksums::verify_all(file)
        } else {
            checksums::verify_opening(file)
        };
        verified.is_err_and(|error| is_lost(&error)) && lock(&self.tree_with(file).held).contains(file)
    }

    pub(crate) fn has_damaged_file_of_facts(&self) -> bool {
        self.read_errors.bad_files.has_damaged_below(&self.facts.dir)
    }

    /// Makes all flushes, merges and repairs fail, or lets them run again.
    pub(crate) fn freeze(&self, is_frozen: bool) {
        self.records.is_frozen.store(is_frozen, Relaxed);
        self.facts.is_frozen.store(is_frozen, Relaxed);
    }

    /// True while missing files can still be put back. Until then, a file that can't be read is not judged.
    pub(super) fn await_saving(&self) -> bool {
        self.missing().iter().any(|file| file.prospect == Prospect::Savable)
    }

    /// Puts back the missing files that can be saved. Their folders must exist.
    pub(crate) fn save(&self) -> io::Result<()> {
        save(&self.facts).and(save(&self.records)).and(self.values.save())
    }
}

fn missing_of(tree: &Tree, otherwise: Prospect) -> Vec<Missing> {
    let engine = tree.read().tree.clone();
    let mut missing = lock(&tree.held).missing(&engine, otherwise);
    if lacks_manifest(&engine) {
        missing.push(Missing::savable(tree.dir.join(CURRENT)));
    }
    missing
}

fn save(tree: &Tree) -> io::Result<()> {
    let _no_reopening = tree.prevent_reopening();
    let engine = tree.read().tree.clone();
    let saved = lock(&tree.held).save(&engine);
    if lacks_manifest(&engine) {
        // Any change, even this empty one, writes a whole manifest from memory.
        guard(|| engine.register_tables(&[], None, None, &[], NEWEST))?;
    }
    saved
}

/// True if the manifest on the disk is gone, broken, or older than the one in memory.
fn lacks_manifest(engine: &AnyTree) -> bool {
    let version = || guard(|| Ok(engine.current_version().id())).ok();
    let Some(before) = version() else { return false };
    let is_lacking = match manifest::verify_named(&engine.tree_config().path, CURRENT) {
        Ok(number) => number < before,
        Err(error) => is_absent(&error) || matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::IsADirectory),
    };
    // A change in between has deleted the old manifest, and written a new one.
    is_lacking && version() == Some(before)
}
