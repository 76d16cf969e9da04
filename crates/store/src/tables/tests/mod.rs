//! Tests of the tables, each in its own directory: damage, system faults and disk space.

mod blobs;
pub(crate) mod cleaning;
mod conversion;
mod errors;
mod footers;
mod kept;
mod links;
pub(crate) mod long_values;
mod lookup;
mod missing;
mod rewrite;
mod scale;
mod shortage;
mod trash;
mod value_repair;

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Write};
use std::iter::once;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use bytes::Bytes;
use itertools::Itertools;
use lsm_tree::compaction::{MoveDown, PullDown};
use lsm_tree::{AbstractTree, InternalValue, ValueType};
use tempfile::TempDir;
use torc_core::model::storage::{Corruption, StoreError};

use crate::base::lock::lock;
use crate::base::testing::directory;
use crate::disk::errors::is_media_error;
use crate::disk::page_cache::Wait;
use crate::disk::read_errors::PERSISTENT_AFTER;
use crate::tables::held_files::HeldFiles;
use crate::tables::trees::Tables;
use crate::tables::verify::FileVerifier;
use crate::tables::writes::{Item, merge};

const CACHE_BYTES: u64 = 1 << 20;

/// Tables with a flush of each text. The path is relative, as a node's is by default: with such a path, tables must not
/// count as unfinished and fill the disk.
fn new(texts: &[&str]) -> (TempDir, Tables) {
    new_as(false, texts)
}

/// As [`new`], but long values go into blob files, as in format 8.
pub(crate) fn with_blob_files(texts: &[&str]) -> (TempDir, Tables) {
    new_as(true, texts)
}

fn new_as(writes_blob_files: bool, texts: &[&str]) -> (TempDir, Tables) {
    let dir = directory();
    let up = "../".repeat(std::env::current_dir().expect("there").iter().count());
    let path = PathBuf::from(format!("{up}{}", dir.path().display()));
    let tables = Tables::open_as(&path, CACHE_BYTES, writes_blob_files).expect("opened");
    texts.iter().for_each(|text| flush(&tables, text));
    (dir, tables)
}

/// Flushes `text`, a list of items: a name with its value, or a name alone, which is removed.
pub(crate) fn flush(tables: &Tables, text: &str) {
    let owned = |text: &str| Bytes::copy_from_slice(text.as_bytes());
    let items = text.split(", ").map(|item| match item.split_once(' ') {
        Some((name, stored)) => Ok((owned(name), Some(owned(stored)))),
        None => Ok((owned(item), None)),
    });
    tables.flush(items).expect("flushed");
}

/// A scan of all records.
fn records(tables: &Tables) -> impl Iterator<Item = Result<(Bytes, Bytes), StoreError>> + use<> {
    let entries = tables.entries(b"");
    entries.filter_map_ok(|(name, stored)| Some((Bytes::copy_from_slice(&name), Bytes::copy_from_slice(&stored?))))
}

/// All records, in the form that `flush` takes. A damaged one has the value `?`.
fn all(tables: &Tables) -> String {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).replace('\0', "?");
    let items = records(tables).map(|item| item.expect("readable"));
    let items = items.map(|(name, stored)| format!("{} {}", text(&name), text(&stored)));
    items.collect::<Vec<_>>().join(", ")
}

/// Zeroes the beginning of a table's first block.
pub(crate) fn damage(table: &Path) {
    let table = File::options().write(true).open(table);
    table.and_then(|mut table| table.write_all(&[0; 40])).expect("writable");
}

fn found(tables: &Tables) -> Vec<Corruption> {
    FileVerifier::default().first_corruption(tables, || false)
}

/// Orders the discard of all ranges that were reported for one file, as the node does.
fn discard(tables: &Tables, reported: &[Corruption]) -> Result<(), StoreError> {
    let last = reported.iter().map(|range| range.last.clone()).max().expect("a range");
    tables.discard(
        &Corruption {
            last,
            ..reported[0].clone()
        },
        &|_| false,
    )
}

/// Takes all steps of rewrites that are due within a minute, and says how many.
fn mend(tables: &Tables) -> usize {
    let later = Instant::now() + Duration::from_secs(60);
    (0..).take_while(|_| tables.mend(later, &|_| false)).count()
}

/// Closes the files that are held open, so that none can be put back.
fn hold_no_files(tables: &Tables) {
    *lock(&tables.records.held) = HeldFiles::bounded(&tables.records.read(), 0);
}

/// Finds and repairs all damage.
fn repair(tables: &Tables) {
    while let reported @ [_, ..] = &found(tables)[..] {
        discard(tables, reported).expect("given up");
    }
    mend(tables);
}

/// JSON documents of about `length` bytes. Each round writes another sixth of a thousand names.
fn documents(round: u32, length: usize) -> impl Iterator<Item = Item> {
    let noise = |number: u32| (number ^ number >> 15).wrapping_mul(0x9e37_79b9);
    let is_written = move |number: &u32| noise(noise(number + (round << 10))) % 6 == 0;
    (0..1_000).filter(is_written).map(move |number| {
        let mut text = format!("{{\"id\":{number},\"round\":{round},\"lines\":[");
        while text.len() <= length {
            let noise = noise(number ^ round << 16 ^ (text.len() as u32) << 19);
            let article = noise >> 16;
            let amount = noise % 9;
            let price = noise % 1_000;
            text += &format!(r#"{{"article":"{article:04x}","amount":{amount},"price":{price}.99}},"#);
        }
        Ok((Bytes::from(number.to_be_bytes().to_vec()), Some(Bytes::from(text))))
    })
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn what_is_written_again_and_again_takes_little_space_on_the_disk_and_what_it_replaced_leaves_it() {
    // Long values are separated and compressed one by one. Their space is freed once a quarter of their file is
    // garbage.
    for (length, percent_max) in [(1_000, 60), (5_000, 90)] {
        let (_dir, tables) = with_blob_files(&[]);
        for round in 0..40 {
            tables.flush(documents(round, length)).expect("flushed");
            while tables.merge().expect("merged") {}
            assert_eq!(tables.unfinished_bytes(), 0, "replaced files are left");
            let files = tables.files().into_values().flat_map(|file| file.path.metadata());
            let told = tables.disk_bytes();
            let real = files.map(|file| file.len()).sum::<u64>();
            assert!(real < told + told / 20 + (16 << 10), "{real} bytes, {told} known of");
            let percent = real * 100 / (1_000 * length as u64);
            assert!(percent <= percent_max, "{length} bytes, round {round}: {percent} %");
        }
        let written = (0..40).flat_map(|round| documents(round, length));
        let written: BTreeMap<_, _> = written.map(|item| item.expect("one")).collect();
        let found = records(&tables).map(|item| item.expect("readable"));
        assert!(found.map(|(name, stored)| (name, Some(stored))).eq(written));
    }
}

/// If deleted large values counted towards what a merge would write, a half-full node would refuse all writes for good.
#[test]
fn garbage_never_raises_the_reserve_and_merges_move_values_only_into_spare_space() {
    let (_dir, tables) = with_blob_files(&[]);
    (0..8).for_each(|round| tables.flush(documents(round, 5_000)).expect("flushed"));
    let reserve = tables.merge_bytes_max();
    assert!(tables.merge().expect("merged"));
    assert!(tables.merge_bytes_max() <= reserve);
    let before = tables.disk_bytes();
    for (space, are_moved) in [(reserve, false), (1 << 30, true)] {
        tables.fit_into(space);
        assert!(merge(&tables.records, PullDown(0, 6)).expect("merged"));
        assert_eq!(tables.disk_bytes() < before * 9 / 10, are_moved);
    }
}

#[test]
fn all_tables_are_merged_into_one_level_only_if_the_rest_fits_and_not_again_and_again() {
    let (_dir, tables) = new(&[]);
    (0..2).for_each(|_| tables.flush(documents(0, 1_000)).expect("flushed"));
    let names = documents(0, 1_000).count();
    let space = tables.disk_bytes() / 4;
    for (removed, left) in [(0, 2 * names), (names - 1, 1)] {
        let removals = documents(0, 1_000).take(removed).map(|item| Ok((item?.0, None)));
        tables.flush(removals).expect("flushed");
        assert_eq!([(); 2].map(|()| tables.reclaim(space).expect("merged")), [true, false]);
        assert_eq!(tables.records.read().tree.approximate_len(), left);
    }
}

/// The whole index of an unmerged table would take half as much memory as all its names.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn of_long_names_only_a_small_part_stays_in_memory() {
    let (_dir, tables) = new(&[]);
    let name = |number: u32| Bytes::from([&number.to_be_bytes()[..], &[7; 2_044]].concat());
    for round in 0..20 {
        let items = (0..2_000).map(|number| Ok((name(number * 20 + round), Some("1".into()))));
        tables.flush(items).expect("flushed");
        tables.fit_indexes();
    }
    let pinned = tables.pinned_bytes();
    assert!(pinned < 6 << 20, "{pinned} bytes for 80 MB of names");
    for number in (0..40_000).step_by(97) {
        assert_eq!(tables.get(&name(number), Wait::Always), Ok(Some("1".into())));
    }
}

/// Removed names slow reads and scans down until merges drop them.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn what_was_written_and_removed_a_hundred_times_leaves_little() {
    for come_back in [true, false] {
        let (_dir, tables) = new(&[]);
        for round in 0..100_u8 {
            let is_there = round % 2 == 0;
            let age = if come_back { 0 } else { round / 2 };
            let items = documents(1, 100).map(|item| {
                let (name, stored) = item?;
                let stored = if is_there { stored } else { None };
                Ok((Bytes::from([&[age], &name[..]].concat()), stored))
            });
            tables.flush(items).expect("flushed");
            while tables.merge().expect("merged") {}
            let names = documents(1, 100).count();
            let left = tables.records.read().tree.approximate_len();
            assert!(left <= 4 * names, "round {round}: {left}");
        }
    }
}

/// If reopening the tree resumed merges, a stop that came just before would wait for a merge of all tables.
#[test]
fn a_stop_is_not_forgotten_when_the_tree_is_opened_anew() {
    let (_dir, tables) = new(&["a 1"]);
    tables.stop();
    tables.records.move_values_in(2.0);
    assert!(!merge(&tables.records, PullDown(0, 6)).expect("stopped"));
}

/// The tree is reopened when space gets short. That must not delete a replaced table which a scan has yet to read.
#[test]
fn a_scan_keeps_its_files_when_the_tree_is_opened_anew() {
    let (_dir, tables) = new(&["a 1"]);
    let scan = records(&tables);
    assert!(merge(&tables.records, PullDown(0, 6)).expect("merged"));
    std::thread::scope(|scope| {
        scope.spawn(|| {
            tables.records.move_values_in(2.0);
            flush(&tables, "a 2");
        });
        std::thread::sleep(Duration::from_millis(200));
        assert_eq!(Vec::from_iter(scan), [Ok(("a".into(), "1".into()))]);
    });
}

/// A crash after dropping a table, and before removing the older records below it, would bring those back.
#[test]
fn nothing_is_given_up_before_what_it_covers_is_removed() {
    let (dir, tables) = new(&["a 1, b 1, c 1, d 1", "b, c 2"]);
    damage(&tables.files()[&1].path);
    // A directory has the name of the next table.
    let obstacle = dir.path().join("records/tables/2");
    std::fs::create_dir(&obstacle).expect("made");
    let reported = found(&tables);
    tables.add_corruption(reported.clone());
    discard(&tables, &reported).expect_err("no table can be written");
    assert!(!tables.is_damaged.load(Relaxed), "there are no merges any more");
    drop(tables);
    std::fs::remove_dir(obstacle).expect("removed");
    let tables = Tables::open(dir.path(), CACHE_BYTES).expect("opened");
    assert_eq!(tables.get(b"b", Wait::Always), Err(StoreError::Damaged));
    repair(&tables);
    flush(&tables, "b 3");
    assert_eq!(all(&tables), "a 1, b 3, c ?, d 1");
}

/// A second damaged table must not keep an old record from being removed, or it comes back when both tables are gone.
#[test]
fn nothing_older_is_uncovered_by_two_damaged_tables_either() {
    let (_dir, tables) = new(&["a 1, b 1, c 1, z 1", "c 2, y 1", "b, d 1"]);
    damage(&tables.files()[&1].path);
    damage(&tables.files()[&2].path);
    repair(&tables);
    assert_eq!(all(&tables), "a 1, b ?, c ?, z 1");
}

/// If the manifest still counted a discarded file's garbage, a new file with its number would seem dead and be deleted.
#[test]
fn a_new_file_of_values_does_not_inherit_the_garbage_of_an_old_one() {
    let (dir, tables) = with_blob_files(&[]);
    let long = format!("a {}", "long".repeat(2_000));
    flush(&tables, &long);
    damage(&dir.path().join("records/blobs/0"));
    flush(&tables, "a");
    assert!(merge(&tables.records, PullDown(0, 6)).expect("merged"));
    repair(&tables);
    assert!(!dir.path().join("records/blobs/0").exists());
    drop(tables);
    let tables = Tables::open_as(dir.path(), CACHE_BYTES, true).expect("sound");
    flush(&tables, &long);
    assert!(merge(&tables.records, PullDown(0, 6)).expect("merged"));
    assert_eq!(all(&tables), long);
}

/// If such a record were merely unreadable, nothing would repair it, no scrub would get past it, and no merge would
/// succeed.
#[test]
fn a_record_whose_file_of_values_is_not_in_the_manifest_is_damaged_and_its_table_is_rewritten() {
    let (_dir, tables) = with_blob_files(&[]);
    let items = [("a", 9_000), ("b", 1)];
    let items = items.map(|(name, bytes)| InternalValue::from_components(name, "1".repeat(bytes), 0, ValueType::Value));
    let without_values = tables.records.write(|tree| {
        let (written, _) = tree.flush_to_tables(items.into_iter().map(Ok))?.expect("some");
        tree.register_tables(&written, None, None, &[], 0)
    });
    without_values.expect("written");
    assert_eq!(tables.get(b"a", Wait::Always), Err(StoreError::Damaged));
    repair(&tables);
    assert!(merge(&tables.records, PullDown(0, 6)).expect("merged"));
    assert_eq!(all(&tables), "a ?, b 1");
}

/// While a damaged table is discarded, a merge must not carry the older names beside it into a table that stays.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn no_merge_saves_what_is_to_be_given_up() {
    let (_dir, tables) = new(&[]);
    let many: Vec<_> = (0..50_000).map(|number| format!("m{number:05} 1")).collect();
    for (text, level) in [(format!("a 1, {}, z 1", many.join(", ")), 6), ("c 1".to_owned(), 5)] {
        flush(&tables, &text);
        assert!(merge(&tables.records, MoveDown(0, level)).expect("moved"));
    }
    flush(&tables, "b 2, c, y 2");
    damage(&tables.files()[&2].path);
    let reported = found(&tables);
    std::thread::scope(|scope| {
        let given_up = scope.spawn(|| discard(&tables, &reported));
        while !given_up.is_finished() && !merge(&tables.records, PullDown(5, 6)).expect("merged") {}
        given_up.join().expect("no panic").expect("given up");
    });
    assert!(all(&tables).starts_with("a 1, c ?, m00000 "));
    assert_eq!(records(&tables).count(), 50_003);
}

/// A merge that ends together with a flush must not publish the tables as they were before it, which would lose what
/// was flushed.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn whoever_changes_tables_at_the_same_time_hides_nothing() {
    let (_dir, tables) = new(&[]);
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        for _ in 0..8 {
            let rounds = (0..).take_while(|_| !is_over.load(Relaxed));
            scope.spawn(|| rounds.for_each(|_| tables.records.write(|_| Ok(())).expect("written")));
        }
        let hidden = (0..200).find(|round| {
            flush(&tables, &format!("a {round}"));
            tables.get(b"a", Wait::Always) != Ok(Some(round.to_string().into()))
        });
        is_over.store(true, Relaxed);
        assert_eq!(hidden, None);
    });
}

/// A manifest counts the runs of a level in one byte. The 256th would make that 0, and no start would accept it. Facts
/// would get there under a steady load if they were merged only when no records are due.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn no_manifest_has_more_runs_than_it_can_count_and_facts_are_merged_while_records_are() {
    let (dir, tables) = new(&[]);
    let items = [&b"\xff\xff\xff\xffi"[..], b"record"].map(|name| (Bytes::from(name), Some(Bytes::from("1"))));
    let flush = |tables: &Tables| items.clone().map(|item| tables.flush(once(Ok(item))).is_ok());
    assert!((0..256).any(|_| flush(&tables) == [false; 2]));
    drop(tables);
    let tables = Tables::open(dir.path(), CACHE_BYTES).expect("sound");
    assert!(tables.merge().expect("merged"));
    assert_eq!(flush(&tables), [true; 2], "there is space again");
}

/// A table's index goes bad while the node runs. After the next failure of any kind, flushing and discarding the table
/// must still work, or every commit would soon wait for ever.
#[test]
fn a_table_that_can_not_be_opened_again_holds_up_no_flush() {
    let (dir, tables) = new(&["a 1, b 1"]);
    let table = &tables.files()[&0].path;
    let whole = std::fs::read(table).expect("readable");
    std::fs::write(table, &whole[..whole.len() - 100]).expect("writable");
    let failure = once(Err(io::Error::other("any")));
    tables.flush(failure).expect_err("as asked for");
    flush(&tables, "c 1");
    repair(&tables);
    assert_eq!(all(&tables), "a 1, b 1, c 1");
    drop(tables);
    Tables::open(dir.path(), CACHE_BYTES).expect("sound");
}

/// A flush and a merge fail in turn for lack of a file descriptor: the first when the new manifest is in force, the
/// second when it has begun to write another over it. A start must still accept the tables.
#[test]
fn when_a_manifest_is_half_written_over_the_one_before_it_counts() {
    for must_restart in [false, true] {
        let (dir, mut tables) = new(&["a 1"]);
        let records = dir.path().join("records");
        let both_fail = std::iter::once_with(|| {
            let mut current = std::fs::read(records.join("current"))?;
            current[0] += 1;
            std::fs::write(records.join(format!("v{}", current[0])), "half")?;
            std::fs::write(records.join("new"), current)?;
            std::fs::rename(records.join("new"), records.join("current"))?;
            Err(io::Error::other("no file handle"))
        });
        let first = once(Ok(("lost".into(), None)));
        tables.flush(first.chain(both_fail)).expect_err("as asked for");
        for name in ["b", "c"] {
            if must_restart {
                drop(tables);
                tables = Tables::open(dir.path(), CACHE_BYTES).expect("sound");
            }
            flush(&tables, &format!("{name} 1"));
        }
        assert_eq!(all(&tables), "a 1, b 1, c 1");
    }
}

/// Whatever byte of the list of tables is wrong, it is noticed, and no file is removed that it fails to name.
#[test]
fn a_flipped_byte_anywhere_in_a_manifest_is_damage_or_harmless() {
    let (dir, tables) = with_blob_files(&[]);
    for stored in ["1", "2", "3"] {
        flush(&tables, &format!("a {stored}, b {}", stored.repeat(9_000)));
    }
    let expected = all(&tables);
    drop(tables);
    let records = dir.path().join("records");
    let entries = std::fs::read_dir(&records).expect("readable").flatten();
    let manifests = Vec::from_iter(entries.map(|entry| entry.path()).filter(|path| path.is_file()));
    assert_eq!(manifests.len(), 2, "{manifests:?}");
    let mut harmless = 0;
    for manifest in manifests {
        let intact = std::fs::read(&manifest).expect("readable");
        for at in 0..intact.len() {
            let mut damaged = intact.clone();
            damaged[at] ^= 1 << (at % 8);
            std::fs::write(&manifest, damaged).expect("writable");
            match Tables::open(dir.path(), CACHE_BYTES) {
                Ok(tables) => {
                    assert_eq!(all(&tables), expected, "byte {at} of {manifest:?}");
                    harmless += 1;
                }
                Err(error) => assert!(error.is_damage(), "{error}"),
            }
        }
        std::fs::write(&manifest, intact).expect("writable");
    }
    assert!(harmless < 2, "{harmless}");
    assert_eq!(all(&Tables::open(dir.path(), CACHE_BYTES).expect("sound")), expected);
}

/// The whole file fails, as a small one does on ZFS: its records, its index, and its list of files of values.
#[test]
#[ignore = "needs Linux: cargo xtask ci slow-tests"]
fn a_file_whose_io_errors_last_is_damaged_and_given_up_whoever_meets_them() {
    for (folder, who) in itertools::iproduct!(["tables", "blobs"], ["read", "scan", "scrub", "merge"]) {
        let long = "1".repeat(5_000);
        let (dir, tables) = with_blob_files(&["a 1, z 1", &format!("b {long}, c 1"), "y 1"]);
        drop(tables);
        let tables = Tables::open(dir.path(), CACHE_BYTES).expect("opened");
        hold_no_files(&tables);
        let number = usize::from(folder == "tables");
        let mut files = tables.files().into_values().map(|file| file.path);
        let is_in = |path: &PathBuf| path.parent().is_some_and(|parent| parent.ends_with(folder));
        let file = files.by_ref().filter(is_in).nth(number).expect("there");
        let handles = tables.records.read().tree.tree_config().descriptor_table.clone();
        let id = (tables.records.read().tree.id(), 1).into();
        handles.expect("configured").remove_for_table(&id);
        // No process has memory at low addresses, so reads of this file fail with EIO.
        std::fs::remove_file(&file).expect("removed");
        std::os::unix::fs::symlink("/proc/self/mem", &file).expect("linked");
        let corrupt = || FileVerifier::default().first_corruption(&tables, || false);
        match who {
            "read" => assert_eq!(tables.get(b"b", Wait::Always), Err(StoreError::Unreadable)),
            "scan" => assert!(records(&tables).contains(&Err(StoreError::Unreadable))),
            "merge" if folder == "tables" => {
                let error = merge(&tables.records, PullDown(0, 6)).expect_err("unreadable");
                assert!(is_media_error(&error) && corrupt().is_empty(), "{error}");
            }
            _ => assert_eq!(corrupt(), []),
        }
        let control = tables.records.control_file();
        let now = Instant::now();
        let probes = [0, 1, 2].map(|times| tables.read_errors.probe(&control, now + times * PERSISTENT_AFTER));
        assert_eq!(probes, [vec![], vec![], vec![file]], "{who} in {folder}");
        assert_eq!(tables.get(b"b", Wait::Always), Err(StoreError::Damaged));
        if folder == "blobs" {
            assert_eq!(all(&tables), "a 1, b ?, c 1, y 1, z 1");
            flush(&tables, "b");
        }
        repair(&tables);
        let left = if folder == "tables" {
            "a 1, y 1, z 1"
        } else {
            "a 1, c 1, y 1, z 1"
        };
        assert_eq!((&all(&tables)[..], tables.probe()), (left, vec![]), "{who} in {folder}");
        assert_eq!(tables.records.read().tree.blob_file_count(), 0, "{who} in {folder}");
    }
}
