//! Tests of starts on a disk that another program keeps full.

use std::fs::File;
use std::io::{ErrorKind, Write};
use std::process::Command;

use torc_store::{FORMAT, OpenError, format_of};

use crate::harness::{Dir, VALUE_FILES};
use crate::missing_files::shell;
use crate::scrub::value;

/// The files of the start reserve.
const PIECES: usize = 32;

fn pieces(dir: &Dir) -> usize {
    let files = dir.files("store/log");
    let reserve = files.iter().filter(|file| file.to_string_lossy().contains(".reserve-"));
    reserve.count()
}

/// Takes all space that is free.
fn fill_disk(filler: &mut File) {
    while filler.write_all(&[1; 4_096]).is_ok() {}
}

#[test]
#[ignore = "needs Linux: cargo xtask ci tests"]
fn beyond_the_start_reserve_a_start_asks_for_space_and_loses_nothing() {
    let in_namespace = || {
        let mut unshare = Command::new("unshare");
        unshare.args(["--map-root-user", "--mount"]);
        unshare
    };
    let trial = in_namespace().arg("true").output();
    if !trial.is_ok_and(|trial| trial.status.success()) {
        println!("not run: it takes unshare(1), and the right to make a mount namespace");
        return;
    }
    let test = std::env::current_exe().expect("this test");
    let arguments = ["--exact", "reserve::spends_the_reserve", "--ignored"];
    let output = in_namespace().arg(test).args(arguments).output().expect("starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
}

#[test]
#[ignore = "no test: a process, started by `beyond_the_start_reserve_a_start_asks_for_space_and_loses_nothing`"]
fn spends_the_reserve() {
    let outer = Dir::in_memory();
    shell(&outer, "mkdir disk; mount -t tmpfs -o size=32m tmpfs disk");
    let mut dir = outer.clone();
    dir.options.dir.push("disk/data");
    // The first start on the full disk must also raise the format.
    dir.options.writes_format_8 = true;
    let mut tested = dir.open();
    tested.fill(0..150, value);
    tested.stop();
    shell(&dir, &format!("rm -r {VALUE_FILES}"));
    dir.options.writes_format_8 = false;
    assert_eq!(pieces(&dir), PIECES);
    let mut filler = File::create(outer.join("disk/filler")).expect("writable");
    let mut starts = 0;
    let refusal = loop {
        fill_disk(&mut filler);
        match dir.try_open() {
            Ok(mut tested) => tested.holds(0..150, value),
            Err(error) => break error,
        }
        assert_eq!(format_of(&dir.options.dir), Some(FORMAT));
        starts += 1;
        assert!(starts <= 4 * PIECES, "the disk is not full");
    };
    assert!(starts >= PIECES / 2, "{refusal} after {starts} starts");
    let is_full = matches!(&refusal, OpenError::Io(_, error) if error.kind() == ErrorKind::StorageFull);
    assert!(is_full, "{refusal}");
    assert_eq!(pieces(&dir), 0);
    drop(filler);
    shell(&outer, "rm disk/filler");
    dir.open().holds(0..150, value);
    assert_eq!(pieces(&dir), PIECES);
    shell(&outer, "umount --lazy disk");
}
