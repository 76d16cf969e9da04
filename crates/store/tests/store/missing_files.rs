//! Tests of files that another program deletes, renames, replaces or cuts while the store is open.

use std::os::unix::fs::PermissionsExt;
use std::process::Command;
use std::time::{Duration, Instant};

use bytes::Bytes;
use torc_core::model::storage::{DiskSpace, StoreError, StoreOp, StoreReply};
use torc_store::FilesState;

use crate::harness::{BLOB_FILES, Dir, TIMEOUT, Tested, VALUE_FILES, key, put, record};
use crate::scrub::value;

const SAVABLE: [&str; 15] = [
    "rm store/log/*.log",
    "for log in store/log/*.log; do mv $log $log.1; touch $log; done",
    "mv store/log store/old",
    "rm store/tables/*/tables/*",
    "mv store/tables/records/long-values .",
    "rm store/tables/records/long-values/*",
    "mv store/tables/records/blobs .",
    "cd store/tables/records/blobs; tr a b < 0 > other; mv other 0",
    "truncate -s +5 store/tables/records/tables/*",
    "rm store/tables/*/v*",
    "truncate -s 0 store/tables/*/current",
    "rm identity lock",
    "echo other > identity",
    "mv store old",
    // The store may put a file back before `rm` has come to its folder.
    "rm -rf ../data || true",
];

/// Runs a script in the data directory.
pub fn shell(dir: &Dir, script: &str) {
    let status = Command::new("sh")
        .args(["-ec", script])
        .current_dir(&dir.options.dir)
        .status();
    assert!(status.expect("it starts").success(), "{script}");
}

/// A store with records in a table, a value file and the log. Its directory is `data`, within one of the test's own.
pub fn filled() -> Tested {
    filled_for(VALUE_FILES)
}

/// As [`filled`], in the format that a path or a script needs: see [`Dir::fit_for`].
pub fn filled_for(text: &str) -> Tested {
    let mut dir = Dir::in_memory().fit_for(text);
    dir.options.dir.push("data");
    let mut tested = dir.open();
    tested.fill(0..150, value);
    let mut tested = tested.stop().open();
    tested.until(|_| dir.segments().len() == 1);
    // A merge follows the flush. Its new manifest would undo the harm to the flush's, before anybody saw it.
    for tree in ["facts", "records"] {
        let has = |file: &str| dir.join(&format!("store/tables/{tree}/{file}")).exists();
        tested.until(|_| !has("v1"));
        // The merge's input goes last. Until then, a test could harm that table in place of the one in force.
        tested.until(|_| !(has("tables/0") && has("tables/1")));
    }
    tested.run((150..200).map(|number| put(key(number), record(&value(number)))));
    tested
}

pub fn holds_all(tested: &mut Tested) {
    tested.holds(0..200, value);
}

fn await_state(tested: &mut Tested, state: &FilesState) {
    tested.until(|store| store.missing_files().is_some_and(|missing| missing.state == *state));
}

/// The state after a check that has seen all of a harm. No record is read meanwhile, which could begin a repair.
pub fn checked_state(tested: &Tested) -> Option<FilesState> {
    let requested_at = tested.store.request_files_check();
    while !tested.store.has_checked_files_since(requested_at) {
        assert!(requested_at.elapsed() < TIMEOUT, "no check has ended");
        std::thread::sleep(Duration::from_millis(1));
    }
    tested.store.missing_files().map(|missing| missing.state)
}

#[test]
#[ignore = "needs Linux, and an optimised build: cargo xtask ci optimised-tests"]
fn the_keeper_rests_between_checks_however_often_it_is_asked() {
    let tested = Dir::in_memory().open();
    let begun = Instant::now();
    for _ in 0..=10 {
        assert_eq!(checked_state(&tested), None);
    }
    assert!(begun.elapsed() >= 10 * Duration::from_millis(15));
}

#[test]
#[ignore = "needs Linux: cargo xtask ci tests"]
fn a_start_deletes_what_an_interrupted_save_has_left() {
    let dir = filled().stop();
    let left = [
        "._identity.unfinished",
        "store/log/._00000001.log.unfinished",
        "store/tables/facts/tables/._0.unfinished",
        "store/tables/records/blobs/._9.unfinished",
    ];
    shell(&dir, &format!("touch ._foreign foreign.unfinished {}", left.join(" ")));
    holds_all(&mut dir.open());
    assert_eq!(left.map(|file| dir.join(file).exists()), [false; 4]);
    shell(&dir, "rm ._foreign foreign.unfinished");
}

#[test]
#[ignore = "needs Linux: cargo xtask ci tests"]
fn what_is_still_open_is_put_back_while_the_store_serves() {
    for harm in SAVABLE {
        println!("{harm}");
        let mut tested = filled_for(harm);
        shell(&tested.dir, harm);
        assert!(checked_state(&tested).is_some());
        await_state(&mut tested, &FilesState::Saved);
        tested.dir.refuses("is in use");
        tested.run([put(key(200), record(&value(200)))]);
        holds_all(&mut tested);
        tested.stop().open().holds(0..=200, value);
    }
}

#[test]
#[ignore = "needs Linux: cargo xtask ci tests"]
fn a_stop_right_after_the_harm_saves_the_files_too() {
    for harm in SAVABLE {
        println!("{harm}");
        let tested = filled_for(harm);
        shell(&tested.dir, harm);
        holds_all(&mut tested.stop().open());
    }
}

#[test]
#[ignore = "needs Linux, and an optimised build: cargo xtask ci optimised-tests"]
fn deletions_amid_flushes_and_merges_lose_nothing_and_those_alone_raise_no_alarm() {
    let mut tested = filled();
    shell(&tested.dir, "chmod 700 store");
    let mut count = 200;
    let mut write = |tested: &mut Tested| {
        tested.fill(count..count + 4_000, value);
        count += 4_000;
    };
    let merges = tested.store.stats().merges;
    while tested.store.stats().merges == merges {
        write(&mut tested);
    }
    assert_eq!(tested.store.missing_files(), None);
    // Once it has saved a file, the store has also seen the folder's new permissions.
    shell(&tested.dir, "rm identity");
    await_state(&mut tested, &FilesState::Saved);
    for _ in 0..4 {
        let begun = Instant::now();
        shell(&tested.dir, "mv store old; rm -r old");
        write(&mut tested);
        tested.until(|store| store.missing_files().is_some_and(|missing| missing.seen_at > begun));
        await_state(&mut tested, &FilesState::Saved);
    }
    let store = tested.dir.join("store").metadata().expect("there");
    assert_eq!(store.permissions().mode() & 0o777, 0o700);
    tested.end().open().holds(0..count, value);
}

#[test]
#[ignore = "needs Linux: cargo xtask ci tests"]
fn no_commit_is_answered_while_a_restart_would_lose_it() {
    for (harm, cure) in [
        ("mv store/log old; touch store/log", "rm store/log"),
        ("mv ../data ../old; mv $other ../data", "mv ../data ../other"),
        (
            "cp -r store/tables/facts/tables kept; truncate -s 0 store/tables/facts/tables/*",
            "cp kept/* store/tables/facts/tables",
        ),
    ] {
        // If the keeper comes between the two steps of the harm, it saves the files. Then another store is tried.
        let harmed = (0..10).find_map(|_| {
            let tested = filled();
            let other = Dir::in_memory().open().stop();
            shell(&tested.dir, &format!("other={:?}; {harm}", other.options.dir));
            let is_stuck = matches!(checked_state(&tested), Some(FilesState::Unsaved(_) | FilesState::Lost));
            is_stuck.then_some(tested)
        });
        let mut tested = harmed.expect(harm);
        assert!(tested.store.why_no_restart().is_some());
        tested.tells(|health| health.space == DiskSpace::Gone);
        let commits = tested.store.stats().commits;
        let token = tested.submit(put(key(200), record(&value(200))));
        std::thread::sleep(Duration::from_millis(300));
        assert_eq!(tested.store.stats().commits, commits, "{harm}");
        shell(&tested.dir, cure);
        assert_eq!(tested.wait(token), StoreReply::Done);
        tested.end().open().holds(0..=200, value);
    }
}

/// A log that is cut in its middle looks like a torn write, and one that is written afterwards has its length again.
#[test]
#[ignore = "needs Linux: cargo xtask ci tests"]
fn a_truncated_log_takes_the_store_out_of_service_and_passes_for_no_torn_write() {
    for (bytes, is_written) in itertools::iproduct!([0, 2_000], [false, true]) {
        let mut tested = filled();
        shell(&tested.dir, &format!("truncate -s {bytes} store/log/*.log"));
        if is_written {
            tested.submit(put(key(200), record(&vec![1; 2 << 20])));
        }
        await_state(&mut tested, &FilesState::Lost);
        assert_eq!(
            tested.ask(put(key(1), None)),
            StoreReply::Failed(StoreError::OutOfService)
        );
        assert_eq!(tested.store.stop(None, b""), Err(StoreError::OutOfService));
        tested.end().refuses("is damaged");
    }
}

#[test]
#[ignore = "needs Linux: cargo xtask ci tests"]
fn a_truncated_table_or_blob_file_is_repaired_as_a_corrupt_one() {
    for folder in ["store/tables/records/tables", BLOB_FILES] {
        let mut tested = filled_for(folder);
        let file = tested.dir.files(folder).remove(0);
        std::fs::write(&file, "").expect("writable");
        assert!(checked_state(&tested).is_some());
        tested.tells(|health| health.space == DiskSpace::Scarce);
        let until = Instant::now() + TIMEOUT;
        while let Some(why) = tested.store.why_no_restart() {
            assert!(why.contains(folder) && Instant::now() < until, "{why}");
            // This part of a scrub reads no table, and so only passes on what others have found.
            let from = Bytes::new();
            let bytes_max = 1;
            if let StoreReply::Scrubbed(part) = tested.ask(StoreOp::Scrub { from, bytes_max }) {
                tested.run(part.corrupt.into_iter().map(StoreOp::Discard));
                tested.run(part.damaged.into_iter().map(|key| put(key, record(b"fetched"))));
            }
            std::thread::sleep(Duration::from_millis(50));
        }
        tested.stop().open().holds(150..200, value);
    }
}
