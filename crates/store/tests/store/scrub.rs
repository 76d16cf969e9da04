//! Scrubs of real tables: sound files, flipped bytes anywhere in a table, files given up.

use std::path::Path;
use std::time::Instant;

use bytes::Bytes;
use tempfile::TempDir;
use torc_core::bucket::{Durability, StorageClass};
use torc_core::causality::Record;
use torc_core::key::RecordKey;
use torc_core::storage::{Scrubbed, StoreError, StoreOp, StoreReply};
use torc_core::time::Hlc;
use torc_store::Store;

use crate::harness::{
    PATIENCE, Tested, all_of, copy_dir, damage, directory, files, flush, key, open_with, options, scan, small, table,
    write,
};

const COUNT: u64 = 3_000;

fn value(number: u64) -> Vec<u8> {
    // Some long enough to live in a blob file.
    let length = if number.is_multiple_of(100) { 6_000 } else { 200 };
    let mut value = format!("value-{number:06}-").into_bytes();
    let mut random = number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    while value.len() < length {
        random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        value.push((random >> 56) as u8);
    }
    value
}

/// A store whose records are in tables, after something was done to its files.
fn opened(change: impl FnOnce(&Path)) -> (TempDir, Tested) {
    let dir = directory();
    let mut tested = open_with(small(dir.path())).expect("opens");
    tested.fill(StorageClass::Disk, 0..COUNT, value);
    tested.stop();
    flush(&small(dir.path()));
    change(dir.path());
    let tested = open_with(small(dir.path())).expect("opens: the damage is in one block");
    (dir, tested)
}

fn damage_a_block(dir: &Path) {
    damage(&table(dir), |length| length / 3);
}

/// A whole pass, in parts of `bytes_max`.
fn scrub(tested: &mut Tested, bytes_max: u64) -> Result<Scrubbed, StoreError> {
    let mut sum = Scrubbed::default();
    let mut from = Bytes::new();
    loop {
        let part = match tested.ask(StoreOp::Scrub { from, bytes_max }) {
            StoreReply::Scrubbed(part) => part,
            StoreReply::Failed(error) => return Err(error),
            other => panic!("a scrub was answered {other:?}"),
        };
        assert!(part.bytes <= bytes_max + (64 << 10), "{} bytes in one part", part.bytes);
        assert!(part.done_per_mille >= sum.done_per_mille, "a pass goes forward");
        sum.bytes += part.bytes;
        sum.records += part.records;
        sum.damaged.extend(part.damaged);
        sum.spoiled.extend(part.spoiled);
        sum.done_per_mille = part.done_per_mille;
        match part.next {
            Some(next) => from = next,
            None => return Ok(sum),
        }
    }
}

fn scrub_finds_nothing(tested: &mut Tested, bytes_max: u64) {
    let found = scrub(tested, bytes_max).expect("readable");
    assert_eq!((found.records, found.damaged.len(), found.spoiled.len()), (COUNT, 0, 0));
    assert_eq!(found.done_per_mille, 1_000);
    let payload: u64 = (0..COUNT).map(|number| value(number).len() as u64).sum();
    assert!(found.bytes > payload, "the tables, and the records again");
}

/// Filters, indexes and trailers count too: a bad filter makes records absent. And so do long values, which lie elsewhere.
#[test]
fn a_byte_flipped_anywhere_in_a_table_is_found_by_the_scrub_or_refused_at_once() {
    let (dir, tested) = opened(|_| ());
    drop(tested);
    let mut refused = 0;
    for step in 0..24 {
        let copy = directory();
        copy_dir(dir.path(), copy.path());
        let (long, table) = (
            files(copy.path(), "store/tables/records/blobs").remove(0),
            table(copy.path()),
        );
        damage(if step % 8 == 7 { &long } else { &table }, |length| {
            step * (length - 1) / 23
        });
        let mut tested = match open_with(small(copy.path())) {
            Ok(tested) => tested,
            Err(error) => {
                assert!(error.is_damage(), "{error}");
                refused += 1;
                continue;
            }
        };
        let found = scrub(&mut tested, 1 << 20).expect("goes on");
        assert!(!found.spoiled.is_empty(), "place {step}");
        assert!(found.spoiled[0].file.contains("tables"), "{:?}", found.spoiled[0].file);
        for number in 0..COUNT {
            match tested.get(&key(number)) {
                Ok(found) => assert_eq!(found, Some(value(number)), "place {step}: key {number}"),
                Err(error) => assert_eq!(error, StoreError::Damaged),
            }
        }
        for spoiled in found.spoiled {
            assert_eq!(tested.ask(StoreOp::Discard(spoiled)), StoreReply::Done, "place {step}");
        }
    }
    assert!(refused < 12, "{refused} of 24: most are found while the node serves");
}

/// A file system that was repaired may leave files without their end, or empty. The start said "invalid argument", and
/// `--rebuild` did not help.
#[test]
fn a_table_without_its_end_is_damage() {
    let (dir, tested) = opened(|_| ());
    drop(tested);
    for length in [0, 1, 1_000] {
        let copy = directory();
        copy_dir(dir.path(), copy.path());
        let table = std::fs::File::options().write(true).open(table(copy.path()));
        table.and_then(|table| table.set_len(length)).expect("writable");
        let error = open_with(small(copy.path())).err().expect("refused");
        assert!(error.is_damage(), "{length} bytes: {error}");
    }
}

#[test]
fn a_flipped_byte_in_a_table_makes_the_records_of_a_block_unknown_and_no_page_has_a_hole() {
    let (_dir, mut tested) = opened(damage_a_block);
    let damaged = (0..COUNT).filter(|&number| tested.get(&key(number)).is_err()).count() as u64;
    assert!((1..=100).contains(&damaged), "{damaged}: a block holds a few dozen");
    let stats = tested.store.stats();
    assert_eq!((stats.damaged_records, stats.out_of_service), (damaged, false));
    let scan = scan(all_of(key(0).bucket()), StorageClass::Disk, u32::MAX, usize::MAX, false);
    assert_eq!(tested.ask(scan), StoreReply::Failed(StoreError::Damaged));
}

/// A node that had forgotten a boot would sign again what it has signed.
#[test]
fn a_flipped_byte_in_the_facts_is_damage_or_harmless() {
    let dir = directory();
    open_with(options(dir.path())).expect("opens").stop();
    flush(&options(dir.path()));
    let mut refused = 0;
    for step in 0..30 {
        let copy = directory();
        copy_dir(dir.path(), copy.path());
        let facts = files(copy.path(), "store/tables/facts/tables");
        assert_eq!(facts.len(), 1);
        damage(&facts[0], |length| step * (length - 1) / 29);
        match open_with(options(copy.path())) {
            Ok(tested) => assert_eq!((tested.boot.incarnation, tested.boot.lineage.len()), (3, 3)),
            Err(error) => {
                assert!(error.is_damage(), "{error}");
                refused += 1;
            }
        }
    }
    assert!(refused > 5, "{refused}");
}

/// An I/O error was taken for damage: the file was given up, and what was written since replaced the only copy.
#[test]
fn what_can_not_be_read_for_a_while_is_neither_damaged_nor_given_up() {
    let (dir, mut tested) = opened(|_| ());
    for bytes_max in [10_000, 1 << 20] {
        scrub_finds_nothing(&mut tested, bytes_max);
    }
    let table = table(dir.path());
    let aside = table.with_extension("aside");
    // A directory can be opened, and every read of it fails.
    std::fs::rename(&table, &aside).expect("renamed");
    std::fs::create_dir(&table).expect("made");
    let (mut from, bytes_max) = (Bytes::new(), 1 << 20);
    let error = loop {
        match tested.ask(StoreOp::Scrub { from, bytes_max }) {
            StoreReply::Scrubbed(part) => {
                assert!(part.spoiled.is_empty() && part.damaged.is_empty(), "{part:?}");
                from = part.next.expect("no pass ends that could not read everything");
            }
            StoreReply::Failed(error) => break error,
            other => panic!("a scrub was answered {other:?}"),
        }
    };
    assert_eq!(error, StoreError::Unreadable);
    for number in (0..COUNT).step_by(50) {
        match tested.get(&key(number)) {
            Ok(found) => assert_eq!(found, Some(value(number)), "read past the directory by an open handle"),
            Err(error) => assert_eq!(error, StoreError::Unreadable),
        }
    }
    std::fs::remove_dir(&table).expect("removed");
    std::fs::rename(&aside, &table).expect("renamed");
    scrub_finds_nothing(&mut tested, 1 << 20);
}

/// All records between the first and the last name of a damaged file went with it. If another home had just lost its disk, some of
/// them were the last copies of acknowledged writes.
#[test]
fn what_can_be_read_outlasts_a_file_that_is_given_up() {
    let (dir, mut tested) = opened(damage_a_block);
    let readable = (0..COUNT).filter(|&number| tested.get(&key(number)).is_ok()).count();
    let found = scrub(&mut tested, 1 << 20).expect("goes on");
    for spoiled in found.spoiled {
        assert_eq!(tested.ask(StoreOp::Discard(spoiled)), StoreReply::Done);
    }
    let mut is_there = |&number: &u64| tested.get(&key(number)).expect("sound") == Some(value(number));
    let left = (0..COUNT).filter(&mut is_there).count();
    assert_eq!(left, readable);
    assert_eq!(tested.put(&key(1), b"again"), StoreReply::Done);
    let sound = scrub(&mut tested, 1 << 20).expect("readable");
    assert_eq!((sound.damaged.len(), sound.spoiled.len()), (0, 0));
    tested.stop();
    let mut tested = open_with(small(dir.path())).expect("opens");
    assert_eq!(tested.get(&key(1)), Ok(Some(b"again".to_vec())));
}

/// Merges stop at the first damaged block. Once they took the store out of service.
#[test]
fn damage_that_a_merge_meets_is_told_of_by_the_next_scrub_and_commits_go_on() {
    let (dir, mut tested) = opened(damage_a_block);
    let table = table(dir.path());
    // So many names that each table holds most of them, until tables are merged.
    let write = |tested: &mut Tested, is_enough: &dyn Fn(&Store) -> bool| {
        let until = Instant::now() + PATIENCE;
        while !is_enough(&tested.store) {
            assert!(Instant::now() < until, "{:?}", tested.store.stats());
            tested.fill(StorageClass::Disk, 0..2 * COUNT, value);
        }
    };
    write(&mut tested, &|store| store.stats().flushes >= 8);
    let mut health = std::iter::from_fn(|| tested.health.recv_timeout(PATIENCE).ok());
    assert!(health.any(|health| health.is_damaged), "the core is told");
    let (from, bytes_max) = (Bytes::from_static(&[2]), 1);
    let StoreReply::Scrubbed(mut part) = tested.ask(StoreOp::Scrub { from, bytes_max }) else {
        panic!("no part of a scrub")
    };
    let spoiled = part.spoiled.remove(0);
    assert_eq!(Path::new(&spoiled.file), table);
    assert_eq!(tested.ask(StoreOp::Discard(spoiled)), StoreReply::Done);
    let merges = tested.store.stats().merges;
    write(&mut tested, &|store| store.stats().merges > merges);
    assert!(!table.exists(), "it stays on the disk");
}

/// The start read from the head of a partition when it was cleared. With a damaged head and no other copy, all that FLUSHDB had deleted
/// was back.
#[test]
fn a_clear_outlasts_damage_to_the_head_of_its_partition() {
    let dir = directory();
    let mut tested = open_with(small(dir.path())).expect("opens");
    let head = RecordKey::new(key(0).bucket(), 0, b"", b"");
    let record = Some(Record::partition_head(Hlc(7)).into());
    tested.write(vec![write(&head, record, StorageClass::Disk)], Durability::Synced);
    tested.stop();
    flush(&small(dir.path()));
    damage(&table(dir.path()), |_| 40);
    let mut tested = open_with(small(dir.path())).expect("opens");
    assert_eq!(tested.get(&head), Err(StoreError::Damaged));
    assert_eq!(tested.boot.cleared, [(head, Hlc(7))]);
}
