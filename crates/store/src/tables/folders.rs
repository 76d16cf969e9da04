//! The folders in which a tree keeps its numbered files.

use std::ffi::OsStr;
use std::io;
use std::path::Path;

use itertools::Itertools;

/// Where an LSM tree keeps its tables, and the files of long values that are stored outside the tables.
pub(super) const FOLDERS: [&str; 2] = ["tables", "blobs"];

/// The numbers by which the files in `folder` are named. Files with other names are skipped.
pub(super) fn numbers_in(folder: &Path) -> io::Result<Vec<u64>> {
    let entries = std::fs::read_dir(folder)?;
    entries.filter_map_ok(|entry| number_of(&entry.file_name())).collect()
}

/// The number of a file that is named exactly as a tree names its own: `007` has none.
pub(super) fn number_of(name: &OsStr) -> Option<u64> {
    let name = name.to_str()?;
    if name == "0" || !name.starts_with(['0', '+']) {
        name.parse().ok()
    } else {
        None
    }
}
