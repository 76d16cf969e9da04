//! Tests of the scrub on real tables: intact files, flipped bytes anywhere in a table, discarded files.

use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Instant;

use bytes::Bytes;
use torc_core::base::time::Hlc;
use torc_core::model::causality::Record;
use torc_core::model::key::RecordKey;
use torc_core::model::storage::{Scrubbed, StoreError, StoreOp, StoreReply};
use torc_store::Store;

use crate::harness::{BLOB_FILES, BUCKET, Dir, TIMEOUT, Tested, VALUE_FILES, all_of, damage, key, put, record, scan};

const COUNT: u64 = 3_000;

/// An incompressible value. Every hundredth is long enough to be stored outside the table.
pub fn value(number: u64) -> Vec<u8> {
    let words = 0..if number.is_multiple_of(100) { 750 } else { 25 };
    let words = words.map(|word| twox_hash::XxHash3_64::oneshot_with_seed(word, &number.to_le_bytes()));
    words.flat_map(u64::to_le_bytes).collect()
}

/// A directory whose records are in one table.
fn filled() -> Dir {
    filled_for(VALUE_FILES)
}

/// As [`filled`], with its long values in this folder.
fn filled_for(folder: &str) -> Dir {
    let mut tested = Dir::new().fit_for(folder).open();
    tested.fill(0..COUNT, value);
    tested.stop().flush()
}

fn with_a_damaged_block() -> Tested {
    let dir = filled();
    damage(&dir.table(), |bytes| bytes.len() / 3);
    dir.open()
}

/// The numbers of the records whose read fails with `error`. All others must have their values.
fn failing(tested: &mut Tested, error: StoreError) -> Vec<u64> {
    let fails = |&number: &u64| {
        let found = tested.get(&key(number));
        let fails = found == Err(error);
        assert!(fails || found == Ok(record(&value(number))), "{number}: {found:?}");
        fails
    };
    (0..COUNT).filter(fails).collect()
}

/// A whole pass, in parts of `bytes_max`. A pass that fails must have called nothing damaged.
pub fn scrub(tested: &mut Tested, bytes_max: u64) -> Result<Scrubbed, StoreError> {
    let mut sum = Scrubbed::default();
    let mut from = Bytes::new();
    loop {
        let part = match tested.ask(StoreOp::Scrub { from, bytes_max }) {
            StoreReply::Scrubbed(part) => part,
            StoreReply::Failed(error) if sum.corrupt.is_empty() && sum.damaged.is_empty() => return Err(error),
            other => panic!("a scrub was answered {other:?}"),
        };
        assert!(part.bytes <= bytes_max + (64 << 10), "{} bytes in one part", part.bytes);
        assert!(part.done_per_mille >= sum.done_per_mille, "a pass goes forward");
        sum.bytes += part.bytes;
        sum.records += part.records;
        sum.damaged_segments += part.damaged_segments;
        sum.damaged.extend(part.damaged);
        sum.corrupt.extend(part.corrupt);
        sum.done_per_mille = part.done_per_mille;
        match part.next {
            Some(next) => from = next,
            None => return Ok(sum),
        }
    }
}

/// Filters, indexes and trailers count too: a bad filter makes records absent. So do blob files.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_byte_flipped_anywhere_in_a_table_is_found_by_the_scrub_or_refused_at_once() {
    let dir = filled();
    let old = filled_for(BLOB_FILES);
    let mut refused = 0;
    let mut with_ranges = 0;
    for step in 0..24 {
        let copy = if step % 8 == 7 { old.copy() } else { dir.copy() };
        let file = copy.files(BLOB_FILES).pop().unwrap_or_else(|| copy.table());
        damage(&file, |bytes| step * (bytes.len() - 1) / 23);
        let Ok(mut tested) = copy.try_open() else {
            copy.refuses("is damaged");
            refused += 1;
            continue;
        };
        let found = scrub(&mut tested, 1 << 20).expect("goes on");
        assert!(found.corrupt.iter().all(|corrupt| Path::new(&corrupt.file) == file));
        assert_eq!(tested.store.stats().damaged_files, 1, "place {step}");
        with_ranges += usize::from(!found.corrupt.is_empty());
        failing(&mut tested, StoreError::Damaged);
        tested.run(found.corrupt.into_iter().map(StoreOp::Discard));
        tested.until(|_| !file.exists());
    }
    assert!(refused < 12, "{refused} of 24: most are found while the node serves");
    assert!(
        with_ranges > 12,
        "{with_ranges} of 24: most lie in data blocks, whose ranges are reported"
    );
}

/// A repaired file system may leave files truncated or empty. That must count as damage, not as "invalid argument", or
/// `--rebuild` would not help.
#[test]
fn a_table_without_its_end_is_damage() {
    let dir = filled();
    let whole = std::fs::read(dir.table()).expect("readable");
    for length in [0, 1, 1_000] {
        std::fs::write(dir.table(), &whole[..length]).expect("writable");
        dir.refuses("is damaged");
    }
}

/// A node that had forgotten a boot would stamp again what it has stamped.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_flipped_byte_in_the_facts_is_damage_or_harmless() {
    let dir = Dir::new().open().stop().flush();
    let mut refused = Vec::new();
    for step in 0..30 {
        let copy = dir.copy();
        let facts = copy.files("store/tables/facts/tables");
        damage(&facts[0], |bytes| step * (bytes.len() - 1) / 29);
        match copy.try_open() {
            Ok(tested) => assert_eq!((tested.boot.incarnation, tested.boot.lineage.len()), (3, 3)),
            Err(_) => refused.push(copy.refuses("is damaged")),
        }
    }
    assert!(!refused.is_empty(), "only the footer can be rebuilt");
}

/// If a transient I/O error counted as damage, the file would be discarded, and later writes would replace the only
/// copy.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn what_can_not_be_read_for_a_while_is_neither_damaged_nor_given_up() {
    let mut tested = filled().open();
    let table = tested.dir.table();
    let aside = tested.dir.join("aside");
    // The tables keep the handles that these reads open. Otherwise they would keep one of the directory.
    tested.holds((0..COUNT).step_by(499), value);
    // A directory can be opened, and every read of it fails.
    std::fs::rename(&table, &aside).expect("renamed");
    std::fs::create_dir(&table).expect("made");
    assert_eq!(scrub(&mut tested, 1 << 20), Err(StoreError::Unreadable));
    failing(&mut tested, StoreError::Unreadable);
    std::fs::remove_dir(&table).expect("removed");
    std::fs::rename(&aside, &table).expect("renamed");
    for bytes_max in [10_000, 1 << 20] {
        let found = scrub(&mut tested, bytes_max).expect("readable");
        assert_eq!((found.records, found.damaged.len(), found.corrupt.len()), (COUNT, 0, 0));
        assert_eq!(found.done_per_mille, 1_000);
        assert!(found.bytes > 2 * 200 * COUNT, "the files, and the records again");
    }
}

/// The readable records in a damaged file's range must survive. If another replica has just lost its disk, some may be
/// the last copies of acknowledged writes.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_records_of_a_damaged_block_are_unknown_and_all_others_outlast_its_file() {
    let mut tested = with_a_damaged_block();
    let damaged = failing(&mut tested, StoreError::Damaged);
    assert!((1..=100).contains(&damaged.len()), "a block holds a few dozen");
    assert_eq!(tested.store.stats().damaged_records, damaged.len() as u64);
    let scan = scan(all_of(BUCKET), u32::MAX, usize::MAX, false);
    assert_eq!(tested.ask(scan), StoreReply::Failed(StoreError::Damaged), "no holes");
    let found = scrub(&mut tested, 1 << 20).expect("goes on");
    tested.run(found.corrupt.into_iter().map(StoreOp::Discard));
    let intact = scrub(&mut tested, 1 << 20).expect("readable");
    assert_eq!((intact.damaged.len(), intact.corrupt.len()), (0, 0));
    tested.run(damaged.iter().map(|&number| put(key(number), record(&value(number)))));
    tested.stop().open().holds(0..COUNT, value);
}

/// Merges stop at the first damaged block. That must not take the store out of service.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn damage_that_a_merge_meets_is_told_of_by_the_next_scrub_and_commits_go_on() {
    let mut tested = with_a_damaged_block();
    let table = tested.dir.table();
    // The new tables overlap the damaged one, so a merge must read it.
    let write = |tested: &mut Tested, is_enough: &dyn Fn(&Store) -> bool| {
        let until = Instant::now() + TIMEOUT;
        while !is_enough(&tested.store) {
            assert!(Instant::now() < until, "{:?}", tested.store.stats());
            tested.fill(0..2 * COUNT, value);
        }
    };
    write(&mut tested, &|store| store.stats().flushes >= 8);
    tested.tells(|health| health.is_damaged);
    let from = Bytes::from_static(&[2]);
    let bytes_max = 1;
    let StoreReply::Scrubbed(mut part) = tested.ask(StoreOp::Scrub { from, bytes_max }) else {
        panic!("no part of a scrub")
    };
    let corrupt = part.corrupt.remove(0);
    assert_eq!(Path::new(&corrupt.file), table);
    tested.run([StoreOp::Discard(corrupt)]);
    let merges = tested.store.stats().merges;
    write(&mut tested, &|store| store.stats().merges > merges);
    // The last thread that holds the file removes it.
    tested.until(|_| !table.exists());
}

/// If a start took the time of a clear from the partition's head, damage to the head would bring back all that FLUSHDB
/// deleted.
#[test]
fn a_clear_outlasts_damage_to_the_head_of_its_partition() {
    let mut tested = Dir::new().open();
    let head = RecordKey::new(BUCKET, 0, b"", b"");
    let record = Some(Record::partition_head(Hlc(7)).into());
    tested.run([put(head.clone(), record.clone())]);
    let dir = tested.stop().flush();
    damage(&dir.table(), |_| 40);
    let mut tested = dir.open();
    assert_eq!(tested.get(&head), Err(StoreError::Damaged));
    assert_eq!(tested.boot.cleared, [(head.clone(), Hlc(7))]);
    drop(tested.store);
    let salvaged = torc_store::salvage(&dir.options.dir, &tested.boot).expect("writable");
    assert_eq!(salvaged, Some((dir.join("damaged-1"), 1)));
    assert_eq!(dir.open().get(&head), Ok(record));
}

/// Otherwise nothing reads the WAL before the next start, which would then fail.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_damaged_segment_of_the_log_is_found_and_replaced_while_the_store_is_open() {
    let mut tested = Dir::new().open();
    tested.run((0..COUNT).map(|number| put(key(number), record(&value(number)))));
    assert_eq!(scrub(&mut tested, 1 << 30).map(|found| found.damaged_segments), Ok(0));
    let segment = tested.dir.segments().remove(0);
    let bytes = std::fs::read(&segment).expect("readable");
    let seventh = value(7);
    let at = bytes.windows(seventh.len()).position(|bytes| bytes == seventh);
    let file = std::fs::File::options().write(true).open(&segment).expect("writable");
    file.write_all_at(&[!seventh[0]], at.expect("there") as u64)
        .expect("written");
    assert_eq!(scrub(&mut tested, 1 << 30).map(|found| found.damaged_segments), Ok(1));
    tested.until(|_| !segment.exists());
    assert_eq!(tested.store.stats().damaged_segments, 1);
    assert_eq!(failing(&mut tested.end().open(), StoreError::Damaged), [7]);
}

/// The node's repair reads through the cache. It would take the record for intact, and leave it damaged on the disk.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_damaged_value_that_the_cache_still_has_is_written_again() {
    for folder in [VALUE_FILES, BLOB_FILES] {
        let mut tested = filled_for(folder).open();
        tested.holds(0..COUNT, value);
        let file = tested.dir.files(folder).remove(0);
        damage(&file, |_| 1_000);
        let StoreReply::Page(page) = tested.ask(scan(all_of(BUCKET), u32::MAX, usize::MAX, false)) else {
            panic!("one value has failed the page")
        };
        assert_eq!((page.records.len() as u64, page.damaged.len()), (COUNT - 1, 1));
        tested.until(|_| !file.exists());
        tested.stop().open().holds(0..COUNT, value);
    }
}
