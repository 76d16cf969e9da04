//! The folders in which a tree keeps its numbered files.

use std::io;
use std::path::Path;

use itertools::Itertools;

/// Where a tree keeps its tables, and its separated values.
pub(super) const FOLDERS: [&str; 2] = ["tables", "blobs"];

/// The names of the files in `folder`, as far as they are numbers.
pub(super) fn numbers_in(folder: &Path) -> io::Result<Vec<u64>> {
    let entries = std::fs::read_dir(folder)?;
    entries
        .filter_map_ok(|entry| entry.file_name().to_str()?.parse().ok())
        .collect()
}
