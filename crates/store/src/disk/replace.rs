//! Atomic, durable replacement of a file: to put an open file back that has lost its name, or to part one from its
//! other hard links.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, CWD, linkat};

use crate::disk::files::{create, has_room, is_shared, sync_parent};

const COPY_BYTES: usize = 1 << 20;
/// `lsm-tree` passes over names that begin so.
const SKIPPED_PREFIX: &str = "._";
const UNFINISHED_SUFFIX: &str = ".unfinished";

/// Puts a new file at `path`, once `fill` has written it. Returns it, open for reading and writing.
pub(crate) fn replace(path: &Path, fill: impl FnOnce(&File) -> io::Result<()>) -> io::Result<File> {
    let unfinished = unfinished_path(path);
    let file = create(&unfinished)?;
    let written = fill(&file).and_then(|()| file.sync_all());
    if let Err(error) = written.and_then(|()| std::fs::rename(&unfinished, path)) {
        let _ = std::fs::remove_file(unfinished);
        return Err(error);
    }
    sync_parent(path)?;
    Ok(file)
}

/// Where the replacement of a file is written.
pub(crate) fn unfinished_path(path: &Path) -> PathBuf {
    renamed(path, SKIPPED_PREFIX, UNFINISHED_SUFFIX)
}

/// Deletes what an interrupted [`replace`] has left in a folder. None may be under way there.
pub(crate) fn remove_unfinished(folder: &Path) {
    let is_unfinished = |name: &str| name.starts_with(SKIPPED_PREFIX) && name.ends_with(UNFINISHED_SUFFIX);
    for entry in std::fs::read_dir(folder).into_iter().flatten().flatten() {
        if entry.file_name().to_str().is_some_and(is_unfinished) {
            // A file that stays costs only space.
            let _ = std::fs::remove_file(entry.path());
        }
    }
}

/// Puts a copy of the first `bytes` of an open file at `path`.
pub(crate) fn copy_to(path: &Path, original: &File, bytes: u64) -> io::Result<File> {
    replace(path, |copy| {
        if !has_room(copy, bytes) {
            return Err(ErrorKind::StorageFull.into());
        }
        copy.set_permissions(original.metadata()?.permissions())?;
        let mut buffer = vec![0; COPY_BYTES];
        for offset in (0..bytes).step_by(COPY_BYTES) {
            let piece = &mut buffer[..(bytes - offset).min(COPY_BYTES as u64) as usize];
            original.read_exact_at(piece, offset)?;
            copy.write_all_at(piece, offset)?;
        }
        Ok(())
    })
}

/// Gives an open file a further name. That works only on Linux, and only while the file still has one.
pub(crate) fn link_to(path: &Path, original: &File) -> io::Result<()> {
    let handle = format!("/proc/self/fd/{}", original.as_raw_fd());
    linkat(CWD, handle, CWD, path, AtFlags::SYMLINK_FOLLOW)?;
    sync_parent(path)
}

/// Replaces a file that has a second hard link with a copy, so that writes to `path` leave the other name's contents
/// as they are.
///
/// # Errors
/// If the file system fails, or has no room for the copy.
pub fn unshare(path: &Path) -> io::Result<()> {
    if is_shared(path) {
        let original = File::open(path)?;
        copy_to(path, &original, original.metadata()?.len())?;
    }
    Ok(())
}

/// Frees a name of the store that another program's file has taken, by renaming that to `._NAME.foreign-1` and so on.
/// The prefix makes `lsm-tree` pass over the file.
pub(crate) fn move_aside(path: &Path) -> io::Result<()> {
    if !path.is_file() {
        return Ok(());
    }
    let mut names = (1_u32..).map(|number| renamed(path, SKIPPED_PREFIX, &format!(".foreign-{number}")));
    let aside = names.find(|aside| !aside.exists()).expect("not all numbers are taken");
    std::fs::rename(path, &aside)?;
    tracing::warn!(to = %aside.display(), "a foreign file had a name that the store uses, and is renamed");
    Ok(())
}

/// The path with something added on both sides of its file's name.
pub(crate) fn renamed(path: &Path, prefix: &str, suffix: &str) -> PathBuf {
    let name = path.file_name().unwrap_or_default();
    path.with_file_name(OsString::from_iter([prefix.as_ref(), name, suffix.as_ref()]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn foreign_files_are_moved_to_names_that_lsm_tree_skips_and_are_not_deleted() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("7");
        for text in ["first", "second"] {
            std::fs::write(&path, text).unwrap();
            move_aside(&path).unwrap();
        }
        remove_unfinished(folder.path());
        let read = |name| std::fs::read_to_string(folder.path().join(name)).unwrap();
        assert_eq!(["._7.foreign-1", "._7.foreign-2"].map(read), ["first", "second"]);
        assert!(!path.exists());
    }
}
