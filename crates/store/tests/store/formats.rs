//! Tests of directories of older formats: opening raises them, and reading their Raft logs changes nothing.

use std::collections::BTreeMap;

use torc_core::base::id::GroupId;
use torc_core::model::storage::GroupLog;
use torc_store::{FORMAT, OpenError, format_of, read_logs};

use crate::groups::change;
use crate::harness::{BLOB_FILES, Dir, VALUE_FILES, damage};
use crate::missing_files::{filled_for, holds_all, shell};

/// Makes the identity file name another format.
fn set_format(dir: &Dir, format: u32) {
    let text = std::fs::read_to_string(dir.join("identity")).expect("readable");
    let owner = Vec::from_iter(text.lines().skip(2).take(3)).join("\n");
    let text = format!("torc-store\nformat {format}\n{owner}");
    let sum = crc_fast::crc32_iscsi(text.as_bytes());
    std::fs::write(dir.join("identity"), format!("{text}\n{sum:08x}\n")).expect("writable");
}

/// A directory with blob files and without a folder of value files.
fn old(format: u32) -> Dir {
    let mut dir = filled_for(BLOB_FILES).stop();
    dir.options.writes_format_8 = false;
    shell(&dir, &format!("rm -r {VALUE_FILES}"));
    set_format(&dir, format);
    dir
}

#[test]
fn a_new_directory_has_the_newest_format() {
    let tested = Dir::in_memory().open();
    assert_eq!(format_of(&tested.dir.options.dir), Some(FORMAT));
}

#[test]
fn an_older_format_is_raised_by_the_opening_and_its_blob_files_are_converted() {
    for format in [7, 8] {
        let dir = old(format);
        assert_eq!(dir.files(BLOB_FILES).len(), 1);
        let mut tested = dir.open();
        assert_eq!(format_of(&dir.options.dir), Some(FORMAT));
        holds_all(&mut tested);
        tested.until(|_| dir.files(BLOB_FILES).is_empty());
        assert_eq!(tested.store.missing_files(), None);
        holds_all(&mut tested.stop().open());
    }
}

/// A folder has the name of the new identity file, or a file has that of the folder of value files.
#[test]
fn a_start_that_cannot_raise_the_format_fails_and_leaves_the_old_one() {
    for (command, obstacle) in [("mkdir", "._identity.unfinished"), ("touch", VALUE_FILES)] {
        let dir = old(8);
        shell(&dir, &format!("{command} {obstacle}"));
        assert!(dir.try_open().is_err(), "{obstacle}");
        assert_eq!(format_of(&dir.options.dir), Some(8));
        shell(&dir, &format!("rm -r {obstacle}"));
        let mut tested = dir.open();
        assert!(tested.boot.marker.is_some(), "the failed start has counted as a boot");
        holds_all(&mut tested);
    }
}

#[test]
fn a_salvage_that_was_interrupted_in_an_older_format_is_concluded_before_the_raise() {
    let dir = old(8);
    shell(&dir, "cd store/tables; mv records salvage.complete");
    holds_all(&mut dir.open());
    holds_all(&mut dir.open());
}

/// A killed store, and the Raft logs that it has written in two segments.
fn with_logs() -> (Dir, Vec<GroupLog>) {
    let dir = Dir::in_memory();
    let mut model = BTreeMap::new();
    for steps in [0..20, 20..30] {
        let mut tested = dir.open();
        // The first segment must stay, so the facts in it can't be flushed.
        shell(&dir, "mkdir -p store/tables/facts/v1");
        tested.run(steps.map(|step| change(step, &mut model, GroupId(step / 8))));
    }
    shell(&dir, "rmdir store/tables/facts/v1");
    assert_eq!(dir.segments().len(), 2);
    (dir, model.into_values().collect())
}

/// A start would cut the torn tail, delete the spare, begin the empty segment anew and make the lock.
#[test]
fn the_logs_are_read_as_a_start_finds_them_and_every_byte_and_name_stays() {
    for (format, left) in itertools::iproduct!(7..=FORMAT, ["true", "touch 00000003.log"]) {
        let (dir, logs) = with_logs();
        set_format(&dir, format);
        shell(
            &dir,
            &format!("rm lock; cd store/log; echo torn >> 00000002.log; touch 00000000.spare; {left}"),
        );
        let before = dir.contents();
        assert_eq!(read_logs(&dir.options).expect("sound"), logs);
        assert!(dir.contents() == before, "format {format}, {left}");
        assert_eq!(dir.open().boot.logs, logs);
    }
}

#[test]
fn a_directory_without_a_store_has_no_logs_and_is_not_created() {
    let mut dir = Dir::in_memory();
    assert_eq!(read_logs(&dir.options).expect("empty"), []);
    dir.options.dir.push("absent");
    assert_eq!(read_logs(&dir.options).expect("absent"), []);
    assert!(!dir.options.dir.exists());
}

#[test]
fn the_logs_of_another_node_and_damaged_or_missing_ones_are_refused() {
    let (dir, _) = with_logs();
    let mut other = dir.options.clone();
    other.node = "other".into();
    assert!(matches!(read_logs(&other), Err(OpenError::NotOurs(..))));
    damage(&dir.segments()[0], |_| 40);
    for harm in ["true", "rm store/log/*.log", "rm -r store/log"] {
        shell(&dir, harm);
        assert!(matches!(read_logs(&dir.options), Err(OpenError::Damaged(..))), "{harm}");
    }
}
