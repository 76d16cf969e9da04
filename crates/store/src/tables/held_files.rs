//! Holds the tables and blob files of a tree open, so that one that is deleted, renamed or replaced can be put back.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::SystemTime;

use lsm_tree::{AbstractTree, AnyTree};
use rustix::process::{Resource, getrlimit};

use crate::disk::errors::is_absent;
use crate::disk::files::{is_displaced, sync_parent};
use crate::disk::missing::{Missing, Prospect};
use crate::disk::replace::{copy_to, link_to, move_aside};
use crate::tables::checksums;
use crate::tables::folders::{FOLDERS, numbers_in};
use crate::tables::runs::TreeSnapshot;

/// A tree holds this many files under any limit. They are part of [`crate::OPEN_FILES_MAX`].
const HELD_FILES_MIN: usize = 8;
/// The value files of about 4 TB. The cache of open tables takes memory for its whole capacity.
const SPARE_FILES_MAX: usize = 1 << 17;

/// The file descriptors of this process that are for its clients.
static CLIENT_FILES: AtomicUsize = AtomicUsize::new(0);

/// Leaves this many of the process's file descriptors to its clients. To be called before a store is opened.
pub fn leave_files_to_clients(count: usize) {
    CLIENT_FILES.store(count, Relaxed);
}

/// How many files a store holds open beyond [`crate::OPEN_FILES_MAX`]: tables to save them if they are deleted, tables
/// for later reads, and value files for both.
#[must_use]
pub fn held_files_max() -> usize {
    3 * spare_files()
}

/// An eighth of what the process may open beyond its clients and the customary 1,024, as far as a store has use for it.
pub(super) fn spare_files() -> usize {
    let limit = getrlimit(Resource::Nofile)
        .current
        .map_or(usize::MAX, |files| files as usize);
    SPARE_FILES_MAX.min(limit.saturating_sub(CLIENT_FILES.load(Relaxed)).saturating_sub(1_024) / 8)
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum FileId {
    Values(u64),
    Table(u64),
}

struct HeldFile {
    id: FileId,
    path: PathBuf,
    /// The file's length when it was first seen.
    bytes: Option<u64>,
    handle: Option<Arc<File>>,
    /// The file's time of modification, as last seen.
    modified_at: Option<SystemTime>,
}

/// What writes new files. A tree runs one of each at a time, and a repair counts as a merge.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Job {
    Flush,
    Merge,
}

#[derive(Default)]
pub(super) struct HeldFiles {
    files: BTreeMap<FileId, HeldFile>,
    /// The files that a manifest is about to name.
    new: BTreeMap<Job, BTreeMap<PathBuf, Arc<File>>>,
    handles_max: usize,
    /// The version of the tree that `files` lists.
    version_id: Option<u64>,
}

impl HeldFiles {
    pub(crate) fn of(snapshot: &TreeSnapshot) -> Self {
        Self::bounded(snapshot, HELD_FILES_MIN + spare_files())
    }

    pub(crate) fn bounded(snapshot: &TreeSnapshot, handles_max: usize) -> Self {
        let mut held = Self {
            handles_max,
            ..Self::default()
        };
        held.follow(snapshot);
        held
    }

    /// Opens the files of a flush before a manifest names them, after which the WAL gives up their records.
    pub(crate) fn hold_flushed(&mut self, paths: impl Iterator<Item = PathBuf>) -> io::Result<()> {
        let mut handles = BTreeMap::new();
        for path in paths.take(self.new_handles_max()) {
            let handle = Arc::new(File::open(&path)?);
            handles.insert(path, handle);
        }
        self.new.insert(Job::Flush, handles);
        Ok(())
    }

    /// Opens the files of a merge, which `lsm-tree` does not name: the newest unknown ones of the tree in `dir`. If a
    /// table is gone already, the merge fails when it opens that.
    pub(crate) fn hold_merged(&mut self, dir: &Path) -> io::Result<()> {
        let mut paths = Vec::new();
        for (folder, id_of) in FOLDERS.into_iter().zip([FileId::Table, FileId::Values]) {
            let folder = dir.join(folder);
            let mut numbers = numbers_in(&folder)?;
            numbers.retain(|number| !self.files.contains_key(&id_of(*number)));
            numbers.sort_unstable();
            paths.extend(numbers.iter().rev().map(|number| folder.join(number.to_string())));
        }
        paths.retain(|path| path.is_file());
        // Replaced files and those of a flush are among them, and may go at any time.
        let opened = paths.into_iter().filter_map(|path| {
            let handle = File::open(&path).ok()?;
            Some((path, Arc::new(handle)))
        });
        let handles = opened.take(self.new_handles_max()).collect();
        self.new.insert(Job::Merge, handles);
        Ok(())
    }

    /// Closes the files of an ended job that the tree has not taken.
    pub(crate) fn release(&mut self, job: Job) {
        self.new.remove(&job);
    }

    fn spare_handles(&self) -> usize {
        let handles = self.files.values().filter(|file| file.handle.is_some()).count();
        self.handles_max.saturating_sub(handles)
    }

    /// A flush and a merge share the spare handles.
    fn new_handles_max(&self) -> usize {
        HELD_FILES_MIN.max(self.spare_handles() / 2)
    }

    /// Opens the files that are new, and closes those that the tree has replaced.
    pub(crate) fn follow(&mut self, snapshot: &TreeSnapshot) {
        if self.version_id.replace(snapshot.version_id) == Some(snapshot.version_id) {
            return;
        }
        self.files.retain(|id, _file| match *id {
            FileId::Table(id) => snapshot.has_table(id),
            FileId::Values(id) => snapshot.has_blob_file(id),
        });
        let tables = (snapshot.tables()).map(|table| (table.path.as_path(), FileId::Table(table.id())));
        let values = (snapshot.blob_files.iter()).map(|file| (file.path(), FileId::Values(file.id())));
        for (path, id) in tables.chain(values) {
            self.files.entry(id).or_insert_with(|| {
                let handle = self.new.values().find_map(|new| new.get(path)).cloned();
                HeldFile::new(path, id, handle.or_else(|| id.cached(&snapshot.tree)))
            });
        }
        let spare_handles = self.spare_handles();
        let closed = self.files.values_mut().filter(|file| file.handle.is_none());
        for file in closed.take(spare_handles) {
            let handle = self.new.values().find_map(|new| new.get(&file.path)).cloned();
            let handle = handle.or_else(|| File::open(&file.path).ok().map(Arc::new));
            file.handle = handle.or_else(|| file.id.cached(&snapshot.tree));
        }
    }

    /// The files that are not in their places. Those that can't be saved get the prospect `otherwise`.
    pub(crate) fn missing(&self, tree: &AnyTree, otherwise: Prospect) -> Vec<Missing> {
        let missing = self.files.values().filter(|file| file.is_missing());
        let missing = missing.map(|file| Missing {
            path: file.path.clone(),
            prospect: if file.whole(tree).is_some() || file.has_length() {
                Prospect::Savable
            } else {
                otherwise
            },
        });
        missing.collect()
    }

    pub(crate) fn contains(&self, path: &Path) -> bool {
        self.files.values().any(|file| file.path == path)
    }

    /// The files whose time of modification has changed since the last call.
    pub(crate) fn take_changed(&mut self) -> Vec<PathBuf> {
        let mut changed = Vec::new();
        for file in self.files.values_mut() {
            if let Ok(modified_at) = file.path.metadata().and_then(|found| found.modified())
                && file.modified_at.replace(modified_at) != Some(modified_at)
            {
                changed.push(file.path.clone());
            }
        }
        changed
    }

    /// Puts back the missing files that are still open. Each is closed before the next is copied, so room for one is
    /// enough.
    pub(crate) fn save(&mut self, tree: &AnyTree) -> io::Result<()> {
        let mut saved = Ok(());
        for file in self.files.values_mut() {
            if file.is_missing() {
                saved = saved.and(file.save(tree));
            }
        }
        saved
    }
}

impl HeldFile {
    fn new(path: &Path, id: FileId, handle: Option<Arc<File>>) -> Self {
        let found = handle.as_deref().map_or_else(|| path.metadata(), File::metadata).ok();
        Self {
            id,
            path: path.to_owned(),
            modified_at: found.as_ref().and_then(|found| found.modified().ok()),
            bytes: found.map(|found| found.len()),
            // The handle of a file that is deleted already is its only copy, so it stays even beyond the bound.
            handle: handle.filter(|handle| is_displaced(handle, path)),
        }
    }

    fn has_length(&self) -> bool {
        self.path.metadata().is_ok_and(|found| Some(found.len()) == self.bytes)
    }

    fn is_missing(&self) -> bool {
        match self.path.metadata() {
            Ok(found) if self.bytes.is_some_and(|bytes| bytes != found.len()) => true,
            Ok(_) => self.handle.as_ref().is_some_and(|own| is_displaced(own, &self.path)),
            Err(error) => is_absent(&error),
        }
    }

    /// A handle through which all of the file can be read.
    fn whole(&self, tree: &AnyTree) -> Option<Arc<File>> {
        let handle = self.handle.clone().or_else(|| self.id.cached(tree))?;
        (handle.metadata().ok()?.len() >= self.bytes?).then_some(handle)
    }

    fn save(&mut self, tree: &AnyTree) -> io::Result<()> {
        let path = &self.path;
        // An operator's copy takes the place of the original if it is intact, or all that is left.
        if self.has_length() && (self.whole(tree).is_none() || self.id.sum(tree) == Some(checksums::of_file(path)?)) {
            let copy = File::open(path)?;
            copy.sync_all()?;
            sync_parent(path)?;
            self.handle = Some(Arc::new(copy));
            self.id.close_cached(tree);
            return Ok(());
        }
        let Some((original, bytes)) = self.whole(tree).zip(self.bytes) else {
            return Ok(());
        };
        move_aside(path)?;
        if original.metadata()?.len() > bytes || link_to(path, &original).is_err() {
            let copy = copy_to(path, &original, bytes)?;
            if let Some(handle) = &mut self.handle {
                *handle = Arc::new(copy);
            }
        }
        self.id.close_cached(tree);
        Ok(())
    }
}

impl FileId {
    /// The file's checksum in the manifest.
    fn sum(self, tree: &AnyTree) -> Option<u128> {
        let version = tree.current_version();
        let sum = match self {
            Self::Table(id) => version.iter_tables().find(|table| table.id() == id)?.checksum(),
            Self::Values(id) => version.blob_files.get(id)?.checksum(),
        };
        Some(sum.into_u128())
    }

    /// A handle that reads have left open. Look-ups keep theirs under the complement of the tree's id.
    fn cached(self, tree: &AnyTree) -> Option<Arc<File>> {
        let handles = tree.tree_config().descriptor_table.as_ref()?;
        match self {
            Self::Table(id) => [!tree.id(), tree.id()]
                .into_iter()
                .find_map(|owner| handles.access_for_table(&(owner, id).into())),
            Self::Values(id) => handles.access_for_blob_file(&(tree.id(), id).into()),
        }
    }

    fn close_cached(self, tree: &AnyTree) {
        let Some(handles) = &tree.tree_config().descriptor_table else {
            return;
        };
        match self {
            Self::Table(id) => {
                handles.remove_for_table(&(tree.id(), id).into());
                handles.remove_for_table(&(!tree.id(), id).into());
            }
            Self::Values(id) => handles.remove_for_blob_file(&(tree.id(), id).into()),
        }
    }
}
