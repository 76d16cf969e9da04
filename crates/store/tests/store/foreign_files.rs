//! Tests that the store leaves alone what is not its own: stray files, and an operator's copy of hard links.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;

use crate::harness::Dir;
use crate::missing_files::{filled, holds_all, shell};
use crate::scrub::value;

#[test]
#[ignore = "needs Linux: cargo xtask ci tests"]
fn stray_files_and_folders_are_no_damage_and_stay_where_they_are() {
    let dir = filled().stop();
    let trees = itertools::iproduct!(["records", "facts"], ["", "tables", "blobs", "trash", "trash/tables"]);
    let mut folders = Vec::from_iter(trees.map(|(tree, part)| dir.join(&format!("store/tables/{tree}/{part}"))));
    folders.extend(["", "store", "store/log", "store/tables"].map(|folder| dir.join(folder)));
    let names = b".0.Xq3 0.bak 00 +0 v1.bak version \xff 2.log bad.log 00000000.log 20240131.log my.spare \
        lost+found/a 77/a 0000ffff.log/a 0000ffff.spare/a";
    let names = names.split(|byte| *byte == b' ').map(OsStr::from_bytes);
    let strays = Vec::from_iter(itertools::iproduct!(&folders, names).map(|(folder, name)| folder.join(name)));
    for stray in &strays {
        std::fs::create_dir_all(stray.parent().expect("a folder")).expect("writable");
        std::fs::write(stray, "stray").expect("writable");
    }
    holds_all(&mut dir.open());
    holds_all(&mut dir.open());
    for stray in strays {
        assert!(std::fs::read(&stray).is_ok_and(|bytes| bytes == b"stray"), "{stray:?}");
    }
}

#[test]
#[ignore = "needs Linux: cargo xtask ci tests"]
fn a_stray_file_that_can_not_keep_its_name_keeps_its_contents() {
    let dir = filled().stop();
    let names = format!("20240131 twice ._hidden.twice {}", "n".repeat(255));
    shell(
        &dir,
        &format!("cd store/tables/records/blobs; echo stray | tee {names} > /dev/null"),
    );
    holds_all(&mut dir.open());
    let files = dir.files("store/tables/records/blobs");
    let contents = files.iter().flat_map(std::fs::read);
    assert_eq!(contents.filter(|bytes| bytes == b"stray\n").count(), 4);
}

#[test]
#[ignore = "needs Linux: cargo xtask ci tests"]
fn a_store_is_created_beside_foreign_files() {
    let dir = Dir::in_memory();
    shell(&dir, "mkdir -p store/lost+found; touch engine");
    dir.open();
    assert!(dir.join("store/lost+found").exists());
}

#[test]
#[ignore = "needs Linux, and an optimised build: cargo xtask ci optimised-tests"]
fn a_copy_of_hard_links_stays_as_it_is_and_opens_beside_the_original() {
    // The stop has left one segment, a further one that was never begun, or two.
    for (starts, left) in [(0, "true"), (0, "touch store/log/00000003.log"), (1, "true")] {
        let dir = filled().stop();
        shell(&dir, "mkdir store/log/00000002.spare");
        (0..starts).for_each(|_| drop(dir.open()));
        shell(
            &dir,
            &format!("rmdir store/log/00000002.spare; {left}; cp -al . ../linked; cp -a . ../copied"),
        );
        let mut tested = dir.open();
        while tested.store.stats().flushes < 5 {
            tested.fill(0..8_000, |number| value(number + 1));
        }
        shell(&dir, "diff -r ../linked ../copied");
        assert_eq!(tested.store.missing_files(), None);
        let mut linked = dir.clone();
        linked.options.dir.set_file_name("linked");
        holds_all(&mut linked.open());
    }
}
