//! Flushes and merges that lack file handles or space.

use std::fs::File;
use std::process::Command;

use rustix::process::{Resource, Rlimit, setrlimit};

use super::{CACHE_BYTES, flush, new};
use crate::base::testing::directory;
use crate::disk::page_cache::Wait;
use crate::tables::trees::Tables;

/// Flushes and merges run out of file handles or space at each step. The old data stay, the next try succeeds, and no
/// half-written file is left.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn without_file_handles_or_space_nothing_is_lost() {
    let test = std::env::current_exe().expect("this test");
    let arguments = "--exact tables::tests::shortage::lacks_handles_and_space --ignored";
    let limited = format!("trap '' XFSZ; ulimit -n 512; exec {} {arguments}", test.display());
    let output = Command::new("sh").args(["-c", &limited]).output().expect("starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
}

#[test]
#[ignore = "no test: a process, started by `without_file_handles_or_space_nothing_is_lost`"]
fn lacks_handles_and_space() {
    let (dir, tables) = new(&[]);
    let long = "long".repeat(2_000);
    let limit_files = |current| setrlimit(Resource::Fsize, Rlimit { current, maximum: None }).expect("may be set");
    let mut failures = [0; 2];
    for round in 0..40 {
        let stored = format!("{round}");
        flush(&tables, &format!("a {stored}, b {long}"));
        let few = round / 2;
        let mut handles = Vec::new();
        if round % 2 == 0 {
            handles.extend(std::iter::from_fn(|| File::open("/dev/null").ok()));
            handles.truncate(handles.len() - few);
        } else {
            limit_files(Some(few as u64 * 50));
        }
        let items = [("a", "new"), ("c", &long)].map(|(name, new)| Ok((name.into(), Some(new.to_owned().into()))));
        let flushed = tables.flush(items.into_iter());
        let merged = tables.merge();
        drop(handles);
        limit_files(None);
        failures[round % 2] += usize::from(flushed.is_err()) + usize::from(merged.is_err());
        // Check a copy of the directory too, which is what a kill would leave.
        let copy = directory();
        let contents = dir.path().join(".");
        let copying = Command::new("cp").arg("-R").arg(contents).arg(copy.path()).status();
        assert!(copying.expect("starts").success());
        for tables in [&tables, &Tables::open(copy.path(), CACHE_BYTES).expect("sound")] {
            let found = tables.get(b"a", Wait::Always).expect("readable").expect("there");
            let is_right = found == "new" || flushed.is_err() && found == stored;
            assert!(is_right, "round {round}: {found:?}");
            assert_eq!(
                tables.get(b"b", Wait::Always).expect("readable").as_deref(),
                Some(long.as_bytes())
            );
        }
    }
    assert!(failures.iter().all(|&failures| failures > 5), "{failures:?}");
    for _ in 0..8 {
        flush(&tables, &format!("b {long}, c {long}"));
        while tables.merge().expect("merged") {}
    }
    // The cleaner's thread would delete the value files of the failed flushes.
    tables.values.delete_retired(|| false).expect("deleted");
    assert_eq!(tables.unfinished_bytes(), 0, "half-written files are left");
}
