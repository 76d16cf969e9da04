//! Tests of damage that an open store does not feel, but that would prevent its next start.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::SystemTime;

use torc_core::model::storage::{Meta, StoreOp};

use crate::harness::{BLOB_FILES, Dir, Tested, VALUE_FILES, damage};
use crate::missing_files::{checked_state, filled, filled_for, holds_all};
use crate::scrub::scrub;

fn obstacle(tested: &Tested) -> Option<String> {
    assert_eq!(checked_state(tested), None, "no file is missing");
    tested.store.why_no_restart()
}

/// Gives the file a new time, even if the file system's clock has not ticked since it was made.
fn touch(file: &Path) -> io::Result<()> {
    File::open(file)?.set_modified(SystemTime::UNIX_EPOCH)
}

#[test]
fn a_file_that_is_overwritten_in_place_is_noticed_without_a_scrub() -> io::Result<()> {
    for folder in ["store/tables/facts/tables", "store/tables/records/tables"] {
        let tested = filled();
        let path = tested.dir.files(folder).remove(0);
        let zeros = vec![0; path.metadata()?.len() as usize];
        File::options().write(true).open(&path)?.write_all_at(&zeros, 0)?;
        touch(&path)?;
        assert!(obstacle(&tested).is_some(), "{folder}");
        tested.end().refuses("is damaged");
    }
    Ok(())
}

#[test]
fn a_file_that_is_only_touched_is_no_damage() -> io::Result<()> {
    for values in [VALUE_FILES, BLOB_FILES] {
        let mut tested = filled_for(values);
        for folder in ["store/tables/facts/tables", "store/tables/records/tables", values] {
            touch(&tested.dir.files(folder)[0])?;
        }
        assert_eq!(obstacle(&tested), None);
        assert_eq!(tested.store.stats().damaged_files, 0);
        holds_all(&mut tested);
    }
    Ok(())
}

#[test]
fn a_corrupt_block_of_facts_that_the_scrub_finds_is_an_obstacle() -> io::Result<()> {
    let mut tested = filled();
    let path = tested.dir.files("store/tables/facts/tables").remove(0);
    // A failing disk leaves the file's time as it was.
    let modified_at = path.metadata()?.modified()?;
    damage(&path, |_| 50);
    File::open(&path)?.set_modified(modified_at)?;
    let _ = scrub(&mut tested, 1 << 20);
    assert!(obstacle(&tested).is_some_and(|why| why.contains("metadata")));
    tested.end().refuses("is damaged");
    Ok(())
}

#[test]
fn a_corrupt_fact_that_a_flush_takes_from_the_log_is_an_obstacle_until_it_is_replaced() {
    const INCARNATION: u64 = 0x0123_4567_89ab_cdef;
    let mut tested = Dir::in_memory().open();
    tested.run([StoreOp::PutMeta(Meta::Incarnation(INCARNATION))]);
    let segment = tested.dir.segments().remove(0);
    damage(&segment, |bytes| {
        let found = bytes.windows(8).position(|word| word == INCARNATION.to_le_bytes());
        found.expect("the fact is in the log")
    });
    scrub(&mut tested, 1 << 20).expect("a pass");
    tested.until(|_| !segment.exists());
    assert!(obstacle(&tested).is_some_and(|why| why.contains("metadata")));

    tested.run([StoreOp::PutMeta(Meta::Incarnation(INCARNATION))]);
    assert_eq!(obstacle(&tested), None);
    assert_eq!(tested.stop().open().boot.incarnation, INCARNATION + 1);
}
