//! Tests that a repair destroys no file that it could not read.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Instant;

use lsm_tree::AbstractTree;
use lsm_tree::compaction::PullDown;
use tempfile::TempDir;

use super::{CACHE_BYTES, all, damage, flush, hold_no_files, new, repair, with_blob_files};
use crate::disk::read_errors::PERSISTENT_AFTER;
use crate::tables::trees::Tables;
use crate::tables::writes::merge;

/// No process has memory at low addresses, so reads of this file fail with EIO.
const FAILING: &str = "/proc/self/mem";

fn open(dir: &TempDir) -> Tables {
    Tables::open_as(dir.path(), CACHE_BYTES, true).expect("opened")
}

/// Tables that hold no file open. Table 1 and blob file 1 have the record `b`.
fn unheld() -> (TempDir, Tables) {
    let (dir, _) = with_blob_files(&["a 1", &format!("b {}", "1".repeat(5_000))]);
    let tables = open(&dir);
    hold_no_files(&tables);
    let tree = tables.records.read().tree.clone();
    let handles = tree.tree_config().descriptor_table.clone();
    let id = (tree.id(), 1).into();
    handles.expect("configured").remove_for_table(&id);
    (dir, tables)
}

fn kept(dir: &TempDir, file: &str) -> PathBuf {
    dir.path().join("records/kept").join(file)
}

/// Gives a file I/O errors that are known to last.
fn fail(tables: &Tables, file: &Path) -> io::Result<()> {
    std::fs::remove_file(file)?;
    std::os::unix::fs::symlink(FAILING, file)?;
    tables.read_errors.suspect(file);
    for times in 0..3 {
        let now = Instant::now() + times * PERSISTENT_AFTER;
        tables.read_errors.probe(&tables.records.control_file(), now);
    }
    Ok(())
}

#[test]
#[ignore = "needs Linux: cargo xtask ci slow-tests"]
fn a_table_whose_io_errors_last_is_kept_with_its_values() -> io::Result<()> {
    let (dir, tables) = unheld();
    let values = std::fs::read(tables.records.dir.join("blobs/1"))?;
    fail(&tables, &tables.records.table_path(1))?;
    repair(&tables);
    assert_eq!(all(&tables), "a 1");
    assert_eq!(kept(&dir, "tables/1").read_link()?, Path::new(FAILING));
    assert_eq!(std::fs::read(kept(&dir, "blobs/1"))?, values);
    Ok(())
}

/// An operator may remove the lost records, after which a merge deletes their file as garbage.
#[test]
#[ignore = "needs Linux: cargo xtask ci slow-tests"]
fn a_blob_file_whose_io_errors_last_is_kept_also_if_a_merge_drops_it() -> io::Result<()> {
    let (dir, tables) = unheld();
    let file = tables.records.dir.join("blobs/1");
    fail(&tables, &file)?;
    repair(&tables);
    flush(&tables, "b");
    for _ in 0..2 {
        assert!(merge(&tables.records, PullDown(0, 6))?);
    }
    assert!(!file.exists());
    assert_eq!(kept(&dir, "blobs/1").read_link()?, Path::new(FAILING));
    Ok(())
}

#[test]
fn marks_far_beyond_the_files_in_use_are_not_counted_up_to() -> io::Result<()> {
    let (dir, tables) = new(&["a 1"]);
    drop(tables);
    for folder in ["tables", "blobs"] {
        std::fs::create_dir_all(kept(&dir, folder))?;
        for number in [900, 5_000] {
            std::fs::write(kept(&dir, &format!("{folder}/{number}.given-up")), "")?;
        }
    }
    let tables = open(&dir);
    let next = tables.records.read().tree.next_table_id();
    assert!((901..5_000).contains(&next), "{next}");
    assert_eq!(all(&tables), "a 1");
    Ok(())
}

#[test]
fn a_file_that_is_put_back_after_it_was_given_up_is_kept_and_its_number_is_not_used_again() -> io::Result<()> {
    for (file, must_restart) in itertools::iproduct!(["tables/1", "blobs/1"], [false, true]) {
        let (dir, mut tables) = unheld();
        let path = tables.records.dir.join(file);
        let bytes = std::fs::read(&path)?;
        std::fs::remove_file(&path)?;
        if file == "blobs/1" {
            flush(&tables, "b");
        }
        repair(&tables);
        assert_eq!(all(&tables), "a 1");
        if must_restart {
            drop(tables);
            tables = open(&dir);
        }
        let records = format!("a 2, c {}", "2".repeat(5_000));
        flush(&tables, &records);
        assert!(!path.exists(), "{file} is another file now");
        for name in [file, &format!("{file}.1")] {
            std::fs::write(&path, &bytes)?;
            drop(tables);
            tables = open(&dir);
            assert!(std::fs::read(kept(&dir, name))? == bytes, "{name}");
        }
        assert!(merge(&tables.records, PullDown(0, 6))?);
        assert_eq!(all(&tables), records);
    }
    Ok(())
}

#[test]
fn a_table_is_kept_only_if_it_loses_blocks() -> io::Result<()> {
    let (dir, tables) = new(&["a 1", "b 1"]);
    let [cut, corrupt] = [0, 1].map(|number| tables.records.table_path(number));
    let whole = std::fs::read(&cut)?;
    std::fs::write(&cut, &whole[..whole.len() - 1])?;
    damage(&corrupt);
    let bytes = std::fs::read(&corrupt)?;
    repair(&tables);
    assert_eq!(all(&tables), "a 1");
    assert_eq!(std::fs::read(kept(&dir, "tables/1"))?, bytes);
    assert!(!cut.exists() && !kept(&dir, "tables/0").exists());
    Ok(())
}
