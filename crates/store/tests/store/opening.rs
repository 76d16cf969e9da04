//! Whose directory it is, and who may open it.

use std::path::Path;

use torc_core::storage::StoreReply;
use torc_store::{OpenError, StoreOptions, check};

use crate::harness::{Tested, damage, directory, key, open, open_with, options};

/// Why a directory that was written under `options(dir)` is refused when `change` is made to them.
fn refusal(change: impl FnOnce(&mut StoreOptions)) -> OpenError {
    let dir = directory();
    let mut tested = open(dir.path());
    assert_eq!(tested.put(&key(1), b"kept"), StoreReply::Done);
    drop(tested);
    let mut changed = options(dir.path());
    change(&mut changed);
    let error = refused(open_with(changed));
    let kept = open(dir.path()).get(&key(1));
    assert_eq!(kept, Ok(Some(b"kept".to_vec())), "a refusal changes nothing");
    error
}

fn refused(opened: Result<Tested, OpenError>) -> OpenError {
    opened.err().expect("refused")
}

#[test]
fn a_directory_in_use_names_the_process_that_uses_it() {
    let dir = directory();
    let first = open(dir.path());
    let error = refused(open_with(options(dir.path()))).to_string();
    let holder = format!("in use by process {}:", std::process::id());
    assert!(error.contains(&holder), "{error}");
    drop(first);
    open(dir.path());
}

#[test]
fn a_flipped_bit_anywhere_in_the_identity_is_noticed() {
    let dir = directory();
    drop(open(dir.path()));
    let file = dir.path().join("identity");
    for at in 0..file.metadata().expect("there").len() as usize {
        damage(&file, |_| at);
        assert!(check(&options(dir.path())).is_err(), "byte {at}");
        damage(&file, |_| at);
    }
    check(&options(dir.path())).expect("the same");
}

#[test]
fn a_directory_can_be_checked_while_it_is_open_and_before_it_is_there() {
    let dir = directory();
    let missing = dir.path().join("not/there/yet");
    assert!(check(&options(&missing)).is_ok());
    assert!(!dir.path().join("not").exists(), "nothing is made");
    let tested = open(dir.path());
    assert!(check(&options(dir.path())).is_ok());
    let mut changed = options(dir.path());
    changed.node = "other".into();
    assert!(matches!(check(&changed), Err(OpenError::NotOurs { .. })));
    drop(tested);
    let file = dir.path().join("identity");
    assert!(check(&options(&file)).is_err(), "a file is no directory");
    // A newer format may have other lines.
    std::fs::write(&file, "torc-store\nformat 99\nsomething new\n").expect("writable");
    let error = check(&options(dir.path())).expect_err("refused").to_string();
    assert!(error.contains("install a newer one"), "{error}");
    std::fs::remove_file(&file).expect("removable");
    assert!(matches!(check(&options(dir.path())), Err(OpenError::Damaged { .. })));
}

#[test]
fn the_directory_of_another_cluster_or_node_is_refused() {
    for kind in ["cluster", "node"] {
        let error = refusal(|options| match kind {
            "cluster" => options.cluster = "other".into(),
            _ => options.node = "other".into(),
        });
        assert!(error.to_string().contains(&format!("of {kind} `")), "{error}");
    }
}

/// Until format 2 the records were another engine's.
#[test]
fn data_of_an_older_version_say_how_they_come_along_and_can_be_set_aside() {
    let dir = directory();
    let text = "torc-store\nformat 1\ncluster test\nnode n1\n";
    std::fs::write(dir.path().join("identity"), text).expect("writable");
    std::fs::create_dir(dir.path().join("engine")).expect("writable");
    let error = refused(open_with(options(dir.path())));
    assert!(error.is_damage());
    let error = error.to_string();
    assert!(error.contains("--rebuild") && error.contains("torc export"), "{error}");
    let aside = torc_store::set_aside(dir.path()).expect("movable");
    assert!(aside.join("engine").exists() && aside.join("identity").exists());
    assert_eq!(open(dir.path()).boot.incarnation, 1);
}

/// An engine that found no list of its tables began a new one, and forgot them all.
#[test]
fn a_store_of_which_a_part_is_missing_is_refused() {
    let parts = ["identity", "store/log/00000001.log", "store/tables/records/current"];
    for part in parts.map(Path::new) {
        let dir = directory();
        drop(open(dir.path()));
        std::fs::remove_file(dir.path().join(part)).expect("removable");
        assert!(refused(open_with(options(dir.path()))).is_damage(), "{part:?}");
    }
}

/// A crash while the directory is being created leaves any part of it. Other files may live there.
#[test]
fn a_creation_that_was_interrupted_begins_again() {
    for missing in ["store", "store/log/00000001.log", "store/tables/records/current"] {
        let dir = directory();
        drop(open(dir.path()));
        std::fs::rename(dir.path().join("identity"), dir.path().join("identity.new")).expect("renamed");
        std::fs::rename(dir.path().join(missing), dir.path().join("log")).expect("renamed");
        let mut tested = open(dir.path());
        assert_eq!(tested.boot.incarnation, 1);
        assert_eq!(tested.put(&key(1), b"v"), StoreReply::Done);
        assert!(dir.path().join("log").exists(), "it was not the store's");
    }
}
