//! An LSM tree's manifest, the list of its files. It is verified here before `lsm-tree` reads it, and edited for
//! changes that `lsm-tree` does not offer.
//!
//! ```text
//! current:  | number of the manifest u64 LE | its XXH3-128 LE | 0 |
//! vNUMBER:  named sections, which `sfa` reads and writes
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};

use lsm_tree::{AbstractTree, AnyTree, Checksum, Table, TableId};
use twox_hash::XxHash3_128;

use crate::disk::errors::damaged;
use crate::disk::files::create;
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

/// A change of a manifest.
#[derive(Default)]
pub(super) struct Replacement {
    /// The tables that go, each with the one that takes its place, if any. That has no name outside its range.
    pub tables: BTreeMap<TableId, Option<ListedTable>>,
    /// The numbers of the blob files that go.
    pub dropped_values: BTreeSet<u64>,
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

/// Like [`verify`], and makes that manifest durable: a kill or an error may have come between the switch to it and its
/// sync. Opening a tree deletes the older manifests and their files, so a loss of power must not undo the switch.
pub(super) fn verify_and_sync(dir: &Path) -> io::Result<u64> {
    let number = verify(dir)?;
    File::open(dir)?.sync_all()?;
    Ok(number)
}

/// Writes the manifest `number + 1`: a changed copy of the manifest `number`, which is that of `tree`. It is not in
/// force yet. These sections change:
///
/// ```text
/// tables:      | levels u8 | each: | runs u8 | each: | tables u32 LE | each: | file | sequence number u64 LE |
/// blob_files:  | files u32 LE | each: | file |
/// file:        | its number u64 LE | 0 | its XXH3-128 LE |
/// ```
pub(super) fn write_next(dir: &Path, number: u64, tree: &AnyTree, replacement: &Replacement) -> io::Result<()> {
    let old = path(dir, number);
    let mut new = sfa::Writer::from_writer(io::Cursor::new(Vec::new()));
    for section in sfa::Reader::new(&old).map_err(unusable)?.toc().iter() {
        new.start(section.name())?;
        match section.name() {
            b"tables" => new.write_all(&list_tables(tree, replacement))?,
            b"blob_files" => new.write_all(&list_blob_files(tree, replacement))?,
            _ => _ = io::copy(&mut section.reader(&old)?, &mut new)?,
        }
    }
    let manifest = new.into_inner().map_err(unusable)?.into_inner();
    write_synced(&path(dir, number + 1), &manifest)?;
    File::open(dir)?.sync_all()
}

fn list_tables(tree: &AnyTree, replacement: &Replacement) -> Vec<u8> {
    let entry = |table: &Table| {
        let file = match replacement.tables.get(&table.id()) {
            Some(copy) => copy.map(|copy| list_file(copy.id, copy.sum))?,
            None => list_file(table.id(), table.checksum()),
        };
        Some([&file[..], &table.global_seqno().to_le_bytes()].concat())
    };
    let version = tree.current_version();
    let mut list = vec![version.level_count() as u8];
    for level in version.iter_levels() {
        let runs = level.iter().map(|run| Vec::from_iter(run.iter().filter_map(entry)));
        let runs = Vec::from_iter(runs.filter(|run| !run.is_empty()));
        list.push(runs.len() as u8);
        list.extend(runs.iter().flat_map(|run| counted(run)));
    }
    list
}

fn list_blob_files(tree: &AnyTree, replacement: &Replacement) -> Vec<u8> {
    let version = tree.current_version();
    let kept = version
        .blob_files
        .iter()
        .filter(|file| !replacement.dropped_values.contains(&file.id()));
    counted(&Vec::from_iter(kept.map(|file| list_file(file.id(), file.checksum()))))
}

fn list_file(number: u64, sum: Checksum) -> Vec<u8> {
    [&number.to_le_bytes()[..], &[0], &sum.into_u128().to_le_bytes()].concat()
}

fn counted(entries: &[Vec<u8>]) -> Vec<u8> {
    [&(entries.len() as u32).to_le_bytes()[..], &entries.concat()].concat()
}

/// Puts a manifest in force, durably.
pub(super) fn switch_to(dir: &Path, number: u64) -> io::Result<()> {
    let sum = XxHash3_128::oneshot(&std::fs::read(path(dir, number))?);
    let current = [&number.to_le_bytes()[..], &sum.to_le_bytes(), &[0]].concat();
    write_synced(&dir.join(NEXT), &current)?;
    std::fs::rename(dir.join(NEXT), dir.join(CURRENT))?;
    File::open(dir)?.sync_all()
}

/// The numbers of the tables and of the blob files in a verified manifest. [`write_next`] shows the layout.
pub(super) fn files(dir: &Path, number: u64) -> io::Result<[Vec<u64>; 2]> {
    let path = path(dir, number);
    let manifest = std::fs::read(&path)?;
    let sections = sfa::Reader::from_reader(&mut io::Cursor::new(&manifest)).map_err(unusable)?;
    let mut tables = Vec::new();
    let mut blob_files = Vec::new();
    if let Some(section) = sections.toc().section(b"tables") {
        let mut list = section.buf_reader(&path)?;
        for _level in 0..u8::from_le_bytes(read_array(&mut list)?) {
            for _run in 0..u8::from_le_bytes(read_array(&mut list)?) {
                for _table in 0..u32::from_le_bytes(read_array(&mut list)?) {
                    tables.push(read_file_number(&mut list)?);
                    let _sequence_number: [u8; 8] = read_array(&mut list)?;
                }
            }
        }
    }
    if let Some(section) = sections.toc().section(b"blob_files") {
        let mut list = section.buf_reader(&path)?;
        for _file in 0..u32::from_le_bytes(read_array(&mut list)?) {
            blob_files.push(read_file_number(&mut list)?);
        }
    }
    Ok([tables, blob_files])
}

fn read_file_number(list: &mut impl Read) -> io::Result<u64> {
    let number = u64::from_le_bytes(read_array(list)?);
    let _checksum: [u8; 17] = read_array(list)?;
    Ok(number)
}

fn read_array<const BYTES: usize>(list: &mut impl Read) -> io::Result<[u8; BYTES]> {
    let mut array = [0; BYTES];
    list.read_exact(&mut array)?;
    Ok(array)
}

/// False if the manifest `number` surely has no table or blob file with the number `file`.
pub(super) fn may_list(dir: &Path, number: u64, file: u64) -> io::Result<bool> {
    let manifest = std::fs::read(path(dir, number))?;
    Ok(manifest.windows(8).any(|bytes| bytes == file.to_le_bytes()))
}

pub(super) fn path(dir: &Path, number: u64) -> PathBuf {
    dir.join(format!("v{number}"))
}

fn write_synced(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = create(path)?;
    file.write_all(bytes)?;
    file.sync_all()
}

/// Verifies the manifest whose number and checksum are in the file `name`, and returns the number.
pub(super) fn verify_named(dir: &Path, name: &str) -> io::Result<u64> {
    let wrong = || damaged("the list of tables does not have its sum");
    let current = std::fs::read(dir.join(name))?;
    let (number, sum) = current.split_first_chunk().ok_or_else(wrong)?;
    let number = u64::from_le_bytes(*number);
    let manifest = std::fs::read(path(dir, number))?;
    let is_valid = sum.starts_with(&XxHash3_128::oneshot(&manifest).to_le_bytes());
    is_valid.then_some(number).ok_or_else(wrong)
}
