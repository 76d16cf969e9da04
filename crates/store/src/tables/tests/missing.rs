//! Tests of files and folders of a tree that go missing.

use std::io;

use lsm_tree::compaction::PullDown;

use super::flush;
use crate::base::lock::lock;
use crate::base::testing::directory;
use crate::disk::missing::{Missing, Prospect};
use crate::tables::held_files::HeldFiles;
use crate::tables::manifest;
use crate::tables::trees::Tables;
use crate::tables::writes::merge;

#[test]
fn a_file_beyond_the_bound_of_handles_is_missed_too_and_left_to_repair() -> io::Result<()> {
    let dir = directory();
    let open = || Tables::open(dir.path(), 1 << 20).expect("sound");
    for name in ["a", "b", "c"] {
        flush(&open(), &format!("{name} {}", "1".repeat(5_000)));
    }
    let tables = open();
    *lock(&tables.records.held) = HeldFiles::bounded(&tables.records.read(), 2);
    let paths = [0, 1, 2].map(|number| dir.path().join(format!("records/blobs/{number}")));
    paths.iter().try_for_each(std::fs::remove_file)?;
    assert_eq!(tables.missing().len(), 3);
    tables.save()?;
    let (path, prospect) = (paths[2].clone(), Prospect::Repairable);
    assert_eq!(tables.missing(), [Missing { path, prospect }]);
    Ok(())
}

/// After a power failure, the manifest could otherwise name a value file that its folder lacks.
#[test]
fn a_merge_writes_no_manifest_before_the_folder_of_values_is_synced() -> io::Result<()> {
    let dir = directory();
    let tables = Tables::open(dir.path(), 1 << 20).expect("new");
    flush(&tables, "a 1");
    let records = &tables.records;
    let before = manifest::verify(&records.dir)?;
    std::fs::remove_dir(records.dir.join("blobs"))?;
    merge(records, PullDown(0, 6)).expect_err("the sync fails");
    assert_eq!(manifest::verify(&records.dir)?, before);
    std::fs::create_dir(records.dir.join("blobs"))?;
    assert!(merge(records, PullDown(0, 6))?);
    Ok(())
}
