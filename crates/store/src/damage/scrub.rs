//! The scrub, a background pass that looks for damage, in parts that each resume at a position. It verifies the WAL and
//! all other files past the caches, and then the checksums of all records and *facts* (the node's metadata).
//! ```text
//! position: | 0x03 | last segment u32 BE | segment u32 BE | offset u32 BE |   the batch to begin with
//!           | 0x01 | number u64 BE |   the file to begin with: those with lower numbers are done
//!           | 0x04 | end of the pass, number, generation, offset u64 BE |   the frame of a value file
//!           | 0x02 | name |            the storage key of the record or fact to begin with
//! ```

use std::collections::BTreeSet;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use torc_core::base::short_key::ShortKey;
use torc_core::model::causality::codec;
use torc_core::model::key::{RecordKey, after_prefix};
use torc_core::model::outline::Depth;
use torc_core::model::storage::{Direction, Scrubbed, StoreError};

use crate::base::lock::lock;
use crate::base::priority::yield_if_due;
use crate::disk::page_cache::Allowance;
use crate::metadata;
use crate::tables::error::is_lost;
use crate::tables::trees::Tables;
use crate::tables::verify::{FileVerifier, corrupt};
use crate::values::file::ValueFile;
use crate::wal::format::Position;
use crate::wal::log::Log;

/// The first byte of a position, here and in the next constants: it says which phase the pass is in.
const FILES: u8 = 1;
const RECORDS: u8 = 2;
const LOG: u8 = 3;
const VALUES: u8 = 4;

/// The state of a scrub pass between two parts. Without it, as after a restart, a half-read file is read again from its
/// beginning.
#[derive(Default)]
pub(crate) struct Scrubber {
    verifier: FileVerifier,
    /// The files that this pass reads. Newer files are left to the next pass, or this one would chase the merges for
    /// ever.
    files_of_pass: Option<BTreeSet<u64>>,
}

impl Scrubber {
    /// Verifies about `bytes_max` bytes from the position `from` on. The result also reports damage that merges and
    /// probes have found.
    pub(crate) fn part(
        &mut self,
        log: &Log,
        tables: &Tables,
        from: &[u8],
        bytes_max: u64,
    ) -> Result<Scrubbed, StoreError> {
        let mut part = match from.split_first() {
            Some((&RECORDS, name)) => records(tables, name, bytes_max)?,
            Some((&VALUES, position)) => values(tables, position, bytes_max)?,
            Some((&LOG, position)) => batches(log, position, bytes_max)?,
            Some((_, number)) => self.files(tables, number.try_into().map_or(0, u64::from_be_bytes), bytes_max)?,
            None => {
                self.files_of_pass = None;
                batches(log, &[], bytes_max)?
            }
        };
        for corrupt in std::mem::take(&mut *lock(&tables.corrupt)) {
            if !part.corrupt.contains(&corrupt) {
                part.corrupt.push(corrupt);
            }
        }
        part.damaged.append(&mut lock(&tables.damaged_records));
        Ok(part)
    }

    fn files(&mut self, tables: &Tables, first: u64, bytes_max: u64) -> Result<Scrubbed, StoreError> {
        let mut files = tables.files();
        let of_pass = self
            .files_of_pass
            .get_or_insert_with(|| files.keys().copied().collect());
        files.retain(|number, _| of_pass.contains(number));
        let mut part = Scrubbed::default();
        let mut next = first;
        while part.bytes < bytes_max
            && let Some((&number, file)) = files.range(next..).next()
        {
            next = number + 1;
            match self.verifier.read_on(tables, number, file) {
                Ok(None) => {}
                Ok(Some(count)) => {
                    part.bytes += count;
                    next = number;
                }
                Err(error) if is_lost(&error) => part.corrupt.extend(corrupt(tables, number, file, &error)),
                Err(error) => {
                    tracing::error!(file = %file.path.display(), %error, "a file of the tables can't be read");
                    // This error does not prove damage. If the part has results, return them first; the next part
                    // retries the file.
                    if part.corrupt.is_empty() && (part.bytes == 0 || number == first) {
                        return Err(StoreError::Unreadable);
                    }
                    next = number;
                    break;
                }
            }
        }
        let done_bytes = files.range(..next).map(|(_, file)| file.bytes).sum();
        let values = tables.values.files();
        let all_bytes = files.values().map(|file| file.bytes).sum::<u64>() + values.bytes();
        part.done_per_mille = per_mille(done_bytes, all_bytes) / 2;
        let next = match files.range(next..).next() {
            Some((next, _)) => [&[FILES], &next.to_be_bytes()[..]].concat(),
            None => position_in_values([values.end(), 0, 0, 0]),
        };
        part.next = Some(next.into());
        Ok(part)
    }
}

/// Verifies the value files from a position on. A file that was rewritten since the pass has reached it is skipped: the
/// cleaner has just verified its values. Damage is left to the cleaner too, which reports the lost records.
fn values(tables: &Tables, position: &[u8], bytes_max: u64) -> Result<Scrubbed, StoreError> {
    let [end, mut number, mut generation, mut offset] = match position.as_chunks() {
        (&[end, number, generation, offset], []) => [end, number, generation, offset].map(u64::from_be_bytes),
        _ => [0; 4],
    };
    let files = tables.values.files();
    let mut part = Scrubbed::default();
    while number < end && part.bytes < bytes_max {
        let Some(file) = files.file_of(number) else {
            number = end;
            break;
        };
        let mut rest = None;
        if file.name.first == number && (offset == 0 || file.name.generation == generation) {
            rest = verify_values(file, offset, bytes_max - part.bytes)?;
            part.bytes += rest.unwrap_or(file.bytes).saturating_sub(offset);
        }
        generation = file.name.generation;
        offset = rest.unwrap_or(0);
        number = rest.map_or(file.name.end, |_offset| number);
    }
    let left_bytes: u64 = files.0[files.position_of(number)..].iter().map(|file| file.bytes).sum();
    let all_bytes = tables.disk_bytes();
    part.done_per_mille = per_mille(all_bytes.saturating_sub(left_bytes), all_bytes) / 2;
    part.next = Some(position_in_values([end, number, generation, offset]).into());
    Ok(part)
}

/// Verifies about `bytes` of a value file, and returns where its rest begins.
fn verify_values(file: &ValueFile, offset: u64, bytes: u64) -> Result<Option<u64>, StoreError> {
    let verify = || {
        let mut reader = file.reader(offset)?;
        while file.read_on(&mut reader, bytes.min(1 << 20) as usize)?.is_some() {
            yield_if_due();
            if reader.offset() - offset >= bytes && !reader.has_ended() {
                return Ok(Some(reader.offset()));
            }
        }
        Ok(None)
    };
    verify().or_else(|error| {
        if is_lost(&error) {
            file.record_damage(&error);
            return Ok(None);
        }
        tracing::error!(file = %file.path.display(), %error, "a file of the tables can't be read");
        Err(StoreError::Unreadable)
    })
}

/// The position with these numbers, or that of the records if no value file of the pass is left.
fn position_in_values(numbers @ [end, number, ..]: [u64; 4]) -> Vec<u8> {
    if number >= end {
        return vec![RECORDS];
    }
    [&[VALUES], numbers.map(u64::to_be_bytes).as_flattened()].concat()
}

/// Verifies the log from a position on; without one, from its beginning to the segment that is being written.
fn batches(log: &Log, position: &[u8], bytes_max: u64) -> Result<Scrubbed, StoreError> {
    let [last, segment, offset] = match position.as_chunks() {
        (&[last, segment, offset], []) => [last, segment, offset].map(u32::from_be_bytes),
        _ => [log.newest().number, 0, 0],
    };
    let verified = log.verify(Position::new(segment, offset as usize), last, bytes_max);
    let verified = verified.map_err(|error| {
        tracing::error!(%error, "the log can't be read");
        StoreError::Unreadable
    })?;
    let next = verified.next.map_or(vec![FILES], |next| {
        let numbers = [last, next.segment(), next.offset() as u32].map(u32::to_be_bytes);
        [&[LOG], numbers.as_flattened()].concat()
    });
    Ok(Scrubbed {
        bytes: verified.bytes,
        damaged_segments: verified.is_damaged.into(),
        next: Some(next.into()),
        ..Scrubbed::default()
    })
}

/// Verifies the checksum of each record from a name on; for one in an intact value file, that of its outline. After the
/// last record, the next part continues with the facts.
fn records(tables: &Tables, from: &[u8], bytes_max: u64) -> Result<Scrubbed, StoreError> {
    let mut part = Scrubbed::default();
    let mut next = (!metadata::is_fact(from)).then(|| metadata::range().start);
    let mut at = from.to_vec();
    for item in tables.scan(
        from,
        None,
        Direction::Forwards,
        Depth::Outline,
        Allowance::UNLIMITED,
        |_| true,
    ) {
        yield_if_due();
        let (name, stored) = match item {
            Ok(item) => item,
            // The failed read has noted its table for a repair. The pass goes on behind a slice of the names.
            Err(StoreError::Damaged) if !metadata::is_fact(from) => {
                // The slice is all names with the same bucket and first byte of the hash.
                let slice: [u8; 5] = std::array::from_fn(|byte| at.get(byte).copied().unwrap_or(0));
                next = after_prefix(&slice);
                break;
            }
            Err(error) => return Err(error),
        };
        if part.bytes >= bytes_max {
            next = Some(Bytes::copy_from_slice(&name));
            break;
        }
        let stored = stored.as_ref().map(|found| found.stored().form());
        part.bytes += (name.len() + stored.map_or(0, <[u8]>::len)) as u64;
        if let Some(stored) = stored {
            verify(tables, &name, stored, &mut part);
        }
        name[..].clone_into(&mut at);
    }
    part.done_per_mille = match &next {
        Some(next) => {
            let files = tables.files();
            let done = files
                .values()
                .filter(|file| file.names.iter().all(|names| names.last < next));
            500 + per_mille(
                done.map(|file| file.bytes).sum(),
                files.values().map(|file| file.bytes).sum(),
            ) / 2
        }
        None => 1_000,
    };
    part.next = next.map(|next| Bytes::from([&[RECORDS], &next[..]].concat()));
    Ok(part)
}

fn verify(tables: &Tables, name: &[u8], stored: &[u8], part: &mut Scrubbed) {
    if metadata::is_fact(name) {
        if !metadata::is_intact(name, stored) {
            let name = name.escape_ascii();
            tracing::error!(%name, "a fact about this node is damaged: run `torc serve --rebuild`");
            tables.are_facts_suspected.store(true, Relaxed);
        }
        return;
    }
    match RecordKey::from_bytes(name) {
        Some(key) if codec::read_without_values(stored).is_err() => part.damaged.push(key),
        Some(_) => part.records += 1,
        None => tracing::error!(name = %ShortKey(name), "not the name of a record: nobody can ask for it"),
    }
}

fn per_mille(done: u64, all: u64) -> u16 {
    (done * 1_000 / all.max(1)) as u16
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::io;
    use std::time::Instant;

    use torc_core::base::id::BucketId;
    use torc_core::model::causality::{LwwRecord, Payload, Record, Value};

    use super::*;
    use crate::commit::testing::{new_log, new_log_in};
    use crate::tables::repair::REPORTED_RECORDS_MAX;
    use crate::tables::tests::with_blob_files;

    /// What the kernel has fetched from devices for this thread.
    fn fetched_bytes() -> Option<u64> {
        let counts = std::fs::read_to_string("/proc/thread-self/io").ok()?;
        counts
            .lines()
            .find_map(|line| line.strip_prefix("read_bytes: ")?.parse().ok())
    }

    /// All files were just written, so the operating system has all their pages.
    #[test]
    #[ignore = "needs Linux: cargo xtask ci slow-tests"]
    fn a_pass_fetches_the_log_the_tables_and_the_values_from_the_device() -> io::Result<()> {
        let dir = tempfile::tempdir_in(std::env::current_exe()?.parent().expect("a folder"))?;
        let is_in_memory = rustix::fs::statfs(dir.path())?.f_type == 0x0102_1994;
        if is_in_memory || fetched_bytes().is_none() {
            eprintln!("skipped: there is no device here whose reads are counted");
            return Ok(());
        }
        let (_dir, shared, mut writer) = new_log_in(dir);
        let noise = |bytes: usize| {
            let mut noise = vec![0; bytes];
            getrandom::fill(&mut noise).expect("random bytes");
            noise
        };
        writer.write_now(|batch| batch.store(b"name", |stored| stored.extend(noise(1 << 20))))?;
        let stored = |number| Some(noise(if number < 1_024 { 1 << 10 } else { 1 << 20 }).into());
        let items = (0..=1_024_u32).map(|number| Ok((number.to_be_bytes().to_vec().into(), stored(number))));
        shared.tables.flush(items)?;
        let before = fetched_bytes();
        let mut scrubber = Scrubber::default();
        let mut from = Bytes::new();
        while from.first() != Some(&RECORDS) {
            let part = scrubber
                .part(&shared.log, &shared.tables, &from, 100_000)
                .expect("readable");
            assert_eq!((part.corrupt.len(), part.damaged_segments), (0, 0));
            from = part.next.expect("records follow");
        }
        let fetched = fetched_bytes().zip(before).map(|(now, before)| now - before);
        assert!(fetched >= Some(3 << 20), "{fetched:?} bytes of 3 MiB");
        Ok(())
    }

    #[test]
    #[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
    fn a_pass_finds_the_bad_values_that_are_too_many_for_a_repair_to_report() -> io::Result<()> {
        let (_dir, shared, _writer) = new_log();
        let (_tables_dir, tables) = &with_blob_files(&[]);
        let count = REPORTED_RECORDS_MAX as u64 + 50;
        let key = |hash| RecordKey::new(BucketId(2), hash, b"k", b"");
        let stored = Bytes::from(codec::encode(&Record::Lww(LwwRecord {
            payload: Payload::Value(Value::plain(vec![1; 4_096].into())),
            ..LwwRecord::default()
        })));
        tables.flush((0..=count).map(|hash| Ok((key(hash).to_bytes(), Some(stored.clone())))))?;
        // All values but the last are overwritten.
        let file = tables.files().into_values().last().expect("a blob file").path;
        let mut bytes = std::fs::read(&file)?;
        let last_at = bytes.windows(4).rposition(|magic| magic == b"BLOB");
        bytes[..last_at.expect("a value")].fill(0);
        std::fs::write(&file, bytes)?;
        FileVerifier::default().first_corruption(tables, || false);
        assert!(tables.mend(Instant::now(), &|_| false));
        assert!(!file.exists());
        let reported = std::mem::take(&mut *lock(&tables.damaged_records));
        assert_eq!(reported.len(), REPORTED_RECORDS_MAX);
        let mut scrubber = Scrubber::default();
        let mut next = Some(Bytes::new());
        let mut damaged = Vec::new();
        let mut intact = 0;
        while let Some(from) = next {
            let part = scrubber.part(&shared.log, tables, &from, 50_000).expect("readable");
            damaged.extend(part.damaged);
            intact += part.records;
            next = part.next;
        }
        assert!(damaged.into_iter().eq((0..count).map(key)));
        assert_eq!(intact, 1);
        Ok(())
    }

    #[test]
    fn a_pass_ends_although_tables_are_written_faster_than_it_reads_them() {
        let (_dir, shared, _writer) = new_log();
        let mut scrubber = Scrubber::default();
        let mut from = Bytes::new();
        for hash in 0..30 {
            let item = Ok((RecordKey::new(BucketId(2), hash, b"k", b"").to_bytes(), None));
            shared.tables.flush(std::iter::once(item)).expect("flushed");
            let part = scrubber.part(&shared.log, &shared.tables, &from, 1).expect("readable");
            from = part.next.expect("the records follow the files");
            if from[0] == RECORDS {
                return;
            }
        }
        panic!("the pass is still among the files");
    }
}
