//! Tests of the write-ahead log: what is acknowledged is on the disk, and damage is told from a torn tail.

use std::time::Duration;

use torc_core::model::storage::{LogChange, StoreOp};
use torc_store::FsyncFault;

use crate::harness::{Dir, damage, key, put, record};

/// No later commit says that the last one was on the disk, so an idle writer adds a mark that does.
#[test]
fn a_flipped_byte_in_the_last_commit_is_damage_once_the_store_has_rested() {
    let mut change = LogChange::default();
    change.entries.push("last".into());
    for last in [put(key(1), record(b"last")), StoreOp::ChangeLog(change.into())] {
        let mut tested = Dir::new().open();
        // The start's own commit gets a mark too.
        tested.until(|store| store.stats().batches >= 1);
        tested.run([last]);
        tested.until(|store| store.stats().batches >= 3);
        let dir = tested.end();
        let segment = &dir.segments()[0];
        let bytes = std::fs::read(segment).expect("readable");
        let at = bytes.windows(4).position(|text| text == b"last").expect("written");
        damage(segment, |_| at);
        dir.refuses(&format!("{} is damaged (at byte ", segment.display()));
        damage(segment, |_| at);
        assert_eq!(std::fs::read(segment).expect("readable"), bytes, "it is left as it is");
        dir.open();
    }
}

/// A client's value may look like batches of a later segment. When its file is recycled, a start must not take them for
/// proof of damage.
#[test]
fn what_a_file_held_before_is_no_part_of_the_log_even_if_another_store_has_written_it() {
    let mut forger = Dir::new().open();
    (0..4).for_each(|number| forger.run([put(key(number), record(&[1; 1_000]))]));
    let forged = std::fs::read(&forger.end().segments()[0]).expect("readable");
    let dir = Dir::new().open().stop();
    let own = std::fs::read(&dir.segments()[0]).expect("readable");
    std::fs::write(&dir.segments()[0], [&own[..1_000], &forged[1_000..]].concat()).expect("writable");
    assert!(dir.open().boot.marker.is_some());
}

/// Commits of every size, over several segments: whoever opens the store after it was dropped finds what was
/// acknowledged.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn commits_of_all_sizes_are_kept_while_segments_end_are_flushed_and_used_again() {
    let dir = Dir::new();
    let value = |number: u64| vec![number as u8; [10, 3_000, 70_000, 900_000][number as usize % 4]];
    let mut tested = dir.open();
    let mut flushes = 0;
    for round in 0..8_u64 {
        tested.run((round * 60..round * 60 + 120).map(|number| put(key(number), record(&value(number)))));
        flushes += tested.store.stats().flushes;
        tested = tested.end().open();
        tested.holds(0..round * 60 + 120, value);
    }
    assert!(flushes > 2, "{flushes}");
    tested.until(|_| dir.segments().len() <= 2);
}

/// That acknowledged commits survive a kill is shown in `crash.rs`: with this disk it would fail.
#[test]
fn a_kill_loses_what_a_lying_sync_has_acknowledged() {
    let mut tested = Dir::new().open();
    tested.run([put(key(1), record(b"true"))]);
    tested.store.faults().fsync = FsyncFault::Lie;
    tested.run([put(key(2), record(b"a lie"))]);
    // The commit can be read while the process lives.
    assert_eq!(tested.get(&key(2)), Ok(record(b"a lie")));
    let mut copied = tested.dir.copy().open();
    assert_eq!(copied.get(&key(1)), Ok(record(b"true")));
    assert_eq!(copied.get(&key(2)), Ok(None));
}

/// A kill loses nothing that was written; only a power failure may, until the interval has passed.
#[test]
fn a_buffered_commit_is_in_the_files_at_once_and_synced_later() {
    let mut tested = Dir::new().open();
    let syncs = tested.store.stats().syncs;
    tested.fill(0..1, |_| vec![1]);
    tested.until(|store| store.stats().syncs > syncs);
    let mut dir = Dir::new();
    dir.options.sync_interval = Duration::from_secs(3_600);
    let mut tested = dir.open();
    tested.fill(0..1, |_| vec![1]);
    dir.copy().open().holds([0], |_| vec![1]);
    assert_eq!(tested.store.stats().syncs, syncs);
}
