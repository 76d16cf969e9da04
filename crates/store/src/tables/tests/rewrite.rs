//! Tests of rewriting a table without its damaged blocks.

use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use lsm_tree::compaction::PullDown;
use tempfile::TempDir;
use torc_core::model::storage::Corruption;
use twox_hash::XxHash3_64;

use crate::base::lock::lock;
use crate::base::testing::directory;
use crate::disk::page_cache::Wait;
use crate::tables::trees::Tables;
use crate::tables::verify::FileVerifier;
use crate::tables::writes::merge;

const NAMES: u32 = 6_000;

fn name(number: u32) -> Bytes {
    Bytes::copy_from_slice(&number.to_be_bytes())
}

/// An incompressible value. Every hundredth is long enough to be separated.
fn value(number: u32, round: u64) -> Bytes {
    let words = 0..if number.is_multiple_of(100) { 600 } else { 12 };
    let words = words.map(|word| XxHash3_64::oneshot_with_seed(word << 8 | round, &name(number)));
    Bytes::from_iter(words.flat_map(u64::to_le_bytes))
}

fn open(dir: &TempDir) -> Tables {
    Tables::open(dir.path(), 1 << 20).expect("opened")
}

/// Two tables with the same names, and the path of the newer one.
fn written() -> (TempDir, Tables, PathBuf) {
    let dir = directory();
    let tables = open(&dir);
    for round in 0..2 {
        let items = (0..NAMES).map(|number| Ok((name(number), Some(value(number, round)))));
        tables.flush(items).expect("flushed");
    }
    let newer = tables.files()[&1].path.clone();
    (dir, tables, newer)
}

fn damage(file: &Path, offset: u64) {
    let file = std::fs::File::options().write(true).open(file).expect("there");
    file.write_all_at(b"damage", offset).expect("writable");
}

fn found(tables: &Tables) -> Vec<Corruption> {
    FileVerifier::default().first_corruption(tables, || false)
}

/// How many names are gone. They must all be among those of `corrupt`, and none may show its older value.
fn lost(tables: &Tables, corrupt: &Corruption) -> usize {
    let is_lost = |number: &u32| {
        let Some(stored) = tables.get(&name(*number), Wait::Always).expect("readable") else {
            assert!((&corrupt.first..=&corrupt.last).contains(&&name(*number)), "{number}");
            return true;
        };
        assert!(stored == value(*number, 1), "{number} is old");
        false
    };
    (0..NAMES).filter(is_lost).count()
}

fn span(corrupt: &Corruption) -> u32 {
    let number = |name: &[u8]| u32::from_be_bytes(name.try_into().expect("a name"));
    number(&corrupt.last) - number(&corrupt.first)
}

#[test]
fn of_a_table_that_spans_all_names_only_those_of_the_damaged_block_are_given_up() {
    for (part, span_max) in [("data", 50), ("index", NAMES * 2 / 3), ("filter", 0)] {
        let (dir, tables, file) = written();
        let regions = tables.table_at(&file).expect("there").regions;
        let offset = match part {
            "data" => 300_000,
            "index" => *regions.index.expect("in pieces").offset() + 50,
            _ => *regions.filter.expect("there").offset() + 50,
        };
        damage(&file, offset);
        let [corrupt] = &found(&tables)[..] else {
            panic!("one file")
        };
        assert!(span(corrupt) <= span_max, "{part}: {corrupt:?}");
        tables.discard(corrupt).expect("given up");
        let gone = lost(&tables, corrupt);
        assert_eq!((gone > 0, file.exists()), (part != "filter", false), "{part}");
        drop(tables);
        let tables = open(&dir);
        // The second merge moves values, for which the copy must list their files.
        for _ in 0..2 {
            assert_eq!((found(&tables), lost(&tables, corrupt)), (vec![], gone), "{part}");
            assert!(merge(&tables.records, PullDown(0, 6)).expect("merged"));
        }
        assert_eq!(lost(&tables, corrupt), gone, "{part}");
    }
}

#[test]
fn damage_that_has_spread_since_it_was_reported_is_reported_again_before_anything_of_it_goes() {
    let (_dir, tables, file) = written();
    damage(&file, 300_000);
    let narrow = found(&tables).remove(0);
    damage(&file, 100_000);
    tables.discard(&narrow).expect_err("more would be lost");
    let unknown = (0..NAMES).filter(|number| tables.get(&name(*number), Wait::Always).is_err());
    assert!(unknown.count() > 0);
    let whole = lock(&tables.corrupt).remove(0);
    assert_eq!(span(&whole), NAMES - 1);
    tables.discard(&whole).expect("given up");
    assert!(found(&tables).is_empty() && lost(&tables, &whole) < 100);
}

#[test]
fn if_another_table_can_not_be_opened_the_old_manifest_stays_and_flushes_go_on() {
    let (dir, tables, file) = written();
    damage(&file, 300_000);
    let narrow = found(&tables).remove(0);
    let older = std::fs::File::options().write(true).open(&tables.files()[&0].path);
    let older = older.expect("there");
    older.set_len(older.metadata().expect("there").len() - 20).expect("cut");
    tables.discard(&narrow).expect_err("the tree does not open");
    let whole = lock(&tables.corrupt).remove(0);
    tables.discard(&whole).expect("given up");
    drop(tables);
    assert!(lost(&open(&dir), &whole) < 50);
}
