//! Keeps other programs' files from `lsm-tree` while it opens a tree. It would refuse any name among its tables and
//! blob files that is no number, and delete every number that it does not know and every `v*` beside its manifest.
//! It passes over names that begin with `._`, so foreign files have such a name for that time.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use twox_hash::XxHash3_64;

use crate::disk::replace::{move_aside, renamed};
use crate::tables::folders::{FOLDERS, number_of};
use crate::tables::manifest;

const HIDDEN: &str = "._hidden.";
/// How a table begins, a blob file, and either of them if a power failure has left it unwritten.
const BEGINNINGS: [&[u8; 3]; 3] = [b"LSM", b"BLO", &[0; 3]];

/// When this is dropped, the hidden files of a tree get their names back, also those that a crash has left hidden.
pub(super) struct Hidden<'a>(&'a Path);

/// Hides the foreign files of the tree in `dir`, whose manifest in force has this number.
pub(super) fn hide(dir: &Path, manifest_number: u64) -> io::Result<Hidden<'_>> {
    let hidden = Hidden(dir);
    for path in paths_in(dir)? {
        let name = name_of(&path).as_bytes();
        let is_no_number = |rest| number_of(OsStr::from_bytes(rest)).is_none();
        if name.strip_prefix(b"v").is_some_and(is_no_number) {
            hide_file(&path)?;
        }
    }
    for folder in FOLDERS.map(|folder| dir.join(folder)) {
        // Without the folder of its blob files, `lsm-tree` would forget them all in silence.
        std::fs::create_dir_all(&folder)?;
        for path in paths_in(&folder)? {
            if let Some(number) = number_of(name_of(&path))
                && has_foreign_contents(&path)
                && !manifest::may_list(dir, manifest_number, number)?
            {
                // The tree may come to need this number.
                move_aside(&path)?;
            }
        }
        for path in paths_in(&folder)? {
            let is_ours = number_of(name_of(&path)).is_some() && !path.is_dir();
            if !is_ours && !name_of(&path).as_bytes().starts_with(b"._") {
                hide_file(&path)?;
            }
        }
    }
    Ok(hidden)
}

impl Drop for Hidden<'_> {
    fn drop(&mut self) {
        let folders = FOLDERS.into_iter().chain([""]).map(|folder| self.0.join(folder));
        for path in folders.flat_map(|folder| paths_in(&folder).unwrap_or_default()) {
            if let Some(name) = name_of(&path).as_bytes().strip_prefix(HIDDEN.as_bytes()) {
                let original = path.with_file_name(OsStr::from_bytes(name));
                if original.symlink_metadata().is_err() {
                    // A file that stays hidden does no harm.
                    let _ = std::fs::rename(&path, original);
                }
            }
        }
    }
}

fn hide_file(path: &Path) -> io::Result<()> {
    let mut hidden = renamed(path, HIDDEN, "");
    // If that name is taken or too long, the file gets another one for good.
    while (hidden.symlink_metadata().err()).is_none_or(|error| error.kind() == ErrorKind::InvalidFilename) {
        let hash = XxHash3_64::oneshot(name_of(&hidden).as_bytes());
        hidden.set_file_name(format!("._foreign-{hash:x}"));
    }
    match std::fs::rename(path, hidden) {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            let what = format!("{} is not the store's, and can't be renamed: {error}", path.display());
            // `InvalidInput` would count as damage.
            let kind = Some(error.kind()).filter(|kind| *kind != ErrorKind::InvalidInput);
            Err(io::Error::new(
                kind.unwrap_or(ErrorKind::ResourceBusy),
                what + "; move it away",
            ))
        }
        Ok(()) | Err(_) => Ok(()),
    }
}

fn has_foreign_contents(path: &Path) -> bool {
    let mut beginning = Vec::new();
    let read = |file: File| file.take(3).read_to_end(&mut beginning);
    let is_read = path.is_file() && File::open(path).and_then(read).is_ok();
    is_read && !BEGINNINGS.iter().any(|own| own.starts_with(&beginning))
}

fn name_of(path: &Path) -> &OsStr {
    path.file_name().unwrap_or_default()
}

fn paths_in(folder: &Path) -> io::Result<Vec<PathBuf>> {
    std::fs::read_dir(folder)?.map(|entry| Ok(entry?.path())).collect()
}
