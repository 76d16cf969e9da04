//! An LSM tree's manifest, the list of its files. It is verified here before `lsm-tree` reads it, and edited for
//! changes that `lsm-tree` does not offer.
//!
//! ```text
//! current:  | number of the manifest u64 LE | its XXH3-128 LE | 0 |
//! vNUMBER:  | … | for each table: | its number u64 LE | 0 | its XXH3-128 LE | … |
//! ```

use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

use lsm_tree::{Checksum, TableId};
use twox_hash::XxHash3_128;

use crate::disk::errors::damaged;
use crate::tables::error::unusable;

/// The file that names the manifest in force.
pub(super) const CURRENT: &str = "current";
/// A hard link to `current` as it was before the change under way.
pub(super) const BEFORE: &str = "before";
/// The temporary name of a new `current`, until it is complete.
const NEXT: &str = "next";

/// A table as a manifest names it.
#[derive(Clone, Copy)]
pub(super) struct ListedTable {
    pub id: TableId,
    pub sum: Checksum,
}

/// Verifies the manifest in force, and returns its number. `lsm-tree` trusts its manifest, and would delete the files
/// that a damaged one omits. If two failed changes have left one manifest half written over another, this falls back to
/// the manifest before them.
pub(super) fn verify(dir: &Path) -> io::Result<u64> {
    match verify_named(dir, CURRENT) {
        Err(error) if error.kind() == ErrorKind::InvalidData => {
            let number = verify_named(dir, BEFORE).or(Err(error))?;
            std::fs::rename(dir.join(BEFORE), dir.join(CURRENT))?;
            Ok(number)
        }
        verified => verified,
    }
}

/// Writes the manifest `number + 1`: a copy of the manifest `number` with `new` in place of `old`. It is not in force
/// yet.
pub(super) fn write_next(dir: &Path, number: u64, old: ListedTable, new: ListedTable) -> io::Result<()> {
    let entry = |ListedTable { id, sum }| [&id.to_le_bytes()[..], &[0], &sum.into_u128().to_le_bytes()].concat();
    let (mut manifest, old) = (std::fs::read(path(dir, number))?, entry(old));
    let at = manifest.windows(old.len()).position(|bytes| bytes == old);
    let at = at.ok_or_else(|| unusable("the table to be replaced is not in the manifest"))?;
    manifest[at..at + old.len()].copy_from_slice(&entry(new));
    write_synced(&path(dir, number + 1), &manifest)?;
    File::open(dir)?.sync_all()
}

/// Puts a manifest in force, durably.
pub(super) fn switch_to(dir: &Path, number: u64) -> io::Result<()> {
    let sum = XxHash3_128::oneshot(&std::fs::read(path(dir, number))?);
    let current = [&number.to_le_bytes()[..], &sum.to_le_bytes(), &[0]].concat();
    write_synced(&dir.join(NEXT), &current)?;
    std::fs::rename(dir.join(NEXT), dir.join(CURRENT))?;
    File::open(dir)?.sync_all()
}

fn path(dir: &Path, number: u64) -> PathBuf {
    dir.join(format!("v{number}"))
}

fn write_synced(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = File::create(path)?;
    file.write_all(bytes)?;
    file.sync_all()
}

/// Verifies the manifest whose number and checksum are in the file `name`, and returns the number.
fn verify_named(dir: &Path, name: &str) -> io::Result<u64> {
    let wrong = || damaged("the list of tables does not have its sum");
    let current = std::fs::read(dir.join(name))?;
    let (number, sum) = current.split_first_chunk().ok_or_else(wrong)?;
    let number = u64::from_le_bytes(*number);
    let manifest = std::fs::read(path(dir, number))?;
    let is_valid = sum.starts_with(&XxHash3_128::oneshot(&manifest).to_le_bytes());
    is_valid.then_some(number).ok_or_else(wrong)
}
