//! Tests of the conversion of blob files to value files.

use super::long_values::{assert_holds, name, read, reopened, write};
use super::new;

#[test]
fn a_blob_file_goes_once_it_is_converted_and_hides_no_later_write() {
    let (dir, tables) = new(&[]);
    write(&tables, 0..100, 1);
    write(&tables, 50..150, 2);
    tables.use_value_files();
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
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn a_large_tree_gives_up_its_blob_files_range_by_range() {
    let (_dir, mut tables) = new(&[]);
    tables.records.table_sizes.usual_bytes = 4 << 10;
    for flush in 0..60 {
        write(&tables, (flush..6_000).step_by(60), 1);
        while tables.merge().expect("merged") {}
    }
    assert!(!tables.records.is_small());
    tables.use_value_files();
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
