//! Verifies the files of the tables against the checksums in the manifest. It reads the disk, not the page cache.

use std::fmt::Display;
use std::io::{self, BufRead};

use torc_core::model::storage::Corruption;
use twox_hash::xxhash3_128::Hasher;

use crate::base::ranges::NameRange;
use crate::disk::direct_io::DiskReader;
use crate::disk::errors::damaged;
use crate::tables::error::is_lost;
use crate::tables::files::TableFile;
use crate::tables::trees::Tables;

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
    /// Verifies files until it finds a damaged one, and returns the key ranges that may be lost with it. `must_stop` is
    /// called before each read.
    pub(crate) fn first_corruption(&mut self, tables: &Tables, must_stop: impl Fn() -> bool) -> Vec<Corruption> {
        for (number, file) in tables.files() {
            while !must_stop() {
                match self.read_on(tables, number, &file) {
                    Ok(Some(_)) => {}
                    Err(error) if is_lost(&error) => return corrupt(tables, number, &file, &error),
                    Ok(None) | Err(_) => break,
                }
            }
        }
        Vec::new()
    }

    /// Reads the next piece of a file, and returns its length. `None` if the file has ended and its checksum is right.
    pub(crate) fn read_on(&mut self, tables: &Tables, number: u64, file: &TableFile) -> io::Result<Option<u64>> {
        let read = self.read_piece(number, file);
        read.map_err(|error| tables.read_errors.note(&file.path, error))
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

/// The key ranges that a damaged file may have held: that of its damaged blocks, or else those of all tables that
/// depend on it. Empty if a merge has replaced the file meanwhile.
pub(crate) fn corrupt(tables: &Tables, number: u64, file: &TableFile, error: impl Display) -> Vec<Corruption> {
    if !tables.files().contains_key(&number) {
        return Vec::new();
    }
    let name = file.path.display().to_string();
    tracing::error!(file = name, %error, "a file of the tables is damaged");
    let names = tables
        .lost_names(&file.path)
        .map_or_else(|| file.names.clone(), |lost| vec![lost]);
    let corrupt = names.into_iter().map(|NameRange { first, last }| {
        let file = name.clone();
        Corruption { first, last, file }
    });
    corrupt.collect()
}
