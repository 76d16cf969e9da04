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
use crate::tables::tests::{discard, found, mend, repair};
use crate::tables::trees::Tables;
use crate::tables::verify::REPORTED_RANGES_MAX;
use crate::tables::writes::merge;
use crate::wal::format::NO_RECORD;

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

/// How many records are damaged. They must all be among those `reported`, and none may show its older value.
fn lost(tables: &Tables, reported: &[Corruption]) -> usize {
    let is_lost = |number: &u32| {
        let stored = tables
            .get(&name(*number), Wait::Always)
            .expect("readable")
            .expect("not absent");
        if stored == NO_RECORD {
            let has_it = |corrupt: &Corruption| (&corrupt.first..=&corrupt.last).contains(&&name(*number));
            assert!(reported.iter().any(has_it), "{number}");
            return true;
        }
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
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn of_a_table_that_spans_all_names_only_those_of_the_damaged_block_are_given_up() {
    for part in ["data", "header", "index", "top", "filter", "metadata"] {
        let (dir, tables, file) = written();
        let regions = tables.table_at(&file).expect("there").regions;
        let offset = match part {
            "data" => 300_000,
            "header" => 10,
            "index" => *regions.index.expect("in pieces").offset() + 50,
            "top" => *regions.tli.offset() + 35,
            "filter" => *regions.filter.expect("there").offset() + 50,
            _ => *regions.metadata.offset() + 50,
        };
        damage(&file, offset);
        let reported = found(&tables);
        assert!(reported.iter().map(span).sum::<u32>() <= 50, "{part}: {reported:?}");
        assert_eq!(tables.read_errors.bad_files.unrepaired(), 1, "{part}");
        repair(&tables);
        let gone = lost(&tables, &reported);
        assert_eq!(
            (gone > 0, file.exists()),
            (["data", "header"].contains(&part), false),
            "{part}"
        );
        drop(tables);
        let tables = open(&dir);
        // The second merge moves values, for which the copy must list their files.
        for _ in 0..2 {
            assert_eq!((found(&tables), lost(&tables, &reported)), (vec![], gone), "{part}");
            assert!(merge(&tables.records, PullDown(0, 6)).expect("merged"));
        }
        assert_eq!((lost(&tables, &reported), mend(&tables)), (gone, 0), "{part}");
    }
}

#[test]
fn damage_that_has_spread_since_it_was_reported_is_reported_again_before_anything_of_it_goes() {
    let (_dir, tables, file) = written();
    damage(&file, 100_000);
    damage(&file, 500_000);
    let first_report = found(&tables);
    damage(&file, 300_000);
    discard(&tables, &first_report).expect_err("more would be lost");
    assert!(file.exists());
    let reported = lock(&tables.corrupt).clone();
    assert_eq!(reported.len(), 3);
    discard(&tables, &reported).expect("given up");
    assert!(found(&tables).is_empty() && lost(&tables, &reported) < 150);
}

#[test]
fn the_intact_blocks_between_more_damaged_ones_than_are_reported_singly_stay() {
    let (_dir, tables, file) = written();
    let blocks = REPORTED_RANGES_MAX + 3;
    (0..blocks as u64).for_each(|at| damage(&file, 1_000 + at * 9_000));
    let reported = found(&tables);
    assert_eq!(reported.len(), blocks.div_ceil(2));
    discard(&tables, &reported).expect("given up");
    assert!(lost(&tables, &reported) <= 43 * blocks);
}

#[test]
fn if_another_table_can_not_be_opened_the_old_manifest_stays() -> std::io::Result<()> {
    let (dir, tables, file) = written();
    damage(&file, 300_000);
    let reported = found(&tables);
    let older = tables.files()[&0].path.clone();
    let aside = dir.path().join("aside");
    // A link to itself fails to open, and is no damage.
    std::fs::rename(&older, &aside)?;
    std::os::unix::fs::symlink(&older, &older)?;
    discard(&tables, &reported).expect_err("the tree does not open");
    assert!(file.exists());

    std::fs::rename(&aside, &older)?;
    let reported = found(&tables);
    discard(&tables, &reported).expect("given up");
    drop(tables);
    assert!(lost(&open(&dir), &reported) < 50);
    Ok(())
}

/// The tree opens again only without both.
#[test]
fn two_tables_that_have_lost_their_ends_are_rewritten_together_and_keep_their_first_blocks() {
    let (dir, tables, newer) = written();
    let older = tables.files()[&0].path.clone();
    for (file, bytes) in [(&older, 20), (&newer, 100_000)] {
        let file = std::fs::File::options().write(true).open(file).expect("there");
        file.set_len(file.metadata().expect("there").len() - bytes)
            .expect("cut");
    }
    let reported = found(&tables);
    discard(&tables, &reported).expect("given up");
    drop(tables);
    assert!((1..1_000).contains(&lost(&open(&dir), &reported)));
}
