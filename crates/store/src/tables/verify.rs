//! Verifies the files of the tables against the checksums in the manifest. It reads the disk, not the page cache.

use std::fmt::Display;
use std::io::{self, BufRead};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use torc_core::model::storage::Corruption;
use twox_hash::xxhash3_128::Hasher;

use crate::base::ranges::NameRange;
use crate::disk::bad_files::Verdict;
use crate::disk::direct_io::DiskReader;
use crate::disk::errors::damaged;
use crate::tables::checksums;
use crate::tables::data_blocks::DataBlocks;
use crate::tables::error::is_lost;
use crate::tables::files::TableFile;
use crate::tables::lookup::TableReader;
use crate::tables::trees::Tables;

/// The most ranges that are reported for one file. If it has more damaged blocks, neighbours are reported as one.
pub(super) const REPORTED_RANGES_MAX: usize = 64;

/// A file that is half read.
struct Reading {
    number: u64,
    reader: DiskReader,
    sum: Hasher,
}

/// Reads files piece by piece. It keeps the half-read file between calls; a new verifier reads it from its beginning.
#[derive(Default)]
pub(crate) struct FileVerifier {
    reading: Option<Reading>,
}

impl FileVerifier {
    /// Verifies files until it finds a table with damaged blocks, and returns their key ranges. Other bad files are
    /// noted for their rewrite. `must_stop` is called before each read.
    pub(crate) fn first_corruption(&mut self, tables: &Tables, must_stop: impl Fn() -> bool) -> Vec<Corruption> {
        for (number, file) in tables.files() {
            match self.verify(tables, number, &file, &must_stop) {
                Ok(corrupt) if !corrupt.is_empty() => return corrupt,
                Ok(_) | Err(_) => {}
            }
        }
        Vec::new()
    }

    /// Verifies one file, with the result of [`corrupt`] if it is bad.
    pub(super) fn verify(
        &mut self,
        tables: &Tables,
        number: u64,
        file: &TableFile,
        must_stop: impl Fn() -> bool,
    ) -> io::Result<Vec<Corruption>> {
        while !must_stop() {
            match self.read_on(tables, number, file) {
                Ok(Some(_)) => {}
                Ok(None) => return Ok(Vec::new()),
                Err(error) if is_lost(&error) => return Ok(corrupt(tables, number, file, &error)),
                Err(error) => return Err(error),
            }
        }
        Err(io::ErrorKind::Interrupted.into())
    }

    /// Reads the next piece of a file, and returns its length. `None` if the file has ended and its checksum is right.
    pub(crate) fn read_on(&mut self, tables: &Tables, number: u64, file: &TableFile) -> io::Result<Option<u64>> {
        let read = self.read_piece(number, file);
        if let Ok(None) = read {
            tables.forget_bad_files(|path| path == file.path);
        }
        read.map_err(|error| tables.read_errors.record(&file.path, error))
    }

    fn read_piece(&mut self, number: u64, file: &TableFile) -> io::Result<Option<u64>> {
        let mut reading = match self.reading.take() {
            Some(reading) if reading.number == number => reading,
            Some(_) | None => Reading {
                number,
                reader: DiskReader::open(&file.path, 0)?,
                sum: Hasher::new(),
            },
        };
        let piece = reading.reader.fill_buf()?;
        let count = piece.len();
        if count == 0 {
            let is_valid = reading.sum.finish_128() == file.sum;
            let wrong = || damaged("its sum is not the one in the manifest");
            return is_valid.then_some(None).ok_or_else(wrong);
        }
        reading.sum.write(piece);
        reading.reader.consume(count);
        self.reading = Some(reading);
        Ok(Some(count as u64))
    }
}

/// Examines a file that has failed its verification, and returns the key ranges of its damaged blocks, for the node.
/// There are none for a blob file, or for a table whose entries are all intact: the store rewrites those by itself.
pub(crate) fn corrupt(tables: &Tables, number: u64, file: &TableFile, error: impl Display) -> Vec<Corruption> {
    if tables.await_saving() {
        tables.read_errors.bad_files.record(&file.path, Verdict::Suspected);
        return Vec::new();
    }
    let has_intact_parts = checksums::verify_all(&file.path).is_ok();
    // A merge may have replaced the file meanwhile.
    if !tables.files().contains_key(&number) {
        return Vec::new();
    }
    if !has_intact_parts {
        tables.record_damaged(&file.path, &error);
    } else if tables.read_errors.bad_files.record(&file.path, Verdict::Mismatched) {
        tracing::warn!(
            file = %file.path.display(),
            "all parts of a file are intact, but the sum of the whole is wrong, as after a short write or a rebuilt \
             footer: it is rewritten"
        );
    }
    // If the blocks can't be read now, the attempt to rewrite the table reports them later.
    let table = tables.table_at(&file.path);
    let lost = table.and_then(|table| DataBlocks::new(&table, &tables.read_errors).lost().ok());
    tables.report(&file.path, lost.unwrap_or_default())
}

impl Tables {
    pub(super) fn table_at(&self, file: &Path) -> Option<Arc<TableReader>> {
        let current = self.tree_with(file).read();
        let mut tables = current.runs.iter().flat_map(|run| run.iter());
        tables.find(|table| table.path.as_path() == file).cloned()
    }

    /// Makes the report that the repair of a file loses these ranges. The repair waits for the node's order from then
    /// on. The node's metadata have no other replica, so their ranges are never discarded.
    pub(super) fn report(&self, file: &Path, mut lost: Vec<NameRange>) -> Vec<Corruption> {
        if lost.is_empty() {
            return Vec::new();
        }
        lost.sort_by(|a, b| a.first.cmp(&b.first));
        let joined = |ranges: &[NameRange]| NameRange {
            first: ranges[0].first.clone(),
            last: ranges.iter().map(|range| range.last.clone()).max().unwrap_or_default(),
        };
        let lost = Vec::from_iter(lost.chunks(lost.len().div_ceil(REPORTED_RANGES_MAX)).map(joined));
        self.read_errors.bad_files.record_report(file, &lost);
        if file.starts_with(&self.facts.dir) {
            tracing::error!(file = %file.display(), "the node's metadata are damaged: it needs `--rebuild=always`");
            return Vec::new();
        }
        let corrupt = lost.into_iter().map(|NameRange { first, last }| {
            let file = file.display().to_string();
            Corruption { first, last, file }
        });
        corrupt.collect()
    }

    /// Forgets the bad files that are gone or intact, and lets the merges that have waited for them run again.
    pub(crate) fn forget_bad_files(&self, is_over: impl Fn(&Path) -> bool) {
        if self.read_errors.bad_files.forget(is_over) {
            self.is_damaged.store(false, Relaxed);
        }
    }
}
