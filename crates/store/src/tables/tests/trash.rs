//! Tests of the gradual deletion of replaced files.

use std::fs::File;
use std::os::unix::fs::MetadataExt;

use bytes::Bytes;
use lsm_tree::compaction::PullDown;
use tempfile::TempDir;

use crate::disk::shrink::PIECE_BYTES;
use crate::tables::folders::FOLDERS;
use crate::tables::tests::{new, records, with_blob_files};
use crate::tables::trash::paths;
use crate::tables::trees::Tables;
use crate::tables::writes::merge;

/// A table and a file of values, each of several pieces, with their handles. A second flush has replaced all of
/// their records. The scan began before that.
fn replaced_files() -> (TempDir, Tables, Vec<File>, impl Iterator<Item = bool>) {
    let (dir, tables) = with_blob_files(&[]);
    tables.allow_rests(true);
    let noise = |length: usize| {
        let mut bytes = vec![0; length];
        getrandom::fill(&mut bytes).expect("random");
        Some(Bytes::from(bytes))
    };
    let name = |number: u32| Bytes::from(number.to_be_bytes().to_vec());
    let first = (0..2_000).map(|number| Ok((name(number), noise([3_000, 5_000][number as usize % 2]))));
    tables.flush(first).expect("flushed");
    let files = tables.files().into_values().flat_map(|file| File::open(file.path));
    let files = files.collect();
    let scan = records(&tables).map(|record| record.is_ok());
    let second = (0..2_000).map(|number| Ok((name(number), noise(1))));
    tables.flush(second).expect("flushed");
    (dir, tables, files, scan)
}

/// For each file, its number of hard links and whether it was shrunk.
fn fates(files: &[File]) -> Vec<(u64, bool)> {
    let all = files.iter().map(|file| file.metadata().expect("open"));
    all.map(|metadata| (metadata.nlink(), metadata.len() <= PIECE_BYTES))
        .collect()
}

/// Values are dropped by the merge after the one that has made them garbage.
fn merge_twice(tables: &Tables) {
    for strategy in [PullDown(0, 5), PullDown(5, 6)] {
        assert!(merge(&tables.records, strategy).expect("merged"));
    }
}

#[test]
fn replaced_files_shrink_before_they_go_but_only_after_their_last_scan() {
    let (_dir, tables, files, scan) = replaced_files();
    merge_twice(&tables);
    assert_eq!(fates(&files), [(2, false); 2]);
    assert_eq!(scan.filter(|is_read| *is_read).count(), 2_000);
    assert!(
        tables.unfinished_bytes() > 2 * PIECE_BYTES,
        "it counts as space that comes back"
    );
    tables.empty_trash();
    assert_eq!((fates(&files), tables.unfinished_bytes()), (vec![(0, true); 2], 0));
}

#[test]
fn what_can_not_be_deleted_does_not_count_as_space_that_comes_back() {
    let (_dir, tables) = new(&[]);
    let (_, link) = paths(&tables.records.dir, FOLDERS[0], 7);
    std::fs::create_dir_all(link.join("in the way")).expect("writable");
    assert!(tables.unfinished_bytes() > 0);
    tables.empty_trash();
    assert_eq!(tables.unfinished_bytes(), 0);
}

#[test]
fn a_start_deletes_what_is_left_in_the_trash() {
    let (dir, tables, files, scan) = replaced_files();
    merge_twice(&tables);
    drop((scan, tables));
    assert_eq!(fates(&files), [(1, false); 2]);
    Tables::open(dir.path(), 1 << 20).expect("opened");
    assert_eq!(fates(&files), [(0, false); 2]);
}

/// The scan would take a file that ends too soon for a damaged one.
#[test]
fn no_file_shrinks_under_a_scan_that_a_reopened_tree_does_not_know() {
    let (_dir, tables, files, _scan) = replaced_files();
    merge_twice(&tables);
    let failed = tables.records.write(|_| Err::<(), _>(lsm_tree::Error::Unrecoverable));
    failed.expect_err("so the next merge opens the tree anew");
    tables.merge().expect("nothing to do");
    assert_eq!(fates(&files), [(0, false); 2]);
}
