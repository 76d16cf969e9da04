//! Items that earlier releases exported, kept so that code written against them still works.

use std::fs::{self, Metadata};
use std::path::{Path, PathBuf};

use rustix::fs::Access;

use crate::files::permissions::{Account, FOLDER};

impl Account {
    /// The first file at or below `path` that this account can't use. Plain files need `access`.
    #[doc(hidden)]
    #[deprecated = "it also finds other programs' files; use `data_dir::owners::barred_file`"]
    pub fn first_barred(self, path: &Path, access: Access) -> Option<(PathBuf, Metadata)> {
        let file = fs::symlink_metadata(path).ok().filter(|file| !file.is_symlink())?;
        if !self.may(if file.is_dir() { FOLDER } else { access }, path, &file) {
            return Some((path.to_owned(), file));
        }
        let mut entries = fs::read_dir(path).ok()?.flatten();
        #[allow(deprecated)]
        entries.find_map(|entry| self.first_barred(&entry.path(), access))
    }
}
