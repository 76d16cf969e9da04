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
    // What a crash has left under that name may have a second hard link, in a copy of the directory.
    let _ = std::fs::remove_file(&unfinished);
    let mut file = File::create_new(&unfinished)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    std::fs::rename(unfinished, dir.join(name))?;
    File::open(dir)?.sync_all()
}
