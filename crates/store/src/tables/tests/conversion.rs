//! Tests of the conversion of blob files to value files.

use bytes::Bytes;
use lsm_tree::AbstractTree;

use super::long_values::{assert_holds, name, read, reopened, write};
use super::{CACHE_BYTES, with_blob_files};
use crate::disk::page_cache::Wait;
use crate::tables::trees::{Tables, TreeKind};

#[test]
fn a_blob_file_goes_once_it_is_converted_and_hides_no_later_write() {
    let (dir, tables) = with_blob_files(&[]);
    write(&tables, 0..100, 1);
    write(&tables, 50..150, 2);
    let tables = reopened(&dir, tables);
    write(&tables, 0..10, 3);
    tables.flush((10..20).map(|at| Ok((name(at), None)))).expect("flushed");
    let [first, second] = tables.blob_files()[..] else {
        panic!("two flushes")
    };
    assert_eq!(tables.convert(first, 100_000).ok(), Some(None), "it has no room");
    assert!(tables.convert(first, u64::MAX).is_ok_and(|bytes| bytes.is_some()));
    // After a crash, the same file is converted again.
    let tables = reopened(&dir, tables);
    tables.convert(first, u64::MAX).expect("converted");
    assert_eq!(
        tables.values.files().end(),
        10 + 30,
        "only live values are copied, and only once"
    );
    while tables.merge_converted(1 << 30).expect("merged") {}
    assert_eq!(tables.blob_files(), [second]);
    tables.convert(second, u64::MAX).expect("converted");
    while tables.merge_converted(1 << 30).expect("merged") {}
    assert_eq!(
        (
            tables.blob_bytes(),
            dir.path().join("records/blobs").read_dir().map(Iterator::count).ok()
        ),
        (0, Some(0))
    );
    assert_holds(&tables, 0..10, 3);
    assert!((10..20).all(|number| read(&tables, number) == Ok(None)));
    assert_holds(&tables, 20..50, 1);
    assert_holds(&tables, 50..150, 2);
}

#[test]
fn long_facts_stay_in_their_tables_and_old_ones_in_their_blob_file_until_they_are_replaced() {
    let name = |number: u8| Bytes::from(vec![0xff, 0xff, 0xff, 0xff, b'k', number]);
    let long = |number: u8| Bytes::from(vec![number; 2 << 20]);
    let write = |tables: &Tables, number| {
        let item = Ok((name(number), Some(long(number))));
        tables.flush(std::iter::once(item)).expect("flushed");
        assert!(tables.compact(TreeKind::Facts, 1 << 30).expect("merged"));
    };
    let has_both = |tables: &Tables| (1..=2).all(|at| tables.get(&name(at), Wait::Always) == Ok(Some(long(at))));
    let (dir, mut tables) = with_blob_files(&[]);
    write(&tables, 1);
    tables = reopened(&dir, tables);
    for (written, blob_files) in [(2, 1), (1, 0)] {
        write(&tables, written);
        tables = reopened(&dir, tables);
        assert_eq!(tables.facts.read().tree.blob_file_count(), blob_files);
        assert!(has_both(&tables));
    }
    // Release 0.5.0 opens the facts in this way.
    drop(tables);
    let tables = Tables::open_as(dir.path(), CACHE_BYTES, true).expect("opened");
    write(&tables, 3);
    assert!(has_both(&tables));
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn a_large_tree_gives_up_its_blob_files_range_by_range() {
    let (dir, mut tables) = with_blob_files(&[]);
    tables.records.table_sizes.usual_bytes = 4 << 10;
    for flush in 0..60 {
        write(&tables, (flush..6_000).step_by(60), 1);
        while tables.merge().expect("merged") {}
    }
    assert!(!tables.records.is_small());
    let mut tables = reopened(&dir, tables);
    tables.records.table_sizes.usual_bytes = 4 << 10;
    let full = tables.disk_bytes();
    for batch in tables.blob_files().chunks(10) {
        for &number in batch {
            tables.convert(number, u64::MAX).expect("converted");
            while tables.merge().expect("merged") {}
        }
        assert!(tables.disk_bytes() < full * 5 / 4);
        while tables.merge_converted(1 << 30).expect("merged") {}
    }
    assert_eq!(tables.blob_files(), [0; 0]);
    assert_holds(&tables, 0..6_000, 1);
}
