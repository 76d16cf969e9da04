//! A scrub's parts. First every file of the tables is read past all caches and its sum compared with the manifest: a bad filter
//! would make records absent. Then the checksum of every record is verified, and of every fact about this node.
//!
//! ```text
//! position: | 0x01 | number u64 BE |   the file to begin with: those with lower numbers are done
//!           | 0x02 | name |            the record or fact to begin with
//! ```

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};

use bytes::Bytes;
use torc_core::causality::codec;
use torc_core::key::{RecordKey, after_prefix};
use torc_core::storage::{Scrubbed, Spoiled, StoreError};
use twox_hash::xxhash3_128::Hasher;

use crate::meta::{self, Facts};
use crate::shared::lock;
use crate::tables::{TableFile, Tables, damaged, is_lost};

const FILES: u8 = 1;
const RECORDS: u8 = 2;
const READ_BYTES: usize = 64 << 10;

/// A file that is half read.
struct Reading {
    number: u64,
    handle: File,
    sum: Hasher,
}

/// See the module. The file that is half read is kept from part to part; if it was forgotten it is read again from its beginning.
#[derive(Default)]
pub(crate) struct Scrubber {
    reading: Option<Reading>,
}

impl Scrubber {
    /// Reads about `bytes_max` bytes from a position on.
    pub fn part(&mut self, tables: &Tables, from: &[u8], bytes_max: u64) -> Result<Scrubbed, StoreError> {
        let mut part = match from.split_first() {
            Some((&RECORDS, name)) => records(tables, name, bytes_max)?,
            Some((_, number)) => self.files(tables, number.try_into().map_or(0, u64::from_be_bytes), bytes_max)?,
            None => self.files(tables, 0, bytes_max)?,
        };
        part.spoiled.append(&mut lock(&tables.spoiled));
        Ok(part)
    }

    fn files(&mut self, tables: &Tables, first: u64, bytes_max: u64) -> Result<Scrubbed, StoreError> {
        let files = tables.files();
        let mut part = Scrubbed::default();
        let mut next = first;
        while part.bytes < bytes_max
            && let Some((&number, file)) = files.range(next..).next()
        {
            next = number + 1;
            match self.read_on(number, file) {
                Ok(None) => {}
                Ok(Some(count)) => {
                    part.bytes += count;
                    next = number;
                }
                Err(error) if is_lost(&error) => part.spoiled.extend(spoiled(tables, number, file, &error)),
                Err(error) => {
                    tracing::error!(file = %file.path.display(), %error, "a file of the tables can't be read");
                    // That proves nothing of what is stored. What was found before is told first.
                    if part.spoiled.is_empty() && (part.bytes == 0 || number == first) {
                        return Err(StoreError::Unreadable);
                    }
                    next = number;
                    break;
                }
            }
        }
        part.done_per_mille = per_mille(&files, |number, _| number < next) / 2;
        let next = files.range(next..).next();
        let next = next.map_or(vec![RECORDS], |(next, _)| [&[FILES], &next.to_be_bytes()[..]].concat());
        part.next = Some(next.into());
        Ok(part)
    }

    /// What rests on the first damaged file. `must_stop` is asked before each read.
    pub fn first_spoiled(&mut self, tables: &Tables, must_stop: impl Fn() -> bool) -> Vec<Spoiled> {
        for (number, file) in tables.files() {
            while !must_stop() {
                match self.read_on(number, &file) {
                    Ok(Some(_)) => {}
                    Err(error) if is_lost(&error) => return spoiled(tables, number, &file, &error),
                    Ok(None) | Err(_) => break,
                }
            }
        }
        Vec::new()
    }

    /// Reads the next bytes of a file; `None`: it has ended, and its sum is right.
    fn read_on(&mut self, number: u64, file: &TableFile) -> io::Result<Option<u64>> {
        let mut reading = match self.reading.take() {
            Some(reading) if reading.number == number => reading,
            Some(_) | None => Reading {
                number,
                handle: File::open(&file.path)?,
                sum: Hasher::new(),
            },
        };
        let mut buffer = vec![0; READ_BYTES];
        let count = reading.handle.read(&mut buffer)?;
        if count == 0 {
            let is_sound = reading.sum.finish_128() == file.sum;
            let wrong = || damaged("its sum is not the one in the manifest");
            return is_sound.then_some(None).ok_or_else(wrong);
        }
        reading.sum.write(&buffer[..count]);
        self.reading = Some(reading);
        Ok(Some(count as u64))
    }
}

/// Verifies the checksum of each record from a name on, and behind the last one those of the facts.
fn records(tables: &Tables, from: &[u8], bytes_max: u64) -> Result<Scrubbed, StoreError> {
    let mut part = Scrubbed::default();
    let mut next = (!meta::is_fact(from)).then(|| meta::range().start);
    let mut at = Bytes::copy_from_slice(from);
    for item in tables.range(from, None, |_| true) {
        let (name, stored) = match item {
            Ok(item) => item,
            // A file has gone bad since its sum was checked. The next pass names it; this one reports a slice of the names.
            Err(StoreError::Damaged) if !meta::is_fact(from) => {
                // The bucket and the first byte of the hash.
                let slice: [u8; 5] = std::array::from_fn(|byte| at.get(byte).copied().unwrap_or(0));
                next = after_prefix(&slice);
                part.spoiled.push(Spoiled {
                    first: at,
                    last: Bytes::from([&slice[..], &[0xff; 16]].concat()),
                    file: format!("records whose names begin with {slice:02x?}"),
                });
                break;
            }
            Err(error) => return Err(error),
        };
        if part.bytes >= bytes_max {
            next = Some(name);
            break;
        }
        part.bytes += (name.len() + stored.len()) as u64;
        verify(&name, &stored, &mut part);
        at = name;
    }
    part.done_per_mille = match &next {
        Some(next) => 500 + per_mille(&tables.files(), |_, file| file.names.iter().all(|names| names.1 < next)) / 2,
        None => 1_000,
    };
    part.next = next.map(|next| Bytes::from([&[RECORDS], &next[..]].concat()));
    Ok(part)
}

fn verify(name: &Bytes, stored: &Bytes, part: &mut Scrubbed) {
    if meta::is_fact(name) {
        if Facts::default().read(name, stored).is_none() {
            tracing::error!(?name, "a fact about this node is damaged: run `torc serve --rebuild`");
        }
        return;
    }
    match RecordKey::from_bytes(name) {
        Some(key) if codec::read(stored).is_err() => part.damaged.push(key),
        Some(_) => part.records += 1,
        None => tracing::error!(?name, "not the name of a record: nobody can ask for it"),
    }
}

/// The share of the files' bytes that is done, in thousandths.
fn per_mille(files: &BTreeMap<u64, TableFile>, is_done: impl Fn(u64, &TableFile) -> bool) -> u16 {
    let all: u64 = files.values().map(|file| file.bytes).sum();
    let done = files.iter().filter(|(number, file)| is_done(**number, file));
    (done.map(|(_, file)| file.bytes).sum::<u64>() * 1_000 / all.max(1)) as u16
}

/// All tables that rest on a damaged file; none if a merge has replaced it meanwhile.
fn spoiled(tables: &Tables, number: u64, file: &TableFile, error: &io::Error) -> Vec<Spoiled> {
    if !tables.files().contains_key(&number) {
        return Vec::new();
    }
    let name = file.path.display().to_string();
    tracing::error!(file = name, %error, "a file of the tables is damaged");
    let spoiled = file.names.iter().cloned().map(|(first, last)| {
        let file = name.clone();
        Spoiled { first, last, file }
    });
    spoiled.collect()
}
