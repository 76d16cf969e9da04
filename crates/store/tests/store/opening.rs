//! Tests of opening a store: who owns a directory, and who may open it.

use torc_store::{OpenError, check, start_paths};

use crate::harness::{BLOB_FILES, Dir, VALUE_FILES, damage, key, put, record};
use crate::missing_files::{filled, filled_for, holds_all, shell};

#[test]
fn a_directory_of_another_process_cluster_or_node_is_refused_and_left_as_it_is() {
    let mut tested = Dir::new().open();
    tested.run([put(key(1), record(b"kept"))]);
    let mut other = tested.dir.clone();
    other.refuses(&format!("in use by process {}:", std::process::id()));
    check(&other.options).expect("a check needs no lock");
    let dir = tested.end();
    other.options.node = "other".into();
    other.refuses("of node `n1`");
    other.options.cluster = "other".into();
    other.refuses("of cluster `test`");
    assert!(matches!(check(&other.options), Err(OpenError::NotOurs(..))));
    assert_eq!(dir.open().get(&key(1)), Ok(record(b"kept")));
}

#[test]
fn a_flipped_bit_anywhere_in_the_identity_is_noticed() {
    let dir = Dir::new().open().end();
    let file = dir.join("identity");
    for at in 0..file.metadata().expect("there").len() as usize {
        damage(&file, |_| at);
        assert!(check(&dir.options).is_err(), "byte {at}");
        damage(&file, |_| at);
    }
    check(&dir.options).expect("the same");
}

#[test]
fn a_directory_can_be_checked_before_it_is_there() {
    let mut dir = Dir::new();
    let parent = dir.join("not");
    dir.options.dir = dir.join("not/there");
    assert!(check(&dir.options).is_ok() && !parent.exists());
    std::fs::write(parent, "").expect("writable");
    assert!(check(&dir.options).is_err(), "a file is no directory");
}

/// Other formats may have other lines. In format 1 the records were another engine's.
#[test]
fn data_of_another_version_are_refused_with_advice_and_can_be_set_aside() {
    let dir = Dir::new();
    std::fs::create_dir(dir.join("engine")).expect("writable");
    for (format, advice) in [(99, "install a newer one"), (1, "torc-migrate"), (6, "never released")] {
        std::fs::write(dir.join("identity"), format!("torc-store\nformat {format}\nmore\n")).expect("writable");
        assert_eq!(dir.refuses(advice).is_damage(), format < 99);
        assert!(!dir.join("lock").exists(), "nothing is written");
    }
    let aside = torc_store::set_aside(&dir.options.dir).expect("movable");
    assert!(aside.join("engine").exists() && aside.join("identity").exists());
    assert_eq!(dir.open().boot.incarnation, 1);
}

/// An engine that began a new manifest when it found none would forget all its tables.
#[test]
fn a_store_that_lacks_a_part_is_refused_unless_its_creation_was_interrupted() {
    for part in [
        "identity",
        "store",
        "store/log/00000001.log",
        "store/tables/records/current",
    ] {
        let dir = Dir::new().open().end();
        std::fs::rename(dir.join(part), dir.join("other")).expect("renamed");
        dir.refuses("is damaged");
        if std::fs::rename(dir.join("identity"), dir.join("identity.new")).is_ok() {
            assert_eq!(dir.open().boot.incarnation, 1);
            assert!(dir.join("other").exists(), "other files may live there");
        }
    }
}

/// The store of an interrupted creation is deleted. No other may pass for one.
#[test]
fn a_stray_unfinished_identity_has_no_data_deleted() {
    let dir = filled().stop();
    for stray in ["touch identity.new", "cp kept identity.new"] {
        shell(&dir, &format!("mv identity kept; {stray}"));
        dir.refuses("nothing says whose");
        shell(&dir, "mv kept identity");
        holds_all(&mut dir.open());
    }
}

/// The store would take the long values for lost. The next manifest would omit the blob files, and they would be
/// deleted once their folder is back.
#[test]
fn a_store_without_its_folder_of_values_is_refused() {
    for folder in [VALUE_FILES, BLOB_FILES] {
        let dir = filled_for(folder).stop();
        shell(&dir, &format!("mv {folder} kept"));
        dir.refuses("is damaged");
        shell(&dir, &format!("mkdir -p {folder}; mv kept/* {folder}"));
        holds_all(&mut dir.open());
    }
}

#[test]
fn a_start_concludes_a_salvage_wherever_that_was_interrupted() {
    let dir = filled().stop();
    for left in ["true", "mkdir salvage.complete", "mv records salvage.complete"] {
        shell(
            &dir,
            &format!("cd store/tables; mkdir -p salvage.unfinished/facts; {left}"),
        );
        holds_all(&mut dir.open());
        assert_eq!(dir.files("store/tables").len(), 2, "{left}");
    }
}

const FOREIGN_FILES: &str = "store/log/lost+found/notes store/log/app.log store/tables/notes engine/lost+found/notes \
                             store/tables/records/values.txt store/tables/records/tables/1.bak";

#[test]
fn prepared_folders_are_no_data_and_their_foreign_files_outlast_every_creation() {
    for folder in ["store/log", "store/tables", "store/tables/records/blobs", "engine"] {
        let dir = Dir::new();
        shell(&dir, &format!("mkdir -p {folder}"));
        check(&dir.options).expect("it is new");
        assert_eq!(dir.open().boot.incarnation, 1, "{folder}");
    }
    let dir = Dir::new();
    let make = format!("for file in {FOREIGN_FILES}; do mkdir -p $(dirname $file); echo kept > $file; done");
    shell(&dir, &make);
    dir.open().end();
    shell(&dir, "mv identity identity.new");
    let mut tested = dir.open();
    assert_eq!(tested.boot.incarnation, 1);
    tested.run([put(key(1), record(b"kept"))]);
    assert_eq!(tested.stop().open().get(&key(1)), Ok(record(b"kept")));
    shell(&dir, &format!("cat {FOREIGN_FILES} > /dev/null"));
}

#[test]
fn any_one_file_of_a_store_keeps_its_directory_from_passing_for_new() {
    for file in [
        "store/log/0000002a.log",
        "store/tables/facts/current",
        "store/tables/facts/tables/0",
        "store/tables/records/v3",
        "store/tables/records/blobs/7",
        "store/tables/salvage.complete/tables/7",
        "engine/0.jnl",
        "engine/keyspaces/1/current",
    ] {
        let dir = Dir::new();
        shell(&dir, &format!("mkdir -p $(dirname {file}); echo data > {file}"));
        dir.refuses("nothing says whose");
        assert!(dir.join(file).exists(), "{file}");
    }
}

#[test]
fn the_paths_of_a_start_are_the_stores_own_and_no_copies_of_them() {
    let dir = filled_for(BLOB_FILES).stop();
    let paths = || Vec::from_iter(start_paths(&dir.options.dir).into_iter().map(|(path, _)| path));
    let own = paths();
    for folder in ["store/tables/records/tables", BLOB_FILES] {
        assert!(own.contains(&dir.files(folder)[0]), "{folder}");
    }
    assert!(own.contains(&dir.join(VALUE_FILES)));
    assert!(dir.segments().iter().all(|segment| own.contains(segment)));
    shell(
        &dir,
        "cd store; mkdir log/lost+found; touch log/20240131.log log/00000001.log.bak tables/records/v999
         cd tables/records/tables; touch 999 1.bak",
    );
    assert_eq!(paths(), own);
}
