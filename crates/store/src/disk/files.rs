//! Opening a file that may not exist yet.

use std::fs::File;
use std::io;
use std::path::Path;

/// Opens a file to read and write it, and makes it if it is not there.
pub(crate) fn open(path: &Path) -> io::Result<File> {
    let mut options = File::options();
    options.create(true).truncate(false).read(true).write(true).open(path)
}
