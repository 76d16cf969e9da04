//! Atomic, durable replacement of a small file.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

/// Writes a small file durably. A crash leaves the old one or the new one.
///
/// # Errors
/// If the file system fails.
pub fn replace_file(dir: &Path, name: &str, text: &str) -> io::Result<()> {
    let unfinished = dir.join(format!("{name}.new"));
    let mut file = File::create(&unfinished)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    std::fs::rename(unfinished, dir.join(name))?;
    File::open(dir)?.sync_all()
}
