//! The seeds that a search has seen fail. The next search may take another tenth of the seeds, so it runs these too.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

/// The project's list. It has one seed on each line, and comments after `#`.
pub const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/failed_seeds.txt");

/// # Errors
/// If the file can't be read, or has a line that is no seed.
pub fn read(file: &Path) -> io::Result<BTreeSet<u64>> {
    let text = std::fs::read_to_string(file)?;
    let words = text.lines().filter_map(|line| line.split('#').next()).map(str::trim);
    let parse = |word: &str| {
        word.parse()
            .map_err(|_| io::Error::other(format!("`{word}` is no seed")))
    };
    words.filter(|word| !word.is_empty()).map(parse).collect()
}

/// Adds a seed, unless the file has it.
///
/// # Errors
/// If the file can't be read or written.
pub fn add(file: &Path, failed: u64) -> io::Result<()> {
    if read(file)?.contains(&failed) {
        return Ok(());
    }
    let text = std::fs::read_to_string(file)?;
    std::fs::write(file, format!("{}\n{failed}\n", text.trim_end()))
}
