//! Duplicate detection: finds the keys that a file has more than once. Rows are written concurrently, so only one row
//! per key may be sent.
//!
//! Each row leaves 24 bytes in a temporary file. That is read once for each share of the keys that fits into memory.

use std::collections::HashMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io::{self, BufReader, BufWriter, Read, Seek, Write};

use clap::ValueEnum;
use tempfile::SpooledTempFile;
use twox_hash::XxHash3_128;

use super::rows::Row;

/// Keys that are compared in one pass: about 50 MiB.
const KEYS_MAX: u64 = 800_000;
/// Up to this size the rows' hashes stay in memory, so small files need no temporary directory.
const SPOOL_BYTES: usize = 8 << 20;

/// Which of the rows of one key is loaded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Choice {
    /// The one that comes first in the file
    First,
    /// The one that comes last
    Last,
}

/// The hashes of the rows so far: for each, 16 bytes of its key and 8 of its value and time to live.
pub(crate) struct Duplicates {
    entries: BufWriter<SpooledTempFile>,
    rows: u64,
}

/// What was found. Rows count from 0.
#[derive(Debug, Default)]
pub(crate) struct Found {
    /// A bit for each row, set if the row is left out.
    left_out: Vec<u64>,
    /// How many rows are left out.
    pub count: u64,
    /// The earliest row that differs from an earlier one of its key, and that one.
    pub conflict: Option<(u64, u64)>,
}

impl Found {
    /// Whether another row of its key is loaded in its place.
    pub(crate) fn is_left_out(&self, row: u64) -> bool {
        self.left_out
            .get(row as usize / 64)
            .is_some_and(|bits| bits >> (row % 64) & 1 == 1)
    }
}

impl Duplicates {
    pub(crate) fn new() -> Self {
        let entries = BufWriter::new(tempfile::spooled_tempfile(SPOOL_BYTES));
        Self { entries, rows: 0 }
    }

    /// Takes note of the next row.
    pub(crate) fn add(&mut self, row: &Row) -> io::Result<()> {
        let content = BuildHasherDefault::<DefaultHasher>::new().hash_one((&row.value, row.ttl));
        self.rows += 1;
        self.entries
            .write_all(&XxHash3_128::oneshot(row.key.as_bytes()).to_le_bytes())?;
        self.entries.write_all(&content.to_le_bytes())
    }

    /// Compares all rows.
    pub(crate) fn find(self, choice: Choice) -> io::Result<Found> {
        let passes = self.rows.div_ceil(KEYS_MAX);
        self.find_in(passes, choice)
    }

    fn find_in(self, passes: u64, choice: Choice) -> io::Result<Found> {
        let mut entries = BufReader::new(self.entries.into_inner()?);
        let mut found = Found {
            left_out: vec![0; self.rows.div_ceil(64) as usize],
            ..Found::default()
        };
        let mut chosen = HashMap::with_capacity(self.rows.min(KEYS_MAX) as usize);
        for pass in 0..passes {
            entries.rewind()?;
            chosen.clear();
            for row in 0..self.rows {
                let mut key = [0; 16];
                let mut content = [0; 8];
                entries.read_exact(&mut key)?;
                entries.read_exact(&mut content)?;
                if u128::from_le_bytes(key) as u64 % passes != pass {
                    continue;
                }
                let earlier = chosen.entry(key).or_insert((row, content));
                if earlier.0 == row {
                    continue;
                }
                if earlier.1 != content && found.conflict.is_none_or(|known| row < known.0) {
                    found.conflict = Some((row, earlier.0));
                }
                let left_out = match choice {
                    Choice::First => row,
                    Choice::Last => std::mem::replace(earlier, (row, content)).0,
                };
                found.left_out[left_out as usize / 64] |= 1 << (left_out % 64);
                found.count += 1;
            }
        }
        Ok(found)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load::rows::Value;

    #[test]
    fn one_row_of_each_key_is_left_in_however_many_passes() {
        for (passes, choice, kept) in [
            (1, Choice::First, 0..100),
            (7, Choice::First, 0..100),
            (7, Choice::Last, 150..250),
        ] {
            let mut duplicates = Duplicates::new();
            for line in 0..250 {
                let key = (line % 100).to_string();
                let value = Value::Text((line >= 130).to_string());
                duplicates
                    .add(&Row {
                        line,
                        key,
                        value,
                        ttl: None,
                    })
                    .expect("disk space");
            }
            let found = duplicates.find_in(passes, choice).expect("disk space");
            assert!((0..250).filter(|row| !found.is_left_out(*row)).eq(kept));
            assert_eq!((found.count, found.conflict), (150, Some((130, 30))));
        }
    }
}
