//! The trash: files that merges have replaced, and that wait to be [deleted gradually](crate::disk::shrink). `lsm-tree`
//! deletes such a file (the *original*) once its last reader has ended. A hard link in the trash keeps its blocks until
//! the thread that merges frees them. Where no link can be made, the file goes at once.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use crate::disk::shrink::{PIECE_BYTES, shrink};
use crate::tables::folders::{FOLDERS, numbers_in};
use crate::tables::runs::TreeSnapshot;

const TRASH: &str = "trash";

/// Puts the large files that `before` has and `now` lacks into the trash. `dir` is their tree's directory.
pub(super) fn add_replaced(dir: &Path, before: &TreeSnapshot, now: &TreeSnapshot) {
    if before.version_id == now.version_id {
        return;
    }
    let [tables, blobs] = FOLDERS;
    let gone_tables = before.tables().map(|table| table.id()).filter(|id| !now.has_table(*id));
    let gone_blobs = before
        .blob_files
        .iter()
        .map(|file| file.id())
        .filter(|id| !now.has_blob_file(*id));
    for (folder, number) in gone_tables
        .map(|id| (tables, id))
        .chain(gone_blobs.map(|id| (blobs, id)))
    {
        let (original, link) = paths(dir, folder, number);
        if original.metadata().is_ok_and(|metadata| metadata.len() > PIECE_BYTES) {
            let _ = std::fs::create_dir_all(dir.join(TRASH).join(folder));
            let _ = std::fs::hard_link(original, link);
        }
    }
}

/// Deletes the files in the trash whose originals are gone, piece by piece while `is_gradual` holds. A file that can't
/// be deleted is left to the next call.
pub(super) fn empty(dir: &Path, is_gradual: impl Fn() -> bool) -> io::Result<()> {
    let mut emptied = Ok(());
    for link in unread(dir) {
        let file = File::options().write(true).open(&link);
        let _ = file.and_then(|file| shrink(&file, 1, &is_gradual));
        emptied = emptied.and(std::fs::remove_file(link));
    }
    emptied
}

/// What [`empty`] would free.
pub(super) fn bytes(dir: &Path) -> u64 {
    unread(dir).filter_map(|link| Some(link.metadata().ok()?.len())).sum()
}

/// Deletes the trash of an earlier process, before new files reuse its numbers.
pub(super) fn remove(dir: &Path) {
    for (_, link) in linked(dir) {
        let _ = std::fs::remove_file(link);
    }
}

/// The links whose originals are gone.
fn unread(dir: &Path) -> impl Iterator<Item = PathBuf> {
    linked(dir).filter_map(|(original, link)| (!original.try_exists().ok()?).then_some(link))
}

/// The [`paths`] of all files in the trash.
fn linked(dir: &Path) -> impl Iterator<Item = (PathBuf, PathBuf)> {
    FOLDERS.into_iter().flat_map(move |folder| {
        let numbers = numbers_in(&dir.join(TRASH).join(folder)).unwrap_or_default();
        numbers.into_iter().map(move |number| paths(dir, folder, number))
    })
}

/// The path of a file, and that of its link in the trash.
pub(super) fn paths(dir: &Path, folder: &str, number: u64) -> (PathBuf, PathBuf) {
    let file = Path::new(folder).join(number.to_string());
    (dir.join(&file), dir.join(TRASH).join(file))
}
