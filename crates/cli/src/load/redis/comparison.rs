//! Finds the keys of the target that its source lacks, or has with another value or expiry.
//!
//! The fingerprints of both sides wait in temporary files, one for each share of the keys, so that memory holds a
//! single share at a time.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, BufWriter, Read, Seek, SeekFrom, Write};

use tempfile::{SpooledTempFile, spooled_tempfile};
use torc_redis::{Fingerprint, Fingerprinter, Piece};
use twox_hash::XxHash3_64;

/// A billion keys on each side make a share of 500 MB. More shares would exceed macOS's 256 open files.
const SHARES: u64 = 128;
/// Up to this size a file stays in memory, so a small load needs no temporary directory.
const SPOOL_BYTES: usize = 64 << 10;
/// Expiry times that differ by no more than this count as equal: the target computes them from the time that is left.
const EXPIRY_SLACK_MS: u64 = 1_000;
/// How much of a key's name is kept for a message.
const NAME_BYTES_MAX: usize = 128;
/// The value of [`Entry::name_at`] for the source.
const OF_SOURCE: u64 = u64::MAX;

/// Takes the target's keys, one database after another, and then the source's.
pub(crate) struct Comparison {
    fingerprinter: Fingerprinter,
    shares: Vec<BufWriter<SpooledTempFile>>,
    /// A line for each key of the target.
    names: BufWriter<SpooledTempFile>,
    names_bytes: u64,
    /// Where the names of each database begin.
    name_starts: BTreeMap<u64, u64>,
}

/// The keys of one database that differ.
#[derive(Debug, PartialEq)]
pub(crate) struct Differences {
    pub count: u64,
    /// One of them, escaped.
    pub example: String,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Entry {
    /// A hash of the key and its database.
    key: u64,
    fingerprint: Fingerprint,
    /// The offset of the key's name in [`Comparison::names`].
    name_at: u64,
}

impl Comparison {
    pub(crate) fn new() -> Self {
        let file = || BufWriter::new(spooled_tempfile(SPOOL_BYTES));
        Self {
            fingerprinter: Fingerprinter::default(),
            shares: (0..SHARES).map(|_| file()).collect(),
            names: file(),
            names_bytes: 0,
            name_starts: BTreeMap::new(),
        }
    }

    /// True if the target has no key, so that the source need not be read.
    pub(crate) fn is_empty(&self) -> bool {
        self.name_starts.is_empty()
    }

    pub(crate) fn add_of_target(&mut self, database: u64, key: &[u8], piece: &Piece) -> io::Result<()> {
        let name_at = self.names_bytes;
        self.name_starts.entry(database).or_insert(name_at);
        let line = format!("{}\n", key[..key.len().min(NAME_BYTES_MAX)].escape_ascii());
        self.names.write_all(line.as_bytes())?;
        self.names_bytes += line.len() as u64;
        self.add(database, key, piece, name_at)
    }

    pub(crate) fn add_of_source(&mut self, database: u64, key: &[u8], piece: &Piece) -> io::Result<()> {
        if !self.name_starts.contains_key(&database) {
            return Ok(());
        }
        self.add(database, key, piece, OF_SOURCE)
    }

    fn add(&mut self, database: u64, key: &[u8], piece: &Piece, name_at: u64) -> io::Result<()> {
        let key = XxHash3_64::oneshot_with_seed(database, key);
        let share = &mut self.shares[(key % SHARES) as usize];
        for Fingerprint { hash, ends_ms } in self.fingerprinter.add(piece).ok_or(io::ErrorKind::InvalidData)? {
            share.write_all([key, hash, ends_ms, name_at].map(u64::to_le_bytes).as_flattened())?;
        }
        Ok(())
    }

    /// The keys that differ at `now_ms`, by database.
    pub(crate) fn differences(self, now_ms: u64) -> io::Result<BTreeMap<u64, Differences>> {
        let mut names = BufReader::new(self.names.into_inner()?);
        let mut found = BTreeMap::new();
        for share in self.shares {
            let entries = sorted_entries(share.into_inner()?)?;
            let keys = entries.chunk_by(|one, next| one.key == next.key);
            for name_at in keys.filter_map(|of_key| differing(of_key, now_ms)) {
                let begun = self.name_starts.iter().filter(|(_, start)| **start <= name_at);
                let (database, _) = begun.max_by_key(|(_, start)| **start).expect("the first begins at 0");
                let differences = found.entry(*database).or_insert(Differences {
                    count: 0,
                    example: String::new(),
                });
                if differences.count == 0 {
                    names.seek(SeekFrom::Start(name_at))?;
                    names.read_line(&mut differences.example)?;
                    differences.example.pop();
                }
                differences.count += 1;
            }
        }
        Ok(found)
    }
}

fn sorted_entries(mut share: SpooledTempFile) -> io::Result<Vec<Entry>> {
    let count = share.stream_position()? / size_of::<Entry>() as u64;
    share.rewind()?;
    let mut share = BufReader::new(share);
    let mut entries = Vec::with_capacity(count as usize);
    for _ in 0..count {
        let mut numbers = [[0; 8]; 4];
        share.read_exact(numbers.as_flattened_mut())?;
        let [key, hash, ends_ms, name_at] = numbers.map(u64::from_le_bytes);
        entries.push(Entry {
            key,
            fingerprint: Fingerprint { hash, ends_ms },
            name_at,
        });
    }
    entries.sort_unstable();
    Ok(entries)
}

/// Takes the sorted entries of one key. If the target has the key and it differs, returns where its name is.
fn differing(of_key: &[Entry], now_ms: u64) -> Option<u64> {
    let is_alive = |entry: &&Entry| entry.fingerprint.ends_ms > now_ms;
    let of_target = of_key
        .iter()
        .filter(is_alive)
        .find(|entry| entry.name_at != OF_SOURCE)?;
    let agrees = |alike: &[Entry]| match alike {
        [one, other] if (one.name_at == OF_SOURCE) != (other.name_at == OF_SOURCE) => {
            other.fingerprint.ends_ms - one.fingerprint.ends_ms <= EXPIRY_SLACK_MS
        }
        // A field that has expired may be gone from either side.
        _ => {
            (alike.iter())
                .all(|entry| entry.fingerprint.ends_ms <= now_ms + EXPIRY_SLACK_MS && entry.name_at == OF_SOURCE)
                || !alike.iter().any(|entry| is_alive(&entry))
        }
    };
    let mut parts = of_key.chunk_by(|one, next| one.fingerprint.hash == next.fingerprint.hash);
    (!parts.all(agrees)).then_some(of_target.name_at)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_MS: u64 = 100_000;

    fn string(value: &'static str, expires_ms: Option<u64>) -> Piece {
        Piece::of_string("".into(), value.into()).placed(0, 0, expires_ms)
    }

    /// A hash with a field that stays, and these fields that expire.
    fn hash(fields: &[(&'static str, u64)]) -> Piece {
        let fields = fields.iter().map(|(name, ms)| ((*name).into(), "".into(), Some(*ms)));
        Piece::of_fields(fields.chain([("stays".into(), "".into(), None)]), true)
    }

    #[test]
    fn a_key_differs_by_its_value_and_by_more_than_the_slack_of_its_expiry() {
        let late = 2 * NOW_MS;
        let cases = [
            (string("a", None), string("a", None), false),
            (string("a", None), string("b", None), true),
            (string("a", None), string("a", Some(late)), true),
            (string("a", Some(late)), string("a", Some(late + 1_000)), false),
            (string("a", Some(late + 1_001)), string("a", Some(late)), true),
            (string("a", Some(NOW_MS)), string("b", None), false),
            (string("a", Some(NOW_MS + 1)), string("b", Some(NOW_MS + 1)), true),
            (hash(&[("f", late)]), hash(&[("f", late), ("gone", NOW_MS)]), false),
            (hash(&[("f", late)]), hash(&[("f", late), ("new", late)]), true),
            (hash(&[("f", late)]), hash(&[("f", 2 * late)]), true),
            (hash(&[("f", late)]), hash(&[]), true),
        ];
        for (number, (target, source, differs)) in cases.iter().enumerate() {
            let mut comparison = Comparison::new();
            comparison.add_of_target(0, b"key", target).unwrap();
            comparison.add_of_source(0, b"key", source).unwrap();
            let found = comparison.differences(NOW_MS).unwrap();
            assert_eq!(found.contains_key(&0), *differs, "case {number}");
        }
    }

    #[test]
    fn the_keys_that_the_source_lacks_are_counted_by_database_also_beyond_the_memory() {
        let mut comparison = Comparison::new();
        let piece = string("a", None);
        let keys = || (0..SHARES * SPOOL_BYTES as u64 / 50).map(|number| number.to_string());
        keys().for_each(|key| comparison.add_of_target(2, key.as_bytes(), &piece).unwrap());
        comparison.add_of_target(5, b"7\n", &piece).unwrap();
        for key in keys().filter(|key| key != "7").chain(["7\n".into()]) {
            comparison.add_of_source(2, key.as_bytes(), &piece).unwrap();
        }
        let one = |example: &str| Differences {
            count: 1,
            example: example.into(),
        };
        let found = comparison.differences(NOW_MS).unwrap();
        assert_eq!(found, [(2, one("7")), (5, one("7\\n"))].into());
    }
}
