//! Tests of tables whose lists of blob files are corrupt.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use lsm_tree::AbstractTree;
use lsm_tree::compaction::{Leveled, PullDown};
use tempfile::TempDir;

use super::{CACHE_BYTES, all, damage, flush, mend, repair, with_blob_files};
use crate::disk::page_cache::Wait;
use crate::tables::lookup::NEWEST;
use crate::tables::trees::Tables;
use crate::tables::writes::{merge, merge_by};

/// Where the numbers of a list's first entry begin.
const FILE_AT: u64 = 4;
const COUNT_AT: u64 = 12;
const BYTES_AT: u64 = 20;

/// A value that is separated.
fn long() -> String {
    "1".repeat(4_096)
}

/// Two tables that point into blob file 0: one has the names `a` to `e`, and the other has `z`.
fn two_tables() -> (TempDir, Tables) {
    let long = long();
    let short = "2".repeat(3_000);
    let (dir, tables) = with_blob_files(&[&format!("a {long}, b {long}, c {long}, d {short}, e {short}, z {long}")]);
    merge_by(&tables.records, |tree| tree.major_compact(1, NEWEST)).expect("merged");
    assert_eq!(tables.records.read().tables().count(), 2);
    (dir, tables)
}

/// Flushes `text`, and merges it with only the tables that it overlaps.
fn merge_in(tables: &Tables, text: &str) -> io::Result<bool> {
    flush(tables, text);
    merge(&tables.records, Leveled::default().with_l0_threshold(1))
}

/// Flips bits in the list of the table that ends with `name`.
fn flip(tables: &Tables, name: &str, at: u64, bits: u8) -> io::Result<()> {
    let current = tables.records.read();
    let table = current
        .tables()
        .find(|table| table.metadata.key_range.max()[..] == *name.as_bytes());
    let table = table.expect("there");
    let offset = *table.regions.linked_blob_files.expect("listed").offset() + at;
    let file = File::options().read(true).write(true).open(&*table.path)?;
    let mut byte = [0];
    file.read_exact_at(&mut byte, offset)?;
    file.write_all_at(&[byte[0] ^ bits], offset)
}

fn restarted(dir: &TempDir, tables: Tables) -> Tables {
    drop(tables);
    Tables::open(dir.path(), CACHE_BYTES).expect("opened")
}

fn assert_has_z(tables: &Tables, case: &str) {
    let is_kept = tables
        .get(b"z", Wait::Always)
        .map(|stored| stored == Some(long().into()));
    assert_eq!(is_kept, Ok(true), "{case}");
}

#[test]
fn no_merge_deletes_a_blob_file_that_a_corrupt_list_omits() -> io::Result<()> {
    // The second merge keeps no record, so `lsm-tree` shows none to its filter.
    let cases = itertools::iproduct!([false, true], ["d 3", "c, d, e"], [FILE_AT, COUNT_AT]);
    for (is_stopped, text, at) in cases {
        let case = format!("stopped: {is_stopped}, {text}, byte {at}");
        let (dir, mut tables) = two_tables();
        assert!(merge_in(&tables, "a, b")?);
        flip(&tables, "z", at, 2)?;
        if is_stopped {
            tables = restarted(&dir, tables);
        }
        let merged = merge_in(&tables, text);
        assert_has_z(&tables, &case);
        assert!(merged.is_err(), "{case}");
        assert_eq!((mend(&tables), tables.read_errors.bad_files.unrepaired()), (1, 0));
        assert!(merge_by(&tables.records, |tree| tree.major_compact(1, NEWEST))?);
        assert!(
            !tables.records.dir.join("blobs/0").exists(),
            "{case}: values move again"
        );
        assert_has_z(&restarted(&dir, tables), &case);
    }
    Ok(())
}

#[test]
fn the_repair_of_a_blob_file_saves_the_values_that_a_corrupt_list_omits() -> io::Result<()> {
    let (dir, tables) = two_tables();
    flip(&tables, "z", FILE_AT, 2)?;
    let tables = restarted(&dir, tables);
    let file = tables.records.dir.join("blobs/0");
    damage(&file);
    assert!(tables.get(b"a", Wait::Always).is_err());
    mend(&tables);
    assert!(!file.exists());
    assert_has_z(&tables, "repaired");
    Ok(())
}

/// With the flipped bits, the three values of the lost table seem as long as all four of their file.
#[test]
fn the_list_of_a_lost_table_frees_no_value_of_another() -> io::Result<()> {
    let (dir, tables) = two_tables();
    flip(&tables, "e", BYTES_AT + 1, 0x30 ^ 0x40)?;
    let lost = tables.files().into_values().next().expect("a table");
    damage(&lost.path);
    let tables = restarted(&dir, tables);
    repair(&tables);
    assert_has_z(&tables, "discarded");
    assert!(merge_in(&tables, "z 1")?);
    assert_eq!(all(&tables), "z 1");
    Ok(())
}

/// Otherwise every merge would read the entries of all new tables, and the first after a start those of all.
#[test]
fn intact_lists_balance_while_values_are_overwritten_removed_and_moved() -> io::Result<()> {
    let (_dir, tables) = with_blob_files(&[]);
    let tree = &tables.records;
    let long = long();
    let short = "2".repeat(3_000);
    for round in 0..8 {
        flush(
            &tables,
            &format!("a {long}, b{round} {long}, c {short}, d {short}, e{round} {long}"),
        );
        flush(&tables, &format!("b{}", round / 2));
        match round % 2 {
            0 => merge(tree, PullDown(0, 6))?,
            _ => merge_by(tree, |tree| tree.major_compact(1, NEWEST))?,
        };
        assert!(tree.links.is_balanced(&tree.links.inventory()?), "round {round}");
    }
    Ok(())
}
