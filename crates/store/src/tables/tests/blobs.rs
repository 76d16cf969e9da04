//! Tests of the repair of blob files.

use std::path::PathBuf;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

use bytes::Bytes;
use lsm_tree::AbstractTree;
use lsm_tree::compaction::PullDown;
use proptest::prelude::{ProptestConfig, any, proptest};
use proptest::sample::Index;
use tempfile::TempDir;
use torc_core::model::storage::StoreError;

use crate::disk::page_cache::Wait;
use crate::tables::lookup::NEWEST;
use crate::tables::repair::STEP_TABLES_MAX;
use crate::tables::tests::{CACHE_BYTES, damage, flush, found, hold_no_files, mend, records, repair, with_blob_files};
use crate::tables::trees::Tables;
use crate::tables::writes::{merge, merge_by};
use crate::wal::format::NO_RECORD;

fn name(number: usize) -> String {
    format!("{number:04}")
}

/// Every second value is separated.
fn value(number: usize) -> Bytes {
    name(number)
        .repeat(if number.is_multiple_of(2) { 1_100 } else { 900 })
        .into()
}

/// Tables with one blob file, which is not open yet, and its path.
fn written(count: usize) -> (TempDir, Tables, PathBuf) {
    let (dir, tables) = with_blob_files(&[]);
    let items = (0..count).map(|number| Ok((name(number).into(), Some(value(number)))));
    tables.flush(items).expect("flushed");
    let file = tables.records.dir.join("blobs/0");
    (dir, tables, file)
}

/// The numbers of the damaged records. All others must have their values.
fn damaged(tables: &Tables, count: usize) -> Vec<usize> {
    let stored = Vec::from_iter(records(tables).map(|record| record.expect("readable").1));
    assert_eq!(stored.len(), count);
    assert!((0..count).all(|number| stored[number] == NO_RECORD || stored[number] == value(number)));
    Vec::from_iter((0..count).filter(|number| stored[*number] == NO_RECORD))
}

/// One bad value must not cost the tables that point to its file, however many they are.
#[test]
fn a_bad_value_is_one_damaged_record_after_each_step_of_its_repair_and_each_restart() {
    const COUNT: usize = 200;
    let (dir, mut tables, file) = written(COUNT);
    merge_by(&tables.records, |tree| tree.major_compact(1, NEWEST)).expect("merged");
    let table_count = tables.records.read().tables().count();
    assert!(table_count > 2 * STEP_TABLES_MAX, "{table_count}");
    damage(&file);
    let mut steps = 0;
    while file.exists() {
        assert_eq!((found(&tables), damaged(&tables, COUNT)), (vec![], vec![0]));
        assert!(tables.mend(Instant::now(), &|_| false));
        steps += 1;
        drop(tables);
        tables = Tables::open(dir.path(), CACHE_BYTES).expect("sound");
    }
    assert_eq!(steps, table_count.div_ceil(STEP_TABLES_MAX));
    assert!(merge(&tables.records, PullDown(0, 6)).expect("merged"));
    assert_eq!(
        (found(&tables), damaged(&tables, COUNT), mend(&tables)),
        (vec![], vec![0], 0)
    );
}

#[test]
fn a_read_of_a_bad_value_has_its_file_rewritten_and_no_newer_version_is_harmed() {
    let (_dir, tables, file) = written(6);
    damage(&file);
    assert_eq!(tables.get(b"0000", Wait::Always), Err(StoreError::Damaged));
    flush(&tables, "0000 new, 0002");
    mend(&tables);
    assert!(!file.exists());
    assert!(merge(&tables.records, PullDown(0, 6)).expect("merged"));
    let stored = [b"0000", b"0002", b"0004"].map(|name| tables.get(name, Wait::Always));
    assert_eq!(stored, [Ok(Some("new".into())), Ok(None), Ok(Some(value(4)))]);
}

#[test]
fn the_values_of_a_missing_file_come_back_with_it() {
    let (dir, tables, file) = written(4);
    drop(tables);
    let tables = Tables::open(dir.path(), CACHE_BYTES).expect("sound");
    hold_no_files(&tables);
    std::fs::rename(&file, dir.path().join("aside")).expect("renamed");
    repair(&tables);
    assert_eq!(
        (damaged(&tables, 4), tables.read_errors.bad_files.unrepaired()),
        (vec![0, 2], 1)
    );
    std::fs::rename(dir.path().join("aside"), &file).expect("renamed");
    repair(&tables);
    assert_eq!(
        (damaged(&tables, 4), tables.read_errors.bad_files.unrepaired()),
        (vec![], 0)
    );
}

/// After a short write, `lsm-tree` has summed some bytes twice.
#[test]
fn an_intact_file_with_a_wrong_sum_is_rewritten_and_is_no_damage() {
    let (_dir, tables, _) = written(6);
    assert!(merge(&tables.records, PullDown(0, 6)).expect("merged"));
    for (number, file) in tables.files() {
        assert_eq!(
            crate::tables::verify::corrupt(&tables, number, &file, "a wrong sum"),
            []
        );
        mend(&tables);
        assert!(!file.path.exists());
    }
    assert_eq!(
        (damaged(&tables, 6), tables.read_errors.bad_files.found.load(Relaxed)),
        (vec![], 0)
    );
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn any_wrong_byte_of_a_blob_file_costs_one_record_at_most(at in any::<Index>(), bits in 1..=u8::MAX) {
        let (_dir, tables, file) = written(12);
        let mut bytes = std::fs::read(&file).expect("readable");
        *at.get_mut(&mut bytes) ^= bits;
        std::fs::write(&file, bytes).expect("writable");
        repair(&tables);
        assert!(damaged(&tables, 12).len() <= 1 && !file.exists());
    }
}
